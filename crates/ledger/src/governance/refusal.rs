//! Names the rule and the key behind a [`Breach`], of which a block records only numbers.

use std::fmt;

use super::{Coverage, FailedCheck, quoted};
use crate::chain::result::{Breach, BreachCause};
use crate::encoding::proto::MapWrite;
use crate::parallel::Title;

/// A [`Breach`] with the names from its trx.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RuleRefusal {
    /// The map of the refused write.
    pub map: String,
    /// Its key.
    pub key: Vec<u8>,
    /// The keys of the rule. `None` if the budget has ended in the rule for all maps or outside any rule, which a block
    /// does not tell apart.
    pub rule: Option<Coverage>,
    /// Why.
    pub cause: BreachCause,
    /// The rule's named check, if a node has said which has failed. No proof covers it.
    pub check: Option<FailedCheck>,
}

impl RuleRefusal {
    /// `rule` is what [`Breach::coverage`] gives.
    #[must_use]
    pub fn new(map: &str, key: &[u8], rule: Coverage, cause: BreachCause) -> Self {
        let is_known = cause != BreachCause::Budget || rule != Coverage::all();
        Self {
            map: map.to_owned(),
            key: key.to_vec(),
            rule: is_known.then_some(rule),
            cause,
            check: None,
        }
    }

    /// The same with the check that a node's sentence about this refusal names.
    #[must_use]
    pub fn explained_by(self, sentence: &str) -> Self {
        let check = sentence.strip_prefix(&format!("{self} ")).and_then(FailedCheck::of_clause);
        Self { check, ..self }
    }

    /// For a write to a parallel chain: with the names that the main group has for its maps.
    #[must_use]
    pub fn in_chain(self, title: &Title) -> Self {
        let rule = self.rule.map(|rule| rule.in_chain(title));
        Self { map: format!("{title}/{}", self.map), rule, ..self }
    }
}

impl fmt::Display for RuleRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, map) = (quoted(&String::from_utf8_lossy(&self.key)), quoted(&self.map));
        match self.rule.as_ref().filter(|_| self.cause != BreachCause::Budget) {
            Some(rule) => write!(f, "the rule for {rule} refuses key {key} of map {map}"),
            None => {
                write!(f, "the rules exhaust the transaction's budget at key {key} of map {map}")
            }
        }
    }
}

impl Breach {
    /// The keys of the rule, given the refused write.
    #[must_use]
    pub fn coverage(self, map: &str, key: &[u8]) -> Coverage {
        key.get(..usize::from(self.scope)).map_or_else(Coverage::all, |prefix| Coverage {
            map: map.to_owned(),
            prefix: String::from_utf8_lossy(prefix).into_owned(),
        })
    }

    /// Names rule and key, given the trx's writes to the group's own maps.
    #[must_use]
    pub fn among(self, writes: &[MapWrite]) -> Option<RuleRefusal> {
        let MapWrite { map, key, .. } = writes.get(usize::from(self.write))?;
        Some(RuleRefusal::new(map, key, self.coverage(map, key), self.cause))
    }

    /// [`Self::among`] as a sentence.
    #[must_use]
    pub fn words(self, writes: &[MapWrite]) -> String {
        let unnamed = || format!("a rule refuses write {}", self.write);
        self.among(writes).map_or_else(unnamed, |refusal| refusal.to_string())
    }
}
