//! With `--hashes`, links the rows of a table across a migration that changes what identifies them.
//!
//! A row's salt is stored under its key, or under its contents if the table has no key. After such a migration the same
//! row has another salt, and so other hashes. Until the next snapshot is whole, each event therefore has a second form,
//! under the salt of the row's former identity. An audit compares that form with the events before the migration.

use std::sync::Arc;

use tokio_postgres::types::Type;

use super::event::{Change, Event, Op, row_key};
use super::record::{Column, Former, Table};

impl Column {
    /// Whether a cast to the type of `next` leaves the JSON of each value as it is.
    fn keeps_json_in(&self, next: &Self) -> bool {
        let are = |types: &[Type]| {
            [self, next].iter().all(|it| types.iter().any(|kind| kind.oid() == it.type_oid))
        };
        self.has_type_of(next)
            || are(&[Type::INT2, Type::INT4, Type::INT8])
            || are(&[Type::TEXT, Type::VARCHAR])
    }
}

impl Table {
    /// Whether a row without a key has the same hash as under the entry `last`.
    #[must_use]
    pub fn keeps_hashes_of(&self, last: &Self) -> bool {
        last.columns.iter().all(|it| self.column_by_id(it.id()).is_some())
            && self.columns.iter().all(|it| {
                last.column_by_id(it.id()).map_or(it.began_empty(), |was| was.stale || !it.stale)
            })
    }

    /// The [`Table::former`] of this entry, which follows `last`.
    pub(super) fn former_after(&self, last: &Self) -> Option<Former> {
        let is_key = !last.key.is_empty();
        let is_kept = self.key_ids() == last.key_ids() && (is_key || self.keeps_hashes_of(last));
        let mut former = last.former.clone().or_else(|| {
            let all = || last.columns.iter().map(|it| it.id().to_owned()).collect();
            let ids = if is_key { last.key_ids() } else { all() };
            (self.hashes && !is_kept && !ids.is_empty()).then_some(Former {
                ids,
                is_key,
                is_lost: false,
            })
        })?;
        former.is_lost |= !former.ids.iter().all(|id| {
            let columns = last.column_by_id(id).zip(self.column_by_id(id));
            columns.is_some_and(|(was, now)| was.keeps_json_in(now))
        });
        Some(former)
    }

    /// The entry as if the former identity were in force; `None` if there is none, or the rows no longer show it.
    #[must_use]
    pub fn as_formerly(&self) -> Option<Self> {
        let Former { ids, is_key, .. } = self.former.as_ref().filter(|it| !it.is_lost)?;
        let identity = ids.iter().map(|id| self.column_by_id(id).cloned());
        let identity = identity.collect::<Option<Vec<_>>>()?;
        let (key, columns) = match is_key {
            true => (identity.into_iter().map(|it| it.name).collect(), self.columns.clone()),
            false => (Vec::new(), identity),
        };
        Some(Self { name: self.name.clone(), key, columns, ..Self::default() })
    }
}

impl Event {
    /// Whether the event shows which row it has changed, if rows are known by the columns `key`. Without these they are
    /// known by their contents, of which the table has so many `columns`.
    #[must_use]
    pub fn identifies_by(&self, key: &[String], columns: usize) -> bool {
        if key.is_empty() {
            return matches!(self.op, Op::Create | Op::Read)
                || self.before.as_ref().is_some_and(|row| row.len() == columns);
        }
        let keys = Vec::from_iter(self.before.iter().chain(&self.after).map(|it| row_key(key, it)));
        keys.last().is_some_and(|last| last.is_some() && keys.iter().all(|it| it == last))
    }

    /// The key of the changed row, if rows are known by the columns `key`.
    #[must_use]
    pub fn key_by(&self, key: &[String]) -> Option<String> {
        row_key(key, self.after.as_ref().or(self.before.as_ref())?)
    }
}

impl Change {
    /// The same change under the former identity, if the event shows that.
    pub(super) fn as_formerly(&self) -> Option<Self> {
        let table = Arc::new(self.table.as_formerly()?);
        self.event.identifies_by(&table.key, self.table.columns.len()).then(|| Self {
            key: self.event.key_by(&table.key),
            table,
            ..self.clone()
        })
    }
}
