//! `quorate verify value`: checks that a key has a value, or has none, after a block.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::sealed;
use quorate_ledger::seed::Seed;
use quorate_ledger::value_proof::ValueProof;
use quorate_ledger::view::ViewChain;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::{
    anchor, anchored, bytes_named, decode, name_of, read, refuse_certificate, shown, verified_views,
};
use crate::args::{VerifyArgs, WrittenArgs};
use crate::error::{CliError, Result};
use crate::output::Report;

/// Checks the file, and compares what it proves with `expected`.
pub(super) fn run(
    args: &VerifyArgs,
    certificate: Option<&Path>,
    expected: &WrittenArgs,
) -> Result<Report> {
    let file = read(&args.file)?;
    if file.get("receipt").is_some_and(Value::is_object) {
        super::refuse_seed(args)?;
        return super::write::check(&file, certificate, expected);
    }
    refuse_certificate(certificate)?;
    let seed = args.seed.as_deref().map(anchor).transpose()?;
    check(&file, seed.as_ref(), expected)
}

/// Checks a file of `kv get --prove` from a `poa` or `bft` group.
///
/// # Errors
/// If the proof or the view chain is invalid, or the file proves something else than `expected`.
pub fn check(file: &Value, seed: Option<&Seed>, expected: &WrittenArgs) -> Result<Report> {
    let proof: ValueProof = decode(file, "proof")?;
    let (genesis, views) = verified_views(file, seed)?;
    proof
        .verify_among(&views)
        .map_err(|e| CliError::failed(format!("the proof does not hold: {e}")))?;
    let cipher = match seed {
        Some(seed) => seed.group.cipher_key.clone(),
        None => decode::<ViewChain>(file, "views")?.cipher_key,
    };
    let ValueProof { header, certificate, map, key, .. } = &proof;
    let plain = proof.value().and_then(|stored| sealed::open(&cipher, None, map, key, stored));
    let (present, plain) = (proof.value().is_some(), plain.as_deref());
    let has = match plain {
        Some(value) => format!("has the value {:?}", name_of(value)),
        None if present => "has an encrypted value that the group's key does not open".to_owned(),
        None => "has no value".to_owned(),
    };
    // The quotes escape line breaks, so a key cannot add lines to the report.
    let says = format!("key {:?} of map {map:?} {has}", name_of(key));
    let bytes = |text: &Option<String>| text.as_deref().map(bytes_named).transpose();
    if expected.map.as_ref().is_some_and(|wanted| wanted != map)
        || bytes(&expected.key)?.is_some_and(|wanted| wanted != *key)
        || bytes(&expected.value)?.is_some_and(|wanted| plain != Some(wanted.as_slice()))
    {
        return Err(CliError::failed(format!("the file proves something else: {says}")));
    }
    let time = OffsetDateTime::from_unix_timestamp_nanos(header.timestamp.into()).ok();
    let time = time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default();
    let value = json!({
        "ok": true,
        "kind": "value",
        "group_id": header.group,
        "map": map,
        "key": std::str::from_utf8(key).ok(),
        "key_base64": STANDARD.encode(key),
        "present": present,
        "unreadable": present && plain.is_none(),
        "value": plain.and_then(|value| std::str::from_utf8(value).ok()),
        "value_base64": plain.map(|value| STANDARD.encode(value)),
        "block_id": header.id,
        "block_hash": header.hash(),
        "time": time,
        "view": header.view,
        "signatures": certificate.signatures.len(),
        "anchor": shown(&genesis, seed.is_some()),
    });
    let view = views.iter().find(|view| view.number == header.view);
    let human = format!(
        "{says}\n  after block {} of group {}, made at {time}\n  \
         the proof says nothing about later blocks\n  \
         {} of {} producers of view {} signed the block\n{}",
        header.id,
        header.group,
        certificate.signatures.len(),
        view.map_or(0, |view| view.producers.len()),
        header.view,
        anchored(&genesis, seed.is_some()),
    );
    Ok(Report::new(value, human))
}
