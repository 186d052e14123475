//! The address book: the last known addresses of other nodes, kept in the data directory as `peers.json`.
//!
//! Without it a node that restarts knows only its bootstrap nodes. It holds the signed presence items of the
//! groups' members, and addresses that worked: of members, of bootstrap nodes that answered, and of peers
//! that the operator added. It only makes connecting faster, so the node puts a damaged file aside and begins
//! a new one.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use atomic_write_file::AtomicWriteFile;
use atomic_write_file::unix::OpenOptionsExt as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use libp2p::{Multiaddr, PeerId};
use quorate_ledger::encoding::ids::GroupId;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::known;
pub use crate::limits::MAX_ITEMS;
use crate::limits::{MAX_BOOK_ADDRESSES, MAX_BOOK_FILE, MAX_BOOK_PEERS};

/// Version of the file. A file of a later version is renamed like a damaged one.
const VERSION: u64 = 1;

/// Why a peer is in the book.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PeerKind {
    /// It was in a group of this node.
    Member,
    /// It is a bootstrap node, and answered.
    Bootstrap,
    /// The operator added it: it stays until it is removed.
    Added,
}

impl PeerKind {
    /// Its name in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Bootstrap => "bootstrap",
            Self::Added => "added",
        }
    }
}

/// A peer in the book.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerEntry {
    /// Why it is in the book.
    pub kind: PeerKind,
    /// Addresses that worked or were given, the latest first.
    pub addresses: Vec<Multiaddr>,
    /// When it was last connected, milliseconds since the Unix epoch; 0 if never.
    pub last_seen: u64,
}

#[derive(Serialize, Deserialize)]
struct StoredPeer {
    peer: String,
    kind: PeerKind,
    #[serde(deserialize_with = "known::addresses")]
    addresses: Vec<Multiaddr>,
    #[serde(default)]
    last_seen: u64,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u64,
    #[serde(default)]
    peers: Vec<Value>,
    /// The presence items of each group, in base64.
    #[serde(default)]
    members: BTreeMap<String, Vec<String>>,
}

/// The book in memory.
#[derive(Debug, Default)]
pub struct Book {
    path: Option<PathBuf>,
    peers: BTreeMap<PeerId, PeerEntry>,
    /// Items of groups that are not open yet.
    items: BTreeMap<GroupId, Vec<Vec<u8>>>,
    /// Whether the book has changes that are not in the file yet.
    pub changed: bool,
}

impl Book {
    /// Opens the book at a path. Never fails: a file that cannot be read is put aside, and logged.
    pub fn open(path: PathBuf) -> Self {
        let mut book = Self::default();
        match read(&path) {
            Ok(None) => {}
            Ok(Some(stored)) => book.take(stored),
            Err(error) => {
                let aside = path.with_extension("json.damaged");
                let moved = fs::rename(&path, &aside);
                tracing::warn!(
                    path = %path.display(),
                    %error,
                    aside = moved.is_ok(),
                    "the address book cannot be read: starting a new one; the node finds its peers through bootstrap \
                     nodes and seeds"
                );
            }
        }
        book.path = Some(path);
        book
    }

    fn take(&mut self, stored: Stored) {
        let mut spoilt = 0;
        for value in stored.peers {
            let peer: Option<StoredPeer> = serde_json::from_value(value).ok();
            match peer.and_then(|stored| Some((stored.peer.parse().ok()?, stored))) {
                Some((peer, StoredPeer { kind, addresses, last_seen, .. })) => {
                    self.peers.insert(peer, PeerEntry { kind, addresses, last_seen });
                }
                None => spoilt += 1,
            }
        }
        for (group, items) in stored.members {
            let decoded = items.iter().take(MAX_ITEMS).filter_map(|i| STANDARD.decode(i).ok());
            match group.parse() {
                Ok(group) => drop(self.items.insert(group, decoded.collect())),
                Err(_) => spoilt += 1,
            }
        }
        if spoilt > 0 {
            tracing::warn!(spoilt, "entries of the address book cannot be read and are left out");
        }
    }

    /// All peers.
    pub fn peers(&self) -> impl Iterator<Item = (&PeerId, &PeerEntry)> {
        self.peers.iter()
    }

    /// A peer.
    pub fn get(&self, peer: &PeerId) -> Option<&PeerEntry> {
        self.peers.get(peer)
    }

    /// Records that a peer is connected, and its address if this node dialed it.
    pub fn met(&mut self, peer: PeerId, address: Option<&Multiaddr>, kind: PeerKind, now_ms: u64) {
        let new = !self.peers.contains_key(&peer);
        if new {
            self.make_room();
        }
        let entry = self.peers.entry(peer).or_insert(PeerEntry {
            kind,
            addresses: Vec::new(),
            last_seen: 0,
        });
        let before = (entry.kind, entry.addresses.first().cloned());
        entry.kind = entry.kind.max(kind);
        entry.last_seen = now_ms;
        if let Some(address) = address {
            entry.addresses.retain(|known| known != address);
            entry.addresses.insert(0, address.clone());
            entry.addresses.truncate(MAX_BOOK_ADDRESSES);
        }
        self.changed |= new || before != (entry.kind, entry.addresses.first().cloned());
    }

    /// Records that a connected peer has disconnected.
    pub fn left(&mut self, peer: &PeerId, now_ms: u64) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.last_seen = now_ms;
            self.changed = true;
        }
    }

    /// The operator adds a peer, or one more address of it.
    pub fn add(&mut self, peer: PeerId, address: Multiaddr) {
        let last_seen = self.peers.get(&peer).map_or(0, |entry| entry.last_seen);
        self.met(peer, Some(&address), PeerKind::Added, last_seen);
    }

    /// Forgets a peer; false if it was not there.
    pub fn remove(&mut self, peer: &PeerId) -> bool {
        let known = self.peers.remove(peer).is_some();
        self.changed |= known;
        known
    }

    /// The stored presence items of a group, for the group that opens now.
    pub fn items(&mut self, group: GroupId) -> Vec<Vec<u8>> {
        self.items.remove(&group).unwrap_or_default()
    }

    /// The new content of the file, and its path; `None` if the book has no file. `open` has the items of the
    /// open groups.
    pub fn encode(&mut self, open: BTreeMap<GroupId, Vec<Vec<u8>>>) -> Option<(PathBuf, Vec<u8>)> {
        let path = self.path.clone()?;
        self.changed = false;
        let peers = self.peers.iter().map(|(peer, entry)| {
            let stored = StoredPeer {
                peer: peer.to_string(),
                kind: entry.kind,
                addresses: entry.addresses.clone(),
                last_seen: entry.last_seen,
            };
            serde_json::to_value(stored).expect("a peer is JSON")
        });
        // `self.items` still has the items of groups that are not open yet.
        let open = open.iter().filter(|(_, items)| !items.is_empty());
        let members = self.items.iter().chain(open).map(|(group, items)| {
            (group.to_string(), items.iter().map(|item| STANDARD.encode(item)).collect())
        });
        let stored =
            Stored { version: VERSION, peers: peers.collect(), members: members.collect() };
        Some((path, serde_json::to_vec_pretty(&stored).expect("the book is JSON")))
    }

    fn make_room(&mut self) {
        if self.peers.len() < MAX_BOOK_PEERS {
            return;
        }
        let oldest = self.peers.iter().min_by_key(|(_, entry)| (entry.kind, entry.last_seen));
        if let Some(peer) = oldest.map(|(peer, _)| *peer) {
            self.peers.remove(&peer);
        }
    }
}

fn read(path: &Path) -> io::Result<Option<Stored>> {
    let size = match fs::metadata(path) {
        Ok(metadata) => metadata.len(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    if size > MAX_BOOK_FILE {
        return Err(io::Error::other(format!("it is too large: {size} bytes")));
    }
    let bytes = fs::read(path)?;
    // Some editors begin a file with a byte-order mark.
    let text = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes);
    let stored: Stored = serde_json::from_slice(text)?;
    if stored.version != VERSION {
        return Err(io::Error::other(format!("version {} is not known", stored.version)));
    }
    Ok(Some(stored))
}

/// Writes a file completely or not at all. Only the node's user may read it.
///
/// # Errors
/// An error of the disk.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = AtomicWriteFile::options().preserve_mode(false).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.commit()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use libp2p::{Multiaddr, PeerId};
    use quorate_ledger::encoding::ids::GroupId;

    use super::{Book, MAX_BOOK_PEERS, PeerKind, write};

    fn address(port: u16) -> Multiaddr {
        format!("/ip4/10.0.0.1/tcp/{port}").parse().expect("an address")
    }

    #[test]
    fn the_book_comes_back_from_its_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("peers.json");
        let mut book = Book::open(path.clone());
        assert!(!book.changed && book.peers().next().is_none());
        let (member, added) = (PeerId::random(), PeerId::random());
        book.met(member, Some(&address(1)), PeerKind::Member, 5);
        book.met(member, Some(&address(2)), PeerKind::Member, 6);
        book.met(member, Some(&address(1)), PeerKind::Member, 7);
        book.add(added, address(3));
        assert!(book.changed);
        let group = GroupId(uuid::Uuid::from_u128(7));
        let items = vec![vec![1, 2], vec![3]];
        let open = BTreeMap::from([(group, items.clone())]);
        let (place, bytes) = book.encode(open).expect("it has a file");
        write(&place, &bytes).expect("written");
        let mut marked = b"\xef\xbb\xbf".to_vec();
        marked.extend(bytes);
        fs::write(&path, marked).expect("as an editor saves it");

        let mut again = Book::open(path.clone());
        assert_eq!(again.get(&member), book.get(&member));
        assert_eq!(again.get(&member).expect("known").addresses, [address(1), address(2)]);
        assert_eq!(again.get(&added).expect("known").kind, PeerKind::Added);
        // A group that is not open yet keeps its items.
        let (place, bytes) = again.encode(BTreeMap::new()).expect("it has a file");
        write(&place, &bytes).expect("written");
        assert_eq!(Book::open(path).items(group), items);
        assert!(again.remove(&added) && !again.remove(&added));
    }

    #[test]
    fn a_damaged_book_is_put_aside_and_a_damaged_entry_left_out() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("peers.json");
        for spoilt in ["", "{", "[]", "{\"version\":2}", "\0\0\0\0"] {
            fs::write(&path, spoilt).expect("written");
            assert!(Book::open(path.clone()).peers().next().is_none());
            assert!(!path.exists(), "{spoilt:?} is out of the way");
            let aside = fs::read_to_string(dir.path().join("peers.json.damaged"));
            assert_eq!(aside.expect("it is kept"), spoilt);
        }
        let peer = PeerId::random();
        let good = format!(
            "{{\"peer\":\"{peer}\",\"kind\":\"member\",\"addresses\":[\"/carrier-pigeon/7\",\"{}\"]}}",
            address(1)
        );
        let text = format!(
            "{{\"version\":1,\"peers\":[{{\"peer\":1}},{good}],\"members\":{{\"x\":[\"%\"]}}}}"
        );
        fs::write(&path, text).expect("written");
        let book = Book::open(path);
        // An address that only a later release knows is left out as well.
        assert_eq!(book.get(&peer).expect("it is there").addresses, [address(1)]);
    }

    #[test]
    fn what_the_operator_added_is_never_pushed_out() {
        let mut book = Book::default();
        let added = PeerId::random();
        book.add(added, address(1));
        for n in 0..2 * MAX_BOOK_PEERS {
            book.met(PeerId::random(), None, PeerKind::Member, n as u64 + 1);
        }
        assert_eq!(book.peers().count(), MAX_BOOK_PEERS);
        assert!(book.get(&added).is_some());
    }
}
