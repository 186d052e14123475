//! The summary of a view: what a verifier of format 5 needs of it, and what headers and anchors name.

use std::cell::RefCell;

use quorate_crypto::hash::{Digest, Hasher};

use crate::chain::header::BlockHeader;
use crate::chain::view::{MAX_COMMITTEE, Producer, Protocol, View, begins_after};
use crate::encoding::codec::{Canonical, CodecError, Reader, VERSION_WITH_HISTORY, Writer};
use crate::encoding::ids::{BlockId, GroupId, ViewNumber};

/// The part of a view of format 5 that a verifier needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Summary {
    /// The group.
    pub group: GroupId,
    /// The view's number.
    pub number: ViewNumber,
    /// How it orders.
    pub protocol: Protocol,
    /// The committee, in order.
    pub producers: Vec<Producer>,
    /// The block that its first block follows.
    pub parent: (BlockId, Digest),
    /// [`View::announcement`], which covers the rest.
    pub details: Digest,
}

thread_local! {
    /// The view that this thread has summarised last, with its announcement.
    static LAST_VIEW: RefCell<Option<(View, Digest)>> = const { RefCell::new(None) };
}

/// [`View::announcement`]. Each proof and each signed head needs that of the same view, and a comparison costs much less
/// than the hash.
fn details_of(view: &View) -> Digest {
    LAST_VIEW.with_borrow_mut(|last| {
        last.take_if(|(known, _)| *known != *view);
        last.get_or_insert_with(|| (view.clone(), view.announcement())).1
    })
}

impl Summary {
    /// The summary of a view.
    #[must_use]
    pub fn of(view: &View) -> Self {
        Self {
            group: view.group,
            number: view.number,
            protocol: view.protocol,
            producers: view.producers.clone(),
            parent: view.parent,
            details: details_of(view),
        }
    }

    /// The view digest, which anchors, charters and signed heads name.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Hasher::new("quorate.view.v5").field(&self.to_bare_bytes()).finish()
    }

    /// What a header of format 5 that makes this view says of it: the digest without the parent, which is that very
    /// block.
    #[must_use]
    pub fn announcement(&self) -> Digest {
        Self { parent: (BlockId(0), Digest::default()), ..self.clone() }.digest()
    }

    /// Whether a header has format 5, names this view, and lies after the view's parent. It checks no signature.
    #[must_use]
    pub fn has_made(&self, header: &BlockHeader) -> bool {
        header.commitments().is_some()
            && header.is_well_formed()
            && (header.group, header.view) == (self.group, self.number)
            && begins_after(self.parent, header)
    }
}

impl Canonical for Summary {
    const MAX_BYTES: usize = 1 + 101 + 65 * MAX_COMMITTEE;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        VERSION_WITH_HISTORY
    }

    fn write(&self, writer: &mut Writer) {
        self.group.write(writer);
        self.number.write(writer);
        self.protocol.write(writer);
        writer.list(&self.producers, |writer, producer| producer.write(writer));
        self.parent.0.write(writer);
        self.parent.1.write(writer);
        self.details.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            group: GroupId::read(reader)?,
            number: ViewNumber::read(reader)?,
            protocol: Protocol::read(reader)?,
            producers: reader.list("producers", MAX_COMMITTEE, Producer::read)?,
            parent: (BlockId::read(reader)?, Digest::read(reader)?),
            details: Digest::read(reader)?,
        })
    }
}

impl BlockHeader {
    /// Whether it says that its block makes the view `next`, or no view. Formats 1 and 2 say nothing, so any fits.
    #[must_use]
    pub fn announces(&self, next: Option<&View>) -> bool {
        let announcement = |view: &View| match self.format().proves_history() {
            true => Summary::of(view).announcement(),
            false => view.announcement(),
        };
        !self.format().announces_views() || self.next_view() == next.map(announcement)
    }
}
