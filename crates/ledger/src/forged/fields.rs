//! Changes each field of a value, one at a time and without any key.
//!
//! `fields!` takes a struct apart, so a new field does not compile until it is listed here. A field behind `;` is one
//! of format 5, which these files do not have.

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::{MemberPublicKey, MemberSignature};
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::{ViewPublicKey, ViewSignature};
use serde_json::{Value, json};

use crate::chain::block::Block;
use crate::chain::certificate::Certificate;
use crate::chain::genesis::GenesisBlock;
use crate::chain::header::{BlockHeader, Roots};
use crate::chain::receipt::{ProvenResult, Receipt};
use crate::chain::result::TrxResult;
use crate::chain::test_support::member;
use crate::chain::view::{Producer, Protocol, View};
use crate::chain::view_chain::{GenesisLink, Link, Succession, ViewChain, ViewLink};
use crate::encoding::format::Format;
use crate::encoding::ids::{BlockId, Epoch, GroupId, ViewNumber};
use crate::encoding::proto::{
    ChangeConsensusReq, ChangeConsensusResp, ChangeConsensusResultBundle, ConsensusContract,
    KeyMaterial, Trx,
};
use crate::proofs::checkpoint::CertifiedCheckpoint;
use crate::proofs::legacy::ValueProof;
use crate::proofs::write_set::Written;
use crate::state::checkpoint::Segments;
use crate::state::legacy::{PathEnd, StatePath};
use crate::state::{Leaf, WriteSet};

/// A value that a forger can change.
pub trait Forge: Sized {
    /// Copies with one change each, named by the path of the changed field.
    fn forgeries(&self) -> Vec<(String, Self)>;
}

/// The forgeries of a part, each put into its whole.
fn within<P: Forge, W>(name: &str, part: &P, whole: impl Fn(P) -> W) -> Vec<(String, W)> {
    let forgeries = part.forgeries();
    assert!(!forgeries.is_empty(), "{name} has no forgery: give it a value in the genuine file");
    forgeries.into_iter().map(|(path, part)| (format!("{name}{path}"), whole(part))).collect()
}

macro_rules! fields {
    ($($type:ident { $($field:ident),+ $(; $later:ident)? })+) => {$(
        impl Forge for $type {
            fn forgeries(&self) -> Vec<(String, Self)> {
                let Self { $($field),+ $(, $later: _)? } = self;
                let mut all = Vec::new();
                $(
                    let name = concat!(".", stringify!($field)).replace("r#", "");
                    all.extend(within(&name, $field, |$field| Self { $field, ..self.clone() }));
                )+
                all
            }
        }
    )+};
}

fields! {
    Block { header, trxs, results; salting }
    BlockHeader {
        group, id, epoch, view, previous, trx_root, trx_count, write_set, last_checkpoint,
        last_view_change, timestamp, roots
    }
    Roots { result_root, checkpoint_root, next_view, format; commitments }
    Certificate { view, id, hash, signatures, producer_sign; grounds }
    Trx {
        trx_id, r#type, group_id, data, time_stamp, version, expired, resend_count, nonce,
        sender_pubkey, sender_sign, storage_type
    }
    Receipt { trx, index, path, header, certificate, result; in_block }
    ProvenResult { result, result_path; salted }
    Written { header, certificate, writes }
    ValueProof { header, certificate, map, key, path }
    StatePath { end, siblings }
    Leaf { key, value }
    CertifiedCheckpoint { header, certificate, segments }
    ViewChain { genesis, cipher_key, links }
    GenesisLink { genesis, bundle }
    GenesisBlock { group, owner, timestamp, sign }
    ViewLink { bundle, receipt }
    Succession { header, certificate, view }
    View {
        group, number, protocol, format, producers, key_material, interval_ms, start_epoch, parent,
        req_id, nonce, proof_trx_id
    }
    Producer { member, view_key }
    ChangeConsensusResultBundle { result, req, resps, epoch, responsed_producers }
    ChangeConsensusReq {
        req_id, group_id, nonce, producer_pubkey_list, agreement_tick_len_in_ms,
        agreement_tick_count, start_from_epoch, trx_epoch_tick_len_in_ms, contract, sender_pubkey,
        msg_hash, sender_sign
    }
    ChangeConsensusResp { resp_id, group_id, sender_pubkey, req, msg_hash, sender_sign, key_material }
    KeyMaterial { view_key, dealer_log }
}

macro_rules! values {
    ($($type:ty: |$value:ident| $changed:expr;)+) => {$(
        impl Forge for $type {
            fn forgeries(&self) -> Vec<(String, Self)> {
                let $value = self;
                vec![(String::new(), $changed)]
            }
        }
    )+};
}

fn flipped<const N: usize>(mut bytes: [u8; N]) -> [u8; N] {
    bytes[0] ^= 1;
    bytes
}

/// The text with another digit near its middle. Hexadecimal digits, base64 and UUIDs keep their form.
fn retyped(text: &str) -> String {
    let mut places = text.char_indices().skip(text.len() / 2);
    match places.find(|(_, found)| found.is_ascii_alphanumeric()) {
        Some((at, found)) => {
            format!("{}{}{}", &text[..at], if found == '0' { 1 } else { 0 }, &text[at + 1..])
        }
        None => format!("{text}0"),
    }
}

values! {
    u32: |number| number + 1;
    u64: |number| number + 1;
    i32: |number| number + 1;
    i64: |number| number + 1;
    String: |text| retyped(text);
    Vec<u8>: |bytes| match bytes.split_first() {
        Some((first, rest)) => [&[first ^ 1][..], rest].concat(),
        None => vec![1],
    };
    Digest: |digest| Digest(flipped(digest.0));
    SymmetricKey: |key| SymmetricKey(flipped(key.0));
    MemberSignature: |signature| MemberSignature(flipped(signature.0));
    ViewSignature: |signature| ViewSignature(flipped(signature.0));
    ViewPublicKey: |key| ViewPublicKey(flipped(key.0));
    MemberPublicKey: |_key| member(66).public();
    GroupId: |_group| GroupId::from_random([0x66; 16]);
    BlockId: |id| id.next();
    ViewNumber: |number| number.next();
    Epoch: |epoch| Epoch(epoch.0 + 1);
    NodeIndex: |index| NodeIndex(index.0 + 1);
    Format: |format| Format(format.0 - 1);
    Protocol: |protocol| Protocol::ELIGIBLE.into_iter().find(|other| other != protocol).unwrap();
    TrxResult: |result| match result {
        TrxResult::Done => TrxResult::ConditionFailed { write: 0 },
        _ => TrxResult::Done,
    };
    Segments: |segments| Segments::of(&vec![0; segments.size() as usize]);
}

/// A request has no contract by default, so the forger adds one or changes its protocol.
impl Forge for Option<ConsensusContract> {
    fn forgeries(&self) -> Vec<(String, Self)> {
        let contract = self.clone().unwrap_or_default();
        vec![(String::new(), Some(ConsensusContract { contract: "poa".to_owned(), ..contract }))]
    }
}

impl<T: Forge> Forge for Option<T> {
    fn forgeries(&self) -> Vec<(String, Self)> {
        self.iter().flat_map(|value| within("", value, Some)).collect()
    }
}

impl<A: Forge + Clone, B: Forge + Clone> Forge for (A, B) {
    fn forgeries(&self) -> Vec<(String, Self)> {
        let mut all = within(".0", &self.0, |first| (first, self.1.clone()));
        all.extend(within(".1", &self.1, |second| (self.0.clone(), second)));
        all
    }
}

/// The first item stands for all.
impl<T: Forge + Clone> Forge for Vec<T> {
    fn forgeries(&self) -> Vec<(String, Self)> {
        let Some((first, rest)) = self.split_first() else { return Vec::new() };
        let mut all = within("[0]", first, |first| [&[first][..], rest].concat());
        all.push((" without the first".to_owned(), rest.to_vec()));
        all
    }
}

impl Forge for Link {
    fn forgeries(&self) -> Vec<(String, Self)> {
        match self {
            Self::Change(link) => within("", &**link, |link| Self::Change(Box::new(link))),
            Self::Succession(link) => within("", &**link, |link| Self::Succession(Box::new(link))),
        }
    }
}

impl Forge for PathEnd {
    fn forgeries(&self) -> Vec<(String, Self)> {
        let mut all = vec![(" with another value".to_owned(), Self::Value((*b"forged").into()))];
        if *self != Self::Empty {
            all.push((" without a leaf".to_owned(), Self::Empty));
        }
        if let Self::Other(leaf) = self {
            all.extend(within("", leaf, Self::Other));
        }
        all
    }
}

impl Forge for WriteSet {
    fn forgeries(&self) -> Vec<(String, Self)> {
        let (map, key, _) = self.iter().find(|(.., value)| value.is_some()).unwrap();
        let mut all = [" with another value", " with a deletion", " with another key"]
            .map(|name| (name.to_owned(), self.clone()));
        all[0].1.put(map, key, *b"forged").unwrap();
        all[1].1.delete(map, key).unwrap();
        all[2].1.put(map, "forged", *b"forged").unwrap();
        all.into()
    }
}

/// The first item of an array stands for all.
impl Forge for Value {
    fn forgeries(&self) -> Vec<(String, Self)> {
        let child = |step: &str| {
            let pointer = format!("/{step}");
            within(&pointer, self.pointer(&pointer).unwrap(), |changed| {
                let mut whole = self.clone();
                *whole.pointer_mut(&pointer).unwrap() = changed;
                whole
            })
        };
        let changed = match self {
            Self::Object(fields) => return fields.keys().flat_map(|name| child(name)).collect(),
            Self::Array(items) if !items.is_empty() => return child("0"),
            Self::Array(_) | Self::Null => json!(["AA=="]),
            Self::Bool(value) => json!(!value),
            Self::Number(number) => json!(number.as_u64().unwrap() + 1),
            Self::String(text) => json!(retyped(text)),
        };
        vec![(String::new(), changed)]
    }
}
