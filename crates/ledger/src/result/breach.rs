//! The result of a trx that a rule has refused.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::codec::{CodecError, Reader, Writer};
use crate::govern::{Coverage, quoted};
use crate::parallel::Title;
use crate::proto::MapWrite;

/// Why a rule has not accepted a write. A block records no message, because messages change between releases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BreachCause {
    /// The expression is false.
    False = 0,
    /// Its value is an error, or no bool.
    Error = 1,
    /// The trx has exhausted its budget.
    Budget = 2,
}

/// Which rule has refused which write of a trx.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Breach {
    /// Place of the key's last write among those to the group's own maps, from 0. In a parallel chain: among those to it.
    pub write: u16,
    /// Why.
    pub cause: BreachCause,
    /// The length of the rule's prefix, or [`Self::ALL_MAPS`].
    pub scope: u16,
}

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
}

impl RuleRefusal {
    /// `rule` is what [`Breach::coverage`] gives.
    #[must_use]
    pub fn new(map: &str, key: &[u8], rule: Coverage, cause: BreachCause) -> Self {
        let is_known = cause != BreachCause::Budget || rule != Coverage::all();
        Self { map: map.to_owned(), key: key.to_vec(), rule: is_known.then_some(rule), cause }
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
    /// The scope of the rule for all maps, and of a budget that has ended outside any rule.
    pub const ALL_MAPS: u16 = u16::MAX;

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

    pub(super) fn encode(self, writer: &mut Writer) {
        writer.u16(self.write);
        writer.u8(self.cause as u8);
        writer.u16(self.scope);
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let write = reader.u16()?;
        let cause = match reader.u8()? {
            0 => BreachCause::False,
            1 => BreachCause::Error,
            2 => BreachCause::Budget,
            _ => return Err(CodecError::Invalid("cause of a rule's refusal")),
        };
        Ok(Self { write, cause, scope: reader.u16()? })
    }
}
