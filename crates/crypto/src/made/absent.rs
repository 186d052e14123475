//! What the module `made` is without the feature `simulation`, as in the program `quorate`: every
//! signature is computed and checked, and no state or function exists that could change that.

use crate::hash::Digest;

pub const fn repeats() -> bool {
    false
}

pub const fn exchange(_drawn: &[u8; 32], _receiver: &[u8; 32]) -> Option<[u8; 32]> {
    None
}

pub const fn instead(_key: &[u8], _domain: &str, _digest: &Digest) -> Option<[u8; 64]> {
    None
}

pub const fn note(_key: &[u8], _domain: &str, _digest: &Digest, _signature: &[u8; 64]) {}

pub const fn known(
    _key: &[u8],
    _domain: &str,
    _digest: &Digest,
    _signature: &[u8],
) -> Option<bool> {
    None
}
