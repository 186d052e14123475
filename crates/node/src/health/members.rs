//! The members of a group as advice needs them, and what to do about missing ones.

use quorate_client::answers::consortium::Names;
use quorate_client::answers::own::command_line;
use quorate_ledger::governance;
use quorate_replica::executor::committee::Roster;

use super::{Facts, Kind};
use crate::clock::now_ns;
use crate::govern::Governance;
use crate::groups::Hosted;

/// An elected committee that has not begun.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Election {
    /// The keys of its members that have not taken their seats.
    pub silent: Vec<String>,
    /// Whether they have had the time for that.
    pub is_overdue: bool,
}

/// What advice has to know about members and owners. The default is an open group whose owners can act.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Members {
    /// Whether the group is a consortium, whose producers follow from its partners.
    pub is_closed: bool,
    /// The key of this node's member.
    pub own: String,
    /// The names of that member, and of present and elected producers.
    pub names: Names,
    /// The keys of the owners.
    pub owners: Vec<String>,
    /// How many of them must approve an act.
    pub threshold: usize,
    /// The committee that is to replace the producers.
    pub election: Option<Election>,
    /// Whether a consensus change is approved, and has no result yet.
    pub is_changing: bool,
}

impl Members {
    pub(super) fn of(group: &Hosted, governance: &Governance) -> Self {
        let (state, now) = (governance.state(), now_ns());
        let known = group.blocks().and_then(|group| group.permissions());
        let election = known.and_then(|known| {
            let roster = Roster::of(known.state(), known.view());
            let is_overdue = now > roster.elected.as_ref()?.deadline;
            Some(Election {
                silent: roster.silent().map(|key| key.to_string()).collect(),
                is_overdue,
            })
        });
        let own = group.keys().member.public().to_string();
        let elected = election.iter().flat_map(|election| &election.silent);
        Self {
            is_closed: governance::is_closed(state),
            names: governance.names(elected.chain([&own])),
            owners: governance.owners().keys().iter().map(ToString::to_string).collect(),
            threshold: governance.owners().needed(),
            is_changing: governance::approved_change(state).is_some_and(|it| now <= it.expiry),
            own,
            election,
        }
    }

    /// What a command calls a member: its name, or else its key.
    pub(super) fn word<'a>(&'a self, key: &'a str) -> &'a str {
        self.names.get(key).map_or(key, String::as_str)
    }

    /// Some members, for a sentence.
    pub(super) fn listed(&self, keys: &[String]) -> String {
        Vec::from_iter(keys.iter().map(|key| self.word(key))).join(", ")
    }
}

impl Facts {
    /// The keys of the voters that cannot vote.
    pub(super) fn absent(&self) -> impl Iterator<Item = &String> {
        self.voters.iter().filter(|voter| voter.absence.is_some()).map(|voter| &voter.key)
    }

    /// A further sentence of a remedy: what the others can do if the `missing` members never return. Only a person
    /// can know that, so it is no command. Empty if nothing helps. `producers` is the size of the committee.
    pub(super) fn if_gone(&self, missing: &[String], producers: usize) -> String {
        let (members, group) = (&self.members, self.group.as_str());
        let missing: Vec<String> =
            missing.iter().filter(|key| !self.barred.contains(key)).cloned().collect();
        let is_away = |key: &String| missing.contains(key) || self.absent().any(|it| it == key);
        let needed = Kind::Blocks.needed(producers.max(1));
        // The owners can end a view of two or three without a producer, but no larger one without its quorum.
        let is_lost = producers > needed && self.absent().count() > producers - needed;
        if missing.is_empty() || self.kind != Kind::Blocks || is_lost {
            return String::new();
        }
        let who = members.listed(&missing);
        if members.owners.iter().filter(|key| !is_away(key)).count() < members.threshold {
            return format!(
                ". The other owners cannot act without {who}, so a lost node has to be restored from its backup"
            );
        }
        let words = match &missing[..] {
            [key] if members.is_closed => vec!["group", "remove", group, members.word(key)],
            _ if members.is_closed => return String::new(),
            keys => {
                let removed = keys.iter().flat_map(|key| ["--remove", key.as_str()]);
                ["consensus", "change", group]
                    .into_iter()
                    .chain(removed)
                    .chain(["--wait"])
                    .collect()
            }
        };
        format!(". Only if {who} is gone for ever, on an owner's node: `{}`", command_line(&words))
    }
}
