//! Answers peers that ask for documents, blocks and stored states, unless the group's permissions
//! deny them REQ_BLOCK (CUP-7).

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Journal};
use quorate_consensus::trace::Trace;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::checkpoint::{CertifiedCheckpoint, Checkpoint};
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::ids::{BlockId, ViewNumber};
use quorate_ledger::trx::{Sender, TrxType};

use super::{Out, Replica, send};
use crate::api::{Address, PeerRef};
use crate::blocks::wire::{self, CertifiedBytes};
use crate::executor;
use crate::limits::{FETCH_BYTES, MAX_FETCH_BLOCKS};
use crate::packing::Capacity;

impl<C: Core> Replica<C> {
    /// Whether a member may have blocks and stored states of this node. `None` is a member that this node does not
    /// know.
    pub(super) fn may_fetch(&self, member: Option<MemberPublicKey>) -> bool {
        let Some(chain) = self.ledger.chain() else { return true };
        let (state, kind) = (&chain.state, TrxType::ReqBlock);
        match member {
            Some(member) if chain.view().index_of(&member).is_some() => true,
            Some(member) => executor::permitted(state, &Sender::Key(member), kind),
            None => !executor::excludes_some(state, kind),
        }
    }

    /// Answers a peer whose member may not fetch what it asks for.
    pub(super) fn refuse(&self, peer: &PeerRef, out: &mut Out) {
        let text = format!("refuses {peer:?} the ledger: its member lacks the permission");
        out.trace(Trace::said("CUP-7", text));
        send(Address::Peer(peer.clone()), wire::encode_blocks(&self.group(), &[]), out);
    }

    pub(super) fn serve_genesis(&self, peer: &PeerRef, out: &mut Out) {
        if let Some(chain) = self.ledger.chain() {
            let packet = wire::encode_genesis(&self.group(), &chain.documents);
            send(Address::Peer(peer.clone()), packet, out);
            self.send_head(peer, out);
        }
    }

    /// Answers a peer that asks for blocks. Its question also tells this node the peer's head.
    pub(super) fn serve_blocks<J: Journal<Error: Display>>(
        &mut self,
        journal: &J,
        peer: &PeerRef,
        by: Option<MemberPublicKey>,
        (from, max): (BlockId, u32),
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain() else { return };
        let theirs = BlockId(from.0.saturating_sub(1));
        self.sync.claim(peer, theirs, chain.head.id);
        let limit = (max as usize).min(MAX_FETCH_BLOCKS);
        let mut blocks: Vec<CertifiedBytes> = Vec::new();
        let mut bytes = 0;
        let mut id = BlockId(from.0.max(1));
        if self.ledger.is_durable(id) && !self.may_fetch(by) {
            self.refuse(peer, out);
            return;
        }
        while blocks.len() < limit && self.ledger.is_durable(id) {
            match (journal.block(id), journal.certificate(id)) {
                (Ok(Some(block)), Ok(Some(certificate))) => {
                    bytes += block.len() + certificate.len();
                    if !blocks.is_empty() && bytes > FETCH_BYTES {
                        break;
                    }
                    blocks.push((block, certificate));
                }
                (Err(error), _) | (_, Err(error)) => {
                    let text = format!("block {id} cannot be served: {error}");
                    out.trace(Trace::said("CUP-4", text));
                    break;
                }
                _ => break,
            }
            id = id.next();
        }
        if !blocks.is_empty() {
            let packet = wire::encode_blocks(&self.group(), &blocks);
            send(Address::Peer(peer.clone()), packet, out);
        }
        // BST-7: the peer may do with a state instead of the blocks that this node has removed.
        if blocks.is_empty() && id < self.ledger.first() && self.may_fetch(by) {
            self.serve_states(journal, peer, out);
        }
        // The peer learns from the head whether more blocks follow.
        if blocks.is_empty() || id <= chain.head.id {
            self.send_head(peer, out);
        }
    }

    /// Answers a node that asks for links between views.
    pub(super) fn serve_links<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        peer: &PeerRef,
        view: ViewNumber,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain() else { return };
        let links = self.view_links(journal, chain, view).map_while(Result::ok);
        let links = links.map(|link| Arc::<[u8]>::from(link.to_bytes()));
        let capacity = Capacity { items: MAX_FETCH_BLOCKS, bytes: FETCH_BYTES };
        if let Some(links) = capacity.split(links, |link| link.len()).next() {
            let packet = wire::encode_links(&self.group(), view, &links);
            send(Address::Peer(peer.clone()), packet, out);
        }
    }

    /// The stored states that other nodes can take over, oldest first.
    pub(crate) fn stored_states<J: Journal>(journal: &J) -> Result<Vec<Checkpoint>, J::Error> {
        let mut checkpoints = Vec::new();
        for (block, segments) in journal.checkpoints()? {
            let Some(bytes) = journal.block(block)? else { continue };
            let Ok(header) = Block::peek(&bytes) else { continue };
            checkpoints.push(Checkpoint { block, hash: header.hash(), segments });
        }
        Ok(checkpoints)
    }

    /// The stored states that a certified header proves, oldest first.
    pub(crate) fn certified_states<J: Journal>(
        journal: &J,
    ) -> Result<Vec<CertifiedCheckpoint>, J::Error> {
        let mut states = Vec::new();
        for (id, segments) in journal.checkpoints()? {
            if let Some((block, certificate)) = journal.block(id)?.zip(journal.certificate(id)?)
                && let (Ok(header), Ok(certificate)) =
                    (Block::peek(&block), Certificate::from_bytes(&certificate))
                && super::ledger::audit::proves_state(&header, &certificate)
            {
                states.push(CertifiedCheckpoint { header, certificate, segments });
            }
        }
        Ok(states)
    }

    fn serve_states<J: Journal>(&self, journal: &J, peer: &PeerRef, out: &mut Out) {
        let states = Self::certified_states(journal).unwrap_or_default();
        if !states.is_empty() {
            send(Address::Peer(peer.clone()), wire::encode_states(&self.group(), &states), out);
        }
    }

    /// Answers a node that asks which states this node has stored.
    pub(super) fn serve_offer<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        peer: &PeerRef,
        out: &mut Out,
    ) {
        self.serve_states(journal, peer, out);
        if let Ok(checkpoints) = Self::stored_states(journal)
            && let Some(packet) = self.ordering.sign_offer(checkpoints)
        {
            send(Address::Peer(peer.clone()), packet, out);
        }
    }

    /// Answers a node that asks for a segment of a stored state.
    pub(super) fn serve_segment<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        peer: &PeerRef,
        (block, index): (BlockId, u32),
        out: &mut Out,
    ) {
        match journal.segment(block, index as usize) {
            Ok(segment) => {
                let bytes = segment.unwrap_or_default();
                let packet = wire::encode_segment(&self.group(), block, index, &bytes);
                send(Address::Peer(peer.clone()), packet, out);
            }
            Err(error) => {
                let text = format!("segment {index} of state {block} cannot be served: {error}");
                out.trace(Trace::said("BST-3", text));
            }
        }
    }
}
