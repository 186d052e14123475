//! Idempotency keys in `poa` and `bft` groups. A key determines the id of a trx, and a ledger has each id
//! once. Posts and writes to maps share these ids, and the clients compute them, too.

use quorate_ledger::ids::TrxId;
use quorate_replica::blocks::api::CommandError;
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::executor::Refusal;
use quorate_replica::kv::{Code, Error};

use quorate_node::groups::AskError;
use quorate_node::groups::blocks::Group;

/// The id for the trx of a request: that of its key, which is the same at all nodes, or else a random one.
pub fn trx_id(group: &Group, key: Option<&[u8]>) -> TrxId {
    key.map_or_else(|| group.fresh_id(), |key| TrxId::of_key(&group.descriptor().cipher_key, key))
}

/// The trx of an earlier request with the same key, after the node has refused this one with `error`.
///
/// # Errors
/// `error`, if there is no such trx.
pub async fn earlier_trx(group: &Group, id: TrxId, error: AskError) -> Result<Progress, AskError> {
    let is_duplicate = matches!(&error, AskError::Command(CommandError::Invalid(why))
        if *why == Refusal::Duplicate.to_string());
    match group.read(move |ledger| ledger.progress(id)).await? {
        // A producer refuses the ids of a block that still waits for its certificate.
        Progress::Unknown if is_duplicate => {
            Err(Error::new(Code::TransactionReplicationFailed, error.to_string()).into())
        }
        Progress::Unknown | Progress::Dropped(_) => Err(error),
        known => Ok(known),
    }
}
