//! Points and addresses of keys that have been found before.
//!
//! A compressed point names one of its coordinates; to find the other takes a square root, a tenth
//! of a verification, and every trx, block and packet names keys. A group has few members, so each
//! thread keeps the points it found last. What is kept is a pure function of the key: whether it is
//! kept changes nothing but the time it takes.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

use secp256k1::PublicKey;

pub(super) use crate::limits::MAX_CACHED_POINTS;

struct Found {
    point: PublicKey,
    /// Its bytes and its text. Each takes a Keccak hash, and the rules ask for them several times for each trx.
    address: OnceCell<([u8; 20], String)>,
}

thread_local! {
    static FOUND: RefCell<BTreeMap<[u8; 33], Found>> = const { RefCell::new(BTreeMap::new()) };
}

fn with<T>(key: &[u8; 33], read: impl FnOnce(&Found) -> T) -> Option<T> {
    FOUND.with_borrow_mut(|found| {
        if let Some(known) = found.get(key) {
            return Some(read(known));
        }
        let point = PublicKey::from_byte_array_compressed(*key).ok()?;
        if found.len() >= MAX_CACHED_POINTS {
            found.clear();
        }
        Some(read(found.entry(*key).or_insert(Found { point, address: OnceCell::new() })))
    })
}

/// The point with this compressed form, if it is one of the curve.
pub(super) fn find(key: &[u8; 33]) -> Option<PublicKey> {
    with(key, |found| found.point)
}

/// Reads the Ethereum address of that point, as bytes and as text.
pub(super) fn address<T>(key: &[u8; 33], read: impl FnOnce([u8; 20], &str) -> T) -> Option<T> {
    with(key, |found| {
        let (bytes, text) = found.address.get_or_init(|| {
            let bytes = super::address_bytes(&found.point);
            (bytes, super::with_checksum(&bytes))
        });
        read(*bytes, text)
    })
}

/// How many points this thread keeps.
#[cfg(test)]
pub(super) fn kept() -> usize {
    FOUND.with_borrow(BTreeMap::len)
}
