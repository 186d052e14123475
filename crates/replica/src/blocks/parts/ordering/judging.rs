//! Lets a follower measure its leader against the other producers, and ask for another if it is slow.
//!
//! The timeout cannot do that, because it learns from the leader. The votes for a block do not depend on the leader,
//! because the fastest `n - f` producers set their pace. With `f = 0` they do, and another leader would gain nothing, so
//! these rules need `f > 0`. [`super::tenure`] has JDG-3 to JDG-7, which lead from the measurements to a verdict.
//! [`super::omission`] has JDG-9 to JDG-13, about trxs that the leader does not propose.
//!
//! | line | rule |
//! |---|---|
//! | JDG-1 | A follower notes when trxs enter its pool, for a sample of [`WATCHED_BYTES_PER_MS`]. It leaves out the leader's trxs, and those above [`MAX_WATCHED_BYTES`]. An own trx counts from the time at which it has reached the others. It drops the sample while its links to `f + 1` producers are late: votes overtake trxs there, so every leader would look slow. |
//! | JDG-2 | The leader's *share* of a block is the longer of two waits that end with the proposal. The first begins when a trx waits, the block before is certified, and the leader's wait for callers (RHY-4) is over. The second begins with the oldest trx that the block leaves out, unless the block is half full, a recent one has crowded out an account (RAT-5), or JDG-11 excuses the trx. Under a correct leader neither exceeds a round trip and a sync, however the epochs overlap. |
//! | JDG-8 | While the leader is slow, the follower says STOP in each epoch (DIS-1). |
//!
//! A leader that serves only `n - f - 1` followers and delays its own votes slows the votes themselves. These followers
//! cannot tell it from a slow follower, so only the timeout bounds that delay.

use std::collections::BTreeMap;

use quorate_consensus::core::{Core, Env, Event, Leadership, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_consensus::limits::FUTURE_EPOCHS;
use quorate_consensus::trace::Trace;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::block::{Block, MAX_ITEMS};
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::{Epoch, TrxId};
use quorate_ledger::encoding::proto::Trx;
use quorate_ledger::mutants::{Mutant, mutated};

use super::Ordering;
use super::omission::{Omission, Waiting};
use super::producer::Producing;
use super::tenure::{Tenure, Timing};
use crate::api::Address;
use crate::blocks::api::{CommandError, Reply, SlowLeader};
use crate::blocks::flow::Flow;
use crate::blocks::parts::local::Local;
use crate::blocks::parts::mempool::send_trxs;
use crate::blocks::parts::{Out, earliest};
use crate::blocks::pool::Pool;
use crate::executor::order::Accounts;
use crate::executor::{CheckedTrx, RuleContext};
use crate::limits::{
    GATHERED_ITEMS, GOSSIP_PAUSE_MS, MAX_GATHERING_MS, MAX_WATCHED_BYTES, MAX_WATCHED_TRXS,
    WATCHED_BYTES_PER_MS, WINDOW_BYTES, WINDOW_TRXS,
};

/// The rounds of votes between a proposal and its certificate: WRITE, ACCEPT, and the votes for the block.
const ROUNDS: u64 = 3;

/// What a follower has observed in the regency in force.
#[derive(Default, Image)]
struct Observed {
    /// JDG-1: the sampled trxs in the order of their arrival, each with the time from which it counts.
    watched: Vec<(Time, TrxId)>,
    /// The pool's last place at the end of the last turn.
    place: u64,
    next_sample: Time,
    /// When the core got the proposals of the epochs that have no certificate yet.
    proposals: BTreeMap<Epoch, Time>,
    /// JDG-2: from when on the last block explains no wait.
    free_at: Time,
    /// The time of a round of votes for the last block, in milliseconds.
    round_ms: u64,
    /// JDG-5: whether the follower forwards its samples.
    forwards: bool,
    omission: Omission,
}

impl Observed {
    /// JDG-5: when forwarding begins, drops the earlier samples, which the leader may lack.
    fn set_forwarding(&mut self, forwards: bool) {
        if forwards && !self.forwards {
            self.watched.clear();
        }
        self.forwards = forwards;
    }

    /// JDG-1: samples one of the trxs that have entered the pool in this turn.
    fn sample<'a>(
        &mut self,
        now: Time,
        pool: &'a Pool,
        flow: &Flow,
        leader: MemberPublicKey,
    ) -> Option<&'a CheckedTrx> {
        let dropped = self.watched.iter().take_while(|(_, id)| pool.get(id).is_none()).count();
        self.watched.drain(..dropped);
        let place = std::mem::replace(&mut self.place, pool.last_place());
        if flow.is_congested(now) {
            self.watched.clear();
            return None;
        }
        if now < self.next_sample || self.watched.len() == MAX_WATCHED_TRXS {
            return None;
        }
        let trx = pool.after(place).find(|trx| {
            let waits_for_link = pool.is_own(&trx.id) && flow.holds_trxs(now).is_some();
            trx.bytes.len() <= MAX_WATCHED_BYTES
                && trx.sender != Sender::Key(leader)
                && !waits_for_link
        })?;
        let way_ms = if pool.is_own(&trx.id) { self.round_ms + GOSSIP_PAUSE_MS } else { 0 };
        self.watched.push((now.after(way_ms), trx.id));
        self.next_sample = now.after(trx.bytes.len().div_ceil(WATCHED_BYTES_PER_MS) as u64);
        Some(trx)
    }

    fn oldest(&self) -> Option<Time> {
        self.watched.iter().map(|(since, _)| *since).min()
    }

    /// JDG-2: measures a certified block whose trxs have left the pool. `None` without its proposal or a sampled trx.
    fn measure(
        &mut self,
        now: Time,
        block: &Block,
        pool: &Pool,
        ground: &RuleContext<'_>,
        accounts: &mut Accounts<'_>,
    ) -> Option<Timing> {
        let header = &block.header;
        let waiting = self.oldest().map(|since| since.max(self.free_at));
        self.watched.retain(|(_, id)| {
            pool.get(id).is_some_and(|trx| {
                !trx.trx.is_expired(header.timestamp) && !pool.explains_wait(ground, trx, accounts)
            })
        });
        let left_out =
            self.oldest().filter(|_| !is_half_full(block) && !pool.rations().is_room_scarce());
        self.free_at = now;

        let proposed = self.proposals.remove(&header.epoch);
        self.proposals = self.proposals.split_off(&header.epoch);
        // A leader that proposes further ahead than OVL-2 allows must not prolong the time of the votes.
        self.proposals.range_mut(header.epoch.next().next()..).for_each(|(_, at)| *at = now);
        let proposed = proposed?;
        let votes_ms = now.0.saturating_sub(proposed.0);
        self.round_ms = votes_ms / ROUNDS;
        if GATHERED_ITEMS.contains(&block.item_count()) {
            self.free_at = now.after((votes_ms + self.round_ms).min(MAX_GATHERING_MS));
        }
        let since = earliest([waiting, left_out])?;
        Some(Timing { share_ms: proposed.0.saturating_sub(since.0), votes_ms })
    }
}

/// Whether the leader may have left trxs out for want of room.
fn is_half_full(block: &Block) -> bool {
    2 * block.trxs.len() >= WINDOW_TRXS
        || 2 * block.item_count() >= MAX_ITEMS
        || 2 * block.trxs.iter().map(Trx::content).sum::<usize>() >= WINDOW_BYTES
}

/// What a producer keeps for these rules.
#[derive(Default, Image)]
pub(super) struct Judging {
    /// The regency that the next two fields are about, and its leader.
    regency: Option<(u64, MemberPublicKey)>,
    observed: Observed,
    pub(super) tenure: Tenure,
    /// The last slow leader that the committee has replaced.
    replaced: Option<SlowLeader>,
}

impl Judging {
    pub(super) fn wake(&self) -> Option<Time> {
        earliest([self.observed.omission.wake(), self.tenure.question_due()])
    }

    pub(super) fn footprint(&self, into: &mut Footprint) {
        if self.regency.is_some() {
            into.add("watched_trxs", self.observed.watched.len(), MAX_WATCHED_TRXS);
        }
    }

    fn name(&self, timing: Option<Timing>, replaced: Option<Time>) -> Option<SlowLeader> {
        let (_, member) = self.regency?;
        let Timing { share_ms, votes_ms } = timing?;
        Some(SlowLeader { member, share_ms, votes_ms, replaced })
    }

    /// Begins anew if another regency is in force. `None`: this producer judges no leader.
    fn follow(&mut self, now: Time, regency: Option<(u64, MemberPublicKey)>) {
        if self.regency != regency {
            let slow = self.tenure.change_leader();
            self.replaced = self.name(slow, Some(now)).or(self.replaced);
            self.observed = Observed::default();
            self.regency = regency;
        }
    }
}

impl<C: Core> Producing<C> {
    /// The leader that this producer judges.
    fn judged(&self) -> Option<Leadership> {
        let led = self.core.as_ref()?.leadership()?;
        (led.leader != self.me && self.committee.faulty() > 0).then_some(led)
    }
}

impl<C: Core> Ordering<C> {
    /// JDG-2: notes that the core gets a producer's proposal for an epoch.
    pub(super) fn note_proposal(&mut self, now: Time, from: NodeIndex, epoch: Epoch) {
        let near = self.next_epoch.0..=self.next_epoch.0.saturating_add(FUTURE_EPOCHS + 1);
        if let Some(producing) = &mut self.producing
            && producing.judged().is_some_and(|led| led.leader == from)
        {
            let proposals = &mut producing.judging.observed.proposals;
            proposals.insert(epoch, now);
            proposals.retain(|epoch, _| near.contains(&epoch.0));
        }
    }

    /// JDG-9: notes that a peer has connected, which may be the leader.
    pub(crate) fn hurry_forwarding(&mut self, now: Time) {
        if let Some(producing) = &mut self.producing {
            producing.judging.observed.omission.hurry(now);
        }
    }

    /// JDG-2, JDG-10: measures a certified block whose trxs have left the pool.
    pub(crate) fn measure_leader(&mut self, local: &Local, now: Time, block: &Block, pool: &Pool) {
        let Some(producing) = &mut self.producing else { return };
        let Some(chain) = local.chain() else { return };
        let mut accounts = Accounts::new(&chain.state);
        let ground = local.rules(chain);
        let Judging { regency, observed, .. } = &mut producing.judging;
        // A block that this node has only fetched may be older than all trxs in its pool.
        if observed.proposals.contains_key(&block.header.epoch)
            && let Some((_, leader)) = *regency
        {
            observed.omission.note_block(now, block, leader, pool, (&ground, &mut accounts));
        }
        if let Some(mut timing) = observed.measure(now, block, pool, &ground, &mut accounts) {
            // LAG-1: the load that delays packets on this node also delays them on the leader's.
            timing.share_ms = timing.share_ms.saturating_sub(ROUNDS * producing.lag_ms());
            producing.judging.tenure.note_block(now, timing);
        }
    }

    /// Does what these rules ask of a follower after the inputs of a turn.
    pub(crate) fn judge_leader(
        &mut self,
        local: &Local,
        env: &mut Env,
        pool: &Pool,
        out: &mut Out,
    ) {
        let Some(head) = local.chain().map(|chain| &chain.head) else { return };
        let now = env.now;
        let Some(producing) = &mut self.producing else { return };
        let regency = producing
            .judged()
            .map(|led| (led.regency, producing.view.producers[led.leader.get()].member));
        producing.judging.follow(now, regency);
        let Some((_, leader)) = regency else { return };

        let waiting = Waiting {
            now,
            progress_at: producing.since_progress(),
            grace_ms: ROUNDS * producing.lag_ms(),
            has_proposal: producing.judging.observed.proposals.contains_key(&self.next_epoch),
        };
        let Judging { observed, tenure, .. } = &mut producing.judging;
        observed.set_forwarding(tenure.forwards());
        let stuck = observed.omission.take_stuck(waiting, head.timestamp, pool, &self.flow);
        let sampled = observed.sample(now, pool, &self.flow, leader).filter(|_| tenure.forwards());
        if !mutated(Mutant::TrxsNotForwarded) {
            let trxs = stuck.into_iter().flatten().chain(sampled.cloned()).collect();
            send_trxs(local, trxs, &[Address::Member(leader)], out);
        }

        let must_go =
            tenure.verdict().is_some() || observed.omission.is_lasting(waiting, pool, &self.flow);
        if tenure.take_question(now) {
            out.trace(Trace::new("JDG-4", || "doubts the leader".to_owned()));
            self.ask_round_trips(now, head);
        }
        if must_go && !mutated(Mutant::SlowLeaderKept) {
            self.step_core(env, Event::Dismiss, out);
        }
    }

    /// The leader if it is slow, or else the last slow leader of this view.
    pub(crate) fn slow_leader(&self) -> Option<SlowLeader> {
        let judging = &self.producing.as_ref()?.judging;
        judging.name(judging.tenure.verdict(), None).or(judging.replaced)
    }

    /// DIS-2: makes this leader hand over to the next producer.
    pub(crate) fn resign(&mut self, env: &mut Env, out: &mut Out) -> Result<Reply, CommandError> {
        let why = match self.seat().zip(self.core().and_then(C::leadership)) {
            Some(((view, _), _)) if view.producers.len() == 1 => {
                "this node is the only producer, so no other can lead"
            }
            Some(((_, me), led)) if led.leader == me => {
                self.step_core(env, Event::Dismiss, out);
                return Ok(Reply::Left);
            }
            _ => {
                "this node is not the leader: only the leader of a bft group can hand over leadership, and \
                 `quorate group status` on a producer shows the leader"
            }
        };
        Err(CommandError::Invalid(why.to_owned()))
    }
}
