//! What must hold in the maps, whoever has written them and however.

use std::collections::{BTreeMap, BTreeSet};

use quorate_ledger::governance::rule_expression;

use super::books::{Books, Order, Step, number};
use super::{ACCOUNTS, AUDIT, BOOK, GRANT, MAPS, PAYMENTS, PRICE, RIVALS, STOCK};
use crate::properties::Violation;

/// The plain values that a state has in the maps of the trade, and its rules.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Contents {
    pub(super) values: BTreeMap<(&'static str, String), String>,
    pub(super) rules: BTreeSet<String>,
}

fn require(holds: bool, map: &str, text: impl FnOnce() -> String) -> Result<(), Violation> {
    let property = if map == ACCOUNTS { "bank_balances" } else { "orders_in_step" };
    holds.then_some(()).ok_or_else(|| Violation::new(property, text()))
}

impl Contents {
    /// Reads a state whose rules are in the map `rules`. `entries` gives the keys and plain values of a map.
    pub fn read(rules: &str, entries: impl Fn(&str) -> Vec<(Vec<u8>, Vec<u8>)>) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let of = |map| {
            entries(map).into_iter().map(move |(key, value)| ((map, text(&key)), text(&value)))
        };
        let rule =
            |(_, value): (_, Vec<u8>)| rule_expression(&value).unwrap_or_default().to_owned();
        Self {
            values: MAPS.into_iter().flat_map(of).collect(),
            rules: entries(rules).into_iter().map(rule).collect(),
        }
    }

    fn get(&self, map: &'static str, key: &str) -> Option<&str> {
        self.values.get(&(map, key.to_owned())).map(String::as_str)
    }

    /// The invariants of one state.
    pub(super) fn hold(&self) -> Result<(), Violation> {
        let mut surplus = 0;
        for ((map, key), value) in &self.values {
            let is_sound = match *map {
                ACCOUNTS | STOCK => number(value).is_some_and(|amount| amount >= 0),
                BOOK => Order::read(value).is_some_and(|order| {
                    let due =
                        (order.state == Step::Paid).then(|| (order.count * PRICE).to_string());
                    self.get(PAYMENTS, key) == due.as_deref()
                }),
                PAYMENTS => self.get(BOOK, key).is_some(),
                _ => true,
            };
            require(is_sound, map, || format!("{key:?} of {map} is {value}"))?;
            if let Some(rest) = key.strip_prefix(RIVALS[0])
                && self.get(map, &format!("{}{rest}", RIVALS[1])).is_some()
            {
                return Err(Violation::new("no_write_skew", format!("{key:?} has its rival")));
            }
            if *map == ACCOUNTS {
                surplus += i128::from(number(value).unwrap_or_default() - GRANT);
            }
        }
        require(surplus == 0, ACCOUNTS, || format!("the accounts have {surplus} too much"))
    }

    /// The invariants between an earlier state and this one.
    pub(super) fn follow(&self, before: &Self) -> Result<(), Violation> {
        let step = |value: &str| Order::read(value).map(|order| order.state);
        for ((map, key), old) in &before.values {
            let new = self.get(map, key);
            let is_kept = new.is_some_and(|new| match *map {
                AUDIT | PAYMENTS => new == old,
                BOOK => new == old || step(new) > step(old),
                _ => true,
            });
            require(is_kept, map, || format!("{key:?} of {map} was {old}, and is {new:?}"))?;
        }
        Ok(())
    }

    /// A key for which the books have another value.
    pub(super) fn difference(&self, books: &Books) -> Option<String> {
        self.values.keys().chain(books.0.keys()).find_map(|name| {
            let (found, known) = (self.values.get(name), books.0.get(name).map(|(value, _)| value));
            (found != known).then(|| format!("{name:?} is {found:?}, in the model {known:?}"))
        })
    }
}
