//! Ordered indexes: OXA-1 to OXA-4, and USE-9.

use quorate_ledger::encoding::limits::{MAX_ELEMENTS, MAX_MAP_INDEXES};
use quorate_ledger::encoding::proto::{MapWriteOp, ParallelAction, ParallelItem};
use quorate_ledger::governance::billing::ELEMENT_BYTES;
use quorate_ledger::parallel::{self as chains, Point, Results};
use quorate_ledger::state::ordered::{self, Definition, ORDER, SortType, ordered_indexes};

mod work;

use super::values::write;
use super::*;
use crate::limits::{MAX_INDEXED_WRITES, MAX_MEASURED_VALUE, MAX_PENDING_ROWS};

const TOO_MANY: TrxResult = TrxResult::Refused { reason: Reason::TooManyPendingWrites };
const OVER_QUOTA: Outcome = Ok(TrxResult::Refused { reason: Reason::Quota });
/// So many writes that replace the longest list by another fill a trx, without the writes themselves.
const WORST_WRITES: usize = MAX_INDEXED_WRITES / (4 * MAX_ELEMENTS);

fn index(map: &str, name: &str, sort: &str) -> Act {
    Act::OrderedIndex(Definition {
        map: map.to_owned(),
        name: name.to_owned(),
        equal: Vec::new(),
        sort: sort.parse().expect("a field"),
        kind: SortType::Number,
    })
}

fn removal(name: &str) -> Act {
    Act::RemoveOrderedIndex { map: "m".to_owned(), name: name.to_owned() }
}

/// A write of a value whose field `n` lists these numbers.
fn list(key: impl ToString, numbers: std::ops::Range<usize>) -> MapWrite {
    write("m", &key.to_string(), Some(&format!(r#"{{"n":{:?}}}"#, Vec::from_iter(numbers))))
}

/// A write of a value with one element, which a block takes for the longest list once it is stored.
fn large(key: usize) -> MapWrite {
    let value = format!(r#"{{"n":[1],"text":"{}"}}"#, "x".repeat(MAX_MEASURED_VALUE));
    write("m", &key.to_string(), Some(&value))
}

fn deletions(count: usize) -> Vec<MapWrite> {
    (0..count).map(|key| write("m", &key.to_string(), None)).collect()
}

fn item(entries: Vec<MapWrite>) -> Vec<u8> {
    MapWriteBatch { entries }.encode_to_vec()
}

impl Firms {
    /// A group of one owner whose map `m` has an index on the list `n`.
    fn with_list_index() -> Self {
        let mut firms = Self::open(Encryption::Public, Protocol::Bft);
        assert_eq!(firms.decide(vec![index("m", "n", "n[]")], &[0]), Ok(Status::Done));
        firms
    }

    fn store_large_values(&mut self, count: usize) {
        for keys in Vec::from_iter(0..count).chunks(16) {
            assert_eq!(self.writes(keys.iter().copied().map(large).collect()), DONE);
        }
    }

    fn used_by(&self, member: u64) -> u64 {
        governance::usage(self.state(), &key(member).address())
    }

    fn limit(&mut self, member: u64, bytes: u64) {
        let quota = Act::Quota { account: Some(key(member).address()), bytes: Some(bytes) };
        assert_eq!(self.decide(vec![quota], &[0]), Ok(Status::Done));
    }

    fn write_as(&mut self, sender: u64, entries: Vec<MapWrite>) -> Outcome {
        self.send(sender, TrxType::MapWrite, item(entries))
    }

    /// Executes trxs of several senders in the given order, as the block with this id.
    fn execute_at(&mut self, block: BlockId, sent: &[(u64, TrxType, Vec<u8>)]) -> Vec<TrxResult> {
        let world = &mut self.world;
        let sign = |(sender, kind, payload): &(u64, TrxType, Vec<u8>)| {
            world.trx(&member(*sender), *kind, payload)
        };
        let trxs = Vec::from_iter(sent.iter().map(sign));
        let admitted = Vec::from_iter(trxs.iter().map(|trx| world.admit(trx).expect("a good trx")));
        let previous = PARENT.hash;
        let position =
            Position { view: &world.view, block, epoch: EPOCH, timestamp: NOW, previous };
        let executed = execute(&world.ground(), &position, &trxs, admitted.iter());
        world.state.apply(&executed.writes);
        executed.results
    }

    /// Makes the chain's first height final, in which so many waiting writes have succeeded.
    fn release(&mut self, writes: usize) {
        let main = Point { block: PARENT.id.next().0, hash: Digest::default() };
        let results = Results(vec![true; writes]);
        let outcome = chains::Outcome { height: 1, main, hash: Digest::default(), results };
        let commit = ParallelItem {
            outcomes: vec![outcome.say()],
            ..self.about_chain(ParallelAction::Commit)
        };
        let sent = [(0, TrxType::Parallel, commit.encode_to_vec())];
        assert_eq!(self.execute_at(BlockId(main.block + 1), &sent), [TrxResult::Done]);
    }
}

#[test]
fn only_revision_3_takes_the_acts() {
    let mut firms = Firms::open_at(Revision::EXACT, Encryption::Public, Protocol::Bft);
    for act in [index("m", "a", "n"), removal("a")] {
        assert_eq!(Act::from_bytes(&act.to_bytes()).as_ref(), Ok(&act));
        assert_eq!(firms.decide(vec![act], &[0]), Err(Reason::OldFormat));
    }
}

#[test]
fn no_block_takes_the_upgrade_of_a_cft_group() {
    let mut firms = Firms::open(Encryption::Public, Protocol::Bft).revised();
    assert_eq!(firms.decide(vec![Act::Upgrade(Revision::NEWEST)], &[0]), Err(Reason::OldFormat));
}

#[test]
fn an_index_needs_a_free_name_a_readable_map_and_room() {
    let mut firms = Firms::open(Encryption::Public, Protocol::Bft);
    let most = (0..MAX_MAP_INDEXES).map(|name| index("m", &name.to_string(), "n"));
    assert_eq!(firms.decide(most.collect(), &[0]), Ok(Status::Done));
    for acts in [
        vec![index("m", "more", "n")],
        vec![index("other", "a", "n"), index("other", "a", "total")],
        vec![index("other", "a b", "n")],
        vec![index("store/m", "a", "n")],
        vec![index(maps::GROUP, "a", "n")],
        vec![removal("unknown")],
    ] {
        assert_eq!(firms.decide(acts.clone(), &[0]), Err(Reason::InvalidAct), "{acts:?}");
    }
    assert_eq!(firms.decide(vec![removal("0"), index("m", "0", "total")], &[0]), Ok(Status::Done));
    let first = ordered_indexes(firms.state()).next().expect("an index");
    assert_eq!((first.definition.sort.as_str(), first.number), ("total", MAX_MAP_INDEXES as u64));

    let mut private = Firms::open(Encryption::Private, Protocol::Bft);
    assert_eq!(private.decide(vec![index("m", "a", "n")], &[0]), Err(Reason::InvalidAct));
    assert_eq!(private.decide(vec![index("public:m", "a", "n")], &[0]), Ok(Status::Done));
}

#[test]
fn a_trx_that_could_fit_no_block_ends_in_a_block_without_effect() {
    let mut firms = Firms::with_list_index();
    let count = 2 * WORST_WRITES;
    firms.store_large_values(count);
    let long_lists =
        item((0..count).map(|key| list(format!("new {key}"), 0..MAX_ELEMENTS)).collect());
    let items = Vec::from_iter(deletions(count).into_iter().map(|write| item(vec![write])));
    let (kind, to_chain) = firms.with_chain(deletions(count), MapWriteOp::Put);
    firms.found_store();
    let trxs = [
        firms.world.trx(&member(0), TrxType::MapWrite, &item(deletions(count))),
        firms.world.trx(&member(0), TrxType::MapWrite, &long_lists),
        firms.world.trx(&member(0), kind, &to_chain),
        firms.batch(0, TrxType::MapWrite, &items),
    ];
    for (place, trx) in trxs.into_iter().enumerate() {
        let admitted = firms.world.admit(&trx).expect("a good trx");
        let early = admit_payload(&firms.world.ground(), &firms.world.view, NOW, &admitted);
        // Admission reads no stored values, so it refuses only the long new lists.
        assert_eq!(early.is_err_and(|it| it.to_string().contains("split it")), place == 1);
        let results = firms.take(&[trx]).0.results;
        assert_eq!(results, vec![TOO_MANY; admitted.payload.items()]);
        assert_eq!(firms.state().len("m"), count);
    }
    assert_eq!(firms.writes(deletions(count - 8)), DONE);
    assert_eq!(firms.state().len("m"), 8);
}

#[test]
fn a_block_takes_only_the_trxs_whose_rows_fit() {
    let mut firms = Firms::with_list_index();
    // Each deletion also pays for scanning its value, so this is nearly the largest trx.
    let count = 2 * WORST_WRITES - 5;
    firms.store_large_values(count);
    let trx = |_| firms.world.trx(&member(0), TrxType::MapWrite, &item(deletions(count)));
    let trxs = [0, 1, 2].map(trx);
    assert_eq!(firms.world.plan(&[&trxs[..]]).trxs.len(), 1);

    // Short lists reserve only their own rows, although each could have been 256 times as long.
    let items = Vec::from_iter((100..400).map(|key| item(vec![list(key, 0..1)])));
    let batch = firms.batch(0, TrxType::MapWrite, &items);
    assert_eq!(firms.take(&[batch]).0.results, vec![TrxResult::Done; items.len()]);
}

#[test]
fn the_quota_covers_the_rows_and_gets_them_back() {
    let mut plain = Firms::open(Encryption::Public, Protocol::Bft);
    let mut firms = Firms::with_list_index();
    for group in [&mut plain, &mut firms] {
        assert_eq!(group.write_as(1, vec![list("a", 0..5)]), DONE);
    }
    let without_rows = plain.used_by(1);
    assert_eq!(firms.used_by(1), without_rows + 5 * ELEMENT_BYTES);

    firms.limit(1, firms.used_by(1) + ELEMENT_BYTES - 1);
    assert_eq!(firms.write_as(1, vec![list("a", 0..6)]), OVER_QUOTA);
    assert_eq!(firms.write_as(1, vec![list("a", 5..10)]), DONE);
    let steps = [list("a", 5..7), list("a", 0..5), list("a", 0..6)];
    let steps = steps.map(|write| (TrxType::MapWrite, item(vec![write])));
    assert_eq!(firms.block(1, &steps), [DONE, DONE, OVER_QUOTA]);

    assert_eq!(firms.decide(vec![removal("n")], &[0]), Ok(Status::Done));
    assert_eq!((firms.used_by(1), firms.state().len(ORDER)), (without_rows, 0));

    // A later index charges for existing entries, even above the quota. The member can still shrink them.
    firms.limit(1, without_rows);
    assert_eq!(firms.decide(vec![index("m", "n", "n[]")], &[0]), Ok(Status::Done));
    assert!(!ordered::has_work(firms.state()));
    assert_eq!(firms.used_by(1), without_rows + 5 * ELEMENT_BYTES);
    assert_eq!(firms.write_as(1, vec![list("a", 0..4)]), DONE);
}

#[test]
fn two_members_cannot_spend_one_refund_twice() {
    let mut firms = Firms::with_list_index();
    assert_eq!(firms.write_as(1, vec![list("a", 0..20)]), DONE);
    let quota = firms.used_by(1);
    firms.limit(1, quota);
    let sent = [(1, vec![list("a", 0..0), list("b", 0..15)]), (2, vec![list("a", 0..20)])];
    let sent = sent.map(|(sender, entries)| (sender, TrxType::MapWrite, item(entries)));
    let results = firms.execute_at(BlockId(1_000), &sent);
    assert_eq!(Vec::from_iter(results.into_iter().map(Ok)), [DONE, OVER_QUOTA]);
    assert!(firms.used_by(1) <= quota);
}

#[test]
fn writes_wait_for_a_chain_only_if_one_trx_can_release_their_rows() {
    let mut firms = Firms::with_list_index();
    firms.found_store();
    let most = MAX_PENDING_ROWS / (4 * MAX_ELEMENTS);
    let waiting = |keys: std::ops::Range<usize>| {
        firms.with_chain(keys.map(|key| list(key, 0..2)).collect(), MapWriteOp::CompareAndSet)
    };
    let sent = [waiting(0..most), waiting(most..most + 1)];
    assert_eq!(firms.block(0, &sent), [DONE, Ok(TOO_MANY)]);
    let reserved = firms.used_by(0);
    firms.release(1);
    assert_eq!((firms.state().len("m"), firms.state().len(ORDER)), (most, 1 + 2 * most));
    assert!(firms.used_by(0) <= reserved);
}

#[test]
fn an_index_that_is_added_while_writes_wait_does_not_stop_the_chain() {
    let mut firms = Firms::open(Encryption::Public, Protocol::Bft);
    firms.found_store();
    let too_many = MAX_PENDING_ROWS / (2 * MAX_ELEMENTS) + 1;
    let long_lists = (0..too_many).map(|key| list(key, 0..MAX_ELEMENTS)).collect();
    let sent = [long_lists, vec![list("short", 0..2)]]
        .map(|entries| firms.with_chain(entries, MapWriteOp::CompareAndSet));
    assert_eq!(firms.block(0, &sent), [DONE, DONE]);
    assert_eq!(firms.decide(vec![index("m", "n", "n[]")], &[0]), Ok(Status::Done));
    firms.release(2);
    let title = "store".parse().expect("a title");
    assert_eq!(
        crate::executor::parallel::founded(firms.state(), &title).map(|it| it.next_height()),
        Some(2)
    );
    assert_eq!((firms.state().len("m"), firms.state().len(ORDER)), (1, 3));
}
