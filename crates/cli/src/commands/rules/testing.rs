//! Reviews the rules of a file and runs its examples, for `quorate kv rules test FILE` and for `apply`.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_cel::{Edition, Rule};
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::quoted;
use quorate_ledger::state::ordered::{self, Definition, ordered_indexes};
use quorate_node::review::Reviewer;
use quorate_replica::executor::trial::{GroupKind, Sandbox};
use quorate_replica::limits::MAX_TRX_UNITS;
use serde::Serialize;

use super::bench::Bench;
use super::examples::{Example, entries};
use super::file::RulesFile;
use super::set::coverage;
use crate::commands::proposal::warn;
use crate::error::{CliError, Result};
use crate::output::{Report, count, inline, print_for_people};

/// The outcome of a file's examples.
#[derive(Debug, Serialize)]
pub struct Tested {
    pub examples: usize,
    /// A sentence for each.
    pub failed_examples: Vec<String>,
    pub warnings: Vec<String>,
    /// The firms and applications among which the examples ran.
    pub members: Vec<String>,
    /// The units that the rules may use for one transaction.
    pub budget: u64,
    /// One for each example, in their order.
    pub costs: Vec<Cost>,
    /// What parsing the rules has cost all examples together.
    #[cfg(test)]
    #[serde(skip)]
    pub parsing_units: u64,
}

/// What an example uses of the budget.
#[derive(Clone, Debug, Serialize)]
pub struct Cost {
    pub name: String,
    /// The line of its name.
    pub line: usize,
    pub units: u64,
}

impl Tested {
    /// A line for each example with its share of the budget. It is empty without examples.
    pub fn cost_table(&self) -> String {
        let row = |Cost { name, units, .. }: &Cost| {
            // Rounding up keeps a cost from looking like none.
            let tenths = (units * 1000).div_ceil(self.budget);
            format!("{units:>6}  {:>3}.{}%  {}\n", tenths / 10, tenths % 10, inline(name))
        };
        let heading = (!self.costs.is_empty()).then(|| " units  budget  example\n".to_owned());
        heading.into_iter().chain(self.costs.iter().map(row)).collect()
    }

    /// The words which say that all examples have passed, or an error with the failures.
    pub fn verdict(&self) -> Result<String> {
        let all = count(self.examples as u64, "example");
        if self.failed_examples.is_empty() {
            return Ok(format!("{all} passed"));
        }
        let failures = self.failed_examples.join("\n  ");
        Err(CliError::failed(format!(
            "{} of {all} failed:\n  {failures}",
            self.failed_examples.len()
        )))
    }

    /// Prints the warnings, and returns [`Self::verdict`].
    pub fn report(&self) -> Result<String> {
        warn(&self.warnings);
        self.verdict().map_err(|error| error.with(self))
    }
}

/// The ordered indexes of each map.
type IndexesByMap = BTreeMap<String, Vec<Definition>>;

/// Describes each value of an example that an ordered index cannot place. Ranges would not contain it.
fn unplaced_values(indexes: &IndexesByMap, example: &Example) -> impl Iterator<Item = String> {
    entries(&example.put).flat_map(move |(map, key, value)| {
        let cannot_place =
            move |index: &&Definition| ordered::elements(index, 0, value.as_bytes()).is_none();
        indexes.get(map).into_iter().flatten().filter(cannot_place).map(move |index| {
            format!(
                "writes a value to key {} that the ordered index {} cannot place, so no range would contain it: \
                 correct the value or the index, and let a rule require the index's fields",
                quoted(key),
                quoted(&index.name)
            )
        })
    })
}

impl RulesFile {
    /// Tests the file for a new consortium of its own members, or for a new `cft` group if its senders belong to one.
    ///
    /// # Errors
    /// The first mistake in the file. A failed example is none.
    pub fn test(&self) -> Result<Tested> {
        let parties = self.parties()?;
        let kind = match parties {
            Some(_) => GroupKind::NEW_CONSORTIUM,
            None => GroupKind::Cft(Revision::NEWEST),
        };
        let reviewer = Reviewer { edition: Edition::NEWEST, parties };
        let mut warnings = self.review(&reviewer)?;
        let mut tested = self.run_examples(self.new_group(kind, &reviewer)?, &reviewer)?;
        warnings.append(&mut tested.warnings);
        Ok(Tested { warnings, ..tested })
    }

    /// The warnings about the expressions, or their first mistake.
    pub(super) fn review(&self, reviewer: &Reviewer) -> Result<Vec<String>> {
        let mut all = Vec::new();
        for (keys, rule) in &self.written {
            let warnings = reviewer
                .review(&coverage(keys), &rule.expression)
                .map_err(|error| self.mistake(rule.place(error.span), &error.to_string()))?;
            all.extend(warnings.iter().map(|it| self.finding(rule.place(it.span), &it.text)));
            // The executor would refuse it too, but could not say that the guard is the cause.
            if rule.detached_at.is_some() {
                Rule::parse_in(reviewer.edition, &self.wanted.rules[keys]).map_err(|error| {
                    self.mistake(rule.at, &format!("with `detached = true`, {error}"))
                })?;
            }
        }
        Ok(all)
    }

    /// Runs the examples in their order, in a group with these members.
    pub(super) fn run_examples(&self, sandbox: Sandbox, reviewer: &Reviewer) -> Result<Tested> {
        let mut indexes = IndexesByMap::new();
        for index in ordered_indexes(sandbox.state()) {
            indexes.entry(index.definition.map.clone()).or_default().push(index.definition);
        }
        let mut bench = Bench::new(sandbox, reviewer);
        let mut failed_examples = Vec::new();
        let mut unplaced = Vec::new();
        let mut costs = Vec::new();
        for example in &self.examples {
            let at = example.name.span().start;
            let name = example.name.get_ref();
            let subject = format!("the example {}", quoted(name));
            let mistake = |why: &str| self.mistake(at, &format!("{subject}: {why}"));
            let outcome = bench.run(example).map_err(|why| mistake(&why))?;
            let line = self.position(at).line;
            costs.push(Cost { name: name.clone(), line, units: outcome.units });
            let rejection = outcome.verdict.err();
            if rejection.is_none() {
                let warnings = unplaced_values(&indexes, example);
                unplaced.extend(warnings.map(|it| self.finding(at, &format!("{subject} {it}"))));
            }
            let failure = example.failure(rejection.as_deref(), |it| self.explain(it));
            if let Some(failure) = failure.map_err(mistake)? {
                failed_examples.push(self.finding(at, &format!("{subject} {failure}")));
            }
        }
        Ok(Tested {
            examples: self.examples.len(),
            failed_examples,
            warnings: [bench.reach.warnings(self), unplaced].concat(),
            members: reviewer.parties.iter().flatten().map(|party| party.name.clone()).collect(),
            budget: MAX_TRX_UNITS,
            costs,
            #[cfg(test)]
            parsing_units: bench.sandbox.parsing_units(),
        })
    }
}

/// `quorate kv rules test FILE`.
pub fn run(path: &Path, strict: bool) -> Result<Report> {
    let tested = RulesFile::read(path)?.test()?;
    let costs = tested.cost_table();
    let has_strict_warnings = strict && !tested.warnings.is_empty();
    if !costs.is_empty() && (has_strict_warnings || !tested.failed_examples.is_empty()) {
        print_for_people(costs.trim_end());
    }
    let passed = tested.report()?;
    if has_strict_warnings {
        let warnings = count(tested.warnings.len() as u64, "warning");
        return Err(CliError::failed(format!("{passed}, with {warnings}")).with(&tested));
    }
    if tested.members.is_empty() {
        return Ok(Report::of(&tested, format!("{costs}{passed}")));
    }
    let members = tested.members.join(", ");
    Ok(Report::of(&tested, format!("{costs}{passed}; the members are {members}")))
}
