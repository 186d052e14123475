//! `quorate verify`: verifies files and ledgers of a node offline. The trust
//! anchor is the seed, which names the group's owner.
//!
//! A report has only what a signature covers. Its list `unproved` names the fields for which that does not hold.

mod contents;
mod fork;
mod history;
mod receipt;
#[cfg(test)]
mod tests;
pub mod value;
mod write;

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pem::{EncodeConfig, LineEnding};
use quorate_client::Api;
use quorate_crypto::bls::BlsGeneration;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::change::{self, ChangeResult};
use quorate_ledger::codec::Canonical;
use quorate_ledger::genesis::GenesisBlock;
use quorate_ledger::ids::GroupId;
use quorate_ledger::parallel::{FINAL_MAP, Final, Title, key};
use quorate_ledger::proto::{
    ChangeConsensusReq, ChangeConsensusResp, ChangeConsensusResult, ChangeConsensusResultBundle,
};
use quorate_ledger::receipt::Receipt;
use quorate_ledger::seed::Seed;
use quorate_ledger::state::WriteSet;
use quorate_ledger::view::{View, ViewChain};
use quorate_ledger::written::Written;
use quorate_node::config::text;
use serde_json::{Value, json};

use self::contents::Contents;
pub use self::receipt::proves;
use super::seed::anchor;
use super::signed;
use crate::args::{VerifyArgs, VerifyCommand};
use crate::error::{CliError, Result};
use crate::output::{self, Report};

/// Maximum size of an input file, in bytes; ample for a view chain of thousands of changes.
const MAX_FILE: u64 = 256 * 1024 * 1024;

/// Verifies a file's JSON against the seed, if one is given.
type VerifyFn = fn(&Value, Option<&Seed>) -> Result<Report>;

/// Runs the command.
///
/// # Errors
/// If the file cannot be read or fails verification.
pub async fn run(command: VerifyCommand) -> Result<Report> {
    let (args, check): (VerifyArgs, VerifyFn) = match command {
        VerifyCommand::Block(args) => (args, block),
        VerifyCommand::Proof(args) => (args, proof),
        VerifyCommand::Receipt { args, service_cert, written } => {
            return receipt::run(&args, service_cert.as_deref(), &written);
        }
        VerifyCommand::Value { args, service_cert, written } => {
            return value::run(&args, service_cert.as_deref(), &written);
        }
        VerifyCommand::Chain(args) => (args, chain),
        VerifyCommand::History(args) => return history::run(&args).await,
        VerifyCommand::Fork { file, seed, service_cert } => {
            return fork::run(&file, &anchor(&seed)?, service_cert.as_deref());
        }
        VerifyCommand::State { file, seed } => {
            return super::checkpoint::verify(&file, &anchor(&seed)?);
        }
        VerifyCommand::Final { args, service_cert } => {
            let file = read(&args.file)?;
            if file.get("entry").is_some() {
                refuse_seed(&args)?;
                return settled_in_service(&file, service_cert.as_deref());
            }
            refuse_certificate(service_cert.as_deref())?;
            (args, settled)
        }
        VerifyCommand::Ledger { dirs, seed, service_cert } => {
            let seed = seed.as_deref().map(anchor).transpose()?;
            return signed::ledger(&dirs, service_cert.as_deref(), seed.as_ref());
        }
    };
    let seed = args.seed.as_deref().map(anchor).transpose()?;
    check(&read(&args.file)?, seed.as_ref())
}

/// Refuses `--seed` for a file of a `cft` group, which has nothing that leads to a seed.
fn refuse_seed(args: &VerifyArgs) -> Result<()> {
    if args.seed.is_none() {
        return Ok(());
    }
    Err(CliError::usage("--seed does not apply: the file is of a cft group").hint(
        "check it with --service-cert FILE alone; `quorate tx receipt ID --service-cert FILE` writes the certificate",
    ))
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
///
/// # Errors
/// If there is not exactly one certificate.
pub fn certificate_of(path: &Path) -> Result<String> {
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

/// The file for `verify block`: everything that is needed to check a block without the node.
///
/// # Errors
/// If `block` is 0, or the node does not return the block or the views.
pub async fn block_bundle(api: &Api, group: &str, block: u64) -> Result<Value> {
    if block == 0 {
        return Err(CliError::usage("block 0 is the genesis block: the seed alone proves it")
            .hint("`quorate seed inspect URL` checks it"));
    }
    let mut bundle = api.own(group, &format!("certified/{block}")).await?;
    let views = api.own(group, "views").await?;
    bundle["kind"] = json!("quorate.block.v1");
    bundle["group_id"] = json!(group);
    bundle["views"] = views["encoded"].clone();
    Ok(bundle)
}

/// The file for `verify receipt`.
///
/// # Errors
/// If the node does not return the receipt or the views.
pub async fn receipt_bundle(api: &Api, group: &str, trx: &str) -> Result<Value> {
    let receipt = api.own(group, &format!("receipt/{trx}")).await?;
    let views = api.own(group, "views").await?;
    // Only verifiers of earlier releases read the write set. A node lacks it for some old blocks.
    let block = decode::<Receipt>(&receipt, "encoded")?.header.id;
    let written = api.own(group, &format!("written/{block}")).await.ok();
    let written = written.map(|written| written["encoded"].clone());
    Ok(json!({
        "kind": "quorate.receipt.v1",
        "group_id": group,
        "trx_id": trx,
        "receipt": receipt["encoded"],
        "views": views["encoded"],
        "written": written,
    }))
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

/// Checks a file of [`block_bundle`].
///
/// # Errors
/// If the block, its certificate or the view chain is invalid.
pub fn block(file: &Value, seed: Option<&Seed>) -> Result<Report> {
    let (genesis, views) = verified_views(file, seed)?;
    let block: Block = decode(file, "block")?;
    let certificate: Certificate = decode(file, "certificate")?;
    let header = &block.header;
    let number = header.view;
    let view = block.verify_among(&certificate, &views);
    let view = view.map_err(|e| CliError::failed(format!("block {}: {e}", header.id)))?;
    let (contents, time) = (Contents::new(file, seed)?, output::utc(header.timestamp));
    let described = block.trxs.iter().enumerate().map(|(place, trx)| {
        let (value, lines) = contents.describe(trx, block.results.get(place).copied());
        (value, format!("\n\ntrx {} of {}\n{lines}", trx.trx_id, trx.sender_pubkey))
    });
    let (transactions, lines): (Vec<Value>, String) = described.unzip();
    let value = json!({
        "ok": true,
        "kind": "block",
        "block_time": time,
        "transactions": transactions,
        "group_id": header.group,
        "block_id": header.id,
        "block_hash": hex::encode(block.hash().0),
        "view": number,
        "signatures": certificate.signatures.len(),
        "producers": view.producers.len(),
        "trxs": block.trxs.len(),
        "anchor": shown(&genesis, seed.is_some()),
    });
    let human = format!(
        "block {} of group {} holds\n  hash {}\n  the block's time is {time}\n  {} of {} producers of view {number} signed it\n  \
         {}, each signed by its sender\n{}{lines}",
        header.id,
        header.group,
        block.hash(),
        certificate.signatures.len(),
        view.producers.len(),
        output::count(block.trxs.len() as u64, "trx"),
        anchored(&genesis, seed.is_some()),
    );
    Ok(Report::new(value, human))
}

/// Finds the record of the final height that a file of `para proof` names. Returns it with the
/// chain's title and the height.
fn final_of(file: &Value, writes: &WriteSet, map: &str) -> Result<(Title, u64, Final)> {
    let wrong =
        |what: &str| CliError::failed(format!("the file is no proof of a final height: {what}"));
    let title: Title =
        output::text(file, "title").parse().map_err(|_| wrong("it names no chain"))?;
    let height = file["height"].as_u64().ok_or_else(|| wrong("it names no height"))?;
    let found = writes.get(map, &key(&title, &height.to_be_bytes())).flatten();
    let found = found.ok_or_else(|| wrong("nothing there has made this height final"))?;
    let settled = Final::from_bytes(found).map_err(|e| wrong(&e.to_string()))?;
    Ok((title, height, settled))
}

/// Checks a file of `para proof` whose main group is of kind `cft`.
fn settled_in_service(file: &Value, certificate: Option<&Path>) -> Result<Report> {
    let (id, writes) = signed::written(&file["receipt"], &file["entry"], certificate)?;
    let (title, height, settled) = final_of(file, &writes, &format!("public:{FINAL_MAP}"))?;
    let hash = settled.outcome.hash;
    let value = json!({
        "ok": true,
        "kind": "final",
        "group_id": file["group_id"],
        "title": title.as_str(),
        "height": height,
        "hash": hash,
        "transaction_id": id,
        "agreed": settled.agreed.len(),
        "members": settled.members.len(),
        "unproved": ["group_id"],
    });
    let human = format!(
        "height {height} of the parallel chain {title} is final\n  hash {hash}\n  {} of {} members agreed; transaction \
         {id} of the service records it",
        settled.agreed.len(),
        settled.members.len(),
    );
    Ok(Report::new(value, human))
}

/// Checks a file of `para proof`: a height of a parallel chain is final.
///
/// # Errors
/// If the write set or the view chain is invalid, or the height is not recorded as final.
pub fn settled(file: &Value, seed: Option<&Seed>) -> Result<Report> {
    let (genesis, views) = verified_views(file, seed)?;
    let written: Written = decode(file, "written")?;
    written.verify_among(&views).map_err(|e| CliError::failed(e.to_string()))?;
    let (title, height, settled) = final_of(file, &written.writes, FINAL_MAP)?;
    let hash = settled.outcome.hash;
    let value = json!({
        "ok": true,
        "kind": "final",
        "group_id": written.header.group,
        "title": title.as_str(),
        "height": height,
        "hash": hash,
        "block_id": written.header.id,
        "agreed": settled.agreed.len(),
        "members": settled.members.len(),
        "anchor": shown(&genesis, seed.is_some()),
    });
    let human = format!(
        "height {height} of the parallel chain {title} of group {} is final\n  hash {hash}\n  {} of {} members agreed; \
         {} producers signed block {}, which records it\n{}",
        written.header.group,
        settled.agreed.len(),
        settled.members.len(),
        written.certificate.signatures.len(),
        written.header.id,
        anchored(&genesis, seed.is_some()),
    );
    Ok(Report::new(value, human))
}

/// Checks a view chain.
///
/// # Errors
/// If a view is invalid, or the genesis differs from the seed's.
pub fn chain(file: &Value, seed: Option<&Seed>) -> Result<Report> {
    let (genesis, views) = verified_views(file, seed)?;
    let list: Vec<Value> = views.iter().map(view_json).collect();
    let value = json!({
        "ok": true,
        "kind": "chain",
        "group_id": genesis.group,
        "views": list,
        "anchor": shown(&genesis, seed.is_some()),
    });
    let lines: Vec<String> = views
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
        views.len(),
        lines.join("\n"),
        anchored(&genesis, seed.is_some()),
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

/// Checks the proof of a consensus change in the form of `consensus/proof/:req_id`.
///
/// # Errors
/// If the proof is malformed or invalid.
pub fn proof(file: &Value, seed: Option<&Seed>) -> Result<Report> {
    let bundle = bundle_of(file)?;
    let req = bundle.req.as_ref().expect("bundle_of gives a request");
    let (owner, group): (MemberPublicKey, GroupId) = match seed {
        Some(seed) => (seed.group.owner, seed.group.id),
        None => (
            req.sender_pubkey
                .parse()
                .map_err(|_| CliError::failed("the request's SenderPubkey is no key"))?,
            req.group_id
                .parse()
                .map_err(|_| CliError::failed("the request's GroupId is no UUID"))?,
        ),
    };
    let failed = |e: change::ChangeError| CliError::failed(format!("proof: {e}"));
    // Proofs that quorum has made carry no key material.
    let ours = bundle.resps.iter().any(|resp| resp.key_material.is_some());
    let (result, responders) = if ours {
        let checked = change::verify_bundle(&bundle, &owner, group).map_err(failed)?;
        (checked.result, checked.responders)
    } else {
        let checked = change::verify_answers(&bundle, &owner, group).map_err(failed)?;
        (checked.result, checked.responders)
    };
    let value = json!({
        "ok": true,
        "kind": "proof",
        "group_id": req.group_id,
        "req_id": req.req_id,
        "nonce": req.nonce,
        "result": result.as_str(),
        "owner": owner.to_string(),
        "producers": req.producer_pubkey_list,
        "answered": responders.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "key_material": ours,
        "anchored": seed.is_some(),
        "unproved": ["result"],
    });
    let human = format!(
        "proof {} (nonce {}) holds\n  requested by {owner}\n  {} producers listed, {} participants \
         answered and signed{}\n  not proved: the file says that the change has ended with {}; \
         `quorate verify chain` proves which changes have made a view{}",
        req.req_id,
        req.nonce,
        req.producer_pubkey_list.len(),
        responders.len(),
        if ours { ", with their keys of the new view" } else { "" },
        result.as_str(),
        if seed.is_some() { "" } else { UNANCHORED },
    );
    Ok(Report::new(value, human))
}

fn bundle_of(file: &Value) -> Result<ChangeConsensusResultBundle> {
    let part = |e: serde_json::Error| CliError::usage(format!("the file is no proof: {e}"));
    let missing = |key: &str| {
        CliError::usage(format!("the file is no complete proof: {key} is missing"))
            .hint("write it with `quorate consensus proof GROUP --out FILE`")
    };
    let req = file.get("req").ok_or_else(|| missing("req"))?;
    let req: ChangeConsensusReq = serde_json::from_value(req.clone()).map_err(part)?;
    let resps = file.get("resps").ok_or_else(|| missing("resps"))?;
    let resps: Option<Vec<ChangeConsensusResp>> =
        serde_json::from_value(resps.clone()).map_err(part)?;
    let resps = resps.unwrap_or_default();
    let result: ChangeResult = output::text(file, "result")
        .parse()
        .map_err(|_| missing("result (SUCCESS, FAILED or TIMEOUT)"))?;
    Ok(ChangeConsensusResultBundle {
        result: ChangeConsensusResult::from(result) as i32,
        req: Some(req),
        epoch: 0,
        responsed_producers: resps.iter().map(|r| r.sender_pubkey.clone()).collect(),
        resps,
    })
}

/// Refuses a file whose unsigned `field` contradicts what its signatures cover. Readers see that field first.
fn check_label(file: &Value, field: &str, signed: &str) -> Result<()> {
    match file.get(field) {
        Some(label) if label != signed => Err(CliError::failed(format!(
            "the file has {label} as its {field}, but its signatures are of {signed}"
        ))),
        _ => Ok(()),
    }
}

/// Verifies the file's view chain, and returns its genesis block and views. The genesis must match
/// the seed, if one is given.
fn verified_views(file: &Value, seed: Option<&Seed>) -> Result<(GenesisBlock, Vec<View>)> {
    let chain: ViewChain = decode(file, "views")?;
    let genesis = chain.genesis.genesis.clone();
    if let Some(seed) = seed
        && seed.group.genesis != genesis
    {
        return Err(CliError::failed(format!(
            "the file is of group {} of owner {}, the seed of group {} of owner {}",
            genesis.group, genesis.owner, seed.group.id, seed.group.owner
        )));
    }
    check_label(file, "group_id", &genesis.group.to_string())?;
    let views = chain
        .verify::<BlsGeneration>()
        .map_err(|e| CliError::failed(format!("view chain: {e}")))?;
    Ok((genesis, views))
}

/// Decodes a field that holds a canonical encoding in base64.
pub(super) fn decode<T: Canonical>(file: &Value, key: &str) -> Result<T> {
    let encoded = file.get(key).and_then(Value::as_str).ok_or_else(|| {
        CliError::usage(format!("the file has no `{key}`")).hint("is it a file of another kind?")
    })?;
    let bytes = STANDARD
        .decode(encoded)
        .map_err(|e| CliError::failed(format!("`{key}` is not base64: {e}")))?;
    T::from_bytes(&bytes).map_err(|e| CliError::failed(format!("`{key}` is damaged: {e}")))
}

const UNANCHORED: &str = "\n  no seed was given: compare owner and group with what you know";

fn shown(genesis: &GenesisBlock, seed: bool) -> Value {
    json!({
        "owner": genesis.owner.to_string(),
        "genesis_hash": hex::encode(genesis.hash().0),
        "seed_given": seed,
    })
}

fn anchored(genesis: &GenesisBlock, seed: bool) -> String {
    let rest = if seed { "" } else { UNANCHORED };
    format!("  from genesis {} of owner {}{rest}", genesis.hash(), genesis.owner)
}
