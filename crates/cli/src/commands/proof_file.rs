//! Fetches proof files for `kv`, `trx` and `block`.

use quorate_client::Api;
use quorate_client::calls::ledger::{Claimed, ProofRequest};
use serde_json::Value;

use crate::args::ProofFlags;
use crate::error::Result;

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

/// The proof of a claim, not verified.
pub async fn fetch(api: &Api, group: &str, claim: Claimed<'_>, flags: ProofFlags) -> Result<Value> {
    Ok(api.prove(group, &request(claim, flags)).await?.json)
}
