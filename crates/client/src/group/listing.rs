//! The entries of a map that meet conditions, verified complete.

use std::collections::BTreeMap;

use quorate_ledger::proofs::Content;
use quorate_ledger::proofs::anchored::{Facts, KeyFact, ProvedClaim, QueryFacts};
use quorate_ledger::state::index::Filter;
use serde_json::Value;

use super::{Entries, Error, Group, require};
use crate::calls::ledger::{Claimed, Paging};
use crate::limits::MAX_LISTED_AT_ONCE;

const OTHER_QUERY: &str = "the proof is for a different query than the client sent";

impl Entries {
    /// Only those that a filter takes.
    #[must_use]
    pub fn filtered(mut self, filter: &Filter) -> Self {
        self.values.retain(|key, value| filter.takes(key, value));
        self.writers.retain(|key, _| self.values.contains_key(key));
        self.caveats.extend(filter.caveats());
        self
    }
}

impl Group {
    /// Reads the entries of a map that meet all conditions after one block, and verifies that none is missing. One of
    /// the conditions needs an index, and the client applies the others.
    ///
    /// The `proof` of the result shows all entries that meet the condition with the index. It is null if they have
    /// taken several pages. Show its `caveats` to whoever has chosen the conditions.
    ///
    /// # Errors
    /// [`Error`]. Without an index the node refuses with the code `no_index`, and names the command that adds one.
    pub async fn entries_where(&mut self, map: &str, filter: &Filter) -> Result<Entries, Error> {
        if *filter == Filter::default() {
            return self.entries(map).await;
        }
        if self.is_service {
            return Err(Error::Unverifiable("a cft group cannot prove that a list is complete"));
        }
        let first = Some(Paging { limit: MAX_LISTED_AT_ONCE, rest: None });
        let (ProvedClaim { block, facts, standing, .. }, position, mut proof) =
            self.state(Claimed::Listing(map, filter, first)).await?;
        let list_warnings = std::mem::take(&mut self.trail.list_warnings);
        let Facts::Query(found) = facts else { return Err(Error::False(OTHER_QUERY)) };
        let QueryFacts { query, count, entries } = *found;
        require(
            query.map == map && filter.implied().any(|it| it == query.condition()),
            OTHER_QUERY,
        )?;
        let mut all: BTreeMap<Vec<u8>, KeyFact> =
            entries.into_iter().map(|it| (it.key.clone(), it)).collect();
        while (all.len() as u64) < count {
            let last = all.last_key_value().map(|(key, _)| key.clone());
            let last =
                last.ok_or(Error::False("the node returned none of the entries that it counted"))?;
            let claim = Claimed::Listing(
                map,
                filter,
                Some(Paging { limit: MAX_LISTED_AT_ONCE, rest: Some((block.id.0, &last)) }),
            );
            let (page, _) = self.trail.prove(&self.api, claim, None).await?;
            let Facts::Query(found) = page.facts else { return Err(Error::False(OTHER_QUERY)) };
            require(
                page.block == block && found.query == query,
                "a page is for a different block or query than the rest of the list",
            )?;
            let follows = found.entries.first().is_some_and(|first| first.key > last);
            require(follows, "the node omitted or repeated entries that it counted")?;
            all.extend(found.entries.into_iter().map(|it| (it.key.clone(), it)));
            proof = Value::Null;
        }
        require(all.len() as u64 == count, "the node returned more entries than it counted")?;
        // A value that stays closed matters only if its key is wanted.
        all.retain(|key, it| it.content != Content::Unreadable || key.starts_with(&filter.prefix));
        let mut entries =
            Entries::of(all.into_values().collect(), position, standing, proof)?.filtered(filter);
        entries.caveats.extend(list_warnings);
        Ok(entries)
    }
}
