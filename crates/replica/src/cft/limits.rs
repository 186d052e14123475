//! The limits of every buffer and queue of a `cft` member, and what happens when one is reached.

/// Largest number of transactions between two signatures, whatever is configured. The tree over
/// them must fit into one value of a map.
pub const MAX_SIGNATURE_TX_COUNT: u64 = 20_000;

/// Largest sum of the bytes of the values whose versions one request compares. A request with more is refused.
pub const MAX_VERSIONED: usize = 4 * 1024 * 1024;

/// The units of rules after which a turn takes no further new write, and again no further one that has waited. The
/// rest waits for the next turn, so that heartbeats stay in time.
pub const TURN_UNITS: u64 = 256 * 1024;

/// Largest weight of the writes that share an entry, in bytes: their names, keys and values, and about 200 for each write.
/// A further write begins the next entry. It is small because the proof of each write has the whole entry.
pub const SHARED_BYTES: usize = 64 * 1024;

/// Largest number of idempotency keys that are remembered. A new one replaces the oldest.
pub const MAX_IDEMPOTENCY: usize = 100_000;

/// How long an idempotency key is remembered at least, unless there are too many of them.
pub const IDEMPOTENCY_MS: u64 = 600_000;

/// Most time between two turns that counts towards the age of an idempotency key, in milliseconds. More
/// may be a jump of the clock.
pub const MAX_AGE_STEP_MS: u64 = 10_000;

/// How many old idempotency keys are removed with each new one. So a transaction never has to
/// remove many at once.
pub const IDEMPOTENCY_FORGET: usize = 2;

/// Largest number of callers that wait for a commit. Further ones are refused
/// (`TooManyPendingTransactions`).
pub const MAX_WAITERS: usize = 65_536;

/// Largest number of commands that wait for a leader or for its answer. Further ones are refused
/// (`TooManyPendingTransactions`).
pub const MAX_FORWARDS: usize = 16_384;

/// Largest number of writes that wait at a leader until one of its signatures is committed. Further
/// ones are refused (`TooManyPendingTransactions`).
pub const MAX_QUEUED: usize = 65_536;

/// How many forwarded commands a leader accepts on top of [`MAX_QUEUED`] and of [`MAX_WAITERS`], so that its own callers
/// cannot shut the other nodes out. It is as many as one node forwards at a time.
pub const FORWARDED_ON_TOP: usize = MAX_FORWARDS;

/// Largest number of linearizable reads that wait. Further ones are refused.
pub const MAX_READS: usize = 65_536;

/// How long a node waits for the leader's answer to a command before it sends the command again.
pub const FORWARD_RETRY_MS: u64 = 1_000;

/// How often a command is sent to a leader at most.
pub const FORWARD_ATTEMPTS: u32 = 30;

/// How many refused writes of other nodes a leader remembers, so that it also refuses copies that
/// arrive later. A new one replaces the oldest.
pub const MAX_REFUSALS: usize = 16_384;

/// How many entries are kept in memory for followers that are a little behind. Older ones are read
/// from the log.
pub const RECENT_ENTRIES: usize = 65_536;

/// Largest sum of the bytes of these entries. Older ones are read from the log, as with
/// [`RECENT_ENTRIES`].
pub const RECENT_BYTES: usize = 32 * 1024 * 1024;

/// Of how many committed writes a member keeps the value before. Streams look up older ones in the log.
pub const RECENT_VALUES: usize = 32_768;

/// Largest sum of the bytes of these values.
pub const RECENT_VALUE_BYTES: usize = 4 * 1024 * 1024;

/// How many bytes are read from the log for one peer in one turn. The rest is sent in later turns.
pub const READ_BACK_BYTES: usize = 16 * 1024 * 1024;

/// Largest sum of the bytes of protocol messages in one packet that this node makes. One message is
/// always sent.
pub const PACKET_BYTES: usize = 1024 * 1024;

/// The same for packets with log entries. They are small enough for the links to keep them in order
/// with all other messages. Entries that arrive out of order would have to be sent twice.
pub const LOG_PACKET_BYTES: usize = 48 * 1024;

/// Largest number of protocol messages in one packet.
pub const MAX_PACKET_MESSAGES: usize = 4_096;

/// Largest number of nodes that have asked to join and wait for the operator's decision. A further
/// node replaces one that sends nothing any more, or is refused if there is none.
pub const MAX_PENDING_NODES: usize = 64;

/// Largest number of nodes that have introduced themselves and are not in this node's ledger yet. A
/// new one replaces the oldest.
pub const MAX_INTRODUCED: usize = 64;

/// Pause between two introductions to a node that sends nothing.
pub const INTRODUCE_MS: u64 = 1_000;

/// How many election timeouts a leader with a damaged log waits between two attempts to let another
/// node lead.
pub const HAND_OVER_TIMEOUTS: u64 = 4;

/// Pause between two requests of a joiner.
pub const JOIN_MS: u64 = 500;

/// How often a node that follows the log without being a member tells the leader that it still wants to join.
pub const PRESENCE_MS: u64 = 5_000;

/// The leader considers a node that has asked to join dead when it has heard nothing of it for this
/// long. That is many times [`JOIN_MS`], because a joiner sends some of its requests to peers that
/// are no members.
pub const ANSWER_MS: u64 = 10_000;

/// The same for a learner that the leader has heard since the change began. It may be writing a
/// snapshot to its disk, which takes longer.
pub const LEARNER_SILENT_MS: u64 = 60_000;

/// A timeout for making or installing a snapshot grows by a second for so many bytes of the state. That is a tenth
/// of the speed of a small machine.
pub const SNAPSHOT_BYTES_PER_SECOND: u64 = 2_000_000;

/// The leader removes a pending node when it has heard nothing of it for this long.
pub const PENDING_SILENT_MS: u64 = 600_000;

/// A joiner gives up when it has fetched so many snapshots that were too old.
pub const JOIN_ATTEMPTS: u32 = 5;

/// How often a joiner asks one node for a part of a snapshot before it fetches the whole snapshot
/// from another one.
pub const PART_ATTEMPTS: u32 = 20;

/// Size of the parts in which a joiner fetches a snapshot, in bytes.
pub const SNAPSHOT_PART: usize = 1024 * 1024;

/// Longest public key, certificate, address or other text of a joiner, in bytes.
pub const MAX_JOIN_FIELD: usize = 16 * 1024;

/// How many entries are read to find the signature after an entry, for its receipt. A signature
/// always comes earlier.
pub const RECEIPT_ENTRIES: u64 = 65_536;

/// How many bytes of these entries are read at a time. The signature is usually among the first.
pub const RECEIPT_BYTES: usize = 256 * 1024;

/// How many bytes of the log are read at a time when a member is opened.
pub const REPLAY_BYTES: usize = 16 * 1024 * 1024;

/// How long a node whose address has changed waits before it reports the address to the leader
/// again. Each pause is twice as long as the one before, up to [`TELL_ADDRESS_MAX_MS`].
pub const TELL_ADDRESS_MS: u64 = 1_000;

/// Longest pause between two reports of an address, in ms. It bounds the traffic to a leader that cannot write.
pub const TELL_ADDRESS_MAX_MS: u64 = 60_000;

/// Longest network identity in a packet, in bytes. A packet with a longer one is malformed.
pub const MAX_PEER: usize = 256;

/// Longest message of an error in a packet, in bytes.
pub const MAX_ERROR_TEXT: usize = 4_096;

/// Keys in the line of a founder and its heirs. Each belongs to a node, and a group has far fewer nodes.
pub const MAX_HEIRS: usize = 128;
