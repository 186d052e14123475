//! Explains what a group waits for, in `group status` and `consensus show`.

use std::fmt::Write as _;

use serde_json::Value;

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

fn what(name: &str) -> &str {
    match name {
        "epoch" => "the epoch in progress cannot end",
        "certificate" => "a block lacks votes and is not final",
        "block" => "no block comes, though this node needs one",
        "consensus_change" => "a change of the consensus lacks answers; the group itself goes on",
        "commit" => "transactions are written and cannot be committed",
        "election" => "no leader can be elected",
        "join" => "this node has not been let in yet",
        other => other,
    }
}

/// How many producers may fail in a committee of `n`.
pub const fn tolerated(n: u64) -> u64 {
    n.saturating_sub(1) / 3
}

fn advice(status: &Value, waiting: &Value) -> String {
    let group = show(status, "group_id");
    let of_service = status.get("node_id").is_some();
    let missing = waiting["members"].as_array().map_or(0, Vec::len) as u64;
    let members = waiting["there"].as_u64().unwrap_or_default() + missing;
    let again = "start the missing nodes, or mend the way to them: everything goes on by itself then, and \
                 nothing that was accepted is lost";
    match text(waiting, "what") {
        "epoch" | "certificate" if tolerated(members) == 0 => format!(
            "{again}\nif one is gone for ever, change the consensus on the owner's node, with the keys of \
             those that are left:\n  quorate consensus change {group} --producer KEY ... --wait"
        ),
        "epoch" | "certificate" => again.to_owned(),
        "consensus_change" => {
            format!(
                "{again}\nor change the consensus without them: `quorate consensus change {group} ...`"
            )
        }
        "commit" | "election" => "start the missing nodes, or mend the way to them: everything goes on \
                                  by itself then, and nothing that was committed is lost\nif so many \
                                  are gone for ever that no quorum is left, `quorate recover` brings \
                                  the service back from one ledger"
            .to_owned(),
        "block" => format!(
            "producers know who is missing: `quorate group status {group} --api URL` with the URL of one"
        ),
        "join" if of_service => {
            "on a node of the group, let it in: `quorate member add`".to_owned()
        }
        "join" => {
            "see that this node reaches one of the group: `quorate peer list` shows its peers"
                .to_owned()
        }
        _ => again.to_owned(),
    }
}

/// What the group waits for, which members are missing and what to do; `None` if it waits for nothing.
pub fn waiting(status: &Value) -> Option<String> {
    let waiting = status.get("waiting_for").filter(|waiting| waiting.is_object())?;
    let mut lines = format!("{}\n  {}", what(text(waiting, "what")), since(waiting));
    if let Some(there) = waiting["there"].as_u64() {
        let needed = show(waiting, "needed");
        write!(lines, "\n  members there: {there}, needed: {needed}").expect("a text");
    }
    for member in waiting["members"].as_array().into_iter().flatten() {
        write!(lines, "\n  missing: {}", plain(text(member, "key"))).expect("a text");
        write!(lines, "\n    not heard {}", since(member)).expect("a text");
        for field in ["reason", "address", "peer"] {
            let value = text(member, field);
            if !value.is_empty() {
                write!(lines, "\n    {field}: {}", plain(value)).expect("a text");
            }
        }
    }
    write!(lines, "\nwhat to do:").expect("a text");
    for line in advice(status, waiting).lines() {
        write!(lines, "\n  {line}").expect("a text");
    }
    Some(lines)
}

/// Why the group does not work on this node; `None` if it works.
pub fn fault(status: &Value) -> Option<String> {
    let group = show(status, "group_id");
    let stopped = text(status, "stopped");
    let stalled = text(status, "stalled");
    let silent = text(status, "silent");
    let refused = text(status, "refused");
    let goes_on = text(&status["waiting_for"], "what") == "consensus_change";
    Some(if !stopped.is_empty() {
        format!("group {group} has stopped on this node: {}", plain(stopped))
    } else if !stalled.is_empty() {
        format!("group {group} cannot write on this node: {}", plain(stalled))
    } else if status["waiting_for"].is_object() && !goes_on {
        format!("group {group} stands still")
    } else if !refused.is_empty() {
        format!("group {group}: this node lacks blocks")
    } else if status["ready"] == false || status["syncing"] == true {
        format!("group {group} is being fetched")
    } else if !silent.is_empty() {
        format!("group {group}: this node orders nothing")
    } else {
        return None;
    })
}

/// The text of `group status`.
pub fn status(status: &Value) -> String {
    let head = fault(status).unwrap_or_else(|| format!("group {} works", show(status, "group_id")));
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
    for what in [text(status, "silent"), text(status, "refused"), text(&status["clock"], "wrong")] {
        if !what.is_empty() {
            write!(lines, "\n{}", plain(what)).expect("a text");
        }
    }
    lines.push_str(&super::witness::status_lines(status));
    if let Some(waiting) = waiting(status) {
        write!(lines, "\n\n{waiting}").expect("a text");
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_group_that_stands_still_names_who_is_missing_and_what_to_do() {
        let member =
            json!({ "key": "Aq\u{1b}[2J", "since": "2026-12-18T17:00:00Z", "seconds": 3725 });
        let waiting = json!({ "what": "epoch", "since": "2026-12-18T17:00:01Z", "seconds": 75,
            "there": 1, "needed": 2, "members": [member] });
        let status = json!({ "group_id": "G", "head": 3, "epoch": 9, "view": 1, "producing": true,
            "ready": true, "syncing": false, "peers": 0, "stalled": null, "waiting_for": waiting });
        let text = super::status(&status);
        for part in [
            "group G stands still",
            "since 2026-12-18T17:00:01Z (1 min 15 s)",
            "members there: 1, needed: 2",
            "missing: Aq\u{fffd}[2J",
            "(1 h 2 min)",
            "quorate consensus change G",
        ] {
            assert!(text.contains(part), "{part} is not in\n{text}");
        }
        let status = json!({ "group_id": "G", "ready": true, "waiting_for": null });
        assert!(super::status(&status).starts_with("group G works"));
    }

    #[test]
    fn a_producer_that_orders_nothing_and_a_wrong_clock_are_named() {
        let mut status = json!({ "group_id": "G", "ready": true, "producing": true,
            "silent": "it waits for its operator", "clock": { "wrong": null } });
        let text = super::status(&status);
        assert!(text.starts_with("group G: this node orders nothing\n"), "{text}");
        assert!(text.ends_with("\nit waits for its operator"), "{text}");
        status["silent"] = json!(null);
        status["refused"] = json!("the owner allows nothing");
        let text = super::status(&status);
        assert!(text.starts_with("group G: this node lacks blocks\n"), "{text}");
        assert!(text.ends_with("\nthe owner allows nothing"), "{text}");
        status["refused"] = json!(null);
        status["clock"]["wrong"] = json!("this machine's clock is 3 h behind");
        let text = super::status(&status);
        assert!(text.starts_with("group G works\n"), "{text}");
        assert!(text.ends_with("\nthis machine's clock is 3 h behind"), "{text}");
    }
}
