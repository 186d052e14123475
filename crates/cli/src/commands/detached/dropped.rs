//! `kv copies --dropped` and `kv erase --dropped`: a node's detached values whose writes a takeover or a restore has dropped.

use quorate_client::KvApi;
use quorate_client::answers::detached::{DestroyedValues, DroppedValue, DroppedValues};
use quorate_client::calls::detached::Dropped;

use crate::error::{CliError, Result};
use crate::output::{Report, count, inline, print_for_people, table};

/// The values that a command's arguments select.
pub fn selection<'a>(map: Option<&'a str>, key: Option<&'a str>) -> Dropped<'a> {
    map.zip(key).map_or(Dropped::All, |(map, key)| Dropped::Key { map, key: key.as_bytes() })
}

/// Without a group, the path would address the node's main `cft` group.
fn require_group(kv: &KvApi) -> Result<()> {
    if kv.root().is_empty() {
        return Err(CliError::usage("--dropped requires a consortium").hint("add --group GROUP"));
    }
    Ok(())
}

fn total(values: &DroppedValues) -> String {
    format!("{} ({})", count(values.count, "dropped value"), count(values.bytes, "byte"))
}

fn state_of(value: &DroppedValue) -> String {
    match (&value.pending_until, value.erased) {
        (Some(time), true) => format!("erased; the node destroys it after {}", inline(time)),
        (Some(time), false) => format!("can be written again until {}", inline(time)),
        (None, true) => "erased; the node is destroying it".to_owned(),
        (None, false) => "dropped".to_owned(),
    }
}

/// `quorate kv copies --dropped`.
pub async fn list(kv: &KvApi, selection: Dropped<'_>, strict: bool) -> Result<Report> {
    require_group(kv)?;
    let dropped = kv.dropped(selection).await?;
    let summary = format!("this node holds {}", total(&dropped));
    if dropped.count == 0 {
        return Ok(Report::of(&dropped, "this node holds no such dropped value"));
    }
    let mut rows = table(["map", "key", "writer", "bytes", "state"]);
    for value in &dropped.values {
        let hashed = || format!("(hash {})", inline(&value.place));
        rows.add_row([
            value.map.as_deref().map_or_else(|| "(unknown)".to_owned(), inline),
            value.key.as_deref().map_or_else(hashed, inline),
            inline(&value.writer),
            value.size.to_string(),
            state_of(value),
        ]);
    }
    let omitted = dropped.count.saturating_sub(dropped.values.len() as u64);
    let rows = if omitted > 0 { format!("{rows}\nand {omitted} more") } else { rows.to_string() };
    if strict {
        print_for_people(&rows);
        return Err(CliError::failed(summary)
            .hint("`quorate kv export DIR --unproved` saves them, and `quorate kv erase --dropped` destroys them")
            .with(&dropped));
    }
    Ok(Report::of(&dropped, format!("{rows}\n{summary}")))
}

/// `quorate kv erase --dropped`.
pub async fn destroy(kv: &KvApi, selection: Dropped<'_>, force: bool) -> Result<Report> {
    require_group(kv)?;
    let outcome = kv.destroy_dropped(selection, force).await?;
    let DestroyedValues { destroyed, kept } = &outcome;
    let done = format!("destroyed {} on this node", total(destroyed));
    if kept.count == 0 {
        return Ok(Report::of(&outcome, format!("{done}; other nodes may hold their own copies")));
    }
    let until = inline(kept.pending_until.as_deref().unwrap_or_default());
    let message = format!(
        "{done}, but kept {} that applications can still reference in a write until {until}",
        total(kept)
    );
    Err(CliError::failed(message)
        .hint("run the command again after that time, or add --force if no application will retry these writes")
        .with(&outcome))
}
