//! `quorate verify value`: what a key has after a block, or what a transaction of a `cft` group has written to it.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::proofs::{Content, ProvedValue, ProvedWrite, ValueFile, WriteFile};
use quorate_ledger::value_proof::ValueProof;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::receipt::entry_report;
use super::{
    anchored, by_certificate, by_seed, bytes_named, in_block, name_of, producers, read, shown,
    typed,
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
    if !file["receipt"].is_object() {
        let trust = by_seed(args, certificate)?;
        return of_state(&typed::<ValueFile>(file)?.check(&trust)?, expected);
    }
    let missing = CliError::usage("a value of a cft group is checked by the service certificate").hint(
        "give it with --service-cert FILE; `quorate kv get MAP KEY --prove FILE --service-cert FILE` writes it",
    );
    let trust = by_certificate(args, certificate, missing)?;
    of_write(&typed::<WriteFile>(file)?.check(&trust)?, expected)
}

fn of_state(proved: &ProvedValue, expected: &WrittenArgs) -> Result<Report> {
    let ProvedValue { views, proof: ValueProof { header, certificate, map, key, .. }, content } =
        proved;
    let has = match content {
        Content::Plain(value) => format!("has the value {:?}", name_of(value)),
        Content::Unreadable => {
            "has an encrypted value that the group's key does not open".to_owned()
        }
        Content::Absent => "has no value".to_owned(),
    };
    let time = OffsetDateTime::from_unix_timestamp_nanos(header.timestamp.into()).ok();
    let time = time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default();
    let value = json!({
        "unreadable": *content == Content::Unreadable,
        "time": time,
        "anchor": shown(views),
    });
    let human = format!(
        "after block {} of group {}, made at {time}\n  \
         the proof says nothing about later blocks\n  \
         {} of {} producers of view {} signed the block\n{}",
        header.id,
        header.group,
        certificate.signatures.len(),
        producers(views, header),
        header.view,
        anchored(views),
    );
    report(
        (map, key, content),
        &has,
        expected,
        Report::new(in_block(header, certificate, value), human),
    )
}

fn of_write(proved: &ProvedWrite, expected: &WrittenArgs) -> Result<Report> {
    let ProvedWrite { entry, map, key, content } = proved;
    let mut basis = entry_report(entry);
    basis.value["proves_latest"] = json!(false);
    basis
        .human
        .insert_str(0, "the proof does not show that this is the latest write to the key\n  ");
    report((map, key, content), &got(content), expected, basis)
}

/// Says what a write has done to its key.
pub(super) fn got(content: &Content) -> String {
    match content {
        Content::Plain(value) => format!("got the value {:?}", name_of(value)),
        Content::Unreadable => {
            "got an encrypted value that the group's key does not open".to_owned()
        }
        Content::Absent => "was deleted".to_owned(),
    }
}

/// Adds the fields that show a value to a JSON object.
pub(super) fn show(content: &Content, object: &mut Value) {
    object["value"] = json!(content.plain().and_then(|value| std::str::from_utf8(value).ok()));
    object["value_base64"] = json!(content.plain().map(|value| STANDARD.encode(value)));
}

/// Puts a proved key and value before the report of their block or transaction, if they are the `expected` ones.
fn report(
    (map, key, content): (&str, &[u8], &Content),
    has: &str,
    expected: &WrittenArgs,
    basis: Report,
) -> Result<Report> {
    // The quotes escape line breaks, so a key cannot add lines to the report.
    let says = format!("key {:?} of map {map:?} {has}", name_of(key));
    let bytes = |text: &Option<String>| text.as_deref().map(bytes_named).transpose();
    if expected.map.as_ref().is_some_and(|wanted| wanted != map)
        || bytes(&expected.key)?.is_some_and(|wanted| wanted != key)
        || bytes(&expected.value)?.is_some_and(|wanted| content.plain() != Some(wanted.as_slice()))
    {
        return Err(CliError::failed(format!("the file proves something else: {says}")));
    }
    let mut value = basis.value;
    value["kind"] = json!("value");
    value["map"] = json!(map);
    value["key"] = json!(std::str::from_utf8(key).ok());
    value["key_base64"] = json!(STANDARD.encode(key));
    value["present"] = json!(*content != Content::Absent);
    show(content, &mut value);
    Ok(Report::new(value, format!("{says}\n  {}", basis.human)))
}
