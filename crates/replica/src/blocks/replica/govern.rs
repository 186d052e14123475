//! This member's part as an owner. [`Replica::act`] is the one place that chooses between a direct act and a proposal.

use std::fmt::Display;

use prost::Message as _;
use quorate_consensus::core::{Core, Env, Journal};
use quorate_crypto::hash::Digest;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::govern::{self, Act, Message, Owners, ProposalFile, Verdict};
use quorate_ledger::ids::TrxId;
use quorate_ledger::keyring::next_key;
use quorate_ledger::proto::{Admission, CommitteeAction, CommitteeItem};
use quorate_ledger::result::Reason;
use quorate_ledger::trx::{Sender, TrxType};
use rand_core::Rng as _;

use super::{Chain, Out, Replica};
use crate::blocks::api::{CommandError, Reply};
use crate::blocks::govern::acts::{Plan, Planner};
use crate::blocks::govern::{Intent, Manner, Request, Terms, Voice};
use crate::executor::committee::Roster;
use crate::executor::{self, Refusal};

impl<C: Core> Replica<C> {
    pub(super) fn govern<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        request: Request,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        let message = match request {
            Request::Act(intent, terms) => return self.act(env, journal, intent, &terms, out),
            Request::Vote(id, verdict) => self.vote(&id, verdict)?,
            Request::Send(message) => message,
        };
        self.governed()?;
        let trx_id = self.send_own(env, journal, TrxType::Govern, &message.to_bytes(), out)?;
        Ok(Reply::Accepted { trx_id })
    }

    pub(super) fn send_own<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        kind: TrxType,
        payload: &[u8],
        out: &mut Out,
    ) -> Result<TrxId, CommandError> {
        let trx = self.sign(env, kind, payload)?;
        self.accept(journal, trx, out)
    }

    fn owners_in(&self, chain: &Chain) -> Owners {
        govern::owners_or(&chain.state, &self.config.descriptor.owner)
    }

    /// The ledger and the owners of a group whose format has proposals.
    fn governed(&self) -> Result<(&Chain, Owners), CommandError> {
        let chain = self.ledger.chain().ok_or(CommandError::NotReady)?;
        let format = chain.view().format;
        if !format.has_history() {
            let why = format!("proposals and members need block format 5, not {format}");
            return Err(CommandError::Refused(Reason::OldFormat, why));
        }
        Ok((chain, self.owners_in(chain)))
    }

    /// Whether this member carries out an act that only the owners may do without a proposal.
    pub(super) fn acts_directly(&self, terms: &Terms) -> bool {
        let own = Sender::Key(self.config.member.public());
        terms.manner != Manner::Draft
            && self.ledger.chain().is_some_and(|chain| self.owners_in(chain).acts_alone(&own))
    }

    /// Whether a payload admits a member to the roster where the settings give that to the owners, and this member is
    /// one of several that must agree. The rules would take its trx as the vote of a producer.
    fn admits_as_owner(&self, kind: TrxType, payload: &[u8], terms: &Terms) -> bool {
        let Ok((chain, owners)) = self.governed() else { return false };
        kind == TrxType::Committee
            && CommitteeItem::decode(payload).is_ok_and(|it| it.action() == CommitteeAction::Add)
            && Roster::of(&chain.state, chain.view()).admission == Admission::Owner
            && owners.contains(&self.config.member.public())
            && !self.acts_directly(terms)
    }

    /// The rules decide whether an item needs a proposal, so that this choice cannot differ from theirs.
    fn act<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        intent: Intent,
        terms: &Terms,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        if let Intent::Item { kind, payload } = &intent
            && terms.manner != Manner::Draft
            && !self.admits_as_owner(*kind, payload, terms)
        {
            match self.send_own(env, journal, *kind, payload, out) {
                Err(CommandError::Refused(Reason::NeedsProposal, _)) => {}
                sent => return sent.map(|trx_id| Reply::Accepted { trx_id }),
            }
        }
        if let Intent::Change(wish) = intent {
            if self.acts_directly(terms) {
                return self.start_change(env, wish, out);
            }
            if terms.manner != Manner::Draft && self.governed().is_err() {
                return Err(CommandError::NotOwner);
            }
            self.may_propose(terms)?;
            let act = Act::Change(Box::new(self.request_change(env, wish)?));
            return self.propose_acts(env, journal, vec![act], terms, out);
        }
        let (chain, owners) = self.may_propose(terms)?;
        let planner = Planner {
            state: &chain.state,
            view: chain.view(),
            owners: &owners,
            own: (self.config.member.public(), self.config.encrypt.public()),
            expiry: self.expiry(terms),
        };
        let Plan { mut acts, needs_key, leaving } = planner.plan(intent)?;
        if needs_key {
            acts.push(next_key(&mut env.rng, self.group(), &chain.state, &acts));
        }
        if let Some(leaving) = leaving {
            let request = self.request_without(env, &leaving)?;
            acts.extend(request.map(|request| Act::Change(Box::new(request))));
        }
        self.propose_acts(env, journal, acts, terms, out)
    }

    fn expiry(&self, terms: &Terms) -> i64 {
        self.time(self.now).saturating_add(terms.lifetime_ns)
    }

    fn voice(&self) -> Result<(&Chain, Voice<'_>), CommandError> {
        let (chain, owners) = self.governed()?;
        Ok((
            chain,
            Voice { key: &self.config.member, group: self.group(), state: &chain.state, owners },
        ))
    }

    fn may_propose(&self, terms: &Terms) -> Result<(&Chain, Owners), CommandError> {
        let (chain, voice) = self.voice()?;
        voice.may_propose(terms).map(|()| (chain, voice.owners))
    }

    /// Proposes acts with this member's approval, or drafts them for other owners.
    pub(super) fn propose_acts<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        acts: Vec<Act>,
        terms: &Terms,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        let (chain, voice) = self.voice()?;
        let mut nonce = [0; 16];
        env.rng.fill_bytes(&mut nonce);
        let proposal = voice.draft(acts, terms, (nonce, self.time(self.now)))?;
        let expiry = proposal.expiry;
        let (ground, now) = (Self::ground(&self.config, chain), self.time(self.now));
        executor::govern::check_acts(&ground, (chain.view(), now), &proposal).map_err(
            |refusal| match refusal {
                Refusal::Govern(reason, why) => CommandError::Impossible(reason, why),
                other => other.into(),
            },
        )?;
        if terms.manner == Manner::Draft {
            return Ok(Reply::Drafted(Box::new(ProposalFile::new(proposal, &[], &chain.state))));
        }
        let id = proposal.digest();
        let payload = Message::propose(&self.config.member, proposal).to_bytes();
        let trx_id = self.send_own(env, journal, TrxType::Govern, &payload, out)?;
        Ok(Reply::Proposed { trx_id, proposal: id, expiry })
    }

    fn vote(&self, id: &Digest, verdict: Verdict) -> Result<Message, CommandError> {
        let (chain, voice) = self.voice()?;
        let known = self.waiting_proposals(chain).remove(id);
        voice.vote((id, known.or_else(|| govern::proposal(&chain.state, id))), verdict)
    }
}
