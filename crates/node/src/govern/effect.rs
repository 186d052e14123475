//! What is missing of the effect of a proposal that the ledger has as done. Some acts only allow or begin something.

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::consensus_change::ChangeResult;
use quorate_ledger::encoding::proto::ChangeConsensusReq;
use quorate_ledger::governance::{self, Act, Proposal, Role, keys, quoted};
use quorate_replica::executor::{self, committee::Roster};

use super::Governance;
use crate::clock::now_ns;

/// A missing part of an effect, in words.
pub(super) enum Missing {
    /// It can still come.
    Waits(String),
    /// It will not come.
    Lost(String),
    /// It will not come, and the proposal does nothing else.
    All(String),
}

/// Whether a proposal removes or replaces this key, or gives it a role other than partner.
pub(super) fn ousts(proposal: &Proposal, key: &MemberPublicKey) -> bool {
    proposal.acts.iter().any(|act| match act {
        Act::Remove(address) | Act::Replace { member: address, .. } => *address == key.address(),
        Act::Admit(member) => member.key == *key && member.role != Role::Partner,
        _ => false,
    })
}

impl Governance {
    pub(super) fn missing_effect(&self, proposal: &Proposal) -> Option<Missing> {
        if let [Act::Change(request)] = &proposal.acts[..] {
            return self.missing_change(request);
        }
        self.missing_exit(proposal)
            .or_else(|| self.missing_key(proposal))
            .or_else(|| self.missing_seat(proposal))
            .or_else(|| self.missing_invitation(proposal))
    }

    /// The roster of the view in force; `None` in a `cft` group, and before the first documents.
    pub(crate) fn roster(&self) -> Option<Roster> {
        self.trial.as_ref().map(|trial| Roster::of(&self.state, &trial.view))
    }

    /// The names of these members in quotes, or else their keys.
    pub(crate) fn listed(&self, keys: &[MemberPublicKey]) -> String {
        let names = governance::Names::State(&self.state);
        Vec::from_iter(keys.iter().map(|key| names.key(key))).join(", ")
    }

    fn missing_change(&self, request: &ChangeConsensusReq) -> Option<Missing> {
        let result = executor::proof(&self.state, request.nonce).map(|proof| proof.bundle);
        let result =
            result.filter(|it| it.req.as_ref().is_some_and(|own| own.req_id == request.req_id));
        let is_approved = governance::approved_change(&self.state)
            .is_some_and(|approved| approved.request == *request && now_ns() <= approved.expiry);
        Some(match result {
            Some(result) if result.is_success() => return None,
            Some(result) => Missing::All(format!(
                "its consensus change ended with {}",
                ChangeResult::from(result.result())
            )),
            None if is_approved => Missing::Waits(
                "its consensus change has no result yet, and needs the nodes of its proposer and of all listed \
                 producers"
                    .to_owned(),
            ),
            None => Missing::All(
                "its consensus change has not run within a day, or was superseded by a later change or a change of \
                 owners".to_owned(),
            ),
        })
    }

    /// The producers that still order although the proposal has barred them.
    pub(super) fn lingering(&self, proposal: &Proposal) -> Vec<MemberPublicKey> {
        self.barred_producers().filter(|key| ousts(proposal, key)).copied().collect()
    }

    fn missing_exit(&self, proposal: &Proposal) -> Option<Missing> {
        let lingering = Some(self.lingering(proposal)).filter(|keys| !keys.is_empty())?;
        let orders = format!("{} still orders blocks", self.listed(&lingering));
        let is_elected = self.roster().is_some_and(|roster| roster.elected.is_some());
        Some(match proposal.change().and_then(|request| self.missing_change(request)) {
            Some(Missing::All(why)) if !is_elected => {
                Missing::Lost(format!("{orders}, because {why}"))
            }
            _ => Missing::Waits(format!(
                "{orders}, until the nodes of all next producers have answered"
            )),
        })
    }

    fn missing_key(&self, proposal: &Proposal) -> Option<Missing> {
        let in_force = governance::generation(&self.state);
        let waits =
            |act: &Act| matches!(act, Act::NewKey { generation, .. } if *generation > in_force);
        proposal.acts.iter().any(waits).then(|| {
            let awaited = self.listed(&keys::awaited(&self.state, &self.producers));
            Missing::Waits(format!(
                "its group key is not in force yet, and is waiting for {awaited}"
            ))
        })
    }

    fn missing_seat(&self, proposal: &Proposal) -> Option<Missing> {
        let promoted = proposal.acts.iter().filter_map(|act| match act {
            Act::Admit(member) if member.role == Role::Partner => Some(member.key),
            _ => None,
        });
        let mut unseated = Vec::from_iter(promoted.filter(|key| !self.producers.contains(key)));
        if unseated.is_empty() {
            return None;
        }
        let elected = self.roster()?.elected?.committee;
        unseated.retain(|key| elected.contains(key));
        let text = format!("{} is elected, and does not order blocks yet", self.listed(&unseated));
        (!unseated.is_empty()).then_some(Missing::Waits(text))
    }

    fn missing_invitation(&self, proposal: &Proposal) -> Option<Missing> {
        let (key, invitation) = proposal.invitations().next_back()?;
        let name = invitation.name.as_str();
        let is_gone = governance::invitation(&self.state, key).is_none()
            && governance::member_by_name(&self.state, name).is_none();
        is_gone
            .then(|| Missing::Lost(format!("the invitation for {} expired unused", quoted(name))))
    }
}
