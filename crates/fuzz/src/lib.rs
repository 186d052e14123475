//! Fuzz targets for the decoders and parsers of this project; see docs/develop/testing.md#fuzzing.
//!
//! A target is a function over bytes that calls production code and panics if a property fails.
//! `src/main.rs` hands the targets to libFuzzer, and `tests/corpus.rs` replays stored inputs.

use std::alloc::System;
use std::sync::{Mutex, PoisonError};

use cap::Cap;

pub mod corpus;
mod edit;
mod fixtures;
mod input;
mod targets;

pub use targets::TARGETS;

/// The bytes that one input may add to the heap. Inputs have a few KiB, so only code that allocates
/// by a number from the input gets here.
const HEAP_PER_INPUT: usize = 64 << 20;

#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

/// The limit of the heap holds for the whole process, so inputs take turns.
static TURN: Mutex<()> = Mutex::new(());

/// One entry point for the fuzzer.
#[derive(Debug)]
pub struct Target {
    /// The name in `make fuzz TARGET=...` and in `corpus/`.
    pub name: &'static str,
    /// Runs one input, and panics if a property fails.
    check: fn(&[u8]),
    /// Well-formed inputs, from golden files and from the production encoders.
    seeds: fn() -> Vec<Vec<u8>>,
}

impl Target {
    /// The target with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        TARGETS.iter().find(|target| target.name == name)
    }

    /// The inputs from which fuzzing starts. Call this before [`Self::run`]: it also builds the
    /// fixtures of the target, which must not count against the limit of the heap.
    pub fn seeds(&self) -> Vec<Vec<u8>> {
        let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let _ = HEAP.set_limit(usize::MAX);
        (self.seeds)()
    }

    /// Runs one input. The process aborts if the input allocates more than 64 MiB.
    ///
    /// # Panics
    /// If the production code panics, or a property of the target fails.
    pub fn run(&self, input: &[u8]) {
        let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        HEAP.set_limit(HEAP.allocated() + HEAP_PER_INPUT).expect("the limit is above the use");
        (self.check)(input);
        let _ = HEAP.set_limit(usize::MAX);
    }
}
