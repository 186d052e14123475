//! What a node keeps of the blocks that it has pruned or never fetched.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::{Record, Topic};
use quorate_consensus::image::Image;
use quorate_ledger::chain::view_chain::Link;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::{BlockId, ViewNumber};

/// First part of the key of a note of [`Topic::Group`] with a link between views. The number of the
/// view that the link makes follows.
const LINK_NOTE: &[u8] = b"link-";

/// Note of [`Topic::Group`] with the block whose state this node has begun with.
const BEGINS_NOTE: &[u8] = b"begins";

/// Note of [`Topic::Group`] with the first block that this node has not removed.
const FIRST_NOTE: &[u8] = b"first";

/// What this node knows of the ledger before the first block that it has stored.
#[derive(Clone, Debug, Default, Image)]
pub(super) struct LedgerPrefix {
    /// The node has begun with the state after this block. 0 if it has begun with the first block.
    pub(super) begins: BlockId,
    /// The first block that the node has. 0 if it has all.
    pub(super) first: BlockId,
    /// The links that make the views up to there, encoded.
    pub(super) links: BTreeMap<ViewNumber, Arc<[u8]>>,
}

impl LedgerPrefix {
    /// Takes in a note of [`Topic::Group`], if it is one of this module.
    pub(super) fn read(&mut self, key: &[u8], bytes: &Arc<[u8]>) {
        let id = || BlockId(bytes.first_chunk().map_or(0, |id| u64::from_be_bytes(*id)));
        match key {
            BEGINS_NOTE => self.begins = id(),
            FIRST_NOTE => self.first = id(),
            _ => {}
        }
        let number = key.strip_prefix(LINK_NOTE).and_then(|number| number.first_chunk());
        if let Some(number) = number {
            self.links.insert(ViewNumber(u64::from_be_bytes(*number)), Arc::clone(bytes));
        }
    }

    /// The link that makes this view, if the node has it in this form.
    pub(super) fn link(&self, view: ViewNumber) -> Option<Link> {
        self.links.get(&view).and_then(|link| Link::from_bytes(link).ok())
    }

    /// The notes that store all of this.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let note = |key: Vec<u8>, bytes| Record::Note { topic: Topic::Group, key, bytes };
        let ids = [(BEGINS_NOTE, self.begins), (FIRST_NOTE, self.first)];
        let ids = ids.map(|(key, id)| note(key.to_vec(), Arc::from(id.0.to_be_bytes())));
        let links = self.links.iter().map(move |(number, link)| {
            note([LINK_NOTE, &number.0.to_be_bytes()].concat(), Arc::clone(link))
        });
        ids.into_iter().chain(links)
    }
}
