//! Closed groups and joins: who is served and heard.

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_ledger::governance::keys::next_key;
use quorate_ledger::governance::{self, Act, Draft, Invitation, Join, Member, Message, Role};

use super::*;
use crate::blocks::admission::Admission;
use crate::blocks::api::GroupConfig;
use crate::blocks::wire::{Inbound, Knock, VerifyContext};
use crate::limits::MAX_ANSWERS_TO_OUTSIDER;
use crate::testing::{START, config};

const EXPIRY: i64 = (START.0 as i64 + 3_600_000) * 1_000_000;

fn admission(net: &Net, node: usize) -> Option<Admission> {
    net.nodes[node].driver().status().admission
}

fn head(net: &Net, node: usize) -> BlockId {
    net.nodes[node].driver().status().head
}

/// Lets the founder, the only owner, decide these acts, and with `new_key` the next generation.
fn decide(net: &mut Net, mut acts: Vec<Act>, new_key: bool) -> Digest {
    let founder = net.nodes[0].config.member.clone();
    let replica = net.nodes[0].driver().replica();
    let (group, state) = (replica.group(), replica.state().unwrap().clone());
    if new_key {
        acts.push(next_key(&mut net.rng, group, &state, &acts));
    }
    let (nonce, proposer) = ([head(net, 0).0 as u8; 16], founder.public());
    let draft = Draft { group, nonce, proposer, expiry: EXPIRY, acts, memo: String::new() };
    let proposal = draft.into_proposal(&state, governance::owners_or(&state, &proposer)).unwrap();
    let (id, payload) = (proposal.digest(), Message::propose(&founder, proposal).to_bytes());
    let ticket = net.command(0, Command::Submit { kind: TrxType::Govern, payload });
    let trx = net.reply(0, ticket).unwrap().trx_id().unwrap();
    net.run_until("decided", |net| net.nodes[0].has(&trx));
    id
}

/// A closed group of the founder alone.
fn closed(seed: u64) -> Net {
    let mut net = Net::new(1, seed);
    let GroupConfig { member, encrypt, .. } = config(0);
    let founder =
        Member::new(member.public(), encrypt.public(), Role::Partner, "Alice".parse().unwrap());
    decide(&mut net, vec![Act::Admit(founder), Act::Close], true);
    net
}

fn invite(net: &mut Net, name: &str, secret: &MemberKey) -> Digest {
    let name = name.parse().unwrap();
    let invitation = Invitation { role: Role::Writer, name, expiry: EXPIRY, bound_to: None };
    decide(net, vec![Act::Invite { key: secret.public(), invitation }], false)
}

fn knock(net: &Net, node: usize, secret: &MemberKey, proposal: Digest) -> Knock {
    let GroupConfig { descriptor, member, encrypt, .. } = &net.nodes[node].config;
    Knock { join: Join::sign(descriptor.id, secret, member, encrypt.public()), proposal }
}

fn use_invitation(net: &mut Net, node: usize, secret: &MemberKey, proposal: Digest) {
    let knock = Box::new(knock(net, node, secret, proposal));
    net.command(node, Command::Join { knock, expiry: EXPIRY });
}

/// Invites a new node, and waits until it has caught up.
fn admit(net: &mut Net, name: &str) -> usize {
    let secret = member(100 + net.nodes.len() as u64);
    let (proposal, node) = (invite(net, name, &secret), net.join());
    use_invitation(net, node, &secret, proposal);
    net.run_until("joined", |net| {
        admission(net, node).is_none() && head(net, node) == head(net, 0)
    });
    node
}

/// Lets a node ask the founder for everything, and returns all that the node gets within a minute.
fn gains(
    net: &mut Net,
    node: usize,
) -> Vec<Inbound<<crate::testing::Core as quorate_consensus::core::Core>::Message>> {
    let group = net.nodes[0].config.descriptor.id;
    let question = wire::HeadQuestion { view: ViewNumber(0), nonce: [1; 32] };
    let tile = quorate_consensus::core::TileId { level: 0, index: 0 };
    for packet in [
        wire::encode_fetch_genesis(&group),
        wire::encode_fetch_blocks(&group, BlockId(1), 100),
        wire::encode_fetch_links(&group, ViewNumber(0)),
        wire::encode_fetch_offer(&group),
        wire::encode_fetch_segment(&group, BlockId(1), 0),
        wire::encode_fetch_tiles(&group, &[tile]),
        wire::encode_fetch_signed_head(&group, &question),
    ] {
        net.deliver(node, 0, packet.bytes());
    }
    net.post(0, "{}");
    let context = VerifyContext { group, views: net.nodes[0].views.clone(), known: None };
    let packets = net.overhear(node, 60_000).into_iter().filter(|(from, _)| *from == 0);
    packets.map(|(_, packet)| wire::verify(&packet, &context).unwrap()).collect()
}

#[test]
fn outsiders_get_a_reason_and_nothing_else() {
    let mut net = closed(1);
    let removed = admit(&mut net, "Bob");
    let address = net.nodes[removed].key().address();
    decide(&mut net, vec![Act::Remove(address)], true);
    let (removal, with_seed) = (head(&net, 0), net.join());
    let mut keyless = config(3);
    keyless.descriptor.cipher_key = SymmetricKey([0; 32]);
    let keyless = net.join_with(keyless);
    for (node, why) in [
        (removed, Admission::Removed(removal)),
        (with_seed, Admission::NotInvited),
        (keyless, Admission::WrongKey),
    ] {
        let gains = gains(&mut net, node);
        let is_reason =
            |packet: &_| matches!(packet, Inbound::Admission(None, said) if *said == why);
        assert!(!gains.is_empty() && gains.iter().all(is_reason), "{why:?}: {gains:?}");
        assert!(head(&net, node) < removal);
    }
    assert_eq!(admission(&net, removed), Some(Admission::Removed(removal)));
    let ticket = net.command(removed, Command::Submit { kind: TrxType::Post, payload: vec![1] });
    assert!(matches!(net.reply(removed, ticket), Err(CommandError::Forbidden(_))));
}

#[test]
fn an_open_group_sends_a_peer_without_its_key_only_the_genesis() {
    let mut net = Net::new(1, 2);
    let first = net.post(0, "{}");
    ordered(&mut net, &[first]);
    let mut keyless = config(1);
    keyless.descriptor.cipher_key = SymmetricKey([0; 32]);
    let keyless = net.join_with(keyless);
    let gains = gains(&mut net, keyless);
    assert!(
        gains.iter().any(|packet| matches!(packet, Inbound::Admission(_, Admission::WrongKey)))
    );
    let is_harmless = |packet: &_| matches!(packet, Inbound::Genesis(_) | Inbound::Admission(..));
    assert!(gains.iter().all(is_harmless), "{gains:?}");
}

#[test]
fn a_member_catches_up_from_a_newcomer_that_it_does_not_know() {
    let mut net = closed(3);
    let (late, idle) = (admit(&mut net, "Bob"), admit(&mut net, "Carol"));
    net.run_until("level", |net| head(net, late) == head(net, 0));
    net.kill(late);
    net.kill(idle);
    let newcomer = admit(&mut net, "Dave");
    // The new generation and the blocks are now only at the newcomer, and the two others answer each other.
    decide(&mut net, Vec::new(), true);
    let last = net.post(0, "{}");
    net.run_until("ordered", |net| net.nodes[newcomer].has(&last));
    net.kill(0);
    net.start(late);
    net.start(idle);
    net.run_until("caught up", |net| net.everywhere(&last));

    // A member that has lost all its data knows only the founder at first, and needs no invitation.
    net.kill(late);
    net.kill(idle);
    net.nodes[late].journal = MemoryJournal::default();
    net.nodes[late].committed.clear();
    net.start(late);
    net.run_until("restored", |net| net.nodes[late].has(&last));
    assert_eq!(admission(&net, late), None);
}

#[test]
fn a_removed_member_keeps_no_node_from_the_state_of_a_newcomer() {
    let mut net = closed(6);
    let (late, removed) = (admit(&mut net, "Bob"), admit(&mut net, "Carol"));
    net.run_until("level", |net| head(net, late) == head(net, 0));
    net.kill(late);
    net.kill(removed);
    let (newcomer, address) = (admit(&mut net, "Dave"), net.nodes[removed].key().address());
    net.nodes[newcomer].config.snapshot_blocks = 1;
    net.restart(newcomer);
    decide(&mut net, vec![Act::Remove(address)], true);
    (0..3).for_each(|number| drop(net.order_posts(0, number..number + 1)));
    net.prune(newcomer);
    net.kill(0);
    // The removed member answers each poll, and has nothing.
    net.nodes[late].config.from_checkpoint = true;
    net.start(removed);
    net.start(late);
    net.run_until("caught up", |net| head(net, late) == head(net, newcomer));
}

#[test]
fn a_join_survives_a_restart_and_an_invitation_works_once() {
    let mut net = closed(4);
    let (secret, zero) = (member(100), Digest([0; 32]));
    let (first, second) = (net.join(), net.join());
    use_invitation(&mut net, first, &secret, zero);
    net.run_until("unknown", |net| admission(net, first) == Some(Admission::Unknown));
    net.kill(first);
    invite(&mut net, "Bob", &secret);
    net.start(first);
    use_invitation(&mut net, first, &secret, zero);
    net.run_until("joined", |net| {
        admission(net, first).is_none() && head(net, first) == head(net, 0)
    });

    use_invitation(&mut net, second, &secret, zero);
    net.run_until("used", |net| admission(net, second) == Some(Admission::Used));
    assert!(!net.nodes[second].driver().status().ready);

    // The public half of an invitation's key is on the ledger, and admits nobody.
    let other = member(101);
    let proposal = invite(&mut net, "Carol", &other);
    let (mut forged, before) = (knock(&net, second, &secret, proposal), head(&net, 0));
    forged.join.invitation = other.public();
    net.deliver(second, 0, wire::encode_knock(&config(0).descriptor.id, &forged).bytes());
    net.run_for(10_000);
    assert_eq!(head(&net, 0), before);
    use_invitation(&mut net, second, &other, proposal);
    net.run_until("joined", |net| admission(net, second).is_none());
}

#[test]
fn neither_an_outsider_nor_one_member_disturbs_a_member() {
    let mut net = closed(5);
    let (writer, liar) = (admit(&mut net, "Bob"), admit(&mut net, "Carol"));
    let (group, outsider) = (config(0).descriptor.id, net.join());
    net.kill(outsider);
    net.run_for(10_000);
    let claim = wire::encode_head(
        &group,
        BlockId(1000),
        &Digest([0; 32]),
        quorate_ledger::encoding::ids::Epoch(0),
    );
    let removal = wire::encode_admission(&group, None, &Admission::Removed(BlockId(1000)));
    for _ in 0..100 {
        net.deliver(outsider, writer, claim.bytes());
        net.deliver(outsider, writer, removal.bytes());
    }
    let status = net.nodes[writer].driver().status();
    assert_eq!((status.syncing, status.admission), (false, None));
    let answers = net.overhear(outsider, 100).into_iter().filter(|(from, _)| *from == writer);
    assert!((1..=MAX_ANSWERS_TO_OUTSIDER).contains(&answers.count()));

    net.deliver(liar, writer, removal.bytes());
    let post = net.post(writer, "{}");
    net.run_until("ordered", |net| net.nodes[writer].has(&post));
    assert_eq!(admission(&net, writer), None);
}
