//! Keeps a [bare confirmation](Message::is_bare_confirmation) out of other histories than the one that it describes.
//!
//! | line | rule |
//! |---|---|
//! | DRP-5 | A bare confirmation expires shortly after the time of its sender's last block, whatever the sender's clock shows. The node never signs it again, and drops it at a start and at a move. So only a block of the same history lets the node make a new one. If it stays unordered, the node sends a marker, which brings that block in an idle group too. |

use quorate_ledger::chain::generation::{Generation, Generations as _};
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::chain::trx::{self, TrxType};
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::governance::Message;

use super::Mempool;
use crate::blocks::parts::local::Local;
use crate::executor::CheckedTrx;

/// The payload of a GOVERN trx that this node has encrypted. It tries all keys, because a ledger that is being fetched
/// again does not yet say which are in force.
pub(crate) fn own_message(keys: &KeyRing, own: &CheckedTrx) -> Option<Message> {
    if own.kind != TrxType::Govern {
        return None;
    }
    let open = |number| trx::decrypt_payload(keys.key(Generation(number))?, &own.trx.data).ok();
    Message::from_bytes(&(0..=keys.highest().0).rev().find_map(open)?).ok()
}

/// Whether a trx is a bare confirmation of this node's member.
pub(super) fn is_bare_confirmation(local: &Local, trx: &CheckedTrx) -> bool {
    let message = || own_message(&local.chain()?.keys, trx);
    trx.kind == TrxType::Govern
        && local.can_sign(&trx.trx)
        && message().is_some_and(|message| message.is_bare_confirmation())
}

impl Mempool {
    /// Notes that a trx is still unordered, or has expired. If it is a confirmation that no block has outdated, only a
    /// new block can resolve that.
    pub(super) fn note_unordered(&mut self, local: &Local, trx: &CheckedTrx) {
        self.wants_block |=
            is_bare_confirmation(local, trx) && !trx.trx.is_expired(local.ledger.block_time());
    }

    /// Whether the node must send a marker for a confirmation now. Any waiting write serves as well.
    pub(crate) fn take_wish_for_block(&mut self) -> bool {
        std::mem::take(&mut self.wants_block)
            && self.of_kind(true).all(|(_, trx)| trx.kind != TrxType::MapWrite)
    }
}
