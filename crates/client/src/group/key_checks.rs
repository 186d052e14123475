//! Keeps key checks from a group that would ignore them.
//!
//! Below revision 2 a receipt shows the checks and a success, whatever the keys had. So the client needs a proof of the
//! revision, also if the node signs.

use quorate_ledger::chain::key_check::NEEDS_REVISION;
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::maps::{GROUP, REVISION};

use super::{Error, Group, Write};

impl Group {
    /// Refuses writes with a check, unless this `poa` or `bft` group obeys checks.
    pub(super) async fn require_key_checks(&mut self, writes: &[Write]) -> Result<(), Error> {
        if self.has_key_checks || !writes.iter().any(Write::is_check) {
            return Ok(());
        }
        let (row, _) = Box::pin(self.trail.system_value(&self.api, GROUP, REVISION)).await?;
        let revision = row.and_then(|row| row.first().copied()).map(Revision);
        self.has_key_checks = revision.unwrap_or_default().has_key_checks();
        if self.has_key_checks { Ok(()) } else { Err(Error::Unverifiable(NEEDS_REVISION)) }
    }
}
