//! Compares trxs with the certified state, before they enter the pool and while they wait.

use std::marker::PhantomData;

use quorate_crypto::keygen::KeyGeneration;
use quorate_ledger::chain::generation::{Generation, Generations as _};
use quorate_ledger::chain::trx::{Sender, TrxType};
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{ChangeConsensusReq, UpdGroupUserItem};

use super::confirmations::is_bare_confirmation;
use super::{Mempool, Scope};
use crate::blocks::api::CommandError;
use crate::blocks::parts::keys;
use crate::blocks::parts::ledger::Chain;
use crate::blocks::parts::local::Local;
use crate::executor::access::admit_writes;
use crate::executor::authority::{self, Authority};
use crate::executor::users::UserError;
use crate::executor::{self, Admitted, CheckedTrx, Payload, Refusal, RuleContext};

/// Applies the rules as this node knows them now.
pub(crate) struct Judge<'a, G> {
    pub(super) local: &'a Local,
    /// APR-2: the consensus changes that have enough approvals in the pool.
    approved: &'a [ChangeConsensusReq],
    /// Checks the keys in the result of a consensus change.
    generation: PhantomData<G>,
}

impl<'a, G: KeyGeneration> Judge<'a, G> {
    pub(crate) const fn new(local: &'a Local, approved: &'a [ChangeConsensusReq]) -> Self {
        Self { local, approved, generation: PhantomData }
    }

    /// AUT-1: keeps a result out of the pool, unless the owners stand behind its request now and at the time `sent`.
    fn admit_signer(
        &self,
        pool: &Mempool,
        chain: &Chain,
        admitted: &Admitted,
        sent: i64,
    ) -> Result<(), Refusal> {
        if !chain.view().format.has_governance()
            || !matches!(admitted.payload, Payload::Consensus(_))
        {
            return Ok(());
        }
        let (rules, time) = (self.local.rules(chain), pool.expiry_time(self.local).max(sent));
        let is_allowed = authority::request_of(&rules, admitted).is_some_and(|request| {
            self.approved.contains(request) || Authority::of(&rules).allows(request, time)
        });
        if is_allowed { Ok(()) } else { Err(Refusal::Unapproved) }
    }

    /// Applies the rules that compare the payload of a trx with the certified state.
    fn admit_payload(
        &self,
        pool: &Mempool,
        chain: &Chain,
        trx: &CheckedTrx,
        admitted: &Admitted,
    ) -> Result<(), Refusal> {
        executor::admit_format(trx, chain.view().format)?;
        executor::admit_id(chain.view().format, &admitted.id, pool.expiry_time(self.local))?;
        // With the trx's own time all nodes judge alike, and a vote that came too late does not
        // become a call for a new election by waiting.
        let time = match admitted.payload {
            // No block takes a vote or join after the expiry, whenever its trx was made.
            Payload::Govern(_) => self.local.time().max(pool.expiry_time(self.local)),
            _ => trx.trx.time_stamp.clamp(chain.head.timestamp, self.local.time()),
        };
        self.admit_signer(pool, chain, admitted, time)?;
        let rules = self.local.rules(chain);
        executor::admit_size(&rules, chain.view(), admitted)?;
        executor::admit_payload(&rules, chain.view(), time, admitted)
    }

    /// Whether the next block could take a trx that has passed TRX-1 and is not in the ledger.
    pub(crate) fn admit(
        &self,
        pool: &Mempool,
        chain: &Chain,
        trx: &CheckedTrx,
    ) -> Result<(), Refusal> {
        let rules = self.local.rules(chain);
        let admitted = executor::admit(&rules, trx, pool.expiry_time(self.local))?;
        self.admit_payload(pool, chain, trx, &admitted)
            .or_else(|refusal| refusal.unless_recorded_in(chain.view().format))?;
        // One member signs a result for all owners. If it is wrong, no producer may propose it or wait for it.
        match &admitted.payload {
            Payload::Consensus(bundle) if chain.view().format.has_governance() => {
                executor::next_view::<G>(&rules, chain.view(), bundle, &trx.trx.trx_id).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// The own or the gossiped trxs of a scope that the rules refuse.
    pub(super) fn refused_trxs(
        &self,
        pool: &Mempool,
        scope: Scope,
        own: bool,
    ) -> Vec<(TrxId, Refusal)> {
        let Some(chain) = self.local.chain() else { return Vec::new() };
        let (rules, time) = (self.local.rules(chain), pool.expiry_time(self.local));
        // Proposals expire, and so does the approval of a change (AUT-2).
        let is_timed = |trx: &CheckedTrx| {
            matches!(trx.kind, TrxType::Govern | TrxType::Consensus)
                && chain.view().format.has_governance()
        };
        let refusal = |checked: &CheckedTrx| {
            let trx = &checked.trx;
            let is_signed_again =
                || own && self.local.can_sign(trx) && !is_bare_confirmation(self.local, checked);
            if trx.is_expired(time) && !is_signed_again() {
                return Some(Refusal::Expired);
            }
            // An upgrade ends the ids of version 8. A ledger that was cut back to before it says nothing about batches.
            if chain.view().format.takes_batches()
                && let Err(refusal) = executor::admit_format(checked, chain.view().format)
            {
                return Some(refusal);
            }
            if scope > Scope::Time
                && chain.keys.in_force() > Generation::SEED
                && let Err(refusal) = checked.open(rules.descriptor, rules.keys)
            {
                let forbidden = executor::permit(&rules, &checked.sender, checked.kind).err();
                return forbidden.or(Some(refusal));
            }
            if scope == Scope::All
                && checked.kind == TrxType::MapWrite
                && checked.items > 1
                && let Ok(admitted) = checked.open(rules.descriptor, rules.keys)
                && let Err(refusal) = executor::admit_size(&rules, chain.view(), &admitted)
            {
                return Some(refusal);
            }
            match checked.kind {
                TrxType::Committee
                | TrxType::Parallel
                | TrxType::Consensus
                | TrxType::Writers
                | TrxType::Govern
                    if scope > Scope::Time || is_timed(checked) =>
                {
                    let admitted = executor::admit(&rules, checked, i64::MIN);
                    admitted
                        .and_then(|admitted| self.admit_payload(pool, chain, checked, &admitted))
                        .or_else(|refusal| refusal.unless_recorded_in(chain.view().format))
                        .err()
                }
                // Only its payload shows whether a reader's write is a barrier.
                TrxType::MapWrite
                    if scope == Scope::All
                        && executor::gate::may_send(
                            &chain.state,
                            &checked.sender,
                            checked.kind,
                        )
                        .is_err() =>
                {
                    self.admit(pool, chain, checked)
                        .err()
                        .filter(|it| matches!(it, Refusal::Govern(..)))
                }
                kind if scope == Scope::All => {
                    executor::permit(&rules, &checked.sender, kind).err()
                }
                _ => None,
            }
        };
        let expired = |id| executor::admit_id(chain.view().format, id, time).err();
        // KEY-6 has sealed the trxs of this node's member again. Another key is ahead of a ledger that was cut back.
        let stays = |trx: &CheckedTrx, refusal: &Refusal| match refusal {
            Refusal::NoKey(_) => own,
            Refusal::OtherKey(_) => own && self.local.can_sign(&trx.trx),
            _ => false,
        };
        let refusal = |trx| refusal(trx).filter(|refusal| !stays(trx, refusal));
        pool.of_kind(own)
            .filter_map(|(id, trx)| Some((*id, expired(id).or_else(|| refusal(trx))?)))
            .collect()
    }

    /// Checks a trx of a client by the rules against the present state. `orders` tells whether this member is a
    /// producer that sends protocol messages.
    pub(crate) fn admit_own(
        &self,
        pool: &Mempool,
        trx: &CheckedTrx,
        orders: bool,
    ) -> Result<(), CommandError> {
        let chain = self.local.chain().ok_or(CommandError::NotReady)?;
        let rules = self.local.rules(chain);
        keys::check_key_is_current(chain, trx, orders)?;
        // DRP-5: this machine's clock has no say in the expiry of a confirmation.
        let is_confirmation = is_bare_confirmation(self.local, trx);
        let time = if is_confirmation { chain.head.timestamp } else { self.local.time() };
        let admitted = executor::admit(&rules, trx, time)?;
        if let executor::Payload::Consensus(_) = admitted.payload {
            let text = "CONSENSUS transactions cannot be submitted directly: only a consensus change creates them";
            return Err(CommandError::Invalid(text.to_owned()));
        }
        self.admit_payload(pool, chain, trx, &admitted)?;
        // BAT-4: the node can cut a batch of its own member apart, and so tell each caller at once.
        let is_members = trx.sender.is(&self.local.me());
        if is_members || !matches!(admitted.payload, Payload::Writes(_)) {
            admit_writes(&rules, chain.view(), &chain.state, &admitted.sender, &admitted.payload)?;
        }
        keys::check_wraps(self.local, chain, trx)?;
        if let executor::Payload::User(item) = &admitted.payload {
            executor::users::admit(&rules, item)?;
            if let Some(waits) = self.other_change_of_user(pool, &rules, &trx.id, item) {
                return Err(UserError::Waits(waits).into());
            }
        }
        Ok(())
    }

    /// Another own trx in the pool that approves or removes the same user. Two of them could be
    /// ordered the wrong way round, and a user whom the owner has removed would read later posts.
    fn other_change_of_user(
        &self,
        pool: &Mempool,
        rules: &RuleContext<'_>,
        of: &TrxId,
        item: &UpdGroupUserItem,
    ) -> Option<TrxId> {
        let user = Sender::parse(&item.user_pubkey);
        let same = |id: &&TrxId| {
            let trx = pool.get(id).map(|checked| &checked.trx);
            let trx = trx.filter(|trx| trx.trx_type() == Some(TrxType::User));
            let payload = trx.map(|trx| executor::read_payload(rules, trx, TrxType::User));
            let Some(Ok(executor::Payload::User(other))) = payload else { return false };
            *id != of && Sender::parse(&other.user_pubkey) == user
        };
        pool.own().find(same).copied()
    }
}
