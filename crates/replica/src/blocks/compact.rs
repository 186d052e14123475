//! Proposals of a leader that name their trxs by hash, because gossip brings the trxs to all producers.
//!
//! | line | rule |
//! |---|---|
//! | CMP-1 | From block format 4 on, a leader sends a new proposal of at least [`COMPACT_BYTES`] with id and hash in place of each trx. When it repeats a proposal, it sends it whole. |
//! | CMP-2 | A member fills in the trxs from its pool. Its core gets only the whole proposal, so votes and journal never depend on a pool. |
//! | CMP-3 | If gossip has not brought all trxs after [`COMPACT_WAIT_MS`], the member asks the leader for the others, once. The leader answers each member once for each proposal. |
//! | CMP-4 | The question waits while packets arrive that were sent before the proposal. If a trx is still on the leader's own link to the member, the answer has no trxs and does not count, and the member waits and asks anew. |
//!
//! A lost question or answer has the effect of a lost proposal (STA-1, FWD-1).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_consensus::core::{Message, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_consensus::limits::MAX_LEADER_BATCH;
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::trx::MAX_TRX;
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::{Epoch, TrxId};

use crate::blocks::flow::Flow;
use crate::blocks::pool::Pool;
use crate::executor::CheckedTrx;
use crate::executor::proposal::{Entropy, Name, Proposal, entropy, read_names, write_names};
use crate::limits::{COMPACT_BYTES, COMPACT_WAIT_MS, MAX_COMPACT_PROPOSALS, MAX_PROPOSAL_TRXS};

/// The messages of these rules.
#[derive(Clone, Debug, Image)]
pub enum CompactMessage<M> {
    /// CMP-1.
    Proposal {
        /// The core's message, whose batch has only the proposal's entropy, if any.
        shell: M,
        /// The leader's time, in nanoseconds since the Unix epoch.
        time_ns: i64,
        /// Id and leaf hash of each trx.
        names: Vec<Name>,
    },
    /// CMP-3, NAM-4: the sender lacks the trxs with these leaf hashes.
    Missing(BTreeSet<Digest>),
    /// CMP-3, NAM-5: encoded trxs, by their leaf hashes.
    Trxs(BTreeMap<Digest, Arc<[u8]>>),
}

impl<M: Message> CompactMessage<M> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::new();
        match self {
            Self::Proposal { shell, time_ns, names } => {
                writer.u8(1);
                writer.bytes(&shell.encode());
                writer.i64(*time_ns);
                write_names(&mut writer, names);
            }
            Self::Missing(leaves) => {
                writer.u8(2);
                writer.list(&Vec::from_iter(leaves), |writer, leaf| leaf.write(writer));
            }
            Self::Trxs(trxs) => {
                writer.u8(3);
                writer.list(&Vec::from_iter(trxs.values()), |writer, trx| writer.bytes(trx));
            }
        }
        writer.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let message = match reader.u8()? {
            1 => Self::Proposal {
                shell: M::decode(reader.bytes("proposal", MAX_LEADER_BATCH)?)
                    .filter(|shell| {
                        shell
                            .fresh_batch()
                            .is_some_and(|batch| [0, size_of::<Entropy>()].contains(&batch.len()))
                    })
                    .ok_or(CodecError::Invalid("proposal"))?,
                time_ns: reader.i64()?,
                names: read_names(&mut reader)?,
            },
            2 => Self::Missing(BTreeSet::from_iter(reader.list(
                "trxs",
                MAX_PROPOSAL_TRXS,
                Digest::read,
            )?)),
            3 => {
                let trxs = reader.list("trxs", MAX_PROPOSAL_TRXS, |r| r.bytes("trx", MAX_TRX))?;
                Self::Trxs(
                    trxs.into_iter().map(|trx| (CheckedTrx::leaf_of(trx), trx.into())).collect(),
                )
            }
            _ => return Err(CodecError::Invalid("kind")),
        };
        reader.finish()?;
        Ok(message)
    }
}

/// An own proposal that members may ask about.
#[derive(Image)]
struct SentProposal {
    trxs: Vec<CheckedTrx>,
    answered: BTreeSet<NodeIndex>,
}

/// A proposal of another member that lacks trxs.
#[derive(Image)]
struct PartialProposal<M> {
    from: NodeIndex,
    /// When it began to arrive. Its hashes fix the trxs from then on, however long these take.
    began: Time,
    shell: M,
    time_ns: i64,
    trxs: Vec<Option<Arc<[u8]>>>,
    /// Place, id and leaf hash of each trx that is lacking.
    missing: Vec<(usize, Name)>,
    /// Sum of the bytes in `trxs`.
    bytes: usize,
    /// When to ask the leader; `None` afterwards.
    ask_at: Option<Time>,
}

impl<M> PartialProposal<M> {
    /// Takes the trxs that `find` has. Returns whether they still fit a proposal.
    fn fill<'a>(&mut self, find: impl Fn(&TrxId, &Digest) -> Option<&'a Arc<[u8]>>) -> bool {
        self.missing.retain(|(place, (id, leaf))| {
            let Some(trx) = find(id, leaf) else { return true };
            self.bytes += trx.len();
            self.trxs[*place] = Some(Arc::clone(trx));
            false
        });
        self.bytes <= MAX_LEADER_BATCH
    }
}

/// The latest compact proposals that a producer has sent, and those that it is filling in.
#[derive(Image)]
pub(crate) struct CompactProposals<M> {
    /// Oldest first.
    sent: VecDeque<SentProposal>,
    /// Oldest first; at most [`MAX_COMPACT_PROPOSALS`] of each sender.
    partial: Vec<PartialProposal<M>>,
}

impl<M: Message> CompactProposals<M> {
    pub(crate) const fn new() -> Self {
        Self { sent: VecDeque::new(), partial: Vec::new() }
    }

    /// CMP-1: the compact form of `message`, if it carries the new `proposal` and that is large.
    pub(crate) fn compact(
        &mut self,
        message: &M,
        proposal: &Proposal<CheckedTrx>,
    ) -> Option<CompactMessage<M>> {
        let batch = message.fresh_batch().filter(|batch| batch.len() >= COMPACT_BYTES)?;
        let shell = message.with_batch(entropy(batch).map(Vec::from).unwrap_or_default())?;
        if self.sent.len() == MAX_COMPACT_PROPOSALS {
            self.sent.pop_front();
        }
        self.sent
            .push_back(SentProposal { trxs: proposal.trxs.clone(), answered: BTreeSet::new() });
        let names = proposal.trxs.iter().map(|trx| (trx.id, trx.leaf)).collect();
        Some(CompactMessage::Proposal { shell, time_ns: proposal.time_ns, names })
    }

    /// Takes a message of another producer, and returns the answer if it needs one.
    pub(crate) fn receive(
        &mut self,
        (began, now): (Time, Time),
        from: NodeIndex,
        message: CompactMessage<M>,
        is_under_way: impl Fn(&CheckedTrx) -> bool,
    ) -> Option<CompactMessage<M>> {
        match message {
            CompactMessage::Proposal { shell, time_ns, names } => {
                let held = self.partial.iter().enumerate().filter(|(_, held)| held.from == from);
                if let Some((oldest, _)) = held.rev().nth(MAX_COMPACT_PROPOSALS - 1) {
                    self.partial.remove(oldest);
                }
                self.partial.push(PartialProposal {
                    from,
                    began,
                    shell,
                    time_ns,
                    trxs: vec![None; names.len()],
                    missing: names.into_iter().enumerate().collect(),
                    bytes: 0,
                    ask_at: Some(now.after(COMPACT_WAIT_MS)),
                });
                None
            }
            CompactMessage::Missing(leaves) => {
                let mut open =
                    self.sent.iter_mut().rev().filter(|sent| !sent.answered.contains(&from));
                let sent =
                    open.find(|sent| sent.trxs.iter().any(|trx| leaves.contains(&trx.leaf)))?;
                let asked = sent.trxs.iter().filter(|trx| leaves.contains(&trx.leaf));
                if asked.clone().any(is_under_way) {
                    return Some(CompactMessage::Trxs(BTreeMap::new()));
                }
                sent.answered.insert(from);
                Some(CompactMessage::Trxs(asked.map(|trx| (trx.leaf, trx.bytes.clone())).collect()))
            }
            CompactMessage::Trxs(trxs) if trxs.is_empty() => {
                for held in self.partial.iter_mut().filter(|held| held.from == from) {
                    held.ask_at.get_or_insert(now.after(COMPACT_WAIT_MS));
                }
                None
            }
            CompactMessage::Trxs(trxs) => {
                self.partial
                    .retain_mut(|held| held.from != from || held.fill(|_, leaf| trxs.get(leaf)));
                None
            }
        }
    }

    /// CMP-2: takes out the proposals that are whole with the trxs of the pool, each with its sender and the
    /// time at which it began to arrive.
    pub(crate) fn complete(&mut self, pool: &Pool) -> Vec<(NodeIndex, M, Time)> {
        let pooled = |id: &TrxId, leaf: &Digest| {
            pool.get(id).filter(|trx| trx.leaf == *leaf).map(|trx| &trx.bytes)
        };
        // After the question only the answer counts, so a proposal that stays partial costs no more time.
        self.partial.retain_mut(|held| held.ask_at.is_none() || held.fill(pooled));
        let whole = |held: PartialProposal<M>| {
            let trxs: Vec<_> = held.trxs.into_iter().flatten().collect();
            let entropy = held.shell.fresh_batch()?.first_chunk();
            let batch = Proposal { time_ns: held.time_ns, trxs }.encode_with(entropy);
            Some((held.from, held.shell.with_batch(batch)?, held.began))
        };
        self.partial.extract_if(.., |held| held.missing.is_empty()).filter_map(whole).collect()
    }

    /// Drops the proposals of earlier epochs. Their trxs have left the pool, and no producer needs them.
    pub(crate) fn forget_before(&mut self, epoch: Epoch) {
        self.partial.retain(|held| held.shell.fresh_epoch().is_none_or(|of| of >= epoch));
    }

    /// Whether a proposal of this member lacks trxs.
    pub(crate) fn lacks_trxs_of(&self, leader: NodeIndex) -> bool {
        self.partial.iter().any(|held| held.from == leader)
    }

    /// CMP-3, CMP-4: the questions that are due, each with its receiver.
    pub(crate) fn questions(
        &mut self,
        now: Time,
        flow: &Flow,
    ) -> Vec<(NodeIndex, CompactMessage<M>)> {
        let question = |held: &mut PartialProposal<M>| {
            let waited_ms = now.0.checked_sub(held.ask_at?.0)? + COMPACT_WAIT_MS;
            held.ask_at.take_if(|_| !flow.brings_older(held.from, waited_ms))?;
            let leaves = held.missing.iter().map(|(_, (_, leaf))| *leaf).collect();
            Some((held.from, CompactMessage::Missing(leaves)))
        };
        self.partial.iter_mut().filter_map(question).collect()
    }

    /// When the next question is due. One that waits for the links is looked at again after another pause.
    pub(crate) fn wake(&self, now: Time) -> Option<Time> {
        let next = |at| if at > now { at } else { now.after(COMPACT_WAIT_MS) };
        self.partial.iter().filter_map(|held| held.ask_at).map(next).min()
    }

    pub(crate) fn footprint(&self, members: usize, into: &mut Footprint) {
        into.add("sent_proposals", self.sent.len(), MAX_COMPACT_PROPOSALS);
        into.add("partial_proposals", self.partial.len(), members * MAX_COMPACT_PROPOSALS);
    }
}
