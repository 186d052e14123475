//! The limits of all buffers, windows and queues of this crate, each with what happens when it is
//! reached.

/// Largest encrypted proposal, in bytes. A member refuses to propose a larger one, and ignores a
/// broadcast that claims more.
pub const MAX_PROPOSAL: usize = 2 * 1024 * 1024;

/// Largest batch of a Mod-SMaRt leader, in bytes. It proposes for the whole committee, so the longest block must fit.
/// A message with a larger one does not decode.
pub const MAX_LEADER_BATCH: usize = 4 * 1024 * 1024;

/// Longest batch proposed in clear, in bytes. The time of a proposal without trxs fits, a trx does
/// not. Longer batches are encrypted; a longer one in clear counts as empty, and its proposer is at
/// fault.
pub const MAX_CLEAR: usize = 16;

/// Largest committee. A change request for more is refused.
pub const MAX_COMMITTEE: usize = 100;

/// Epochs after the current one whose messages are kept. Later messages are dropped; their senders
/// repeat them when asked.
pub const FUTURE_EPOCHS: u64 = 4;

/// Messages kept per sender and future epoch. Further ones are dropped.
pub const FUTURE_MESSAGES_PER_SENDER: usize = 2_048;

/// Bytes kept per sender over all future epochs. Further messages are dropped.
pub const FUTURE_BYTES_PER_SENDER: usize = 8 * 1024 * 1024;

/// Finished epochs of which this member keeps its own messages, for members that are behind.
/// Members further behind fetch certified blocks.
pub const PAST_EPOCHS: u64 = 4;

/// Epochs of which a member keeps another member's STOP; it forgets the oldest. A member that is further behind
/// helps to replace the leader when it has caught up.
pub const STOP_EPOCHS: usize = 64;

/// Regencies after the current one whose proposals are kept. Later proposals are dropped; their
/// leaders repeat them when asked.
pub const FUTURE_REGENCIES: u64 = 2;

/// Different values that a member votes for in one epoch. It needs one for each regency that opened
/// and decided nothing. Then it gives up an old one for each new one (SYN-9).
pub const MAX_WRITE_SET: usize = 1_024;

/// More different values than any epoch has while messages arrive in time. The simulator compares
/// what is kept for them with this number ([`crate::footprint`]); a member does not stop there.
pub const UNLIKELY_VALUES: usize = 64;

/// Rounds of binary agreement after the current one whose messages are kept. Later messages are
/// dropped; their senders repeat them when asked.
pub const FUTURE_ROUNDS: u64 = 8;

/// More rounds than any binary agreement needs: each round ends it with probability 1/2, once the
/// coins are unpredictable. The simulator compares what is kept for them with this number
/// ([`crate::footprint`]); a member does not stop there.
pub const UNLIKELY_ROUNDS: u64 = 64;

/// Shortest time between two answers to requests of one member to repeat an epoch, in milliseconds.
/// Requests in between are dropped; the member repeats them.
pub const REPEAT_INTERVAL_MS: u64 = 500;

/// Highest view (term) of Raft. Entries of the ledger have 31 bits for it. A node ignores messages
/// that name a higher one, and does not run for election at the limit.
pub const MAX_RAFT_VIEW: u64 = (1 << 31) - 1;

/// Highest sequence number of a Raft log. Messages that name a higher one are ignored.
pub const MAX_RAFT_SEQNO: u64 = 1 << 62;

/// Largest entry of a Raft log, in bytes. The leader refuses a larger one, and a message that
/// contains one does not decode.
pub const MAX_RAFT_ENTRY: usize = 4 * 1024 * 1024;

/// Bytes of entries in one AppendEntries message. It has at least one entry. Further ones go into
/// the next message.
pub const MAX_RAFT_APPEND: usize = 8 * 1024 * 1024;

/// Number of entries in one AppendEntries message.
pub const MAX_RAFT_APPEND_ENTRIES: usize = 20_000;

/// Members of one Raft configuration, and nodes named by one statement of retirement.
pub const MAX_RAFT_MEMBERS: usize = 1_000;

/// Linearizable reads that wait. Further ones are refused.
pub const MAX_RAFT_READS: usize = 65_536;

/// Longest timeout of Mod-SMaRt, in milliseconds. The group makes progress only while an epoch,
/// with the synchronization before it, takes less.
pub const MAX_TIMEOUT_MS: u64 = 60_000;
