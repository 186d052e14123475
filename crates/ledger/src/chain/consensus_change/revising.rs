//! How a consensus change raises the revision of a group.
//!
//! Release 0.4.0 orders a request that names a revision like any other, and writes no row for it. So the revision rises
//! only if no node of that release has to certify the change's block or a later one.

use quorate_crypto::member::MemberPublicKey;

use super::{ChangeError, Contract};
use crate::encoding::format::Format;
use crate::encoding::proto::{ChangeConsensusResp, ChangeConsensusResultBundle};
use crate::encoding::revision::Revision;

impl Contract {
    /// The revision for which the request asks. It asks for none unless it names a format that has revisions.
    #[must_use]
    pub fn asked_revision(self) -> Revision {
        let has_revisions = self.format.is_some_and(Format::has_governance);
        self.revision.filter(|_| has_revisions).unwrap_or(Revision::FIRST)
    }
}

impl ChangeConsensusResultBundle {
    /// The revision for which the request asks.
    #[must_use]
    pub fn asked_revision(&self) -> Revision {
        self.req.as_ref().map_or(Revision::FIRST, |req| Contract::of(req).asked_revision())
    }

    /// The key texts of the participants whose responses do not say that they know this revision.
    pub fn lacking(&self, revision: Revision) -> impl Iterator<Item = &String> {
        let lacks = move |resp: &&ChangeConsensusResp| {
            resp.resp_id.parse().map_or(Revision::FIRST, |id| Revision::known_by(&id)) < revision
        };
        self.resps.iter().filter(lacks).map(|resp| &resp.sender_pubkey)
    }

    /// Checks that all who have answered know a revision.
    ///
    /// # Errors
    /// [`ChangeError::Revision`] names the first that does not.
    pub fn require_revision(&self, revision: Revision) -> Result<(), ChangeError> {
        let lacking = self.lacking(revision).next().cloned();
        lacking.map_or(Ok(()), |member| Err(ChangeError::Revision { member, revision }))
    }

    /// The group's revision after this SUCCESS, whose signatures the caller has checked. `ending` has the producers of
    /// the view that orders it.
    ///
    /// # Errors
    /// Why the group keeps the revision `in_force`, although the request asks for a later one.
    pub fn revision_after(
        &self,
        in_force: Revision,
        mut ending: impl Iterator<Item = MemberPublicKey>,
    ) -> Result<Revision, ChangeError> {
        let asked = self.asked_revision();
        let Some(req) = self.req.as_ref().filter(|_| asked > in_force) else { return Ok(in_force) };
        self.require_revision(asked)?;
        // They certify the block with the new row, and only their responses show that they will write it.
        match ending.find(|member| !req.producer_pubkey_list.contains(&member.to_string())) {
            Some(member) => Err(ChangeError::Unlisted(member)),
            None => Ok(asked),
        }
    }
}
