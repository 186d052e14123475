//! Generations of the group's key: who gets them, and what waits when they change.

use quorate_crypto::cipher::{SymmetricKey, commit};
use quorate_ledger::chain::generation::{Generation, Generations as _};
use quorate_ledger::chain::keyring::{self, KeyRing};
use quorate_ledger::chain::result::Reason;
use quorate_ledger::encoding::proto::MapWriteOp;
use quorate_ledger::governance::{
    self, Act, DEFAULT_LIFETIME_NS, Draft, Member, Message, Owners, Proposal, Role, Verdict, Vote,
    keys,
};
use quorate_ledger::proofs::Trust;
use quorate_ledger::proofs::anchored::{Facts, ProofFile};
use quorate_ledger::state::entry::open_stored;

use super::late::follows;
use super::owners::OFFLINE;
use super::*;
use crate::blocks::HistoryCheck;
use crate::blocks::KEYS_SECRET;
use crate::blocks::govern::Intent;
use crate::blocks::parts::nanoseconds;
use crate::blocks::query::prover::{Question, Subject};
use crate::incident::tests::{TestSink, identical};
use crate::testing::config;

fn admit(index: usize, role: Role) -> Act {
    let (own, name) = (config(index as u64), format!("firm {index}").parse().expect("a name"));
    Act::Admit(Member::new(own.member.public(), own.encrypt.public(), role, name))
}

pub(super) fn remove(index: usize) -> Act {
    Act::Remove(member(index as u64).public().address())
}

pub(super) fn ring(net: &Net, index: usize) -> KeyRing {
    net.nodes[index].driver().replica().author().key_ring()
}

/// The acts, and behind them the next generation.
fn with_key(net: &Net, mut acts: Vec<Act>) -> Vec<Act> {
    let (founder, rng) = (&net.nodes[0], &mut env(net.now.0, net.now).rng);
    acts.push(keys::next_key(rng, founder.config.descriptor.id, &founder.chain().state, &acts));
    acts
}

/// Gives one member a wrap of another key.
fn spoil(net: &Net, acts: &mut [Act], index: usize) {
    let Some(Act::NewKey { generation, key }) = acts.last_mut() else { panic!("no new key") };
    let (own, rng) = (config(index as u64).recipient(), &mut env(1, net.now).rng);
    let (_, wrap) = key.wraps.iter_mut().find(|(to, _)| *to == own.address).expect("it remains");
    let place = (own.group, Generation(*generation));
    *wrap = keyring::wrap(rng, place, &SymmetricKey([9; 32]), &own.key.public());
}

fn proposal(net: &Net, acts: Vec<Act>) -> Proposal {
    let (founder, expiry) = (&net.nodes[0], nanoseconds(net.now) + DEFAULT_LIFETIME_NS);
    let (group, proposer) = (founder.config.descriptor.id, founder.key());
    let draft = Draft { group, nonce: [0; 16], proposer, expiry, acts, memo: String::new() };
    let state = &founder.chain().state;
    draft.into_proposal(state, governance::owners_or(state, &proposer)).expect("within the limits")
}

fn send(net: &mut Net, index: usize, message: &Message) -> Result<TrxId, CommandError> {
    net.submit(index, TrxType::Govern, message.to_bytes())
}

fn at_founder(net: &mut Net, id: TrxId) {
    net.run_until("ordered", |net| net.nodes[0].has(&id));
}

/// Lets the founder propose. While it is the only owner, that decides.
fn propose(net: &mut Net, acts: Vec<Act>) -> Proposal {
    let proposal = proposal(net, acts);
    let id = send(net, 0, &Message::propose(&member(0), proposal.clone())).expect("accepted");
    at_founder(net, id);
    proposal
}

pub(super) fn rotate(net: &mut Net, acts: Vec<Act>) {
    let acts = with_key(net, acts);
    propose(net, acts);
}

/// A closed group on generation 1. The first `n` of its `size` members are partners and order it.
pub(super) fn closed(protocol: Protocol, size: usize, n: usize, seed: u64) -> Net {
    close(Net::with_history(protocol, size, n, seed), n)
}

/// Closes a group whose committee is its first `n` members.
pub(super) fn close(mut net: Net, n: usize) -> Net {
    let size = net.nodes.len();
    let role = |index| if index < n { Role::Partner } else { Role::Writer };
    let members = (0..size).map(|index| admit(index, role(index)));
    rotate(&mut net, members.chain([Act::Close]).collect());
    net.run_until("confirmed", |net| ring(net, 0).in_force() == Generation(1));
    net.run_for(1_000);
    (1..size).for_each(|index| follows(&mut net, index));
    net
}

fn write(key: &str, expected: Option<&str>, value: &str) -> Vec<u8> {
    let op = if expected.is_some() { MapWriteOp::CompareAndSet } else { MapWriteOp::Put } as i32;
    let (map, expected) = ("m".to_owned(), expected.map(Vec::from));
    let entry = MapWrite { map, key: key.into(), op, value: value.into(), expected };
    MapWriteBatch { entries: vec![entry] }.encode_to_vec()
}

/// Posts a text, and writes it as the value of the key with that name. Returns the post.
fn publish(net: &mut Net, text: &str) -> TrxId {
    let post = net.post(0, text);
    let written = net.submit(0, TrxType::MapWrite, write(text, None, text)).expect("accepted");
    [post, written].into_iter().for_each(|id| at_founder(net, id));
    post
}

fn value(net: &Net, keys: &KeyRing, key: &str) -> Option<Vec<u8>> {
    let stored = net.nodes[0].chain().state.get("m", key.as_bytes()).expect("it has a value");
    open_stored(keys, None, "m", key.as_bytes(), &stored).map(Vec::from)
}

fn block_with(net: &Net, id: TrxId) -> (Arc<Block>, usize) {
    let mut blocks = net.nodes[0].committed.iter().map(|(_, block)| block);
    let place = |block: &Block| block.trxs.iter().position(|trx| trx.id() == Some(id));
    blocks.find_map(|block| Some((Arc::clone(block), place(block)?))).expect("it is ordered")
}

/// The wraps that a node gets from the founder, if it asks in the name of a member.
fn ask_as(net: &mut Net, asker: usize, member: usize, generation: u32) -> usize {
    let group = net.nodes[0].config.descriptor.id;
    let (member, generations) = (net.nodes[member].key(), vec![Generation(generation)]);
    let packet = wire::encode_fetch_keys(&group, &wire::KeyQuestion { member, generations });
    net.deliver(asker, 0, packet.bytes());
    let context = wire::VerifyContext { group, views: Vec::new(), known: None };
    let read = |bytes| {
        wire::verify::<<crate::testing::Core as super::super::Core>::Message>(bytes, &context)
    };
    let heard = net.overhear(asker, 100);
    heard.iter().filter(|(_, bytes)| matches!(read(bytes), Ok(wire::Inbound::Keys(_)))).count()
}

#[test]
fn a_removed_member_opens_nothing_later_although_it_has_blocks_state_and_an_accomplice() {
    let mut net = closed(Protocol::Poa, 3, 1, 1);
    let before = publish(&mut net, "before");
    follows(&mut net, 2);
    let mut kept = ring(&net, 2);
    rotate(&mut net, vec![remove(2)]);
    let after = publish(&mut net, "after");
    kept.follow(&net.nodes[0].chain().state);
    assert_eq!(kept.lacks(), Some(Generation(2)));
    assert_eq!(value(&net, &kept, "before"), Some(b"before".to_vec()));
    assert_eq!(value(&net, &kept, "after"), None);
    for (id, opens) in [(before, true), (after, false)] {
        let (block, place) = block_with(&net, id);
        assert_eq!(kept.open_any(&block.trxs[place].data).is_some(), opens);
    }
    let (block, place) = block_with(&net, after);
    let salting = block.salting.as_ref().expect("format 5");
    let guess =
        |secret: quorate_ledger::chain::block::BlockSecret| secret.content(place as u32, b"after");
    assert_ne!(guess(salting.secret), salting.contents[place], "the block confirms no guess");
    assert_eq!(guess(salting.secret.for_contents(&ring(&net, 0))), salting.contents[place]);
    assert_eq!((ask_as(&mut net, 1, 1, 2), ask_as(&mut net, 1, 2, 2)), (1, 0));

    // A stranger gets the one post, and no key.
    let (ledger, key) = (net.nodes[0].ledger(), ring(&net, 0).key_in_force().expect("held").0);
    let anchor = ledger.anchor().expect("an anchor").0;
    let proof = ledger.answer(Question::about(Subject::Trx(after))).expect("a proof").proof;
    let proved = ProofFile::new(anchor.group, &proof).check(&Trust::anchor(anchor)).expect("true");
    assert!(matches!(proved.facts, Facts::Item(it) if it.plaintext.as_deref() == Some(b"after")));
    let views = ledger.view_chain().expect("views").to_bytes();
    for bytes in [proof.to_bytes(), views, net.nodes[0].chain().state.to_bytes()] {
        assert!(!bytes.windows(32).any(|part| part == key));
    }
}

#[test]
fn newcomers_read_everything_and_keep_their_keys() {
    let mut net = closed(Protocol::Poa, 3, 1, 2);
    net.store_states_every(4);
    let texts = ["first", "second", "third"];
    for (index, text) in texts.into_iter().enumerate() {
        if index > 0 {
            rotate(&mut net, vec![remove(index)]);
            net.kill(index);
        }
        publish(&mut net, text);
    }
    propose(&mut net, vec![admit(3, Role::Writer), admit(4, Role::Reader)]);
    let (all, late) = (net.join(), net.join_late());
    let sink = TestSink::of(&mut net, all, 20);
    for index in [all, late] {
        follows(&mut net, index);
        net.run_until("it has the keys", |net| ring(net, index).lacks().is_none());
        let values = texts.map(|text| value(&net, &ring(&net, index), text));
        assert_eq!(values, texts.map(|text| Some(text.into())));
    }
    assert!(net.nodes[late].driver().status().first > BlockId(1));
    assert_eq!(net.nodes[all].posts(), texts);
    let swap = net.submit(all, TrxType::MapWrite, write("first", Some("first"), "swapped"));
    ordered(&mut net, &[swap.expect("accepted")]);
    assert_eq!(value(&net, &ring(&net, late), "first"), Some(b"swapped".to_vec()));
    let replayed = identical(&sink);
    assert!(replayed.run == replayed.turns && replayed.memories > 1, "{replayed:?}");

    net.kill(0);
    net.kill(late);
    net.restart_without_snapshot(all);
    assert_eq!(net.nodes[all].posts(), texts, "it needs nobody after a restart");
    net.nodes[all].journal.remove_secret(KEYS_SECRET);
    net.restart_without_snapshot(all);
    assert_eq!(net.nodes[all].driver().status().lacks_key, Some(Generation(1)));
    let refused = net.submit(all, TrxType::Post, b"{}".to_vec());
    assert!(matches!(refused, Err(CommandError::Stalled(_))), "{refused:?}");
    net.nodes[all].committed.clear();
    net.start(0);
    follows(&mut net, all);
    assert_eq!(net.nodes[all].posts(), texts);

    let founder = &net.nodes[0];
    let check = |keys: Option<KeyRing>| {
        let documents = (*founder.chain().documents).clone();
        let mut check = HistoryCheck::<BlsGeneration>::new(&founder.config.descriptor, documents)?;
        keys.into_iter().for_each(|keys| check.use_keys(keys));
        (1..=founder.head().0).try_for_each(|id| {
            let stored = founder.ledger().stored_block(BlockId(id)).expect("read").expect("there");
            check.add(&[stored.block, stored.certificate]).map(drop)
        })
    };
    assert_eq!(check(Some(ring(&net, late - 1))), Ok(()));
    assert!(check(None).is_err_and(|error| error.why.contains("without generation 1")));
}

#[test]
fn a_node_that_has_lost_the_block_of_a_removal_sends_nothing_under_the_old_key() {
    let mut net = closed(Protocol::Poa, 3, 1, 6);
    rotate(&mut net, vec![remove(2)]);
    follows(&mut net, 1);
    net.kill(0);
    net.kill(1);
    net.nodes[1].journal.drop_last_block();
    net.nodes[1].committed.clear();
    net.start(1);
    let refused = net.submit(1, TrxType::Post, b"{}".to_vec());
    assert!(matches!(refused, Err(CommandError::Stalled(_))), "{refused:?}");
    net.kill(2);
    net.start(0);
    follows(&mut net, 1);
    net.order_posts(1, 0..1);
}

#[test]
fn a_node_that_is_told_of_a_dropped_key_forgets_it_durably_and_writes_again() {
    let mut net = closed(Protocol::Poa, 3, 1, 6);
    rotate(&mut net, vec![remove(2)]);
    follows(&mut net, 1);
    (0..3).for_each(|index| net.kill(index));
    net.nodes[1].journal.drop_last_block();
    net.nodes[1].committed.clear();
    net.start(1);
    assert!(ring(&net, 1).is_ahead());
    assert_eq!(net.ask(1, Command::ForgetLaterKeys), Ok(Reply::Left));
    net.restart(1);
    assert!(!ring(&net, 1).is_ahead());
    net.submit(1, TrxType::Post, b"{}".to_vec()).expect("no key is ahead of the ledger");
}

#[test]
fn a_new_key_waits_until_the_removed_member_orders_no_more() {
    let mut net = closed(Protocol::Bft, 4, 4, 3);
    rotate(&mut net, vec![remove(3)]);
    let state = &net.nodes[0].chain().state;
    assert_eq!((governance::newest_generation(state), governance::generation(state)), (2, 1));
    net.run_until("it is replaced", |net| net.nodes[0].chain().view().producers.len() == 3);
    let (first, last) = (net.nodes[0].chain().view().parent.0, ring(&net, 0));
    assert_eq!([first, first.next()].map(|id| last.at(id).in_force().0), [1, 2]);
    let (block, place) = {
        let id = publish(&mut net, "after");
        block_with(&net, id)
    };
    assert_eq!(ring(&net, 3).open_any(&block.trxs[place].data), None);
    net.kill(3);
    net.order_posts(1, 0..1);
}

/// The node seals its callers' trxs before the replica can refuse them.
#[test]
fn a_removed_producer_tells_its_callers_of_the_removal_and_not_to_wait_for_the_key() {
    let mut net = closed(Protocol::Bft, 4, 4, 3);
    rotate(&mut net, vec![remove(3)]);
    net.run_until("the new key is in force", |net| ring(net, 3).lacks().is_some());
    for _ in ["running", "restarted"] {
        let (author, rng) = (net.nodes[3].driver().replica().author(), &mut env(1, net.now).rng);
        let single = author.draft(rng, 1, TrxType::Post, b"{}", &[]).map(drop);
        let batch = author.batches(rng, 1, TrxType::Post, &[b"{}"], &[], None).map(drop);
        for refused in [single, batch] {
            let Err(CommandError::Forbidden(why)) = refused else { panic!("{refused:?}") };
            assert!(why.contains("has removed this member"), "{why}");
        }
        net.kill(3);
        net.start(3);
    }
}

#[test]
fn a_bad_wrap_stops_an_approval_and_neither_it_nor_a_liar_stops_a_producer() {
    let mut net = closed(Protocol::Poa, 4, 3, 4);
    let mut acts = with_key(&net, Vec::new());
    spoil(&net, &mut acts, 2);
    net.kill(3);
    let sealed = proposal(&net, acts);
    let id = send(&mut net, 0, &Message::propose(&member(0), sealed)).expect("accepted");
    net.run_until("it has the block", |net| net.nodes[2].has(&id));
    assert_eq!(ring(&net, 2).wanted().next(), Some(Generation(2)));
    let (own, rng) = (config(2).recipient(), &mut env(1, net.now).rng);
    let place = (own.group, Generation(2));
    let lie = keyring::wrap(rng, place, &SymmetricKey([9; 32]), &own.key.public());
    net.deliver(3, 2, wire::encode_keys(&own.group, &[(Generation(2), lie)]).bytes());
    assert_ne!(ring(&net, 2).key(Generation(2)), Some(&SymmetricKey([9; 32])));
    net.order_posts(0, 0..1);
    assert!(net.nodes[2].trace.iter().any(|line| line == "KEY-3: has got generation 2"));
    net.run_until("confirmed", |net| ring(net, 2).in_force() == Generation(2));

    let mut keys = vec![net.nodes[0].key(), net.nodes[1].key()];
    keys.sort();
    let owners = propose(&mut net, vec![Act::Owners(Owners::new(2, keys).expect("owners"))]);
    let vote = |of: &Proposal, verdict| Message::Vote {
        proposal: of.digest(),
        vote: Vote::sign(&member(1), &of.digest(), verdict),
    };
    follows(&mut net, 1);
    let accepted = send(&mut net, 1, &vote(&owners, Verdict::Accept)).expect("accepted");
    ordered(&mut net, &[accepted]);
    let mut acts = with_key(&net, vec![remove(3)]);
    spoil(&net, &mut acts, 1);
    let removal = propose(&mut net, acts);
    follows(&mut net, 1);
    let is_refused = |sent: Result<TrxId, CommandError>, why: &str| {
        assert!(
            matches!(&sent, Err(CommandError::Invalid(text)) if text.contains(why)),
            "{sent:?}"
        );
    };
    is_refused(send(&mut net, 1, &vote(&removal, Verdict::Approve)), "does not match the key");
    send(&mut net, 1, &vote(&removal, Verdict::Reject)).expect("it can reject");
    let mut acts = with_key(&net, vec![remove(3)]);
    let Some(Act::NewKey { key, .. }) = acts.last_mut() else { panic!("no new key") };
    key.commitment = commit(ring(&net, 0).key_in_force().expect("held"));
    let again = Message::propose(&member(0), proposal(&net, acts));
    is_refused(send(&mut net, 0, &again), "has used it before");
}

/// The founder and the offline key remove a writer with a key whose wraps are all bad, so that no node has it.
fn with_withheld_key(protocol: Protocol, seed: u64) -> Net {
    let mut net = closed(protocol, 3, 2, seed);
    net.hand_over(0, &[0, 1, OFFLINE]);
    let mut acts = with_key(&net, vec![remove(2)]);
    (0..2).for_each(|index| spoil(&net, &mut acts, index));
    let removal = proposal(&net, acts);
    let approve = |owner| Vote::sign(&member(owner), &removal.digest(), Verdict::Approve);
    let votes = [0, OFFLINE as u64].map(approve).into();
    // No correct node hands this in, so the founder sends it past its own.
    let message = Message::Propose { proposal: Box::new(removal), votes };
    let (author, rng) = (net.nodes[0].driver().replica().author(), &mut env(1, net.now).rng);
    let draft = author.draft(rng, nanoseconds(net.now), TrxType::Govern, &message.to_bytes(), &[]);
    let trx = author.sign(draft.expect("a draft"));
    let packet = wire::encode_checked(&config(0).descriptor.id, std::slice::from_ref(&trx));
    net.kill(2);
    (0..2).for_each(|to| net.deliver(1 - to, to, packet.bytes()));
    ordered(&mut net, &[trx.id]);

    net.order_posts(1, 0..1);
    let state = &net.nodes[1].chain().state;
    assert_eq!((keys::waiting_generation(state), governance::generation(state)), (Some(2), 1));
    net
}

#[test]
fn a_withheld_key_stops_nothing_and_the_owners_make_another() {
    // The drafter is lost, or it stays and the removal is repeated.
    for (protocol, removed) in [(Protocol::Bft, 0), (Protocol::Poa, 2)] {
        let mut net = with_withheld_key(protocol, 7);
        if removed == 0 {
            net.kill(0);
        }
        let id = net.propose(1, Intent::Remove(net.nodes[removed].key()));
        net.approve(OFFLINE, &id);
        if removed == 0 {
            let mut draft = net.await_draft(1);
            assert!(draft.sign(&member(OFFLINE as u64)));
            net.hand_in(1, &draft).expect("the owners have signed");
        }
        net.run_until("another key", |net| ring(net, 1).in_force() == Generation(3));
        net.order_posts(1, 1..2);
    }
}

#[test]
fn a_member_confirms_only_the_newest_generation_and_only_once() {
    let mut net = with_withheld_key(Protocol::Poa, 8);
    let refusal =
        |net: &mut Net, index, generation| match send(net, index, &Message::Holds(generation)) {
            Err(CommandError::Refused(reason, _)) => reason,
            other => panic!("{other:?}"),
        };
    assert_eq!(refusal(&mut net, 0, 2), Reason::AlreadyVoted);
    assert_eq!([1, 3].map(|generation| refusal(&mut net, 1, generation)), [Reason::WrongKey; 2]);
}

#[test]
fn what_waits_at_a_new_key_is_sealed_again_or_dropped_and_takes_effect_once() {
    let mut net = closed(Protocol::Poa, 3, 1, 5);
    let group = net.nodes[0].config.descriptor.id;
    let foreign = |net: &Net| {
        let (keys, now) = (ring(net, 1), nanoseconds(net.now));
        let key = keys.key_in_force().expect("held");
        let data = trx::encrypt_payload(key, &mut env(1, net.now).rng, b"foreign");
        let id = TrxId::from_random([7; 16]);
        trx::build(&member(2), group, TrxType::Post, data, id, now, trx::expiry(now))
    };
    net.kill(0);
    let (own, stale) = ([net.post(1, "one"), net.post(1, "two")], foreign(&net));
    let submit = |net: &mut Net, trx: &Trx| net.ask(1, Command::SubmitSigned(trx.clone().into()));
    submit(&mut net, &stale).expect("accepted");
    let author = Arc::clone(net.nodes[1].driver().replica().author());
    let rng = &mut env(2, net.now).rng;
    let draft = author.draft(rng, nanoseconds(net.now), TrxType::Post, b"three", &[]);
    let overtaken = author.sign(draft.expect("a draft"));
    net.kill(1);
    net.run_for(1_000);
    net.start(0);
    rotate(&mut net, Vec::new());

    net.start(1);
    ordered(&mut net, &own);
    let dropped = net.nodes[1].ledger().dropped(stale.id()).expect("readable");
    assert!(dropped[0].reason.contains("generation 2"), "{dropped:?}");
    assert_eq!(submit(&mut net, &stale), Err(CommandError::OtherKey(Generation(2))));
    net.ask(1, Command::SubmitChecked(overtaken.clone(), None)).expect("it is sealed again");
    ordered(&mut net, &[overtaken.id]);
    let fresh = foreign(&net);
    submit(&mut net, &fresh).expect("its id is free");
    ordered(&mut net, &[fresh.id().expect("an id")]);
    assert_eq!(net.nodes[0].posts(), ["one", "two", "three", "foreign"]);

    // A proposer may have had the trx before it had the block with the key.
    let (replica, time_ns) = (net.nodes[0].driver().replica(), nanoseconds(net.now));
    let old = Trx { trx_id: TrxId::from_random([8; 16]).to_string(), ..stale };
    let old = trx::renew(&member(2), &old, time_ns, 0).encode_to_vec();
    let batch = crate::executor::proposal::Proposal { time_ns, trxs: vec![old] }.encode();
    let (epoch, batches) = (replica.ordering.epoch(), [(NodeIndex(0), batch)].into());
    let planned = replica.plan(&net.nodes[0].journal, &Decision { epoch, batches });
    assert_eq!((planned.trxs, planned.evidence), (Vec::new(), Vec::new()));
}
