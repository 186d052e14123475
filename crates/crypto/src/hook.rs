//! Lets a simulator take over the signatures of its thread.
//!
//! This crate has no implementation of [`Hook`], and the program `quorate` links none: it computes
//! and checks every signature. `tests/tests/architecture.rs` checks who names [`install_hook`].

use std::cell::Cell;

use crate::hash::Digest;

/// What a thread does instead of, or besides, computing signatures. The defaults change nothing.
pub trait Hook {
    /// What stands in for the signature. `None`: compute it.
    fn instead(&self, _key: &[u8], _domain: &str, _digest: &Digest) -> Option<[u8; 64]> {
        None
    }

    /// What stands in for the secret that a drawn key shares with its receiver. Then the drawn bytes
    /// are sent in place of their public key. `None`: exchange keys.
    fn exchange(&self, _drawn: &[u8; 32], _receiver: &[u8; 32]) -> Option<[u8; 32]> {
        None
    }

    /// Reports a signature that was computed. Keys of different kinds have different lengths.
    fn note(&self, _key: &[u8], _domain: &str, _digest: &Digest, _signature: &[u8; 64]) {}

    /// Whether the signature is right. `None`: check it.
    fn known(&self, _key: &[u8], _domain: &str, _digest: &Digest, _sign: &[u8]) -> Option<bool> {
        None
    }

    /// Whether keys on P-256 that are made now sign deterministically (RFC 6979).
    fn repeats(&self) -> bool {
        false
    }
}

thread_local! {
    static HOOK: Cell<Option<&'static dyn Hook>> = const { Cell::new(None) };
}

/// Sets or removes the hook of this thread.
pub fn install_hook(hook: Option<&'static dyn Hook>) {
    HOOK.set(hook);
}

/// The hook of this thread.
pub(crate) fn hook() -> Option<&'static dyn Hook> {
    HOOK.get()
}
