use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::recipient::EncryptKey;
use rand_core::SeedableRng as _;

use super::*;
use crate::chain::test_support::member;
use crate::encoding::codec::Canonical as _;
use crate::encoding::test_support::check_codec;
use crate::state::entry::{self, Discloser, Opened, WrongKey};
use crate::state::write_log::{Author, Before, BlockWrites};
use crate::state::{StateTree, StateView};

pub static CIPHER: SymmetricKey = SymmetricKey([7; 32]);

/// Map, key and value; `None` deletes.
pub type Write<'a> = (&'a str, &'a [u8], Option<&'a [u8]>);

/// A state of format 5 with its tree.
#[derive(Clone)]
pub struct Ledger {
    pub state: State,
    pub tree: StateTree,
    pub secret: [u8; 32],
    head: BlockId,
}

fn id(place: usize) -> TrxId {
    TrxId::from_random([place as u8; 16])
}

impl Ledger {
    pub fn after(state: State) -> Self {
        Self { tree: StateTree::of(&state), state, secret: [9; 32], head: BlockId(0) }
    }

    /// Executes a block of a private group. Member `n + 1` sends item `n`.
    pub fn block(&mut self, items: &[&[Write<'_>]]) -> BlockWrites {
        self.head = self.head.next();
        let recorder = Recorder::new(self.head, &BlockSecret(self.secret), &CIPHER, true);
        let converted = (!self.state.has_entries()).then(|| recorder.convert(&self.state));
        let base = converted.as_ref().unwrap_or(&self.state);
        let (mut view, mut ends) = (StateView::opening(base, &CIPHER), Vec::new());
        for (place, item) in items.iter().enumerate() {
            let mark = view.mark();
            for (map, key, value) in *item {
                match value {
                    Some(value) => view.put(map, key, *value).unwrap(),
                    None => view.delete(map, key).unwrap(),
                }
            }
            let sender = member(place as u64 + 1).public().to_string();
            view.attribute(mark, || Author { trx: id(place).to_string(), sender });
            ends.push(view.mark());
        }
        let (writes, log) = recorder.record(base, view.into_logged().1, &ends);
        let changes =
            BlockWrites::new(writes.clone(), log, |m, k| self.state.get(m, k).as_ref().into());
        let writes = writes.with_converted(converted);
        self.tree = self.tree.after(&writes);
        let (before, reversal) = (self.state.clone(), self.state.apply_reversibly(&writes));
        let (mut applied, mut reversed) = (before.clone(), self.state.clone());
        applied.apply(&writes);
        reversed.reverse(&reversal);
        assert!(applied == self.state && reversed == before);
        assert!(writes.iter().all(|(map, key, value)| self.state.get(map, key).as_ref() == value));
        assert_eq!(self.tree.root(), StateTree::of(&self.state).root());
        assert_eq!(State::from_bytes(&self.state.to_bytes()).as_ref(), Ok(&self.state));
        changes
    }

    fn count(&self, map: &str) -> MapCount {
        MapCount::decode(&self.state.get(MAPS, map.as_bytes()).unwrap()).unwrap()
    }

    fn plain(&self, map: &str, key: &[u8]) -> Option<Vec<u8>> {
        Some(entry::open_stored(&CIPHER, None, map, key, &self.state.get(map, key)?)?.into_owned())
    }
}

fn version(block: u64, place: u32) -> Version {
    Version { block: BlockId(block), place }
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[test]
fn records_chain_all_writes_to_a_key_across_its_deletion() {
    let mut ledger = Ledger::after(State::new());
    let (a, b, c): (&[u8], &[u8], &[u8]) = (b"a", b"b", b"c");
    let first = ledger.block(&[
        &[("m", b"k", Some(a)), ("m", b"k", Some(b)), ("m", b"never", None)],
        &[("m", b"k", None)],
        &[("m", b"k", None), ("m", b"brief", Some(a)), ("m", b"brief", None)],
    ]);
    assert_eq!(ledger.state.get("m", b"k"), None);
    let second = ledger.block(&[&[], &[("m", b"k", Some(c))]]);
    let all = first.writes.records().iter().chain(second.writes.records());
    let chain = all.filter(|write| write.shown.map == "m").map(|write| {
        let entry = &write.shown.entry;
        (write.record.replaced, entry.version, write.record.item, entry.kind(), entry.payer)
    });
    let payer = |number| member(number).public().address();
    let expected = [
        (Version::NONE, version(1, 0), id(0), Kind::Sealed, payer(1)),
        (version(1, 0), version(1, 1), id(1), Kind::Tombstone, payer(1)),
        (version(1, 1), version(2, 1), id(1), Kind::Sealed, payer(2)),
    ];
    assert_eq!(chain.collect::<Vec<_>>(), expected);
    assert_eq!((ledger.plain("m", b"k"), ledger.count("m").count), (Some(c.to_vec()), 1));
    assert_eq!(second.writes.find_record(1, "m", b"k"), Some(0));
    assert_eq!(second.writes.find_record(0, "m", b"k"), None);
    let change = &first.keys[0];
    assert_eq!(
        (&change.before, change.author, change.overwritten.len()),
        (&Before::Absent, Some(1), 1)
    );
    check_codec(&first);
    check_codec(&second.writes);
    check_codec(&ledger.state);
    assert_eq!(BlockWrites::from_bytes(&second.writes.to_bytes()).unwrap().writes, second.writes);
}

#[test]
fn a_system_map_has_one_record_for_a_key_and_forgets_deletions() {
    let mut ledger = Ledger::after(State::new());
    let map = "quorate.x";
    let first = ledger.block(&[&[(map, b"k", Some(b"1"))], &[(map, b"k", Some(b"2"))]]).writes;
    let records: Vec<_> = first.records().iter().map(|w| (w.order(), w.record.item)).collect();
    let system = |map, key| ((Version::SYSTEM_PLACE, map, key), WriteRecord::NO_ITEM);
    assert_eq!(records, [system(MAPS, map.as_bytes()), system(map, b"k")]);
    let second = ledger.block(&[&[(map, b"k", None)]]).writes;
    assert_eq!(second.records()[1].shown.entry.kind(), Kind::Tombstone);
    assert_eq!(ledger.state.entry(map, b"k"), None);
    assert_eq!(
        ledger.count(map),
        MapCount { count: 0, forgotten: version(2, Version::SYSTEM_PLACE) }
    );
}

#[test]
fn the_first_block_converts_all_values_and_leaves_none_in_clear() {
    let mut old = WriteSet::new();
    old.put("m", "sealed", sealed::seal(&CIPHER, "m", b"sealed", b"first secret")).unwrap();
    old.put("m", "plain", *b"second secret").unwrap();
    let moved = sealed::seal(&CIPHER, "m", b"elsewhere", b"x");
    old.put("m", "moved", moved.clone()).unwrap();
    old.put("public:m", "k", *b"open").unwrap();
    let mut state = State::new();
    state.apply(&old);
    let mut ledger = Ledger::after(state);
    let changes = ledger.block(&[&[("m", b"sealed", Some(b"third secret"))]]);
    let [write, _usage, _its_count] = changes.writes.records() else {
        panic!("the conversion has no records")
    };
    assert_eq!(write.record.replaced, Version::CONVERTED);
    assert_eq!(ledger.state.entry("m", b"plain").unwrap().version, Version::CONVERTED);
    assert_eq!(ledger.plain("m", b"plain").unwrap(), b"second secret");
    assert_eq!(ledger.plain("m", b"sealed").unwrap(), b"third secret");
    assert_eq!(ledger.plain("m", b"moved").unwrap(), moved);
    assert_eq!((ledger.count("m").count, ledger.count("public:m").count), (3, 1));
    assert!(contains(&ledger.state.to_bytes(), b"open"));
    assert!(
        !contains(&ledger.state.to_bytes(), b"secret") && !contains(&changes.to_bytes(), b"secret")
    );
}

/// The guesser knows everything about the entry but the block's secret, and tries the true value.
#[test]
fn no_hash_in_a_header_or_path_confirms_a_guess() {
    let write = |secret| {
        let mut ledger = Ledger { secret, ..Ledger::after(State::new()) };
        let writes =
            ledger.block(&[&[("public:m", b"k", Some(b"yes")), ("m", b"k", Some(b"yes"))]]);
        let entries = writes.writes.records().iter().map(|write| write.record.entry);
        entries.chain([writes.writes.digest(), ledger.tree.root()]).collect::<Vec<_>>()
    };
    let (real, guessed) = (write([1; 32]), write([2; 32]));
    assert_eq!(real, write([1; 32]));
    assert!(real.iter().all(|hash| !guessed.contains(hash)));
}

#[test]
fn a_disclosed_key_opens_its_entry_and_no_other() {
    let reader = EncryptKey::generate(&mut rand_chacha::ChaCha20Rng::seed_from_u64(1));
    let age = |key: &[u8]| sealed::seal_to(&[reader.public()], "m", key, b"v").unwrap();
    let (c, d) = (age(b"c"), age(b"d"));
    let mut ledger = Ledger::after(State::new());
    let v = Some(&b"v"[..]);
    let first: &[Write<'_>] = &[
        ("m", b"a", v),
        ("m", b"b", v),
        ("n", b"a", v),
        ("m", b"c", Some(&c)),
        ("m", b"d", Some(&d)),
    ];
    let blocks = [ledger.block(&[first, &first[..1]]), ledger.block(&[&first[..1]])];
    let discloser = Discloser::new(&CIPHER, Some(&reader));
    let all = blocks.iter().flat_map(|block| block.writes.disclosed(&discloser).records().to_vec());
    let (counts, all): (Vec<_>, Vec<_>) =
        all.map(|write| write.shown).partition(|s| s.map.starts_with(SYSTEM));
    assert_eq!(all.len(), 7);
    for own in &all {
        assert_eq!(own.open(), Ok(Opened::Value((*b"v").into())));
        assert_eq!(ShownEntry { disclosed: Vec::new(), ..own.clone() }.open(), Ok(Opened::Closed));
        for other in all.iter().chain(&counts).filter(|other| *other != own) {
            let tried = ShownEntry { disclosed: own.disclosed.clone(), ..other.clone() };
            assert_eq!(tried.open(), Err(WrongKey));
        }
    }
    // A writer has copied an age file to another key. Its file key is right, but the place is not.
    ledger.block(&[&[("m", b"e", Some(&c))]]);
    let copied = discloser.show("m", b"e", &ledger.state.entry("m", b"e").unwrap());
    assert_eq!(copied.open(), Ok(Opened::Closed));
    let disclosed = sealed::file_key(&reader, "m", b"c", &c).unwrap().to_vec();
    assert_eq!(ShownEntry { disclosed, ..copied }.open(), Err(WrongKey));
}

#[test]
fn a_list_of_records_opens_only_with_their_entries_and_in_order() {
    let writes =
        Ledger::after(State::new()).block(&[&[("m", b"a", Some(b"1")), ("m", b"b", Some(b"2"))]]);
    let forgeries: [fn(&mut Vec<RecordedWrite>); 4] = [
        |list| list.swap(0, 1),
        |list| list[1] = list[0].clone(),
        |list| list[0].shown.key = b"0".to_vec(),
        |list| list[0].shown.entry = list[1].shown.entry.clone(),
    ];
    for forge in forgeries {
        let mut list = writes.writes.records().to_vec();
        forge(&mut list);
        assert!(WriteSet::from_bytes(&WriteSet::of_records(list).to_bytes()).is_err());
    }
}
