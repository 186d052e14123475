//! Handles commands of callers, and trxs that other nodes have gossiped.

use std::collections::BTreeSet;
use std::fmt::Display;

use prost::Message as _;
use quorate_consensus::core::{Core, Env, Journal};
use quorate_ledger::announce::{self, Announcement};
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::proto::{
    ActionType, AnnounceType, ChangeConsensusResultBundle, Trx, UpdGroupUserItem,
};
use quorate_ledger::result::Reason;
use quorate_ledger::trx::{self, Sender, TrxType};
use rand_core::Rng as _;
use uuid::Builder;

use super::dropping::Scope;
use super::{Out, Replica};
use crate::blocks::api::{Command, CommandError, Reply};
use crate::blocks::change::Wish;
use crate::executor::access::admit_writes;
use crate::executor::users::UserError;
use crate::executor::{self, CheckedTrx, Refusal, RuleContext};

/// A new version 4 UUID, from the random generator of the turn.
pub(super) fn fresh_uuid(env: &mut Env) -> uuid::Uuid {
    let mut bytes = [0; 16];
    env.rng.fill_bytes(&mut bytes);
    Builder::from_random_bytes(bytes).into_uuid()
}

impl From<Refusal> for CommandError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotOwner | Refusal::Govern(Reason::NotAnOwner, _) => Self::NotOwner,
            Refusal::Govern(reason, why) => Self::Refused(reason, why),
            Refusal::OtherKey(generation) => Self::OtherKey(generation),
            Refusal::NoKey(_) => Self::Stalled(refusal.to_string()),
            Refusal::Forbidden(_) => Self::Forbidden(refusal.to_string()),
            Refusal::Writers(Reason::NotAWriter, why) => Self::NotAWriter(why),
            other => Self::Invalid(other.to_string()),
        }
    }
}

impl<C: Core> Replica<C> {
    pub(super) fn command<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        command: Command,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        if matches!(command, Command::Leave) {
            self.ordering.stop_resting();
            return Ok(Reply::Left);
        }
        if let Command::Join { knock, expiry } = command {
            self.begin_join(*knock, expiry);
            return Ok(Reply::Left);
        }
        if let Some(error) = self.wrong_seed() {
            return Err(error.into());
        }
        if let Some(why) = self.certain_refusal()
            && !matches!(command, Command::Prune { .. })
        {
            return Err(CommandError::Forbidden(why.to_string()));
        }
        if self.ledger.chain().is_none() {
            return Err(CommandError::NotReady);
        }
        match command {
            Command::Leave | Command::Join { .. } => Ok(Reply::Left),
            Command::FreshHeads(_) => {
                unreachable!("the turn takes it, because its reply comes later")
            }
            Command::Govern(request) => self.govern(env, journal, *request, out),
            Command::Resume => self.ordering.resume_speaking(),
            Command::SignTakeover(block, signed) => self.sign_takeover(&block, &signed, out),
            Command::GiveUpVote(block) => self.give_up_vote(&block, out),
            Command::Prune { up_to } => self.prune(journal, up_to, out),
            Command::Submit { kind: TrxType::Consensus, .. } => Err(CommandError::Invalid(
                "CONSENSUS trxs are made by a change of the consensus".to_owned(),
            )),
            Command::Submit { kind, payload } => {
                self.refuse_in_backlog(kind, &Sender::Key(self.config.member.public()))?;
                let trx = self.sign(env, kind, &payload)?;
                let trx_id = self.accept(journal, trx, out)?;
                Ok(Reply::Accepted { trx_id })
            }
            Command::SubmitChecked(trx) => {
                // A trx that this node has already accepted is accepted again.
                if !self.pool.is_own(&trx.id) {
                    self.refuse_in_backlog(trx.kind, &trx.sender)?;
                }
                // The key may have changed since another thread has sealed it.
                let trx = self.under_key_in_force(env, trx);
                Ok(Reply::Accepted { trx_id: self.accept(journal, trx, out)? })
            }
            Command::SubmitAll(trxs) => self.accept_all(env, journal, trxs, out),
            Command::SubmitSigned(trx) => {
                if trx.id().is_none_or(|id| !self.pool.is_own(&id))
                    && let Some(sender) = trx.sender()
                {
                    self.refuse_in_backlog(trx.trx_type().unwrap_or(TrxType::Post), &sender)?;
                }
                let trx = CheckedTrx::new(*trx, self.group()).map_err(Refusal::from)?;
                Ok(Reply::Accepted { trx_id: self.accept(journal, trx, out)? })
            }
            Command::Announce { action, kind, memo } => {
                if (kind, action) == (AnnounceType::AsProducer, ActionType::Add)
                    && self.ledger.missing_ids().is_some()
                    && self.view().is_some_and(|view| !view.format.expires_ids())
                {
                    return Err(CommandError::Invalid(format!(
                        "the ledger of this node begins with block {}, so it can be a producer only \
                         from block format 4 on; the owner can raise the format with `quorate group \
                         upgrade {}`",
                        self.ledger.first(),
                        self.group()
                    )));
                }
                let encrypt_pubkey = self.config.encrypt.public().to_string();
                let announcement = Announcement { action, kind, encrypt_pubkey, memo };
                let item = announce::build(&self.config.member, self.group(), &announcement);
                let trx = self.sign(env, TrxType::Announce, &item.encode_to_vec())?;
                let trx_id = self.accept(journal, trx, out)?;
                Ok(Reply::Announced { item: Box::new(item), trx_id })
            }
            Command::ChangeConsensus {
                producers,
                start_from_epoch,
                trx_epoch_tick,
                agreement_tick_length,
                agreement_tick_count,
                contract,
            } => {
                let wish = Wish {
                    producers,
                    start_from_epoch,
                    trx_epoch_tick,
                    agreement_tick_length,
                    agreement_tick_count,
                    contract,
                };
                self.start_change(env, wish, out)
            }
        }
    }

    /// Whether each account has a share of the pool.
    pub(super) fn shares_pool(&self) -> bool {
        self.view().is_some_and(|view| view.format.has_history())
    }

    /// In how many milliseconds a sender should try again, if a backlog refuses its trxs (SHR-4).
    pub(super) fn backlog_of(&self, sender: &Sender) -> Option<u64> {
        let backlog = self.pool.backlog(self.now).max(self.ordering.flow.full_for());
        backlog.filter(|_| !(self.shares_pool() && self.pool.has_small_share(sender)))
    }

    /// Refuses content while clients send more than the group orders. It runs before anything
    /// expensive. Announcements and the owner's settings always pass: they are few, and may be what
    /// ends the overload.
    fn refuse_in_backlog(&self, kind: TrxType, sender: &Sender) -> Result<(), CommandError> {
        match self.backlog_of(sender) {
            Some(retry_ms) if matches!(kind, TrxType::Post | TrxType::MapWrite) => {
                Err(CommandError::PoolFull { retry_ms })
            }
            _ => Ok(()),
        }
    }

    /// Encrypts and signs a trx of this node's member; the result passes TRX-1.
    pub(super) fn sign(
        &self,
        env: &mut Env,
        kind: TrxType,
        payload: &[u8],
    ) -> Result<CheckedTrx, CommandError> {
        let readers = match self.ledger.chain() {
            Some(chain) if self.author.is_private(kind) => {
                executor::users::readers(&chain.documents, &chain.state)
            }
            _ => Vec::new(),
        };
        let now = env.now;
        let draft = self.author.draft_at(&mut env.rng, || self.stamp(now), kind, payload, &readers);
        Ok(self.author.sign(draft?))
    }

    /// Whether this node has the key of a trx's sender.
    pub(super) fn can_sign(&self, trx: &Trx) -> bool {
        trx.sender_pubkey == self.config.member.public().to_string()
    }

    /// Signs an own trx again, with the same id and data and a later expiry. Of two signed copies,
    /// pools keep the one with the later TimeStamp. One nanosecond more is enough, and keeps the
    /// trx in its place among those of its sender.
    pub(super) fn sign_again(&self, old: &Trx, now_ns: i64) -> CheckedTrx {
        let (stamp, expires) = (old.time_stamp.saturating_add(1), trx::expiry(now_ns));
        CheckedTrx::assume(trx::renew(&self.config.member, old, stamp, expires))
    }

    /// Accepts a trx of a client of this node: checks it by the rules against the present state,
    /// notes it in the journal, and gossips it. If this node has already accepted the trx, it
    /// accepts it again.
    pub(super) fn accept<J: Journal<Error: Display>>(
        &mut self,
        journal: &J,
        trx: CheckedTrx,
        out: &mut Out,
    ) -> Result<TrxId, CommandError> {
        self.admit_own(&trx)?;
        let id = trx.id;
        if trx.kind == TrxType::Committee {
            self.succession.sent(id);
        }
        if self.is_ordered(journal, &id)? {
            return Err(CommandError::IdTaken { is_ordered: true });
        }
        self.check_id_is_free(&trx)?;
        let is_guest = self.shares_pool() && !trx.sender.is(&self.config.member.public());
        if is_guest && !self.pool.has_room_for_guest(&trx) {
            return Err(self.pool_full());
        }
        self.count_later(&trx);
        let accepted = self.pool.accept(self.now, id, trx, out);
        accepted.map(|()| id).map_err(|_| self.pool_full())
    }

    /// [`Command::SubmitAll`]. Nothing changes before all trxs have passed.
    fn accept_all<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        trxs: Vec<CheckedTrx>,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        let (mut fresh, mut repeated, mut ids) = (Vec::new(), Vec::new(), BTreeSet::new());
        let member = self.config.member.public();
        for trx in trxs {
            let is_content = matches!(trx.kind, TrxType::Post | TrxType::MapWrite);
            if !is_content || !trx.sender.is(&member) || !ids.insert(trx.id) {
                let text =
                    "only different posts and writes of this node's member are taken together";
                return Err(CommandError::Invalid(text.to_owned()));
            }
            if self.pool.is_own(&trx.id) || self.is_ordered(journal, &trx.id)? {
                repeated.push(trx.id);
                continue;
            }
            self.refuse_in_backlog(trx.kind, &trx.sender)?;
            let trx = self.under_key_in_force(env, trx);
            self.admit_own(&trx)?;
            self.check_id_is_free(&trx)?;
            fresh.push(trx);
        }
        if !self.pool.has_room_for(&fresh) {
            return Err(self.pool_full());
        }
        for trx in fresh {
            self.pool.accept(self.now, trx.id, trx, out).expect("the pool has room for all");
        }
        Ok(Reply::AcceptedAll { repeated })
    }

    /// Checks a trx of a client by the rules against the present state.
    fn admit_own(&self, trx: &CheckedTrx) -> Result<(), CommandError> {
        let chain = self.ledger.chain().ok_or(CommandError::NotReady)?;
        let ground = Self::ground(&self.config, chain);
        self.check_key_is_current(chain, trx)?;
        let admitted = executor::admit(&ground, trx, self.time(self.now))?;
        if let executor::Payload::Consensus(_) = admitted.payload {
            let text = "CONSENSUS trxs are made by a change of the consensus";
            return Err(CommandError::Invalid(text.to_owned()));
        }
        self.admit_payload(chain, trx, &admitted)?;
        // BAT-4: the node can cut a batch of its own member apart, and so tell each caller at once.
        let is_members = trx.sender.is(&self.config.member.public());
        for part in if is_members { admitted.parts() } else { std::slice::from_ref(&*admitted) } {
            admit_writes(&ground, chain.view(), &chain.state, &part.sender, &part.payload)?;
        }
        self.check_wraps(chain, trx)?;
        if let executor::Payload::User(item) = &admitted.payload {
            executor::users::admit(&ground, item)?;
            if let Some(waits) = self.other_change_of_user(&ground, &trx.id, item) {
                return Err(UserError::Waits(waits).into());
            }
        }
        Ok(())
    }

    fn is_ordered<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        id: &TrxId,
    ) -> Result<bool, CommandError> {
        let packaged = self.ledger.packaged(journal, id, BlockId(u64::MAX));
        packaged.map_err(|error| CommandError::Stalled(error.to_string()))
    }

    /// Refuses a trx if another one with its id waits.
    fn check_id_is_free(&self, trx: &CheckedTrx) -> Result<(), CommandError> {
        match self.pool.get(&trx.id) {
            Some(known) if known.trx.digest() != trx.trx.digest() => {
                Err(CommandError::IdTaken { is_ordered: false })
            }
            _ => Ok(()),
        }
    }

    fn pool_full(&self) -> CommandError {
        CommandError::PoolFull { retry_ms: self.view().map_or(0, |view| view.interval_ms) }
    }

    /// Another own trx in the pool that approves or removes the same user. Two of them could be
    /// ordered the wrong way round, and a user whom the owner has removed would read later posts.
    fn other_change_of_user(
        &self,
        ground: &RuleContext<'_>,
        of: &TrxId,
        item: &UpdGroupUserItem,
    ) -> Option<TrxId> {
        let user = Sender::parse(&item.user_pubkey);
        let same = |id: &&TrxId| {
            let trx = self.pool.get(id).map(|checked| &checked.trx);
            let trx = trx.filter(|trx| trx.trx_type() == Some(TrxType::User));
            let payload = trx.map(|trx| executor::read_payload(ground, trx, TrxType::User));
            let Some(Ok(executor::Payload::User(other))) = payload else { return false };
            *id != of && Sender::parse(&other.user_pubkey) == user
        };
        self.pool.own().find(same).copied()
    }

    /// Orders the result of a consensus change as a CONSENSUS trx of its signer. The pool's limits
    /// do not apply, because the result has been promised.
    pub(super) fn publish(
        &mut self,
        env: &mut Env,
        id: TrxId,
        bundle: &ChangeConsensusResultBundle,
        out: &mut Out,
    ) {
        let now = self.stamp(env.now);
        let Some(chain) = self.ledger.chain() else { return };
        let known = bundle
            .req
            .as_ref()
            .is_none_or(|req| executor::known_request(&chain.state, &req.req_id));
        if known || self.pool.is_own(&id) {
            return;
        }
        let descriptor = &self.config.descriptor;
        let payload = bundle.encode_to_vec();
        // While this node lacks the key in force, the result waits under the one before (KEY-6).
        let Some((.., key)) = chain.keys.used().next_back() else { return };
        let data = trx::encrypt_payload(key, &mut env.rng, &payload);
        let expires = trx::expiry(now);
        let kind = TrxType::Consensus;
        let trx = trx::build(&self.config.member, descriptor.id, kind, data, id, now, expires);
        let trx = CheckedTrx::assume(trx);
        self.pool.judge_later(env.now, chain.head.id, Scope::System);
        self.pool.accept_promised(env.now, id, trx, out);
    }

    /// Handles a gossiped trx whose signature was checked. Only producers keep it, unless it is a GOVERN trx.
    pub(super) fn gossiped<J: Journal>(&mut self, journal: &J, trx: CheckedTrx) {
        let id = trx.id;
        self.names.wanted.iter_mut().for_each(|wanted| wanted.offer(&trx));
        if self.keeps(&trx)
            && !self.pool.has_bytes(&id, &trx.bytes)
            && !self.ledger.packaged(journal, &id, BlockId(u64::MAX)).unwrap_or(true)
        {
            self.offer(self.now, id, trx);
        }
    }
}
