//! `quorate import`: moves a group from quorum. The group keeps its id and cipher key and the members
//! keep their keys, so the new ledger takes the old posts exactly as their authors have signed them.

mod keys;
mod listing;
mod posts;

use quorate_client::Api;
use serde::Serialize;

use crate::args::ImportCommand;
use crate::error::{CliError, Result};
use crate::input;
use crate::output::Report;

pub async fn run(api: &Api, command: ImportCommand) -> Result<Report> {
    match command {
        ImportCommand::Keys(args) => keys::run(&args),
        ImportCommand::Group { seed } => group(api, &seed).await,
        ImportCommand::Posts(args) => posts::run(api, &args).await,
    }
}

#[derive(Serialize)]
struct ImportedGroup {
    group_id: String,
    seed: String,
}

async fn group(api: &Api, seed: &str) -> Result<Report> {
    let seed = input::seed(seed)?;
    // Quorum would join the group instead.
    if api.node().await?.release.is_none() {
        return Err(CliError::usage(format!("the node at {} cannot import groups", api.url()))
            .hint("specify a quorate node with --api URL"));
    }
    let group = api.import_group(&seed).await?.group_id;
    let seed = api.seed(&group, true).await?.seed;
    let human = format!(
        "imported group {group}\nits ledger is empty, and every member may post\n\n\
         copy its posts with\n  quorate import posts {group} --from URL\n\
         members import their keys, and then join with the new seed\n  quorate group join '{seed}'"
    );
    Ok(Report::of(&ImportedGroup { group_id: group, seed }, human))
}
