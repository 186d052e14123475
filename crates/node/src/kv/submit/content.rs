//! What an item of a request contains: how it becomes a payload, and how it compares with an item of the ledger.

use std::sync::Arc;

use quorate_ledger::chain::block::{Item, ItemForm};
use quorate_ledger::chain::key_check::MapPayload;
use quorate_ledger::chain::post::Opener;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::proto::TrxType;
use quorate_ledger::governance::Message;
use quorate_ledger::governance::detached::{ERASED, Erase};
use quorate_replica::blocks::retry::Obstacle;

use crate::groups::blocks::Group;
use crate::kv::Error;
use crate::kv::blocks::values::{self, Sealed};

/// An item, before anything in it is encrypted.
pub enum Content {
    Post(Vec<u8>),
    Write(Arc<MapPayload>),
    /// It is sent as the write `mark`, or else as a GOVERN request. Which of them fits depends on the state, and the
    /// first attempt changes that state, so a retry accepts an earlier trx of either kind.
    Erasure {
        request: Erase,
        mark: Option<Arc<MapPayload>>,
    },
    /// An invalid line of a list of writes, or an item of the ledger that no request can have sent. It equals nothing.
    Invalid,
}

impl Content {
    /// Whether this item of a request is a retry of an item in the pool or the ledger.
    pub(super) fn is_retry_of(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Post(post), Self::Post(earlier)) => post == earlier,
            (Self::Write(write), Self::Write(earlier)) => write == earlier,
            (Self::Erasure { request, .. }, Self::Erasure { request: earlier, .. }) => {
                request == earlier
            }
            (
                Self::Erasure { request: Erase { map, key, version: None }, .. },
                Self::Write(earlier),
            ) => {
                matches!(&earlier.entries[..], [it] if it.map == *map && it.key == *key && it.value == ERASED)
            }
            _ => false,
        }
    }

    /// The type of its trx.
    pub const fn kind(&self) -> TrxType {
        match self {
            Self::Post(_) => TrxType::Post,
            Self::Erasure { mark: None, .. } => TrxType::Govern,
            Self::Write(_) | Self::Erasure { .. } | Self::Invalid => TrxType::MapWrite,
        }
    }

    /// The writes whose effect it has. An erasure has the effect of its mark, even if it is sent as a request.
    pub fn writes(&self) -> Option<Arc<MapPayload>> {
        match self {
            Self::Write(write) | Self::Erasure { mark: Some(write), .. } => Some(Arc::clone(write)),
            Self::Erasure { request, mark: None } => Some(Arc::new(vec![request.as_mark()].into())),
            Self::Post(_) | Self::Invalid => None,
        }
    }

    /// The payload of its trx.
    pub(super) async fn encode(&self, group: &Arc<Group>) -> Result<Sealed, Error> {
        let payload = match self {
            Self::Post(post) => post.clone(),
            Self::Erasure { request, mark: None } => Message::Erase(request.clone()).to_bytes(),
            _ => return values::seal(group, self.writes().ok_or(Error::NoBatch)?).await,
        };
        Ok(Sealed { payload, must_fail: false })
    }

    /// Decrypts an item that is in `block`, or else still in the pool. In a private group this takes a key exchange for each
    /// reader, which would block an API thread for too long.
    pub(super) fn open(
        group: &Group,
        block: Option<BlockId>,
        item: &Item<'_>,
    ) -> Result<Self, Obstacle> {
        let opened = match (item.kind(), &item.form) {
            (Some(TrxType::Post), _) => {
                let opener =
                    Opener::new(group.descriptor(), group.key_ring(), &group.keys().encrypt);
                return opener.read(block, item).1.map(Self::Post).ok_or(Obstacle::Unreadable);
            }
            (Some(TrxType::Govern), ItemForm::Single(trx)) => {
                let payload = group.key_ring().open_any(&trx.data);
                match payload.map(|(_, payload)| Message::from_bytes(&payload)) {
                    Some(Ok(Message::Erase(request))) => {
                        Some(Self::Erasure { request, mark: None })
                    }
                    _ => None,
                }
            }
            _ => values::payload_of(group, item)
                .and_then(|payload| values::open_payload(group, &payload))
                .map(|write| Self::Write(Arc::new(write))),
        };
        Ok(opened.unwrap_or(Self::Invalid))
    }
}
