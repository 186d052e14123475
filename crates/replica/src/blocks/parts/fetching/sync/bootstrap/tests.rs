use quorate_ledger::state::checkpoint::{SEGMENT, Segments};

use super::*;
use crate::blocks::parts::adopt;
use crate::testing::{Net, START, peer};

/// A newcomer that knows the views of this ledger, and a state of 20 segments after its head.
fn newcomer(chain: &Chain) -> (Bootstrap, Checkpoint) {
    let mut bootstrap = Bootstrap::new(START, chain, None);
    bootstrap.views = chain.views.clone();
    bootstrap.head = BlockId(0);
    let state = Checkpoint {
        block: chain.head.id,
        hash: chain.head.hash,
        segments: Segments::of(&vec![0; 20 * SEGMENT]),
    };
    (bootstrap, state)
}

#[test]
fn producers_that_answer_late_share_the_download_and_a_liar_stays_out() {
    let net = Net::with_committee(5, 5, 1);
    let chain = net.nodes[0].driver().replica().local().chain().expect("a ledger");
    let (mut bootstrap, state) = newcomer(chain);
    let answer = |bootstrap: &mut Bootstrap, producer: usize| {
        let sender = chain.view().index_of(&net.nodes[producer].key()).expect("a producer");
        let offer = Offer { view: chain.view().number, sender, checkpoints: vec![state.clone()] };
        bootstrap.offered(&peer(producer), offer);
        bootstrap.retarget(START, &mut Out::default());
        let download = bootstrap.target.as_mut().map(|target| &mut target.download);
        download.map(|download| download.questions(START)).unwrap_or_default()
    };

    let asked = Vec::from_iter((0..5).flat_map(|producer| answer(&mut bootstrap, producer)));
    for producer in 0..5 {
        assert_eq!(asked.iter().filter(|(of, _)| *of == peer(producer)).count(), 4, "{asked:?}");
    }

    let wrong = Arc::from([1]);
    bootstrap.segment(START, &peer(4), (state.block, 19), &wrong, &mut Out::default());
    assert!(answer(&mut bootstrap, 4).is_empty());
}

#[test]
fn a_member_without_a_seat_shares_the_download_of_the_same_state() {
    let net = Net::with_committee(4, 4, 1);
    let chain = net.nodes[0].driver().replica().local().chain().expect("a ledger");
    let (mut bootstrap, state) = newcomer(chain);
    let (view, group) = (chain.view(), chain.view().group);
    for (producer, node) in net.nodes.iter().enumerate().take(4) {
        let sender = view.index_of(&node.key()).expect("a producer");
        let offer = Offer { view: view.number, sender, checkpoints: vec![state.clone()] };
        bootstrap.offered(&peer(producer), offer);
    }
    bootstrap.ask(START, group, &mut Out::default());
    let sent = |bootstrap: &mut Bootstrap| {
        let mut out = Out::default();
        bootstrap.recruit(START, group, [peer(4), peer(5)].iter(), &mut out);
        let outputs = adopt(out, &mut Out::default()).into_iter();
        Vec::from_iter(outputs.filter_map(|output| match output {
            Output::Send { to, packet } => Some((to, Arc::clone(packet.bytes()))),
            _ => None,
        }))
    };

    let to_member = |packet: wire::Packet| (Address::Peer(peer(4)), Arc::clone(packet.bytes()));
    assert!(sent(&mut bootstrap).contains(&to_member(wire::encode_fetch_offer(&group))));
    let other = Checkpoint { segments: Segments::of(b"another state"), ..state.clone() };
    bootstrap.peer_offers.add(&peer(4), state.clone());
    bootstrap.peer_offers.add(&peer(5), other);
    let segment = |index| to_member(wire::encode_fetch_segment(&group, state.block, index));
    assert_eq!(sent(&mut bootstrap), Vec::from_iter((16..20).map(segment)));
}

#[test]
fn a_state_that_no_longer_arrives_is_given_up() {
    let (segments, hash) = (Segments::of(b"a state"), Digest::default());
    let peer = PeerRef(Arc::from([1]));
    let checkpoint = Checkpoint { block: BlockId(9), hash, segments };
    let mut target = TargetState::new(Time(0), checkpoint, vec![peer.clone()], true);
    target.until = Time(100);
    assert!(!target.is_lost(Time(99)) && target.is_lost(Time(100)));
    target.download.drop_source(&peer);
    assert!(target.is_lost(Time(0)));
}
