//! Remembers trxs whose signatures were checked recently, because a trx arrives again if its sender
//! does not see it ordered.

use std::collections::HashSet;

use parking_lot::Mutex;
use quorate_crypto::hash::Digest;

use crate::limits::REMEMBERED_TRXS;

/// Digests of the trxs' encodings, in two generations.
#[derive(Default)]
pub struct Recent(Mutex<[HashSet<Digest>; 2]>);

impl Recent {
    /// Whether a trx with this digest was checked recently.
    pub fn contains(&self, digest: &Digest) -> bool {
        self.0.lock().iter().any(|generation| generation.contains(digest))
    }

    /// Remembers trxs that were checked.
    pub fn extend(&self, digests: impl IntoIterator<Item = Digest>) {
        let [young, old] = &mut *self.0.lock();
        for digest in digests {
            if young.len() == REMEMBERED_TRXS {
                *old = std::mem::take(young);
            }
            young.insert(digest);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_crypto::hash::sha256;

    use super::{REMEMBERED_TRXS, Recent};

    #[test]
    fn the_last_ones_are_remembered() {
        let recent = Recent::default();
        let digest = |n: usize| sha256(&n.to_be_bytes());
        let count = 3 * REMEMBERED_TRXS + 1;
        recent.extend((0..count).map(digest));
        assert!((count - REMEMBERED_TRXS..count).all(|n| recent.contains(&digest(n))));
        assert!((0..REMEMBERED_TRXS).all(|n| !recent.contains(&digest(n))));
    }
}
