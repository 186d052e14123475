//! The records of an export. Each is one line of JSON.

use std::io::{self, BufRead, Read as _, Write};

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::json::from_untrusted;
use quorate_ledger::proofs::{Encoded, ProofFile};
use quorate_ledger::state::part::StatePart;
use serde::{Deserialize, Serialize};

use super::error::{ExportError, Result};
use super::report::NodeReport;
use crate::limits::MAX_EXPORT_RECORD;

/// One line of a node's answer, and of the folder's `proofs.jsonl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Record {
    /// The first record.
    #[serde(rename = "quorate.export.v1")]
    Start(Box<Start>),
    /// Begins a map.
    Map {
        /// The map's name.
        name: String,
        /// Shows how many keys the map has.
        count: Encoded<StatePart>,
    },
    /// Shows the next values of that map.
    Values(Encoded<StatePart>),
    /// Shows the next entries of detached values, with the rows of their [`EntryFacts`](super::EntryFacts). A file
    /// follows for each entry that the holder reads and that is not erased.
    Entries(Encoded<StatePart>),
    /// Begins a file that no entry of the node's state names. Only an export without proofs has such files.
    Unproved {
        /// The hash of map and key, in hexadecimal.
        place: String,
        /// The writer's account, in hexadecimal.
        writer: String,
        /// The file's length, in bytes.
        size: u64,
    },
    /// So many bytes of a file follow the line. `proofs.jsonl` has neither this record nor the bytes.
    Piece(usize),
    /// Ends a file.
    File(Outcome),
    /// Precedes the last record if the caller has asked for it. `proofs.jsonl` does not contain it, because no proof
    /// covers it.
    Report(NodeReport),
    /// The last record.
    End {
        /// How many written detached values the node holds that its state lacks.
        unproved: u64,
    },
}

/// The block of an export, and what the node says about the export.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Start {
    /// Proves the block. All other records show parts of the state after it.
    pub block: ProofFile,
    /// A key of the member whose files the export contains.
    pub holder: MemberPublicKey,
    /// Shows the rows of the [`HolderFacts`](super::HolderFacts).
    pub rows: Encoded<StatePart>,
    /// Whether the operator has asked for all maps.
    pub all_maps: bool,
    /// Whether the node has not caught up since a restore, and so may not know all erasures.
    pub restored: bool,
}

/// Whether the node could give the bytes of a detached value.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Outcome {
    /// The node has sent all pieces.
    Saved {
        /// The salt of the value's commitment.
        salt: Digest,
    },
    /// The node does not hold the value.
    Missing,
    /// The node cannot read its copy.
    Damaged,
}

/// How much of an export has arrived. It counts pieces apart, because a file can be erased or repaired between two requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The records that are no pieces.
    pub records: u64,
    /// The pieces after the last of these records.
    pub pieces: u32,
}

impl Record {
    /// Writes the record's line.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        serde_json::to_writer(&mut *out, self)?;
        out.write_all(b"\n")
    }
}

/// Reads records, and holds one in memory.
pub(super) struct Records<R> {
    input: R,
    count: u64,
}

impl<R: BufRead> Records<R> {
    pub const fn new(input: R) -> Self {
        Self { input, count: 0 }
    }

    pub fn read(&mut self) -> Result<Record> {
        self.count += 1;
        let mut line = Vec::new();
        let read = self.input.by_ref().take(MAX_EXPORT_RECORD).read_until(b'\n', &mut line);
        if read.map_err(ExportError::Read)? as u64 == MAX_EXPORT_RECORD {
            return Err(self.malformed(format!("it has {} MiB or more", MAX_EXPORT_RECORD >> 20)));
        }
        let json = line.strip_suffix(b"\n").ok_or(ExportError::Cut)?;
        from_untrusted(json).map_err(|error| self.malformed(format!("{:.200}", error.to_string())))
    }

    /// The bytes that follow a [`Record::Piece`].
    pub fn piece(&mut self, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        match self.input.read_exact(&mut bytes) {
            Ok(()) => Ok(bytes),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(ExportError::Cut),
            Err(error) => Err(ExportError::Read(error)),
        }
    }

    pub fn require_end(&mut self) -> Result<()> {
        if self.input.fill_buf().map_err(ExportError::Read)?.is_empty() {
            Ok(())
        } else {
            Err(ExportError::False("something follows its last record"))
        }
    }

    const fn malformed(&self, reason: String) -> ExportError {
        ExportError::Malformed { number: self.count, reason }
    }
}
