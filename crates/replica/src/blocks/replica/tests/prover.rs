//! The prover against the verifier of `quorate_ledger`.

use std::num::NonZeroUsize;

use quorate_ledger::chain::anchor::{Anchor, AnchorKind};
use quorate_ledger::encoding::format::Format;
use quorate_ledger::proofs::anchored::{Basis, Facts, Goal, ProofFile, ProvedClaim};
use quorate_ledger::proofs::{Level, Trust};

use super::committee::{led, led_in};
use super::late::{follows, with_states};
use super::*;
use crate::blocks::query::prover::{ProveError, Proven, Question, Subject};

fn anchor(net: &Net) -> Anchor {
    net.nodes[0].ledger().anchor().expect("an anchor").0
}

fn from(anchor: Anchor, subject: Subject) -> Question {
    Question { anchor: Some(anchor), ..Question::about(subject) }
}

#[track_caller]
fn checked(proven: &Proven, anchor: Anchor) -> ProvedClaim {
    let trust = Trust { allow_takeover: true, ..Trust::anchor(anchor) };
    ProofFile::new(anchor.group, &proven.proof).check(&trust).expect("the proof holds")
}

fn links(proven: &Proven) -> usize {
    if let Basis::Certified { links, .. } = &proven.proof.basis { links.len() } else { 0 }
}

/// Lets the owner alone order the next view.
fn next_view(net: &mut Net) {
    let number = net.nodes[0].driver().status().view.next();
    net.change(vec![0], 1);
    net.run_until("the next view is in force", |net| net.nodes[0].driver().status().view == number);
}

#[test]
fn every_anchor_leads_to_the_head_and_to_every_block_by_the_links_that_it_lacks() {
    let mut net = led_in(Format::WITH_REFUSALS, 1, 1, 1);
    let mut anchors = vec![anchor(&net)];
    let ask = |net: &Net, question| net.nodes[0].ledger().answer(question);
    let head = || Question::about(Subject::Head);
    assert_eq!(ask(&net, head()).err(), Some(ProveError::OldFormat(Format::WITH_REFUSALS)));
    net.format = Some(Format::WITH_HISTORY);
    next_view(&mut net);
    assert_eq!(ask(&net, head()).err(), Some(ProveError::NoHeader));
    for round in 0..3 {
        anchors.push(anchor(&net));
        net.order_posts(0, round..round + 1);
        anchors.push(anchor(&net));
        next_view(&mut net);
    }
    let kinds: Vec<_> = anchors.iter().map(|anchor| anchor.kind).take(3).collect();
    assert_eq!(kinds, [AnchorKind::WholeView, AnchorKind::BeforeHistory, AnchorKind::History]);

    // The head first ends its view, and then lies in one.
    for round in 3..5 {
        let present = anchor(&net);
        for &known in anchors.iter().chain([&present]) {
            let proven = ask(&net, from(known, Subject::Head)).expect("a proof");
            assert_eq!(links(&proven) as u64, present.view.0 - known.view.0);
            assert_eq!(checked(&proven, known).anchor.unwrap_or(known), present);
            for id in (1..=present.head.0).map(BlockId) {
                let is_fixed = known.kind == AnchorKind::History && id <= known.head;
                for with_view in [false, true] {
                    let question = Question { with_view, ..from(known, Subject::Block(id)) };
                    let found = checked(&ask(&net, question).expect("a proof"), known);
                    let level = if is_fixed { Level::Fixed } else { Level::Extends };
                    assert_eq!((found.block.id, found.standing.level), (id, level));
                    assert!(found.view.is_some() || !with_view);
                }
            }
        }
        net.order_posts(0, round..round + 1);
    }

    let (mut known, mut steps) = (anchors[0], 0);
    loop {
        let question = Question { links: NonZeroUsize::new(1), ..from(known, Subject::Head) };
        let proven = ask(&net, question).expect("a proof");
        // No step ends at the upgrade, whose block has the older format.
        assert_eq!(links(&proven), if steps == 0 { 2 } else { 1 });
        (known, steps) = (checked(&proven, known).anchor.expect("a later anchor"), steps + 1);
        if !proven.more {
            break;
        }
    }
    assert_eq!((known, steps), (anchor(&net), 3));

    let (old, other) = (anchors[2], quorate_crypto::hash::Digest([7; 32]));
    for false_one in [
        Anchor { head_hash: other, ..old },
        Anchor { view_digest: other, ..old },
        Anchor { view: known.view, view_digest: known.view_digest, ..old },
        Anchor { kind: AnchorKind::BeforeHistory, ..old },
    ] {
        assert_eq!(ask(&net, from(false_one, Subject::Head)).err(), Some(ProveError::OtherHistory));
    }
    let later = Anchor { head: known.head.next(), ..known };
    assert!(matches!(ask(&net, from(later, Subject::Head)), Err(ProveError::Behind { .. })));
}

#[test]
fn nodes_without_the_early_blocks_tie_an_early_anchor_and_name_what_they_lack() {
    let mut net = led(2, 1, 2);
    let post = net.order_posts(0, 100..101)[0];
    let early = anchor(&net);
    let mut net = with_states(net);
    net.ask(1, Command::Prune { up_to: BlockId(u64::MAX) }).expect("it prunes");
    net.restart(1);
    let late = net.join_late();
    follows(&mut net, late);
    net.run_until("it has the hashes", |net| net.nodes[late].driver().status().lacks_hashes == 0);
    for node in [1, late] {
        let ask = |subject| net.nodes[node].ledger().answer(from(early, subject));
        let proven = ask(Subject::Values(vec![("m".into(), b"k".into())])).expect("a proof");
        assert_eq!(checked(&proven, early).standing.level, Level::Extends);
        assert_eq!(ask(Subject::Block(early.head)).err(), Some(ProveError::NoBlock(early.head)));
        assert!(matches!(ask(Subject::Trx(post)), Err(ProveError::NoBlock(_) | ProveError::NoTrx)));
        let past = |at| Subject::Past {
            map: "m".into(),
            goal: Goal::Values { key: None, at, until: true },
        };
        assert!(matches!(ask(past(early.head)), Err(ProveError::NoBlock(_))));
        let proven = ask(past(proven.proof.basis.block().id)).expect("a proof");
        assert!(matches!(checked(&proven, early).facts, Facts::Past(past) if past.is_whole));
    }
}

#[test]
fn no_anchor_and_no_header_is_a_block_of_a_takeover() {
    let mut net = led(2, 2, 3);
    net.order_posts(0, 0..1);
    let before = anchor(&net);
    net.kill(1);
    next_view(&mut net);
    let ask = |net: &Net| net.nodes[0].ledger().answer(from(before, Subject::Head));
    assert_eq!((anchor(&net), ask(&net).err()), (before, Some(ProveError::NoHeader)));
    assert!(net.nodes[0].ledger().copy_head().is_none());
    let post = net.post(0, "{}");
    net.run_until("ordered", |net| net.nodes[0].has(&post));
    let proven = ask(&net).expect("a proof");
    assert_eq!(checked(&proven, before).anchor, Some(anchor(&net)));
    assert!(ProofFile::new(before.group, &proven.proof).check(&Trust::anchor(before)).is_err());
}

#[test]
fn a_copy_of_the_head_proves_what_the_ledger_has_proved_at_that_head_or_nothing() {
    let mut net = led(1, 1, 4);
    let post = net.order_posts(0, 0..1)[0];
    let early = anchor(&net);
    net.order_posts(0, 1..2);
    next_view(&mut net);
    net.order_posts(0, 2..3);
    let present = anchor(&net);
    let value = || Subject::Values(vec![("m".into(), b"k".into())]);
    let copy = |net: &Net| net.nodes[0].ledger().copy_head().expect("a copy");
    assert!(copy(&net).draft_proof(&from(early, value())).is_none(), "the link is on the disk");

    let questions = [from(early, value()), from(present, value()), Question::about(value())];
    let proofs =
        questions.clone().map(|it| net.nodes[0].ledger().answer(it).expect("a proof").proof);
    let copy = copy(&net);
    net.order_posts(0, 3..4);
    for (question, proof) in questions.iter().zip(proofs) {
        let draft = copy.draft_proof(question).expect("all is in memory");
        assert_eq!(draft.finish().expect("a proof").proof, proof);
    }
    for question in [
        from(anchor(&net), value()),
        from(Anchor { head_hash: present.head_hash, ..early }, value()),
        from(present, Subject::Block(early.head)),
        from(present, Subject::Trx(post)),
    ] {
        assert!(copy.draft_proof(&question).is_none(), "{question:?}");
    }
}
