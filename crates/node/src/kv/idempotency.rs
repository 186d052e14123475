//! Idempotency keys. In a `poa` or `bft` group a key determines the id of a trx, and a ledger has each id
//! once. Posts and writes to maps share these ids, and the clients compute them, too.
//!
//! A client without the group's keys cannot compute the id of a plain key, and sends the key's
//! [open form](TrxId::open_key_for), which has another id. Each of these two ids is the *twin* of the other. A request
//! repeats the trx that has either.

use quorate_client::calls::bulk::KeysOfList;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::TrxType;
use quorate_replica::blocks::api::CommandError;
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::kv::{Code, Error};

use crate::groups::AskError;
use crate::groups::blocks::{Group, line_key};
use crate::limits::MAX_IDEMPOTENCY_KEY;

/// Names a write that must take effect only once.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IdempotencyKey {
    /// The key that determines the id of a new trx.
    pub(super) sent: Vec<u8>,
    /// The key whose open form is `sent`, if the caller has named it.
    plain: Option<Vec<u8>>,
}

impl IdempotencyKey {
    /// `None` unless the key has 1 to [`MAX_IDEMPOTENCY_KEY`] visible ASCII characters, or is an
    /// [open key](TrxId::of_open_key).
    pub fn new(key: &[u8]) -> Option<Self> {
        let fits =
            (1..=MAX_IDEMPOTENCY_KEY).contains(&key.len()) || TrxId::of_open_key(key).is_some();
        (fits && key.iter().all(u8::is_ascii_graphic))
            .then(|| Self { sent: key.to_vec(), plain: None })
    }

    /// Adds the plain key of an open key; `None` unless this key is the open form of `plain`.
    pub fn with_plain(self, plain: Self) -> Option<Self> {
        let fits = TrxId::open_key_for(&plain).as_bytes() == self.sent;
        fits.then_some(Self { plain: Some(plain.sent), ..self })
    }

    /// The key of one line of a bulk request.
    pub(super) fn of_line(&self, line: usize) -> Self {
        Self { sent: line_key(self, line), plain: None }
    }

    /// The other form of this key; `None` for an open key whose plain key is not known.
    fn other_form(&self) -> Option<Vec<u8>> {
        let other = self.plain.clone().unwrap_or_else(|| TrxId::open_key_for(self).into_bytes());
        (other != self.sent).then_some(other)
    }

    /// The id that the other form of this key gives.
    pub fn twin(&self, group: &Group) -> Option<TrxId> {
        self.other_form().map(|other| trx_id(group, Some(&other)))
    }

    /// The key of a bulk request with so many lines: the other form if an earlier request has used only that one.
    pub async fn for_bulk(
        self,
        group: &Group,
        kind: TrxType,
        lines: usize,
    ) -> Result<Self, AskError> {
        if let Some(other) = self.other_form()
            && group.earlier_form(kind, &other, lines).await?.is_some()
            && group.earlier_form(kind, &self, lines).await?.is_none()
        {
            return Ok(Self { sent: other, plain: None });
        }
        Ok(self)
    }
}

impl std::ops::Deref for IdempotencyKey {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.sent
    }
}

/// The id for the trx of a request: that of its key, which is the same at all nodes, or else a random one.
pub fn trx_id(group: &Group, key: Option<&[u8]>) -> TrxId {
    key.map_or_else(|| group.fresh_id(), |key| TrxId::of_key(&group.descriptor().cipher_key, key))
}

/// The trx that the pool or the ledger has under `id`, or else under its twin.
pub(super) async fn find(
    group: &Group,
    id: TrxId,
    twin: Option<TrxId>,
) -> Result<Option<(TrxId, Progress)>, AskError> {
    let found = group.read(move |ledger| {
        for id in std::iter::once(id).chain(twin) {
            match ledger.progress(id)? {
                Progress::Unknown | Progress::Dropped(_) => {}
                known => return Ok(Some((id, known))),
            }
        }
        Ok(None)
    });
    found.await
}

/// The trx of an earlier request with the same key, after the node has refused this one with `error`.
///
/// # Errors
/// `error`, if there is no such trx.
pub async fn earlier_trx(
    group: &Group,
    id: TrxId,
    twin: Option<TrxId>,
    error: AskError,
) -> Result<(TrxId, Progress), AskError> {
    find(group, id, twin).await?.ok_or_else(|| match error {
        // A producer refuses the ids of a block that still waits for its certificate.
        AskError::Command(CommandError::IdTaken { is_ordered: true }) => {
            Error::new(Code::TransactionReplicationFailed, error.to_string()).into()
        }
        error => error,
    })
}

/// Whether the pool or the ledger has a trx of any of these keys. Twins do not count.
pub async fn is_any_used(group: &Group, keys: &KeysOfList) -> Result<bool, AskError> {
    // Posts have no form that writes lack.
    if let Some(key) = &keys.bulk
        && group.earlier_form(TrxType::MapWrite, key.as_bytes(), keys.lines).await?.is_some()
    {
        return Ok(true);
    }
    let ids = Vec::from_iter(keys.singles.iter().map(|key| trx_id(group, Some(key.as_bytes()))));
    let found = group.read(move |ledger| {
        for id in ids {
            if ledger.knows(id)? {
                return Ok(true);
            }
        }
        Ok(false)
    });
    found.await
}
