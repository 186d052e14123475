//! The members of a group, as proofs show them.

use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::{Address, BlockId};
use quorate_ledger::governance::address_of;
use quorate_ledger::governance::maps::MEMBERS;
use quorate_ledger::state::entry::MAPS;
use quorate_ledger::state::{State, WriteSet};

use super::{Error, Trail};
use crate::Api;

/// How often the client lists the members or the rules, if they have changed between the list and its proofs.
pub(super) const LISTINGS: usize = 3;

/// The proved entries of the map of members. The ledger deletes none, and a member keeps its name.
#[derive(Debug, Default)]
pub(crate) struct Roll {
    state: State,
    /// No member up to this block is missing.
    complete: Option<BlockId>,
}

impl Roll {
    /// A state with only the members, for the readers of [`quorate_ledger::governance`].
    pub(crate) const fn state(&self) -> &State {
        &self.state
    }

    /// Proves what the map has for an address now.
    pub(crate) async fn prove(
        &mut self,
        api: &Api,
        trail: &mut Trail,
        address: &Address,
    ) -> Result<(), Error> {
        let mut writes = WriteSet::default();
        if let (Some(value), _) = trail.system_value(api, MEMBERS, address).await? {
            writes
                .put(MEMBERS, address, value)
                .map_err(|_| Error::False("a member is too long"))?;
        }
        self.state.apply(&writes);
        Ok(())
    }

    /// Proves the members that it lacks, and that no other exists.
    pub(crate) async fn complete(&mut self, api: &Api, trail: &mut Trail) -> Result<(), Error> {
        for listings in 0..=LISTINGS {
            if listings > 0 {
                let listed = api.group_members(&trail.group().to_string()).await?.answer.members;
                for sender in listed.iter().filter_map(|member| Sender::parse(&member.key)) {
                    let address = address_of(&sender);
                    if self.state.get(MEMBERS, &address).is_none() {
                        self.prove(api, trail, &address).await?;
                    }
                }
            }
            let (value, block) = trail.system_value(api, MAPS, MEMBERS.as_bytes()).await?;
            let count =
                value.and_then(|value| value.first_chunk().copied()).map_or(0, u64::from_be_bytes);
            if count == self.state.len(MEMBERS) as u64 {
                self.complete = Some(block);
                return Ok(());
            }
        }
        Err(Error::False("the node's list lacks members that the ledger has"))
    }

    /// Returns when it has all members up to a block with these writes. While the members stay, a stream needs no request.
    pub(crate) async fn reach(
        &mut self,
        api: &Api,
        trail: &mut Trail,
        (block, writes): (BlockId, &WriteSet),
    ) -> Result<(), Error> {
        match self.complete {
            Some(known) if known >= block => Ok(()),
            Some(known)
                if known.next() == block && writes.iter().all(|(map, ..)| map != MEMBERS) =>
            {
                self.complete = Some(block);
                Ok(())
            }
            _ => self.complete(api, trail).await,
        }
    }
}
