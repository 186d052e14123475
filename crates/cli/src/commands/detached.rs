//! The parts of `quorate kv` for detached values.

pub mod dropped;

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;

use quorate_client::answers::detached::{Copies, CopyState, Holder, VersionCopies};
use quorate_client::calls::detached::{Download, Readers, Reference, TransferError};
use quorate_client::limits::MAX_TEXT;
use quorate_client::{ApiError, KvApi};
use quorate_crypto::hash::Digest;
use quorate_ledger::governance::detached::{ERASED, PIECE};
use serde::{Deserialize, Serialize};

use crate::args::Format;
use crate::error::{CliError, Result};
use crate::input;
use crate::output::{Report, TransferBar, count, inline, print_line, print_note, table};

/// The hint for values that an erasure has left.
pub const WHO_ERASES: &str = "a writer can erase only its own values, unless the owners allow it to erase other \
    values with a rule for `erase:MAP`";

impl From<TransferError> for CliError {
    fn from(error: TransferError) -> Self {
        let message = error.to_string();
        match error {
            TransferError::Node(error) => error.into(),
            TransferError::TooLarge => Self::usage(message).hint("split it over several keys"),
            TransferError::Source(_) => Self::usage(message),
            TransferError::False(_) => {
                Self::failed(message).hint("try another node with --api URL")
            }
        }
    }
}

/// The field that a read of a detached value adds.
#[derive(Serialize)]
pub struct Described {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<Reference>,
}

/// The file with the proof of a reference.
#[derive(Serialize, Deserialize)]
pub struct Salted {
    #[serde(flatten)]
    proof: serde_json::Value,
    /// Only a reader can add it.
    pub salt: Option<Digest>,
}

/// What `kv get` shows for the value that the ledger has.
pub enum Resolved {
    /// That value.
    Stored,
    /// The bytes of a detached one.
    Bytes(Box<(Reference, Download)>),
}

/// Whether the node says that a value is an ordinary one, although it reads like a reference or the mark of an erasure.
fn is_called_ordinary(error: &ApiError) -> bool {
    matches!(error, ApiError::Refused { code, .. } if code == "NoDetachedValues" || code == "NotDetached")
}

/// The error for a reference or a mark whose meaning the node or a proxy denies.
fn withheld(error: ApiError) -> CliError {
    if !is_called_ordinary(&error) && error.status() != Some(404) {
        return error.into();
    }
    CliError::failed(format!(
        "the key has a detached or erased value, but the node responded: {}",
        inline(&error.to_string())
    ))
    .hint("try another reader's node with --api URL; to print only the reference that is stored on the ledger, \
        use `--reference`")
}

/// Refuses to write the mark of an erasure to a key that has had detached values. A script may pass on a stranger's text.
pub async fn refuse_mark(kv: &KvApi, map: &str, key: &[u8], value: &[u8]) -> Result<()> {
    if value != ERASED {
        return Ok(());
    }
    match kv.copies(map, key).await {
        Err(error) if is_called_ordinary(&error) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => {
            let key = String::from_utf8_lossy(key);
            let message = format!(
                "the value for key {key:?} is the marker that erases the key's detached values, so it cannot be \
                 written as an ordinary value"
            );
            Err(CliError::usage(message).hint("to erase them, run `quorate kv erase MAP KEY`"))
        }
    }
}

impl Resolved {
    /// Begins to read the bytes if the value is a reference. Outside a consortium any value is an ordinary one, but
    /// only the node says so. A read that `is_proved` does not take its word.
    ///
    /// # Errors
    /// Also if the value is the mark of an erasure.
    pub async fn of(
        kv: &KvApi,
        (map, key): (&str, &str),
        stored: &[u8],
        is_proved: bool,
    ) -> Result<Self> {
        let is_ordinary = |error: &ApiError| !is_proved && is_called_ordinary(error);
        if let Some(reference) = Reference::decode(stored) {
            let kv = kv.with_api(kv.api().clone().patient_in_transfers());
            return match kv.download(map, key.as_bytes(), &reference).await {
                Err(TransferError::Node(error)) if is_ordinary(&error) => Ok(Self::Stored),
                Err(TransferError::Node(error)) => Err(withheld(error)),
                download => Ok(Self::Bytes(Box::new((reference, download?)))),
            };
        }
        if stored != ERASED {
            return Ok(Self::Stored);
        }
        let copies = match kv.copies(map, key.as_bytes()).await {
            Err(error) if is_ordinary(&error) => return Ok(Self::Stored),
            copies => copies.map_err(withheld)?.answer,
        };
        if let Some(left) = left_by_erasure(&copies) {
            let message = format!("key {key:?} of map {map:?} has an erasure marker, but {left}");
            return Err(CliError::failed(message).hint(WHO_ERASES));
        }
        let last =
            copies.versions.iter().filter_map(|it| it.erased.as_ref()).max_by_key(|it| it.block);
        let who = last.map(|it| format!(" by {} at {}", inline(&it.by), inline(&it.time)));
        Err(CliError::failed(format!(
            "key {key:?} of map {map:?} was erased{}",
            who.unwrap_or_default()
        ))
        .hint("`quorate kv copies MAP KEY` shows who has confirmed the erasure"))
    }

    /// Prints the value for people, or returns it for JSON.
    pub async fn show(self, stored: &[u8], format: Format) -> Result<Option<(Vec<u8>, Described)>> {
        let Self::Bytes(found) = self else {
            if format == Format::Human {
                super::kv::print_value(stored);
                return Ok(None);
            }
            return Ok(Some((stored.to_vec(), Described { reference: None })));
        };
        let (reference, mut download) = *found;
        let is_streamed = format == Format::Human && !io::stdout().is_terminal();
        if !is_streamed && reference.size > MAX_TEXT {
            let message = format!(
                "the value is {} bytes long, which is too large for JSON output or a terminal",
                reference.size
            );
            return Err(CliError::usage(message)
                .hint("write it to a file: `quorate kv get MAP KEY > FILE`"));
        }
        if format != Format::Human {
            return Ok(Some((download.bytes().await?, Described { reference: Some(reference) })));
        }
        if !is_streamed {
            print_line(&String::from_utf8_lossy(&download.bytes().await?));
        }
        let bar = TransferBar::default();
        let mut received = 0;
        while let Some(piece) = download.next().await? {
            received += piece.len() as u64;
            if reference.size > PIECE as u64 {
                bar.show("downloading", received, Some(reference.size));
            }
            let mut out = io::stdout().lock();
            match out.write_all(&piece).and_then(|()| out.flush()) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => break,
                written => written
                    .map_err(|it| CliError::file("write", Path::new("standard output"), &it))?,
            }
        }
        Ok(None)
    }

    /// Adds the salt to the file with the proof of the reference.
    pub fn complete(&self, proof: &Path) -> Result<()> {
        let Self::Bytes(found) = self else { return Ok(()) };
        let mut file: Salted = serde_json::from_str(&input::text(proof)?)
            .map_err(|error| input::unreadable(proof, error))?;
        file.salt = Some(Digest(*found.1.salt()));
        print_note(
            "with `--file FILE` that command also checks the value's bytes. An erasure does not affect this proof",
        );
        super::trx::write_json(proof, &file)
    }
}

/// A reference or the mark of an erasure in words; `None` for other values.
pub fn words(value: &[u8]) -> Option<String> {
    if value == ERASED {
        return Some("(erased)".to_owned());
    }
    let Reference { size, writer, readers, .. } = Reference::decode(value)?;
    let readers = if let Readers::Named(names) = readers {
        names.join(", ")
    } else {
        "all members".to_owned()
    };
    Some(inline(&format!("(detached: {} from {writer} for {readers})", count(size, "byte"))))
}

fn state_of(Holder { former, state, .. }: &Holder) -> String {
    let state = match state {
        CopyState::Held => "holds it",
        CopyState::Missing => "is missing it",
        CopyState::Unknown if *former => "may hold it",
        CopyState::Unknown => "does not respond",
        CopyState::Confirmed => "has confirmed the erasure",
        CopyState::Unconfirmed => "unconfirmed",
    };
    format!("{state}{}", if *former { " (a removed or replaced key)" } else { "" })
}

/// [`kept_values`], if an erasure of the whole key has left some of them.
fn left_by_erasure(copies: &Copies) -> Option<String> {
    kept_values(copies).filter(|_| copies.left > 0)
}

/// Says which members have values of a key that are not erased.
pub fn kept_values(copies: &Copies) -> Option<String> {
    let kept = copies.versions.iter().filter(|version| version.erased.is_none());
    let writers =
        std::collections::BTreeSet::from_iter(kept.map(|version| inline(&version.writer)));
    let writers = Vec::from_iter(writers).join(", ");
    (copies.kept > 0).then(|| {
        format!("the key still has {} written by {writers}", count(copies.kept, "detached value"))
    })
}

/// `quorate kv copies`.
pub async fn copies(kv: &KvApi, (map, key): (&str, &str), strict: bool) -> Result<Report> {
    let copies = kv.copies(map, key.as_bytes()).await?;
    let mut human = String::new();
    for VersionCopies { version, writer, size, erased, holders, .. } in &copies.versions {
        let erased = erased.as_ref().map(|it| format!("; erased by {} at {}", it.by, it.time));
        let line = format!(
            "version {version}: {} written by {writer}{}",
            count(*size, "byte"),
            erased.unwrap_or_default()
        );
        let mut rows = table(["reader", "its node"]);
        for holder in holders {
            rows.add_row([inline(&holder.member), state_of(holder)]);
        }
        human += &format!("{}\n{rows}\n\n", inline(&line));
    }
    let Copies { kept, erased, pending, former, .. } = *copies;
    human += &format!("{kept} kept, {erased} erased; ");
    human += &match (pending, kept) {
        (0, 0) => "all current readers have confirmed".to_owned(),
        (0, _) => "all current readers are up to date".to_owned(),
        _ => format!("copies that are missing or unconfirmed: {pending}"),
    };
    if former > 0 {
        human += &format!("\ncopies that removed or replaced nodes may still have: {former}");
    }
    if let Some(left) = left_by_erasure(&copies) {
        let message = format!("the erasure is incomplete: {left}");
        if strict {
            crate::output::print_for_people(&human);
            return Err(CliError::failed(message).hint(WHO_ERASES).with(&copies));
        }
        human += &format!("\n{message}");
    }
    if strict && pending > 0 {
        crate::output::print_for_people(&human);
        return Err(CliError::failed(
            "a reader's node is missing a value, or has not confirmed an erasure",
        )
        .hint(
            "a node that was offline catches up automatically. After a takeover or a restore, a confirmation can take \
             about an hour; `quorate group status GROUP` on the reader's node then reports `detached_dropped`",
        )
        .with(&copies));
    }
    Ok(Report::of(&copies, human))
}
