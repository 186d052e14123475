//! Optimistic transactions: each read becomes a key check, and the writes wait for the end of the caller's function.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_ledger::chain::key_check::NEEDS_REVISION;
use quorate_ledger::chain::result::TrxResult;

use super::cft::NEVER_WRITTEN;
use super::{Committed, Error, Group, Proved, Write, key_or_random};
use crate::limits::MAX_TRANSACTION_ATTEMPTS;

/// The bound of the random pause after a first conflict. It doubles with each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// A map and a key.
type Name = (String, Vec<u8>);

/// One attempt of [`Group::transact`].
#[derive(Debug)]
pub struct Transaction<'a> {
    group: &'a mut Group,
    reads: BTreeMap<Name, Read>,
    /// `None` deletes the key.
    writes: BTreeMap<Name, Option<Vec<u8>>>,
}

/// What a key had when the transaction first read it.
#[derive(Debug, Default)]
struct Read {
    value: Option<Vec<u8>>,
    version: Option<String>,
    /// The block of its proof; `None` for the word of a `cft` node that the key was never written.
    block: Option<u64>,
}

/// The result of [`Group::transact`].
#[derive(Clone, Debug)]
pub struct Transacted<T> {
    /// What the function has returned in its last run.
    pub value: T,
    /// The proved commit; `None` if the function has written nothing.
    pub committed: Option<Committed>,
}

/// How an attempt has ended, if its outcome is known.
enum Ending {
    Done(Option<Box<Committed>>),
    Conflict(Error),
}

impl Transaction<'_> {
    /// The value of a key, with this transaction's own writes. The commit fails if another transaction changes it.
    pub async fn get(
        &mut self,
        map: &str,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let name = (map.to_owned(), key.as_ref().to_vec());
        let earlier = self.reads.get(&name).map(|read| &read.value);
        if let Some(known) = self.writes.get(&name).or(earlier) {
            return Ok(known.clone());
        }
        let read = match Box::pin(self.group.get(map, &name.1)).await {
            Ok(Proved { value: Some(_), version: None, .. }) => {
                return Err(Error::Unverifiable(NEEDS_REVISION));
            }
            Ok(Proved { value, version, position, .. }) => {
                Read { value, version, block: Some(position.block) }
            }
            // The commit checks the node's word.
            Err(Error::Unverifiable(NEVER_WRITTEN)) => Read::default(),
            Err(error) => return Err(error),
        };
        Ok(self.reads.entry(name).or_insert(read).value.clone())
    }

    /// Gives a key a value at the commit.
    pub fn put(&mut self, map: &str, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        self.writes.insert((map.to_owned(), key.as_ref().to_vec()), Some(value.as_ref().to_vec()));
    }

    /// Removes a key at the commit.
    pub fn delete(&mut self, map: &str, key: impl AsRef<[u8]>) {
        self.writes.insert((map.to_owned(), key.as_ref().to_vec()), None);
    }

    fn operations(&self) -> Vec<Write> {
        let checks = self.reads.iter().map(|((map, key), read)| match &read.version {
            Some(version) => Write::check(map, key).if_version(version),
            None => Write::check(map, key).expecting(None),
        });
        let writes = self.writes.iter().map(|((map, key), value)| match value {
            Some(value) => Write::put(map, key, value),
            None => Write::delete(map, key),
        });
        checks.chain(writes).collect()
    }

    async fn commit(self, idempotency_key: Option<&str>) -> Result<Ending, Error> {
        if self.writes.is_empty() {
            return self.confirm_reads().await;
        }
        let operations = self.operations();
        let is_service = self.group.is_service;
        match self.group.batch(&operations, idempotency_key).await {
            Ok(committed) => Ok(Ending::Done(Some(Box::new(committed)))),
            Err(error @ Error::Failed(TrxResult::ConditionFailed { .. })) => {
                Ok(Ending::Conflict(error))
            }
            Err(error) if is_service && error.is_condition_failed() => Ok(Ending::Conflict(error)),
            Err(error) => Err(error),
        }
    }

    /// Reads the keys again that are not proved for the block of the newest read.
    async fn confirm_reads(self) -> Result<Ending, Error> {
        let newest = self.reads.values().filter_map(|read| read.block).max();
        for ((map, key), read) in &self.reads {
            if read.block.is_some() && read.block == newest {
                continue;
            }
            if self.group.get(map, key).await?.version != read.version {
                let why = "the keys have changed during each attempt to read them together";
                return Ok(Ending::Conflict(Error::Unverifiable(why)));
            }
        }
        Ok(Ending::Done(None))
    }
}

impl Group {
    /// Runs `work`, and commits its writes if no key that it has read has changed. After a conflict it runs `work`
    /// again, ten times in all, so `work` must have no other effects. A `poa` or `bft` group needs revision 2.
    ///
    /// # Errors
    /// That of `work`, or the last conflict: nothing is written then. Otherwise as [`Self::batch`]. The client never
    /// runs `work` again after an attempt whose outcome it does not know.
    pub async fn transact<T, E: From<Error>>(
        &mut self,
        mut work: impl AsyncFnMut(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<Transacted<T>, E> {
        // A `cft` group proves no conflict. With one key for all attempts it commits at most one, whatever the node says.
        let shared_key = self.is_service.then(|| key_or_random(None));
        let mut attempts = 0;
        loop {
            let mut transaction =
                Transaction { group: &mut *self, reads: BTreeMap::new(), writes: BTreeMap::new() };
            let value = work(&mut transaction).await?;
            let longest_pause = FIRST_PAUSE * 2_u32.pow(attempts);
            attempts += 1;
            match Box::pin(transaction.commit(shared_key.as_deref())).await? {
                Ending::Done(committed) => {
                    return Ok(Transacted { value, committed: committed.map(|it| *it) });
                }
                Ending::Conflict(error) if attempts == MAX_TRANSACTION_ATTEMPTS => {
                    return Err(error.into());
                }
                Ending::Conflict(_) => {
                    tokio::time::sleep(longest_pause.mul_f64(rand::random())).await
                }
            }
        }
    }
}
