//! Where members are. Each member signs that itself, and a bounded table has the latest statements.
//!
//! A presence item states that member M of group G is at peer P, that the peer can be reached at
//! certain addresses, and when the member made the item. A newer item of the same member replaces
//! an older one. Unknown members never replace those to which this node has sent something.
//!
//! A peer that sends its own item adds the time of its clock. Members' clocks may be wrong, so a node accepts
//! an item from the future and treats it as made on arrival. Then the next item replaces it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libp2p::{Multiaddr, PeerId};
use prost::Message as _;
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_ledger::encoding::ids::GroupId;

use crate::Report;
pub use crate::limits::MAX_ITEM;
use crate::limits::{MAX_ADDRESS, MAX_ITEM_ADDRESSES, MAX_PRESENT_MEMBERS, MAX_WANTED};

#[derive(Clone, PartialEq, prost::Message)]
struct Wire {
    #[prost(bytes = "vec", tag = "1")]
    group: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    member: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    peer: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "4")]
    addresses: Vec<Vec<u8>>,
    #[prost(uint64, tag = "5")]
    time_ms: u64,
    #[prost(bytes = "vec", tag = "6")]
    signature: Vec<u8>,
    /// The sender's clock at the time of sending. It is not signed, so a node uses it only if the peer sends
    /// its own item, and only for [`crate::clocks`].
    #[prost(uint64, optional, tag = "7")]
    clock_ms: Option<u64>,
    /// The sender's [`Report`]. Like the clock, it counts only if the peer sends its own item.
    #[prost(message, optional, tag = "8")]
    report: Option<Report>,
    /// The sender's [proof of the key](quorate_ledger::governance::audience::key_proof). It counts only with its own item, too.
    #[prost(bytes = "vec", optional, tag = "9")]
    key_proof: Option<Vec<u8>>,
}

impl Wire {
    fn digest(&self) -> Digest {
        let hasher = Hasher::new("quorate.presence.v1")
            .field(&self.group)
            .field(&self.member)
            .field(&self.peer)
            .u64(self.time_ms)
            .u64(self.addresses.len() as u64);
        self.addresses.iter().fold(hasher, |hasher, address| hasher.field(address)).finish()
    }
}

/// Where a member is, after the signature has been checked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Presence {
    /// The group.
    pub group: GroupId,
    /// The member.
    pub member: MemberPublicKey,
    /// The peer that holds its key.
    pub peer: PeerId,
    /// The addresses on which that peer listens.
    pub addresses: Vec<Multiaddr>,
    /// When the member made the item, milliseconds since the Unix epoch; never later than the item's arrival.
    pub time_ms: u64,
    /// When the member made the item by its own clock. Distinguishes the items of one member.
    pub stamp_ms: u64,
    /// The signed item, to pass on to other nodes.
    pub raw: Arc<[u8]>,
}

/// An item with the present time of this node's clock. (Concatenated protobuf messages decode as one.)
pub fn with_clock(item: &[u8], now_ms: u64) -> Vec<u8> {
    let clock = Wire { clock_ms: Some(now_ms), ..Wire::default() };
    [item, &clock.encode_to_vec()].concat()
}

/// An item with this node's report and its proof of the key.
pub(super) fn with_report(item: &[u8], report: Option<Report>, proof: Option<[u8; 32]>) -> Vec<u8> {
    let key_proof = proof.map(Vec::from);
    [item, &Wire { report, key_proof, ..Wire::default() }.encode_to_vec()].concat()
}

/// What a peer adds to its own item.
pub(super) struct Additions {
    pub clock_ms: Option<u64>,
    pub report: Option<Report>,
    pub key_proof: Option<Vec<u8>>,
}

impl Additions {
    pub fn of(item: &[u8]) -> Self {
        let Wire { clock_ms, report, key_proof, .. } = Wire::decode(item).unwrap_or_default();
        Self { clock_ms, report, key_proof }
    }
}

impl Presence {
    /// Signs an item.
    pub fn sign(
        group: GroupId,
        key: &MemberKey,
        peer: PeerId,
        addresses: &[Multiaddr],
        time_ms: u64,
    ) -> Vec<u8> {
        let mut wire = Wire {
            group: group.0.as_bytes().to_vec(),
            member: key.public().as_bytes().to_vec(),
            peer: peer.to_bytes(),
            addresses: addresses.iter().take(MAX_ITEM_ADDRESSES).map(Multiaddr::to_vec).collect(),
            time_ms,
            signature: Vec::new(),
            clock_ms: None,
            report: None,
            key_proof: None,
        };
        wire.addresses.retain(|address| address.len() <= MAX_ADDRESS);
        wire.signature = key.sign(&wire.digest()).0.to_vec();
        wire.encode_to_vec()
    }

    /// Reads and checks an item; `None` for anything malformed or wrongly signed.
    pub fn open(bytes: &[u8], now_ms: u64) -> Option<Self> {
        if bytes.len() > MAX_ITEM {
            return None;
        }
        let wire = Wire::decode(bytes).ok()?;
        let fits = wire.addresses.len() <= MAX_ITEM_ADDRESSES
            && wire.addresses.iter().all(|a| a.len() <= MAX_ADDRESS);
        if !fits {
            return None;
        }
        let member = MemberPublicKey::from_bytes(&wire.member).ok()?;
        if !member.verify(&wire.digest(), &wire.signature) {
            return None;
        }
        // A member with a later release may have addresses that this one does not know.
        let addresses = wire.addresses.iter().filter_map(|a| Multiaddr::try_from(a.clone()).ok());
        let addresses = addresses.collect();
        Some(Self {
            group: GroupId(uuid::Uuid::from_slice(&wire.group).ok()?),
            member,
            peer: PeerId::from_bytes(&wire.peer).ok()?,
            addresses,
            time_ms: wire.time_ms.min(now_ms),
            stamp_ms: wire.time_ms,
            // Other nodes do not get the sender's clock, report and proof from this one.
            raw: Wire { clock_ms: None, report: None, key_proof: None, ..wire }
                .encode_to_vec()
                .into(),
        })
    }
}

/// The effect of an item on the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PresenceUpdate {
    /// The member was unknown or has moved.
    New,
    /// Nothing changed but the time.
    Refreshed,
    /// A newer item is known.
    Stale,
}

/// The members of one group.
#[derive(Debug, Default)]
pub struct PresenceTable {
    members: BTreeMap<MemberPublicKey, Presence>,
    wanted: BTreeSet<MemberPublicKey>,
}

impl PresenceTable {
    /// Adds an item.
    pub fn learn(&mut self, item: Presence) -> PresenceUpdate {
        match self.members.get_mut(&item.member) {
            Some(known) if known.stamp_ms == item.stamp_ms || known.time_ms > item.time_ms => {
                PresenceUpdate::Stale
            }
            Some(known) => {
                let moved = known.peer != item.peer || known.addresses != item.addresses;
                *known = item;
                if moved { PresenceUpdate::New } else { PresenceUpdate::Refreshed }
            }
            None => {
                if self.members.len() >= MAX_PRESENT_MEMBERS {
                    self.forget_oldest();
                }
                self.members.insert(item.member, item);
                PresenceUpdate::New
            }
        }
    }

    /// Where a member is. Also marks the member as one to which this node sends something.
    pub fn find(&mut self, member: &MemberPublicKey) -> Option<&Presence> {
        if self.wanted.len() < MAX_WANTED {
            self.wanted.insert(*member);
        }
        self.members.get(member)
    }

    /// Whether this node sends something to a member at this peer.
    pub fn wants(&self, peer: &PeerId) -> bool {
        self.wanted.iter().any(|m| self.members.get(m).is_some_and(|p| p.peer == *peer))
    }

    /// Where a member is. Unlike [`Self::find`], does not mark the member as wanted.
    pub fn get(&self, member: &MemberPublicKey) -> Option<&Presence> {
        self.members.get(member)
    }

    /// Members to which this node sends something, whether it knows where they are or not.
    pub fn wanted(&self) -> impl Iterator<Item = &MemberPublicKey> {
        self.wanted.iter()
    }

    /// Notes that this node has no more to send to these members.
    pub fn release(&mut self, members: &BTreeSet<MemberPublicKey>) {
        self.wanted.retain(|member| !members.contains(member));
    }

    /// Forgets the members at this peer.
    pub fn forget(&mut self, peer: &PeerId) {
        self.wanted.retain(|member| self.members.get(member).is_none_or(|item| item.peer != *peer));
        self.members.retain(|_, item| item.peer != *peer);
    }

    /// Forgets all members but these.
    pub fn retain(&mut self, keep: impl Fn(&MemberPublicKey) -> bool) {
        self.wanted.retain(&keep);
        self.members.retain(|member, _| keep(member));
    }

    /// All members known.
    pub fn iter(&self) -> impl Iterator<Item = &Presence> {
        self.members.values()
    }

    fn forget_oldest(&mut self) {
        let oldest = self
            .members
            .values()
            .filter(|item| !self.wanted.contains(&item.member))
            .min_by_key(|item| item.time_ms)
            .map(|item| item.member);
        if let Some(member) = oldest {
            self.members.remove(&member);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{MAX_PRESENT_MEMBERS, Presence, PresenceTable, PresenceUpdate};
    use libp2p::{Multiaddr, PeerId};
    use quorate_crypto::member::MemberKey;
    use quorate_ledger::encoding::ids::GroupId;
    use uuid::Uuid;

    fn key(n: u16) -> MemberKey {
        let mut bytes = [1; 32];
        bytes[..2].copy_from_slice(&n.to_be_bytes());
        MemberKey::from_bytes(&bytes).expect("a good number")
    }

    fn item(key: &MemberKey, time_ms: u64) -> Vec<u8> {
        let address: Multiaddr = "/ip4/127.0.0.1/tcp/7002".parse().expect("an address");
        let peer = PeerId::from_bytes(&[0, 3, 1, 2, 3]).expect("a peer id");
        Presence::sign(GroupId(Uuid::from_u128(1)), key, peer, &[address], time_ms)
    }

    #[test]
    fn an_item_is_bound_to_its_signer() {
        let bytes = item(&key(1), 1000);
        let open = Presence::open(&bytes, 1000).expect("good");
        assert_eq!(open.member, key(1).public());
        assert_eq!(open.addresses.len(), 1);
        for at in 0..bytes.len() {
            let mut altered = bytes.clone();
            altered[at] ^= 1;
            // The recovery byte of the signature is not checked by anybody.
            let same = Presence::open(&altered, 1000);
            assert!(same.is_none() || at == bytes.len() - 1, "byte {at}");
        }
        assert!(Presence::open(&[0xff; 100], 0).is_none());
    }

    #[test]
    fn an_address_of_a_later_release_does_not_spoil_the_item() {
        let mut wire =
            <super::Wire as prost::Message>::decode(&*item(&key(1), 1000)).expect("good");
        wire.addresses.insert(0, vec![0xff, 0xff, 0x03, 7]);
        wire.signature = key(1).sign(&wire.digest()).0.to_vec();
        let open = Presence::open(&prost::Message::encode_to_vec(&wire), 1000).expect("good");
        let good: Multiaddr = "/ip4/127.0.0.1/tcp/7002".parse().expect("an address");
        assert_eq!(open.addresses, [good]);
    }

    #[test]
    fn newer_replaces_older() {
        let mut table = PresenceTable::default();
        let open = |time| Presence::open(&item(&key(1), time), time).expect("good");
        assert_eq!(table.learn(open(5)), PresenceUpdate::New);
        assert_eq!(table.learn(open(5)), PresenceUpdate::Stale);
        assert_eq!(table.learn(open(4)), PresenceUpdate::Stale);
        assert_eq!(table.learn(open(6)), PresenceUpdate::Refreshed);
    }

    #[test]
    fn a_member_whose_clock_was_ahead_is_heard_again_when_it_is_set() {
        let day = 24 * 3_600_000;
        let mut table = PresenceTable::default();
        let open = |time, now| Presence::open(&item(&key(1), time), now).expect("good");
        assert_eq!(table.learn(open(day + 100, 100)), PresenceUpdate::New);
        assert_eq!(table.learn(open(day + 100, 200)), PresenceUpdate::Stale, "the same item again");
        assert_eq!(table.learn(open(300, 300)), PresenceUpdate::Refreshed);
        assert_eq!(table.learn(open(200, 400)), PresenceUpdate::Stale);
    }

    #[test]
    fn an_item_with_the_peers_clock_is_the_same_item() {
        let plain = item(&key(1), 1000);
        let told = super::with_clock(&plain, 5000);
        assert!(told.len() <= super::MAX_ITEM);
        assert_eq!(Presence::open(&told, 9000), Presence::open(&plain, 9000));
        let wire = <super::Wire as prost::Message>::decode(&*told).expect("a message");
        assert_eq!(wire.clock_ms, Some(5000));
    }

    #[test]
    fn the_largest_report_fits_beside_an_item_and_is_not_passed_on() {
        use crate::limits::{MAX_ADDRESS, MAX_ITEM_ADDRESSES, MAX_REPORTED_CHAINS};
        let title = "t".repeat(quorate_ledger::parallel::MAX_TITLE);
        let link = crate::ReportedLink { voter: u64::MAX, relay: Some(u64::MAX), failure: None };
        let place = crate::peer_of(&key(1)).expect("a key").to_bytes();
        let hearing = crate::Hearing {
            links: vec![link; crate::limits::MAX_REPORTED_VOTERS],
            places: vec![place; crate::limits::MAX_RELAYS],
            relaying_off: true,
        };
        let report = super::Report {
            hearing: Some(hearing),
            obstacle: u32::MAX,
            head: u64::MAX,
            first: u64::MAX,
            lacks_ids: true,
            low_on_space: true,
            obstacle_is_forecast: true,
            view: Some(u64::MAX),
            node_id: "n".repeat(64),
            failing_chains: vec![title; MAX_REPORTED_CHAINS],
        };
        let plain = item(&key(1), 1000);
        let timed = super::with_clock(&plain, 5000);
        let told = super::with_report(&timed, Some(report.clone()), Some([1; 32]));
        assert!(told.len() + MAX_ITEM_ADDRESSES * (MAX_ADDRESS + 3) <= super::MAX_ITEM);
        assert_eq!(super::Additions::of(&told).report, Some(report));
        assert_eq!(*Presence::open(&told, 9000).expect("good").raw, *plain);
    }

    #[test]
    fn strangers_cannot_push_out_who_is_addressed() {
        let mut table = PresenceTable::default();
        let open = |n, time| Presence::open(&item(&key(n), time), time).expect("good");
        table.learn(open(0, 1));
        assert!(table.find(&key(0).public()).is_some());
        for n in 1..=(MAX_PRESENT_MEMBERS as u16 + 10) {
            table.learn(open(n, 100 + u64::from(n)));
        }
        assert_eq!(table.iter().count(), MAX_PRESENT_MEMBERS);
        assert!(table.find(&key(0).public()).is_some());
        assert!(table.find(&key(1).public()).is_none());
    }
}
