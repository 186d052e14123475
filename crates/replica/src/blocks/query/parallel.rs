//! Reads a main group for its parallel chains.

use std::fmt::Display;

use quorate_consensus::core::{Core, Journal};
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::block::{Block, with_places};
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::proto::{Trx, TrxType};
use quorate_ledger::parallel::derive::{MainBlock, MainTrx};
use quorate_ledger::parallel::{Item, Point, Title};
use quorate_ledger::service::ccf::TxId;
use quorate_ledger::state::Maps;

use super::{BlockLedger, block};
use crate::api::QueryError;
use crate::blocks::parts::ledger::Chain;
use crate::blocks::parts::local::Local;
use crate::blocks::replica::Replica;
use crate::executor::parallel::terms::Past;
use crate::executor::{self, Payload, RuleContext};
use crate::limits::MAX_BLOCKS;
use crate::main_group::{ChainRecord, MainGroup, MainHeights, MainLedger, standing};

impl<'a, C: Core, J: Journal<Error: Display>> BlockLedger<'a, C, J> {
    /// The group as the main group of parallel chains.
    ///
    /// # Errors
    /// See [`BlockLedger`].
    pub fn main(&self) -> Result<impl MainLedger + use<'a, C, J>, QueryError> {
        let (replica, journal) = (self.replica, self.journal);
        // A chain would take a trx that does not open for one that is not its own.
        self.key_ring()?;
        Ok(Main { replica, journal, chain: self.chain()?, head: self.status.head })
    }
}

struct Main<'a, C: Core, J> {
    replica: &'a Replica<C>,
    journal: &'a J,
    chain: &'a Chain,
    head: BlockId,
}

impl<C: Core, J: Journal<Error: Display>> Main<'_, C, J> {
    fn block(&self, id: u64) -> Result<Option<Block>, QueryError> {
        match block(self.journal, self.head, BlockId(id)) {
            Err(QueryError::NotFound(_)) => Ok(None),
            found => found.map(Some),
        }
    }
}

impl<C: Core, J: Journal<Error: Display>> MainLedger for Main<'_, C, J> {
    fn state(&self) -> &dyn Maps {
        &self.chain.state
    }

    fn transaction(&self, _: BlockId) -> Option<TxId> {
        None
    }
}

impl<C: Core, J: Journal<Error: Display>> MainGroup for Main<'_, C, J> {
    type Error = QueryError;

    fn ends(&self) -> Result<MainHeights, QueryError> {
        // The group never takes a certified block back.
        Ok(MainHeights { last: self.head.0, settled: self.head.0 })
    }

    fn hash(&self, block: u64) -> Result<Option<Digest>, QueryError> {
        Ok(self.block(block)?.map(|block| block.hash()))
    }

    fn blocks(&self, title: &Title, first: u64, most: usize) -> Result<Vec<MainBlock>, QueryError> {
        let ids = (first..=self.head.0).take(most.min(MAX_BLOCKS));
        let blocks = ids.map_while(|id| self.block(id).transpose());
        let mut past = Past::since(self.state(), title, BlockId(first));
        let mut read =
            |block| main_block(self.replica.local(), self.chain, (title, &mut past), block);
        blocks.map(|block| block.map(&mut read)).collect()
    }

    fn standing(
        &self,
        title: &Title,
        first: u64,
        count: usize,
    ) -> Result<Option<ChainRecord>, QueryError> {
        Ok(standing(self.state(), title, first, count))
    }
}

/// The part of a block that a parallel chain needs.
fn main_block(
    local: &Local,
    chain: &Chain,
    (title, past): (&Title, &mut Past<'_>),
    block: Block,
) -> MainBlock {
    let keys = &chain.keys.at(block.header.id);
    let rules = RuleContext { keys, ..local.rules(chain) };
    let item = |trx: &Trx| match trx.trx_type() {
        Some(kind @ TrxType::Parallel) => match executor::read_payload(&rules, trx, kind) {
            Ok(Payload::Parallel(item)) => Some(*item),
            _ => None,
        },
        _ => None,
    };
    let point = Point { block: block.header.id.0, hash: block.hash() };
    let (mut busy, mut trxs, mut taken) = (false, Vec::new(), Vec::new());
    for (place, trx) in with_places(&block.trxs) {
        match item(trx) {
            Some(Item::Commit(..)) => {}
            Some(item) => {
                let result = block.results.get(place as usize);
                busy |= !matches!(
                    result,
                    Some(TrxResult::Refused { .. } | TrxResult::RefusedByRule(_))
                );
                let done = result == Some(&TrxResult::Done);
                if let (Some(id), Some(Sender::Key(sender))) = (trx.id(), trx.sender()) {
                    let trx = MainTrx::new(id, &sender, done, item);
                    let trx = trx.filter(|trx| trx.concerns(title));
                    taken.extend((done && trx.is_some()).then_some((place, id, sender)));
                    trxs.extend(trx);
                }
            }
            // DER-3: the blocks of commits count towards the next rotation of a committee.
            None if trx.trx_type() == Some(TrxType::Committee)
                && block.header.format().has_bft_extensions() => {}
            None => busy = true,
        }
    }
    let (previous, timestamp) = (block.header.previous, block.header.timestamp);
    let terms = past.terms(block.header.id, &taken);
    MainBlock { point, previous, timestamp, busy, trxs, terms }
}
