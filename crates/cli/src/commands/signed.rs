//! `quorate verify receipt` and `quorate verify ledger` for signed-Raft groups: CCF's formats, checked
//! with the ledger crate alone.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::hash::sha256;
use quorate_ledger::ccf::entry::PUBLIC;
use quorate_ledger::ccf::files::ChunkName;
use quorate_ledger::ccf::maps::{
    GENESIS, GENESIS_BLOCK, OWNER_SIGNATURE, SERVICE_HANDOVERS, SERVICE_INFO, SINGLE, ServiceInfo,
    read_row,
};
use quorate_ledger::ccf::notary::hands_over;
use quorate_ledger::ccf::receipt::{Proven, Receipt, verify_cose};
use quorate_ledger::ccf::snapshot::{self, Snapshot};
use quorate_ledger::ccf::stamp::Stamp;
use quorate_ledger::ccf::validate::{EcVerifier, Validator};
use quorate_ledger::ccf::{Transaction, TxId, files};
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::genesis::GenesisBlock;
use quorate_ledger::seed::Seed;
use quorate_ledger::state::WriteSet;
use serde_json::{Value, json};

use super::stream::date;
use super::verify::{certificate_of, proves};
use crate::args::WrittenArgs;
use crate::error::{CliError, Result};
use crate::output::Report;

/// The field of a receipt file that holds the ledger entry in base64. Other programs ignore it.
pub const ENTRY: &str = "quorate_entry";
/// The subdirectory with the snapshots in a node's directory of a group.
const SNAPSHOTS: &str = "snapshots";
/// The subdirectory with the chunk files in a node's directory of a group.
const LEDGER: &str = "ledger";
/// Maximum size of a chunk file, in bytes, because its positions have 32 bits.
const MAX_CHUNK: u64 = u32::MAX as u64;

/// Whether a file is a receipt of a signed-Raft group: COSE, or JSON with CCF's fields.
pub fn is_receipt(bytes: &[u8]) -> bool {
    // The canonical encoding of the COSE_Sign1 tag is this one byte.
    if bytes.first() == Some(&0xd2) {
        return true;
    }
    let value: Option<Value> = serde_json::from_slice(bytes).ok();
    value.is_some_and(|v| v.get("is_signature_transaction").is_some())
}

/// Checks a receipt.
///
/// # Errors
/// If the receipt is invalid, or no service certificate is given.
pub fn receipt(bytes: &[u8], certificate: Option<&Path>, written: &WrittenArgs) -> Result<Report> {
    let certificate = certificate.ok_or_else(|| {
        CliError::usage("a receipt of a cft group is checked by the service certificate").hint(
            "give it with --service-cert FILE; `quorate tx receipt ID --service-cert FILE` writes it",
        )
    })?;
    let pem = certificate_of(certificate)?;
    let failed = |e: quorate_ledger::ccf::receipt::ReceiptError| CliError::failed(e.to_string());
    if bytes.first() == Some(&0xd2) {
        let (proven, _) = verify_cose(bytes, &pem).map_err(failed)?;
        return proves(receipt_report(&proven, "COSE", None, None), written, None, || {
            Err(CliError::usage("a COSE receipt does not say what was written")
                .hint("write one as JSON: `quorate tx receipt ID --out FILE --with-writes`"))
        });
    }
    // The entry is no part of the receipt as CCF defines it.
    let mut file: Value = serde_json::from_slice(bytes).unwrap_or_default();
    let entry = file.as_object_mut().and_then(|file| file.remove(ENTRY));
    let plain = entry.is_some().then(|| file.to_string().into_bytes());
    let receipt = Receipt::from_json(plain.as_deref().unwrap_or(bytes)).map_err(failed)?;
    let proven = receipt.verify(&pem).map_err(failed)?;
    let node = receipt.node().to_string();
    let writes = entry.map(|entry| writes_of(Some(&entry), &proven)).transpose()?;
    proves(receipt_report(&proven, "JSON", Some(&node), writes.as_ref()), written, None, || {
        if let Some(map) = written.map.as_ref().filter(|map| !map.starts_with(PUBLIC)) {
            return Err(CliError::usage(format!(
                "the receipt cannot show what was written to {map}: the ledger has it encrypted"
            ))
            .hint("a receipt proves writes to maps whose names begin with `public:`"));
        }
        writes.ok_or_else(no_entry)
    })
}

fn no_entry() -> CliError {
    CliError::usage("the file does not say what was written")
        .hint("write it again with `quorate tx receipt ID --out FILE --with-writes`")
}

/// Decodes the public writes of the entry in a receipt file, after checking the entry against the
/// receipt's digest.
pub(super) fn writes_of(entry: Option<&Value>, proven: &Proven) -> Result<WriteSet> {
    let entry = entry.and_then(Value::as_str).ok_or_else(no_entry)?;
    let entry = STANDARD.decode(entry).unwrap_or_default();
    if proven.write_set != Some(sha256(&entry)) {
        return Err(CliError::failed("the entry in the file is not that of the receipt"));
    }
    let transaction = Transaction::decode_public(&entry);
    Ok(transaction.map_err(|error| CliError::failed(format!("the entry: {error}")))?.writes)
}

/// Verifies a receipt, and returns the id and the public writes of its transaction.
///
/// # Errors
/// If the receipt is invalid or does not match the entry.
pub fn written(
    receipt: &Value,
    entry: &Value,
    certificate: Option<&Path>,
) -> Result<(String, WriteSet)> {
    let certificate = certificate.ok_or_else(|| {
        CliError::usage("the file is checked by the certificate of the main group's service")
            .hint("give it with --service-cert FILE")
    })?;
    let failed = |e: quorate_ledger::ccf::receipt::ReceiptError| CliError::failed(e.to_string());
    let receipt = Receipt::from_json(receipt.to_string().as_bytes()).map_err(failed)?;
    let proven = receipt.verify(&certificate_of(certificate)?).map_err(failed)?;
    let id = proven.id.map(|id| id.to_string()).unwrap_or_default();
    Ok((id, writes_of(Some(entry), &proven)?))
}

/// The report of a valid receipt. `writes` are those of its entry, which has a long name of a token.
pub(super) fn receipt_report(
    proven: &Proven,
    form: &str,
    node: Option<&str>,
    writes: Option<&WriteSet>,
) -> Report {
    let what = proven
        .id
        .map_or_else(|| "a signature transaction".to_owned(), |id| format!("transaction {id}"));
    let root = hex::encode(proven.root);
    let stamp = Stamp::read(&proven.claims, writes);
    let value = json!({
        "ok": true,
        "kind": "signed-receipt",
        "form": form,
        "transaction_id": proven.id.map(|id| id.to_string()),
        "write_set_digest": proven.write_set.map(hex::encode),
        "claims_digest": hex::encode(proven.claims),
        "root": root,
        "node_id": node,
        "time": stamp.as_ref().map(|stamp| date(stamp.time_ns())),
        "sender": stamp.as_ref().map(|stamp| hex::encode(stamp.node)),
        "caller": stamp.as_ref().and_then(|stamp| stamp.caller.text()),
    });
    let stamp = stamp.map_or_else(String::new, |stamp| {
        let caller =
            stamp.caller.text().map(|caller| format!(" for {caller:?}")).unwrap_or_default();
        let (time, node) = (date(stamp.time_ns()), hex::encode(stamp.node));
        format!("\n  the leader states: written at {time} through node {node}{caller}")
    });
    let signer = node.map_or_else(|| "the service".to_owned(), |node| format!("node {node}"));
    let human = format!(
        "{what} is in the ledger of that service ({form}){stamp}\n  Merkle root {root}\n  signed by \
         {signer}\n  trust: crash faults only; the nodes are believed, no quorum of signatures"
    );
    Report::new(value, human)
}

/// The summary of a validated ledger.
#[derive(Debug)]
pub struct LedgerSummary {
    /// Its chunk files, in order.
    pub files: Vec<PathBuf>,
    /// The snapshot after which the ledger begins; 0.0 if it begins with the first entry.
    pub after: TxId,
    /// The last entry.
    pub last: TxId,
    /// The last signature. Later entries are not authenticated.
    pub signed: TxId,
    /// Number of verified signatures.
    pub signatures: u64,
    /// Root of the Merkle tree over all entries. Ledgers with equal roots are equal.
    pub root: String,
    /// Certificate of the service at the end, PEM.
    pub service_certificate: String,
    /// Status of the service at the end.
    pub service_status: String,
    /// The genesis block and the owner's signature from the first entry.
    genesis: Option<(Vec<u8>, Vec<u8>)>,
    /// Certificate of the service at the start, PEM.
    first_certificate: String,
    /// The recoveries, in order. Each gave the service a new certificate.
    pub recoveries: Vec<IdentityChange>,
}

/// A change of the service's identity.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IdentityChange {
    /// The transaction that changed the certificate.
    pub at: TxId,
    /// Whether the previous service key signed the new certificate.
    pub handed_over: bool,
}

/// Verifies a ledger whose files may be spread over `dirs`. Each is a ledger directory or a node's
/// directory of a group.
///
/// # Errors
/// If the ledger is invalid, or does not match the certificate or the seed.
pub fn ledger(dirs: &[PathBuf], certificate: Option<&Path>, seed: Option<&Seed>) -> Result<Report> {
    let ledger = read_ledger(dirs)?;
    if let Some(path) = certificate {
        ledger.is_signed_by(&certificate_of(path)?)?;
    }
    if let Some(seed) = seed {
        ledger.belongs_to(seed)?;
    }
    let anchored = certificate.is_some() || seed.is_some();
    let value = ledger.to_json(anchored);
    let rest = if anchored {
        ""
    } else {
        "\n  neither --seed nor --service-cert was given: compare the certificate with what you know"
    };
    let human = format!("{}{rest}", ledger.text());
    Ok(Report::new(value, human))
}

impl LedgerSummary {
    /// Number of entries after the last signature.
    pub const fn unsigned(&self) -> u64 {
        self.last.seqno - self.signed.seqno
    }

    /// Checks that the service has this certificate (PEM) at the end, and has signed the ledger with it. An entry
    /// that only names the certificate proves nothing, because it needs no key.
    ///
    /// # Errors
    /// If the service has another certificate, or no signature follows the entry that names this one.
    pub fn is_signed_by(&self, certificate: &str) -> Result<()> {
        if certificate.trim() != self.service_certificate.trim() {
            return Err(CliError::failed(
                "the service has another certificate at the end of this ledger",
            )
            .hint("it is another service, or was recovered since: `quorate recover` wrote the new one"));
        }
        self.is_signed_after(self.recoveries.last().map_or(0, |recovery| recovery.at.seqno))
    }

    fn is_signed_after(&self, seqno: u64) -> Result<()> {
        if self.signed.seqno > seqno {
            return Ok(());
        }
        Err(CliError::failed("the ledger names the service, but has no signature of it")
            .hint("take a later copy of the ledger, or that of another node"))
    }

    fn to_json(&self, anchored: bool) -> Value {
        // These fields also tell of the entries after the last signature.
        let unproved: &[&str] = if self.unsigned() == 0 {
            &[]
        } else {
            &["entries", "last", "root", "service_status", "service_certificate_sha256"]
        };
        json!({
            "ok": true,
            "kind": "ledger",
            "files": self.files.len(),
            "entries": self.last.seqno - self.after.seqno,
            "begins_after": (self.after.seqno > 0).then(|| self.after.to_string()),
            "last": self.last.to_string(),
            "last_signed": self.signed.to_string(),
            "unsigned": self.unsigned(),
            "signatures": self.signatures,
            "root": self.root,
            "service_status": self.service_status,
            "recoveries": self.recoveries.iter().map(|recovery| json!({
                "at": recovery.at.to_string(),
                "handed_over": recovery.handed_over,
            })).collect::<Vec<_>>(),
            "service_certificate_sha256": hex::encode(sha256(self.service_certificate.as_bytes())),
            "anchored": anchored,
            "unproved": unproved,
        })
    }

    fn text(&self) -> String {
        let recovered = match self.recoveries.as_slice() {
            [] => String::new(),
            some => {
                let list: Vec<String> = some.iter().map(|r| r.at.to_string()).collect();
                format!("\n  recovered at {}: its certificate changed there", list.join(", "))
            }
        };
        let begins = match self.after.seqno {
            0 => String::new(),
            _ => format!(
                "\n  begins after the snapshot at {}, which the service vouches for; what was before is not here",
                self.after
            ),
        };
        format!(
            "{} entries in {} files hold, up to {}{begins}\n  {} signatures, the last is {}; {} entries behind \
             it are not signed yet, and prove nothing\n  service {}, certificate sha256 {}{recovered}",
            self.last.seqno - self.after.seqno,
            self.files.len(),
            self.last,
            self.signatures,
            self.signed,
            self.unsigned(),
            self.service_status,
            hex::encode(sha256(self.service_certificate.as_bytes())),
        )
    }

    /// Checks that the seed's owner has signed the first service certificate, and that each service
    /// key has signed the next certificate.
    ///
    /// # Errors
    /// If the ledger belongs to another group, or one of these signatures is missing or invalid.
    pub fn belongs_to(&self, seed: &Seed) -> Result<()> {
        let wrong = |what: &str| Err(CliError::failed(format!("the ledger and the seed: {what}")));
        let Some((block, statement)) = &self.genesis else {
            return wrong("the ledger's first entry names no genesis block");
        };
        match GenesisBlock::from_bytes(block) {
            Ok(block) if block == seed.group.genesis => {}
            _ => return wrong("they are of different groups"),
        }
        let stated = sha256(self.first_certificate.as_bytes());
        if !seed.group.owner.verify(&stated, statement) {
            return wrong("the owner of the seed has not signed the service certificate");
        }
        match self.recoveries.iter().find(|recovery| !recovery.handed_over) {
            None => self.is_signed_after(0),
            Some(recovery) => Err(CliError::failed(format!(
                "the ledger and the seed: the service was recovered at {}, but the key of the service \
                 before has not signed its new certificate",
                recovery.at
            ))
            .hint(
                "if the operator says that the old key was lost, check by --service-cert FILE with the \
                 new certificate, which you have from them",
            )),
        }
    }
}

/// Reads and validates every entry of a ledger whose files may be spread over `dirs`.
///
/// # Errors
/// If a file cannot be read or the ledger is invalid.
pub fn read_ledger<P: AsRef<Path>>(dirs: &[P]) -> Result<LedgerSummary> {
    visit_ledger(dirs, |_| {})
}

/// As [`read_ledger`], and shows `visit` each chunk file after validating it.
pub(super) fn visit_ledger<P: AsRef<Path>>(
    dirs: &[P],
    mut visit: impl FnMut(&[u8]),
) -> Result<LedgerSummary> {
    let mut names = Vec::new();
    for dir in dirs {
        let inner = dir.as_ref().join(LEDGER);
        let dir = if inner.is_dir() { &inner } else { dir.as_ref() };
        if has_certificates(dir) {
            let message = format!("{} is of a poa or bft group, not of a cft group", dir.display());
            return Err(CliError::usage(message).hint(
                "`quorate doctor --data-dir DIR` reads the ledgers of a stopped node; `quorate verify block` and \
                 `quorate verify receipt` check what a node gives away",
            ));
        }
        names.extend(chunk_names(dir)?);
    }
    if names.is_empty() {
        let dirs: Vec<String> = dirs.iter().map(|d| d.as_ref().display().to_string()).collect();
        let message = format!("there is no ledger in {}", dirs.join(" or "));
        return Err(CliError::usage(message).hint(
            "name a directory with files called ledger_<first>..., or one that has `ledger` in it",
        ));
    }
    names.sort_by_key(|(name, _)| name.first);
    names.dedup_by(|(later, _), (name, _)| later == name);
    let base = names.first().map_or(0, |(name, _)| name.first.saturating_sub(1));
    let snapshot = if base > 0 { Some(snapshot_at(dirs, base)?) } else { None };
    let mut validator = match &snapshot {
        Some(snapshot) => Validator::after(snapshot, EcVerifier, None)
            .map_err(|error| CliError::failed(format!("the snapshot at {base}: {error}")))?,
        None => Validator::new(EcVerifier, None),
    };
    let after = snapshot.as_ref().map_or_else(TxId::default, |snapshot| snapshot.id);
    let (mut files, mut genesis, mut first_certificate) = (Vec::new(), None, String::new());
    if let Some(Snapshot { state, .. }) = &snapshot {
        let row = |key: &[u8]| state.get(GENESIS, key).map(|row| row.to_vec());
        genesis = row(GENESIS_BLOCK).zip(row(OWNER_SIGNATURE));
        // If a recovery preceded the snapshot, this is not the certificate that the owner signed.
        first_certificate = validator.service().map(|s| s.cert.clone()).unwrap_or_default();
    }
    let mut recoveries = Vec::new();
    for (name, path) in names {
        let length = std::fs::metadata(&path).map_err(|e| CliError::file("read", &path, &e))?.len();
        if length > MAX_CHUNK {
            return Err(CliError::failed(format!(
                "{} is longer than a chunk can be",
                path.display()
            )));
        }
        let bytes = std::fs::read(&path).map_err(|e| CliError::file("read", &path, &e))?;
        let open = name.last.is_none();
        if open && files::entries(&bytes).is_ok_and(|(entries, _)| entries.is_empty()) {
            // The node creates a chunk file before it has an entry for it.
            continue;
        }
        let before = validator.service().map(|service| service.cert.clone());
        validator
            .add_chunk(&name, &bytes)
            .map_err(|e| CliError::failed(format!("{}: {e}", path.display())))?;
        if files.is_empty() && snapshot.is_none() {
            genesis = first_rows(&bytes);
            first_certificate = certificate_of_first(&bytes).unwrap_or_default();
        }
        // A file can end with the certificate with which it began, and have another one in between.
        recoveries.extend(recoveries_in(&bytes, before));
        visit(&bytes);
        files.push(path);
    }
    let service = validator.service();
    Ok(LedgerSummary {
        files,
        after,
        last: validator.last(),
        signed: validator.signed(),
        signatures: validator.signatures(),
        root: hex::encode(validator.tree().root()),
        service_certificate: service.map(|s| s.cert.clone()).unwrap_or_default(),
        service_status: service.map(|s| format!("{:?}", s.status)).unwrap_or_default(),
        genesis,
        first_certificate,
        recoveries,
    })
}

/// Finds the snapshot at `seqno` next to the ledger directories, and verifies its receipt.
fn snapshot_at<P: AsRef<Path>>(dirs: &[P], seqno: u64) -> Result<Snapshot> {
    let begins = format!("snapshot_{seqno}_");
    for dir in dirs.iter().map(AsRef::as_ref) {
        let beside = dir.parent().map(|parent| parent.join(SNAPSHOTS));
        for place in [Some(dir.join(SNAPSHOTS)), beside].into_iter().flatten() {
            for entry in std::fs::read_dir(&place).into_iter().flatten().flatten() {
                let name = entry.file_name().to_string_lossy().into_owned();
                if !(name.starts_with(&begins) && name.ends_with(".committed")) {
                    continue;
                }
                let path = entry.path();
                let bytes = std::fs::read(&path).map_err(|e| CliError::file("read", &path, &e))?;
                let wrong = |what: String| CliError::failed(format!("{}: {what}", path.display()));
                let (content, _) = snapshot::split(&bytes).map_err(|e| wrong(e.to_string()))?;
                let snapshot =
                    Snapshot::decode_public(content).map_err(|e| wrong(e.to_string()))?;
                let service = snapshot.state.get(SERVICE_INFO, &SINGLE);
                let service =
                    service.and_then(|row| read_row::<ServiceInfo>(SERVICE_INFO, row).ok());
                let service = service.ok_or_else(|| wrong("it names no service".to_owned()))?;
                snapshot::verify(&bytes, &service.cert).map_err(|e| wrong(e.to_string()))?;
                return Ok(snapshot);
            }
        }
    }
    Err(CliError::failed(format!(
        "the ledger begins after entry {seqno}, and there is no snapshot of that entry beside it"
    ))
    .hint("name the node's directory of the group, which has `ledger` and `snapshots` in it"))
}

/// The genesis rows of the first entry.
fn first_rows(chunk: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let (entries, _) = files::entries(chunk).ok()?;
    let first = Transaction::decode_public(entries.first()?).ok()?;
    let row = |key: &[u8]| Some(first.writes.get(GENESIS, key)??.to_vec());
    Some((row(GENESIS_BLOCK)?, row(OWNER_SIGNATURE)?))
}

/// The service certificate of the first entry.
fn certificate_of_first(chunk: &[u8]) -> Option<String> {
    let (entries, _) = files::entries(chunk).ok()?;
    let first = Transaction::decode_public(entries.first()?).ok()?;
    Some(service_of(&first)?.cert)
}

fn service_of(transaction: &Transaction) -> Option<ServiceInfo> {
    read_row(SERVICE_INFO, transaction.writes.get(SERVICE_INFO, &SINGLE)??).ok()
}

/// The changes of the service's identity in a validated chunk. `certificate` is the service
/// certificate before the chunk.
fn recoveries_in(chunk: &[u8], mut certificate: Option<String>) -> Vec<IdentityChange> {
    let mut found = Vec::new();
    let entries = files::entries(chunk).map(|(entries, _)| entries).unwrap_or_default();
    for transaction in entries.iter().filter_map(|entry| Transaction::decode_public(entry).ok()) {
        let Some(service) = service_of(&transaction) else { continue };
        let before = certificate.replace(service.cert.clone());
        if let Some(before) = before.filter(|before| *before != service.cert) {
            let key = transaction.id.seqno.to_be_bytes();
            let signature = transaction.writes.get(SERVICE_HANDOVERS, &key).flatten();
            let handed_over = signature.is_some_and(|s| hands_over(&before, &service.cert, s));
            found.push(IdentityChange { at: transaction.id, handed_over });
        }
    }
    found
}

/// Whether a directory has the files with certificates that `poa` and `bft` groups have beside their blocks.
fn has_certificates(dir: &Path) -> bool {
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with("certificates_"))
}

/// Lists the chunk files of a directory, ignoring all other files.
fn chunk_names(dir: &Path) -> Result<Vec<(ChunkName, PathBuf)>> {
    let entries = std::fs::read_dir(dir).map_err(|e| CliError::file("read", dir, &e))?;
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(|e| CliError::file("read", dir, &e))?;
        if let Some(name) = entry.file_name().to_str().and_then(|name| name.parse().ok()) {
            let name: ChunkName = name;
            names.push((name, entry.path()));
        }
    }
    Ok(names)
}
