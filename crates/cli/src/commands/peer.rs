//! `quorate peer`.

use std::time::Duration;

use quorate_client::Api;
use serde_json::{Value, json};

use crate::args::PeerCommand;
use crate::error::{CliError, Result};
use crate::output::{Report, plain, show, table, text};

/// How long other commands wait for the list of peers, which they can do without.
const PEERS_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn run(api: &Api, command: PeerCommand) -> Result<Report> {
    match command {
        PeerCommand::List => list(api).await,
        PeerCommand::Add { addresses } => add(api, &addresses).await,
        PeerCommand::Remove { peer } => {
            let removed: Value =
                api.post("/api/v1/peers/remove", &json!({ "peer_id": peer })).await?;
            if removed["known"] != true {
                return Err(CliError::failed(format!("peer {peer} is not known here"))
                    .with(removed)
                    .hint("`quorate peer list` shows the peers of the node"));
            }
            let human = format!(
                "forgot the addresses of {peer}; it may connect again, and members of its groups may \
                 name it again"
            );
            Ok(Report::new(removed, human))
        }
    }
}

async fn list(api: &Api) -> Result<Report> {
    let found: Value = api.get("/api/v1/peers").await?;
    let mut peers =
        table(["peer", "connected", "address", "groups", "kept as"]).with_ids(&["peer"]);
    for peer in each(&found, "peers") {
        let known = [&peer["address"], &peer["tried"], &peer["addresses"][0]];
        let address = known.into_iter().find_map(Value::as_str).unwrap_or_default();
        // The peer id has a column of its own.
        let address = address.split("/p2p/").next().unwrap_or_default();
        let state = if peer["connected"] == true { "yes".to_owned() } else { away(peer) };
        let groups = peer["groups"].as_array().map_or(0, Vec::len).to_string();
        peers.add_row([text(peer, "peer_id"), &state, address, &groups, text(peer, "kept")]);
    }
    let mut human = if peers.is_empty() {
        "no peers yet: `quorate peer add MULTIADDR` connects to a node; it prints its addresses when \
         it starts"
            .to_owned()
    } else {
        peers.to_string()
    };
    if let Some(missing) = unreachable(&found, None) {
        human.push_str("\n\nmembers that cannot be reached\n");
        human.push_str(&missing);
    }
    Ok(Report::new(found, human))
}

async fn add(api: &Api, addresses: &[String]) -> Result<Report> {
    let result: Value = api.post("/api/v1/peers", &json!({ "addresses": addresses })).await?;
    let mut lines = Vec::new();
    let mut lost = 0;
    for added in each(&result, "added") {
        let address = text(added, "address");
        lines.push(match (added["connected"] == true, added["kept"] == true) {
            (true, _) => format!("connected to {}", text(added, "peer_id")),
            (false, true) => format!(
                "{address} does not answer yet, and is tried again until it does: {}",
                text(added, "error")
            ),
            (false, false) => {
                lost += 1;
                format!("{address}: {}", text(added, "error"))
            }
        });
    }
    if lost > 0 {
        return Err(CliError::failed(lines.join("\n"))
            .with(result)
            .hint("give the whole address that the other node prints when it starts"));
    }
    Ok(Report::new(result, lines.join("\n")))
}

fn each<'a>(value: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    value.get(key).and_then(Value::as_array).into_iter().flatten()
}

/// How long ago a peer or member was last connected.
fn away(shown: &Value) -> String {
    let Some(seen) = shown["last_seen"].as_u64() else { return "never seen".to_owned() };
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let now = now.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX));
    let seconds = now.saturating_sub(seen) / 1000;
    match seconds {
        0..120 => format!("{seconds} s ago"),
        120..7200 => format!("{} min ago", seconds / 60),
        7200..172_800 => format!("{} h ago", seconds / 3600),
        _ => format!("{} days ago", seconds / 86_400),
    }
}

/// The producers and `cft` nodes that the node cannot reach. `None` if the node does not say, for
/// example because the token may not list peers.
pub async fn absent(api: &Api) -> Option<Vec<Value>> {
    let found: Value =
        tokio::time::timeout(PEERS_TIMEOUT, api.get("/api/v1/peers")).await.ok()?.ok()?;
    let orders = |member: &&Value| matches!(text(member, "role"), "producer" | "node");
    Some(
        each(&found, "members")
            .filter(orders)
            .filter(|m| m["connected"] != true)
            .cloned()
            .collect(),
    )
}

/// The lines that warn of one member of [`absent`]. They begin with a line break.
pub fn warning(member: &Value) -> String {
    let (role, key) = (show(member, "role"), show(member, "member"));
    let reason = member["message"].as_str().map(|why| format!(": {}", plain(why)));
    let (reason, contact) = (reason.unwrap_or_default(), last_contact(member));
    format!("\nwarning: {role} {key} cannot be reached{reason}{contact}")
}

/// When a member of [`absent`] was last connected, and which address the node has tried. Each line begins with a
/// line break.
pub fn last_contact(member: &Value) -> String {
    let address = member["tried"].as_str().map(|tried| format!("\n  address: {}", plain(tried)));
    format!("\n  last connected: {}{}", away(member), address.unwrap_or_default())
}

/// The members that cannot be reached, of one group or of all, with the reasons; `None` if there are
/// none. `found` is what `GET /api/v1/peers` answered.
pub fn unreachable(found: &Value, group: Option<&str>) -> Option<String> {
    let here = |shown: &&Value| group.is_none_or(|group| text(shown, "group_id") == group);
    let mut rows = table(["group", "member", "role", "address", "last connected", "why not now"])
        .with_ids(&["group", "member"]);
    for member in each(found, "members").filter(here).filter(|m| m["connected"] != true) {
        rows.add_row([
            show(member, "group_id"),
            show(member, "member"),
            show(member, "role"),
            show(member, "tried"),
            away(member),
            show(member, "message"),
        ]);
    }
    (!rows.is_empty()).then(|| rows.to_string())
}
