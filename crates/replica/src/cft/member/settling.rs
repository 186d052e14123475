//! The end of a change of the members.
//!
//! A committed configuration ends the older ones, but only at nodes that know of the commit. The other nodes
//! of the new configuration may not know it yet. Until they do, they also need a quorum of the old
//! configuration to elect a leader. If a group of one has grown, that quorum is the old leader alone, which
//! may die right after it reported success to its operator.
//!
//! So the leader writes into the ledger how far it had committed ([`SETTLED`]). A node that receives this
//! entry learns the commit index with it, and therefore drops the older configurations, after a restart as
//! well. Once the entry is committed, each quorum of the new configuration contains a node that has it, and
//! only such a node's log can win an election there. The change is then *settled*, and only now do nodes
//! report it as committed.

use quorate_consensus::raft::Seqno;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::service::ccf::maps::{self, SINGLE, read_row};
use quorate_ledger::state::{Value, WriteSet};

use super::Member;
use crate::cft::keys::Keys;
use crate::cft::nodes::SETTLED;

/// The commit index in a row of [`SETTLED`]; 0 if there is no row.
pub(super) fn settled_at(row: Option<&Value>) -> Seqno {
    row.and_then(|row| read_row(SETTLED, row).ok()).unwrap_or_default()
}

impl<K: Keys> Member<K> {
    /// The entry that began the only configuration in force, if the group had others before it.
    fn successor(&self) -> Option<Seqno> {
        let [only] = self.raft.configurations() else { return None };
        let created = self.log.service().and_then(|s| s.current_service_create_txid);
        let is_first = created.is_some_and(|tx| tx.seqno == only.idx);
        (!is_first && only.idx <= self.raft.commit_idx()).then_some(only.idx)
    }

    /// The leader records in the ledger that the configurations before the present one have ended.
    pub(super) fn settle_members(&self, writes: &mut WriteSet) -> Result<(), WriteError> {
        let told = settled_at(self.log.store().head(SETTLED, &SINGLE).as_ref());
        if self.successor().is_some_and(|began| told < began) {
            writes.put(SETTLED, SINGLE, maps::row(&self.raft.commit_idx()))?;
        }
        Ok(())
    }

    /// Whether every quorum of the present members can elect a leader by itself.
    pub(super) fn is_settled(&self) -> bool {
        if self.raft.configurations().len() > 1 {
            return false;
        }
        let Some(began) = self.successor() else { return true };
        let committed =
            settled_at(self.log.store().committed().get(SETTLED, &SINGLE).as_ref()) >= began;
        // A snapshot does not contain the entry that began its configuration.
        committed || began <= self.raft.startup_seqno()
    }
}
