//! Fetches and writes proof files for `kv`, `trx` and `block`.

use std::path::Path;

use quorate_client::answers::Received;
use quorate_client::answers::error::Cause;
use quorate_client::answers::ledger::ServedProof;
use quorate_client::calls::ledger::{Claimed, ProofRequest};
use quorate_client::{Api, ApiError};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::trx::write_json;
use crate::args::ProofFlags;
use crate::error::Result;
use crate::output::{print_note, to_json};

/// Asks for a claim with the flags of a command, and for the names that the reader of a file needs.
pub fn request(claim: Claimed<'_>, flags: ProofFlags) -> ProofRequest<'_> {
    let (anchor, checkpoint, min_cosignatures) = (flags.anchor, flags.cosigned, flags.demanded());
    ProofRequest {
        anchor,
        checkpoint,
        min_cosignatures,
        nonce: flags.nonce,
        parties: true,
        ..ProofRequest::of(claim)
    }
}

/// The proof of a claim, not verified. A group without block format 5 gives the file of `older` instead.
pub async fn fetch<T: Serialize>(
    api: &Api,
    group: &str,
    (claim, flags): (Claimed<'_>, ProofFlags),
    older: impl AsyncFnOnce() -> Result<T>,
) -> Result<Value> {
    Ok(match api.prove(group, &request(claim, flags)).await {
        Ok(Received::<ServedProof> { json, .. }) => json,
        Err(error) if is_older(&error) && !flags.cosigned && flags.nonce.is_none() => {
            to_json(&older().await?)
        }
        Err(error) => return Err(error.into()),
    })
}

const fn is_older(error: &ApiError) -> bool {
    matches!(error, ApiError::Refused { cause: Some(Cause::OldBlockFormat), .. })
}

/// What the files of block formats 1 to 4 have in common. The view chain contains the group's key.
#[derive(Deserialize)]
struct WithViews<'a> {
    group_id: Option<&'a str>,
    #[serde(rename = "views")]
    _views: &'a str,
}

/// Writes a proof, and warns if it contains the group's key.
pub fn write(path: &Path, file: &Value) -> Result<()> {
    write_json(path, file)?;
    if let Ok(WithViews { group_id, .. }) = WithViews::deserialize(file) {
        print_note(&format!(
            "warning: {} contains the group's key, so whoever gets it can join the group, read and write. After \
             `quorate group upgrade {}` on the owner's node, proofs disclose only what they prove",
            path.display(),
            group_id.unwrap_or("GROUP")
        ));
    }
    Ok(())
}

/// Whether a proof contains the group's key.
pub fn has_key(file: &Value) -> bool {
    WithViews::deserialize(file).is_ok()
}
