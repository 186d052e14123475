//! The key-value state of a member: the committed state, and the writes after it.
//!
//! Writes enter the committed state when they are committed, in order, and never earlier. Writes
//! that are appended and not committed are in a layer above it, which a rollback removes.
//!
//! A turn can commit an entry that it has just appended, before the entry is on the disk. A leader
//! without followers does that. The store keeps the values that such commits replace until the next
//! turn. So if the disk fails, the member can still read what was committed and durable before.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use quorate_consensus::image::Image;
use quorate_consensus::raft::Seqno;
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::{Key, MapName, State, Value, WriteSet};

use super::replaced::RecentValues;

type Row = (Key, Value);

/// The newest pending write of each key of a map, and its transaction.
type Overlay = BTreeMap<Key, (Seqno, Option<Value>)>;

/// The committed state, and the writes after it.
#[derive(Debug, Default, Image)]
pub struct Store {
    committed: State,
    commit_idx: Seqno,
    pending: VecDeque<(Seqno, WriteSet)>,
    /// The newest pending write of each key.
    over: BTreeMap<MapName, Overlay>,
    /// The last entry that was durable when the turn began. `None` during the replay of a log, all of which
    /// is durable.
    durable: Option<Seqno>,
    /// The last transaction committed by a signature that is durable.
    settled: Seqno,
    /// The values that commits after [`Store::settled`] have replaced. `None` if the key did not
    /// exist.
    replaced: BTreeMap<MapName, BTreeMap<Key, Option<Value>>>,
    #[unsaved]
    recent: RecentValues,
}

impl Store {
    /// A store whose committed state is that of a snapshot at `seqno`.
    pub const fn from_snapshot(state: State, seqno: Seqno) -> Self {
        Self {
            committed: state,
            commit_idx: seqno,
            pending: VecDeque::new(),
            over: BTreeMap::new(),
            durable: None,
            settled: seqno,
            replaced: BTreeMap::new(),
            recent: RecentValues::new(),
        }
    }

    /// Begins a turn. Every entry up to `last` is durable.
    pub fn begin_turn(&mut self, last: Seqno) {
        (self.durable, self.settled) = (Some(last), self.commit_idx);
        self.replaced.clear();
    }

    /// The last entry that was durable when the turn began.
    pub fn durable_idx(&self) -> Seqno {
        self.durable.unwrap_or(self.commit_idx)
    }

    /// The last transaction that was committed and durable before the present turn, whose writes
    /// may still fail.
    pub const fn settled_idx(&self) -> Seqno {
        self.settled
    }

    /// A value in the state at [`Store::settled_idx`].
    pub fn settled(&self, map: &str, key: &[u8]) -> Option<Value> {
        match self.replaced.get(map).and_then(|keys| keys.get(key)) {
            Some(before) => before.clone(),
            None => self.committed.get(map, key),
        }
    }

    /// Entries of a map from key `from` on, in the state at [`Store::settled_idx`].
    pub fn settled_from<'a>(
        &'a self,
        map: &str,
        from: &[u8],
    ) -> impl Iterator<Item = (Key, Value)> + use<'a> {
        let range = (Bound::Included(from), Bound::Unbounded);
        let before = self.replaced.get(map).map(|keys| keys.range::<[u8], _>(range));
        let before = before.into_iter().flatten().map(|(key, value)| (&**key, value.as_ref()));
        merge(self.committed.iter_from(map, from), before)
    }

    /// The whole state at [`Store::settled_idx`].
    pub fn settled_state(&self) -> State {
        let mut state = self.committed.clone();
        for (map, keys) in &self.replaced {
            for (key, before) in keys {
                let mut undo = WriteSet::new();
                let written = match before {
                    Some(value) => undo.put(map, &**key, value.clone()),
                    None => undo.delete(map, &**key),
                };
                written.expect("a committed write has had this key, and another this value");
                state.apply(&undo);
            }
        }
        state
    }

    /// Whether no commit of the present turn has changed this map since [`Store::settled_idx`].
    pub fn is_settled(&self, map: &str) -> bool {
        !self.replaced.contains_key(map)
    }

    /// The values that the latest commits have replaced.
    pub const fn recent(&self) -> &RecentValues {
        &self.recent
    }

    /// The committed state.
    pub const fn committed(&self) -> &State {
        &self.committed
    }

    /// The same, to keep it within its memory. That changes no row.
    pub(super) const fn committed_mut(&mut self) -> &mut State {
        &mut self.committed
    }

    /// The last transaction in [`Store::committed`].
    pub const fn commit_idx(&self) -> Seqno {
        self.commit_idx
    }

    /// A value in the state after the last appended transaction.
    pub fn head(&self, map: &str, key: &[u8]) -> Option<Value> {
        match self.over.get(map).and_then(|keys| keys.get(key)) {
            Some((_, value)) => value.clone(),
            None => self.committed.get(map, key),
        }
    }

    /// Entries of a map from key `from` on, in the state after the last appended transaction.
    pub fn head_from<'a>(
        &'a self,
        map: &str,
        from: &[u8],
    ) -> impl Iterator<Item = (Key, Value)> + use<'a> {
        let range = (Bound::Included(from), Bound::Unbounded);
        let over = self.over.get(map).map(|keys| keys.range::<[u8], _>(range));
        let over = over.into_iter().flatten();
        let over = over.map(|(key, (_, value))| (&**key, value.as_ref()));
        merge(self.committed.iter_from(map, from), over)
    }

    /// How many transactions are appended and not committed.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Adds the writes of the appended transaction `seqno`.
    pub fn append(&mut self, seqno: Seqno, writes: WriteSet) {
        self.cover(seqno, &writes);
        self.pending.push_back((seqno, writes));
    }

    fn cover(&mut self, seqno: Seqno, writes: &WriteSet) {
        for (map, key, value) in writes.iter() {
            let keys = match self.over.get_mut(map) {
                Some(keys) => keys,
                None => self.over.entry(map.into()).or_default(),
            };
            keys.insert(key.into(), (seqno, value.cloned()));
        }
    }

    /// Moves the next transaction into the committed state, if it is not after `seqno`. Returns
    /// what it has written.
    pub fn commit_next(&mut self, seqno: Seqno) -> Option<(Seqno, WriteSet)> {
        let next = self.pending.front().filter(|(at, _)| *at <= seqno).map(|(at, _)| *at)?;
        let (_, writes) = self.pending.pop_front()?;
        if self.durable.is_some_and(|durable| seqno > durable) {
            self.keep_replaced(&writes);
        } else {
            self.settled = next;
        }
        self.committed.replace(&writes, |before| self.recent.push(next, before));
        self.commit_idx = next;
        for (map, key, _) in writes.iter() {
            let Some(keys) = self.over.get_mut(map) else { continue };
            if keys.get(key).is_some_and(|(at, _)| *at <= next) {
                keys.remove(key);
            }
            if keys.is_empty() {
                self.over.remove(map);
            }
        }
        Some((next, writes))
    }

    fn keep_replaced(&mut self, writes: &WriteSet) {
        for (map, key, _) in writes.iter() {
            let keys = match self.replaced.get_mut(map) {
                Some(keys) => keys,
                None => self.replaced.entry(map.into()).or_default(),
            };
            if !keys.contains_key(key) {
                keys.insert(key.into(), self.committed.get(map, key));
            }
        }
    }

    /// Removes all transactions after `after`.
    pub fn roll_back(&mut self, after: Seqno) {
        while self.pending.back().is_some_and(|(at, _)| *at > after) {
            self.pending.pop_back();
        }
        if !mutated(Mutant::CftRollbackKeepsState) {
            self.over.clear();
        }
        let pending = std::mem::take(&mut self.pending);
        for (seqno, writes) in &pending {
            self.cover(*seqno, writes);
        }
        self.pending = pending;
    }
}

/// Merges two sequences that are sorted by key. A row of `upper` replaces the row of `lower` with
/// the same key.
pub fn merge<'a>(
    lower: impl Iterator<Item = Row>,
    upper: impl Iterator<Item = (&'a [u8], Option<&'a Value>)>,
) -> impl Iterator<Item = Row> {
    let (mut lower, mut upper) = (lower.peekable(), upper.peekable());
    std::iter::from_fn(move || {
        loop {
            let below = match (upper.peek(), lower.peek()) {
                (None, _) => true,
                (Some(_), None) => false,
                (Some((key, _)), Some((low, _))) => low[..] < **key,
            };
            if below {
                return lower.next();
            }
            let (key, value) = upper.next()?;
            lower.next_if(|(low, _)| low[..] == *key);
            if let Some(value) = value {
                return Some((key.into(), value.clone()));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(rows: &[(&str, Option<&str>)]) -> WriteSet {
        let mut set = WriteSet::new();
        for (key, value) in rows {
            match value {
                Some(value) => set.put("m", key.as_bytes(), value.as_bytes()),
                None => set.delete("m", key.as_bytes()),
            }
            .expect("short");
        }
        set
    }

    fn head(store: &Store) -> Vec<(String, String)> {
        let text = |b: &[u8]| String::from_utf8_lossy(b).into_owned();
        store.head_from("m", b"").map(|(k, v)| (text(&k), text(&v))).collect()
    }

    #[test]
    fn pending_writes_cover_what_is_committed_until_they_are_or_are_gone() {
        let mut store = Store::default();
        store.append(1, set(&[("a", Some("1")), ("b", Some("1"))]));
        store.append(2, set(&[("a", Some("2")), ("b", None), ("c", Some("2"))]));
        store.append(3, set(&[("c", None), ("d", Some("3"))]));
        assert!(store.committed().is_empty());
        assert_eq!(head(&store), [("a".into(), "2".into()), ("d".into(), "3".into())]);
        assert_eq!(store.commit_next(1).map(|(at, _)| at), Some(1));
        assert_eq!(store.commit_next(1), None);
        assert_eq!(store.committed().get("m", b"b").as_deref(), Some(&b"1"[..]));
        assert_eq!(store.head("m", b"b"), None);
        store.roll_back(2);
        assert_eq!(head(&store), [("a".into(), "2".into()), ("c".into(), "2".into())]);
        store.roll_back(1);
        assert_eq!(head(&store), [("a".into(), "1".into()), ("b".into(), "1".into())]);
        store.append(2, set(&[("z", Some("9"))]));
        assert_eq!(store.commit_next(9).map(|(at, _)| at), Some(2));
        assert_eq!((store.commit_idx(), store.pending()), (2, 0));
        assert!(store.over.is_empty());
    }

    #[test]
    fn what_a_turn_commits_before_it_is_durable_can_be_read_as_it_was() {
        let mut store = Store::default();
        store.append(1, set(&[("a", Some("1")), ("b", Some("1")), ("c", Some("1"))]));
        store.commit_next(1).expect("committed");
        store.append(2, set(&[("b", Some("2"))]));
        store.begin_turn(2);
        store.append(3, set(&[("a", Some("3")), ("c", None), ("d", Some("3"))]));
        store.append(4, set(&[("a", Some("4"))]));
        store.commit_next(2).expect("durable before the turn");
        while store.commit_next(4).is_some() {}
        let text = |b: &[u8]| String::from_utf8_lossy(b).into_owned();
        let settled = |store: &Store| -> Vec<(String, String)> {
            store.settled_from("m", b"").map(|(k, v)| (text(&k), text(&v))).collect()
        };
        let row = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        assert_eq!(settled(&store), [row("a", "1"), row("b", "2"), row("c", "1")]);
        assert_eq!(store.settled("m", b"d"), None);
        assert_eq!((store.settled_idx(), store.commit_idx()), (2, 4));
        assert!(!store.is_settled("m") && store.is_settled("n"));
        store.begin_turn(4);
        assert_eq!(settled(&store), [row("a", "4"), row("b", "2"), row("d", "3")]);
        assert_eq!(store.settled_idx(), 4);
    }
}
