//! `quorate verify receipt`: checks that a transaction is in the ledger, and what it has written.

use std::borrow::Cow;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::receipt::{NoWrites, Receipt};
use quorate_ledger::sealed;
use quorate_ledger::seed::Seed;
use quorate_ledger::state::WriteSet;
use quorate_node::config::text;
use serde_json::{Value, json};

use super::contents::Contents;
use super::{
    anchor, anchored, bytes_named, bytes_of, check_label, decode, name_of, read,
    refuse_certificate, refuse_seed, shown, verified_views,
};
use crate::args::{VerifyArgs, WrittenArgs};
use crate::commands::signed;
use crate::error::{CliError, Result};
use crate::output::{self, Report};

/// Checks a receipt of any kind of group.
pub(super) fn run(
    args: &VerifyArgs,
    certificate: Option<&Path>,
    claim: &WrittenArgs,
) -> Result<Report> {
    let mut bytes = bytes_of(&args.file)?;
    // A JSON receipt may need transcoding. A COSE receipt is binary and stays unchanged.
    if let Ok(text) = text::decode(&bytes) {
        bytes = text.into_bytes();
    }
    if signed::is_receipt(&bytes) {
        refuse_seed(args)?;
        return signed::receipt(&bytes, certificate, claim);
    }
    let file = read(&args.file)?;
    refuse_certificate(certificate)?;
    let seed = args.seed.as_deref().map(anchor).transpose()?;
    check(&file, seed.as_ref(), claim)
}

/// Checks the receipt of a `poa` or `bft` group with its view chain.
pub(super) fn check(file: &Value, seed: Option<&Seed>, claim: &WrittenArgs) -> Result<Report> {
    let (genesis, views) = verified_views(file, seed)?;
    let receipt: Receipt = decode(file, "receipt")?;
    receipt.verify_among(&views).map_err(|e| CliError::failed(e.to_string()))?;
    check_label(file, "trx_id", &receipt.trx.trx_id)?;
    let header = &receipt.header;
    let result = receipt.result.as_ref().map(|proven| proven.result);
    let contents = Contents::new(file, seed)?;
    let (transaction, lines) = contents.describe(&receipt.trx, result);
    let time = output::utc(header.timestamp);
    let value = json!({
        "ok": true,
        "kind": "receipt",
        "block_time": time,
        "transaction": transaction,
        "group_id": header.group,
        "trx_id": receipt.trx.trx_id,
        "sender": receipt.trx.sender_pubkey,
        "block_id": header.id,
        "block_hash": hex::encode(header.hash().0),
        "view": header.view,
        "signatures": receipt.certificate.signatures.len(),
        "result": result,
        "anchor": shown(&genesis, seed.is_some()),
    });
    let human = format!(
        "trx {} of {} is in block {} of group {}\n{lines}\n  the block's time is {time}\n  {} of view {} signed the block\n{}",
        receipt.trx.trx_id,
        receipt.trx.sender_pubkey,
        header.id,
        header.group,
        output::count(receipt.certificate.signatures.len() as u64, "producer"),
        header.view,
        anchored(&genesis, seed.is_some()),
    );
    let cipher = contents.key();
    proves(Report::new(value, human), claim, Some(cipher), || {
        receipt.writes(cipher).map_err(no_writes)
    })
}

fn no_writes(why: NoWrites) -> CliError {
    let error = CliError::failed(why.to_string());
    match why {
        NoWrites::Failed(_) | NoWrites::NoMapWrites => error,
        NoWrites::Unreadable => error.hint("give the owner's seed with --seed"),
        NoWrites::Pending(_) => {
            error.hint("`quorate kv get MAP KEY --prove FILE` proves what the key has now")
        }
        NoWrites::NoResult => error.hint("after `quorate group upgrade` blocks record results"),
    }
}

/// If `claim` names a key, checks the transaction's write to it and adds that to the report of a valid receipt.
/// `writes` are the transaction's own, and `cipher` opens their values.
///
/// # Errors
/// If the transaction has not written the key, or has written another value.
pub fn proves(
    report: Report,
    claim: &WrittenArgs,
    cipher: Option<&SymmetricKey>,
    writes: impl FnOnce() -> Result<WriteSet>,
) -> Result<Report> {
    let (Some(map), Some(key)) = (&claim.map, &claim.key) else { return Ok(report) };
    let wanted = claim.value.as_deref().map(bytes_named).transpose()?;
    let (name, writes) = (bytes_named(key)?, writes()?);
    let Some(stored) = writes.get(map, &name) else {
        return Err(CliError::failed(format!("the transaction has not written {key} of {map}")));
    };
    let plain = stored.and_then(|stored| match cipher {
        Some(cipher) => sealed::open(cipher, None, map, &name, stored),
        None => Some(Cow::Borrowed(&stored[..])),
    });
    let plain = plain.as_deref();
    let got = match (plain, stored) {
        (Some(value), _) => format!("got the value {:?}", name_of(value)),
        (None, Some(_)) => "got an encrypted value that the group's key does not open".to_owned(),
        (None, None) => "was deleted".to_owned(),
    };
    if let Some(wanted) = wanted.filter(|wanted| plain != Some(wanted.as_slice())) {
        let wanted = name_of(&wanted);
        let message = format!("{key} of {map} {got}; the receipt does not prove {wanted:?}");
        return Err(CliError::failed(message));
    }
    let mut value = report.value;
    value["written"] = json!({
        "map": map,
        "key": key,
        "deleted": stored.is_none(),
        "unreadable": stored.is_some() && plain.is_none(),
        "value": plain.and_then(|value| std::str::from_utf8(value).ok()),
        "value_base64": plain.map(|value| STANDARD.encode(value)),
    });
    Ok(Report::new(value, format!("{}\n{key} of {map} {got}", report.human)))
}
