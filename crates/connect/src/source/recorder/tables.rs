//! Keeps each table's entry in step with the stream and the catalog.
//!
//! The stream lags behind the catalog. So what the catalog shows is recorded only once the stream has passed a later
//! mark, and a change that does not fit its table's entry is matched against a catalog that is no older.

use std::sync::Arc;
use std::time::Duration;

use super::Recorder;
use crate::error::Result;
use crate::source::catalog::{Described, Membership};
use crate::source::event::{Change, Event, Op, TRUNCATE_KEY};
use crate::source::pgoutput::Relation;
use crate::source::record::{Reason, Table, TableName, TableState};

/// How often, and after which pause, the source looks whether others see a transaction that the stream has sent. That
/// takes longer only while a synchronous standby does not answer.
const LOOKS: (u32, Duration) = (40, Duration::from_millis(50));

/// What is to be recorded about a table.
struct Finding {
    table: Table,
    gap: Option<Reason>,
}

impl Recorder<'_> {
    /// The OIDs about which the catalog must tell, whether they are published or not.
    pub fn oids(&self) -> Vec<u32> {
        let tables = self.tables.values().filter(|it| !it.retired);
        tables.flat_map(|it| [it.oid, it.root.as_ref().map_or(0, |root| root.oid)]).collect()
    }

    /// Reads the catalog anew.
    pub async fn observe(&mut self) -> Result<()> {
        self.visible = Some(self.database.visible().await?);
        self.catalog = self.database.catalog(&self.job.publication(), &self.oids()).await?;
        self.observations += 1;
        Ok(())
    }

    /// The entry for a change in the transaction `xid`, after recording what the stream shows of a migration.
    pub(super) async fn entry_for(
        &mut self,
        oid: u32,
        relation: &Relation,
        xid: u32,
    ) -> Result<Arc<Table>> {
        if let Some(table) = self.by_oid(oid).filter(|it| !it.retired && it.fits(relation)) {
            return Ok(Arc::clone(table));
        }
        for look in 0..LOOKS.0 {
            if self
                .visible
                .as_ref()
                .is_none_or(|it| !it.is_later(xid) && !it.running.contains(&xid))
            {
                break;
            }
            tokio::time::sleep(LOOKS.1 * look.min(1)).await;
            self.observe().await?;
        }
        let last = self.last_entry(oid, &relation.name);
        let mut table =
            last.as_streamed(relation, self.catalog.tables.get(&oid), self.mark.seq + 1);
        if last.columns.is_empty() && relation.is_full && !self.catalog.tables.contains_key(&oid) {
            // The table is gone, and the stream hides its key. A partition has that of its siblings.
            let is_sibling = |it: &&Arc<Table>| {
                it.root.is_some()
                    && it.key.iter().all(|name| table.column(name).is_some())
                    && table.columns.iter().all(|column| it.column(&column.name).is_some())
            };
            table.key =
                self.tables.values().find(is_sibling).map(|it| it.key.clone()).unwrap_or_default();
        }
        if last.retired || (last.state == TableState::Recorded && table.needs_snapshot_after(&last))
        {
            (table.state, table.retired) = (TableState::Copying, false);
        }
        let (name, gap) = (table.name.clone(), key_gap(&last, &table));
        self.change_table(table, gap);
        Ok(Arc::clone(&self.tables[&name]))
    }

    fn by_oid(&self, oid: u32) -> Option<&Arc<Table>> {
        self.names.get(&oid).and_then(|name| self.tables.get(name)).filter(|it| it.oid == oid)
    }

    /// The entry that a table continues, or an empty one under a name that no record has.
    fn last_entry(&self, oid: u32, name: &TableName) -> Table {
        if let Some(table) = self.by_oid(oid) {
            return Table::clone(table);
        }
        // A table that takes the place of a dropped one is compared with it. Partitions come and go.
        let is_vacant = |it: &Table| {
            it.oid == 0 || (it.root.is_none() && !self.catalog.tables.contains_key(&it.oid))
        };
        let mut replaced =
            self.tables.values().filter(|it| !it.retired && it.present_name() == name);
        let mut table =
            replaced.find(|it| is_vacant(it)).map(|it| Table::clone(it)).unwrap_or_else(|| {
                let numbered = (2_u32..)
                    .map(|n| TableName { table: format!("{}#{n}", name.table), ..name.clone() });
                let free = std::iter::once(name.clone())
                    .chain(numbered)
                    .find(|it| !self.tables.contains_key(it));
                Table {
                    name: free.unwrap_or_default(),
                    renamed: Some(name.clone()),
                    ..Table::default()
                }
            });
        table.forget_numbers();
        Table { oid, hashes: self.job.hashes, ..table }
    }

    /// Records a table's entry, if it has changed.
    pub(super) fn change_table(&mut self, table: Table, gap: Option<Reason>) {
        if gap.is_some() || self.tables.get(&table.name).map(Arc::as_ref) != Some(&table) {
            let mut puts = Vec::from_iter(gap.map(|why| self.gap(why, Some(&table.name), None)));
            puts.push(self.store(table));
            self.step(Vec::new(), puts, self.is_between());
        }
    }

    /// Whether [`Self::reconcile`] would record anything.
    pub fn differs(&self) -> bool {
        let is_new = |Finding { table, gap }| {
            gap.is_some() || self.tables.get(&table.name).map(Arc::as_ref) != Some(&table)
        };
        let present = self
            .catalog
            .published
            .iter()
            .map(|(oid, it)| self.present(&self.catalog.tables[oid], it, false));
        !self.leaving().is_empty() || present.into_iter().any(is_new)
    }

    /// Records how the catalog differs from the entries. With `again` each table needs a new snapshot.
    pub fn reconcile(&mut self, again: bool) {
        for (oid, membership) in self.catalog.published.clone() {
            let Finding { table, gap } =
                self.present(&self.catalog.tables[&oid], &membership, again);
            self.change_table(table, gap);
        }
        for table in self.leaving() {
            if self.is_retiring(&table) {
                self.retire(table);
            } else {
                self.leave(table, Some(Reason::TableLeft));
            }
        }
    }

    fn present(&self, found: &Described, membership: &Membership, again: bool) -> Finding {
        let last = self.last_entry(found.oid, &found.name);
        let mut table = last.as_described(found, self.mark.seq + 1);
        let has_been_out =
            !membership.continues(&last.membership) || table.has_reattached_since(&last);
        let gap = if last.since == 0 || last.retired {
            None
        } else if again && last.state != TableState::Copying {
            Some(Reason::SnapshotAgain)
        } else {
            key_gap(&last, &table)
                .or((has_been_out && !last.membership.is_empty())
                    .then_some(Reason::PublicationChanged))
        };
        let is_whole = last.state != TableState::Copying && last.since > 0 && !last.retired;
        let stays = is_whole && !again && !table.needs_snapshot_after(&last);
        table.state = if stays { TableState::Recorded } else { TableState::Copying };
        (table.membership, table.retired) = (membership.text.clone(), false);
        Finding { table, gap }
    }

    fn leaving(&self) -> Vec<Table> {
        let has_left = |it: &&Arc<Table>| {
            it.state != TableState::Left && !self.catalog.published.contains_key(&it.oid)
        };
        self.tables.values().filter(has_left).map(|it| Table::clone(it)).collect()
    }

    /// Whether a table has ended in the ordinary way: as a partition of a table that stays, or before the source has
    /// seen it in the catalog.
    fn is_retiring(&self, table: &Table) -> bool {
        let found = self.catalog.tables.get(&table.oid);
        match &table.root {
            Some(root) => {
                self.catalog.tables.contains_key(&root.oid)
                    && found.is_none_or(|it| it.root.is_none())
            }
            None => table.membership.is_empty() && found.is_none(),
        }
    }

    /// Records the end of a table as a truncation, because its rows have left the recorded data.
    fn retire(&mut self, table: Table) {
        let source = self.origin(table.present_name(), None, self.reached);
        let (name, since) = (table.name.clone(), source.seq);
        let put = self.store(Table {
            since,
            state: TableState::Left,
            retired: true,
            trouble: None,
            membership: String::new(),
            ..table
        });
        let event =
            Event { before: None, after: None, op: Op::Truncate, ts_ms: super::now_ms(), source };
        let (key, table) = (Some(TRUNCATE_KEY.to_owned()), Arc::clone(&self.tables[&name]));
        let change = Change { key, event, table, beside: Default::default() };
        self.step(vec![(self.maps().rows(&name).into(), change)], vec![put], true);
    }

    fn leave(&mut self, table: Table, gap: Option<Reason>) {
        let since = if table.state == TableState::Copying { 0 } else { table.since };
        self.change_table(Table { since, state: TableState::Left, trouble: None, ..table }, gap);
    }

    /// Marks all tables as left.
    pub fn leave_all(&mut self) {
        self.catalog.published.clear();
        self.leaving().into_iter().for_each(|table| self.leave(table, None));
    }

    /// Makes the source match tables and columns by their names, because the database is a restored dump.
    pub fn forget_numbers(&mut self) {
        self.tables.values_mut().for_each(|table| Arc::make_mut(table).forget_numbers());
    }

    /// The tables that need a snapshot.
    pub fn uncopied(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.tables.values().filter(|it| it.state == TableState::Copying)
    }

    /// Records why the snapshot of a table waits, and tells the operator once.
    pub fn postpone(&mut self, name: &TableName, trouble: &str) {
        let table = Table::clone(&self.tables[name]);
        if table.trouble.as_deref() != Some(trouble) {
            self.job.note(format!("the snapshot of {} waits: {trouble}", table.present_name()));
            self.change_table(Table { trouble: Some(trouble.to_owned()), ..table }, None);
        }
    }
}

/// Events under another key do not say which of the earlier rows they change.
fn key_gap(last: &Table, next: &Table) -> Option<Reason> {
    (last.since > 0 && last.key_ids() != next.key_ids()).then_some(Reason::KeyChanged)
}
