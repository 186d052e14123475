//! Finds earlier writes to keys by the group's [index](super::index).
//!
//! Each function returns `None` while the index is still being built. The caller asks again.

use std::collections::BTreeMap;

use quorate_client::stream::changes::Change;
use quorate_client::stream::{Filter, Offset, is_hidden};
use quorate_ledger::chain::map_write::check_write;
use quorate_ledger::state::SYSTEM;
use quorate_ledger::state::write_log::Before;
use quorate_replica::kv::{Code, Error};
use tokio::time::Instant;

use super::index::{Locked, Salt, first_after};
use super::{FinalEntry, StreamedLedger, entry, write_sets};
use crate::groups::{AskError, Hosted};
use crate::limits::{MAX_HISTORY_BYTES, MAX_PAGE_TIME};

/// What the keys of these changes had before their entries, by offset. The answer has the first
/// change, and others up to about [`MAX_HISTORY_BYTES`].
pub async fn values_before(
    group: &Hosted,
    changes: &[Change],
) -> Result<Option<BTreeMap<Offset, Before>>, AskError> {
    let salt = Salt::of(group);
    let keys: Vec<_> =
        changes.iter().map(|c| (salt.hash(&c.map, &c.key), c.offset.block - 1)).collect();
    let Some(last) = keys.iter().map(|key| key.1).max() else { return Ok(Some(BTreeMap::new())) };
    let Some(index) = Locked::up_to(group, last).await? else { return Ok(None) };
    let lookup = index.read(move |index| {
        let earlier = keys.iter().map(|(key, last)| index.at_or_before(key, *last));
        Ok((index.first(), earlier.collect::<Result<Vec<_>, _>>()?))
    });
    let (first, earlier) = lookup.await?;
    let (mut found, mut numbers) = (BTreeMap::new(), Vec::new());
    for (change, number) in changes.iter().zip(&earlier) {
        // No block has written the genesis state, which has only maps of the system.
        let may_be_genesis = group.cft().is_none() && change.map.starts_with(SYSTEM);
        match number {
            Some(number) if numbers.contains(number) => {}
            Some(number) => numbers.push(*number),
            None if first > 1 || may_be_genesis => {
                drop(found.insert(change.offset, Before::Unknown))
            }
            None => drop(found.insert(change.offset, Before::Absent)),
        }
    }
    let mut bytes = 0;
    while !numbers.is_empty() && bytes < MAX_HISTORY_BYTES {
        let sets = write_sets(group, numbers.clone()).await?;
        for (number, set) in numbers.drain(..sets.len()).zip(sets) {
            for (change, _) in changes.iter().zip(&earlier).filter(|(_, at)| **at == Some(number)) {
                let value = set.as_ref().and_then(|set| set.get(&change.map, &change.key));
                let before = value.map(Before::from).unwrap_or_default();
                bytes += before.size();
                found.insert(change.offset, before);
            }
        }
    }
    Ok(Some(found))
}

/// A request for a page of a key's history.
#[derive(Clone, Debug)]
pub struct Query {
    /// The map.
    pub map: String,
    /// The key.
    pub key: Vec<u8>,
    /// The page has the changes beyond this one. `None`: from the end where its order begins.
    pub from: Option<Offset>,
    /// The order.
    pub newest_first: bool,
    /// Most changes in the page, at least 1.
    pub limit: usize,
}

/// Checks that a key can have a history.
pub fn check_name(map: &str, key: &[u8]) -> Result<(), Error> {
    let invalid = |why| Error::new(Code::InvalidInput, why);
    if is_hidden(map) {
        return Err(invalid(format!("the node keeps no history of the map {map}")));
    }
    check_write(map, key, &[]).map_err(|error| invalid(error.to_string()))
}

/// Consecutive changes of one key.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The changes, in the order of the request.
    pub changes: Vec<Change>,
    /// [`Query::from`] of the next page; `None` if there is none.
    pub next: Option<Offset>,
    /// The history lacks the entries up to this one; 0 if it lacks none.
    pub missing: u64,
}

/// The entries up to `head` that a page may need, in its order, and [`Page::missing`].
pub async fn entries_of(
    group: &Hosted,
    query: &Query,
    head: u64,
) -> Result<Option<(Vec<u64>, u64)>, AskError> {
    let Some(index) = Locked::up_to(group, head).await? else { return Ok(None) };
    let key = Salt::of(group).hash(&query.map, &query.key);
    let Query { from, newest_first, limit, .. } = *query;
    // A file may still have some removed blocks. The history leaves them out, as lists of posts do.
    let removed = match group {
        Hosted::Group(group) => group.live().status.first.0.saturating_sub(1),
        Hosted::Cft(_) => 0,
    };
    let lookup = index.read(move |index| {
        let mut at = from.map_or(if newest_first { head } else { 1 }, |from| from.block.min(head));
        let mut numbers = Vec::new();
        // The entry of `from` may have no further change, and one more shows that a page follows.
        while numbers.len() < limit + 2 {
            let found = if newest_first {
                index.at_or_before(&key, at)?
            } else {
                index.at_or_after(&key, at.max(removed + 1))?
            };
            let Some(number) = found.filter(|number| (removed + 1..=head).contains(number)) else {
                break;
            };
            numbers.push(number);
            at = if newest_first { number - 1 } else { number + 1 };
        }
        Ok((numbers, removed.max(index.first() - 1)))
    });
    lookup.await.map(Some)
}

/// A page of the history up to entry `head`.
pub async fn page(group: &Hosted, query: &Query, head: u64) -> Result<Option<Page>, AskError> {
    let Some((numbers, missing)) = entries_of(group, query, head).await? else { return Ok(None) };
    let mut page = read_page(group, query, &numbers).await?;
    // The node may have removed entries since it has indexed them.
    page.missing = first_after(group, page.missing.max(missing)).await? - 1;
    // Each change follows its older neighbour, so only the oldest one needs the index.
    let mut order: Vec<&mut Change> = page.changes.iter_mut().collect();
    if query.newest_first {
        order.reverse();
    }
    let mut older = None;
    for change in order {
        if change.lacks_before() {
            if older.is_none() {
                let found = values_before(group, std::slice::from_ref(change)).await?;
                let Some(mut found) = found else { return Ok(None) };
                older = found.remove(&change.offset);
            }
            change.before = older.unwrap_or_default();
        }
        older = Some(change.value.as_ref().into());
    }
    Ok(Some(page))
}

async fn read_page(group: &Hosted, query: &Query, numbers: &[u64]) -> Result<Page, AskError> {
    let (map, key) = (Some(query.map.clone()), Some(query.key.clone()));
    let filter = Filter { map, key, overwritten: true, ..Filter::default() };
    let ledger = StreamedLedger::Group(group.clone());
    let (mut page, mut bytes, deadline) = (Page::default(), 0, Instant::now() + MAX_PAGE_TIME);
    for &number in numbers {
        let entry = match entry(&ledger, number).await? {
            None | Some(FinalEntry::Block { writes: None, .. }) => {
                if query.newest_first {
                    return Ok(Page { missing: number, next: None, ..page });
                }
                page = Page {
                    changes: Vec::new(),
                    next: Some(Offset::after(number)),
                    missing: number,
                };
                continue;
            }
            Some(entry) => entry,
        };
        let all = entry.writes().into_iter().flat_map(|writes| writes.iter()).enumerate();
        let mut changes = entry.changes(entry.posts(), all, &filter, Offset::default());
        if query.newest_first {
            changes.reverse();
        }
        let is_beyond = |at: Offset, from| if query.newest_first { at < from } else { at > from };
        changes.retain(|change| query.from.is_none_or(|from| is_beyond(change.offset, from)));
        let is_late = !page.changes.is_empty() && Instant::now() >= deadline;
        for change in changes {
            if page.changes.len() >= query.limit || bytes >= MAX_HISTORY_BYTES || is_late {
                return Ok(page);
            }
            bytes += change.value.as_ref().map_or(0, |value| value.len());
            page.next = Some(change.offset);
            page.changes.push(change);
        }
    }
    Ok(Page { next: page.next.filter(|_| numbers.len() >= query.limit + 2), ..page })
}
