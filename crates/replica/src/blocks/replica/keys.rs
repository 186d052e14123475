//! How a member gets, keeps and passes on the generations of the group's key.
//!
//! | line | rule |
//! |---|---|
//! | KEY-1 | A member takes each generation from its wrap in the certified state, and stores all that it holds as a secret. |
//! | KEY-2 | While it lacks a generation that has come into force, it executes and fetches no block. |
//! | KEY-3 | Unless it is removed, it asks for these, and for the newest one, with growing pauses. Each time it asks other peers and members, and it takes only a key that the state commits to. So no peer can stall it or make it execute differently. |
//! | KEY-4 | A node answers only for a partner, writer or reader that its own state has not removed. It encrypts to that member's key in the state, and gives no generation that is newer than the state. So one that is behind gives a removed member nothing new. |
//! | KEY-5 | A node hands in no approval of a generation whose wrap for its own member is bad, or whose key was used before. So each approver's node holds the new key. |
//! | KEY-6 | When the key in force changes, a node seals and signs the waiting trxs of its member again, under the same ids. It drops those that others have signed (DRP-2, DRP-3). |
//! | KEY-7 | A node that has lost blocks, and holds a generation from them, takes no content until it has them again. It would send that under a key which removed members have. A producer that orders has no later blocks to wait for. |
//! | KEY-8 | A producer for which a generation waits says in a trx that it holds the key, once it does, unless the group has used that key before. |

use std::fmt::Display;

use quorate_consensus::core::{Core, Env, Journal, Record, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::cipher::commit;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::govern::{self, Act, Message, Verdict, Vote};
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::keyring::{self, Generation, Generations as _, WrapError};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::trx::TrxType;
use rand::seq::IndexedRandom as _;

use super::dropping::Scope;
use super::ledger::Chain;
use super::{Out, Replica, send};
use crate::api::{Address, PeerRef};
use crate::blocks::api::CommandError;
use crate::blocks::wire::{self, KeyQuestion, Wraps};
use crate::executor::CheckedTrx;
use crate::limits::{KEYS_LATEST_MS, KEYS_MS, MAX_FETCH_KEYS};

/// Name of the secret with the generations after 0.
pub const KEYS_SECRET: &str = "generations";

/// The questions for keys that a member lacks.
#[derive(Clone, Image)]
struct Asking {
    /// What the last one has asked for.
    generations: Vec<Generation>,
    at: Time,
    pause_ms: u64,
}

/// What a member remembers about its keys beside the ring of its ledger.
#[derive(Clone, Default, Image)]
pub(super) struct KeyKeeper {
    /// What the journal has as [`KEYS_SECRET`].
    stored: Vec<u8>,
    /// The generation under which the own trxs wait.
    sealed_under: Generation,
    asking: Option<Asking>,
    /// A peer that is likely to have the keys.
    supplier: Option<PeerRef>,
    /// KEY-8: the head at which this member has last tried to say that it holds a generation.
    confirmed_at: BlockId,
    /// The last generation for which it has said so, and the trx.
    confirmed: Option<(Generation, TrxId)>,
}

impl KeyKeeper {
    pub(super) fn new(stored: Vec<u8>) -> Self {
        Self { stored, ..Self::default() }
    }

    pub(super) fn stored(&self) -> &[u8] {
        &self.stored
    }

    /// Sends the next question also to this peer, and soon.
    pub(super) fn suggest(&mut self, now: Time, peer: &PeerRef) {
        if let Some(asking) = &mut self.asking {
            asking.at = asking.at.min(now.after(KEYS_MS));
        }
        self.supplier = Some(peer.clone());
    }

    pub(super) fn is_asking(&self) -> bool {
        self.asking.is_some()
    }

    pub(super) fn wake(&self) -> Option<Time> {
        self.asking.as_ref().map(|asking| asking.at)
    }
}

impl<C: Core> Replica<C> {
    /// KEY-2: the generation without which this node executes no further block.
    pub(super) fn lacks_key(&self) -> Option<Generation> {
        self.ledger.chain()?.keys.lacks()
    }

    /// KEY-1, KEY-6: acts on a change of the ledger's ring. It must run before callers learn of a new head.
    pub(super) fn follow_keys(&mut self, env: &mut Env, out: &mut Out) {
        let Some(keys) = self.ledger.chain().map(|chain| chain.keys.clone()) else { return };
        if keys.is(&self.author.key_ring()) {
            return;
        }
        let secret = keys.to_secret();
        if secret != self.keeper.stored {
            out.record(Record::Secret {
                name: KEYS_SECRET.to_owned(),
                bytes: Some(secret.clone()),
            });
            self.keeper.stored = secret;
        }
        if keys.lacks().is_none() && self.keeper.sealed_under != keys.in_force() {
            self.keeper.sealed_under = keys.in_force();
            out.trace(Trace::said("KEY-1", format!("generation {} is in force", keys.in_force())));
            self.reseal_pool(env, out);
            self.pool.judge_later(env.now, self.ledger.head_id(), Scope::All);
        }
        self.author.set_key_ring(keys);
    }

    /// KEY-3: asks for the generations that this member lacks, if that is due.
    pub(super) fn fetch_keys(&mut self, env: &mut Env, out: &mut Out) {
        let Some(chain) = self.ledger.chain() else { return };
        let generations: Vec<Generation> = chain.keys.wanted().take(MAX_FETCH_KEYS).collect();
        let member = self.config.member.public();
        if generations.is_empty() || govern::is_removed(&chain.state, &member.address()) {
            self.keeper.asking = None;
            return;
        }
        let pause_ms = match &self.keeper.asking {
            Some(asking) if asking.generations != generations => KEYS_MS,
            Some(asking) if env.now < asking.at => return,
            Some(asking) => (2 * asking.pause_ms).min(KEYS_LATEST_MS),
            None => KEYS_MS,
        };
        // The state of a newcomer does not have it yet, and may have only members that have left since.
        let holders =
            govern::members(&chain.state).filter(|it| it.holds_keys() && it.key != member);
        let holders: Vec<Address> = holders.map(|it| Address::Member(it.key)).collect();
        let (holder, supplier) = (holders.choose(&mut env.rng), self.keeper.supplier.take());
        let question = KeyQuestion { member, generations };
        let packet = wire::encode_fetch_keys(&self.group(), &question);
        for to in [Some(Address::Somebody), holder.cloned(), supplier.map(Address::Peer)] {
            to.into_iter().for_each(|to| send(to, packet.clone(), out));
        }
        out.trace(Trace::said("KEY-3", format!("asks for generation {}", question.generations[0])));
        let generations = question.generations;
        self.keeper.asking = Some(Asking { generations, at: env.now.after(pause_ms), pause_ms });
    }

    /// KEY-3: takes the good ones among the wraps of a peer.
    pub(super) fn take_wraps(&mut self, env: &mut Env, wraps: &Wraps, out: &mut Out) {
        for (generation, wrap) in wraps {
            if self.ledger.take_key(*generation, wrap) {
                out.trace(Trace::said("KEY-3", format!("has got generation {generation}")));
            }
        }
        self.follow_keys(env, out);
    }

    /// KEY-4: answers a peer that asks for keys.
    pub(super) fn serve_keys(
        &self,
        env: &mut Env,
        peer: &PeerRef,
        question: &KeyQuestion,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain() else { return };
        let member = govern::member_by_key(&chain.state, &question.member);
        let member = member.filter(|it| it.holds_keys() || mutated(Mutant::KeysForRemoved));
        let Some(to) = member.and_then(|member| member.encrypt_key) else { return };
        let wrap = |generation: &Generation| {
            let key = chain.keys.committed(*generation)?;
            Some((*generation, keyring::wrap(&mut env.rng, (self.group(), *generation), key, &to)))
        };
        let wraps: Wraps = question.generations.iter().filter_map(wrap).collect();
        if !wraps.is_empty() {
            send(Address::Peer(peer.clone()), wire::encode_keys(&self.group(), &wraps), out);
        }
    }

    /// KEY-8: the generation that waits for this member, if the member holds it.
    fn to_confirm(&self, chain: &Chain) -> Option<Generation> {
        let generation = chain.keys.waiting()?;
        let key = chain.keys.committed(generation)?;
        let producers = chain.view().producers.iter().map(|producer| producer.member);
        let staying: Vec<_> =
            producers.filter(|key| !govern::is_removed(&chain.state, &key.address())).collect();
        let is_awaited =
            keyring::awaited(&chain.state, &staying).contains(&self.config.member.public());
        (is_awaited && chain.keys.used().all(|(.., used)| used != key)).then_some(generation)
    }

    /// KEY-8.
    pub(super) fn confirm_key<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) {
        let chain = self.ledger.chain().filter(|chain| chain.head.id != self.keeper.confirmed_at);
        let Some(generation) = chain.and_then(|chain| self.to_confirm(chain)) else { return };
        let waits = |(of, id)| of == generation && self.pool.is_own(&id);
        if self.keeper.confirmed.is_some_and(waits) || self.ledger.missing_ids().is_some() {
            return;
        }
        self.keeper.confirmed_at = self.ledger.head_id();
        let payload = Message::Holds(generation.0).to_bytes();
        let text = match self.send_own(env, journal, TrxType::Govern, &payload, out) {
            Ok(id) => {
                self.keeper.confirmed = Some((generation, id));
                format!("trx {id} confirms generation {generation}")
            }
            Err(error) => format!("cannot confirm generation {generation}: {error}"),
        };
        out.trace(Trace::said("KEY-8", text));
    }

    /// KEY-7.
    pub(super) fn check_key_is_current(
        &self,
        chain: &Chain,
        trx: &CheckedTrx,
    ) -> Result<(), CommandError> {
        let is_content = matches!(trx.kind, TrxType::Post | TrxType::MapWrite | TrxType::Parallel);
        let orders =
            || self.ordering.is_producer() && self.ordering.silence(chain.head.id).is_none();
        if is_content && chain.keys.is_ahead() && !orders() {
            let why = "it has lost blocks, and the group has had a new key since; it must fetch them first";
            return Err(CommandError::Stalled(why.to_owned()));
        }
        Ok(())
    }

    /// KEY-5: refuses a client's trx that approves a generation which this node could not use.
    pub(super) fn check_wraps(&self, chain: &Chain, trx: &CheckedTrx) -> Result<(), CommandError> {
        let payload = (trx.kind == TrxType::Govern).then(|| chain.keys.open_any(&trx.trx.data));
        let message = payload.flatten().and_then(|(_, payload)| Message::from_bytes(&payload).ok());
        let (proposal, votes) = match message {
            Some(Message::Propose { proposal, votes }) => (*proposal, votes),
            Some(Message::Vote { proposal, vote }) => {
                match govern::proposal(&chain.state, &proposal) {
                    Some(record) => (record.proposal, vec![vote]),
                    None => return Ok(()),
                }
            }
            _ => return Ok(()),
        };
        let own = self.config.member.public();
        let is_for = |vote: &Vote| matches!(vote.verdict, Verdict::Approve | Verdict::Accept);
        if !votes.iter().any(is_for) || votes.iter().any(|vote| vote.key == own && !is_for(vote)) {
            return Ok(());
        }
        for act in &proposal.acts {
            let Act::NewKey { generation, key } = act else { continue };
            let is_used = chain.keys.used().any(|(.., used)| commit(used) == key.commitment);
            let why = match key.open(Generation(*generation), &self.config.recipient()) {
                _ if is_used && *generation > govern::newest_generation(&chain.state) => {
                    "the group has used it before".to_owned()
                }
                // The rules refuse a generation that leaves out a member who remains.
                Ok(_) | Err(WrapError::Missing) => continue,
                Err(error) => error.to_string(),
            };
            return Err(CommandError::Invalid(format!(
                "this node does not approve the new group key of the proposal: {why}; reject the proposal, and make it \
                 again on this node"
            )));
        }
        Ok(())
    }
}
