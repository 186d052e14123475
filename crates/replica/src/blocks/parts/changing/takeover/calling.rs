//! A member's part in the [roll call](crate::blocks::change::roll_call) before a takeover (TKO-12).

use std::collections::BTreeSet;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core, Time};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::view::View;

use super::{binds, send_to};
use crate::blocks::change::ChangeMessage;
use crate::blocks::change::motion::{Motion, keepers_of};
use crate::blocks::change::roll_call::{Presence, RollCall};
use crate::blocks::parts::Out;
use crate::blocks::parts::changing::{Changing, Context};
use crate::blocks::parts::ledger::Chain;
use crate::blocks::parts::local::Local;
use crate::limits::ROLL_CALL_MS;

impl<C: Core> Changing<C> {
    /// Whether a change waits, and this member cannot end the view without a roll call (TKO-1).
    fn needs_roll_call(&self, cx: &Context<'_, C>, chain: &Chain) -> bool {
        if let Some(motion) = self.motion() {
            return motion.follows_roll_call();
        }
        self.change_waits_since.is_some()
            && cx.local.ledger.missing_ids().is_none()
            && !(chain.needs_all_producers() && cx.ordering.can_join_quorum(chain.head.id))
    }

    /// Begins or ends the roll call, and counts if that is due.
    pub(crate) fn call_roll(&mut self, cx: &Context<'_, C>) {
        let Some(chain) = cx.local.chain().filter(|chain| self.needs_roll_call(cx, chain)) else {
            return self.taking.end_roll_call();
        };
        let (now, taking) = (cx.local.now, &mut self.taking);
        taking.roll_call.take_if(|call| call.head() != chain.head.hash);
        let call = taking.roll_call.get_or_insert_with(|| RollCall::new(now, chain.head.hash));
        if call.count_at() <= now {
            let results = cx.waiting_results(chain);
            let moved = taking.motion.as_ref().map(|motion| &motion.request);
            let requests = results.iter().map(|(request, _)| request).chain(moved);
            let latest = requests.max_by_key(|request| request.nonce);
            let keepers =
                latest.map(|request| keepers_of(request, chain.view())).unwrap_or_default();
            call.count(now, chain.view(), keepers, chain.is_being_taken_over());
            taking.said = None;
        }
    }

    /// Tells the producers and keepers where this member stands, after each count and when that changes.
    pub(crate) fn say_presence(&mut self, cx: &Context<'_, C>, out: &mut Out) {
        let taking = &mut self.taking;
        let Some((call, view)) = taking.roll_call.as_mut().zip(cx.local.view()) else { return };
        let (me, motion) = (cx.local.me(), taking.motion.as_ref());
        let presence = Presence {
            head: call.head(),
            can_vote: cx.ordering.can_join_quorum(cx.local.head_id())
                && !motion.is_some_and(|motion| binds(motion, &me)),
            backs: motion.map(|motion| motion.block.hash()),
        };
        if call.keepers().is_empty() || taking.said.replace(presence) == Some(presence) {
            return;
        }
        let mut members = call.keepers().clone();
        members.extend(view.producers.iter().map(|producer| producer.member));
        if members.contains(&me) {
            call.hear(cx.local.now, view, me, presence);
            send_to(cx.local, members, &ChangeMessage::Presence(presence), out);
        }
    }

    /// Takes another member's word in the roll call.
    pub(crate) fn hear_presence(
        &mut self,
        local: &Local,
        from: MemberPublicKey,
        presence: Presence,
    ) {
        if let Some((call, view)) = self.taking.roll_call.as_mut().zip(local.view()) {
            call.hear(local.now, view, from, presence);
        }
    }

    /// When this member makes a motion, if the roll call has found the view dead. A block with a vote goes first, and
    /// then that of the change's signer. The others follow by their keys, so that usually one motion is enough.
    pub(super) fn turn_in_dead_view(&self, cx: &Context<'_, C>) -> Option<Time> {
        let (call, me) = (self.taking.roll_call.as_ref()?, cx.local.me());
        let since = call.dead_since().filter(|_| call.word_of(&me).is_some())?;
        let turn = if cx.ordering.awaits_certificate() {
            0
        } else if cx.has_own_change() {
            1
        } else {
            3 + call.keepers().range(..me).count() as u64
        };
        Some(since.after(turn * ROLL_CALL_MS))
    }

    /// Whether this member may stop ordering for a motion with checked signatures that follows a roll call.
    pub(super) fn is_view_dead_for(&self, local: &Local, motion: &Motion, view: &View) -> bool {
        // These members hear no roll call, so they rely on the keepers (TKO-16).
        if !motion.members(view).contains(&local.me()) || local.ledger.missing_ids().is_some() {
            return motion.is_agreed(view);
        }
        let is_found_dead = self.taking.roll_call.as_ref().is_some_and(|call| {
            call.dead_since().is_some()
                && *call.keepers() == BTreeSet::from_iter(motion.keepers(view))
        });
        // Without so many producers the view certifies no other block.
        is_found_dead || motion.tally(view).consents > Committee::new(view.producers.len()).faulty()
    }

    /// Whether each other keeper has consented to a motion's block, or says that its own motion has that block.
    pub(super) fn is_backed(&self, me: &MemberPublicKey, motion: &Motion, view: &View) -> bool {
        let block = motion.block.hash();
        let backs =
            |keeper: &MemberPublicKey| self.taking.roll_call.as_ref()?.word_of(keeper)?.backs;
        motion.awaited(view).all(|keeper| keeper == *me || backs(&keeper) == Some(block))
    }
}
