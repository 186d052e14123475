//! The time of blocks in consortia.

use quorate_consensus::core::{Core as _, Time};
use quorate_consensus::modsmart::message::{Body, ModSmartMessage, Regency, Value};
use quorate_consensus::ordering::OrderingMessage;

use super::clocks::{set_clock, skip};
use super::generations::closed;
use super::*;
use crate::blocks::govern::{Intent, Request, Terms};
use crate::blocks::parts::nanoseconds;
use crate::blocks::wire::CommitteeMessage;
use crate::executor::proposal::Proposal;
use crate::link::LinkLoad;

const HOUR: i64 = 3_600_000;

/// A closed `bft` group of `n` partners that has been idle for a while.
fn partners(n: usize, seed: u64) -> Net {
    let mut net = closed(Protocol::Bft, n, n, seed);
    net.run_for(30_000);
    assert!(net.nodes.iter().all(|node| node.driver().replica().local.bounds_time()));
    net
}

fn running(net: &Net) -> &Node {
    net.nodes.iter().find(|node| node.driver.is_some()).expect("a node runs")
}

fn leader_of(net: &Net, regency: u64) -> usize {
    let producers = &running(net).chain().view().producers;
    let key = producers[regency as usize % producers.len()].member;
    net.nodes.iter().position(|node| node.key() == key).expect("a node")
}

/// The node that leads, and its regency.
fn leader(net: &Net) -> (usize, u64) {
    let regency = running(net).driver().status().leadership.expect("a leader").regency;
    (leader_of(net, regency), regency)
}

/// Orders a post, and checks that its block has the true time.
#[track_caller]
fn orders_in_time(net: &mut Net, from: usize) {
    let (sent, post) = (nanoseconds(net.now), net.post(from, "{}"));
    net.run_until("ordered", |net| net.everywhere(&post));
    let time = net.nodes[from].chain().head.timestamp;
    assert!((sent..=nanoseconds(net.now)).contains(&time), "{} ms late", (sent - time) / 1_000_000);
    net.assert_agreement();
}

/// The time up to which the signed heads exclude further blocks.
fn promised(net: &mut Net, index: usize) -> i64 {
    let ticket = net.command(index, Command::FreshHeads([9; 32]));
    net.run_until("it replies", |net| net.nodes[index].replies.contains_key(&ticket));
    let Ok(Reply::Heads(_, heads)) = net.reply(index, ticket) else { panic!("no heads") };
    heads.0.iter().map(|head| head.time).min().expect("a head")
}

/// Asks for signed heads, and lets 400 ms pass.
fn ask_for_heads(net: &mut Net, index: usize) -> crate::api::Ticket {
    let mut nonce = [0; 32];
    nonce[..8].copy_from_slice(&net.now.0.to_be_bytes());
    let ticket = net.command(index, Command::FreshHeads(nonce));
    let end = net.now.after(400);
    net.run_to(end);
    ticket
}

/// Gives a voter a proposal in the name of the leader of the regency `ahead` after the present one. `link_ms` is how
/// long that leader's link says that it has taken.
fn propose(net: &mut Net, to: usize, (time, ahead): (Time, u64), link_ms: u64) {
    let (regency, trx) = (Regency(leader(net).1 + ahead), net.stray_post(1).encode_to_vec());
    let from = leader_of(net, regency.0);
    let (view, epoch) =
        (Arc::clone(net.nodes[from].chain().view()), net.nodes[from].driver().status().epoch);
    let batch =
        Proposal { time_ns: nanoseconds(time), trxs: vec![trx] }.encode_with(Some(&[0; 32]));
    let body = Body::Propose { regency, value: Value::new(regency, batch.into()) };
    let message =
        CommitteeMessage::Core(OrderingMessage::ModSmart(ModSmartMessage { epoch, body }));
    let (member, key) = (net.nodes[from].key(), net.nodes[from].view_key(view.number));
    let seat = view.index_of(&member).expect("a producer");
    let packet = wire::encode_committee(
        &view.group,
        view.number,
        seat,
        &key,
        &[&wire::encode_payload(&message)],
    );
    let context = wire::VerifyContext { group: view.group, views: vec![view], known: None };
    let inbound = wire::verify(packet.bytes(), &context).expect("a frame");
    let load = LinkLoad {
        peer: peer(from),
        member: Some(member),
        sending_ms: 0,
        backlog_ms: 0,
        arriving_ms: link_ms,
    };
    let inputs = vec![Input::Links(vec![load]), Input::Inbound(peer(from), inbound)];
    let mut env = env(1, net.now);
    net.nodes[to].driver.as_mut().expect("it runs").turn(&mut env, inputs);
}

fn has_votes(net: &Net, index: usize) -> bool {
    net.nodes[index].driver().replica().core().expect("a core").has_votes()
}

#[test]
fn a_partner_whose_clock_is_wrong_follows_and_does_not_lead() {
    for (n, ahead) in [(3, -HOUR), (3, HOUR), (4, -HOUR)] {
        let mut net = partners(n, 80);
        let (wrong, _) = leader(&net);
        set_clock(&mut net, wrong, ahead);
        net.run_for(2_000);
        orders_in_time(&mut net, wrong);
        let next = leader(&net);
        assert_ne!(next.0, wrong);
        // The head that a fast clock signs must not keep it from following.
        promised(&mut net, wrong);
        (0..n).for_each(|from| orders_in_time(&mut net, from));
        assert_eq!(leader(&net), next, "it does not depose a leader whose clock is right");
    }
}

#[test]
fn two_partners_stand_still_until_the_wrong_clock_is_set() {
    let mut net = partners(2, 81);
    let head = net.nodes[0].head();
    net.nodes[1].ahead_ms = HOUR;
    promised(&mut net, 0);
    let post = net.post(0, "{}");
    net.run_for(20_000);
    assert_eq!(net.nodes[0].head(), head);
    net.input(1, Input::SetBack(HOUR.unsigned_abs()));
    net.run_until("ordered without a restart", |net| net.everywhere(&post));
    assert!(net.nodes[0].chain().head.timestamp <= nanoseconds(net.now));
}

#[test]
fn an_owner_proposes_by_the_true_time_once_its_fast_clock_is_set() {
    let mut net = partners(3, 90);
    net.nodes[0].ahead_ms = 365 * 24 * HOUR;
    net.input(0, Input::SetBack(365 * 24 * HOUR.unsigned_abs()));
    let request = Request::Act(Intent::Quota { member: None, bytes: Some(7) }, Terms::default());
    net.ask(0, Command::Govern(Box::new(request))).expect("it proposes");
    net.run_until("the quota is set", |net| {
        quorate_ledger::governance::quota(&net.nodes[1].chain().state, &[1; 20]) == Some(7)
    });
}

#[test]
fn no_block_gets_a_time_that_signed_heads_have_passed() {
    let mut net = partners(3, 82);
    let (slow, _) = leader(&net);
    set_clock(&mut net, slow, -6_000);
    net.run_for(2_000);
    let others = [(slow + 1) % 3, (slow + 2) % 3];
    promised(&mut net, others[0]);
    // A restart does not make a voter forget its promise.
    net.restart(others[1]);
    orders_in_time(&mut net, slow);
}

#[test]
fn signed_heads_cost_no_leader_its_place() {
    let mut net = partners(3, 83);
    let before = leader(&net);
    for _ in 0..5 {
        let post = net.post(before.0, "{}");
        let time = promised(&mut net, (before.0 + 1) % 3);
        let had_it = net.nodes[(before.0 + 1) % 3].has(&post);
        net.run_until("ordered", |net| net.everywhere(&post));
        assert!(had_it || time < net.nodes[0].chain().head.timestamp);
    }
    assert_eq!(leader(&net), before);
}

#[test]
fn a_reader_of_signed_heads_stops_no_write_on_links_slower_than_the_margin() {
    for n in [3, 4] {
        let mut net = partners(n, 91);
        net.delay = 1_300..=1_300;
        orders_in_time(&mut net, 0);
        let reader = (leader(&net).0 + 1) % n;
        for after_leader in [1, 0] {
            let writer = (leader(&net).0 + after_leader) % n;
            let before = net.nodes[reader].head();
            let mut tickets = Vec::from_iter((0..10).map(|_| ask_for_heads(&mut net, reader)));
            let (sent, post) = (net.now, net.post(writer, "{}"));
            while !net.everywhere(&post) {
                assert!(net.now < sent.after(60_000), "{n} partners order nothing");
                tickets.push(ask_for_heads(&mut net, reader));
            }
            let node = &net.nodes[reader];
            let promises = tickets.iter().filter_map(|ticket| match node.replies.get(ticket)? {
                Ok(Reply::Heads(_, heads)) if heads.0.iter().all(|it| it.height == before) => {
                    heads.0.iter().map(|head| head.time).min()
                }
                _ => None,
            });
            assert!(promises.max().expect("the reader gets heads") < node.chain().head.timestamp);
        }
    }
}

#[test]
fn a_head_promises_nothing_while_a_proposal_has_votes() {
    let mut net = partners(3, 84);
    let (voter, asked) = ((leader(&net).0 + 1) % 3, net.now);
    assert!(promised(&mut net, voter) >= nanoseconds(asked.before(1_000)));
    let made = net.now;
    propose(&mut net, voter, (made, 0), 0);
    let replica = net.nodes[voter].driver().replica();
    assert!(replica.ordering.head_time(&replica.local).0 < net.nodes[voter].chain().head.timestamp);
}

#[test]
fn a_slow_link_explains_a_limited_delay() {
    let mut net = partners(3, 85);
    let voter = (leader(&net).0 + 1) % 3;
    for (age_ms, link_ms, votes) in
        [(11_000, 0, false), (26_000, 600_000, false), (24_000, 15_000, true)]
    {
        let made = net.now.before(age_ms);
        propose(&mut net, voter, (made, 0), link_ms);
        assert_eq!(has_votes(&net, voter), votes, "made {age_ms} ms ago");
    }
}

#[test]
fn a_proposal_for_a_later_regency_is_judged_when_that_begins() {
    let mut net = partners(4, 86);
    let ((first, regency), made) = (leader(&net), net.now);
    let voter = leader_of(&net, regency + 2);
    propose(&mut net, voter, (made, 1), 0);
    net.run_for(90_000);
    net.kill(first);
    let (sent, post) = (nanoseconds(net.now), net.post(voter, "{}"));
    net.run_until("ordered", |net| net.everywhere(&post));
    assert!(
        net.nodes[voter].chain().head.timestamp >= sent,
        "the block has the old proposal's time"
    );
}

#[test]
fn a_group_goes_on_a_day_after_any_step_of_an_epoch() {
    for n in [2, 3] {
        let mut net = partners(n, 87);
        for step in 0..6 {
            let (post, away) = (net.post(0, "{}"), step % n);
            net.run_for(10 * step as u64);
            net.kill(away);
            net.run_for(2_000);
            skip(&mut net, 24 * HOUR);
            net.start(away);
            net.run_until("ordered", |net| net.everywhere(&post));
        }
        net.assert_agreement();
    }
}

#[test]
fn a_proposal_that_a_full_disk_has_held_up_is_made_anew() {
    let mut net = partners(3, 88);
    let (full, _) = leader(&net);
    net.nodes[full].journal.set_full(true);
    let post = net.post((full + 1) % 3, "{}");
    net.run_for(40_000);
    let freed = nanoseconds(net.now);
    net.nodes[full].journal.set_full(false);
    net.run_until("ordered", |net| net.everywhere(&post));
    assert!(net.nodes[full].chain().head.timestamp >= freed);
}

#[test]
fn a_group_whose_blocks_are_ahead_goes_on() {
    let mut net = partners(3, 89);
    (0..3).for_each(|index| set_clock(&mut net, index, 365 * 24 * HOUR));
    net.order_posts(0, 0..1);
    let before = net.nodes[0].chain().head.timestamp;
    (0..3).for_each(|index| set_clock(&mut net, index, 0));
    net.order_posts(1, 1..2);
    assert!(promised(&mut net, 0) <= nanoseconds(net.now));
    net.order_posts(2, 2..3);
    assert_eq!(net.nodes[0].chain().head.timestamp, before);
}
