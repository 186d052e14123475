//! A committee's view and keys. Mod-SMaRt needs no joint key, so nothing is generated.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::{Dealing, KeyGeneration, KeygenError};
use quorate_crypto::member::MemberKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::{ViewKey, ViewPublicKey};
use quorate_ledger::ids::{BlockId, Epoch, GroupId, ViewNumber};
use quorate_ledger::view::{Producer, Protocol, View};
use uuid::Uuid;

/// First epoch of the view.
pub const START: Epoch = Epoch(10);

/// The view key of a member.
pub fn key(member: NodeIndex) -> ViewKey {
    ViewKey::from_seed(&[member.0 as u8 + 1; 32])
}

/// A view of `n` members.
pub fn view(n: usize) -> Arc<View> {
    let producer = |member: NodeIndex| Producer {
        member: MemberKey::from_bytes(&[member.0 as u8 + 1; 32]).expect("a key").public(),
        view_key: key(member).public(),
    };
    Arc::new(View {
        group: GroupId(Uuid::from_u128(7)),
        number: ViewNumber(3),
        protocol: Protocol::Bft,
        format: quorate_ledger::format::Format::NEWEST,
        producers: Committee::new(n).members().map(producer).collect(),
        key_material: Vec::new(),
        interval_ms: 500,
        start_epoch: START,
        parent: (BlockId(0), Digest::default()),
        req_id: String::new(),
        nonce: 1,
        proof_trx_id: String::new(),
    })
}

/// No joint key: no round is ever opened.
pub struct NoJointKey;

impl KeyGeneration for NoJointKey {
    type Keys = ();

    fn open(_: &[u8], _: &[ViewPublicKey], _: &ViewKey, _: [u8; 32]) -> Result<Self, KeygenError> {
        Err(KeygenError::Round("there is no joint key".into()))
    }

    fn dealing(&self, _: NodeIndex) -> Option<Dealing> {
        None
    }

    fn receive_dealing(&mut self, from: NodeIndex, _: &Dealing) -> Result<Vec<u8>, KeygenError> {
        Err(KeygenError::Peer { from, what: "dealing", why: "no round".into() })
    }

    fn receive_ack(&mut self, from: NodeIndex, _: &[u8]) -> Result<(), KeygenError> {
        Err(KeygenError::Peer { from, what: "acknowledgement", why: "no round".into() })
    }

    fn acknowledged_by_all(&self) -> bool {
        false
    }

    fn log(&self) -> Vec<u8> {
        Vec::new()
    }

    fn finish(&self, _: &BTreeMap<NodeIndex, Vec<u8>>) -> Result<(), KeygenError> {
        Ok(())
    }

    fn observe(
        _: &[u8],
        _: &[ViewPublicKey],
        _: &BTreeMap<NodeIndex, Vec<u8>>,
    ) -> Result<(), KeygenError> {
        Ok(())
    }

    fn public((): &()) -> Vec<u8> {
        Vec::new()
    }

    fn encode_keys((): &()) -> Vec<u8> {
        Vec::new()
    }

    fn decode_keys(_: &[u8]) -> Option<()> {
        Some(())
    }
}
