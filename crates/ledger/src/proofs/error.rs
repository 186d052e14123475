//! Why a file proves nothing.

use crate::ccf::{self, EntryError, TxId};
use crate::change::ChangeError;
use crate::codec::CodecError;
use crate::genesis::GenesisBlock;
use crate::ids::BlockId;
use crate::receipt::ReceiptError;
use crate::value_proof::ValueProofError;
use crate::view::ChainError;

/// Why a file proves nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// The verifier trusts a service certificate, and the file is of a `poa` or `bft` group.
    #[error("a service certificate does not apply: this is no cft group")]
    NoService,
    /// The file is of a `cft` group, and the verifier has no certificate of it.
    #[error("a file of a cft group is checked by the service certificate")]
    NoCertificate,
    /// The file lacks this field.
    #[error("the file has no `{0}`")]
    Missing(&'static str),
    /// This field is no base64.
    #[error("`{0}` is not base64: {1}")]
    Base64(&'static str, base64::DecodeError),
    /// This field is no canonical encoding.
    #[error("`{0}` is damaged: {1}")]
    Damaged(&'static str, CodecError),
    /// The genesis block of the file, the first, differs from that of the seed.
    #[error("the file is of group {} of owner {}, the seed of group {} of owner {}", .0.group, .0.owner, .1.group, .1.owner)]
    OtherGroup(Box<GenesisBlock>, Box<GenesisBlock>),
    /// An unsigned field contradicts the signatures: its name, its text, and what they cover.
    #[error("the file has {1:?} as its {0}, but its signatures are of {2}")]
    Label(&'static str, String, String),
    /// The view chain is wrong.
    #[error("view chain: {0}")]
    Views(#[from] ChainError),
    /// This block, or its write set, is not certified.
    #[error("block {0}: {1}")]
    Block(BlockId, ReceiptError),
    /// The receipt of a trx is wrong.
    #[error("receipt: {0}")]
    Receipt(#[from] ReceiptError),
    /// The proof of a value is wrong.
    #[error("the proof does not hold: {0}")]
    Value(#[from] ValueProofError),
    /// The proved writes do not record the height that the file names.
    #[error("the file is no proof of a final height: {0}")]
    NotFinal(String),
    /// The proof of a consensus change lacks this part.
    #[error("the file is no complete proof: {0} is missing")]
    Incomplete(&'static str),
    /// The request of a consensus change names no owner or no group.
    #[error("the request's {0}")]
    Request(&'static str),
    /// The proof of a consensus change is wrong.
    #[error("proof: {0}")]
    Change(#[from] ChangeError),
    /// The receipt of a `cft` group is wrong.
    #[error(transparent)]
    Service(#[from] ccf::receipt::ReceiptError),
    /// The file has a receipt without its ledger entry.
    #[error("the file does not say what was written")]
    NoEntry,
    /// The receipt covers another entry.
    #[error("the entry in the file is not that of the receipt")]
    OtherEntry,
    /// The entry is malformed.
    #[error("the entry: {0}")]
    Entry(#[from] EntryError),
    /// The entry has no write to this key of this map.
    #[error("the transaction has not written key {0:?} of map {1:?}")]
    NotWritten(String, String),
    /// A ledger ends with another service certificate than the trusted one.
    #[error("the service has another certificate at the end of this ledger")]
    OtherService,
    /// No signature follows the entry that names the service.
    #[error("the ledger names the service, but has no signature of it")]
    Unsigned,
    /// The seed does not vouch for the first service of a ledger.
    #[error("the ledger and the seed: {0}")]
    Unfounded(&'static str),
    /// The recovery at this transaction has cut a ledger off from its seed.
    #[error(
        "the ledger and the seed: the service was recovered at {0}, but the key of the service before has not signed \
         its new certificate"
    )]
    NoHandover(TxId),
}
