//! Whose turns a recording has.

use std::fmt;
use std::str::FromStr;

use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::parallel::Title;

/// The member of a group, or of one of its parallel chains.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Subject {
    /// The group. Its storage key seals the recording.
    pub group: GroupId,
    /// The chain, if the recording is of one.
    pub chain: Option<Title>,
}

impl From<GroupId> for Subject {
    fn from(group: GroupId) -> Self {
        Self { group, chain: None }
    }
}

impl Subject {
    /// The name of its directory in the ring: `GROUP` or `GROUP.TITLE`.
    pub(super) fn directory(&self) -> String {
        let group = self.group;
        self.chain.as_ref().map_or_else(|| group.to_string(), |title| format!("{group}.{title}"))
    }
}

/// Reads the name of a directory in the ring.
impl FromStr for Subject {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        let (group, chain) =
            name.split_once('.').map_or((name, None), |(id, title)| (id, Some(title)));
        let chain = chain.map(str::parse).transpose().map_err(drop)?;
        Ok(Self { group: group.parse().map_err(drop)?, chain })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(title) = &self.chain {
            write!(f, "chain {title} of ")?;
        }
        write!(f, "group {}", self.group)
    }
}
