//! Makes the records of an [export](quorate_client::export) from one state and this node's own blobs.
//!
//! An export asks no peer and needs no membership. It opens the blobs of a restored node that has not caught up, so
//! only the node's operator may ask for one. It is one stream, because it can take longer than a node keeps a state
//! between two requests.

mod files;
mod proved;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::Arc;

use quorate_client::export::Record;
use quorate_ledger::chain::anchor::Anchor;
use quorate_ledger::chain::group::Encryption;
use quorate_ledger::governance::detached;
use quorate_ledger::proofs::ProofFile;
use quorate_ledger::state::entry::MAPS;
use quorate_ledger::state::{SYSTEM, State};
use quorate_storage::blobs::BlobStore;
use tokio::sync::{Semaphore, SemaphorePermit};

use self::proved::Proved;
use super::prover::{self, ProveError, Question, Subject, Unproved};
use crate::detached::DetachedError;
use crate::groups::blocks::Group;
use crate::limits::MAX_EXPORTS;

static UNDER_WAY: Semaphore = Semaphore::const_new(MAX_EXPORTS);

/// Why a node begins no export.
#[derive(Debug, thiserror::Error)]
pub enum NoExport {
    /// The node cannot prove its last block.
    #[error(transparent)]
    Unproved(#[from] Unproved),
    /// The node cannot open its blobs.
    #[error(transparent)]
    Detached(#[from] DetachedError),
    /// No member has ever written to this map.
    #[error("the group has no map {0:?} that members write")]
    NoMap(String),
    /// See [`MAX_EXPORTS`].
    #[error("this node is already making {MAX_EXPORTS} exports")]
    Busy,
}

/// An export whose block is chosen.
pub struct Export {
    group: Arc<Group>,
    /// `None` for [`Self::unproved`].
    proved: Option<Proved>,
    /// `None` if the group has no detached values.
    blobs: Option<BlobStore>,
    _permit: SemaphorePermit<'static>,
}

async fn blobs_of(group: &Group) -> Result<BlobStore, DetachedError> {
    group.detached.store_for_operator().await.map(|store| BlobStore::clone(&store))
}

impl Export {
    /// Begins an export of these maps after the node's last block, or of all maps if the set is empty.
    pub async fn begin(
        group: Arc<Group>,
        maps: BTreeSet<String>,
        anchor: Option<Anchor>,
    ) -> Result<Self, NoExport> {
        let permit = UNDER_WAY.try_acquire().map_err(|_| NoExport::Busy)?;
        let question = Question {
            anchor,
            with_view: true,
            with_parties: true,
            ..Question::about(Subject::Head)
        };
        let proven = prover::prove(&group, question).await?;
        let present = proven.present.clone().ok_or(Unproved::Ledger(ProveError::NoHeader))?;
        let mut block = ProofFile::new(group.id(), &proven.proof);
        block.parties = prover::parties(&group, proven, anchor).await?;
        let state = present.state();
        let unknown = maps
            .iter()
            .find(|map| map.starts_with(SYSTEM) || state.get(MAPS, map.as_bytes()).is_none());
        if let Some(map) = unknown {
            return Err(NoExport::NoMap(map.clone()));
        }
        let has_blobs =
            group.descriptor().encryption != Encryption::Private && detached::applies(state);
        let blobs = if has_blobs { Some(blobs_of(&group).await?) } else { None };
        let holder = group.keys().member.public();
        let proved = Some(Proved { block, present, holder, maps });
        Ok(Self { group, proved, blobs, _permit: permit })
    }

    /// Begins an export of the written blobs that the node's state lacks. The node needs no state for that.
    pub async fn unproved(group: Arc<Group>) -> Result<Self, NoExport> {
        let permit = UNDER_WAY.try_acquire().map_err(|_| NoExport::Busy)?;
        let blobs = Some(blobs_of(&group).await?);
        Ok(Self { group, proved: None, blobs, _permit: permit })
    }

    /// Writes all records. The call blocks, and holds one page of rows and one piece of a file at a time.
    pub fn write(self, out: &mut dyn Write) -> io::Result<()> {
        if let Some(proved) = &self.proved {
            proved.write(self.blobs.as_ref(), out)?;
        }
        let mut unproved = 0;
        if let Some(blobs) = &self.blobs {
            let state = self.latest_state();
            for id in files::unproved(&state, blobs) {
                unproved += 1;
                if self.proved.is_none() {
                    files::write_unproved(blobs, &id, out)?;
                }
            }
        }
        Record::End { unproved }.write(out)?;
        out.flush()
    }

    /// The state with which the node compares its blobs. That of the export's block lacks the writes during the export.
    fn latest_state(&self) -> State {
        let latest = self.group.permissions().map(|known| known.state().clone());
        latest.or_else(|| Some(self.proved.as_ref()?.present.state().clone())).unwrap_or_default()
    }
}
