//! Keeps private values out of blocks.
//!
//! A block holds a transaction whether it succeeds or not, every member reads it, and no erasure reaches it. So the node
//! refuses these writes itself, by its last certified state, also while a proposal to change the rule is open.

use std::convert::Infallible;

use quorate_ledger::encoding::proto::MapWrite;
use quorate_ledger::governance::detached::Series;
use quorate_ledger::governance::privacy;
use quorate_ledger::state::sealed;

use super::values;
use crate::groups::blocks::Group;
use crate::kv::rules::Refused;
use crate::kv::{Content, Error};

/// Refuses a clear value or condition for a detached map, and a clear condition on a key whose value is detached. Unlike
/// a rule it looks at every entry, because the block also shows those that a later entry overwrites.
pub async fn check_privacy(group: &Group, writes: &[MapWrite]) -> Result<(), Error> {
    let mut known = group.permissions();
    if known.is_none() {
        // The write would wait for the same anchor, and then pass unchecked.
        group.reach_anchor().await?;
        known = group.permissions();
    }
    let Some(known) = known else { return Ok(()) };
    let mut compared = Vec::new();
    for (place, write) in writes.iter().enumerate() {
        if privacy::is_detached(known.state(), &write.map) {
            if privacy::discloses(&opened(group, write)) {
                return Err(Error::Rule(Box::new(Refused::of_detached_map(writes, place))));
            }
        } else if write.expected_value().is_some()
            && Series::all(known.state(), &write.map, &write.key).next().is_some()
            && opened(group, write).expected_value().is_some_and(privacy::is_clear)
        {
            compared.push((write.map.clone(), write.key.clone()));
        }
    }
    if compared.is_empty() { Ok(()) } else { require_clear_values(group, compared).await }
}

/// A write with the values that members would read. A signer may have sealed them with the group's key.
fn opened(group: &Group, write: &MapWrite) -> MapWrite {
    let Ok(opened) = write.clone().convert_values(|map, key, sent| {
        let cipher = &group.descriptor().cipher_key;
        let plain = sealed::open_for_group(cipher, map, key, sent);
        Ok::<_, Infallible>(plain.unwrap_or_else(|| sent.to_vec()))
    });
    opened
}

/// Checks that these keys, which have had detached values, have clear ones now. On any other key a clear condition
/// must fail, and probably repeats the private bytes, also after a delete or an erasure.
async fn require_clear_values(group: &Group, keys: Vec<(String, Vec<u8>)>) -> Result<(), Error> {
    let state = group.read(|ledger| ledger.state().cloned()).await?;
    for (map, key) in keys {
        let present = values::open(group, &map, &key, state.get(&map, &key).as_ref());
        if !matches!(present, Content::Plain(value) if privacy::is_clear(&value)) {
            let key = String::from_utf8_lossy(&key).into_owned();
            return Err(Error::ClearCondition { map, key });
        }
    }
    Ok(())
}
