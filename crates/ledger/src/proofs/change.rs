//! The proof of a consensus change, as `consensus/proof/:req_id` answers it.

use serde::{Deserialize, Deserializer};

use super::{ProofError, Trust};
use crate::chain::consensus_change::{self, Answers, ChangeResult, Contract, VerifiedChange};
use crate::encoding::format::Format;
use crate::encoding::proto::{
    ChangeConsensusReq, ChangeConsensusResp, ChangeConsensusResult, ChangeConsensusResultBundle,
};

/// Claims that the owner has requested a consensus change, and who has answered.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ChangeFile {
    req: Option<ChangeConsensusReq>,
    #[serde(deserialize_with = "list_or_null")]
    resps: Option<Vec<ChangeConsensusResp>>,
    result: String,
}

/// Quorum writes an empty list as `null`.
fn list_or_null<'de, D: Deserializer<'de>>(
    field: D,
) -> Result<Option<Vec<ChangeConsensusResp>>, D::Error> {
    Ok(Some(Option::deserialize(field)?.unwrap_or_default()))
}

/// A signed request with its signed answers.
#[derive(Clone, Debug)]
pub struct ProvedChange {
    /// The request and who has answered. No signature covers the `result`.
    pub answers: Answers,
    /// Whether the answers have the keys of the new view. Proofs that quorum has made lack them.
    pub has_key_material: bool,
}

impl ChangeFile {
    /// Verifies request and answers. They rest on the founder's key, also for a verifier with an anchor.
    pub fn check(&self, trust: &Trust) -> Result<ProvedChange, ProofError> {
        let req = self.req.clone().ok_or(ProofError::Incomplete("req"))?;
        let resps = self.resps.clone().ok_or(ProofError::Incomplete("resps"))?;
        let result: ChangeResult = (self.result.parse())
            .map_err(|_| ProofError::Incomplete("result (SUCCESS, FAILED or TIMEOUT)"))?;
        let (owner, group) = match trust.of_blocks()? {
            Some(group) => (group.owner, group.id),
            None if trust.anchor.is_some() => return Err(ProofError::NeedsSeed),
            None => (
                (req.sender_pubkey.parse())
                    .map_err(|_| ProofError::Request("SenderPubkey is no key"))?,
                req.group_id.parse().map_err(|_| ProofError::Request("GroupId is no UUID"))?,
            ),
        };
        trust.check_group(group)?;
        let format = Contract::of(&req).format.unwrap_or(Format::FIRST);
        if consensus_change::signer_in(format, &owner, Some(&req)) != owner {
            return Err(ProofError::Request(
                "the founder has not signed it, and only the ledger shows that the owners have approved it: verify \
                 the group's views or its ledger instead",
            ));
        }
        trust.check_demands(None)?;
        let has_key_material = resps.iter().any(|resp| resp.key_material.is_some());
        let bundle = ChangeConsensusResultBundle {
            result: ChangeConsensusResult::from(result) as i32,
            req: Some(req),
            epoch: 0,
            responsed_producers: resps.iter().map(|resp| resp.sender_pubkey.clone()).collect(),
            resps,
        };
        let answers = if has_key_material {
            let VerifiedChange { result, request, responders, .. } =
                consensus_change::verify_bundle(&bundle, &owner, group)?;
            Answers { result, request, responders }
        } else {
            consensus_change::verify_answers(&bundle, &owner, group)?
        };
        Ok(ProvedChange { answers, has_key_material })
    }
}
