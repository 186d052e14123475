//! Checks a node's proof file from the anchor of `--anchor`, before a command prints from it or writes it.

use quorate_client::Api;
use quorate_client::at::format_time;
use quorate_client::group::takeover_warnings;
use quorate_ledger::chain::anchor::{Anchor, AnchorKind};
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::heads::Nonce;
use quorate_ledger::proofs::anchored::{Facts, ProvedClaim};
use quorate_ledger::proofs::link::LinkError;
use quorate_ledger::proofs::{Level, ProofError, ProofFile, Standing, TakenOver, Trust};
use serde::Serialize;
use serde_json::Value;

use super::seed;
use super::verify::typed;
use crate::error::{CliError, Result};
use crate::output::print_note;

const OTHER_NODE: &str = "try another node with --api URL";

/// How far a verified answer can be believed.
#[derive(Serialize)]
pub struct Verified {
    verified: bool,
    time: String,
    level: &'static str,
    rests_on: Vec<&'static str>,
    takeovers: Vec<TakenOver>,
}

impl Verified {
    /// Also says it on standard error.
    pub fn of(block: u64, standing: Standing) -> Self {
        let (time, level) = (format_time(standing.time), standing.level.name());
        print_note(&format!("verified after block {block} of {time}, level {level}"));
        standing.rests_on.iter().for_each(|reliance| print_note(&format!("warning: {reliance}")));
        if let Some(warning) = super::future::warning(standing.time) {
            print_note(&format!("warning: {warning}"));
        }
        warn_of_takeovers(&standing.takeovers);
        let rests_on = Vec::from_iter(standing.rests_on.iter().map(|reliance| reliance.name()));
        Self { verified: true, time, level, rests_on, takeovers: standing.takeovers }
    }
}

/// Says on standard error which takeovers a command has crossed, and who signed them.
pub fn warn_of_takeovers(takeovers: &[TakenOver]) {
    for warning in takeover_warnings(takeovers) {
        print_note(&format!("warning: {warning}"));
    }
}

/// What a file of a `poa` or `bft` group proves. The caller compares it with its question.
pub struct Checked {
    pub block: BlockHeader,
    pub standing: Standing,
    pub facts: Facts,
}

/// What a command trusts if it writes a file for the holder of this anchor. That verifier decides whether it accepts a
/// takeover, so the command only warns of one.
pub const fn trust(anchor: Option<Anchor>) -> Trust {
    let mut trust = Trust::NOTHING;
    (trust.anchor, trust.allow_takeover) = (anchor, true);
    trust
}

/// Checks the file of a value, a map, a history, a trx or a block. With a nonce the
/// producers must have signed for it.
pub async fn check(
    api: &Api,
    file: &Value,
    anchor: Anchor,
    nonce: Option<Nonce>,
) -> Result<Checked> {
    let trust = Trust { nonce, ..trust(Some(anchor)) };
    let file: ProofFile = read(file)?;
    let proved = match file.check(&trust) {
        // The change is encrypted. Like the key in a view chain, the node's seed only opens what the anchor's
        // view has certified.
        Err(ProofError::Link(_, LinkError::NeedsSeed(_))) => {
            let url = api.seed(&anchor.group.to_string(), false).await?.seed;
            file.check(&Trust { group: seed::trust(&url)?.group, ..trust })
        }
        proved => proved,
    };
    let ProvedClaim { block, standing, facts, .. } = proved.map_err(refused)?;
    require_tied(&standing, &anchor)?;
    Ok(Checked { block, standing, facts })
}

/// Refuses a proof that the node has not tied to the anchor although it could.
pub fn require_tied(standing: &Standing, anchor: &Anchor) -> Result<()> {
    if anchor.kind == AnchorKind::History && standing.level == Level::Signed {
        let message = "the proof does not show that the node's history passes through the anchor";
        return Err(CliError::failed(message).hint(OTHER_NODE));
    }
    Ok(())
}

/// Refuses an answer about the present from before the anchor's head. An old block is just as much in the ledger.
pub fn require_present(block: &BlockHeader, anchor: &Anchor) -> Result<()> {
    if block.id < anchor.head {
        let (id, head) = (block.id, anchor.head);
        let message = format!("the response is from block {id}, but the anchor is at block {head}");
        return Err(CliError::failed(message).hint(OTHER_NODE));
    }
    Ok(())
}

/// Reads a node's file. A wrong one is no mistake of the user.
pub fn read<T: serde::de::DeserializeOwned>(file: &Value) -> Result<T> {
    typed(file.clone()).map_err(|error| CliError::failed(error.message).hint(OTHER_NODE))
}

/// The error for a node's file that does not hold.
pub fn refused(error: ProofError) -> CliError {
    CliError::failed(format!("the node's proof does not verify: {error}"))
        .hint("check the anchor, or try another node with --api URL. No file was written")
}

/// The error for a proof that does not answer the question.
pub fn other_proof() -> CliError {
    CliError::failed("the node's proof does not match the request").hint(OTHER_NODE)
}
