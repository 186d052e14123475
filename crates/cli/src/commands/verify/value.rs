//! `quorate verify value`: what keys have after a block, or what was written to them.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::At;
use quorate_client::at::format_time;
use quorate_ledger::proofs::proof::{Facts, KeyFact};
use quorate_ledger::proofs::{Content, ProvedValue, ProvedWrite, ValueFile, WriteFile};
use quorate_ledger::state::entry::Version;
use serde_json::{Value, json};

use super::footing::Footing;
use super::receipt::entry_report;
use super::{bytes_named, claim_of, name_of, other_claim, past, read, trust, typed};
use crate::args::{VerifyArgs, WrittenArgs};
use crate::error::{CliError, Result};
use crate::output::{Report, count};

/// Checks the file, and compares what it proves with `expected`.
pub(super) fn run(
    args: &VerifyArgs,
    certificate: Option<&Path>,
    (expected, at): (&WrittenArgs, Option<At>),
) -> Result<Report> {
    let file = read(&args.file)?;
    if file["receipt"].is_object() {
        if at.is_some() {
            return Err(CliError::failed(
                "the file proves one write of a cft group, and not what a key had at some point",
            ));
        }
        let trust = trust::of_service(args, certificate, "quorate kv get MAP KEY --prove FILE")?;
        return of_service(typed::<WriteFile>(file)?.check(&trust)?, expected);
    }
    let trust = trust::of_blocks(args, certificate)?;
    if let Some(proved) = claim_of(&file, &trust)? {
        let mut footing = Footing::of_claim(&trust, &proved);
        if let Facts::Past(past) = &proved.facts {
            footing.block = &past.at;
        }
        return of_block(&footing, &proved.facts, (expected, at));
    }
    let ProvedValue { views, proof, content, standing } =
        typed::<ValueFile>(file)?.check(&trust)?;
    let footing = Footing::of_views(&views, (&proof.header, &proof.certificate), &standing);
    let facts = Facts::Values(vec![KeyFact::unversioned(&proof.map, &proof.key, content)]);
    of_block(&footing, &facts, (expected, at))
}

fn of_block(
    footing: &Footing<'_>,
    facts: &Facts,
    (expected, at): (&WrittenArgs, Option<At>),
) -> Result<Report> {
    at.map_or(Ok(()), |at| past::require_at(at, facts, footing.block))?;
    let (says, place, limit): (Verb, _, _) = match facts {
        Facts::Values(_) | Facts::Map { .. } | Facts::Past(_) => {
            (has, "after", "the proof says nothing about later blocks")
        }
        Facts::Write { .. } | Facts::Written(_) => (got, "in", NOT_LATEST),
        Facts::History(page) => return past::history(footing, page, expected),
        Facts::Item(_) | Facts::Block => return Err(other_claim(facts)),
    };
    let whole = match facts {
        Facts::Map { map, .. } => Some(map.as_str()),
        Facts::Past(past) if past.is_whole => Some(past.map.as_str()),
        _ => None,
    };
    let Report { mut value, mut human, .. } = keys(facts.keys(), whole, says, expected)?;
    let block = footing.block;
    value["time"] = json!(format_time(block.timestamp));
    human += &format!("\n  {place} block {} of group {}", block.id, block.group);
    if let Facts::Write { replaced, item, .. } = facts {
        let replaced = (*replaced != Version::NONE).then(|| replaced.to_string());
        human += &format!(
            "\n  by trx {item}, in place of version {}",
            replaced.as_deref().unwrap_or("none")
        );
        (value["trx_id"], value["replaced"]) = (json!(item), json!(replaced));
    }
    if let Facts::Past(past) = facts {
        let until = past.until.map(format_time);
        human.extend(until.iter().map(|until| format!("\n  and until the next block, of {until}")));
        value["until"] = json!(until);
    }
    if limit == NOT_LATEST {
        value["proves_latest"] = json!(false);
    }
    Ok(footing.finish(Report::new(value, format!("{human}\n  {limit}"))))
}

const NOT_LATEST: &str = "the proof does not show that this is the latest write to the key";

fn of_service(proved: ProvedWrite, expected: &WrittenArgs) -> Result<Report> {
    let ProvedWrite { entry, map, key, content } = proved;
    let written = keys(&[KeyFact::unversioned(&map, &key, content)], None, got, expected)?;
    let Report { mut value, human, .. } = entry_report(&entry);
    written
        .value
        .as_object()
        .into_iter()
        .flatten()
        .for_each(|(name, field)| value[name] = field.clone());
    value["proves_latest"] = json!(false);
    Ok(Report::new(value, format!("{}\n  {NOT_LATEST}\n  {human}", written.human)))
}

/// Words for a content, whose subject is its key.
type Verb = fn(&Content) -> String;

const CLOSED: &str = "an encrypted value that neither the file nor the group's key opens";

fn has(content: &Content) -> String {
    match content {
        Content::Plain(value) => format!("has the value {:?}", name_of(value)),
        Content::Unreadable => format!("has {CLOSED}"),
        Content::Absent => "has no value".to_owned(),
    }
}

/// Says what a write has done to its key.
pub(super) fn got(content: &Content) -> String {
    match content {
        Content::Plain(value) => format!("got the value {:?}", name_of(value)),
        Content::Unreadable => format!("got {CLOSED}"),
        Content::Absent => "was deleted".to_owned(),
    }
}

/// Adds the fields that show a value to a JSON object.
pub(in crate::commands) fn show(content: &Content, object: &mut Value) {
    object["value"] = json!(content.plain().and_then(|value| std::str::from_utf8(value).ok()));
    object["value_base64"] = json!(content.plain().map(|value| STANDARD.encode(value)));
}

/// The quotes escape line breaks, so a key cannot add lines to the report.
fn sentence(fact: &KeyFact, says: Verb) -> String {
    format!("key {:?} of map {:?} {}", name_of(&fact.key), fact.map, says(&fact.content))
}

fn fields(fact: &KeyFact) -> Value {
    let mut value = json!({
        "map": fact.map,
        "key": std::str::from_utf8(&fact.key).ok(),
        "key_base64": STANDARD.encode(&fact.key),
        "present": fact.content != Content::Absent,
        "unreadable": fact.content == Content::Unreadable,
        "version": fact.version.map(|version| version.to_string()),
    });
    show(&fact.content, &mut value);
    value
}

/// Reports the key that `expected` names, or else all. `whole` is the map of which these are all keys.
fn keys(
    all: &[KeyFact],
    whole: Option<&str>,
    says: Verb,
    expected: &WrittenArgs,
) -> Result<Report> {
    let number = count(all.len() as u64, "key");
    let headline = match (all, whole) {
        (_, Some(map)) => format!("map {map:?} has exactly {number}"),
        ([only], None) => sentence(only, says),
        (_, None) => format!("the file shows {number}"),
    };
    let other = |what: &str| CliError::failed(format!("the file proves something else: {what}"));
    let bytes = |text: &Option<String>| text.as_deref().map(bytes_named).transpose();
    let one = match (expected.map.as_deref(), bytes(&expected.key)?, all) {
        (Some(map), Some(key), _) => {
            let absent =
                || (whole == Some(map)).then(|| KeyFact::unversioned(map, &key, Content::Absent));
            let found = all.iter().find(|fact| fact.map == map && fact.key == key).cloned();
            Some(found.or_else(absent).ok_or_else(|| other(&headline))?)
        }
        (Some(map), None, _) if whole != Some(map) => {
            return Err(
                other(&headline).hint("--map without --key demands the proof of a whole map")
            );
        }
        (_, _, [only]) if whole.is_none() => Some(only.clone()),
        _ => None,
    };
    let Some(fact) = one else {
        let lines =
            String::from_iter(all.iter().map(|fact| format!("\n  {}", sentence(fact, says))));
        let value = json!({ "kind": "values", "whole_map": whole, "entries": Value::from_iter(all.iter().map(fields)) });
        return Ok(Report::new(value, headline + &lines));
    };
    if bytes(&expected.value)?.is_some_and(|wanted| fact.content.plain() != Some(wanted.as_slice()))
    {
        return Err(other(&sentence(&fact, says)));
    }
    let mut value = fields(&fact);
    value["kind"] = json!("value");
    Ok(Report::new(value, sentence(&fact, says)))
}
