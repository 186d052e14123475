//! What the commands say about the key that a proposal admits.

use quorate_client::answers::consortium::{Newcomer, Proposal, Verdict};

use crate::output::{inline, print_note};

/// The warning for whoever approves an unbound invitation without a key.
pub const UNBOUND: &str = "warning: this approval names no key, so it lets any holder of the invitation join, also the inviter";

/// Warns before this node approves a proposal, with or without naming a key.
pub fn warn(proposal: &Proposal, names_key: bool) {
    let Some(Newcomer { replaces, takes_key, warning, .. }) = &proposal.newcomer else { return };
    if let Some(warning) = warning {
        print_note(&format!("warning: {}", inline(warning)));
    }
    if replaces.is_none() && !names_key {
        let flag = if *takes_key { "proposal approve --key" } else { "group invite --key" };
        print_note(&format!("{UNBOUND}; `quorate {flag}` prevents that"));
    }
}

/// What follows the command that approves an open proposal.
pub fn approval_flag(proposal: &Proposal) -> String {
    let newcomer = proposal.newcomer.as_ref().filter(|newcomer| newcomer.takes_key);
    newcomer.map_or_else(String::new, |newcomer| {
        format!(
            " --key KEY\nask {} for KEY, which `quorate group join` shows on its new node",
            inline(&newcomer.name)
        )
    })
}

/// A line for each approval that names a key. Each begins with a line break.
pub fn named_keys(proposal: &Proposal) -> String {
    let lines = proposal.votes.iter().filter_map(|vote| {
        let (voter, key) = (inline(&vote.voter.to_string()), inline(vote.for_key.as_ref()?));
        Some(format!("\n{voter} has named the key {key}"))
    });
    lines.collect()
}

/// Whether a replacement lacks the consent of its new key.
pub fn awaits_join(proposal: &Proposal) -> bool {
    proposal.newcomer.as_ref().is_some_and(|newcomer| newcomer.replaces.is_some())
        && proposal.votes.iter().all(|vote| vote.verdict != Verdict::Accept)
}
