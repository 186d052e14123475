//! VAL-1: which rules the owners can set.

use quorate_cel::{Edition, Rule, Span};
use quorate_ledger::governance::maps::RULES;
use quorate_ledger::governance::{self, Coverage, quoted, rule_value, visible};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::parallel::TitleError;
use quorate_ledger::service::ccf::maps::is_reserved;
use quorate_ledger::state::sealed::is_encrypted;
use quorate_ledger::state::{MAX_MAP_NAME, SYSTEM, StateView};

use super::outline::Citation;
use crate::executor::parallel::terms::{Place, note_rule};
use crate::limits::{MAX_LONG_RULE_BYTES, MAX_RULE_BYTES, MAX_RULE_PREFIX, MAX_RULES};

/// A finding about a part of an expression with its place, on one line.
#[must_use]
pub fn located(source: &str, span: Span, finding: &impl ToString) -> String {
    located_at(span.of(source), &Citation::within(source, span), finding)
}

/// [`located`] for a part whose position the caller has chosen.
pub(super) fn located_at(part: &str, at: &Citation, finding: &impl ToString) -> String {
    let part: String = part.chars().take(200).collect();
    let part = Vec::from_iter(part.split('\n').map(str::trim)).join(" ");
    format!("at {} ({}): {}", quoted(&part), at.text, visible(&finding.to_string()))
}

/// Checks that a rule can cover these keys, in a group that is `private` or not.
///
/// # Errors
/// Why it cannot, for people.
pub fn check(coverage: &Coverage, private: bool) -> Result<(), String> {
    let within = coverage.chain().map(|(_, within)| within);
    let (Coverage { map, prefix }, is_own) =
        (within.as_ref().unwrap_or(coverage), within.is_none());
    Err(if map.is_empty() || coverage.map.len() > MAX_MAP_NAME {
        format!("the name of a map has 1 to {MAX_MAP_NAME} bytes, with the title of its chain")
    } else if prefix.len() > MAX_RULE_PREFIX {
        format!("a prefix has at most {MAX_RULE_PREFIX} bytes")
    } else if map == Coverage::ALL_MAPS && !prefix.is_empty() {
        "the rule for all maps cannot have a prefix".to_owned()
    } else if map.starts_with(SYSTEM) || is_reserved(map) {
        "a rule cannot cover a system map".to_owned()
    } else if is_own && map.contains('/') {
        format!("a name with `/` stands for TITLE/MAP of a parallel chain, and {TitleError}")
    } else if is_own && private && is_encrypted(map) {
        "the producers of a private group read only maps whose names begin with `public:`, so a rule must name one of these"
            .to_owned()
    } else {
        return Ok(());
    })
}

/// Checks that a group whose rules are in this edition has room for all these expressions.
///
/// # Errors
/// The limit that they exceed, for people.
pub fn fits(
    edition: Edition,
    rules: impl IntoIterator<Item = impl AsRef<str>>,
) -> Result<(), String> {
    let mut count = 0;
    let mut bytes = 0;
    for rule in rules {
        let length = rule.as_ref().len();
        edition
            .check_length(length)
            .map_err(|fault| format!("a rule with its checks has {length} bytes, but {fault}"))?;
        count += 1;
        bytes += length as u64;
    }
    if count > MAX_RULES {
        Err(format!("a group has at most {MAX_RULES} rules, and this one would have {count}"))
    } else if !edition.has_library() && bytes > MAX_RULE_BYTES {
        Err(format!(
            "the rules would have {bytes} bytes together, but this group allows at most {MAX_RULE_BYTES}. Up to \
             {MAX_LONG_RULE_BYTES} bytes need revision 3, which `quorate group upgrade` enables"
        ))
    } else if bytes > MAX_LONG_RULE_BYTES {
        Err(format!(
            "the rules would have {bytes} bytes together, but a group allows at most {MAX_LONG_RULE_BYTES}: shorten \
             their messages and comments, or remove a rule"
        ))
    } else {
        Ok(())
    }
}

/// Carries out act 9 at `place`. After an error `state` may have its write.
pub(crate) fn set(
    state: &mut StateView<'_>,
    place: Place,
    private: bool,
    coverage: &Coverage,
    expression: Option<&str>,
) -> Result<(), String> {
    let is_about_waiting =
        coverage.waiting().is_some() && governance::revision(state).has_wait_rules();
    check(coverage, private && !is_about_waiting)?;
    note_rule(state, place, coverage).map_err(|error| error.to_string())?;
    let row = coverage.row();
    let Some(expression) = expression else {
        state.get(RULES, &row).ok_or_else(|| format!("there is no rule for {coverage}"))?;
        return state.delete(RULES, row).map_err(|error| error.to_string());
    };
    let edition = match super::edition(state) {
        Edition::Strict if mutated(Mutant::GovernLongRulesEarly) => Edition::Library,
        edition => edition,
    };
    fits(edition, [expression])?;
    Rule::parse_in(edition, expression).map_err(|error| {
        format!("the expression has an error {}", located(expression, error.span, &error))
    })?;
    state.put(RULES, row, rule_value(expression)).map_err(|error| error.to_string())?;
    fits(edition, governance::rules(state).map(|(_, source)| source))
}
