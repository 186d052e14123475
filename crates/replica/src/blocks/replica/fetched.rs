//! Checks and applies certified blocks of other nodes (CUP-4, CUP-5).

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Env, Journal, Time};
use quorate_consensus::limits::FUTURE_EPOCHS;
use quorate_consensus::trace::Trace;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::changes::WriteLog;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::summary::CharterError;

use super::ordering::accuse_signers;
use super::{Out, Replica};
use crate::api::PeerRef;
use crate::blocks::block_maker::{self, Pending};
use crate::blocks::wire::InboundBlock;
use crate::executor::{self, CheckedTrx, RuleContext};

/// What the replica did with a block of a peer.
enum BlockVerdict {
    /// The block is the new head.
    Applied,
    /// This node had the block already.
    Known,
    /// The block does not follow the head, but a later block.
    Ahead(BlockId),
    /// The block could not be checked now, because the journal cannot be read.
    Unread(String),
    /// This node lacks a key that the block needs (KEY-2).
    Sealed(BlockId),
    /// The block is wrong.
    Wrong(String),
}

impl<C: Core> Replica<C> {
    /// Handles blocks of a peer, whether they answer a fetch or came by gossip.
    pub(super) fn blocks<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        peer: &PeerRef,
        blocks: &[InboundBlock],
        out: &mut Out,
    ) {
        let (mut applied, mut wrong, mut ahead) = (0, false, false);
        for block in blocks {
            match self.take_block(env, journal, block, out) {
                BlockVerdict::Applied => {
                    applied += 1;
                    self.advance_chain(env, journal, out);
                }
                BlockVerdict::Known => {}
                BlockVerdict::Ahead(id) => {
                    let head = self.ledger.head_id();
                    self.sync.claim(peer, id, head);
                    ahead = true;
                    break;
                }
                BlockVerdict::Sealed(id) => {
                    // The peer has executed the block, so it has the key. It is asked for the block again afterwards.
                    self.keeper.suggest(env.now, peer);
                    self.sync.claim(peer, id, self.ledger.head_id());
                    ahead = true;
                    break;
                }
                BlockVerdict::Unread(why) => {
                    out.trace(Trace::said("CUP-4", format!("the journal cannot be read: {why}")));
                    break;
                }
                BlockVerdict::Wrong(why) => {
                    out.trace(Trace::said("CUP-4", format!("a block of a peer is wrong: {why}")));
                    wrong = true;
                    break;
                }
            }
        }
        // Blocks that begin further ahead than any fetch asked for are gossip.
        let is_gossip = ahead && applied == 0 && !wrong;
        if let Some(chain) = self.ledger.chain()
            && !is_gossip
        {
            self.sync.answered(peer, applied, wrong, chain.head.id);
        }
    }

    /// FLW-5, FLW-6: until when this node begins no fetch, and gives up none.
    pub(super) fn fetch_waits_until(&self) -> Time {
        let catchup = self.sync.catchup();
        if catchup.awaits_answer() {
            self.ordering.flow.fetch_until()
        } else if catchup.claims_above(BlockId(self.ledger.head_id().0 + FUTURE_EPOCHS)) {
            // The core keeps no proposals of epochs that far ahead.
            Time(0)
        } else {
            self.ordering.awaits_data_until()
        }
    }

    /// Handles the answer of a peer that refuses. The status says so until this node's head advances.
    pub(super) fn refused(&mut self, peer: &PeerRef) {
        if self.sync.refused(peer, self.ledger.head_id()) {
            self.watch.note_refusal();
        }
    }

    /// BST-1 to BST-5: continues the download of a state, and follows the ledger from there once it is
    /// whole.
    pub(super) fn fetch_state(&mut self, env: &mut Env, out: &mut Out) {
        let Some(chain) = self.ledger.chain() else { return };
        if let Some(downloaded) = self.sync.fetch_state(env.now, &self.config, chain, out) {
            self.ledger.take_over(downloaded, out);
            self.compare_seed();
            self.ready(env, out);
        }
    }

    fn take_block<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        inbound: &InboundBlock,
        out: &mut Out,
    ) -> BlockVerdict {
        let Some(chain) = self.ledger.chain() else { return BlockVerdict::Known };
        let (block, certificate) = inbound.bytes();
        if Block::peek(block).is_ok_and(|header| header.id <= chain.head.id) {
            return BlockVerdict::Known;
        }
        let block = match inbound.checked() {
            Some(checked) => Arc::clone(checked.get()),
            None => match Block::from_bytes(block) {
                Ok(block) => Arc::new(block),
                Err(error) => return BlockVerdict::Wrong(error.to_string()),
            },
        };
        let id = block.header.id;
        if id > chain.head.id.next() {
            return BlockVerdict::Ahead(id);
        }
        if chain.keys.lacks().is_some() {
            return BlockVerdict::Sealed(id);
        }
        let certificate = match Certificate::from_bytes(certificate) {
            Ok(certificate) => certificate,
            Err(error) => return BlockVerdict::Wrong(error.to_string()),
        };
        let view = chain.view();
        let linked = block_maker::check_link(&block, self.group(), &chain.head, view);
        if let Err(error) = linked.and_then(|()| chain.check_lineage(&block, Some(&certificate))) {
            return BlockVerdict::Wrong(error.to_string());
        }
        if let Err(error) = certificate.certifies_for_node(&block.header, view)
            && !mutated(Mutant::UncheckedBlock)
        {
            return BlockVerdict::Wrong(error.to_string());
        }
        match self.ordering.take_recorded(&certificate, out) {
            Ok(Some(pending)) => {
                self.certified(env, pending, certificate, out);
                return BlockVerdict::Applied;
            }
            Ok(None) => {}
            Err(why) => return BlockVerdict::Wrong(why),
        }
        self.ordering.recognise(env, &chain.head, &block.header, &certificate, out);
        let pooled = |id: &TrxId| inbound.trxs().get(id).or_else(|| self.pool.get(id)).cloned();
        match self.execute_block(journal, &self.config.descriptor, Arc::clone(&block), &pooled) {
            Err(error) => BlockVerdict::Unread(error.to_string()),
            Ok(Err(why)) if self.suits_other_encryption(journal, block, &certificate) => {
                self.refuse_seed(CharterError::Seed("encryption type"));
                BlockVerdict::Wrong(why)
            }
            Ok(Err(why)) => {
                // At least 2f + 1 producers have signed what the rules forbid, so more than f of
                // them are faulty.
                accuse_signers(&certificate, &why, out);
                BlockVerdict::Wrong(why)
            }
            Ok(Ok((pending, log))) => {
                // TKO-4: the block replaces any that this member has voted for.
                self.ordering.take_pending();
                self.ledger.record_block(&pending, log, out);
                self.certified(env, pending, certificate, out);
                BlockVerdict::Applied
            }
        }
    }

    /// Checks the trxs of a block of others that follows the head, and executes them. The inner error says which rule
    /// the block breaks.
    pub(super) fn execute_block<J: Journal>(
        &self,
        journal: &J,
        descriptor: &GroupDescriptor,
        block: Arc<Block>,
        pooled: &dyn Fn(&TrxId) -> Option<CheckedTrx>,
    ) -> Result<Result<(Pending, WriteLog), String>, J::Error> {
        let (chain, id) = (self.ledger.chain().expect("a block follows a chain"), block.header.id);
        let replayed = executor::replay::<C::Generation, _>(
            &RuleContext { descriptor, state: &chain.state, keys: &chain.keys },
            chain.view(),
            chain.head.parent(),
            &block,
            &executor::LedgerLookup {
                pooled,
                packaged: &|trx| self.ledger.packaged(journal, trx, id),
            },
        )?;
        Ok(replayed.map_err(|error| error.to_string()).and_then(|replayed| {
            let tree = chain.checked_tree_after(&block.header, &replayed.writes);
            let tree = tree.map_err(|error| error.to_string())?;
            Ok((Pending::new(block, replayed.writes, replayed.next_view, tree), replayed.log))
        }))
    }
}
