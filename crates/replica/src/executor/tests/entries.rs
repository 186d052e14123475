//! Blocks of format 5: ENT-1 to ENT-4.

use quorate_consensus::image::{Loader, Saver};
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::chain::block::Draft;
use quorate_ledger::chain::certificate::Owners;
use quorate_ledger::chain::group::Charter;
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::view::Protocol;
use quorate_ledger::encoding::proto::MapWriteOp;
use quorate_ledger::governance::maps::USAGE;
use quorate_ledger::state::entry::{self, GROUP, Kind, MAPS};
use quorate_ledger::state::sealed;

use super::*;

const DONE: TrxResult = TrxResult::Done;
const FAILED: TrxResult = TrxResult::ConditionFailed { write: 0 };

fn put(map: &str, value: &[u8]) -> MapWrite {
    MapWrite { map: map.into(), key: b"k".to_vec(), value: value.into(), ..MapWrite::default() }
}

fn set_if(expected: &[u8], value: &[u8]) -> MapWrite {
    let op = MapWriteOp::CompareAndSet as i32;
    MapWrite { op, expected: Some(expected.into()), ..put("m", value) }
}

impl Fixture {
    fn cipher(&self) -> SymmetricKey {
        self.descriptor().cipher_key.clone()
    }

    /// One trx for each write, in this order.
    fn writing(&mut self, writes: &[MapWrite]) -> Vec<Trx> {
        let mut trxs = Vec::new();
        for (stamp, write) in (NOW..).zip(writes) {
            let payload = MapWriteBatch { entries: vec![write.clone()] }.encode_to_vec();
            trxs.push(self.trx_at(&member(1), TrxType::MapWrite, &payload, stamp));
        }
        trxs
    }

    fn write_each(&mut self, writes: &[MapWrite]) -> Planned {
        let trxs = self.writing(writes);
        let planned = self.plan(&[&trxs]);
        self.state.apply(&planned.writes);
        planned
    }

    fn value(&self) -> Vec<u8> {
        let stored = self.state.get("m", b"k").expect("a value");
        entry::open_stored(&self.cipher(), None, "m", b"k", &stored).expect("it opens").into_owned()
    }
}

#[test]
fn conditions_compare_plaintexts_whoever_has_sealed_them() {
    let mut world = old_world(Format::WITH_REFUSALS);
    let cipher = world.cipher();
    let seal = |value: &[u8]| sealed::seal(&cipher, "m", b"k", value);
    world.write_each(&[put("m", &seal(b"old"))]);
    world.view.format = Format::WITH_HISTORY;
    // The second trx was made before the upgrade.
    let writes = [
        set_if(b"old", b"a"),
        set_if(&seal(b"a"), &seal(b"b")),
        set_if(b"a", b"x"),
        set_if(b"b", b"c"),
    ];
    let planned = world.write_each(&writes);
    assert_eq!((planned.results, world.value()), (vec![DONE, DONE, FAILED, DONE], b"c".to_vec()));
    let records = planned.writes.records().iter().filter(|write| write.shown.map == "m");
    let at = |place| Version { block: PARENT.id.next(), place };
    let chain: Vec<_> =
        records.map(|write| (write.record.replaced, write.shown.entry.version)).collect();
    assert_eq!(chain, [(Version::CONVERTED, at(0)), (at(0), at(1)), (at(1), at(3))]);
    // The stored bytes are no second spelling of the value, neither as a condition nor as a value.
    let stored = world.state.get("m", b"k").expect("a value").to_vec();
    let planned =
        world.write_each(&[set_if(&stored, b"x"), set_if(b"c", &stored), set_if(b"c", b"x")]);
    assert_eq!((planned.results, world.value()), (vec![FAILED, DONE, FAILED], stored));
}

#[test]
fn the_first_block_writes_charter_and_owners_once_whatever_protocol_a_seed_names() {
    let mut world = old_world(Format::WITH_HISTORY);
    let expected = Charter::of_upgraded(world.descriptor());
    assert_eq!((charter(&world.state), owners(&world.state)), (None, None));
    world.config.descriptor.consensus = Protocol::Bft;
    let first = world.write_each(&[put("public:m", b"1")]).writes;
    let maps: Vec<_> = first.records().iter().map(|write| write.shown.map.as_str()).collect();
    assert_eq!(maps, ["public:m", GROUP, GROUP, MAPS, MAPS, MAPS, USAGE]);
    // An incident can begin while this block waits for its certificate.
    assert!(first.converted().is_some());
    assert_eq!(Loader::whole(&Saver::of(&first).to_bytes()), Ok(first));
    assert_eq!(charter(&world.state), Some(expected));
    assert_eq!(owners(&world.state), Some(Owners::founder(world.owner().public())));
    let second = world.write_each(&[put("public:m", b"2")]).writes;
    assert_eq!((second.records().len(), second.converted()), (1, None));
}

#[test]
fn a_private_group_refuses_values_that_are_not_encrypted_to_its_readers() {
    let mut world = founded(Format::WITH_REFUSALS, Revision::FIRST, Encryption::Private);
    assert_eq!(world.write_each(&[put("m", b"old")]).results, [DONE]);
    world.view.format = Format::WITH_HISTORY;
    let age =
        sealed::seal_to(&[AGE_KEY.parse().expect("a key")], "m", b"k", b"v").expect("a reader");
    let for_group = sealed::seal(&world.cipher(), "m", b"k", b"v");
    let delete = MapWrite { op: MapWriteOp::Delete as i32, ..put("n", b"") };
    let writes =
        [put("m", b"v"), put("m", &for_group), set_if(b"old", b"v"), put("public:m", b"v"), delete];
    let refused = TrxResult::Refused { reason: Reason::NotEncrypted };
    assert_eq!(world.write_each(&writes).results, [refused, refused, refused, DONE, DONE]);
    assert_eq!(world.state.entry("m", b"k").map(|entry| entry.kind()), Some(Kind::Sealed));
    assert_eq!(world.write_each(&[set_if(b"old", &age), set_if(&age, &age)]).results, [DONE, DONE]);
    assert_eq!(world.state.entry("m", b"k").map(|entry| entry.kind()), Some(Kind::ForReaders));
    assert_eq!(world.state.get("m", b"k").map(|value| value.to_vec()), Some(age));
}

#[test]
fn a_follower_refuses_a_block_with_other_salts_records_or_owners() {
    let mut world = world();
    let trxs = world.writing(&[put("m", b"v")]);
    let planned = world.plan(&[&trxs]);
    let honest = Draft {
        group: world.view.group,
        id: PARENT.id.next(),
        epoch: EPOCH,
        view: world.view.number,
        previous: PARENT.hash,
        timestamp: planned.timestamp,
        history: Digest::default(),
        draw: planned.draw,
        write_root: planned.writes.digest(),
        writes: planned.writes.records().len() as u32,
        state_root: Digest::default(),
        next_view: None,
        owners: next_owners(&world.ground()).digest(),
        last_view_change: BlockId(0),
        last_takeover: BlockId(0),
    };
    let replay = |draft: Draft<'_>, change: fn(&mut Salting)| {
        let mut salting = planned.salting.clone().expect("format 5");
        change(&mut salting);
        let block = Block::salted(&draft, trxs.clone(), planned.results.clone(), salting);
        world.replay(&block).map(|replayed| replayed.writes)
    };
    assert_eq!(replay(honest, |_| ()), Ok(planned.writes.clone()));
    assert_eq!(replay(honest, |salting| salting.secret.0[0] ^= 1), Err(ReplayError::Salting));
    assert_eq!(replay(honest, |salting| salting.contents[0].0[0] ^= 1), Err(ReplayError::Salting));
    let usurped = Owners::founder(member(1).public()).digest();
    for (draft, error) in [
        (Draft { write_root: Digest::default(), ..honest }, ReplayError::Writes),
        (Draft { writes: honest.writes + 1, ..honest }, ReplayError::Writes),
        (Draft { owners: usurped, ..honest }, ReplayError::Owners),
        (Draft { next_view: Some(&world.view), ..honest }, ReplayError::NextView),
    ] {
        assert_eq!(replay(draft, |_| ()), Err(error));
    }
}
