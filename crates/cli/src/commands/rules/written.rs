//! Joins the `rule` and the checks of a table into one expression, and finds its parts in the file again.

use std::collections::BTreeMap;

use quorate_cel::Span;
use quorate_cel::checks::{Check, Flaw, JoinError, Parts};
use serde::Deserialize;
use toml::Spanned;

use super::set::expanded;

/// The table `[map.MAP.check.NAME]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckTable {
    message: Spanned<String>,
    rule: Spanned<String>,
}

/// Where a file has an expression. Like all places here, it counts the bytes of the file.
#[derive(Clone, Copy)]
enum Origin {
    /// The expression stands here byte for byte.
    Verbatim(usize),
    /// A string begins here that has escapes or the name of a preset.
    Rewritten(usize),
}

impl Origin {
    fn of(text: &str, rule: &Spanned<String>) -> Self {
        let start = rule.span().start;
        let within =
            text.get(rule.span()).and_then(|string| string.find(&expanded(rule.get_ref())));
        within.map_or(Self::Rewritten(start), |within| Self::Verbatim(start + within))
    }

    const fn place(self, part: Span) -> usize {
        match self {
            Self::Verbatim(start) => start + part.start,
            Self::Rewritten(start) => start,
        }
    }
}

struct CheckPlaces {
    name: usize,
    message: usize,
    rule: Origin,
}

/// The rule of one table.
pub struct WrittenRule {
    /// All parts together, without the guard of a detached map.
    pub expression: String,
    /// The place of the table's name.
    pub at: usize,
    parts: Parts,
    unnamed: Option<Origin>,
    /// By the names of the checks.
    places: BTreeMap<String, CheckPlaces>,
}

impl WrittenRule {
    /// Reads the fields of the table at the byte `at` of the file `text`.
    ///
    /// # Errors
    /// The place of a mistake, and what is wrong there.
    pub fn new(
        text: &str,
        at: usize,
        rule: Option<&Spanned<String>>,
        checks: BTreeMap<Spanned<String>, CheckTable>,
    ) -> Result<Self, (usize, String)> {
        let mut written = Self {
            expression: String::new(),
            at,
            parts: Parts { unnamed: rule.map(|rule| expanded(rule.get_ref())), checks: Vec::new() },
            unnamed: rule.map(|rule| Origin::of(text, rule)),
            places: BTreeMap::new(),
        };
        // The order in the file decides which check a refusal names.
        let mut checks = Vec::from_iter(checks);
        checks.sort_by_key(|(name, _)| name.span().start);
        for (name, CheckTable { message, rule }) in checks {
            let places = CheckPlaces {
                name: name.span().start,
                message: message.span().start,
                rule: Origin::of(text, &rule),
            };
            written.places.insert(name.get_ref().clone(), places);
            written.parts.checks.push(Check {
                name: name.into_inner(),
                rule: expanded(rule.get_ref()),
                message: message.get_ref().trim().to_owned(),
            });
        }
        match written.parts.join() {
            Ok(expression) => Ok(Self { expression, ..written }),
            Err(error) => Err((written.place_of_flaw(&error), error.to_string())),
        }
    }

    /// The name of each check, and its place.
    pub fn checks(&self) -> impl Iterator<Item = (&str, usize)> {
        self.places.iter().map(|(name, places)| (name.as_str(), places.name))
    }

    /// The place of a span of the joined expression.
    pub fn place(&self, span: Span) -> usize {
        self.parts.at(span).map_or(self.at, |(check, span)| self.place_in_part(check, span))
    }

    fn place_in_part(&self, check: Option<&Check>, span: Span) -> usize {
        let origin = check.map(|check| self.places[&check.name].rule).or(self.unnamed);
        origin.map_or(self.at, |origin| origin.place(span))
    }

    fn place_of_flaw(&self, error: &JoinError) -> usize {
        match (&error.flaw, error.check.map(|index| &self.parts.checks[index])) {
            (Flaw::Expression(mistake), check) => self.place_in_part(check, mistake.span),
            (Flaw::Message, Some(check)) => self.places[&check.name].message,
            (_, Some(check)) => self.places[&check.name].name,
            (_, None) => self.at,
        }
    }
}
