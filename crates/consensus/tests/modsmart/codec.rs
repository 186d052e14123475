//! Encoding and limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use quorate_consensus::core::Message;
use quorate_consensus::limits::{MAX_COMMITTEE, MAX_LEADER_BATCH, MAX_WRITE_SET};
use quorate_consensus::modsmart::message::{Body, Collect, Proof, Report, Signatures, Value};
use quorate_consensus::modsmart::{ModSmartMessage, Regency};
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewSignature;
use quorate_ledger::encoding::ids::Epoch;

use super::net::view;

fn regencies() -> impl Strategy<Value = Regency> {
    any::<u64>().prop_map(Regency)
}

fn digests() -> impl Strategy<Value = Digest> {
    any::<[u8; 32]>().prop_map(Digest)
}

fn signature() -> impl Strategy<Value = ViewSignature> {
    any::<u8>().prop_map(|byte| ViewSignature([byte; 64]))
}

fn members() -> impl Strategy<Value = NodeIndex> {
    any::<u16>().prop_map(NodeIndex)
}

fn signatures() -> impl Strategy<Value = Signatures> {
    btree_map(members(), signature(), 0..6)
}

fn values() -> impl Strategy<Value = Value> {
    (regencies(), vec(any::<u8>(), 0..50)).prop_map(|(at, batch)| Value::new(at, batch.into()))
}

fn proofs() -> impl Strategy<Value = Proof> {
    (any::<u64>(), regencies(), digests(), signatures()).prop_map(
        |(epoch, regency, hash, accepts)| Proof { epoch: Epoch(epoch), regency, hash, accepts },
    )
}

fn collects() -> impl Strategy<Value = Collect> {
    let report = (option::of((regencies(), digests())), btree_map(digests(), regencies(), 0..4))
        .prop_map(|(quorum_write, write_set)| Report { quorum_write, write_set });
    (any::<u64>(), regencies(), report, signature()).prop_map(
        |(epoch, regency, report, signature)| Collect {
            epoch: Epoch(epoch),
            regency,
            report,
            signature,
        },
    )
}

fn bodies() -> impl Strategy<Value = Body> {
    prop_oneof![
        (regencies(), values()).prop_map(|(regency, value)| Body::Propose { regency, value }),
        (regencies(), digests()).prop_map(|(regency, hash)| Body::Write { regency, hash }),
        (regencies(), digests(), signature()).prop_map(|(regency, hash, signature)| Body::Accept {
            regency,
            hash,
            signature
        }),
        (regencies(), signature())
            .prop_map(|(regency, signature)| Body::Stop { regency, signature }),
        (regencies(), signatures()).prop_map(|(regency, stops)| Body::Installed { regency, stops }),
        (collects(), option::of(proofs()))
            .prop_map(|(collect, proof)| Body::StopData { collect, proof }),
        (regencies(), option::of(proofs()), btree_map(members(), collects(), 0..4))
            .prop_map(|(regency, proof, collects)| Body::Sync { regency, proof, collects }),
        option::of(digests()).prop_map(|hash| Body::Ask { hash }),
        values().prop_map(Body::Value),
        (proofs(), values()).prop_map(|(proof, value)| Body::Decided { proof, value }),
    ]
}

fn messages() -> impl Strategy<Value = ModSmartMessage> {
    (any::<u64>(), bodies()).prop_map(|(epoch, body)| ModSmartMessage { epoch: Epoch(epoch), body })
}

proptest! {
    #[test]
    fn what_is_encoded_decodes_to_the_same(message in messages()) {
        prop_assert_eq!(ModSmartMessage::decode(&message.encode()), Some(message));
    }

    /// Whatever decodes has this one encoding, and checking it never fails otherwise than by saying no.
    #[test]
    fn altered_bytes_decode_to_what_they_encode_or_not_at_all(
        message in messages(),
        changes in vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        cut in any::<prop::sample::Index>(),
        shorten in any::<bool>(),
    ) {
        let mut bytes = message.encode();
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if shorten {
            bytes.truncate(cut.index(bytes.len()));
        }
        if let Some(message) = ModSmartMessage::decode(&bytes) {
            prop_assert_eq!(message.encode(), bytes);
            message.verify(&view(4), NodeIndex(1));
            message.binding();
        }
    }

    #[test]
    fn noise_does_not_decode_to_something_else(bytes in vec(any::<u8>(), 0..300)) {
        if let Some(message) = ModSmartMessage::decode(&bytes) {
            prop_assert_eq!(message.encode(), bytes);
        }
    }
}

fn of(body: Body) -> Vec<u8> {
    ModSmartMessage { epoch: Epoch(1), body }.encode()
}

#[test]
fn what_is_over_a_limit_is_refused() {
    let decodes = |body| ModSmartMessage::decode(&of(body)).is_some();
    let value = |length: usize| Body::Value(Value::new(Regency(0), vec![0; length].into()));
    assert!(decodes(value(MAX_LEADER_BATCH)));
    assert!(!decodes(value(MAX_LEADER_BATCH + 1)));
    let stops = |count: usize| {
        let stops = (0..count).map(|i| (NodeIndex(i as u16), ViewSignature([0; 64]))).collect();
        Body::Installed { regency: Regency(1), stops }
    };
    assert!(decodes(stops(MAX_COMMITTEE)));
    assert!(!decodes(stops(MAX_COMMITTEE + 1)));
    let report = |count: usize| {
        let hash = |i: usize| Digest(std::array::from_fn(|at| (i >> (8 * (at % 8)).min(63)) as u8));
        let write_set: BTreeMap<_, _> = (0..count).map(|i| (hash(i), Regency(0))).collect();
        assert_eq!(write_set.len(), count);
        let report = Report { quorum_write: None, write_set };
        let signature = ViewSignature([0; 64]);
        let collect = Collect { epoch: Epoch(1), regency: Regency(1), report, signature };
        Body::StopData { collect, proof: None }
    };
    assert!(decodes(report(MAX_WRITE_SET)));
    assert!(!decodes(report(MAX_WRITE_SET + 1)));
}

#[test]
fn signers_are_in_order_and_named_once() {
    let stops = Signatures::from([1, 2].map(|i| (NodeIndex(i), ViewSignature([0; 64]))));
    let mut bytes = of(Body::Installed { regency: Regency(1), stops });
    assert!(ModSmartMessage::decode(&bytes).is_some());
    // Version, epoch, variant, regency, count, first signer, its signature.
    let second = 1 + 8 + 1 + 8 + 4 + 2 + 64 + 1;
    assert_eq!(bytes[second], 2);
    bytes[second] = 1;
    assert!(ModSmartMessage::decode(&bytes).is_none());
}

/// The bytes are frozen: members of one view may run different releases.
#[test]
fn golden_bytes() {
    let mut write = vec![0x80, 0, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, 3];
    write.extend([7; 32]);
    assert_eq!(of(Body::Write { regency: Regency(3), hash: Digest([7; 32]) }), write);
    let value = Value::new(Regency(2), Arc::from([5, 6]));
    assert_eq!(
        of(Body::Value(value)),
        [0x80, 0, 0, 0, 0, 0, 0, 0, 1, 9, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 2, 5, 6]
    );
    assert_eq!(of(Body::Ask { hash: None }), [0x80, 0, 0, 0, 0, 0, 0, 0, 1, 8, 0]);
}

/// Messages of HoneyBadgerBFT begin with another byte.
#[test]
fn no_message_is_taken_for_one_of_another_protocol() {
    use quorate_consensus::honeybadger::HoneyBadgerMessage;
    use quorate_consensus::honeybadger::message::EpochMessage;
    let ask = of(Body::Ask { hash: None });
    assert!(HoneyBadgerMessage::decode(&ask).is_none());
    let again = HoneyBadgerMessage { epoch: Epoch(1), body: EpochMessage::Again }.encode();
    assert!(ModSmartMessage::decode(&again).is_none());
}
