//! What a recording says about a turn in few bytes, and how two such outlines differ.

use std::borrow::Cow;
use std::fmt::{self, Display};

use quorate_consensus::core::{Record, Time};
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::ids::{BlockId, Epoch, ViewNumber};

use crate::api::{Address, Command, GroupStatus, Input, Notice, Output, Reply};
use crate::wire::Inbound;

/// The rules, and the families of rules before a hyphen, whose traces have only numbers, hashes, ids and public
/// keys. The texts of other rules may quote a trx, for example the key of a refused write.
const PLAIN_RULES: [&str; 22] = [
    "ACS", "AMN", "BA", "BLK", "CHG", "CMP", "CUP-1", "DEC", "EP", "FWD", "HND", "IDS", "NRM",
    "OPEN", "PRF", "PRUNE", "RBC", "REC", "RST", "STA", "SYN", "VIEW",
];

/// What stands in place of a text that may have contents.
const LEFT_OUT: &str = "(left out)";

/// Where a member stands, as far as that is durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub struct Position {
    /// The last certified block.
    pub block: BlockId,
    /// Its hash.
    pub hash: Digest,
    /// The epoch in progress.
    pub epoch: Epoch,
    /// The view in force.
    pub view: ViewNumber,
    /// Number of trxs that wait.
    pub pool: usize,
    /// Whether the member is a producer.
    pub producing: bool,
    /// The leader's place in the committee, if there is one.
    pub leader: Option<u16>,
}

impl Position {
    pub(super) fn of(status: &GroupStatus) -> Self {
        let GroupStatus { head: block, head_hash: hash, epoch, view, pool, producing, .. } =
            *status;
        let leader = status.leadership.map(|led| led.leader.0);
        Self { block, hash, epoch, view, pool, producing, leader }
    }
}

impl Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { block, hash, epoch, view, pool, producing, leader } = self;
        let role = if *producing { "producer" } else { "no producer" };
        write!(f, "block {block} ({hash}), epoch {epoch}, view {view}, {pool} trxs wait, {role}")?;
        leader.map_or(Ok(()), |leader| write!(f, ", producer {leader} leads"))
    }
}

/// The beginning of a segment.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Start {
    /// The time of the first turn since the group was opened. It tells the runs of a node apart.
    pub opened: Time,
    /// The [number](Outline::number) of the segment's first turn.
    pub number: u64,
    /// The time of that turn.
    pub time: Time,
    /// What the sink says about the program and its machine.
    pub about: String,
    /// Where the member stands.
    pub position: Position,
    /// Each buffer's name, how much it holds, and its limit.
    pub buffers: Vec<(String, u64, u64)>,
    /// About how many bytes the image of the memory takes.
    pub memory_bytes: u64,
    /// Whether the sink had room for that image.
    pub has_memory: bool,
}

/// All things of one kind that a turn has received, read, stored, sent or reported.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Tally {
    /// The kind.
    pub name: Cow<'static, str>,
    /// The place of the producer that has sent them, for frames that were received.
    pub from: Option<u16>,
    /// How many there were.
    pub count: u64,
    /// Their size; 0 where that is not measured.
    pub bytes: u64,
    /// CRC-32 of their contents; 0 where that is not computed or left out.
    pub checksum: u32,
}

impl Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if let Some(from) = self.from {
            write!(f, " of producer {from}")?;
        }
        if self.count > 1 {
            write!(f, " x{}", self.count)?;
        }
        if self.bytes > 0 {
            write!(f, " ({} bytes)", self.bytes)?;
        }
        Ok(())
    }
}

/// Counts one thing. It adds `contents` to the size, and `contents` and `context` to the checksum.
fn count(
    tallies: &mut Vec<Tally>,
    (name, from): (&'static str, Option<u16>),
    contents: &[u8],
    context: &[u8],
) {
    let known = tallies.iter().rposition(|tally| tally.from == from && tally.name == name);
    let at = known.unwrap_or_else(|| {
        tallies.push(Tally { name: name.into(), from, count: 0, bytes: 0, checksum: 0 });
        tallies.len() - 1
    });
    let tally = &mut tallies[at];
    tally.count += 1;
    tally.bytes += contents.len() as u64;
    if !(contents.is_empty() && context.is_empty()) {
        let mut hasher = crc32fast::Hasher::new_with_initial(tally.checksum);
        hasher.update(context);
        hasher.update(contents);
        tally.checksum = hasher.finalize();
    }
}

/// Counts the inputs of a turn.
pub(super) fn received<M>(inputs: &[Input<M>]) -> Vec<Tally> {
    let mut tallies = Vec::new();
    for input in inputs {
        let mut from = None;
        let name = match input {
            Input::Wake => "timer",
            Input::Lag(_) => "lag of the node",
            Input::Connected(_) => "connection",
            Input::Command(_, command) => match command {
                Command::Submit { .. } | Command::SubmitChecked(_) | Command::SubmitSigned(_) => {
                    "trx of a client"
                }
                Command::Announce { .. } => "command to announce",
                Command::ChangeConsensus { .. } => "command to change the consensus",
                Command::Leave => "command to stop",
                _ => "command",
            },
            Input::Inbound(_, Inbound::Committee(frame)) => {
                from = Some(frame.get().sender.0);
                "frame"
            }
            Input::Inbound(_, Inbound::Member(_)) => "change message",
            Input::Inbound(_, Inbound::Trxs { .. }) => "trxs",
            Input::Inbound(_, Inbound::Blocks(_)) => "blocks",
            Input::Inbound(_, Inbound::Head { .. }) => "head",
            Input::Inbound(..) => "catch-up packet",
        };
        count(&mut tallies, (name, from), &[], &[]);
    }
    tallies
}

/// Counts the records of a step.
pub(crate) fn stored(records: &[Record]) -> Vec<Tally> {
    let mut tallies = Vec::new();
    for record in records {
        let mut add = |name, contents: &[u8], context: &[u8]| {
            count(&mut tallies, (name, None), contents, context);
        };
        match record {
            Record::Block { bytes, .. } => add("block", bytes, &[]),
            Record::Writes { bytes, .. } => add("writes", bytes, &[]),
            Record::Certificate { bytes, .. } => add("certificate", bytes, &[]),
            Record::Note { key, bytes, .. } => add("note", bytes, key),
            Record::Forget { prefix, .. } => add("removal of notes", &[], prefix),
            Record::Secret { name, bytes } => {
                add("secret", bytes.as_deref().unwrap_or_default(), name.as_bytes());
            }
            Record::Snapshot { id, .. } => add("snapshot", &[], &id.0.to_le_bytes()),
            Record::Prune { before } => add("removal of blocks", &[], &before.0.to_le_bytes()),
            Record::Skip { to } => add("skip of blocks", &[], &to.0.to_le_bytes()),
            Record::EarlierIds { first, .. } => add("trx ids", &[], &first.0.to_le_bytes()),
        }
    }
    tallies
}

/// Counts the packets of a turn, and its replies and notices.
pub(super) fn released(outputs: &[Output]) -> (Vec<Tally>, Vec<Tally>) {
    let (mut sent, mut reported) = (Vec::new(), Vec::new());
    for output in outputs {
        let mut report = |name, context: &[u8]| count(&mut reported, (name, None), &[], context);
        match output {
            Output::Send { to, packet } => {
                let to: &[u8] = match to {
                    Address::Member(member) => member.as_bytes(),
                    Address::Peer(peer) => &peer.0,
                    Address::Everybody => b"everybody",
                    Address::Followers => b"followers",
                    Address::Somebody => b"somebody",
                };
                count(&mut sent, (packet.name(), None), packet.text(), to);
            }
            Output::Reply(_, Ok(Reply::Accepted { trx_id })) => {
                report("trx accepted", trx_id.0.as_bytes());
            }
            Output::Reply(_, Ok(_)) => report("command done", &[]),
            Output::Reply(ticket, Err(_)) => report("command refused", &ticket.0.to_le_bytes()),
            Output::Notice(Notice::Committed { .. }) => report("final block", &[]),
            Output::Notice(Notice::Dropped(_)) => report("trx dropped", &[]),
            Output::Notice(Notice::Evidence(evidence)) => {
                let member = Some(evidence.member.0);
                count(&mut reported, ("fault", member), &[], evidence.detail.as_bytes());
            }
            Output::Notice(_) => report("notice", &[]),
        }
    }
    (sent, reported)
}

/// What a turn has done.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Outline {
    /// How many turns the member has taken before, since the group was opened.
    pub number: u64,
    /// The member's time.
    pub time: Time,
    /// The inputs.
    pub received: Vec<Tally>,
    /// How often the member has read its journal.
    pub reads: u64,
    /// The rule and the text of each event of the trace.
    pub trace: Vec<(Cow<'static, str>, String)>,
    /// The records.
    pub stored: Vec<Tally>,
    /// The packets.
    pub sent: Vec<Tally>,
    /// The replies and notices.
    pub reported: Vec<Tally>,
    /// When the member wants its next turn.
    pub wake: Option<Time>,
    /// Why the disk refuses writes, if it does.
    pub stalled: Option<String>,
    /// The message of the panic that has ended the turn, if one has.
    pub panic: Option<String>,
    /// Where the member stands after the turn.
    pub position: Position,
}

/// One thing that is not in a replay as it is in the recording.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Difference {
    /// Which thing.
    pub what: String,
    /// As the recording has it.
    pub recorded: String,
    /// As the replay has it.
    pub replayed: String,
}

fn or_none(value: Option<impl Display>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| value.to_string())
}

fn with_checksums(tallies: &[Tally]) -> String {
    let texts = tallies.iter().map(|tally| format!("{tally} [{:08x}]", tally.checksum));
    or_none(texts.reduce(|all, next| all + ", " + &next))
}

impl Outline {
    /// The outline without everything that is derived from contents or secrets, except their sizes and the hash of
    /// the last block.
    #[must_use]
    pub(super) fn redacted(mut self) -> Self {
        for tallies in [&mut self.received, &mut self.stored, &mut self.sent, &mut self.reported] {
            tallies.iter_mut().for_each(|tally| tally.checksum = 0);
        }
        for (rule, text) in &mut self.trace {
            let family = rule.split('-').next().unwrap_or_default();
            if !PLAIN_RULES.iter().any(|plain| *plain == family || *rule == *plain) {
                LEFT_OUT.clone_into(text);
            }
        }
        self.panic = self.panic.map(|_| LEFT_OUT.to_owned());
        self
    }

    /// In what a replay of this turn differs. Empty if the outlines are equal.
    pub(super) fn differences(&self, replayed: &Self) -> Vec<Difference> {
        if self == replayed {
            return Vec::new();
        }
        let same = self.trace.iter().zip(&replayed.trace).take_while(|(a, b)| a == b).count();
        let describe = |it: &Self| {
            let event = it.trace.get(same).map(|(rule, text)| format!("{rule} {text}"));
            [
                ("the panic".to_owned(), or_none(it.panic.as_ref())),
                ("the inputs".to_owned(), with_checksums(&it.received)),
                (format!("event {} of the trace", same + 1), or_none(event)),
                ("the number of reads".to_owned(), it.reads.to_string()),
                ("the records".to_owned(), with_checksums(&it.stored)),
                ("the packets".to_owned(), with_checksums(&it.sent)),
                ("the replies and notices".to_owned(), with_checksums(&it.reported)),
                ("the next timer".to_owned(), or_none(it.wake.map(|time| time.0))),
                ("the disk's error".to_owned(), or_none(it.stalled.as_ref())),
                ("the position".to_owned(), it.position.to_string()),
            ]
        };
        let pairs = describe(self).into_iter().zip(describe(replayed));
        pairs
            .filter(|(recorded, replayed)| recorded != replayed)
            .map(|((what, recorded), (_, replayed))| Difference { what, recorded, replayed })
            .collect()
    }
}
