//! KEY-3: asks for the generations of the group's key that this member lacks. The ledger's ring checks the answers.

use quorate_consensus::core::{Env, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_ledger::chain::generation::Generation;
use quorate_ledger::governance;
use rand::seq::SliceRandom as _;

use crate::api::{Address, PeerRef};
use crate::blocks::asker::Asker;
use crate::blocks::parts::local::Local;
use crate::blocks::parts::{Out, send};
use crate::blocks::wire::{self, KeyQuestion};
use crate::limits::{KEYS_LATEST_MS, KEYS_MS, MAX_FETCH_KEYS};

/// The search for keys.
#[derive(Clone, Default, Image)]
pub(crate) struct KeyFetch {
    /// What the last question has asked for; empty while this member lacks nothing.
    asked: Vec<Generation>,
    asker: Asker<KEYS_MS, KEYS_LATEST_MS>,
}

impl KeyFetch {
    /// Sends the next question also to this peer, and soon.
    pub(crate) fn suggest(&mut self, now: Time, peer: &PeerRef) {
        self.asker.hurry(now.after(KEYS_MS));
        self.asker.suggest(Address::Peer(peer.clone()));
    }

    pub(super) fn is_asking(&self) -> bool {
        !self.asked.is_empty()
    }

    pub(crate) fn wake(&self) -> Option<Time> {
        self.asker.wake()
    }

    /// KEY-3: asks for the generations that this member lacks, if that is due.
    pub(crate) fn fetch(&mut self, local: &Local, env: &mut Env, out: &mut Out) {
        let Some(chain) = local.chain() else { return };
        let generations: Vec<Generation> = chain.keys.wanted().take(MAX_FETCH_KEYS).collect();
        let member = local.me();
        if generations.is_empty() || governance::is_removed(&chain.state, &member.address()) {
            self.asked.clear();
            self.asker.stop();
            return;
        }
        if self.asked != generations {
            self.asker.reset_back_off();
        } else if self.asker.is_due(env.now) {
            self.asker.back_off();
        } else {
            return;
        }
        // The state of a newcomer does not have it yet, and may have only members that have left since.
        let holders = governance::sponsors::firms(&chain.state)
            .filter(|it| it.holds_keys() && it.key != member);
        let mut holders: Vec<Address> = holders.map(|it| Address::Member(it.key)).collect();
        // Many members may lack a key at once, so a fixed order would send them all to one holder.
        holders.shuffle(&mut env.rng);
        let holder = self.asker.choose(holders);
        let question = KeyQuestion { member, generations };
        let packet = wire::encode_fetch_keys(&local.group(), &question);
        for to in [Some(Address::Somebody), holder, self.asker.take_suggestion()] {
            to.into_iter().for_each(|to| send(to, packet.clone(), out));
        }
        out.trace(Trace::said("KEY-3", format!("asks for generation {}", question.generations[0])));
        self.asked = question.generations;
        self.asker.wait(env.now);
    }
}
