//! Groups whose audience is limited.

use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::governance::audience::Audience;

use super::*;

pub(super) const CIPHER_KEY: SymmetricKey = SymmetricKey([9; 32]);

pub(super) fn members(nodes: &[u8]) -> Audience {
    Audience::Members(Arc::new(nodes.iter().map(|n| key(10 + n).public()).collect()))
}

pub(super) async fn join_with(
    network: &Network,
    n: u8,
    cipher_key: &SymmetricKey,
    audience: Audience,
) -> Inbox {
    network.set_audience(group(), cipher_key, audience);
    join(network, n).await
}

async fn has_peers(network: &Network, count: usize) {
    until("the group has these peers", || network.group_peers(group()).len() == count).await;
}

/// Checks that a node has got no packet from `from`. The large packet takes the lane of gossip, behind all of it.
async fn has_got_nothing(from: &Network, network: &Network, inbox: &mut Inbox) {
    let last = vec![0; 100_000];
    from.send_to_peer(group(), &network.peer_id().to_bytes(), last[..].into());
    assert!(packet(inbox).await.0 == last);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gossip_reaches_a_distant_member_and_no_other_subscriber() {
    let middle = start(1, &[]).await;
    let (left, right) = (start(2, &[&middle]).await, start(3, &[&middle]).await);
    left.refuse(right.peer_id(), true).await.expect("refused");
    left.disconnect(right.peer_id()).await.expect("it runs");
    let stranger = start(4, &[&left, &middle]).await;
    // The stranger has the seed and takes all that it can get.
    let mut at_stranger = join_with(&stranger, 4, &CIPHER_KEY, Audience::Anybody).await;
    let mut at_middle = join_with(&middle, 1, &CIPHER_KEY, members(&[1, 2, 3])).await;
    let _at_left = join_with(&left, 2, &CIPHER_KEY, members(&[1, 2, 3])).await;
    let mut at_right = join_with(&right, 3, &CIPHER_KEY, members(&[1, 2, 3])).await;
    let is_known = |at: &Network| at.credential(group(), &stranger.peer_id()).is_some();
    until("the stranger has shown itself", || is_known(&left) && is_known(&middle)).await;
    has_peers(&middle, 2).await;
    has_peers(&left, 1).await;
    has_peers(&right, 1).await;

    stranger.gossip(group(), b"of the stranger"[..].into());
    left.gossip(group(), b"first"[..].into());
    let (bytes, source) = packet(&mut at_middle).await;
    assert_eq!((&bytes[..], source.is_passed_on()), (&b"first"[..], true));
    middle.judge(source, Verdict::Good);
    let (bytes, source) = packet(&mut at_right).await;
    assert_eq!((&bytes[..], source.is_passed_on()), (&b"first"[..], false));
    assert_eq!(middle.known_members(group()).len(), 2);

    // The node in the middle has not applied the removal yet, of which the publisher knows.
    left.set_audience(group(), &CIPHER_KEY, members(&[1, 2]));
    left.gossip(group(), b"second"[..].into());
    let (bytes, source) = packet(&mut at_middle).await;
    assert_eq!(bytes, b"second");
    middle.judge(source, Verdict::Good);
    has_got_nothing(&middle, &right, &mut at_right).await;
    left.send_to_member(group(), &key(14).public(), b"third"[..].into());
    for from in [&left, &middle] {
        has_got_nothing(from, &stranger, &mut at_stranger).await;
    }

    // A newcomer counts as connected when it is admitted.
    middle.set_audience(group(), &CIPHER_KEY, members(&[1, 4]));
    connected(&mut at_middle).await;
    assert_eq!(middle.group_peers(group()), [stranger.peer_id()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_prove_the_key_only_when_one_of_them_limits_its_audience() {
    let first = start(1, &[]).await;
    let (second, keyless) = (start(2, &[&first]).await, start(3, &[&first]).await);
    let _at_first = join_with(&first, 1, &CIPHER_KEY, Audience::Anybody).await;
    let _at_second = join_with(&second, 2, &CIPHER_KEY, Audience::Anybody).await;
    let _at_keyless = join_with(&keyless, 3, &SymmetricKey([0; 32]), Audience::Anybody).await;
    until("the items have arrived", || first.known_members(group()).len() == 2).await;
    let has_key = |of: &Network| first.credential(group(), &of.peer_id()).map(|it| it.has_key);
    assert_eq!((has_key(&second), has_key(&keyless)), (None, None));

    first.set_audience(group(), &CIPHER_KEY, Audience::KeyHolders);
    let shown = || (has_key(&second), has_key(&keyless)) == (Some(true), Some(false));
    until("both have answered", shown).await;
    assert_eq!(first.group_peers(group()), [second.peer_id()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn trxs_go_only_to_producers_and_a_block_to_many_followers_through_a_few() {
    let (numbers, mut nodes) = (Vec::from_iter(1..=14), Vec::<(Network, Inbox)>::new());
    for n in &numbers {
        let network = start(*n, &Vec::from_iter(nodes.iter().map(|(network, _)| network))).await;
        network.expect_members(group(), [11, 12].map(|n| key(n).public()).into(), [].into());
        let inbox = join_with(&network, *n, &CIPHER_KEY, members(&numbers)).await;
        nodes.push((network, inbox));
    }
    for (network, _) in &nodes {
        has_peers(network, 13).await;
    }
    let [(producer, _), (_, at_other), followers @ ..] = &mut nodes[..] else { unreachable!() };
    until("the items have arrived", || producer.known_members(group()).len() == 13).await;

    producer.gossip_to_producers(group(), b"trxs"[..].into());
    let (bytes, source) = packet(at_other).await;
    assert_eq!((&bytes[..], source.is_passed_on()), (&b"trxs"[..], false));

    producer.send_to_followers(group(), b"block"[..].into());
    let from = producer.peer_id();
    let takes_it = followers.iter_mut().map(|(network, inbox)| async move {
        let (bytes, source) = packet(inbox).await;
        assert_eq!(bytes, b"block");
        let is_direct = source.peer == from;
        network.judge(source, Verdict::Good);
        usize::from(is_direct)
    });
    let direct = futures::future::join_all(takes_it).await.into_iter().sum::<usize>();
    assert_eq!(direct, crate::limits::FORWARDERS);
    has_got_nothing(&nodes[0].0.clone(), &nodes[1].0.clone(), &mut nodes[1].1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gossip_does_not_change_the_key_that_a_peer_has_shown() {
    use crate::presence::Presence;
    let a = start(2, &[]).await;
    let b = start(3, &[&a]).await;
    let _sinks = join_both(&a, &b).await;
    let peer = b.peer_id().to_bytes();
    until("the peer shows its key", || a.key_shown_by(group(), &peer).is_some()).await;

    let stranger = key(99);
    let now = crate::now_ms();
    let claim = Presence::sign(group(), &stranger, b.peer_id(), &[], now);
    a.try_command(crate::swarm::SwarmCommand::Heard(Presence::open(&claim, now).expect("signed")));
    until("the claim arrives", || a.reachability(group(), &stranger.public()).peer.is_some()).await;
    assert_eq!(a.key_shown_by(group(), &peer), Some(key(13).public()));
}
