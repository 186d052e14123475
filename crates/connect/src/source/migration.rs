//! Follows the migrations of a table: makes its next entry from the last one and from what the database shows.
//!
//! The catalog knows columns by their numbers, but only as they are now. The stream has them as they were at a change,
//! but without numbers. A wrong match of the two can make an audit name honest rows, and hides no change of a row.

use tokio_postgres::types::Type;

use super::catalog::Described;
use super::pgoutput::Relation;
use super::record::{Column, Reshaped, Table, TableName};

impl Column {
    /// Whether both have the same type, as far as both know it.
    #[must_use]
    pub fn has_type_of(&self, other: &Self) -> bool {
        let modifiers = self.modifier.zip(other.modifier);
        self.type_oid == other.type_oid && modifiers.is_none_or(|(one, other)| one == other)
    }

    /// Whether its values keep their texts in the type of `next`, unless the table is rewritten.
    fn keeps_texts_in(&self, next: &Self) -> bool {
        let is_text = |it: &Self| [Type::TEXT.oid(), Type::VARCHAR.oid()].contains(&it.type_oid);
        self.type_oid == next.type_oid || (is_text(self) && is_text(next))
    }

    /// Whether the rows that are older than the column have null in it.
    #[must_use]
    pub fn began_empty(&self) -> bool {
        self.missing.as_ref().is_some_and(|missing| missing.value.is_null())
    }
}

impl Table {
    /// Whether the entry describes the table as the stream does.
    pub(super) fn fits(&self, relation: &Relation) -> bool {
        let streamed =
            Vec::from_iter(relation.columns.iter().filter(|it| !self.generated.contains(&it.name)));
        let is_same =
            |(one, other): (&Column, &&Column)| one.name == other.name && one.has_type_of(other);
        *self.present_name() == relation.name
            && self.columns.len() == streamed.len()
            && self.columns.iter().zip(&streamed).all(is_same)
            && (relation.is_full || self.key == self.marked_key(relation))
    }

    /// The entry for the events from `seq` on, which have the columns of `relation`. `found` is no older than these.
    pub(super) fn as_streamed(
        &self,
        relation: &Relation,
        found: Option<&Described>,
        seq: u64,
    ) -> Self {
        let mut generated = Vec::from_iter(relation.columns.iter().map(|it| it.name.clone()));
        generated.retain(|name| {
            self.generated.contains(name)
                || (self.column(name).is_none()
                    && found.is_some_and(|it| it.generated.contains(name)))
        });
        let streamed = relation.columns.iter().filter(|it| !generated.contains(&it.name));
        let columns = self.numbered(Vec::from_iter(streamed.cloned()), found);
        let mut next = Self { generated, ..self.migrated(&relation.name, columns, found, seq) };
        if !relation.is_full {
            next.key = next.marked_key(relation);
        } else if let Some(found) = found.filter(|_| self.columns.is_empty()) {
            let name = |name: &String| {
                let number = found.columns.iter().find(|it| it.name == *name)?.number;
                Some(next.columns.iter().find(|it| it.number == number)?.name.clone())
            };
            next.key = found.key.iter().map(name).collect::<Option<_>>().unwrap_or_default();
        }
        next.dated(self, seq)
    }

    /// The entry for the events from `seq` on, which are all later than what `found` shows.
    #[must_use]
    pub fn as_described(&self, found: &Described, seq: u64) -> Self {
        let mut next = self.migrated(&found.name, found.columns.clone(), Some(found), seq);
        (next.oid, next.file, next.attributes) = (found.oid, found.file, found.attributes);
        (next.key, next.generated) = (found.key.clone(), found.generated.clone());
        next.detached = next.root.is_some() && found.root.is_none();
        if self.attributes > 0 {
            let is_kept = |oid, file| found.parts.iter().any(|it| (it.oid, it.file) == (oid, file));
            let is_new = |oid| self.parts.iter().all(|it| it.oid != oid);
            next.reshaped.lost |= self.parts.iter().any(|it| !is_kept(it.oid, it.file));
            next.reshaped.gained |= found.parts.iter().any(|it| is_new(it.oid) && !it.born);
        }
        next.parts.clone_from(&found.parts);
        next.dated(self, seq)
    }

    /// Whether the ledger lacks values that a migration has set, or rows that it has moved.
    pub(super) fn needs_snapshot_after(&self, last: &Self) -> bool {
        self.columns.iter().any(|column| column.stale)
            || self.reshaped != Reshaped::default()
            || self.key_ids() != last.key_ids()
            || self.former.is_some()
    }

    /// Whether a partition has left this table and returned since `last`.
    pub(super) fn has_reattached_since(&self, last: &Self) -> bool {
        let is_again =
            |oid, attached| last.parts.iter().any(|it| it.oid == oid && it.attached != attached);
        self.parts.iter().any(|it| is_again(it.oid, it.attached))
    }

    /// Forgets all numbers of the catalog, because another database or table has taken this one's place.
    pub(super) fn forget_numbers(&mut self) {
        (self.oid, self.file, self.attributes, self.parts) = Default::default();
        self.columns.iter_mut().for_each(|column| column.number = 0);
    }

    fn dated(mut self, last: &Self, seq: u64) -> Self {
        let is_same = |(one, other): (&Column, &Column)| {
            (&one.name, one.id(), one.stale) == (&other.name, other.id(), other.stale)
                && one.has_type_of(other)
        };
        if self.key != last.key
            || self.columns.len() != last.columns.len()
            || !self.columns.iter().zip(&last.columns).all(is_same)
        {
            self.columns_since = seq;
        }
        self.former = self.former_after(last);
        self
    }

    /// The key that the stream marks; none if it has a generated column.
    fn marked_key(&self, relation: &Relation) -> Vec<String> {
        let marked = relation.columns.iter().zip(&relation.identity).filter(|(_, is_key)| **is_key);
        let names = marked.map(|(column, _)| self.column(&column.name).map(|it| it.name.clone()));
        names.collect::<Option<_>>().unwrap_or_default()
    }

    /// The entry's columns. One without a number gets that of its name, or else of a new name in its place.
    fn known(&self, found: Option<&Described>) -> Vec<Column> {
        let (mut known, present) = (self.columns.clone(), found.map_or(&[][..], |it| &it.columns));
        for (index, column) in known.iter_mut().enumerate().filter(|it| it.1.number == 0) {
            let renamed = present.get(index).filter(|it| self.column(&it.name).is_none());
            let same = present.iter().find(|it| it.name == column.name).or(renamed);
            column.number = same.map_or(0, |it| it.number);
        }
        known
    }

    /// Gives the stream's columns their numbers. They are a part of the columns that the table has ever had, in order.
    fn numbered(&self, mut streamed: Vec<Column>, found: Option<&Described>) -> Vec<Column> {
        let present = found.map_or(&[][..], |it| &it.columns);
        let now = |number| present.iter().find(|it| it.number == number);
        // A table that has just replaced another can have the same columns in another order.
        if !self.replaced.is_empty() && self.columns.iter().all(|it| it.number == 0) {
            let by_name = |column: &Column| {
                let number = present.iter().find(|it| it.name == column.name)?.number;
                Some(Column { number, ..column.clone() })
            };
            if let Some(columns) = streamed.iter().map(by_name).collect::<Option<Vec<_>>>() {
                return columns;
            }
        }
        // The catalog says nothing about a dropped table, so a new name in the place of an old one counts as a renaming.
        let is_same = |(next, last): (&Column, &Column)| {
            next.name == last.name || (self.column(&next.name).is_none() && last.has_type_of(next))
        };
        if found.is_none()
            && streamed.len() == self.columns.len()
            && streamed.iter().zip(&self.columns).all(is_same)
        {
            let pairs = streamed.into_iter().zip(&self.columns);
            return pairs.map(|(next, last)| Column { number: last.number, ..next }).collect();
        }
        // Each number with the column that the entry has for it.
        let known = self.known(found);
        let mut candidates = Vec::from_iter(known.iter().map(|it| (it.number, Some(it))));
        for number in 1..=found.map_or(0, |it| it.attributes) {
            if candidates.iter().all(|it| it.0 != number) {
                let place = candidates.iter().position(|it| it.0 > number);
                candidates.insert(place.unwrap_or(candidates.len()), (number, None));
            }
        }
        let mut waiting = streamed.iter_mut().peekable();
        for (index, &(number, known)) in candidates.iter().enumerate() {
            let Some(next) = waiting.peek() else { break };
            let is_named = |&(number, known): &(u16, Option<&Column>)| {
                known.into_iter().chain(now(number)).any(|it| it.name == next.name)
            };
            let could_be = known.is_some() || number > self.attributes;
            if (known.is_some() && now(number).is_some())
                || is_named(&candidates[index])
                || (could_be && found.is_some() && !candidates[index + 1..].iter().any(is_named))
            {
                let column = waiting.next().expect("it was peeked");
                (column.number, column.missing) =
                    (number, now(number).and_then(|it| it.missing.clone()));
            }
        }
        streamed
    }

    /// The entry with this name and these columns, each linked to the column that it was.
    fn migrated(
        &self,
        name: &TableName,
        columns: Vec<Column>,
        found: Option<&Described>,
        seq: u64,
    ) -> Self {
        let is_rewritten = found.is_none_or(|found| {
            let has_file =
                |oid, file| found.parts.iter().all(|it| it.oid != oid || it.file == file);
            self.attributes == 0
                || found.file != self.file
                || !self.parts.iter().all(|it| has_file(it.oid, it.file))
        });
        let numbers = Vec::from_iter(columns.iter().map(|it| it.number).filter(|it| *it > 0));
        let (mut next, known) = (self.clone(), self.known(found));
        next.columns.clear();
        for column in columns {
            let by_number = known.iter().find(|it| it.number > 0 && it.number == column.number);
            // A column that was dropped and added again is compared with its earlier values.
            let by_name =
                || known.iter().find(|it| it.name == column.name && !numbers.contains(&it.number));
            let (id, column) = if let Some(last) = by_number.or_else(by_name) {
                let is_replaced =
                    last.number > 0 && column.number > 0 && last.number != column.number;
                let is_retyped = !last.has_type_of(&column);
                let stale = last.stale
                    || is_replaced
                    || (is_retyped && (is_rewritten || !last.keeps_texts_in(&column)));
                let since = if is_retyped || is_replaced || last.name != column.name {
                    seq
                } else {
                    last.since
                };
                (
                    last.id().to_owned(),
                    Column { since, stale, missing: last.missing.clone(), ..column },
                )
            } else if self.columns.is_empty() {
                (column.name.clone(), Column { missing: None, ..column })
            } else {
                // A rewrite erases the catalog's value. Where one hash covers a row, no snapshot could be compared
                // with the rows before, so null is the better guess for a column without a default.
                let has_default = found.is_some_and(|it| it.defaults.contains(&column.number));
                let is_guessed = self.hashes && self.key.is_empty() && !has_default;
                // A lower number is that of a column that was generated. Under hashes a default must not be shown.
                let is_known = (!is_rewritten || is_guessed)
                    && column.number > self.attributes
                    && (!self.hashes || column.began_empty());
                let missing = column.missing.clone().filter(|_| is_known);
                let suffix = self.column_by_id(&column.name).map(|_| format!("#{seq}"));
                let id = format!("{}{}", column.name, suffix.unwrap_or_default());
                (id, Column { since: seq, stale: missing.is_none(), missing, ..column })
            };
            next.columns.push(Column { id: (id != column.name).then_some(id), ..column });
        }
        let key = self.key_ids().into_iter().map(|id| Some(next.column_by_id(&id)?.name.clone()));
        next.key = key.collect::<Option<_>>().unwrap_or_default();
        next.transient &= self.present_name() == name;
        next.renamed = (*name != self.name).then(|| name.clone());
        next.root = found.and_then(|it| it.root.clone()).or(next.root);
        let present = Vec::from_iter(next.present_names().cloned());
        let earlier = self.present_names().filter(|it| !self.former_names.contains(it));
        next.former_names.extend(earlier.cloned());
        next.former_names.retain(|name| !present.contains(name));
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Columns of the type `text`, such as `1:id 3:note`.
    fn columns(text: &str) -> Vec<Column> {
        let column = |word: &str| {
            let (number, name) = word.split_once(':').unwrap_or(("0", word));
            Column {
                name: name.into(),
                number: number.parse().expect("a number"),
                type_oid: 25,
                ..Column::default()
            }
        };
        text.split(' ').map(column).collect()
    }

    #[test]
    fn the_columns_of_a_stream_that_lags_behind_several_migrations_keep_their_ids() {
        for (streamed, present, ids) in [
            ("id b", "1:id 3:b", "id b"),
            ("id b a", "1:id 2:b 3:a", "id a b"),
            ("id a x", "1:id 3:y", "id a b"),
            ("id x b", "1:id 3:b", "id a b"),
            ("id a b c", "1:id 2:a 5:d", "id a b c"),
            ("id old b a", "1:id 2:old 3:b 4:a", "id a b a#7"),
        ] {
            let entry =
                Table { columns: columns("1:id 2:a 3:b"), attributes: 3, ..Table::default() };
            let found =
                Described { columns: columns(present), attributes: 5, ..Described::default() };
            let (name, columns) = (TableName::default(), columns(streamed));
            let relation =
                Relation { name, identity: vec![true; columns.len()], columns, is_full: true };
            let next = entry.as_streamed(&relation, Some(&found), 7);
            assert_eq!(
                Vec::from_iter(next.columns.iter().map(Column::id)).join(" "),
                ids,
                "{streamed}"
            );
            assert!(next.fits(&relation));
        }
    }
}
