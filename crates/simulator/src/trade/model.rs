//! Follows a ledger, and compares its results and states with the books.

use std::collections::BTreeMap;

use super::{Books, Contents, Parties, Stamp, Trader, Verdict, Write};
use crate::faults::Counts;
use crate::properties::Violation;

/// A batch that somebody has sent.
#[derive(Clone, Debug)]
pub struct Deal {
    /// The name of the move that has made it.
    pub name: &'static str,
    /// Who has sent it.
    pub sender: Trader,
    /// Its writes.
    pub writes: Vec<Write>,
}

/// How many deals have ended in each way.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Tally {
    /// [`Verdict::Done`].
    pub done: u64,
    /// [`Verdict::Unmet`].
    pub unmet: u64,
    /// [`Verdict::Refused`].
    pub refused: u64,
}

impl Tally {
    /// Counts one deal.
    pub const fn add(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Done => self.done += 1,
            Verdict::Unmet => self.unmet += 1,
            Verdict::Refused => self.refused += 1,
        }
    }

    /// Keeps a run from passing because nothing has happened.
    ///
    /// # Errors
    /// Unless a deal has taken effect since `earlier`, and a rule has refused one.
    pub fn exceeds(self, earlier: Self) -> Result<(), Violation> {
        if self.done > earlier.done && self.refused > earlier.refused {
            return Ok(());
        }
        Err(Violation::new("trade_goes_on", format!("{earlier:?} has become {self:?}")))
    }

    /// Checks a step whose outcome is known.
    ///
    /// # Errors
    /// Unless so many deals have taken effect since `earlier`.
    pub fn has_done(self, count: usize, earlier: Self) -> Result<(), Violation> {
        let done = self.done - earlier.done;
        let text = || format!("{done} deals have taken effect, not {count}");
        (done == count as u64).then_some(()).ok_or_else(|| Violation::new("trade_goes_on", text()))
    }

    /// Adds the numbers to those of a run.
    pub fn report(self, counts: &mut Counts) {
        counts.add_many("deal_done", self.done);
        counts.add_many("deal_condition_failed", self.unmet);
        counts.add_many("deal_refused_by_rule", self.refused);
    }
}

/// The books after each block, or each committed transaction of a `cft` group.
#[derive(Debug)]
pub struct TradeModel {
    /// Who may take which step.
    pub parties: Parties,
    /// How the deals have ended.
    pub tally: Tally,
    /// Only the heights that change something, and 0.
    after: BTreeMap<u64, Books>,
    height: u64,
    last: Contents,
}

impl TradeModel {
    /// The model of an empty ledger.
    #[must_use]
    pub fn new(parties: Parties) -> Self {
        let (tally, after) = (Tally::default(), [(0, Books::default())].into());
        Self { parties, tally, after, height: 0, last: Contents::default() }
    }

    /// The books of a node that has reached this height.
    #[must_use]
    pub fn books(&self, height: u64) -> &Books {
        self.after.range(..=height).next_back().expect("height 0 has books").1
    }

    /// Whether the last state has this rule.
    #[must_use]
    pub fn has_rule(&self, expression: &str) -> bool {
        self.last.rules.contains(expression)
    }

    /// Follows the ledger to a new height, with the deals on the way, their results there, and the state after them.
    ///
    /// # Errors
    /// The violated property.
    pub fn ordered(
        &mut self,
        height: u64,
        deals: &[(Deal, Stamp, Verdict)],
        found: Contents,
    ) -> Result<(), Violation> {
        let here = |violation: Violation| violation.with(&format!("  at height {height}"));
        found.hold().and_then(|()| found.follow(&self.last)).map_err(here)?;
        if found.rules != self.last.rules {
            let agreed = self.parties.rules().into_iter().map(|(_, rule)| rule).collect();
            if !(found.rules.is_superset(&self.last.rules) && found.rules.is_subset(&agreed)) {
                return Err(here(Violation::new("rules_stay", format!("{:?}", found.rules))));
            }
        }
        if !deals.is_empty() {
            let mut books = self.books(height).clone();
            for (deal, stamp, result) in deals {
                let verdict = books.execute((&self.parties, &deal.sender), &deal.writes, *stamp);
                if verdict != *result {
                    let text = format!("{result:?} instead of {verdict:?}: {deal:?}");
                    return Err(here(Violation::new("rules_decide", text)));
                }
                self.tally.add(verdict);
            }
            self.after.insert(height, books);
        }
        (self.height, self.last) = (height, found);
        self.shown("the ledger", height, || self.last.clone())
    }

    /// Follows the ledger to a height that has neither deals nor rules.
    pub const fn pass(&mut self, height: u64) {
        self.height = height;
    }

    /// Checks the state that a correct node has at a height, unless no node has reported that as final.
    ///
    /// # Errors
    /// The violated property.
    pub fn shown(
        &self,
        who: &str,
        height: u64,
        read: impl FnOnce() -> Contents,
    ) -> Result<(), Violation> {
        if height > self.height {
            return Ok(());
        }
        let found = read();
        let differs = |text| Err(Violation::new("rules_decide", text));
        let result = found
            .hold()
            .and_then(|()| found.difference(self.books(height)).map_or(Ok(()), differs));
        result.map_err(|violation| violation.with(&format!("  in {who} at height {height}")))
    }
}
