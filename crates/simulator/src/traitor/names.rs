//! Byzantine producers that attack the [names](quorate_replica::blocks::names) in `poa` proposals.
//!
//! Each proposes only names: those of the large trxs that any of them has made or seen lately, whether these wait, are
//! ordered or have expired. So their names are in a decision, and vouch for data that they will not send.
//!
//! | attack | its batches go to | its answers | besides |
//! |---|---|---|---|
//! | [`Attack::NameWithholder`] | fewer than `n - 2f` correct producers | none | votes for every second block only |
//! | [`Attack::NameForger`] | the same, and another batch with that id to the others | other bytes | repeats names, and gives them wrong ids |
//! | [`Attack::NameFlooder`] | each correct producer, which gets a full window of its own | unasked | the most names and questions that fit |

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Message, Time};
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::chain::trx::batch::{BatchDraft, BatchTag};
use quorate_ledger::encoding::ids::{Day, GroupId, TrxId};
use quorate_ledger::encoding::proto::TrxType;
use quorate_replica::api::Address;
use quorate_replica::blocks::compact::CompactMessage;
use quorate_replica::blocks::wire::{self, CommitteeMessage, Inbound, Packet};
use quorate_replica::executor::CheckedTrx;
use quorate_replica::executor::proposal::{Name, Proposal};
use quorate_replica::limits::{
    BATCH_BYTES, COMPACT_BYTES, MAX_FRAME_PAYLOADS, MAX_PROPOSAL_TRXS, WINDOW_BYTES,
};
use rand::RngExt as _;
use rand::seq::{IteratorRandom as _, SliceRandom as _};
use rand_chacha::ChaCha8Rng;

use super::packets::{Addressed, AttackContext};
use super::purse::{TraitorKeys, ViewCredentials};
use super::{Attack, noise, role_of};

/// How many trxs a traitor keeps.
const KEPT: usize = 32;
/// It keeps no trx of fewer bytes, which no correct producer would name.
const SHORTEST: usize = 1_000;
/// A traitor makes a batch at one in so many ticks.
const BATCH_EVERY: u32 = 8;
/// A flooder fills windows and messages at one in so many ticks. That costs as much as the rest of a seed.
const FLOOD_EVERY: u32 = 64;
/// How long a batch is valid, in ms: it expires while it is named, or is ordered in the end.
const LIVES_MS: [i64; 3] = [300, 1_500, 30_000];
/// How often a flooder repeats its question at each tick.
const QUESTIONS: usize = 4;

thread_local! {
    /// What the traitors of a group name, by their members. Like their roles, their cores look this up.
    static CLAIMS: RefCell<BTreeMap<(GroupId, MemberPublicKey), Vec<Name>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Forgets what the traitors of an earlier simulation have named.
pub(super) fn forget() {
    CLAIMS.with_borrow_mut(BTreeMap::clear);
}

/// The proposal of these traitors, to be published; `None` while they have nothing to name.
pub(super) fn proposal(group: GroupId, now: Time) -> Option<Vec<u8>> {
    let names: Vec<Name> = CLAIMS.with_borrow(|all| {
        let claims = all.iter().filter(|((of, _), _)| *of == group).flat_map(|(_, names)| names);
        claims.take(MAX_PROPOSAL_TRXS).copied().collect()
    });
    let proposal = Proposal::<&[u8]> { time_ns: now.0 as i64 * 1_000_000, trxs: Vec::new() };
    (!names.is_empty()).then(|| proposal.encode_naming(&names))
}

/// Removes the honest answers of its replica from a frame, and the votes that a withholder keeps back.
pub(super) fn rewrite<M: Message>(
    treason: Attack,
    from: &AttackContext<'_>,
    packet: &Packet,
) -> Option<Vec<Packet>> {
    let Inbound::Committee(frame) = from.purse.open::<M>(packet)? else { return None };
    let frame = frame.into_inner();
    let seat = from.purse.seats.iter().find(|seat| seat.view.number == frame.view)?;
    let is_sent = |message: &&CommitteeMessage<M>| match message {
        CommitteeMessage::Compact(CompactMessage::Trxs(_)) => false,
        CommitteeMessage::Vote(vote) => treason != Attack::NameWithholder || vote.id.0 % 2 == 0,
        _ => true,
    };
    if frame.payloads.iter().all(|message| is_sent(&message)) {
        return None;
    }
    let said: Vec<_> = frame.payloads.iter().filter(is_sent).map(wire::encode_payload).collect();
    Some(vec![from.purse.frame(seat, seat.me, &said)])
}

/// What a traitor has for one tick.
pub struct Tick<'a> {
    /// Its keys and knowledge.
    pub from: &'a AttackContext<'a>,
    /// All generations of the group's key.
    pub keys: &'a KeyRing,
    /// Whether the links carry full windows in the time that a seed has.
    pub may_flood: bool,
}

impl Tick<'_> {
    /// A valid batch with a post of this length.
    fn batch(
        &self,
        rng: &mut ChaCha8Rng,
        tag: BatchTag,
        (length, life_ms): (usize, i64),
    ) -> CheckedTrx {
        let (TraitorKeys { group, member, .. }, time) = (self.from.purse, self.from.now_ns);
        let (kind, last_day, expiry) = (TrxType::Post, Day::NEVER, time + life_ms * 1_000_000);
        let draft = BatchDraft { group: *group, kind, tag, last_day, time, expiry };
        let trx =
            draft.seal(member, self.keys, rng, &[vec![b'x'; length]]).expect("it has the key");
        CheckedTrx::new(trx, *group).expect("it is valid")
    }
}

/// The large trxs that a traitor has made or seen, the latest last.
#[derive(Default)]
pub struct Hoard {
    trxs: VecDeque<CheckedTrx>,
    /// The correct producers that have got its last withheld batch.
    pub holders: Vec<MemberPublicKey>,
}

fn compact<M: Message>(message: CompactMessage<M>) -> (u8, Vec<u8>) {
    wire::encode_payload(&CommitteeMessage::Compact(message))
}

impl Hoard {
    fn keep(&mut self, trx: &CheckedTrx) {
        if trx.bytes.len() >= SHORTEST && self.trxs.iter().all(|known| known.leaf != trx.leaf) {
            self.trxs.drain(..self.trxs.len().saturating_sub(KEPT - 1));
            self.trxs.push_back(trx.clone());
        }
    }

    fn give(&mut self, group: GroupId, trx: &CheckedTrx, to: &[MemberPublicKey]) -> Vec<Addressed> {
        self.keep(trx);
        let packet = wire::encode_trxs(&group, &[Arc::clone(&trx.bytes)]);
        to.iter().map(|member| (Address::Member(*member), packet.clone())).collect()
    }

    /// Keeps gossiped trxs. Returns a forger's answer to a question.
    pub fn hear<M: Message>(
        &mut self,
        treason: Attack,
        purse: &TraitorKeys,
        rng: &mut ChaCha8Rng,
        inbound: &Inbound<M>,
    ) -> Option<Packet> {
        if let Inbound::Trxs { trxs, .. } = inbound {
            trxs.iter().for_each(|trx| self.keep(trx.get()));
        }
        let Inbound::Committee(frame) = inbound else { return None };
        let seat = purse.seat().filter(|_| treason == Attack::NameForger)?;
        let leaves = frame.get().payloads.iter().find_map(|message| match message {
            CommitteeMessage::Compact(CompactMessage::Missing(leaves)) => Some(leaves),
            _ => None,
        })?;
        let asked = self.trxs.iter().filter(|trx| leaves.contains(&trx.leaf));
        let forged = asked.map(|trx| (trx.leaf, self.forge(rng, trx))).collect();
        Some(purse.frame(seat, seat.me, &[compact::<M>(CompactMessage::Trxs(forged))]))
    }

    /// What a forger sends in place of a trx. One member in some gets the truth, and so runs ahead of the others.
    fn forge(&self, rng: &mut ChaCha8Rng, trx: &CheckedTrx) -> Arc<[u8]> {
        let mut bytes = trx.bytes.to_vec();
        let middle = bytes.len() / 2;
        match rng.random_range(0..6) {
            0 => {}
            1 => bytes.truncate(middle),
            2 => {
                let twin = self.trxs.iter().find(|it| it.id == trx.id && it.leaf != trx.leaf);
                bytes = twin.map_or_else(Vec::new, |twin| twin.bytes.to_vec());
            }
            // The leaf of a batch stays the same.
            _ => bytes[middle] ^= 1,
        }
        bytes.into()
    }

    /// The packets of one tick. Also renews the names that the traitor proposes.
    pub fn tick<M: Message>(
        &mut self,
        treason: Attack,
        tick: &Tick<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Vec<Addressed> {
        let purse = tick.from.purse;
        let Some(seat) = purse.seat() else { return Vec::new() };
        let members = seat.view.producers.iter().map(|producer| producer.member);
        let mut correct: Vec<_> = members.filter(|member| role_of(member).is_none()).collect();
        let mut sent = Vec::new();
        if rng.random_ratio(1, BATCH_EVERY) {
            correct.shuffle(rng);
            let committee = Committee::new(seat.view.producers.len());
            let count = rng.random_range(0..committee.correct() - committee.faulty());
            let (holders, others) = correct.split_at(count.min(correct.len()));
            let life_ms = LIVES_MS[rng.random_range(0..LIVES_MS.len())];
            let (tag, shape) = (BatchTag::random(rng), (COMPACT_BYTES, life_ms));
            sent = self.give(purse.group, &tick.batch(rng, tag, shape), holders);
            if treason == Attack::NameForger && rng.random() {
                sent.extend(self.give(purse.group, &tick.batch(rng, tag, shape), others));
            }
            self.holders = holders.to_vec();
        }
        let floods =
            treason == Attack::NameFlooder && tick.may_flood && rng.random_ratio(1, FLOOD_EVERY);
        for member in correct.iter().filter(|_| floods) {
            for _ in 0..WINDOW_BYTES / BATCH_BYTES {
                let (tag, shape) = (BatchTag::random(rng), (BATCH_BYTES, LIVES_MS[1]));
                sent.extend(self.give(purse.group, &tick.batch(rng, tag, shape), &[*member]));
            }
        }
        let mut names: Vec<Name> = self.trxs.iter().map(|trx| (trx.id, trx.leaf)).collect();
        if treason == Attack::NameForger {
            let ids = names.iter().rev().map(|(id, _)| *id);
            let crossed: Vec<Name> = ids.zip(names.iter().map(|(_, leaf)| *leaf)).collect();
            names = [names.repeat(seat.view.producers.len()), crossed].concat();
        }
        if floods {
            names.resize_with(MAX_PROPOSAL_TRXS, || {
                (TrxId::from_random(rng.random()), Digest(rng.random()))
            });
        }
        if treason == Attack::NameFlooder {
            let frames = self.pester::<M>((purse, seat), rng, &names, floods);
            sent.extend(frames.into_iter().map(|frame| (Address::Everybody, frame)));
        }
        CLAIMS.with_borrow_mut(|all| all.insert((purse.group, purse.member.public()), names));
        sent
    }

    /// Frames with questions for all these names, and with answers that no producer has asked for.
    fn pester<M: Message>(
        &self,
        (purse, seat): (&TraitorKeys, &ViewCredentials),
        rng: &mut ChaCha8Rng,
        names: &[Name],
        floods: bool,
    ) -> Vec<Packet> {
        let ask = |names: &[Name]| {
            compact::<M>(CompactMessage::Missing(names.iter().map(|(_, leaf)| *leaf).collect()))
        };
        let short = self.trxs.iter().filter(|trx| trx.bytes.len() < 2 * COMPACT_BYTES);
        let unasked = short.choose(rng).filter(|_| rng.random_ratio(1, BATCH_EVERY));
        let mut answer = BTreeMap::from_iter(unasked.map(|trx| (trx.leaf, self.forge(rng, trx))));
        let mut frames = vec![vec![ask(names); QUESTIONS]];
        if floods {
            frames.push(names.chunks(1).cycle().take(MAX_FRAME_PAYLOADS).map(ask).collect());
            answer = names.iter().map(|(_, leaf)| (*leaf, noise(rng, 16).into())).collect();
        }
        frames[0].push(compact::<M>(CompactMessage::Trxs(answer)));
        frames.iter().map(|payloads| purse.frame(seat, seat.me, payloads)).collect()
    }
}
