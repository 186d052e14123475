//! `quorate group leave`: warns of the consequences for the group and asks for confirmation.

use std::io::IsTerminal as _;

use quorate_client::{Api, KvApi};
use serde_json::json;

use super::member::confirm;
use super::standing::tolerated;
use crate::args::Format;
use crate::error::Result;
use crate::output::{Report, print_note};

pub async fn run(api: &Api, group: &str, clear: bool, yes: bool) -> Result<Report> {
    if let Some(warning) = consequence(api, group, clear).await {
        print_note(&warning);
        // Ask only on a terminal, so that scripts do not block.
        let asks = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
        if asks && !yes {
            confirm("leave all the same?", Format::Human)?;
        }
    }
    let left = api.leave_group(group).await?;
    if clear {
        api.clear_group(group).await?;
    }
    let left = json!({ "group_id": left.group_id, "cleared": clear });
    let rest = if clear { "and removed its data" } else { "its data stays" };
    Ok(Report::new(left, format!("left group {group}; {rest}")))
}

/// The warning for a group that depends on this node; `None` if it does not, or if a request fails.
async fn consequence(api: &Api, group: &str, clear: bool) -> Option<String> {
    if let Some(cft) = api.status(group).await.ok()?.cft() {
        return service_loses(api, group, &cft.node_id).await;
    }
    let own = api.group(group).await.ok()?.user_pubkey;
    let producers = api.consensus(group).await.ok()?.keys();
    producers.contains(&own).then(|| {
        let rest: Vec<&String> = producers.iter().filter(|key| **key != own).collect();
        let mut warning = group_loses(producers.len() as u64);
        if !rest.is_empty() {
            warning.push_str(
                "\n  to take it out first, on the owner's node:\n  quorate consensus change ",
            );
            warning.push_str(group);
            rest.iter().for_each(|key| warning.push_str(&format!(" --producer {key}")));
            warning.push_str(" --wait");
        }
        if clear {
            warning.push_str(clear_loses(producers.len() as u64));
        }
        warning
    })
}

/// The warning for a producer that leaves a committee of `n`.
fn group_loses(n: u64) -> String {
    let after = match (n, tolerated(n)) {
        (1, _) => "the only one: nobody orders the group's trxs afterwards".to_owned(),
        (n, 0) => format!("one of {n}, and all of them are needed: the group stops"),
        (n, 1) => format!("one of {n}: afterwards the group stops as soon as another one fails"),
        (n, f) => format!("one of {n}: afterwards {} of the others may fail instead of {f}", f - 1),
    };
    format!("warning: this node is a producer of the group, {after}")
}

/// The additional warning for `--clear` on one of `n` producers. The keystore keeps the keys of a
/// producer that the group cannot do without.
const fn clear_loses(n: u64) -> &'static str {
    match (n, tolerated(n)) {
        (1, _) => "\n  --clear removes the ledger: it is lost, unless another member has it",
        (_, 0) => "",
        _ => {
            "\n  without its keys, which --clear removes, this node cannot produce again until the owner \
             changes the consensus"
        }
    }
}

async fn service_loses(api: &Api, group: &str, own: &str) -> Option<String> {
    let members = KvApi::new(api.clone(), Some(group)).members().await.ok()?;
    members.of("Trusted").find(|node| node.node_id == own)?;
    let after = match (members.of("Trusted").count(), members.tolerates) {
        (1, _) => "the only one: the service ends".to_owned(),
        (n, 0) => format!("one of {n}, and all of them are needed: the service stops"),
        (n, 1) => format!("one of {n}: afterwards the service stops as soon as another one fails"),
        (n, t) => format!("one of {n}: afterwards {} of the others may fail instead of {t}", t - 1),
    };
    let first = if members.of("Trusted").count() > 1 {
        format!("\n  to take it out first: quorate member remove {own} --group {group}")
    } else {
        String::new()
    };
    Some(format!("warning: this node is a voting member of the service, {after}{first}"))
}

#[cfg(test)]
mod tests {
    use super::{clear_loses, group_loses};

    #[test]
    fn the_warning_says_how_many_may_fail_afterwards() {
        for (n, part) in [
            (1, "the only one"),
            (2, "the group stops"),
            (3, "the group stops"),
            (4, "stops as soon as another one fails"),
            (7, "1 of the others may fail instead of 2"),
        ] {
            assert!(group_loses(n).contains(part), "{n}: {}", group_loses(n));
        }
    }

    #[test]
    fn who_clears_a_group_is_told_what_is_lost_with_it() {
        assert!(clear_loses(1).contains("the ledger"));
        assert_eq!(clear_loses(3), "", "keystore and the others have everything");
        assert!(clear_loses(4).contains("keys"));
    }
}
