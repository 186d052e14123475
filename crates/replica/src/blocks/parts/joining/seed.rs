//! Finds out that the seed with which a node has joined was changed on its way.
//!
//! A node whose seed calls a private group public would send its posts and values for all to read. The charter
//! fixes that. A group that was founded in format 5 has it in the genesis documents, and an upgraded one in its state.

use std::sync::Arc;

use quorate_consensus::core::Journal;
use quorate_crypto::keygen::KeyGeneration;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::Certificate;
use quorate_ledger::chain::group::{CharterError, Encryption, GroupDescriptor};
use quorate_ledger::chain::view::certificate_quorum;
use quorate_ledger::encoding::format::Format;

use super::Joining;
use crate::blocks::parts::local::Local;
use crate::executor;

impl Joining {
    /// What the seed says against the group.
    pub(crate) fn wrong_seed(&self) -> Option<CharterError> {
        self.wrong_field.map(CharterError::Seed)
    }

    /// From now on this node takes and sends no trx.
    pub(crate) fn refuse_seed(&mut self, local: &Local, error: CharterError) {
        if let (CharterError::Seed(field), None) = (error, self.wrong_field) {
            tracing::error!(group = %local.group(), "{error}");
            self.wrong_field = Some(field);
        }
    }

    /// Compares the seed with the charter in a state that this node has not computed itself.
    pub(crate) fn compare_seed(&mut self, local: &Local) {
        let charter = local.state().and_then(executor::charter);
        if let Some(Err(error)) = charter.map(|it| it.agrees_with(&local.config.descriptor)) {
            self.refuse_seed(local, error);
        }
    }
}

/// Whether a certified block that this node cannot execute would be right if the seed had the other encryption
/// type. That holds for the block that writes the charter of an upgraded group, if no earlier one has shown it.
///
/// It takes `n - f` votes. Up to format 4 one producer of two or three certifies alone, and could otherwise make the
/// owner's node refuse the very change that removes it.
pub(crate) fn suits_other_encryption<G: KeyGeneration, J: Journal>(
    local: &Local,
    journal: &J,
    block: Arc<Block>,
    certificate: &Certificate,
) -> bool {
    let own = &local.config.descriptor;
    let encryption = match own.encryption {
        Encryption::Public => Encryption::Private,
        Encryption::Private => Encryption::Public,
    };
    let other = GroupDescriptor { encryption, ..own.clone() };
    let producers = local.view().map_or(0, |view| view.producers.len());
    certificate.signatures.len() >= certificate_quorum(producers, Format::WITH_HISTORY)
        && local.state().and_then(executor::charter).is_none()
        && matches!(local.execute_block::<G, J>(journal, &other, block, &|_| None), Ok(Ok(_)))
}
