//! The writers, signers and owners that a proof names.

use std::fmt;

use serde::Serialize;

use crate::encoding::ids::BlockId;

/// A key with the name that the group's state has for it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub struct Party {
    /// `None` if the key is no member's. That of an application is `sponsor/name`. Several keys can have one name.
    pub name: Option<String>,
    /// The key, or its Ethereum address if the proof has only that.
    pub key: String,
}

impl Party {
    /// Whether it is the member with this name, or one of that member's applications.
    #[must_use]
    pub fn acts_for(&self, member: &str) -> bool {
        let rest = self.name.as_deref().and_then(|name| name.strip_prefix(member));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name} ({})", self.key),
            None => f.write_str(&self.key),
        }
    }
}

/// Who has written or deleted a value.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct WrittenBy {
    /// The sender, or its account.
    #[serde(flatten)]
    pub party: Party,
    /// Whether the proof has the transaction that this key has signed. Otherwise it shows only the account that pays
    /// for the value: the sender was this member, or one of its applications.
    pub signed: bool,
}

impl fmt::Display for WrittenBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.signed { "" } else { "the account of " }, self.party)
    }
}

/// The owners and signers that a file proves. The writers are in its [facts](super::anchored::KeyFact::writer).
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Parties {
    /// The block after which the group has these owners and names: that of the claim, or a later one.
    pub block_id: BlockId,
    /// Whether hashes lead from the anchor to that block. Otherwise producers vouch for it, also beside a fixed claim.
    pub fixed: bool,
    /// The owners.
    pub owners: Vec<Party>,
    /// How many of them must agree to an act.
    pub threshold: usize,
    /// Whether the block that the facts are about had other owners, or another threshold.
    pub owners_changed: bool,
    /// [`Standing::signers`](crate::proofs::Standing::signers), in that order.
    pub signers: Vec<Party>,
    /// The sender, if the claim is a transaction.
    pub sender: Option<Party>,
}

impl Parties {
    /// A sentence for people, if one owner needs nobody's consent.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        Self::warning_for(&self.owners, self.threshold)
    }

    /// As [`Self::warning`], for owners that come from elsewhere.
    #[must_use]
    pub fn warning_for(owners: &[Party], threshold: usize) -> Option<String> {
        let who = match owners {
            _ if threshold != 1 => return None,
            [only] => only.to_string(),
            several => format!("each of the {} owners", several.len()),
        };
        Some(format!("one owner rules alone: {who} can change rules, members and producers"))
    }
}
