//! Prints the node's judgement of a group's health, in `group status`, `consensus show` and `member list`.

use std::fmt::Write as _;

use quorate_node::health::{Facts, Kind, Wait, judge};
use quorate_replica::api::Awaited;
use serde_json::{Value, json};

use super::peer;
use crate::output::{plain, show, text};

/// A number of seconds in units that people read easily.
pub fn duration(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{} h {} min", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{} d {} h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

fn since(value: &Value) -> String {
    let seconds = value["seconds"].as_u64().unwrap_or_default();
    format!("since {} ({})", show(value, "since"), duration(seconds))
}

/// How many producers may fail in a committee of `n`.
pub const fn tolerated(n: u64) -> u64 {
    n.saturating_sub(1) / 3
}

fn items<'a>(value: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    value[key].as_array().into_iter().flatten()
}

/// The `health` of a status. A node of an earlier release sends none; then this program judges what the status
/// has.
pub fn health(status: &Value) -> Value {
    if status["health"].is_object() {
        return status["health"].clone();
    }
    let said = |value: &Value| value.as_str().map(str::to_owned);
    let count = |value: &Value| value.as_u64().and_then(|count| usize::try_from(count).ok());
    let waiting = &status["waiting_for"];
    let what = Awaited::ALL.into_iter().find(|what| what.name() == text(waiting, "what"));
    json!(judge(&Facts {
        group: show(status, "group_id"),
        kind: if status.get("node_id").is_some() { Kind::Service } else { Kind::Blocks },
        forked: items(status, "forks").next().is_some(),
        stopped: said(&status["stopped"]),
        stalled: said(&status["stalled"]),
        joining: status["ready"] == false || status["syncing"] == true,
        refused: status["refused"].is_string(),
        silent: said(&status["silent"]),
        clock: said(&status["clock"]["wrong"]),
        waiting: what.map(|what| Wait {
            what,
            since: show(waiting, "since"),
            there: count(&waiting["there"]),
            needed: count(&waiting["needed"]).unwrap_or_default(),
            missing: items(waiting, "members").map(|member| show(member, "key")).collect(),
        }),
        ..Facts::default()
    }))
}

/// The members for which the group waits. Each line begins with a line break.
fn missing(waiting: &Value) -> String {
    let mut lines = String::new();
    for member in items(waiting, "members") {
        write!(lines, "\n  missing: {}", plain(text(member, "key"))).expect("a text");
        write!(lines, "\n    not heard {}", since(member)).expect("a text");
        for field in ["reason", "address", "peer"] {
            let value = text(member, field);
            if !value.is_empty() {
                write!(lines, "\n    {field}: {}", plain(value)).expect("a text");
            }
        }
    }
    lines
}

/// The count of the voters and all findings with their remedies. Each line begins with a line break. `waiting` is
/// the `waiting_for` of the status, and `absent` what [`peer::absent`] knows about the group's voters.
pub fn findings(health: &Value, waiting: &Value, absent: &[Value]) -> String {
    let voters = &health["voters"];
    let mut lines = String::new();
    if let Some(spare) = voters["spare"].as_i64() {
        let [available, total, needed] = ["available", "total", "needed"].map(|n| show(voters, n));
        write!(lines, "\ncan vote now: {available} of {total}, needed: {needed}").expect("a text");
        if spare >= 0 {
            write!(lines, "; {spare} more may fail").expect("a text");
        }
        if let Some(unknown @ 1..) = voters["unknown"].as_u64() {
            write!(lines, " (this node is not connected to {unknown} of them)").expect("a text");
        }
    } else if !waiting.is_object() {
        // A node of an earlier release counts no voters.
        lines.extend(absent.iter().map(peer::warning));
    }
    for finding in items(health, "findings") {
        let label = if finding["level"] == "warning" { "warning" } else { "fault" };
        write!(lines, "\n\n{label}: {}", plain(text(finding, "message"))).expect("a text");
        if matches!(text(finding, "code"), "stands_still" | "waits_to_join" | "change_waits") {
            lines += &missing(waiting);
        }
        let member = absent.iter().find(|member| member["member"] == finding["member"]);
        lines.extend(member.map(peer::last_contact));
        if let Some(remedy) = finding["remedy"].as_str() {
            write!(lines, "\n  what to do: {}", plain(remedy)).expect("a text");
        }
    }
    lines
}

/// The text of `group status`.
pub fn status(status: &Value, health: &Value, absent: &[Value]) -> String {
    let head = format!("group {} {}", show(status, "group_id"), plain(text(health, "summary")));
    let role = match status.get("role") {
        Some(_) => {
            format!(
                "transaction {}, role {}",
                show(status, "committed_transaction_id"),
                show(status, "role")
            )
        }
        None => format!(
            "block {}, epoch {}, view {}; this node {}",
            show(status, "head"),
            show(status, "epoch"),
            show(status, "view"),
            if status["producing"] == true { "is a producer" } else { "follows" },
        ),
    };
    let peers = show(status, "peers");
    let mut lines = format!("{head}\n{role}; peers: {peers}");
    if let Some(blocks @ 1..) = status["lacks_ids"].as_u64() {
        lines.push_str(&format!(
            "\nthis node cannot order until the producers have sent it the trx ids of {blocks} earlier blocks, \
             which they do from block format 4 on"
        ));
    }
    let leader = text(status, "leader");
    // Only `bft` needs this line: the role of a `cft` node already names the leader.
    if !leader.is_empty() && status.get("regency").is_some() {
        write!(lines, "\nleader: {}, regency {}", plain(leader), status["regency"])
            .expect("a text");
    }
    lines
        + &findings(health, &status["waiting_for"], absent)
        + &super::witness::status_lines(status)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    fn shown(status: &Value) -> String {
        super::status(status, &super::health(status), &[])
    }

    #[test]
    fn a_group_that_stands_still_names_who_is_missing_and_what_to_do() {
        let member =
            json!({ "key": "Aq\u{1b}[2J", "since": "2026-12-18T17:00:00Z", "seconds": 3725 });
        let waiting = json!({ "what": "epoch", "since": "2026-12-18T17:00:01Z", "seconds": 75,
            "there": 1, "needed": 2, "members": [member] });
        let status = json!({ "group_id": "G", "head": 3, "epoch": 9, "view": 1, "producing": true,
            "ready": true, "syncing": false, "peers": 0, "stalled": null, "waiting_for": waiting });
        let text = shown(&status);
        for part in [
            "group G stands still",
            "since 2026-12-18T17:00:01Z",
            "members there: 1, needed: 2",
            "missing: Aq\u{fffd}[2J",
            "(1 h 2 min)",
            "quorate consensus change G",
        ] {
            assert!(text.contains(part), "{part} is not in\n{text}");
        }
        let status = json!({ "group_id": "G", "ready": true, "waiting_for": null });
        assert!(shown(&status).starts_with("group G works\n"));
    }

    #[test]
    fn the_status_of_an_earlier_release_is_judged_here() {
        let mut status = json!({ "group_id": "G", "ready": true, "producing": true,
            "silent": "it waits for its operator", "clock": { "wrong": null } });
        let text = shown(&status);
        assert!(text.starts_with("group G orders nothing on this node\n"), "{text}");
        assert!(text.ends_with("\nfault: it waits for its operator"), "{text}");
        status["silent"] = json!(null);
        status["refused"] = json!("the owner allows nothing");
        assert_eq!(super::health(&status)["works"], false);
        status["refused"] = json!(null);
        status["clock"]["wrong"] = json!("this machine's clock is 3 h behind");
        assert_eq!(super::health(&status)["works"], true);
        assert!(shown(&status).ends_with("\nwarning: this machine's clock is 3 h behind"));
    }
}
