//! KEY-3: asks for the generations of the group's key that this member lacks. The ledger's ring checks the answers.

use quorate_consensus::core::{Env, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_ledger::govern;
use quorate_ledger::keyring::Generation;
use rand::seq::IndexedRandom as _;

use crate::api::{Address, PeerRef};
use crate::blocks::parts::local::Local;
use crate::blocks::parts::{Out, send};
use crate::blocks::wire::{self, KeyQuestion};
use crate::limits::{KEYS_LATEST_MS, KEYS_MS, MAX_FETCH_KEYS};

/// The questions for keys that a member lacks.
#[derive(Clone, Image)]
struct Asking {
    /// What the last one has asked for.
    generations: Vec<Generation>,
    at: Time,
    pause_ms: u64,
}

/// The search for keys.
#[derive(Clone, Default, Image)]
pub(crate) struct KeyFetch {
    asking: Option<Asking>,
    /// A peer that is likely to have the keys.
    supplier: Option<PeerRef>,
}

impl KeyFetch {
    /// Sends the next question also to this peer, and soon.
    pub(crate) fn suggest(&mut self, now: Time, peer: &PeerRef) {
        if let Some(asking) = &mut self.asking {
            asking.at = asking.at.min(now.after(KEYS_MS));
        }
        self.supplier = Some(peer.clone());
    }

    pub(super) fn is_asking(&self) -> bool {
        self.asking.is_some()
    }

    pub(crate) fn wake(&self) -> Option<Time> {
        self.asking.as_ref().map(|asking| asking.at)
    }

    /// KEY-3: asks for the generations that this member lacks, if that is due.
    pub(crate) fn fetch(&mut self, local: &Local, env: &mut Env, out: &mut Out) {
        let Some(chain) = local.chain() else { return };
        let generations: Vec<Generation> = chain.keys.wanted().take(MAX_FETCH_KEYS).collect();
        let member = local.me();
        if generations.is_empty() || govern::is_removed(&chain.state, &member.address()) {
            self.asking = None;
            return;
        }
        let pause_ms = match &self.asking {
            Some(asking) if asking.generations != generations => KEYS_MS,
            Some(asking) if env.now < asking.at => return,
            Some(asking) => (2 * asking.pause_ms).min(KEYS_LATEST_MS),
            None => KEYS_MS,
        };
        // The state of a newcomer does not have it yet, and may have only members that have left since.
        let holders =
            govern::members(&chain.state).filter(|it| it.holds_keys() && it.key != member);
        let holders: Vec<Address> = holders.map(|it| Address::Member(it.key)).collect();
        let (holder, supplier) = (holders.choose(&mut env.rng), self.supplier.take());
        let question = KeyQuestion { member, generations };
        let packet = wire::encode_fetch_keys(&local.group(), &question);
        for to in [Some(Address::Somebody), holder.cloned(), supplier.map(Address::Peer)] {
            to.into_iter().for_each(|to| send(to, packet.clone(), out));
        }
        out.trace(Trace::said("KEY-3", format!("asks for generation {}", question.generations[0])));
        let generations = question.generations;
        self.asking = Some(Asking { generations, at: env.now.after(pause_ms), pause_ms });
    }
}
