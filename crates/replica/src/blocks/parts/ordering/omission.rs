//! What a follower does about trxs that its leader does not propose.
//!
//! | line | rule |
//! |---|---|
//! | JDG-9 | A trx is *stuck* if blocks overtake it or pass it over, or if it is the oldest and no proposal comes for [`FORWARD_AFTER_MS`]. Unless it is an own one, the follower forwards it to the leader, with those behind it up to [`FORWARDED_BYTES`]. It repeats that with the pauses of an own trx. Otherwise a member could depose any leader by giving trxs only to the followers (PCM-1, PCM-5). |
//! | JDG-10 | A follower tracks its oldest trx that is not of the leader's account. A block *passes it over* if the follower has got the block's proposal, and the block has nothing of that trx's account. After [`OVERTAKEN_BLOCKS`](crate::limits::OVERTAKEN_BLOCKS) such blocks in a row and [`PASSED_OVER_MS`], the follower says STOP in each epoch (DIS-1). FLW-3 applies. |
//! | JDG-11 | A metered trx (VAL-4) that waits counts neither for PCM-5 nor for JDG-2 while its account is *excused*. The account's other trxs, such as posts and reserved ones (RSV-1), still count, also if they are behind an excused one. An excuse lasts for [`EXCUSED_BLOCKS`](crate::limits::EXCUSED_BLOCKS) blocks from one in which the account (a) was paused (RAT-2), or (b) had a metered trx executed, and is heavy, had another one postponed (VAL-4), or was crowded out (ORD-3). An account that is shut out (RAT-4) is not excused, but JDG-2 forgives its wait as bad luck in the draw. If a paused account has spent more than its ration in the block, the leader has ignored RAT-2, and JDG-2 forgives only the waits of heavy accounts. |
//! | JDG-12 | Starving accounts get their turns one after another (RAT-4). So while accounts are crowded out, each block that serves one while a metered trx waits adds two to the number of blocks that PCM-5 and JDG-10 allow for that trx, at most [`MAX_AWAITED_TURNS`](crate::limits::MAX_AWAITED_TURNS) times. The addition ends once [`OVERTAKEN_BLOCKS`](crate::limits::OVERTAKEN_BLOCKS) blocks have overtaken any exempt trx. |
//! | JDG-13 | Except for a reserved trx, the count of PCM-5 restarts with a block that crowds out the trx's account, and reserves [`BACKLOG_WRITES`](crate::limits::BACKLOG_WRITES) writes for the account's exempt trxs, such as votes. A block takes an account's trxs in the order of their times, which the sender chooses. The leader cannot bring this about for an account without such trxs. |
//!
//! JDG-10 catches a leader that fills its blocks with trxs that it does not gossip: these overtake nothing in a
//! follower's pool (PCM-5), and JDG-2 excuses a full block. A correct leader passes under any backlog, because the
//! accounts take turns in its proposals (SHR-1).
//!
//! JDG-11 does not weaken JDG-10, because a leader can choose its draw (ORD-1), put its own account first, and spend the
//! whole rule budget or fill the room for writes. It has then proposed every trx, and the others get nothing. A correct
//! leader passes, because a pause is short (RAT-1), no account starves for long (RAT-4), and exempt trxs do not wait
//! behind metered ones (RAT-5).

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::mutants::{Mutant, mutated};

use crate::blocks::flow::Flow;
use crate::blocks::pool::{Patience, Pool};
use crate::executor::order::Accounts;
use crate::executor::{CheckedTrx, RuleContext};
use crate::limits::{
    FORWARD_AFTER_MS, FORWARDED_BYTES, MAX_BUNDLE_TRXS, MAX_PAUSE_BLOCKS, PASSED_OVER_MS,
    RESEND_MAX_MS, RESEND_MS,
};
use crate::packing::Capacity;

/// JDG-10: the tracked trx.
#[derive(Clone, Copy, Image)]
struct Tracked {
    id: TrxId,
    since: Time,
    /// How many blocks have passed it over since then, and when the last one has.
    blocks: u32,
    passed_at: Time,
    /// How many of these blocks need no forwarding: one for the ways of gossip, and the pause of a heavy account.
    explained: u64,
    patience: Patience,
}

/// JDG-9: the last stuck trx that the follower has forwarded.
#[derive(Clone, Copy, Image)]
struct Forwarded {
    id: TrxId,
    again_at: Time,
    /// The pause after that repetition.
    pause_ms: u64,
}

/// How a follower waits for its leader in one turn.
#[derive(Clone, Copy)]
pub(super) struct Waiting {
    pub now: Time,
    pub progress_at: Time,
    /// LAG-1: the milliseconds that the load of this node explains.
    pub grace_ms: u64,
    /// Whether the core has got the proposal of the epoch after the head.
    pub has_proposal: bool,
}

/// What a follower keeps for these rules in one regency.
#[derive(Default, Image)]
pub(super) struct Omission {
    tracked: Option<Tracked>,
    forwarded: Option<Forwarded>,
    forward_at: Option<Time>,
}

impl Omission {
    pub(super) const fn wake(&self) -> Option<Time> {
        self.forward_at
    }

    /// JDG-10: takes a certified block that `leader` has proposed, and whose trxs have left the pool.
    pub(super) fn note_block(
        &mut self,
        now: Time,
        block: &Block,
        leader: MemberPublicKey,
        pool: &Pool,
        (ground, accounts): (&RuleContext<'_>, &mut Accounts<'_>),
    ) {
        let leaders_account = accounts.of(&Sender::Key(leader));
        let oldest = pool
            .unexpired(block.header.timestamp)
            .map(|trx| (trx.id, accounts.of(&trx.sender)))
            .find(|(_, account)| *account != leaders_account);
        let before = self.tracked;
        self.tracked = oldest.map(|(id, account)| {
            let passed_over = before.filter(|it| {
                it.id == id
                    && accounts.trxs_of(account, &block.trxs).next().is_none()
                    && !(mutated(Mutant::ShutOutExcused) && pool.rations().has_shut_out(&account))
            });
            let explained =
                if pool.rations().is_heavy(&account) { 1 + MAX_PAUSE_BLOCKS } else { 1 };
            match passed_over {
                Some(it) => {
                    let blocks = it.blocks.saturating_add(1);
                    let patience = pool.patience_for(ground, &id, it.patience);
                    Tracked { blocks, passed_at: now, explained, patience, ..it }
                }
                None => {
                    let patience = Patience::default();
                    Tracked { id, since: now, blocks: 0, passed_at: now, explained, patience }
                }
            }
        });
    }

    /// JDG-10: whether the leader keeps passing a trx over.
    pub(super) fn is_lasting(&self, waiting: Waiting, pool: &Pool, flow: &Flow) -> bool {
        self.tracked.is_some_and(|Tracked { id, since, blocks, passed_at, patience, .. }| {
            let due = since.after(PASSED_OVER_MS + waiting.grace_ms).max(flow.leader_until(since));
            blocks >= patience.blocks() && passed_at >= due && pool.get(&id).is_some()
        })
    }

    /// JDG-9: another node's trx that is stuck, and from when on it is.
    fn stuck(&self, waiting: Waiting, head_ns: i64, pool: &Pool) -> Option<(TrxId, Time)> {
        let is_gossiped = |id: &TrxId| pool.get(id).is_some() && !pool.is_own(id);
        let is_passed_over = |it: &Tracked| u64::from(it.blocks) > it.explained;
        if let Some(tracked) = self.tracked.filter(|it| is_passed_over(it) && is_gossiped(&it.id)) {
            return Some((tracked.id, waiting.now));
        }
        if let Some(overtaken) = pool.overtaken().map(|trx| trx.id).filter(is_gossiped) {
            return Some((overtaken, waiting.now));
        }
        let oldest = pool.unexpired(head_ns).next().map(|trx| trx.id).filter(is_gossiped)?;
        let due = waiting.progress_at.after(FORWARD_AFTER_MS + waiting.grace_ms);
        (!waiting.has_proposal).then_some((oldest, due))
    }

    /// JDG-9: the trxs to forward now. `head_ns` is the time of the last block.
    pub(super) fn take_stuck(
        &mut self,
        waiting: Waiting,
        head_ns: i64,
        pool: &Pool,
        flow: &Flow,
    ) -> Option<Vec<CheckedTrx>> {
        let Waiting { now, progress_at, .. } = waiting;
        self.forward_at = None;
        let (id, stuck_at) = self.stuck(waiting, head_ns, pool)?;
        let before = self.forwarded.filter(|it| it.id == id);
        // FLW-4: a late link explains why the first copy has had no effect.
        let again_at = before.map_or(now, |it| it.again_at.max(flow.status_until(progress_at)));
        let due = stuck_at.max(again_at).max(flow.leader_until(progress_at));
        if now < due {
            self.forward_at = Some(due);
            return None;
        }
        let pause_ms = before.map_or(RESEND_MS, |it| it.pause_ms);
        let again_at = now.after(pause_ms);
        let pause_ms = (2 * pause_ms).min(RESEND_MAX_MS);
        self.forwarded = Some(Forwarded { id, again_at, pause_ms });
        self.forward_at = Some(again_at);

        let from_stuck = pool.unexpired(head_ns).skip_while(|trx| trx.id != id);
        let gossiped = from_stuck.filter(|trx| !pool.is_own(&trx.id)).cloned();
        let capacity = Capacity { items: MAX_BUNDLE_TRXS, bytes: FORWARDED_BYTES };
        capacity.split(gossiped, |trx: &CheckedTrx| trx.bytes.len()).next()
    }

    /// JDG-9: returns to the shortest pause.
    pub(super) fn hurry(&mut self, now: Time) {
        if let Some(forwarded) = &mut self.forwarded {
            forwarded.again_at = forwarded.again_at.min(now.after(RESEND_MS));
            forwarded.pause_ms = RESEND_MS;
        }
    }
}
