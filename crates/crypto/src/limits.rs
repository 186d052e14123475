//! The limits of what this crate reads, makes and caches. A function refuses input beyond a limit.

/// Largest committee that can have a threshold key.
pub const MAX_MEMBERS: usize = 128;

/// Longest signature or receipt read, in bytes.
pub const MAX_COSE: usize = 64 * 1024;

/// Most steps of a Merkle path in a COSE receipt.
pub const MAX_COSE_PATH: usize = 64;

/// Most proofs in a COSE receipt.
pub const MAX_COSE_PROOFS: usize = 16;

/// Most shards a text can have.
pub const MAX_SHARDS: usize = 256;

/// Longest text that is cut into shards, in bytes.
pub const MAX_DATA: usize = 64 << 20;

/// Most decoded public keys that a thread keeps. When there are so many, it drops them all.
pub const MAX_CACHED_POINTS: usize = 1_024;

/// Highest work factor: opening must not be made to cost more than about 1 GiB.
pub const MAX_WORK_FACTOR: u8 = 20;

/// Largest number of members to whom a file is encrypted. A reader tries its key on the part of one
/// member after the other, because nothing tells which part is its own.
pub const MAX_RECIPIENTS: usize = 512;

/// Longest encoding of a share or of a joint signature, in bytes.
pub const MAX_SHARE: usize = 128;

/// Longest certificate read, in bytes of PEM.
pub const MAX_PEM: usize = 8 * 1024;
