//! Pages, whose rows are verified and whose choice is the node's word; and counts, which an index proves.

use quorate_ledger::proofs::anchored::{Facts, KeyFact, PageFacts, ProvedClaim, Query};
use quorate_ledger::state::index::Filter;
use quorate_ledger::state::page::{Cursor, PageQuery};

use super::{Error, Group, Position, Standing};
use crate::calls::ledger::Claimed;

/// Some entries of a map after one block. The client has verified each row, its conditions and the order.
///
/// **The choice is the node's word:** it could have left out entries. [`Group::range`] proves a page complete.
#[derive(Clone, Debug)]
pub struct Page {
    /// In the order of the query. Each has a plain value.
    pub rows: Vec<KeyFact>,
    /// As [`PageQuery::after`], it gives the next page. `None` if the node shows no further row.
    pub next: Option<Cursor>,
    /// Why the page may not be what the caller expects.
    pub caveats: Vec<String>,
    /// The block after which the map has these rows.
    pub position: Position,
    /// Its time, who has signed, and who could have forged it.
    pub standing: Standing,
}

/// How many entries of a map meet a condition, verified.
#[derive(Clone, Debug)]
pub struct Count {
    /// Their number.
    pub count: u64,
    /// Why the condition may miss entries that the caller expects.
    pub caveats: Vec<String>,
    /// The block after which the map has so many.
    pub position: Position,
    /// Its time, who has signed, and who could have forged it.
    pub standing: Standing,
}

impl Group {
    /// Reads one page of a map after the last block. It needs no index.
    ///
    /// # Errors
    /// [`Error`]. A node that would have to read too many entries refuses with the code `page_over_budget`.
    pub async fn page(&mut self, map: &str, query: &PageQuery) -> Result<Page, Error> {
        query.validate().map_err(Error::Invalid)?;
        if self.is_service {
            return Err(Error::Unverifiable("a cft group cannot prove the rows of a page"));
        }
        let (ProvedClaim { facts, standing, .. }, position, _) =
            self.state(Claimed::Page(map, query)).await?;
        let PageFacts { rows, next, mut caveats } = PageFacts::of(facts, map, query)?;
        caveats.append(&mut self.trail.list_warnings);
        Ok(Page { rows, next, caveats, position, standing })
    }

    /// Counts the entries that meet one condition, without fetching them.
    ///
    /// # Errors
    /// [`Error`]. Without an index the node refuses with the code `no_index`, and names the command that adds one.
    pub async fn count(&mut self, map: &str, filter: &Filter) -> Result<Count, Error> {
        let query =
            Query::new(map, filter.sole_condition().ok_or(Error::Invalid(Filter::UNCOUNTED))?);
        if self.is_service {
            return Err(Error::Unverifiable(
                "a cft group has no indexes, so it cannot prove a count",
            ));
        }
        let (ProvedClaim { facts, standing, .. }, position, _) =
            self.state(Claimed::Count(map, filter)).await?;
        match facts {
            Facts::Query(found) if found.query == query => {
                let mut caveats = filter.caveats();
                caveats.append(&mut self.trail.list_warnings);
                Ok(Count { count: found.count, caveats, position, standing })
            }
            _ => Err(Error::False("the proof is for a different query than the client sent")),
        }
    }
}
