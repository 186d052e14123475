//! What an act changes of a rule or of a list of writers, line by line.

use prost::Message as _;
use quorate_crypto::hash::sha256;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::proto::WritersItem;
use quorate_ledger::governance::maps::{RULES, WRITERS};
use quorate_ledger::governance::privacy::RuleParts;
use quorate_ledger::governance::{
    self, Act, Coverage, Names, OwnerItem, Proposal, rule_expression, visible,
};
use quorate_ledger::state::index::Indexed;
use quorate_ledger::state::{Maps, Value};
use serde::{Deserialize, Serialize};
use similar::{Algorithm, ChangeTag};
use utoipa::ToSchema;

/// A rule or a list of writers, beside the one that it replaces.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Difference {
    /// The place of its act in the proposal, from 0.
    pub act: usize,
    /// What the act does, without the text of the rule.
    pub title: String,
    /// All lines of both. Each begins with `- ` if it goes, `+ ` if it comes, or two spaces if it stays.
    pub lines: Vec<String>,
}

/// Who may write some keys, in words.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WriterList {
    Everyone,
    /// Each name stands in quotes.
    Only(Vec<String>),
}

impl WriterList {
    /// `None` for an item that removes a list.
    fn of(item: &WritersItem, names: &Names<'_>) -> Option<Self> {
        let named = |key: &Vec<u8>| match MemberPublicKey::from_bytes(key) {
            Ok(key) => names.key(&key),
            Err(_) => "no key".to_owned(),
        };
        let only = Self::Only(item.writers.iter().map(named).collect());
        (!item.remove).then_some(if item.everyone { Self::Everyone } else { only })
    }

    fn lines(self) -> Vec<String> {
        match self {
            Self::Everyone => vec!["every member".to_owned()],
            Self::Only(names) if names.is_empty() => vec!["nobody".to_owned()],
            Self::Only(mut names) => {
                names.sort();
                names
            }
        }
    }
}

/// The lines of a rule. A run of empty ones counts once, so that it cannot push the rest off the screen.
fn lines_of(expression: &str) -> Vec<String> {
    let lines = expression.split('\n').map(|line| visible(&line.replace('\t', "    ")));
    let mut lines = Vec::from_iter(lines);
    lines.dedup_by(|next, last| next.trim().is_empty() && last.trim().is_empty());
    lines
}

impl Difference {
    fn new(what: &str, before: Option<Vec<String>>, after: Option<Vec<String>>) -> Self {
        let verb = match (&before, &after) {
            (_, None) => "Delete",
            (None, _) => "Set",
            _ => "Change",
        };
        let (before, after) = (before.unwrap_or_default(), after.unwrap_or_default());
        let runs = similar::capture_diff_slices(Algorithm::Myers, &before, &after);
        let lines = runs.iter().flat_map(|run| run.iter_changes(&before, &after)).map(|line| {
            let mark = match line.tag() {
                ChangeTag::Equal => ' ',
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
            };
            format!("{mark} {}", line.value())
        });
        Self { act: 0, title: format!("{verb} {what}."), lines: lines.collect() }
    }

    /// That of a rule for values. `None` stands for no rule.
    #[must_use]
    pub fn of_rule(keys: &Coverage, before: Option<&str>, after: Option<&str>) -> Self {
        let limit = if *keys == Coverage::all() { " but those of parallel chains" } else { "" };
        let what = format!("the rule for {}{limit}", keys.words());
        let before = before.map(|rule| RuleParts::of(keys, rule));
        let after = after.map(|rule| RuleParts::of(keys, rule));
        let lines = |parts: RuleParts<'_>| -> Vec<String> {
            let setting = parts.is_detached.then(|| "detached = true".to_owned());
            setting.into_iter().chain(parts.further.into_iter().flat_map(lines_of)).collect()
        };
        let mut difference = Self::new(&what, before.map(lines), after.map(lines));
        difference.title += match [before, after].map(|rule| rule.is_some_and(|it| it.is_detached))
        {
            [false, true] => " The map then takes only detached values.",
            [true, false] => {
                " The map is then no longer detached: every member can read a clear value for ever."
            }
            _ => "",
        };
        difference
    }

    /// That of a list of writers. `None` stands for no list.
    #[must_use]
    pub fn of_writers(
        keys: &Coverage,
        before: Option<WriterList>,
        after: Option<WriterList>,
    ) -> Self {
        let what = format!("the list of who may write {}", keys.words());
        Self::new(&what, before.map(WriterList::lines), after.map(WriterList::lines))
    }

    /// That of an index which comes or goes.
    #[must_use]
    pub fn of_index(indexed: &Indexed, adds: bool) -> Self {
        let title = format!(
            "{} the index on {}.",
            if adds { "Add" } else { "Remove" },
            governance::index_words(indexed)
        );
        Self { act: 0, title, lines: Vec::new() }
    }

    /// Those of a proposal, for a node with this state. Only an open proposal replaces what the state has.
    #[must_use]
    pub fn in_state(proposal: &Proposal, state: &dyn Maps, is_open: bool) -> Vec<Self> {
        Self::all(proposal, &Names::State(state), |map, row| {
            let listed = proposal.listed.iter().find(|it| it.map == map && it.key == row);
            match listed {
                Some(listed) if listed.value.is_none() => Some(None),
                Some(listed) => listed.holds(state).then(|| state.get(map, row)),
                None => is_open.then(|| state.get(map, row)),
            }
        })
    }

    /// Those of the proposal in a file.
    #[must_use]
    pub fn in_file(file: &governance::ProposalFile) -> Vec<Self> {
        let proposal = &file.record.proposal;
        Self::all(proposal, &Names::Claimed(&file.names), |map, row| {
            let listed = proposal.listed.iter().find(|it| it.map == map && it.key == row)?;
            let Some(hash) = listed.value else { return Some(None) };
            file.replaced.iter().find(|value| sha256(value) == hash).cloned().map(Some)
        })
    }

    /// `replaced` gives the value that a row has before the proposal, or `None` if that is unknown.
    fn all(
        proposal: &Proposal,
        names: &Names<'_>,
        replaced: impl Fn(&str, &[u8]) -> Option<Option<Value>>,
    ) -> Vec<Self> {
        let difference = |(place, act): (usize, &Act)| {
            let (before, mut shown) = match act {
                Act::Rule { coverage, expression } => {
                    let before = replaced(RULES, &coverage.row());
                    let text = before.iter().flatten().find_map(|value| rule_expression(value));
                    let shown = Self::of_rule(coverage, text, expression.as_deref());
                    (before, shown)
                }
                Act::Item(item) => {
                    let OwnerItem::Writers(item) = &**item else { return None };
                    let keys = Coverage { map: item.map.clone(), prefix: item.prefix.clone() };
                    let before = replaced(WRITERS, &keys.row());
                    let list =
                        |value: &Value| WriterList::of(&WritersItem::decode(&**value).ok()?, names);
                    let list = before.iter().flatten().find_map(list);
                    (before, Self::of_writers(&keys, list, WriterList::of(item, names)))
                }
                _ => return None,
            };
            if before.is_none() {
                shown.title += " What it replaces is not known here.";
            }
            Some(Self { act: place, ..shown })
        };
        proposal.acts.iter().enumerate().filter_map(difference).collect()
    }
}
