//! Finds the erasures among ordinary writes, for the access log: a write of the erasure mark erases a key's detached values.

use quorate_ledger::governance::detached::ERASED;
use quorate_node::kv::Op;
use quorate_node::kv::detached::{Mark, can_erase};

use crate::http::group::Store;
use crate::http::visit::Marks;

/// The maps and keys to which these operations write the mark.
pub fn marks_in(store: &Store, ops: &[Op]) -> Marks {
    let marks = ops.iter().filter_map(|op| match op {
        Op::Put { map, key, value }
        | Op::CompareAndSet { map, key, value: Some(value), .. }
        | Op::SetIfVersion { map, key, value: Some(value), .. } => {
            (**value == *ERASED).then(|| (map.to_string(), key.clone()))
        }
        _ => None,
    });
    marks.filter_map(|(map, key)| mark_of(store, map, key)).collect()
}

/// The mark for a key, unless its group has no erasures.
pub fn mark_of(store: &Store, map: String, key: Vec<u8>) -> Option<Mark> {
    let group = store.group.blocks().filter(|group| can_erase(group))?;
    Some(Mark::new(group, map, key))
}
