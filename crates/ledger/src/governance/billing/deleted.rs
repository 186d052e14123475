//! Counts what the tombstones of each account cost, from revision 1 on (USE-6, USE-7).

use super::{Changes, Charge};
use crate::encoding::ids::Address;
use crate::encoding::limits::{MAX_COUNTED_AT_ONCE, MAX_DELETED_QUOTAS};
use crate::encoding::revision::Revision;
use crate::governance::maps::{DELETED, rule_key};
use crate::governance::readers;
use crate::state::{Key, MapName, Maps, State, Value};

/// What an account has in the state, as its quota sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// The bytes that count towards the quota.
    pub bytes: u64,
    /// `None`: no limit.
    pub quota: Option<u64>,
    /// The bytes of its deleted keys. `None` in revision 0, where `bytes` has them.
    pub deleted: Option<u64>,
    /// Whether `bytes` may still have deleted keys from before revision 1.
    pub is_counting: bool,
}

impl Usage {
    /// That of an account in `state`.
    #[must_use]
    pub fn of(state: &dyn Maps, account: &Address) -> Self {
        let (quota, deleted) =
            (readers::quota(state, account), super::stored(state, DELETED, account));
        Self {
            bytes: charged((readers::usage(state, account), deleted), quota),
            quota,
            deleted: readers::revision(state).spares_deleted_keys().then_some(deleted),
            is_counting: matches!(Counted::of(state), Counted::UpTo(..)),
        }
    }

    /// The bytes of deleted keys that do not count towards the quota. `None` without a quota, and in revision 0.
    #[must_use]
    pub fn allowance(&self) -> Option<u64> {
        self.deleted.and(self.quota).map(allowance)
    }
}

const fn allowance(quota: u64) -> u64 {
    quota.saturating_mul(MAX_DELETED_QUOTAS)
}

/// USE-6: what counts towards a quota, of all bytes of an account and those of its counted tombstones.
pub(super) fn charged((all, deleted): (u64, u64), quota: Option<u64>) -> u64 {
    all.saturating_sub(deleted.min(quota.map_or(u64::MAX, allowance)))
}

/// USE-7: the tombstones that [`DELETED`] has.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
enum Counted {
    #[default]
    Nothing,
    UpTo(MapName, Key),
    All,
}

impl Counted {
    fn of(state: &dyn Maps) -> Self {
        let read = |row: Value| {
            let (length, rest) = row.split_first()?;
            let (map, key) = rest.split_at_checked(usize::from(*length))?;
            let map = std::str::from_utf8(map).ok()?;
            Some(if map.is_empty() { Self::All } else { Self::UpTo(map.into(), key.into()) })
        };
        state.get(DELETED, &[]).and_then(read).unwrap_or_default()
    }

    fn encode(&self) -> Option<Value> {
        match self {
            Self::Nothing => None,
            Self::UpTo(map, key) => Some(rule_key(map, key).into()),
            Self::All => Some([0].into()),
        }
    }
}

/// How one block changes [`DELETED`].
#[derive(Debug, Default)]
pub(super) struct Tombstones {
    counted: Counted,
    /// Whether this block has counted tombstones of earlier ones, or has ended that.
    has_moved: bool,
    pub(super) changes: Changes,
}

impl Tombstones {
    /// USE-7: what the block after `base` begins with.
    pub(super) fn after(base: &State, revision: Revision) -> Self {
        if !revision.spares_deleted_keys() {
            return Self::default();
        }
        let before = Counted::of(base);
        let mut new = Self { counted: Counted::All, ..Self::default() };
        let (first, from) = match &before {
            Counted::All => return new,
            Counted::Nothing => ("", Vec::new()),
            Counted::UpTo(map, key) => (map.as_str(), [&key[..], &[0]].concat()),
        };
        let (mut rest, mut last) = (base.tombstones_from((first, &from)), None);
        for (map, key, entry) in rest.by_ref().take(MAX_COUNTED_AT_ONCE) {
            new.changes.replace(Charge::default(), Charge::of(map, &key, &entry));
            last = Some((map, key));
        }
        new.has_moved = last.is_some() || before != Counted::Nothing;
        if let Some(((map, key), _)) = last.zip(rest.next()) {
            new.counted = Counted::UpTo(map.into(), key);
        }
        new
    }

    /// Whether a tombstone of this key is counted.
    pub(super) fn counts(&self, map: &str, key: &[u8]) -> bool {
        match &self.counted {
            Counted::Nothing => false,
            Counted::UpTo(last_map, last_key) => (map, key) <= (last_map.as_str(), &last_key[..]),
            Counted::All => true,
        }
    }

    /// The rows of [`DELETED`] that the block writes. A group that has never deleted a key has none.
    pub(super) fn rows(&self, base: &State) -> Vec<(Key, Option<Value>)> {
        let mut rows = Vec::from_iter(self.changes.rows(base, DELETED));
        if self.has_moved || (!rows.is_empty() && Counted::of(base) != self.counted) {
            rows.push((Key::from(&[][..]), self.counted.encode()));
        }
        rows
    }
}
