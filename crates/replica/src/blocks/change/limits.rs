//! The limits of the consensus change, and what happens when one is reached.

/// Longest encoding of a request, in bytes. It has room for
/// [`quorate_consensus::limits::MAX_COMMITTEE`] keys as text and for the other fields. A longer one
/// is malformed.
pub const MAX_REQUEST: usize = 16 * 1024;

/// Longest sealed dealing, in bytes. With 100 players a BLS dealing needs about 7 KiB. A longer one
/// is malformed.
pub const MAX_DEALING: usize = 64 * 1024;

/// Longest acknowledgement of a dealing, in bytes. A longer one is malformed.
pub const MAX_ACK: usize = 1024;

/// A participant keeps the secrets of so many changes that have no result on the ledger. A further
/// change replaces the youngest one before the change in progress. Results come in nonce order, so
/// the oldest change is the one that may still succeed.
pub const MAX_UNSETTLED: usize = 8;

/// An owner can have so many changes without a result on the ledger. A further one is refused until
/// the ledger has taken some results.
pub const MAX_OWNER_UNSETTLED: usize = 4;

/// How many attempts of one change a participant keeps: the one in progress, the one before, which
/// others may still need, and the next, which others may have begun. It drops messages of other
/// attempts; their senders send them again.
pub const MAX_ATTEMPTS: usize = 3;

/// Shortest agreement tick, in milliseconds. A tick of exactly this length is allowed.
pub const MIN_TICK_LENGTH: u64 = 1_000;

/// Smallest number of agreement ticks.
pub const MIN_TICK_COUNT: u64 = 10;

/// Longest attempt, in agreement ticks. While all participants answer, each attempt lasts twice as
/// long as the one before, up to this. With the shortest tick that suffices for messages that take a
/// second each.
pub const MAX_ATTEMPT_TICKS: u64 = 8;

/// Shortest epoch interval, in milliseconds.
pub const MIN_EPOCH_TICK: u64 = 500;

/// Shortest pause before a participant asks for missing messages for the first time, in
/// milliseconds.
pub const ASK_PAUSE: u64 = 100;

/// The first pause is longer by so many milliseconds for each participant. Key generation among
/// many participants takes time, and asking earlier would only add load.
pub const ASK_PAUSE_PER_PARTICIPANT: u64 = 25;

/// Longest pause between two questions, in milliseconds. Each pause is twice as long as the one
/// before, up to this one.
pub const MAX_ASK_PAUSE: u64 = 2_000;

/// Shortest time between two answers to questions of the same participant, in milliseconds.
/// Questions that come earlier are dropped.
pub const ANSWER_PAUSE: u64 = 50;

/// Largest result bundle that is stored, in bytes.
pub const MAX_BUNDLE: usize = 16 * 1024 * 1024;
