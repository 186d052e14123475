//! The entries of a list of writers.
//!
//! A key that stands twice in [`WritersItem::writers`] names a firm together with its applications. Release 0.5.0 could
//! not read a proposal with a new field. It executes no list with such a pair, but shows an owner whom the list names.

use std::collections::BTreeMap;

use quorate_crypto::member::MemberPublicKey;

use crate::encoding::proto::WritersItem;

/// A member that a list lets write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ListedWriter {
    /// One of the keys that the member has had.
    pub key: MemberPublicKey,
    /// Whether its present and future applications may write, too.
    pub with_applications: bool,
}

impl ListedWriter {
    /// What follows a firm's name or key to include its applications.
    pub const WITH_APPLICATIONS: &str = "/*";

    /// The name or key in a text, and whether the text includes the applications.
    #[must_use]
    pub fn split(text: &str) -> (&str, bool) {
        text.strip_suffix(Self::WITH_APPLICATIONS).map_or((text, false), |firm| (firm, true))
    }

    /// The field [`WritersItem::writers`] for these members. Of two entries for one key the wider counts.
    #[must_use]
    pub fn encode(writers: impl IntoIterator<Item = Self>) -> Vec<Vec<u8>> {
        let mut widest = BTreeMap::<Vec<u8>, bool>::new();
        for Self { key, with_applications } in writers {
            *widest.entry(key.as_bytes().to_vec()).or_default() |= with_applications;
        }
        widest.into_iter().flat_map(|(key, twice)| vec![key; 1 + usize::from(twice)]).collect()
    }

    /// The members of a list; `None` if an entry is no key, or stands more than twice in a row.
    #[must_use]
    pub fn all(item: &WritersItem) -> Option<Vec<Self>> {
        let read = |same: &[Vec<u8>]| {
            let key = MemberPublicKey::from_bytes(&same[0]).ok()?;
            (same.len() <= 2).then_some(Self { key, with_applications: same.len() == 2 })
        };
        item.writers.chunk_by(|one, next| one == next).map(read).collect()
    }

    /// The firms that a list names with their applications. It decodes no other key.
    pub fn firms(item: &WritersItem) -> impl Iterator<Item = MemberPublicKey> {
        let pairs = item.writers.windows(2).filter(|pair| pair[0] == pair[1]);
        pairs.filter_map(|pair| MemberPublicKey::from_bytes(&pair[0]).ok())
    }
}

impl std::fmt::Display for ListedWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let suffix = if self.with_applications { Self::WITH_APPLICATIONS } else { "" };
        write!(f, "{}{suffix}", self.key)
    }
}
