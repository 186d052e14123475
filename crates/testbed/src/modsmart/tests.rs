//! Steps that no correct core takes, each with the rule by which the monitor refuses it.

use quorate_consensus::core::{Core as _, Event, Record, Setup, Step, Target, Time, Verified};
use quorate_consensus::modsmart::message::{Body, Value};
use quorate_consensus::modsmart::signatures::{sign_accept, sign_collect};
use quorate_consensus::modsmart::{ModSmart, ModSmartMessage};
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::view::Protocol;

use super::{Epoch, Monitor, Regency, Report};
use crate::cluster::{START, key, view};
use crate::keyed::KeyedGeneration;

const LEADER: NodeIndex = NodeIndex(0);
const FIRST: Regency = Regency(0);

fn value(batch: u8) -> Value {
    Value::new(FIRST, [batch].into())
}

fn propose(batch: u8) -> Body {
    Body::Propose { regency: FIRST, value: value(batch) }
}

fn write(batch: u8) -> Body {
    Body::Write { regency: FIRST, hash: value(batch).hash() }
}

/// The monitor of a real leader of four that has crashed after so many of these events: it proposes value 1, gets two
/// WRITEs, and proposes value 2 for the next epoch.
fn restarted_after(events: usize) -> Monitor {
    let view = view(Protocol::Bft, 4);
    let mut monitor = Monitor::new(&view, LEADER);
    let mut env = crate::env(1, Time(1));
    let votes = Vec::new();
    let setup = Setup { view, me: LEADER, key: key(LEADER), keys: None, epoch: START, votes };
    let (mut core, _) = ModSmart::<KeyedGeneration>::open(&mut env, setup);
    let written = |from| {
        let message = ModSmartMessage { epoch: START, body: write(1) };
        Event::Receive(NodeIndex(from), Verified::assume(message))
    };
    let all = [Event::Propose(vec![1]), written(1), written(2), Event::Propose(vec![2])];
    let mut disk = std::collections::BTreeMap::new();
    for event in all.into_iter().take(events) {
        if let Event::Receive(from, message) = &event {
            monitor.receives(*from, message.get());
        }
        let mut step = core.step(&mut env, event);
        assert_eq!(monitor.follow(&mut step), Ok(()));
        for record in step.records() {
            if let Record::Note { key, bytes, .. } = record {
                disk.insert(key.clone(), bytes.clone());
            }
        }
    }
    monitor.opens(START, &Vec::from_iter(disk));
    monitor
}

#[test]
fn each_wrong_statement_is_refused_by_its_rule() {
    let view = view(Protocol::Bft, 4);
    let hash = value(1).hash();
    let signature = sign_accept(&key(LEADER), &view, START, FIRST, hash);
    let collect = sign_collect(&key(LEADER), &view, START, Regency(1), Report::default());
    for (events, ahead, body, rule) in [
        (0, 0, write(1), "NRM-2"),
        (1, 0, write(3), "NRM-3: it has written"),
        (1, 0, propose(3), "NRM-1: it has written"),
        (1, 0, Body::StopData { collect, proof: None }, "SYN-3"),
        (2, 0, Body::Accept { regency: FIRST, hash, signature }, "NRM-4: no quorum"),
        (2, 1, propose(2), "AHD-2"),
        (3, 1, propose(2), "RST-1"),
        (4, 1, propose(3), "NRM-1: it has proposed"),
        (4, 1, write(2), "NRM-3: it is in another epoch"),
        (4, 2, propose(3), "NRM-1: it is in another epoch"),
    ] {
        let mut step = Step::new();
        step.send(Target::All, ModSmartMessage { epoch: Epoch(START.0 + ahead), body });
        let refusal = restarted_after(events).follow(&mut step).expect_err(rule);
        assert!(refusal.starts_with(rule), "{rule}: {refusal}");
    }
}
