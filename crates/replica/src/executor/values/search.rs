//! Finds the rules that cover a key.

use quorate_cel::{Budget, Fault};
use quorate_ledger::govern::Coverage;
use quorate_ledger::govern::maps::{RULES, rule_key};
use quorate_ledger::result::Breach;
use quorate_ledger::state::{StateView, Value};

/// The units for one look into the map of rules.
const LOOK: u64 = 4;

/// A rule as the state has it.
pub(super) struct Stored<'a> {
    pub row: &'a [u8],
    pub value: &'a Value,
    /// As in a [`Breach`].
    pub scope: u16,
}

/// The rules for a key: that for all maps, then those of its map from the shortest prefix to the longest.
pub(super) fn covering<'a>(
    state: &'a StateView<'_>,
    map: &str,
    key: &[u8],
    budget: &mut Budget,
) -> Result<Vec<Stored<'a>>, Fault> {
    const ALL: &[u8] = b"\x01*";
    budget.charge(LOOK)?;
    let all =
        state.get(RULES, ALL).map(|value| Stored { row: ALL, value, scope: Breach::ALL_MAPS });
    let mut found = Vec::from_iter(all);
    if map == Coverage::ALL_MAPS {
        return Ok(found);
    }
    let whole = rule_key(map, key);
    let name = whole.len() - key.len();
    let mut least = name;
    // A shorter prefix sorts first. So no rule has a prefix of the key between `least` and what the row shares with it.
    while let Some(start) = whole.get(..least) {
        budget.charge(LOOK)?;
        let next = state.iter_from(RULES, start).next();
        let Some((row, value)) = next.filter(|(row, _)| row.starts_with(start)) else { break };
        let shared = row.iter().zip(&whole).take_while(|(one, other)| one == other).count();
        if shared == row.len() {
            found.push(Stored {
                row,
                value,
                scope: u16::try_from(shared - name).unwrap_or_default(),
            });
        }
        least = shared + 1;
    }
    Ok(found)
}
