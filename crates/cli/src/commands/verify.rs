//! `quorate verify`: reads files, has [`quorate_ledger::proofs`] check them, and prints the facts.
//!
//! A report has only what a signature covers. Its list `unproved` names the fields for which that does not hold.

mod contents;
mod fork;
mod history;
mod receipt;
#[cfg(test)]
mod tests;
mod value;

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pem::{EncodeConfig, LineEnding};
use quorate_ledger::block::BlockHeader;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::change::Answers;
use quorate_ledger::proofs::{
    BlockFile, CftFinalFile, ChangeFile, FinalFile, FinalHeight, ProvedBlock, ProvedChange, Trust,
    VerifiedViews, ViewsFile,
};
use quorate_ledger::view::View;
use quorate_node::config::text;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::contents::Contents;
use super::{cft_ledger, seed};
use crate::args::{VerifyArgs, VerifyCommand};
use crate::error::{CliError, Result};
use crate::output::{self, Report};

/// Maximum size of an input file, in bytes; ample for a view chain of thousands of changes.
const MAX_FILE: u64 = 256 * 1024 * 1024;

/// Runs the command.
pub async fn run(command: VerifyCommand) -> Result<Report> {
    match command {
        VerifyCommand::Block(args) => block(&by_seed(&args, None)?, read(&args.file)?),
        VerifyCommand::Proof(args) => proof(&by_seed(&args, None)?, read(&args.file)?),
        VerifyCommand::Chain(args) => chain(&by_seed(&args, None)?, read(&args.file)?),
        VerifyCommand::Receipt { args, service_cert, written } => {
            receipt::run(&args, service_cert.as_deref(), &written)
        }
        VerifyCommand::Value { args, service_cert, written } => {
            value::run(&args, service_cert.as_deref(), &written)
        }
        VerifyCommand::History(args) => history::run(&args).await,
        VerifyCommand::Fork { file, seed, service_cert } => {
            fork::run(&file, seed::trust(&seed)?, service_cert.as_deref())
        }
        VerifyCommand::State { file, seed } => {
            super::checkpoint::verify(&file, &seed::anchor(&seed)?)
        }
        VerifyCommand::Final { args, service_cert } => settled(&args, service_cert.as_deref()),
        VerifyCommand::Ledger { dirs, seed, service_cert } => {
            let group = seed.as_deref().map(seed::anchor).transpose()?.map(|seed| seed.group);
            let service = service_cert.as_deref().map(certificate_of).transpose()?;
            cft_ledger::ledger(&dirs, &Trust { group, service, ..Trust::NOTHING })
        }
    }
}

/// What the flags trust for a file of a `poa` or `bft` group.
fn by_seed(args: &VerifyArgs, certificate: Option<&Path>) -> Result<Trust> {
    refuse_certificate(certificate)?;
    args.seed.as_deref().map_or(Ok(Trust::NOTHING), seed::trust)
}

/// What the flags trust for a file of a `cft` group, which has nothing that leads to a seed.
/// `missing` is the error if they name no certificate.
fn by_certificate(
    args: &VerifyArgs,
    certificate: Option<&Path>,
    missing: CliError,
) -> Result<Trust> {
    if args.seed.is_some() {
        return Err(CliError::usage("--seed does not apply: the file is of a cft group").hint(
            "check it with --service-cert FILE alone; `quorate tx receipt ID --service-cert FILE` writes the certificate",
        ));
    }
    Ok(Trust::service(certificate_of(certificate.ok_or(missing)?)?))
}

/// Refuses a service certificate for a `poa` or `bft` group.
fn refuse_certificate(certificate: Option<&Path>) -> Result<()> {
    let Some(path) = certificate else { return Ok(()) };
    let message =
        format!("the service certificate {} does not apply: this is no cft group", path.display());
    Err(CliError::usage(message).hint("a poa or bft group is checked with its seed alone"))
}

fn bytes_of(path: &Path) -> Result<Vec<u8>> {
    let length = std::fs::metadata(path).map_err(|e| CliError::file("read", path, &e))?.len();
    if length > MAX_FILE {
        return Err(CliError::usage(format!("{} is larger than 256 MiB", path.display())));
    }
    std::fs::read(path).map_err(|e| CliError::file("read", path, &e))
}

/// Reads a certificate and normalises its PEM to the form in proofs. It drops surrounding text and
/// restores the line ends, which mail programs and editors change.
fn certificate_of(path: &Path) -> Result<String> {
    let wrong = |what: &str| {
        CliError::usage(format!("{} {what}", path.display())).hint(
            "give the service's certificate alone, in PEM: `quorate tx receipt ID --service-cert FILE` \
             writes it",
        )
    };
    let text = text::read(path).map_err(|e| CliError::file("read", path, &e))?;
    let blocks = pem::parse_many(&text).map_err(|e| wrong(&format!("is damaged: {e}")))?;
    let mut certificates = blocks.iter().filter(|block| block.tag() == "CERTIFICATE");
    match (certificates.next(), certificates.next()) {
        (Some(one), None) => {
            let form = EncodeConfig::new().set_line_ending(LineEnding::LF);
            Ok(pem::encode_config(one, form))
        }
        (None, _) => Err(wrong("has no certificate in PEM")),
        _ => Err(wrong("has several certificates")),
    }
}

fn read(path: &Path) -> Result<Value> {
    let text = text::decode(&bytes_of(path)?).map_err(|e| CliError::file("read", path, &e))?;
    serde_json::from_str(&text).map_err(|e| {
        CliError::usage(format!("{} is not JSON: {e}", path.display())).hint(
            "write it with `block get --bundle`, `trx get --receipt`, `kv get --prove` or `consensus proof --out`",
        )
    })
}

/// Reads JSON as a file of one kind.
pub fn typed<T: DeserializeOwned>(file: Value) -> Result<T> {
    serde_json::from_value(file).map_err(|e| CliError::usage(format!("the file is no proof: {e}")))
}

/// The prefix that marks binary data in arguments and output.
const BASE64: &str = "base64:";

/// The bytes that an option names: a text, or `base64:...`.
fn bytes_named(text: &str) -> Result<Vec<u8>> {
    let Some(encoded) = text.strip_prefix(BASE64) else { return Ok(text.as_bytes().to_vec()) };
    STANDARD.decode(encoded).map_err(|error| {
        CliError::usage(format!("{text} is not base64: {error}"))
            .hint("a text that itself begins with `base64:` must be given in base64, too")
    })
}

/// The inverse of [`bytes_named`].
fn name_of(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.starts_with(BASE64) => text.to_owned(),
        _ => format!("{BASE64}{}", STANDARD.encode(bytes)),
    }
}

fn block(trust: &Trust, file: Value) -> Result<Report> {
    let ProvedBlock { views, block, certificate } = typed::<BlockFile>(file)?.check(trust)?;
    let header = &block.header;
    let (number, producers) = (header.view, producers(&views, header));
    let (contents, time) = (Contents(&views), output::utc(header.timestamp));
    let described = block.trxs.iter().enumerate().map(|(place, trx)| {
        let (value, lines) = contents.describe(trx, block.results.get(place).copied());
        (value, format!("\n\ntrx {} of {}\n{lines}", trx.trx_id, trx.sender_pubkey))
    });
    let (transactions, lines): (Vec<Value>, String) = described.unzip();
    let value = json!({
        "kind": "block",
        "block_time": time,
        "transactions": transactions,
        "producers": producers,
        "trxs": block.trxs.len(),
        "anchor": shown(&views),
    });
    let human = format!(
        "block {} of group {} holds\n  hash {}\n  the block's time is {time}\n  {} of {producers} producers of view {number} signed it\n  \
         {}, each signed by its sender\n{}{lines}",
        header.id,
        header.group,
        block.hash(),
        certificate.signatures.len(),
        output::count(block.trxs.len() as u64, "trx"),
        anchored(&views),
    );
    Ok(Report::new(in_block(header, &certificate, value), human))
}

fn settled(args: &VerifyArgs, certificate: Option<&Path>) -> Result<Report> {
    let file = read(&args.file)?;
    let (found, mut value, group, recorded) = if file.get("entry").is_some() {
        let missing =
            CliError::usage("the file is checked by the certificate of the main group's service")
                .hint("give it with --service-cert FILE");
        let (trust, file) =
            (by_certificate(args, certificate, missing)?, typed::<CftFinalFile>(file)?);
        let (found, entry) = file.check(&trust)?;
        let id = entry.proven.id.map(|id| id.to_string()).unwrap_or_default();
        let value =
            json!({ "group_id": file.group_id, "transaction_id": id, "unproved": ["group_id"] });
        (found, value, String::new(), format!("transaction {id} of the service records it"))
    } else {
        let trust = by_seed(args, certificate)?;
        let quorate_ledger::proofs::ProvedFinal { height: found, written, views, .. } =
            typed::<FinalFile>(file)?.check(&trust)?;
        let BlockHeader { group, id, .. } = written.header;
        let (signed, from) = (written.certificate.signatures.len(), anchored(&views));
        let recorded = format!("{signed} producers signed block {id}, which records it\n{from}");
        let value = json!({ "group_id": group, "block_id": id, "anchor": shown(&views) });
        (found, value, format!(" of group {group}"), recorded)
    };
    let FinalHeight { title, height, record } = found;
    let (hash, agreed, members) = (record.outcome.hash, record.agreed.len(), record.members.len());
    (value["ok"], value["kind"]) = (json!(true), json!("final"));
    (value["title"], value["height"]) = (json!(title.as_str()), json!(height));
    (value["hash"], value["agreed"], value["members"]) =
        (json!(hash), json!(agreed), json!(members));
    let human = format!(
        "height {height} of the parallel chain {title}{group} is final\n  hash {hash}\n  {agreed} of {members} \
         members agreed; {recorded}"
    );
    Ok(Report::new(value, human))
}

fn chain(trust: &Trust, file: Value) -> Result<Report> {
    let views = typed::<ViewsFile>(file)?.check(trust)?;
    let list: Vec<Value> = views.all.iter().map(view_json).collect();
    let value = json!({
        "ok": true,
        "kind": "chain",
        "group_id": views.genesis.group,
        "views": list,
        "anchor": shown(&views),
    });
    let lines: Vec<String> = views
        .all
        .iter()
        .map(|v| {
            let (number, count, first) = (v.number, v.producers.len(), v.parent.0.next());
            format!(
                "  view {number}: {}, {count} producers from block {first}, blocks of format {}",
                v.protocol.name(),
                v.format
            )
        })
        .collect();
    let human = format!(
        "{} views hold\n{}\n  the file does not show whether its last view has ended\n{}",
        views.all.len(),
        lines.join("\n"),
        anchored(&views),
    );
    Ok(Report::new(value, human))
}

fn view_json(view: &View) -> Value {
    let producers: Vec<String> = view.producers.iter().map(|p| p.member.to_string()).collect();
    json!({
        "view": view.number,
        "protocol": view.protocol.name(),
        "block_format": view.format,
        "producers": producers,
        "interval_ms": view.interval_ms,
        "start_epoch": view.start_epoch,
        "parent_block": view.parent.0,
        "req_id": view.req_id,
        "nonce": view.nonce,
        "proof_trx_id": view.proof_trx_id,
    })
}

fn proof(trust: &Trust, file: Value) -> Result<Report> {
    let ProvedChange { answers, has_key_material } = typed::<ChangeFile>(file)?.check(trust)?;
    let Answers { result, request, responders } = answers;
    let value = json!({
        "ok": true,
        "kind": "proof",
        "group_id": request.group,
        "req_id": request.req_id.to_string(),
        "nonce": request.nonce,
        "result": result.as_str(),
        "owner": request.owner,
        "producers": request.producers,
        "answered": responders,
        "key_material": has_key_material,
        "anchored": trust.group.is_some(),
        "unproved": ["result"],
    });
    let human = format!(
        "proof {} (nonce {}) holds\n  requested by {}\n  {} producers listed, {} participants \
         answered and signed{}\n  not proved: the file says that the change has ended with {}; \
         `quorate verify chain` proves which changes have made a view{}",
        request.req_id,
        request.nonce,
        request.owner,
        request.producers.len(),
        responders.len(),
        if has_key_material { ", with their keys of the new view" } else { "" },
        result.as_str(),
        if trust.group.is_some() { "" } else { UNANCHORED },
    );
    Ok(Report::new(value, human))
}

/// A JSON report with the fields that name its certified block.
pub(super) fn in_block(
    header: &BlockHeader,
    certificate: &Certificate,
    mut report: Value,
) -> Value {
    report["ok"] = json!(true);
    report["group_id"] = json!(header.group);
    report["block_id"] = json!(header.id);
    report["block_hash"] = json!(header.hash());
    report["view"] = json!(header.view);
    report["signatures"] = json!(certificate.signatures.len());
    report
}

/// The size of the committee that has certified a header.
fn producers(views: &VerifiedViews, header: &BlockHeader) -> usize {
    views.of(header).map_or(0, |view| view.producers.len())
}

const UNANCHORED: &str = "\n  no seed was given: compare owner and group with what you know";

fn shown(VerifiedViews { genesis, trust, .. }: &VerifiedViews) -> Value {
    json!({ "owner": genesis.owner, "genesis_hash": genesis.hash(), "seed_given": trust.group.is_some() })
}

fn anchored(VerifiedViews { genesis, trust, .. }: &VerifiedViews) -> String {
    let rest = if trust.group.is_some() { "" } else { UNANCHORED };
    format!("  from genesis {} of owner {}{rest}", genesis.hash(), genesis.owner)
}
