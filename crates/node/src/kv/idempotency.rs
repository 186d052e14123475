//! Idempotency keys. In a `poa` or `bft` group a key determines the id of a trx, and a ledger has each id
//! once. Posts and writes to maps share these ids, and the clients compute them, too.

use quorate_ledger::encoding::ids::TrxId;
use quorate_replica::blocks::api::CommandError;
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::kv::{Code, Error};

use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::limits::MAX_IDEMPOTENCY_KEY;

/// Names a write that must take effect only once.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IdempotencyKey(pub(super) Vec<u8>);

impl IdempotencyKey {
    /// `None` unless the key has 1 to [`MAX_IDEMPOTENCY_KEY`] visible ASCII characters, or is an
    /// [open key](TrxId::of_open_key).
    pub fn new(key: &[u8]) -> Option<Self> {
        let fits =
            (1..=MAX_IDEMPOTENCY_KEY).contains(&key.len()) || TrxId::of_open_key(key).is_some();
        (fits && key.iter().all(u8::is_ascii_graphic)).then(|| Self(key.to_vec()))
    }
}

impl std::ops::Deref for IdempotencyKey {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// The id for the trx of a request: that of its key, which is the same at all nodes, or else a random one.
pub fn trx_id(group: &Group, key: Option<&[u8]>) -> TrxId {
    key.map_or_else(|| group.fresh_id(), |key| TrxId::of_key(&group.descriptor().cipher_key, key))
}

/// The trx of an earlier request with the same key, after the node has refused this one with `error`.
///
/// # Errors
/// `error`, if there is no such trx.
pub async fn earlier_trx(group: &Group, id: TrxId, error: AskError) -> Result<Progress, AskError> {
    let is_duplicate =
        matches!(&error, AskError::Command(CommandError::IdTaken { is_ordered: true }));
    match group.read(move |ledger| ledger.progress(id)).await? {
        // A producer refuses the ids of a block that still waits for its certificate.
        Progress::Unknown if is_duplicate => {
            Err(Error::new(Code::TransactionReplicationFailed, error.to_string()).into())
        }
        Progress::Unknown | Progress::Dropped(_) => Err(error),
        known => Ok(known),
    }
}
