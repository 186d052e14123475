//! Bounds on batches and on what a target takes.

/// Maximum number of events in a batch. It bounds the work that a failure repeats.
pub const MAX_BATCH_EVENTS: usize = 2_000;
/// A batch is stored once it has this many bytes, which bounds the sink's memory.
pub const MAX_BATCH_BYTES: usize = 4 * 1024 * 1024;
/// Maximum number of digits of a number written without an exponent. `jsonb` accepts 16,383 after
/// the point.
pub const MAX_DIGITS: usize = 16_383;
