//! A traitor's signing keys: its member key, and its view keys, which the simulator reads from a
//! copy of its disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::Message;
use quorate_crypto::member::MemberKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::GroupId;
use quorate_replica::blocks::wire::{self, Inbound, Packet, VerifyContext};

/// A traitor's position and key in one view.
#[derive(Clone)]
pub struct ViewCredentials {
    /// The view.
    pub view: Arc<View>,
    /// The traitor's position in it.
    pub me: NodeIndex,
    /// Its key of the view.
    pub key: ViewKey,
}

/// A traitor's keys in one group.
#[derive(Clone)]
pub struct TraitorKeys {
    /// The group.
    pub group: GroupId,
    /// Its member key.
    pub member: MemberKey,
    /// Its view keys, the latest last. Unlike a correct member, it keeps those of ended views.
    pub seats: Vec<ViewCredentials>,
}

impl TraitorKeys {
    /// A key set without view keys.
    #[must_use]
    pub const fn new(group: GroupId, member: MemberKey) -> Self {
        Self { group, member, seats: Vec::new() }
    }

    /// Takes the keys of these views out of a store's secrets.
    pub fn steal(&mut self, views: &[Arc<View>], secrets: &BTreeMap<String, Vec<u8>>) {
        for view in views {
            let known = self.seats.iter().any(|seat| seat.view.number == view.number);
            let secret = secrets.get(&format!("view-{}", view.number));
            let seed = secret.and_then(|bytes| bytes.first_chunk::<32>());
            if let (false, Some(seed), Some(me)) =
                (known, seed, view.index_of(&self.member.public()))
            {
                let key = ViewKey::from_seed(seed);
                self.seats.push(ViewCredentials { view: Arc::clone(view), me, key });
            }
        }
    }

    /// The position and key in the latest view.
    #[must_use]
    pub fn seat(&self) -> Option<&ViewCredentials> {
        self.seats.last()
    }

    /// Decodes and verifies a packet; `None` if it is invalid or of an unknown view.
    #[must_use]
    pub fn open<M: Message>(&self, packet: &Packet) -> Option<Inbound<M>> {
        let views = self.seats.iter().map(|seat| Arc::clone(&seat.view)).collect();
        let context = VerifyContext { group: self.group, views, known: None };
        wire::verify_held(packet, &context).ok()
    }

    /// Builds a frame that names `sender` and is signed by the traitor.
    #[must_use]
    pub fn frame(
        &self,
        seat: &ViewCredentials,
        sender: NodeIndex,
        payloads: &[(u8, Vec<u8>)],
    ) -> Packet {
        let payloads: Vec<&(u8, Vec<u8>)> = payloads.iter().collect();
        wire::encode_committee(&self.group, seat.view.number, sender, &seat.key, &payloads)
    }
}
