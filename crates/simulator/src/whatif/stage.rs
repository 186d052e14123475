//! Sets up a group whose committee already exists.
//!
//! Forming a committee takes a quadratic number of messages and is not what the model predicts. So
//! each node opens in a ready-made view, with keys from a key generation that runs locally.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::{Env, Time, Topic};
use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::MemberKey;
use quorate_crypto::recipient::EncryptKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::format::Format;
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::ids::{BlockId, Epoch, ViewNumber};
use quorate_ledger::view::{Producer, Protocol, View};
use quorate_replica::blocks::api::GroupConfig;
use quorate_replica::blocks::{Assumed, BlockDriver};
use quorate_replica::limits::SNAPSHOT_BLOCKS;
use quorate_testbed::keyed::{KeyedGeneration, KeyedKeys};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha20Rng;

use crate::disk::FaultyDisk;
use crate::whatif::{Core, open_store};

/// A note of a journal.
type Note = (Topic, Vec<u8>, Arc<[u8]>);

/// The initial data of all nodes of a group.
pub(crate) struct InitialState<K> {
    /// Notes that hold the genesis documents.
    pub notes: Vec<Note>,
    view: View,
    keys: Vec<(ViewKey, K)>,
}

impl<K: Clone> InitialState<K> {
    /// The view, and the keys of a node in it.
    pub fn assumed(&self, node: usize) -> Assumed<K> {
        Assumed { view: self.view.clone(), keys: self.keys.get(node).cloned() }
    }
}

/// Keys of a committee of `n`.
///
/// # Panics
/// If the stand-in for key generation refuses its own logs.
pub(crate) fn committee(n: usize, rng: &mut ChaCha20Rng) -> Vec<(ViewKey, KeyedKeys)> {
    let context = b"quorate.what-if";
    let view_keys: Vec<ViewKey> = (0..n).map(|_| ViewKey::generate(rng)).collect();
    let players: Vec<_> = view_keys.iter().map(ViewKey::public).collect();
    let rounds: Vec<KeyedGeneration> = view_keys
        .iter()
        .map(|key| {
            let mut seed = [0; 32];
            rng.fill_bytes(&mut seed);
            KeyedGeneration::open(context, &players, key, seed).expect("every player is listed")
        })
        .collect();
    let logs: BTreeMap<NodeIndex, Vec<u8>> =
        rounds.iter().zip(0..).map(|(round, i)| (NodeIndex(i), round.log())).collect();
    let keys = rounds.iter().map(|round| round.finish(&logs).expect("the logs are good"));
    view_keys.iter().cloned().zip(keys).collect()
}

/// The view of a committee.
pub(crate) fn view(
    descriptor: &GroupDescriptor,
    members: &[&MemberKey],
    keys: &[(ViewKey, KeyedKeys)],
    interval_ms: u64,
) -> View {
    let producers = members
        .iter()
        .zip(keys)
        .map(|(member, (key, _))| Producer { member: member.public(), view_key: key.public() });
    View {
        group: descriptor.id,
        number: ViewNumber(1),
        protocol: Protocol::Poa,
        format: Format::FIRST,
        producers: producers.collect(),
        key_material: keys
            .first()
            .map(|(_, keys)| KeyedGeneration::public(keys))
            .unwrap_or_default(),
        interval_ms,
        start_epoch: Epoch(1),
        parent: (BlockId(0), Digest::default()),
        req_id: "what-if".to_owned(),
        nonce: 1,
        proof_trx_id: String::new(),
    }
}

/// Creates the initial data of a group whose owner is the first member.
///
/// # Panics
/// If the owner's node cannot make its genesis documents on an empty disk.
pub(crate) fn set(
    descriptor: &GroupDescriptor,
    members: &[&MemberKey],
    encrypt: &EncryptKey,
    now: Time,
    interval_ms: u64,
    seed: u64,
) -> InitialState<KeyedKeys> {
    let mut rng = ChaCha20Rng::seed_from_u64(seed ^ 0x0073_7461_6765);
    let keys = committee(members.len(), &mut rng);
    let view = view(descriptor, members, &keys, interval_ms);
    let disk = FaultyDisk::new(seed);
    let (journal, recovered) = open_store(&disk, seed);
    let config = GroupConfig {
        descriptor: descriptor.clone(),
        member: members[0].clone(),
        encrypt: encrypt.clone(),
        create: true,
        genesis_format: None,
        from_checkpoint: false,
        anchor_head: BlockId(0),
        snapshot_blocks: SNAPSHOT_BLOCKS,
    };
    let mut env = Env { now, rng };
    let opened = BlockDriver::<Core, _>::open(&mut env, config, recovered, journal);
    drop(opened.expect("the owner creates its group"));
    let (_, recovered) = open_store(&disk, seed);
    let genesis = |(topic, key, _): &Note| *topic == Topic::Group && key == b"genesis";
    InitialState { notes: recovered.notes.into_iter().filter(genesis).collect(), view, keys }
}
