//! Tries writes on any state, without a node or a block: for `quorate kv rules test`, and for the examples of a file.
//!
//! It calls what a block calls, in the same order: [`access`] for roles and lists of writers, and then the [`Judge`].

use quorate_cel::Write;
use quorate_cel::checks::Check;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::governance::detached::ERASED;
use quorate_ledger::governance::{Coverage, RuleRefusal};
use quorate_ledger::parallel::Title;
use quorate_ledger::state::{Maps, WriteSet};

use super::access::{self, Denial, Target};
use super::values::{Case, Judge};
use crate::limits::MAX_TRX_UNITS;

/// Why a group would refuse writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rejection {
    /// For people.
    pub sentence: String,
    /// The keys of the rule for values that refuses them, if one does.
    pub rule: Option<Coverage>,
    /// Its check, if the part that has decided has a name.
    pub check: Option<Check>,
}

/// What a group would say against the net effect of a trx on its own maps. A `cft` group has neither roles nor lists of
/// writers, and so no `signer`.
#[must_use]
pub fn refusal(case: &Case<'_>, signer: Option<&Sender>, writes: &WriteSet) -> Option<Rejection> {
    signer
        .and_then(|signer| denial(case.state, signer, "", writes))
        .or_else(|| objection(case, None, writes))
}

/// As [`refusal`], for the maps of a parallel chain. The state of the `main` group has the roles and the lists.
#[must_use]
pub fn refusal_in_chain(
    case: &Case<'_>,
    title: &Title,
    main: Option<(&dyn Maps, &Sender)>,
    writes: &WriteSet,
) -> Option<Rejection> {
    main.and_then(|(state, signer)| denial(state, signer, title.as_str(), writes))
        .or_else(|| objection(case, Some(title), writes))
}

/// DET-3: whether the rules for `erase:MAP` let the sender erase another firm's value with this reference.
#[must_use]
pub fn may_erase(case: &Case<'_>, map: &str, key: &[u8], reference: &[u8]) -> bool {
    let write = Write { map, key, old: Some(reference), new: Some(ERASED) };
    let mut units = MAX_TRX_UNITS;
    Judge::default().permits_erasure(case, write, &mut units)
}

fn denial(state: &dyn Maps, signer: &Sender, ledger: &str, writes: &WriteSet) -> Option<Rejection> {
    let targets =
        writes.iter().filter_map(|(map, key, new)| Target::new(ledger, map, key, new.is_some()));
    let sentence = match access::may_write(state, signer, targets).err()? {
        Denial::NotAMember => "the sender is no member of the group".to_owned(),
        Denial::Reader => "the sender is a reader, or the application of one".to_owned(),
        Denial::Listed => "the lists for MAP_WRITE do not let the sender write".to_owned(),
        Denial::Rule(list) => format!("{list} does not name the sender among its writers"),
    };
    Some(Rejection { sentence, rule: None, check: None })
}

fn objection(case: &Case<'_>, chain: Option<&Title>, writes: &WriteSet) -> Option<Rejection> {
    let objection = Judge::explaining().objection(case, writes, MAX_TRX_UNITS)?;
    let ((map, key), breach) = (objection.write(), objection.breach(&[]));
    let names = RuleRefusal::new(map, key, breach.coverage(map, key), breach.cause);
    let names = chain.into_iter().fold(names, RuleRefusal::in_chain);
    let sentence =
        objection.part().map_or_else(|| names.to_string(), |part| format!("{names} {part}"));
    Some(Rejection { sentence, rule: names.rule, check: objection.check() })
}
