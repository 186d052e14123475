//! The acts that give a member its next key.

use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::governance::{self, Act, Owners};
use quorate_ledger::state::State;

use super::acts::{Plan, Planner};
use crate::blocks::api::CommandError;

/// The wish to give a member its next key.
#[derive(Clone, Debug, Image)]
pub struct Replacement {
    /// The member's present key.
    pub member: MemberPublicKey,
    /// The public half of the secret key with which the new node asks to join.
    pub invitation: MemberPublicKey,
    /// The new key, if the proposer knows it already. Its approval then names it.
    pub successor: Option<MemberPublicKey>,
    /// Whether the proposer's node has no answer from the node of the present key.
    pub is_away: bool,
}

impl Replacement {
    /// Whether the replacement of a producer's key may come with a change that removes the key from the committee.
    #[must_use]
    pub fn unseats(
        member: &MemberPublicKey,
        is_away: bool,
        owners: &Owners,
        producers: usize,
    ) -> bool {
        // Only a change lets two or three producers go on if the old node stops, which a thief can do at any time. But
        // it leaves one of two producers alone, so these get it only when the old node is away already.
        let others = owners.keys().iter().filter(|key| *key != member).count();
        others >= owners.needed() && (is_away || producers > 2)
    }
}

/// Refuses an approval that names a key with which the proposal would fail.
pub(super) fn check_newcomer(
    state: &State,
    owners: &Owners,
    (key, replaces): (&MemberPublicKey, bool),
) -> Result<(), CommandError> {
    let name = governance::name_of(state, &key.address());
    let holder = name.or_else(|| (replaces && owners.contains(key)).then(|| "an owner".to_owned()));
    holder.map_or(Ok(()), |holder| {
        Err(CommandError::Invalid(format!(
            "the key {key} belongs or belonged to {holder}: specify the key that `quorate group join` shows on \
             a node with a new data directory"
        )))
    })
}

impl Planner<'_> {
    pub(super) fn replace(&self, wish: &Replacement) -> Result<Plan, CommandError> {
        let Replacement { member, invitation, successor, is_away } = *wish;
        if member == self.own.0 {
            let why = "a member cannot propose its own replacement, because the proposing node generates the new \
                group key, which the old key's holder must not learn: run this on another owner's node";
            return Err(CommandError::Impossible(Reason::NeedsNewKey, why.to_owned()));
        }
        if let Some(key) = &successor {
            check_newcomer(self.state, self.owners, (key, true))?;
        }
        let leaves = Replacement::unseats(&member, is_away, self.owners, self.view.producers.len());
        let act = Act::Replace { member: member.address(), invitation };
        Ok(Plan { needs_key: true, leaving: leaves.then_some(member), ..act.into() })
    }
}
