//! Cheaper or repeatable signatures for a thread that runs all members of a network.
//!
//! | function | what the thread does | what it accepts |
//! |---|---|---|
//! | [`remember`] | does not check the signatures that it has made itself, which are nearly all | the same as ever |
//! | [`stand_in`] | puts a hash in place of each signature of a member or view, and of each key exchange that seals a dealing | only such hashes, which are worthless elsewhere |
//! | [`repeat`] | signs on P-256 without randomness, so that a seed runs the same way twice | the same as ever |

use std::cell::RefCell;
use std::collections::BTreeMap;

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::hook::{Hook, install_hook};

use crate::keyed::{Signatures, work};

/// So many signatures are remembered at least, the last ones made; and at most twice as many.
const REMEMBERED: usize = 8 * 1024;

/// What a signature is by and of.
#[derive(PartialEq, Eq)]
struct Claim {
    key: Vec<u8>,
    domain: String,
    digest: Digest,
}

#[derive(Default)]
struct Made {
    /// The last ones, by their R and S.
    young: BTreeMap<[u8; 64], Claim>,
    /// Those before.
    old: BTreeMap<[u8; 64], Claim>,
}

/// What this thread does with signatures.
enum Mode {
    /// It makes and checks them.
    Plain,
    /// It makes them, and checks those that it has not made.
    Remembers(Made),
    /// It makes and checks none.
    StandsIn,
    /// It makes and checks them, and makes each the same way every time.
    Repeats,
}

thread_local! {
    static MODE: RefCell<Mode> = const { RefCell::new(Mode::Plain) };
}

/// While this lives, its thread remembers signatures, stands in for them or repeats them.
#[derive(Debug)]
#[must_use = "the thread forgets when this is dropped"]
pub struct Memory(());

fn enter(mode: Mode) -> Memory {
    MODE.set(mode);
    install_hook(Some(&Simulated));
    Memory(())
}

/// Lets this thread remember the signatures that it makes from now on.
pub fn remember() -> Memory {
    enter(Mode::Remembers(Made::default()))
}

/// Lets this thread make and accept hashes instead of signatures from now on.
pub fn stand_in() -> Memory {
    enter(Mode::StandsIn)
}

/// Lets the keys on P-256 that this thread makes from now on sign the same way every time
/// (RFC 6979).
pub fn repeat() -> Memory {
    enter(Mode::Repeats)
}

/// Whether this thread knows its own signatures without checking them.
#[must_use]
pub fn remembers() -> bool {
    MODE.with_borrow(|mode| matches!(mode, Mode::Remembers(_) | Mode::StandsIn))
}

impl Drop for Memory {
    fn drop(&mut self) {
        MODE.set(Mode::Plain);
        install_hook(None);
    }
}

/// The hook that follows the mode of its thread.
struct Simulated;

/// What stands in for a signature: a hash of all arguments, and the last 32 bytes of the key. The digests of the
/// simulator's seeds depend on these bytes.
fn hash_instead(key: &[u8], domain: &str, digest: &Digest) -> Option<[u8; 64]> {
    MODE.with_borrow(|mode| matches!(mode, Mode::StandsIn)).then(|| {
        let hasher = Hasher::new("quorate.simulated-signature.v1").field(key);
        let hash = hasher.field(domain.as_bytes()).field(digest.as_bytes()).finish();
        let mut bytes = [0; 64];
        bytes[..32].copy_from_slice(hash.as_bytes());
        bytes[32..].copy_from_slice(&key[key.len() - 32..]);
        bytes
    })
}

/// Counts an operation in the scheme of this key. A view key has 32 bytes, and a member's key 33.
fn count(key: &[u8], operation: impl FnOnce(&mut Signatures)) {
    work(|work| operation(if key.len() == 32 { &mut work.by_views } else { &mut work.by_members }));
}

impl Hook for Simulated {
    fn instead(&self, key: &[u8], domain: &str, digest: &Digest) -> Option<[u8; 64]> {
        hash_instead(key, domain, digest).inspect(|_| count(key, |its| its.made += 1))
    }

    fn exchange(&self, drawn: &[u8; 32], receiver: &[u8; 32]) -> Option<[u8; 32]> {
        hash_instead(receiver, "quorate.exchange", &Digest(*drawn))?.first_chunk().copied()
    }

    fn note(&self, key: &[u8], domain: &str, digest: &Digest, signature: &[u8; 64]) {
        MODE.with_borrow_mut(|mode| {
            let Mode::Remembers(made) = mode else { return };
            if made.young.len() == REMEMBERED {
                made.old = std::mem::take(&mut made.young);
            }
            let claim = Claim { key: key.to_vec(), domain: domain.to_owned(), digest: *digest };
            made.young.insert(*signature, claim);
        });
    }

    fn known(&self, key: &[u8], domain: &str, digest: &Digest, signature: &[u8]) -> Option<bool> {
        if let Some(instead) = hash_instead(key, domain, digest) {
            count(key, |its| its.checked += 1);
            return Some(signature == instead);
        }
        let signature = <&[u8; 64]>::try_from(signature).ok()?;
        MODE.with_borrow(|mode| {
            let Mode::Remembers(made) = mode else { return None };
            let claim = made.young.get(signature).or_else(|| made.old.get(signature))?;
            (claim.key == key && claim.domain == domain && claim.digest == *digest).then_some(true)
        })
    }

    fn repeats(&self) -> bool {
        MODE.with_borrow(|mode| matches!(mode, Mode::Repeats))
    }
}

#[cfg(test)]
mod tests;
