//! `quorate kv index`: shows and changes the indexes of maps.

use quorate_client::Api;
use quorate_client::answers::rules::IndexChange;

use super::kv::cell;
use super::proposal::{made, options};
use super::rules::group_of;
use crate::args::{IndexArgs, IndexCommand};
use crate::error::Result;
use crate::output::{Report, table};

pub async fn run(api: &Api, command: IndexCommand) -> Result<Report> {
    let (IndexArgs { map, field, target, flags, .. }, remove) = match command {
        IndexCommand::Add(args) => (args, false),
        IndexCommand::Remove(args) => (args, true),
        IndexCommand::List { target } => return list(api, &group_of(api, &target).await?).await,
    };
    let (group, change) = (
        &group_of(api, &target).await?,
        IndexChange { map, field: field.and_then(Into::into), remove },
    );
    let act = api.change_index(group, &change, &options(api, group, &flags).await?).await?;
    made(api, group, &act, &flags).await
}

async fn list(api: &Api, group: &str) -> Result<Report> {
    let (answer, mut rows) = (api.indexes(group).await?, table(["map", "field", "status"]));
    for index in &answer.indexes {
        let field = index
            .field
            .as_ref()
            .map_or("(prefix of the keys)".to_owned(), |it| cell(it.as_bytes()));
        let building = |key: &String| format!("being built, at key \"{}\"", cell(key.as_bytes()));
        rows.add_row([
            cell(index.map.as_bytes()),
            field,
            index.next_key.as_ref().map_or("ready".to_owned(), building),
        ]);
    }
    Ok(Report::of(
        &answer,
        if rows.is_empty() { "there are no indexes".to_owned() } else { rows.to_string() },
    ))
}
