//! The named check that has refused a write, and its place in a node's sentence.

use serde::{Deserialize, Serialize};

/// The part of a rule that has refused a write. No block records it, so it is a node's word.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FailedCheck {
    /// What programs compare.
    pub name: String,
    /// What the owners have written for the person whose write it refuses.
    pub message: String,
}

impl FailedCheck {
    /// What follows the words of a [`RuleRefusal`](super::RuleRefusal) in a node's sentence. The leader
    /// of a `cft` group can tell its followers nothing but that sentence.
    #[must_use]
    pub fn clause(&self) -> String {
        format!("by check \"{}\" ({})", self.name, serde_json::Value::from(self.message.as_str()))
    }

    /// Reads the [`Self::clause`] with which a text begins.
    pub(super) fn of_clause(text: &str) -> Option<Self> {
        let (name, rest) = text.strip_prefix("by check \"")?.split_once("\" (")?;
        let message =
            serde_json::Deserializer::from_str(rest).into_iter::<String>().next()?.ok()?;
        Some(Self { name: name.to_owned(), message })
    }

    /// The text for people: the message, and then a sentence about the refusal without that message.
    #[must_use]
    pub fn before(&self, sentence: &str) -> String {
        let rest = sentence.replacen(&format!(" {}", self.clause()), "", 1);
        format!("{} (check \"{}\": {rest})", self.message, self.name)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::chain::result::BreachCause;
    use crate::governance::{Coverage, RuleRefusal};

    proptest! {
        #[test]
        fn a_sentence_gives_its_check_back_and_no_key_or_value_forges_one(message in ".*") {
            let check = FailedCheck { name: "quantity".to_owned(), message };
            let clause = check.clause();
            let refusal = RuleRefusal::new("m", clause.as_bytes(), Coverage::all(), BreachCause::False);
            let forged = format!("{refusal} at {clause}");
            prop_assert_eq!(refusal.clone().explained_by(&forged).check, None);
            let sentence = format!("{refusal} {clause} at x");
            let shown = format!("{} (check \"quantity\": {refusal} at x)", check.message);
            prop_assert_eq!(check.before(&sentence), shown);
            prop_assert_eq!(refusal.explained_by(&sentence).check, Some(check));
        }
    }
}
