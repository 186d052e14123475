//! Finds a key that two rows have, in memory that does not grow with the rows.
//!
//! If the keys do not fit, their hashes divide them among temporary files. Equal keys get into the same file, so each
//! file is searched alone.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use super::spool::{Record, Records, Spool};
use crate::error::Result;

/// Memory for keys, in bytes: about 200,000 short ones, so most tables need no further file.
pub const MEMORY: usize = 16 << 20;
/// What the table and the allocator need for a key beside its bytes, roughly.
const OVERHEAD: usize = 80;
/// Files of one division. Two divisions serve 200 million rows, with few files open.
const PARTS: usize = 32;

/// The first record whose key an earlier one has, and the line of that one. `memory` must exceed the longest key.
pub fn first(records: &mut Records, memory: usize) -> Result<Option<(Record, u64)>> {
    let (mut seen, mut used) = (HashMap::new(), 0);
    while used <= memory {
        let Some(record) = records.next()? else { return Ok(None) };
        if let Some(&earlier) = seen.get(&record.key) {
            return Ok(Some((record, earlier)));
        }
        used += record.key.len() + OVERHEAD;
        seen.insert(record.key, record.line);
    }
    drop(seen);
    // Each division has another hash, or all keys of a part would stay together.
    let hasher = RandomState::new();
    let mut parts = (0..PARTS).map(|_| Spool::new()).collect::<Result<Vec<_>>>()?;
    records.rewind()?;
    while let Some(Record { line, key, .. }) = records.next()? {
        parts[hasher.hash_one(&key) as usize % PARTS].push(line, &key, b"")?;
    }
    let mut found = Vec::new();
    for part in parts {
        found.extend(first(&mut part.finish()?, memory)?);
    }
    Ok(found.into_iter().min_by_key(|(record, _)| record.line))
}

#[cfg(test)]
mod tests {
    use super::{OVERHEAD, Spool, first};

    #[test]
    fn the_first_repetition_is_found_among_more_keys_than_fit() {
        let found = |further: &[u64]| {
            let mut spool = Spool::new().expect("a file");
            for (line, key) in (0..).zip((0..2000).chain(further.iter().copied())) {
                spool.push(line, key.to_string().as_bytes(), b"v").expect("room");
            }
            let found = first(&mut spool.finish().expect("room"), 70 * OVERHEAD).expect("room");
            found.map(|(record, earlier)| (record.key, record.line, earlier))
        };
        assert_eq!(found(&[]), None);
        assert_eq!(found(&[1500, 3, 700, 3]), Some((b"1500".to_vec(), 2000, 1500)));
    }
}
