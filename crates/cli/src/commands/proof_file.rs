//! Fetches and writes proof files for `kv`, `trx` and `block`.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::answers::Received;
use quorate_client::answers::error::Cause;
use quorate_client::answers::kv::{Listed, ProvedValue};
use quorate_client::answers::ledger::ServedProof;
use quorate_client::calls::ledger::{Claimed, ProofRequest};
use quorate_client::{Api, ApiError};
use quorate_ledger::proofs::anchored::{Claim, Proof};
use quorate_ledger::state::entry::Opened;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::trx::write_json;
use crate::args::ProofFlags;
use crate::error::{CliError, Result};
use crate::output::{print_note, to_json};

/// Asks for a claim with the flags of a command.
pub fn request(claim: Claimed<'_>, flags: ProofFlags) -> ProofRequest<'_> {
    let (anchor, checkpoint, min_cosignatures) = (flags.anchor, flags.cosigned, flags.demanded());
    ProofRequest {
        anchor,
        checkpoint,
        min_cosignatures,
        nonce: flags.nonce,
        ..ProofRequest::of(claim)
    }
}

/// Writes the proof of a claim. A group or a node without block format 5 gives the file of `older` instead.
pub async fn save<T: Serialize>(
    api: &Api,
    group: &str,
    (claim, flags): (Claimed<'_>, ProofFlags),
    path: &Path,
    older: impl AsyncFnOnce() -> Result<T>,
) -> Result<()> {
    write(path, &fetch(api, group, (claim, flags), older).await?)
}

/// The file that [`save`] writes.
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

/// Writes the proof of a whole map, and returns the entries in it. It does not check who has signed.
pub async fn save_map(
    api: &Api,
    group: Option<String>,
    map: &str,
    flags: ProofFlags,
    path: &Path,
) -> Result<Listed> {
    let group = group.ok_or_else(|| {
        CliError::usage("only a poa or bft group proves a whole map")
            .hint("name one with --group GROUP")
    })?;
    let served = api.prove(&group, &request(Claimed::Map(map), flags)).await?;
    let entries = entries(&served.file.proof.decode("proof")?, map).ok_or_else(|| {
        CliError::failed("the node's proof is not one of this whole map")
            .hint("ask another node with --api URL")
    })?;
    write(path, &served.json)?;
    print_note(&format!(
        "wrote {0}; check it with `quorate verify {0} --anchor ANCHOR`",
        path.display()
    ));
    Ok(Listed { entries, ..Listed::default() })
}

/// A proof of format 5 for a key, with the value in it. It does not check who has signed.
pub async fn value(
    api: &Api,
    group: Option<String>,
    (map, key): (&str, &str),
    flags: ProofFlags,
) -> Result<ProvedValue> {
    let group = group.ok_or_else(|| {
        CliError::usage("only a poa or bft group has cosignatures and signs for a nonce")
            .hint("name one with --group GROUP")
    })?;
    let served = api.prove(&group, &request(Claimed::Value(map, key.as_bytes()), flags)).await?;
    let Proof { basis, claim } = served.file.proof.decode("proof")?;
    let opened = || {
        let Claim::Values { part, .. } = &claim else { return None };
        let checked = part.check(&basis.block().state_root()?).ok()?;
        let found = checked.get(map, key.as_bytes()).ok()?;
        let version = found.map(|found| found.shown.entry.version.to_string());
        Some((found.map_or(Opened::Deleted, |found| found.opened.clone()), version))
    };
    let (opened, version) = opened().ok_or_else(|| {
        CliError::failed("the node's proof is not one of this key")
            .hint("ask another node with --api URL")
    })?;
    let value =
        if let Opened::Value(value) = &opened { Some(STANDARD.encode(value)) } else { None };
    Ok(ProvedValue {
        value,
        unreadable: matches!(opened, Opened::Closed),
        version,
        proof: served.json,
    })
}

/// A key with its value, unless the proof leaves that closed.
type Row = (Vec<u8>, Option<Vec<u8>>);

fn entries(proof: &Proof, map: &str) -> Option<Vec<Row>> {
    let Claim::Map { part, .. } = &proof.claim else { return None };
    let checked = part.check(&proof.basis.block().state_root()?).ok()?;
    let rows = checked.whole_map(map).ok()?.into_iter().map(|entry| match &entry.opened {
        Opened::Value(value) => (entry.shown.key.clone(), Some(value.to_vec())),
        Opened::Closed | Opened::Deleted => (entry.shown.key.clone(), None),
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort();
    Some(rows)
}

fn is_older(error: &ApiError) -> bool {
    matches!(error, ApiError::Refused { cause: Some(Cause::OldBlockFormat), .. })
        || error.status() == Some(404)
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
