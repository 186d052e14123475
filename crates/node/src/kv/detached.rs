//! Detached values: values whose bytes only the nodes of their readers have, and that can be erased.
//!
//! A write has two steps. An *upload* stores the bytes on this node and on that of a second reader, and returns a
//! reference. Any write can then put that reference as the key's value.
//!
//! | module | what it does |
//! |---|---|
//! | `upload`, `download` | take the bytes from a caller, and give them to one |
//! | `erasing` | erases values, and tells what remains |
//! | `copies` | tells who holds a key's values, and who has confirmed their erasure |
//! | `sole` | counts the values that leave with some members |
//! | `keeper` | follows the ledger: names, erases and confirms, and lets uploads expire |
//! | `relay` | passes a large upload on from reader to reader |
//! | `repair` | fetches what this node lacks, and looks for damage |
//! | `peers`, `serving` | the two sides of a transfer |
//! | `context` | what all of these know of the group |

mod context;
mod copies;
mod download;
mod erasing;
mod keeper;
mod peers;
mod relay;
mod repair;
mod serving;
mod sole;
mod upload;

use std::collections::BTreeMap;

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::proto::MapWrite;
use quorate_ledger::governance::detached::{self, ERASED, Readers, Reference, Series};
use quorate_ledger::governance::{account, address_of};

use self::context::Context;
pub use self::download::Download;
pub(crate) use self::keeper::keep;
pub(crate) use self::serving::serve;
pub(crate) use self::sole::sole_copies;
pub use self::upload::{Destination, Upload, Uploaded};
use super::Caller;
pub use crate::detached::DetachedError;
use crate::detached::wire::{Id, readers_digest};
use crate::groups::blocks::Group;

fn is_special(write: &MapWrite) -> bool {
    write.has_value() && (write.value == ERASED || Reference::is_claimed_by(&write.value))
}

/// The references and erasures that change their keys.
fn changes(writes: &[MapWrite]) -> impl Iterator<Item = &MapWrite> {
    writes.iter().filter(|it| is_special(it) && it.expected_value() != Some(&it.value[..]))
}

/// Checks the references and erasures among the writes of one request. The ledger would take a reference without bytes,
/// which its readers would then miss for ever.
pub(super) struct Admission<'a> {
    group: &'a Group,
    /// By the readers' names. Each name takes several rows to find, and the writes of a request mostly have the same readers.
    digests: BTreeMap<Vec<String>, Option<Digest>>,
}

impl<'a> Admission<'a> {
    pub const fn new(group: &'a Group) -> Self {
        Self { group, digests: BTreeMap::new() }
    }

    /// Checks writes that this node signs for a caller.
    pub fn admit(&mut self, caller: &dyn Caller, writes: &[MapWrite]) -> Result<(), DetachedError> {
        let Some(context) = self.context(writes) else { return Ok(()) };
        context.require_own(caller)?;
        self.require_uploads(&context, writes)
    }

    /// Checks writes that a client has signed. The signer of another member has uploaded to that member's node, so its
    /// references pass.
    pub fn admit_signed(
        &mut self,
        signer: &Sender,
        writes: &[MapWrite],
    ) -> Result<(), DetachedError> {
        let is_own =
            |context: &Context| account(context.state(), &address_of(signer)) == context.account;
        let Some(context) = self.context(writes).filter(is_own) else { return Ok(()) };
        self.require_uploads(&context, writes)
    }

    /// `None` if the writes or the group have no detached values.
    fn context(&self, writes: &[MapWrite]) -> Option<Context> {
        changes(writes).next().and_then(|_| Context::of(self.group).ok())
    }

    fn require_uploads(
        &mut self,
        context: &Context,
        writes: &[MapWrite],
    ) -> Result<(), DetachedError> {
        for write in changes(writes).filter(|write| write.value != ERASED) {
            let reference = Reference::decode(&write.value).ok_or(DetachedError::NoUpload)?;
            let names =
                if let Readers::Named(names) = reference.readers { names } else { Vec::new() };
            let readers = self.digests.entry(names).or_insert_with_key(|names| {
                let readers =
                    names.iter().map(|name| detached::account_named(context.state(), name));
                let mut readers: Vec<_> = readers.collect::<Option<_>>()?;
                readers.sort_unstable();
                Some(readers_digest(&readers))
            });
            let readers = readers.ok_or(DetachedError::ReaderRemoved)?;
            let series = Series::new(&write.map, &write.key, context.account);
            let id = Id::new(series, &reference.commitment, &readers);
            if !self.group.detached.ready.get().ok_or(DetachedError::NotReady)?.has(&id) {
                return Err(DetachedError::NoUpload);
            }
        }
        Ok(())
    }
}

/// What a block's refusal of these writes means, if it concerns their detached values.
pub(super) fn explain(group: &Group, writes: &[MapWrite], reason: Reason) -> Option<DetachedError> {
    let context = writes.iter().any(is_special).then(|| Context::of(group).ok())??;
    let sizes = writes.iter().filter_map(|write| Reference::decode(&write.value)).map(|it| it.size);
    match reason {
        Reason::Expired => Some(DetachedError::Outdated),
        Reason::NoSuchMember => Some(DetachedError::ReaderRemoved),
        Reason::NotAWriter if writes.iter().any(|write| write.value == ERASED) => {
            Some(DetachedError::NotErasable)
        }
        Reason::Quota => context.check_quota(sizes.sum()).err(),
        _ => None,
    }
}
