use quorate_ledger::state::checkpoint::{SEGMENT, Segments};

use super::*;
use crate::testing::{Net, START, peer};

#[test]
fn producers_that_answer_late_share_the_download_and_a_liar_stays_out() {
    let net = Net::with_committee(5, 5, 1);
    let chain = net.nodes[0].driver().replica().local().chain().expect("a ledger");
    let mut bootstrap = Bootstrap::new(START, chain, None);
    bootstrap.views = chain.views.clone();
    bootstrap.head = BlockId(0);
    let state = Checkpoint {
        block: chain.head.id,
        hash: chain.head.hash,
        segments: Segments::of(&vec![0; 20 * SEGMENT]),
    };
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
