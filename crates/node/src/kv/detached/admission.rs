//! Checks the references in a request against this node's uploads. The ledger would take a reference without bytes,
//! which its readers would then miss for ever.

use std::collections::BTreeMap;

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::proto::MapWrite;
use quorate_ledger::governance::detached::{
    self, BlobId, BlobIndex as _, Condition, ERASED, Readers, Reference, Series, readers_digest,
};
use quorate_ledger::governance::{account, address_of};

use super::context::Context;
use super::is_special;
use crate::detached::{DetachedError, Result};
use crate::groups::blocks::Group;
use crate::kv::Caller;

/// The references and erasures that change their keys.
fn changes(writes: &[MapWrite]) -> impl Iterator<Item = &MapWrite> {
    writes.iter().filter(|it| is_special(it) && it.expected_value() != Some(&it.value[..]))
}

/// Checks the references and erasures among the writes of one request.
pub struct Admission<'a> {
    group: &'a Group,
    /// By the readers' names. Each name takes several rows to find, and the writes of a request mostly have the same readers.
    digests: BTreeMap<Vec<String>, Option<Digest>>,
}

impl<'a> Admission<'a> {
    pub const fn new(group: &'a Group) -> Self {
        Self { group, digests: BTreeMap::new() }
    }

    /// Checks writes that this node signs for a caller.
    pub fn admit(&mut self, caller: &dyn Caller, writes: &[MapWrite]) -> Result<()> {
        let Some(context) = self.context(writes)? else { return Ok(()) };
        context.require_own(caller)?;
        self.require_uploads(&context, writes)
    }

    /// Checks writes that a client has signed. The signer of another member has uploaded to that member's node, so its
    /// references pass.
    pub fn admit_signed(&mut self, signer: &Sender, writes: &[MapWrite]) -> Result<()> {
        let is_own =
            |context: &Context| account(context.state(), &address_of(signer)) == context.account;
        let Some(context) = self.context(writes)?.filter(is_own) else { return Ok(()) };
        self.require_uploads(&context, writes)
    }

    /// `None` if the writes or the group have no detached values.
    fn context(&self, writes: &[MapWrite]) -> Result<Option<Context>> {
        match changes(writes).next().map(|_| Context::of(self.group)) {
            // The write would wait for the ledger, and then pass unchecked.
            Some(Err(DetachedError::NotReady)) => Err(DetachedError::NotReady),
            context => Ok(context.and_then(Result::ok)),
        }
    }

    fn require_uploads(&mut self, context: &Context, writes: &[MapWrite]) -> Result<()> {
        for write in changes(writes).filter(|write| write.value != ERASED) {
            let Reference { commitment, size, readers, after, until, .. } =
                Reference::decode(&write.value).ok_or(DetachedError::NoUpload)?;
            let series = Series::new(&write.map, &write.key, context.account);
            let id = BlobId::new(series, &commitment, &self.digest(context, readers)?, size);
            let upload = self.group.detached.machine_now()?.store.info(&id);
            // With later numbers, a block could take the reference after the nodes have destroyed the upload.
            let fits = upload.is_some_and(|upload| {
                upload.condition == Condition::Whole
                    && after <= upload.after
                    && (upload.is_named || until <= upload.until)
            });
            if !fits {
                return Err(DetachedError::NoUpload);
            }
        }
        Ok(())
    }

    fn digest(&mut self, context: &Context, readers: Readers) -> Result<Digest> {
        let names = if let Readers::Named(names) = readers { names } else { Vec::new() };
        let digest = self.digests.entry(names).or_insert_with_key(|names| {
            let readers = names.iter().map(|name| detached::account_named(context.state(), name));
            let mut readers: Vec<_> = readers.collect::<Option<_>>()?;
            readers.sort_unstable();
            Some(readers_digest(&readers))
        });
        digest.ok_or(DetachedError::ReaderRemoved)
    }
}
