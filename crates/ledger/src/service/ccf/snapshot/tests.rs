use proptest::prelude::*;

use super::super::test_support::{Service, puts};
use super::super::{Flags, LedgerSecret, Transaction};
use super::*;

const AT: u64 = 1_700_000_000_000;

fn service() -> Service {
    let mut service = Service::found(1, AT);
    service.append(puts(&[("public:m", "k", "v"), ("private", "key", "a secret")]));
    service.append(puts(&[("private", "another", "12345678"), ("private", "", "")]));
    service.sign(Flags::ENDS_CHUNK);
    service
}

fn encode(snapshot: &Snapshot, secret: &LedgerSecret) -> Vec<u8> {
    let blob = snapshot.encode(secret).unwrap();
    blob.read(0..blob.size()).unwrap()
}

fn decode(bytes: &[u8], secret: &LedgerSecret) -> Result<Snapshot, SnapshotError> {
    Snapshot::decode(&bytes.to_vec(), secret, State::new())
}

#[test]
fn a_snapshot_of_many_pieces_is_read_back_whole_or_without_the_maps_of_users() {
    let mut service = service();
    let small = Snapshot::decode_builtin(&encode(&service.snapshot(), &service.secret), None);
    for (key, map) in (0..14).zip(["public:a", "z"].iter().cycle()) {
        service.append(puts(&[(map, &key.to_string(), &"v".repeat(300_001))]));
    }
    service.sign(Flags::ENDS_CHUNK);
    let (snapshot, secret) = (service.snapshot(), &service.secret);
    let mut bytes = encode(&snapshot, secret);
    assert!(bytes.len() > 4 * PIECE && decode(&bytes, secret) == Ok(snapshot.clone()));
    for secret in [None, Some(secret)] {
        let builtin = Snapshot::decode_builtin(&bytes, secret).unwrap();
        assert!(builtin.state.maps().eq(small.as_ref().unwrap().state.maps()));
        assert_eq!(builtin.tree(), snapshot.tree());
    }
    bytes[4 * PIECE] ^= 1;
    assert_eq!(Snapshot::decode_builtin(&bytes, Some(secret)), Err(EntryError::Sealed.into()));
}

#[test]
fn a_snapshot_is_read_back() {
    let service = service();
    let snapshot = service.snapshot();
    let bytes = encode(&snapshot, &service.secret);
    assert_eq!(decode(&bytes, &service.secret).unwrap(), snapshot);
    assert_eq!(encode(&snapshot, &service.secret), bytes, "the same on every node");
    assert!(!bytes.windows(6).any(|window| window == b"secret"));
    assert_eq!(snapshot.tree().unwrap().root(), service.tree.root());
    let transaction = Transaction::decode(&bytes, &service.secret);
    assert_eq!(transaction, Err(EntryError::Invalid("transaction id")), "it is no transaction");
    assert_eq!(bytes[HEAD], 1);
    assert_eq!(snapshot.views, [1, 1]);
}

#[test]
fn a_file_proves_its_snapshot() {
    let mut service = service();
    let snapshot = service.snapshot();
    let (name, file) = service.prove(&snapshot);
    assert_eq!((name.seqno, name.evidence), (snapshot.id.seqno, snapshot.id.seqno + 1));
    let proven = verify(&file, service.certificate()).unwrap();
    let bytes = &encode(&snapshot, &service.secret);
    assert_eq!(decode(&file, &service.secret).unwrap(), snapshot);
    assert_eq!(proven.id, Some(TxId::new(2, name.evidence)));
    for at in (0..file.len()).step_by(3) {
        let mut bad = file.clone();
        bad[at] ^= 1 << (at % 8);
        assert!(verify(&bad, service.certificate()).is_err(), "byte {at}");
    }
    let other = service.covering(4).receipt(service.entry(4), &service.secret).unwrap();
    let swapped = [bytes.clone(), other.to_json()].concat();
    let held = verify(&swapped, service.certificate());
    assert_eq!(held, Err(SnapshotError::OtherSnapshot));
    assert!(verify(bytes, service.certificate()).is_err(), "not yet proven");
    assert_eq!(receipt(bytes), Ok(Vec::new()));
}

#[test]
fn snapshots_that_are_none_are_refused() {
    let service = service();
    let good = encode(&service.snapshot(), &service.secret);
    for end in (0..good.len()).step_by(7) {
        assert!(decode(&good[..end], &service.secret).is_err());
    }
    let longer = [&good[..], &[0; MAX_RECEIPT + 1]].concat();
    assert_eq!(receipt(&longer), Err(EntryError::Trailing(MAX_RECEIPT + 1).into()));
    let other = LedgerSecret::new(quorate_crypto::cipher::SymmetricKey([0; 32]));
    let error = SnapshotError::Entry(EntryError::Sealed);
    assert_eq!(decode(&good, &other), Err(error));
    let mut moved = service.snapshot();
    moved.id.seqno += 1;
    assert_eq!(moved.tree(), Err(SnapshotError::OtherTree));
    let empty = Snapshot { state: State::new(), ..service.snapshot() };
    assert_eq!(empty.tree(), Err(SnapshotError::OtherTree));
    let nowhere = Snapshot { id: TxId::default(), ..service.snapshot() };
    assert!(nowhere.encode(&service.secret).is_err());
}

proptest! {
    /// A snapshot with a changed byte is either refused or the canonical encoding of what it
    /// decodes to.
    #[test]
    fn a_changed_byte_is_noticed(at: prop::sample::Index, byte: u8) {
        let service = service();
        let mut bytes = encode(&service.snapshot(), &service.secret);
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if let Ok(snapshot) = decode(&bytes, &service.secret) {
            prop_assert!(bytes.starts_with(&encode(&snapshot, &service.secret)));
        }
    }
}
