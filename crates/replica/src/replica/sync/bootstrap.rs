//! Begins to follow a group with the state after a late block, instead of executing all blocks.
//!
//! | line | rule |
//! |---|---|
//! | BST-1 | The node asks its peers for the links between the views of the group, and checks each link with the keys of the view before it. |
//! | BST-2 | The node asks the producers of the last view which states they have stored. A producer signs its answer with its key of that view. A state counts when `f + 1` producers name the same hashes, because one of them is correct. |
//! | BST-3 | The node collects the segments of the latest such state from these producers, and checks each alone ([`crate::download`]). It asks a producer that sends a wrong segment for no more. |
//! | BST-4 | The node fetches the last block in the state with its certificate, and stores block, state and links in one step. From there on it follows the ledger like any other member. |
//! | BST-5 | If the producers have stored no state, the node begins with the first block. If they do not answer, it also tries that for a while, and then asks for a state again. |
//! | BST-6 | Such a node does not know which trxs are in the blocks before. So it cannot tell whether a trx is new, and does not become a producer. |

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Time;
use quorate_consensus::trace::Trace;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::checkpoint::Checkpoint;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::ids::{BlockId, GroupId, ViewNumber};
use quorate_ledger::state::{State, StateTree};
use quorate_ledger::view::{Link, View};

use crate::api::{Address, Notice, Output, PeerRef};
use crate::download::{Download, Received};
use crate::executor;
use crate::limits::{OFFER_MS, OFFER_PATIENCE_MS};
use crate::replica::ledger::Downloaded;
use crate::replica::{Out, earliest, send};
use crate::wire::{self, InboundBlock, Offer};

/// A state that enough producers have named, while it arrives.
struct TargetState {
    checkpoint: Checkpoint,
    download: Download,
    block: Option<(Arc<Block>, Certificate)>,
    /// If nothing arrives until then, the producers may have replaced the state by a later one.
    until: Time,
}

impl TargetState {
    fn is_lost(&self, now: Time) -> bool {
        !self.download.has_sources() || now >= self.until
    }
}

/// A downloaded state does not decode or has other views. `f + 1` producers have named it, so this
/// cannot happen while at most `f` of them are faulty.
pub(super) struct Unreadable;

/// How far this node is in taking over a state.
pub(in crate::replica) struct Bootstrap {
    /// The views that are proved, from the genesis view on.
    views: Vec<Arc<View>>,
    links: BTreeMap<ViewNumber, Arc<[u8]>>,
    /// What producers of the last view have said, and through which peers.
    offers: BTreeMap<NodeIndex, (PeerRef, Vec<Checkpoint>)>,
    target: Option<TargetState>,
    ask_at: Time,
    give_up_at: Time,
}

impl Bootstrap {
    pub(super) fn new(now: Time, genesis: Arc<View>) -> Self {
        Self {
            views: vec![genesis],
            links: BTreeMap::new(),
            offers: BTreeMap::new(),
            target: None,
            ask_at: now,
            give_up_at: now.after(OFFER_PATIENCE_MS),
        }
    }

    fn view(&self) -> &Arc<View> {
        self.views.last().expect("there is the genesis view")
    }

    pub(super) fn wake(&self) -> Option<Time> {
        let download = self.target.as_ref().and_then(|target| target.download.wake());
        earliest([Some(self.ask_at), download])
    }

    /// BST-2: the latest state that enough producers have named, with those who have.
    fn choose(&self, now: Time) -> Option<TargetState> {
        let needed = Committee::new(self.view().producers.len()).one_correct();
        let mut named: BTreeMap<&Checkpoint, Vec<&PeerRef>> = BTreeMap::new();
        for (peer, checkpoints) in self.offers.values() {
            for checkpoint in checkpoints {
                named.entry(checkpoint).or_default().push(peer);
            }
        }
        let (checkpoint, peers) = named.into_iter().rfind(|(_, peers)| peers.len() >= needed)?;
        let download = Download::new(checkpoint.segments.clone(), peers.into_iter().cloned());
        let until = now.after(OFFER_PATIENCE_MS);
        Some(TargetState { checkpoint: checkpoint.clone(), download, block: None, until })
    }

    /// BST-5: whether a correct producer says that it has stored no state.
    pub(super) fn is_in_vain(&self) -> bool {
        let committee = Committee::new(self.view().producers.len());
        let empty = self.offers.values().filter(|(_, checkpoints)| checkpoints.is_empty()).count();
        self.target.is_none() && empty >= committee.one_correct()
    }

    /// BST-5: whether the producers have not agreed on a state in time.
    pub(super) fn is_late(&self, now: Time) -> bool {
        self.target.is_none() && now >= self.give_up_at
    }

    /// Asks for whatever is missing.
    pub(super) fn ask(&mut self, now: Time, group: GroupId, out: &mut Out) {
        if self.target.as_ref().is_some_and(|target| target.is_lost(now)) {
            self.target = None;
            self.offers.clear();
            (self.ask_at, self.give_up_at) = (now, now.after(OFFER_PATIENCE_MS));
        }
        if self.target.is_none() {
            self.target = self.choose(now);
        }
        let mut packets = Vec::new();
        if self.ask_at <= now {
            self.ask_at = now.after(OFFER_MS);
            match &self.target {
                None => {
                    let view = self.view();
                    packets
                        .push((Address::Somebody, wire::encode_fetch_links(&group, view.number)));
                    for producer in &view.producers {
                        let packet = wire::encode_fetch_offer(&group);
                        packets.push((Address::Member(producer.member), packet));
                    }
                }
                Some(target) if target.block.is_none() => {
                    let packet = wire::encode_fetch_blocks(&group, target.checkpoint.block, 1);
                    let sources = target.download.sources();
                    packets
                        .extend(sources.map(|peer| (Address::Peer(peer.clone()), packet.clone())));
                }
                Some(_) => {}
            }
        }
        if let Some(target) = &mut self.target {
            let block = target.checkpoint.block;
            for (peer, index) in target.download.questions(now) {
                let index = u32::try_from(index).unwrap_or(u32::MAX);
                let packet = wire::encode_fetch_segment(&group, block, index);
                packets.push((Address::Peer(peer), packet));
            }
        }
        for (to, packet) in packets {
            send(to, packet, out);
        }
    }

    /// BST-1: checks links between views.
    pub(in crate::replica) fn links<G: KeyGeneration>(
        &mut self,
        now: Time,
        descriptor: &GroupDescriptor,
        first: ViewNumber,
        links: &[Arc<[u8]>],
        out: &mut Out,
    ) {
        let (owner, cipher) = (&descriptor.owner, &descriptor.cipher_key);
        let known = self.views.len();
        if first != self.view().number {
            return;
        }
        for bytes in links {
            let link = Link::from_bytes(bytes).map_err(|error| error.to_string());
            let next = link.and_then(|link| {
                let next = link.verify::<G>(self.view(), owner, cipher);
                next.map_err(|error| error.to_string())
            });
            match next {
                Ok(view) => {
                    self.links.insert(view.number, Arc::clone(bytes));
                    self.views.push(Arc::new(view));
                }
                Err(error) => {
                    out.trace(Trace::said("BST-1", format!("a link of a peer is wrong: {error}")));
                    break;
                }
            }
        }
        if self.views.len() > known {
            self.offers.clear();
            self.ask_at = now;
            let recent = self.views[self.views.len().saturating_sub(2)..].to_vec();
            out.output(Output::Notice(Notice::Views(recent)));
        }
    }

    /// BST-2: notes what a producer has stored.
    pub(in crate::replica) fn offered(&mut self, peer: &PeerRef, offer: Offer) {
        if offer.view == self.view().number && self.target.is_none() {
            self.offers.insert(offer.sender, (peer.clone(), offer.checkpoints));
        }
    }

    /// BST-3: takes a segment.
    pub(in crate::replica) fn segment(
        &mut self,
        now: Time,
        peer: &PeerRef,
        (block, index): (BlockId, u32),
        bytes: &Arc<[u8]>,
        out: &mut Out,
    ) {
        let target = self.target.as_mut();
        let Some(target) = target.filter(|target| target.checkpoint.block == block) else { return };
        let received = target.download.receive(peer, index as usize, bytes);
        if received == Received::Taken {
            target.until = now.after(OFFER_PATIENCE_MS);
        }
        if received == Received::Wrong {
            let group = self.view().group;
            let peer = hex::encode(&peer.0);
            tracing::warn!(%group, peer, "a producer has sent a wrong part of the state it offers");
            let text = format!("segment {index} of a peer is wrong: it is asked for no more");
            out.trace(Trace::said("BST-3", text));
        }
    }

    /// BST-4: takes the last block in the state, if it is among these.
    pub(in crate::replica) fn checkpoint_block(&mut self, blocks: &[InboundBlock]) {
        let Some(target) = &mut self.target else { return };
        for inbound in blocks {
            let (block, certificate) = inbound.bytes();
            let (Ok(block), Ok(certificate)) =
                (Block::from_bytes(block), Certificate::from_bytes(certificate))
            else {
                continue;
            };
            let view = self.views.iter().find(|view| view.number == block.header.view);
            let is_certified =
                view.is_some_and(|view| certificate.certifies(&block.header, view).is_ok());
            let Checkpoint { block: id, hash, .. } = target.checkpoint;
            if is_certified && block.header.id == id && block.hash() == hash {
                target.block = Some((Arc::new(block), certificate));
            }
        }
    }

    /// BST-4: the state with its block and views, once all have arrived.
    pub(super) fn finished(&self) -> Option<Result<Downloaded, Unreadable>> {
        let target = self.target.as_ref()?;
        let (block, certificate) = target.block.as_ref()?;
        let bytes = target.download.whole()?;
        let views: Vec<_> =
            self.views.iter().filter(|view| view.parent.0 <= block.header.id).cloned().collect();
        let mut links = self.links.clone();
        links.retain(|number, _| views.iter().any(|view| view.number == *number));
        let state = State::from_bytes(&bytes).ok();
        let state = state.filter(|state| executor::views(state).count() == views.len());
        let state =
            state.and_then(|state| Some((StateTree::checked(&state, &block.header).ok()?, state)));
        let (block, certificate, bytes) = (Arc::clone(block), certificate.clone(), bytes.len());
        Some(
            state
                .map(|(tree, state)| Downloaded {
                    state,
                    tree,
                    bytes,
                    block,
                    certificate,
                    views,
                    links,
                })
                .ok_or(Unreadable),
        )
    }
}

#[cfg(test)]
mod tests {
    use quorate_crypto::hash::Digest;
    use quorate_ledger::checkpoint::Segments;

    use super::*;

    #[test]
    fn a_state_that_no_longer_arrives_is_given_up() {
        let (segments, hash) = (Segments::of(b"a state"), Digest::default());
        let peer = PeerRef(Arc::from([1]));
        let download = Download::new(segments.clone(), [peer.clone()]);
        let checkpoint = Checkpoint { block: BlockId(9), hash, segments };
        let mut target = TargetState { checkpoint, download, block: None, until: Time(100) };
        assert!(!target.is_lost(Time(99)) && target.is_lost(Time(100)));
        target.download.drop_source(&peer);
        assert!(target.is_lost(Time(0)));
    }
}
