//! DRP-5 and DET-10: a transaction with a number takes no effect in a history that has reused the number.

use quorate_consensus::core::{Record, Time};
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::generation::{Generation, Generations as _};
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::encoding::proto::MapWriteOp;
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::Message;
use quorate_ledger::governance::detached::{
    self, Confirmation, ERASED, Erase, ErasureRow, Readers, Reference, Series,
};

use super::clocks::{set_clock, skip};
use super::generations::{close, closed, ring, rotate};
use super::late::follows;
use super::*;
use crate::blocks::api::GroupConfig;
use crate::blocks::carried_over;
use crate::limits::CONFIRMATION_MS;
use crate::testing::config;

const HOUR_MS: i64 = 3_600_000;
/// Longer than a bare confirmation is valid.
const LONG_MS: u64 = 2 * CONFIRMATION_MS;

/// A consortium of two members, which its founder orders alone.
fn pair(genesis_revision: Revision) -> Net {
    let mut net = Net::new(0, 7);
    let genesis_format = Some(Format::WITH_HISTORY);
    for index in 0..2 {
        net.join_with(GroupConfig { genesis_format, genesis_revision, ..config(index) });
    }
    close(net.seating(Protocol::Bft, 1), 1)
}

fn put(net: &mut Net, key: &str, value: &[u8]) {
    let write = MapWrite {
        map: "files".into(),
        key: key.into(),
        op: MapWriteOp::Put as i32,
        value: value.into(),
        expected: None,
    };
    let payload = MapWriteBatch { entries: vec![write] }.encode_to_vec();
    let id = net.submit(0, TrxType::MapWrite, payload).expect("accepted");
    net.run_until("written", |net| net.nodes[0].has(&id));
}

/// Lets the founder write a detached value.
fn attach(net: &mut Net, key: &str) -> Series {
    let reference = Reference {
        commitment: Digest([1; 32]),
        size: 1,
        writer: "firm 0".into(),
        readers: Readers::All,
        after: net.nodes[0].head().0,
        until: i64::MAX,
    };
    put(net, key, reference.encode().as_bytes());
    Series::new("files", key.as_bytes(), net.nodes[0].key().address())
}

/// Lets the founder write and erase a detached value. Returns the payload that confirms the erasure.
fn erase(net: &mut Net, key: &str) -> Vec<u8> {
    let series = attach(net, key);
    put(net, key, ERASED);
    let state = &net.nodes[0].chain().state;
    let latest = ErasureRow::last_of(state, series).expect("it is erased");
    Message::confirming(state, Confirmation { number: latest.number(), latest }).to_bytes()
}

fn confirmed(net: &Net, index: usize) -> u64 {
    detached::confirmed(&net.nodes[0].chain().state, &net.nodes[index].key().address())
}

/// The GOVERN trx that a node has accepted and not seen in a block.
fn pending(net: &Net, index: usize) -> Option<Trx> {
    let mut own = net.nodes[index].driver().replica().pool.of_kind(true);
    own.find(|(_, trx)| trx.kind == TrxType::Govern).map(|(_, own)| own.trx.clone())
}

/// Leaves member 1 cut off, with a pending confirmation of the first erasure.
fn confirm_in_vain(net: &mut Net) -> Trx {
    let payload = erase(net, "a");
    follows(net, 1);
    net.cut.insert(1);
    net.submit(1, TrxType::Govern, payload).expect("accepted");
    net.run_for(100);
    pending(net, 1).expect("it waits")
}

#[test]
fn a_confirmation_from_a_dropped_history_does_not_count() {
    // Revision 3 needs no time to pass. Before it, only a restart protects a recovery that takes seconds.
    for (revision, recovery_ms, restarts) in [
        (Revision::NEWEST, 0, false),
        (Revision::EXACT, LONG_MS, false),
        (Revision::EXACT, 0, true),
    ] {
        let mut net = pair(revision);
        let backup = net.nodes[0].journal.copy();
        let stale = confirm_in_vain(&mut net);
        net.run_for(recovery_ms);
        net.restore_from(0, backup, None);
        erase(&mut net, "b");
        if restarts {
            net.restart(1);
        } else {
            // Any member can keep a copy.
            drop(net.ask(0, Command::SubmitSigned(stale.into())));
        }
        net.cut.clear();
        net.run_for(LONG_MS);
        assert_eq!(confirmed(&net, 1), 0, "{revision} {recovery_ms}");
    }
}

#[test]
fn a_bare_confirmation_that_outlasts_a_stall_is_dropped_for_a_new_one() {
    let mut net = pair(Revision::EXACT);
    let stale = confirm_in_vain(&mut net);
    net.run_for(LONG_MS);
    assert_eq!(pending(&net, 1), Some(stale), "it is not signed again");
    net.cut.clear();
    net.run_until("dropped", |net| pending(net, 1).is_none());
    assert_eq!(confirmed(&net, 1), 0);
    net.submit(1, TrxType::Govern, Message::Erased(1).to_bytes()).expect("accepted");
    net.run_until("confirmed", |net| confirmed(net, 1) == 1);
}

#[test]
fn in_an_idle_group_the_second_bare_confirmation_counts_whatever_the_clock() {
    for (index, ahead_ms) in [(0, 0), (1, 0), (1, -HOUR_MS), (1, HOUR_MS)] {
        let mut net = pair(Revision::EXACT);
        let payload = erase(&mut net, "a");
        follows(&mut net, 1);
        skip(&mut net, HOUR_MS / 2);
        set_clock(&mut net, 1, ahead_ms);
        for expected in [0, 1] {
            let head = net.nodes[index].head();
            net.submit(index, TrxType::Govern, payload.clone()).expect("accepted");
            net.run_until("a block", |net| {
                net.nodes[index].head() > head && pending(net, index).is_none()
            });
            assert_eq!(confirmed(&net, index), expected, "{index} {ahead_ms}");
        }
    }
}

#[test]
fn a_producer_confirms_a_key_again_after_a_long_stall() {
    for protocol in [Protocol::Bft, Protocol::Poa] {
        let mut net = closed(protocol, 2, 2, 9);
        rotate(&mut net, Vec::new());
        net.run_until("it confirms", |net| pending(net, 1).is_some());
        let first = pending(&net, 1).expect("it waits");
        (0..2).for_each(|index| net.kill(index));
        skip(&mut net, HOUR_MS);
        assert!(first.is_expired(parts::nanoseconds(net.now)));
        (0..2).for_each(|index| net.start(index));
        net.run_until("the key is in force", |net| ring(net, 0).in_force() == Generation(2));
    }
}

#[test]
fn a_move_leaves_bare_confirmations_and_erasures_of_dropped_versions_behind() {
    let mut net = pair(Revision::EXACT);
    let series = attach(&mut net, "kept");
    let version = series.last(&net.nodes[0].chain().state).expect("an entry").version;
    confirm_in_vain(&mut net);
    let request = Erase { map: "files".into(), key: b"kept".into(), version: Some(version) };
    let id = net.submit(1, TrxType::Govern, Message::Erase(request).to_bytes()).expect("accepted");
    net.run_for(100);
    let keys = ring(&net, 1);
    net.kill(1);
    let old = net.nodes[1].journal.recover();
    let topics = |keys: &KeyRing, last_common| {
        let records = carried_over(&old, keys, BlockId(last_common), false, Time(0));
        let notes = records.into_iter().filter_map(|record| match record {
            Record::Note { topic, key, .. } => Some((topic, key)),
            _ => None,
        });
        let notes =
            notes.filter(|(topic, key)| *topic == Topic::Pool || key.ends_with(id.0.as_bytes()));
        Vec::from_iter(notes.map(|(topic, _)| topic))
    };
    assert_eq!(topics(&keys, version.block.0), [Topic::Pool], "the erasure still waits");
    assert_eq!(topics(&keys, version.block.0 - 1), [Topic::Group], "it is reported as dropped");
    assert_eq!(topics(&KeyRing::default(), version.block.0), [Topic::Group], "it is unreadable");
}
