//! Records members with the real cryptography, and replays them. The simulator does so under faults.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use quorate_consensus::core::Recovered;
use quorate_consensus::image::{Loader, Saver};
use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::chain::view::Protocol;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::proto::AnnounceType;
use quorate_testbed::notary::HashKeys;

use super::journal::EmptyDisk;
use super::record::recorded;
use super::*;
use crate::blocks::BlockDriver;
use crate::blocks::api::{Command, Input};
use crate::testing::{Core, Net, START, config, env};

/// A sink whose behaviour a test changes.
#[derive(Default)]
pub(crate) struct TestSink {
    bytes: Mutex<Vec<u8>>,
    age_ms: AtomicU64,
    full: AtomicBool,
    no_memory: AtomicBool,
}

impl Sink for Arc<TestSink> {
    fn limits(&self) -> Option<SegmentLimits> {
        let memory_bytes = if self.no_memory.load(Relaxed) { 10 } else { u64::MAX };
        Some(SegmentLimits { turn_bytes: 1 << 20, age_ms: self.age_ms.load(Relaxed), memory_bytes })
    }

    fn about(&self) -> String {
        "a test".to_owned()
    }

    fn append(&mut self, entries: Vec<Entry>) -> bool {
        let mut bytes = self.bytes.lock().expect("not poisoned");
        !self.full.load(Relaxed) && entries.iter().all(|entry| entry.write(&mut *bytes).is_ok())
    }
}

impl TestSink {
    pub(crate) fn new(age_ms: u64) -> Arc<Self> {
        Arc::new(Self { age_ms: age_ms.into(), ..Self::default() })
    }

    pub(crate) fn of(net: &mut Net, node: usize, age_ms: u64) -> Arc<Self> {
        let sink = Self::new(age_ms);
        net.nodes[node].driver.as_mut().expect("it runs").record(Box::new(Arc::clone(&sink)));
        sink
    }

    pub(crate) fn file(&self, form: Form) -> Vec<u8> {
        let (bytes, mut file) = (self.bytes.lock().expect("not poisoned"), Vec::new());
        copy_segment(&mut bytes.as_slice(), form, &mut |_| None, &mut file).expect("written");
        Entry::end().write(&mut file).expect("written");
        file
    }
}

pub(crate) fn replayed(mut file: &[u8], until: Option<&str>) -> Result<Replayed, RecordingError> {
    let until = until.map(|text| text.parse().expect("a condition"));
    crate::replay::<Core, HashKeys>(&mut file, until.as_ref(), &mut |_| {})
}

pub(crate) fn identical(sink: &TestSink) -> Replayed {
    let result = replayed(&sink.file(Form::Secrets), None).expect("readable");
    assert_eq!(result.differences, [], "turn {}", result.turns);
    result
}

fn order(net: &mut Net, node: usize, text: &str) {
    let id = net.post(node, text);
    net.run_until("ordered", |net| net.everywhere(&id));
}

/// A sole producer that has ordered three posts.
fn alone(age_ms: u64) -> (Net, Arc<TestSink>) {
    let mut net = Net::new(1, 1);
    let sink = TestSink::of(&mut net, 0, age_ms);
    (0..3).for_each(|n| order(&mut net, 0, &format!("{{\"n\":{n}}}")));
    (net, sink)
}

/// The file after `edit` has changed its entries.
fn edited(mut file: &[u8], mut edit: impl FnMut(Kind, &mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    while let Ok((kind, mut image)) = read_entry(&mut file) {
        edit(kind, &mut image);
        write_entry(kind, &[&image], &mut out).expect("written");
    }
    out
}

#[test]
fn a_turn_whose_causes_are_lost_is_shown_and_the_next_segment_runs() {
    let (_, sink) = alone(1);
    let mut is_first = true;
    let file = edited(&sink.file(Form::Secrets), |kind, image| {
        if kind == Kind::Causes && std::mem::take(&mut is_first) {
            image.clear();
        }
    });
    let (whole, result) = (identical(&sink), replayed(&file, None).expect("readable"));
    assert!(
        result.not_run.keys().all(|why| why.contains("its ledger no longer had")),
        "{result:?}"
    );
    assert!(0 < result.run && result.run < whole.run, "{result:?}");
    assert_eq!((result.turns, result.state), (whole.turns, whole.state));
}

#[test]
#[ignore = "slow"]
fn a_replay_is_identical_through_key_generations_and_both_protocols() {
    let mut net = Net::with_committee(4, 1, 1);
    let sinks = [0, 2].map(|node| TestSink::of(&mut net, node, 1_000));
    for node in 1..4 {
        let id = net.announce(node, AnnounceType::AsProducer);
        net.run_until("announced", |net| net.everywhere(&id));
    }
    for protocol in [Protocol::Poa, Protocol::Bft] {
        // So short that images fall between the dealings.
        sinks[1].age_ms.store(10, Relaxed);
        net.run_for(1_100);
        let id = net.change_to(vec![0, 1, 2, 3], 1, Some(protocol));
        net.run_for(100);
        sinks[1].age_ms.store(300, Relaxed);
        net.run_until("changed", |net| net.everywhere(&id));
        order(&mut net, 2, "{}");
    }
    for (sink, node) in sinks.iter().zip([0, 2]) {
        let (result, driver) = (identical(sink), net.nodes[node].driver());
        assert!(result.run == result.turns && result.memories > 2, "{result:?}");
        assert_eq!(result.state, driver.replica().state().map(|state| state.digest()));
        let position = result.last.expect("a turn").position;
        assert!(
            matches!(position, Position::Blocks { hash, .. } if hash == driver.status().head_hash)
        );
    }
}

#[test]
fn a_replay_is_identical_through_an_upgrade_signed_heads_and_a_takeover() {
    let mut net = Net::with_format(Format::FIRST, 2, 2).with_producers(2);
    let sink = TestSink::of(&mut net, 0, 300);
    net.format = Some(Format::WITH_HISTORY);
    let upgrade = net.change(vec![0, 1], 1);
    net.run_until("upgraded", |net| net.everywhere(&upgrade));
    order(&mut net, 1, "{}");
    net.lost_votes.insert((1, 0));
    net.post(0, "{}");
    net.run_for(1_000);
    net.kill(1);
    net.command(0, crate::blocks::api::Command::FreshHeads([1; 32]));
    let removal = net.change(vec![0], 1);
    net.run_until("taken over", |net| net.everywhere(&removal));
    let result = identical(&sink);
    assert!(result.run == result.turns && result.memories > 2, "{result:?}");
}

#[test]
fn failed_writes_failed_reads_and_the_stamps_of_other_threads_are_replayed() {
    let (mut net, sink) = alone(700);
    net.nodes[0]
        .driver()
        .replica()
        .author()
        .stamp(i64::try_from(net.now.0 + 50).expect("fits") * 1_000_000);
    let id = net.post(0, "{\"after\":\"another thread\"}");
    net.nodes[0].journal.set_unreadable(true);
    net.run_for(1_500);
    net.nodes[0].journal.set_unreadable(false);
    net.nodes[0].journal.set_full(true);
    net.run_for(3_000);
    assert!(net.nodes[0].stalled.is_some());
    net.command(0, Command::Submit { kind: TrxType::Post, payload: b"{}".to_vec() });
    net.nodes[0].journal.set_full(false);
    net.run_until("ordered", |net| net.everywhere(&id));
    let result = identical(&sink);
    assert_eq!(result.run, result.turns);
    let trace = net.nodes[0].trace.join("\n");
    assert!(trace.contains("the journal cannot be read"), "{trace}");
}

#[test]
fn a_replay_stops_at_a_block_an_epoch_a_rule_or_a_turn() {
    let (_, sink) = alone(700);
    for form in [Form::Secrets, Form::Outline] {
        let file = sink.file(form);
        let at = |until| replayed(&file, Some(until)).expect("readable");
        let position = |until| at(until).last.expect("a turn").position;
        assert!(matches!(position("block=2"), Position::Blocks { block, .. } if block.0 == 2));
        assert!(matches!(position("epoch=2"), Position::Blocks { epoch, .. } if epoch.0 == 2));
        assert!(!at("seqno=1").reached, "only cft members have transactions with numbers");
        assert_eq!(at("rule=blk-4").turns, at("block=1").turns);
        assert_eq!((at("turn=2").turns, at("turn=2").reached), (2, true));
        assert!(!at("block=4").reached && !at("block=0").reached && !at("rule=NONE").reached);
        assert_eq!(at("block=2").state.is_some(), form == Form::Secrets);
    }
    for wrong in ["", "block", "block=", "block=-1", "turn=0", "rule=", "height=1"] {
        assert!(wrong.parse::<Until>().is_err(), "{wrong}");
    }
}

#[test]
fn a_difference_names_its_turn_and_what_differs() {
    let (_, sink) = alone(700);
    let file = sink.file(Form::Secrets);
    let turn = replayed(&file, Some("block=2")).expect("readable").turns;
    let other = edited(&file, |kind, image| {
        if kind == Kind::Outline {
            let mut outline: Outline = Loader::whole(image).expect("an outline");
            for (_, text) in &mut outline.trace {
                *text = text.replace("block 2 is certified", "block 2 is lost");
            }
            *image = Saver::of(&outline).to_bytes();
        }
    });
    let result = replayed(&other, None).expect("readable");
    assert_eq!(result.turns, turn);
    let [difference] = &result.differences[..] else { panic!("{result:?}") };
    assert!(difference.what.ends_with("of the trace"), "{difference:?}");
    assert_eq!(difference.recorded, "BLK-4 block 2 is lost");
    assert_eq!(difference.replayed, "BLK-4 block 2 is certified");

    // The last field of a replica is its time, which no outline shows.
    let mut memories = 0;
    let other = edited(&file, |kind, image| {
        memories += u64::from(kind == Kind::Memory);
        if kind == Kind::Memory && memories == 2 {
            *image.last_mut().expect("not empty") ^= 1;
        }
    });
    let result = replayed(&other, None).expect("readable");
    assert!(result.differences[0].what.starts_with("the memory"), "{result:?}");
}

#[test]
fn turns_with_a_memory_of_another_version_are_shown_and_not_run() {
    let (_, sink) = alone(700);
    let other = edited(&sink.file(Form::Secrets), |kind, image| {
        if kind == Kind::Memory {
            image[0] ^= 1;
        }
    });
    let result = replayed(&other, None).expect("readable");
    let reasons: Vec<_> = result.not_run.iter().collect();
    assert!(result.run == 0 && *reasons[0].1 == result.turns, "{result:?}");
    assert!(reasons[0].0.contains("Replica"), "{reasons:?}");
}

#[test]
fn a_sink_without_room_makes_a_gap_and_the_member_goes_on() {
    let (mut net, sink) = alone(700);
    sink.full.store(true, Relaxed);
    order(&mut net, 0, "{\"lost\":1}");
    sink.full.store(false, Relaxed);
    sink.no_memory.store(true, Relaxed);
    net.run_for(crate::limits::RECORDING_PAUSE_MS + 1_000);
    sink.no_memory.store(false, Relaxed);
    net.run_for(1_000);
    order(&mut net, 0, "{\"recorded\":1}");
    let mut gaps = 0;
    let mut count = |event: Event<'_>| {
        gaps += u64::from(matches!(event, Event::Start { follows: false, .. }));
    };
    crate::replay::<Core, HashKeys>(&mut sink.file(Form::Secrets).as_slice(), None, &mut count)
        .expect("readable");
    assert_eq!(gaps, 2, "the first segment, and the one after the gap");
    let result = identical(&sink);
    assert_eq!(Vec::from_iter(result.not_run.keys()), ["the memory was too large for the ring"]);
    assert_eq!(result.state, net.nodes[0].driver().replica().state().map(|state| state.digest()));
}

#[test]
fn a_turn_that_panics_is_recorded() {
    let (mut env, sink) = (env(1, START), TestSink::new(1_000));
    let opened = BlockDriver::<Core, _>::open(&mut env, config(0), Recovered::default(), EmptyDisk);
    let (mut driver, _) = opened.expect("it opens");
    driver.record(Box::new(Arc::clone(&sink)));
    let turn =
        || recorded(&mut driver, &mut env, vec![Input::Wake], |_, _, _| panic!("a broken index"));
    assert!(catch_unwind(AssertUnwindSafe(turn)).is_err(), "the caller still gets the panic");
    let result = replayed(&sink.file(Form::Secrets), None).expect("readable");
    assert_eq!((result.run, result.differences[0].recorded.as_str()), (1, "a broken index"));
    let outline = replayed(&sink.file(Form::Outline), None).expect("readable").last;
    assert_eq!(outline.expect("a turn").panic.as_deref(), Some("(left out)"));
}

#[test]
fn an_outline_has_no_keys_no_contents_and_no_checksums_of_them() {
    let (mut net, sink) = alone(700);
    let memo = "a memo that the state holds";
    let (action, kind) = (quorate_ledger::encoding::proto::ActionType::Add, AnnounceType::AsUser);
    net.command(0, Command::Announce { action, kind, memo: memo.to_owned() });
    net.run_for(2_000);
    let node = &net.nodes[0];
    let view_key = node.journal.secret(&node.journal.secrets()[0]).expect("a view key");
    let (member, encrypt) = (node.config.member.to_bytes(), node.config.encrypt.to_secret_text());
    let secrets: [&[u8]; 7] = [
        b"{\"n\":1}",
        memo.as_bytes(),
        &node.committed[0].1.trxs[0].data,
        &member[..],
        encrypt.as_bytes(),
        node.config.descriptor.cipher_key.as_bytes(),
        &view_key[..32],
    ];
    let (whole, outline) = (sink.file(Form::Secrets), sink.file(Form::Outline));
    let has = |file: &[u8], secret| memchr::memmem::find(file, secret).is_some();
    for (n, secret) in secrets.into_iter().enumerate() {
        assert!(has(&whole, secret) && !has(&outline, secret), "secret {n}");
    }
    edited(&outline, |kind, image| {
        assert!(matches!(kind, Kind::Start | Kind::Outline | Kind::End));
        if kind == Kind::Outline {
            let turn: Outline = Loader::whole(image).expect("an outline");
            let mut tallies = turn.stored.iter().chain(&turn.sent).chain(&turn.reported);
            assert!(tallies.all(|tally| tally.checksum == 0));
        }
    });
    let mut turn = replayed(&whole, None).expect("readable").last.expect("a turn");
    turn.trace =
        ["DRP-3", "CUP-4", "NEW-1", "BLK-4"].map(|rule| (rule.into(), "text".into())).into();
    let texts: Vec<String> = turn.redacted().trace.into_iter().map(|(_, text)| text).collect();
    assert_eq!(texts, ["(left out)", "(left out)", "(left out)", "text"]);
}

#[test]
fn a_cut_or_changed_file_is_refused() {
    let file = alone(700).1.file(Form::Outline);
    for at in (0..file.len()).step_by(7) {
        assert!(matches!(replayed(&file[..at], None), Err(RecordingError::Incomplete)), "{at}");
        let mut changed = file.clone();
        changed[at] ^= 0x10;
        assert!(replayed(&changed, None).is_err(), "{at}");
    }
}

#[test]
fn a_turn_that_runs_inside_the_question_of_another_does_not_touch_its_tape() {
    let ask = |value: u64| answer(&Question::Stamp, || answer(&Question::Proof, || value));
    let (_, tape) = tape::Tape::default().during(|| (ask(1), ask(2)));
    assert_eq!(tape.questions, 2);
    let (answers, _) = tape::Tape::playing(tape.answers.to_bytes()).during(|| [7, 8, 9].map(ask));
    assert_eq!(answers, [1, 2, 9], "a replay asks only where the recording has no answer");
}
