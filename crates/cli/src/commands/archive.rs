//! `quorate archive`.

use std::time::Duration;

use quorate_client::Api;
use serde_json::Value;

use crate::error::{CliError, Result};
use crate::output::{Report, show, table};

/// Polling interval.
const LOOK: Duration = Duration::from_millis(200);

pub async fn run(api: &Api) -> Result<Report> {
    let run = api.archive_now().await?["run"].as_u64().unwrap_or_default();
    let archive = loop {
        let archive = api.archive().await?;
        if archive["ended"].as_u64() >= Some(run) {
            break archive;
        }
        tokio::time::sleep(LOOK).await;
    };
    let groups = archive["groups"].as_object();
    let errors = groups.into_iter().flatten().filter_map(|(_, group)| group["error"].as_str());
    let errors: Vec<&str> = archive["error"].as_str().into_iter().chain(errors).collect();
    if !errors.is_empty() {
        let message = errors.join("\n");
        return Err(CliError::failed(message)
            .hint("mend the cause; the node also tries again by itself")
            .with(archive));
    }
    let mut rows = table(["group", "up to"]).with_ids(&["group"]);
    for (id, group) in groups.into_iter().flatten() {
        rows.add_row([id.clone(), show(group, "last")]);
    }
    let human = format!("{}\n{rows}", archive["to"].as_str().unwrap_or_default());
    Ok(Report::new(Value::clone(&archive), human))
}
