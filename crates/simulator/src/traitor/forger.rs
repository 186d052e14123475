//! Traitors that lie to an auditor. They are not members that run: they have keys, and write files.
//!
//! | module | who forges |
//! |---|---|
//! | [`claims`] | a node without any key, from a true proof |
//! | [`histories`] | the founder, former committees and the present one, with all keys that they have ever had |

mod branch;
pub mod claims;
pub mod histories;

use std::collections::BTreeMap;

use quorate_crypto::hash::sha256;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::encoding::ids::ViewNumber;
use quorate_ledger::state::Leaf;
use quorate_ledger::state::entry::{Entry, Kind, ShownEntry};

/// The view keys of all producers. Correct members erase them when their view ends; traitors have backups.
pub type Backups = BTreeMap<ViewNumber, BTreeMap<NodeIndex, ViewKey>>;

/// An entry with a value that no client writes.
fn false_entry(map: &str, key: &[u8], version: Version) -> ShownEntry {
    let entry = Entry::new([0; 16], version, [0; 20], Kind::Plain, b"forged".as_slice().into());
    ShownEntry::closed(map, key, entry)
}

/// The leaf of an entry in the state tree.
fn leaf(shown: &ShownEntry) -> Leaf {
    Leaf { key: shown.key_hash(), value: sha256(&shown.entry.encode()) }
}
