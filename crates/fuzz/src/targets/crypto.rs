//! The formats of `crates/crypto`: encrypted files, certificates, erasure codes and threshold keys.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use quorate_crypto::bls::{BlsGeneration, BlsKeys};
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::ec::{EcKey, EcPublic};
use quorate_crypto::erasure;
use quorate_crypto::key_file::KeyFile;
use quorate_crypto::keygen::{Dealing, KeyGeneration as _};
use quorate_crypto::recipient::{self, EncryptKey};
use quorate_crypto::threshold::{NodeIndex, Purpose, Threshold as _};
use quorate_crypto::view::{ViewKey, ViewPublicKey};
use quorate_crypto::x509::Certificate;
use quorate_ledger::service::ccf::Notary as _;
use quorate_ledger::state::sealed;

use crate::fixtures::service::NOTARY;
use crate::fixtures::{golden, rng};
use crate::input::{choose, join, parts, tagged};

const PLAIN: &[u8] = b"the plaintext";
const PASSWORD: &str = "secret";
const CIPHER: SymmetricKey = SymmetricKey([7; 32]);

static READER: LazyLock<EncryptKey> = LazyLock::new(|| EncryptKey::generate(&mut rng(0)));

/// Whether an age file in `bytes` asks for more than a little of scrypt. Files may ask for a
/// gigabyte and for seconds, which is no finding.
pub fn is_costly(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let factor = |stanza: &str| stanza.lines().next()?.split_once(' ')?.1.parse::<u8>().ok();
    let mut factors = text.split("-> scrypt ").skip(1).filter_map(factor);
    factors.any(|factor| (5..=recipient::MAX_WORK_FACTOR).contains(&factor))
}

pub fn formats(input: &[u8]) {
    choose(&[age, map_value, key_file, certificate, ec_key, shards], input);
}

fn age(file: &[u8]) {
    if let Ok(plain) = recipient::decrypt_with(&READER, file) {
        assert_eq!(plain, PLAIN);
        assert!(recipient::is_age_file(file) && recipient::recipient_count(file) > Some(0));
    }
    if !is_costly(file)
        && let Ok(plain) = recipient::open_with_password(PASSWORD, file)
    {
        assert_eq!(plain, PLAIN);
    }
}

/// A stored value opens as what was sealed, or is no sealed value at all.
fn map_value(stored: &[u8]) {
    if let Some(value) = sealed::open(&CIPHER, Some(&READER), "map", b"key", stored) {
        assert!(*value == *PLAIN || *value == *stored);
    }
}

fn key_file(json: &[u8]) {
    let Ok(file) = serde_json::from_slice::<KeyFile>(json) else { return };
    let value: serde_json::Value = serde_json::from_slice(json).unwrap_or_default();
    let number = |name: &str| value["crypto"]["kdfparams"][name].as_u64().map(u128::from);
    let cost = ["n", "r", "p"].into_iter().map(number).product::<Option<u128>>();
    // Between these costs a file may take seconds and a gigabyte. Above them it must be refused.
    if cost.is_some_and(|cost| cost <= 8192 || cost > 8 << recipient::MAX_WORK_FACTOR) {
        let _ = file.open(PASSWORD);
    }
}

fn certificate(bytes: &[u8]) {
    static SERVICE: LazyLock<Certificate> = LazyLock::new(|| {
        Certificate::from_pem(NOTARY.service_certificate()).expect("a certificate")
    });
    let read = Certificate::from_der(bytes)
        .or_else(|_| Certificate::from_pem(&String::from_utf8_lossy(bytes)));
    let Ok(certificate) = read else { return };
    if certificate.is_issued_by(&SERVICE) {
        assert_eq!(certificate.key(), NOTARY.key().public(), "the service has endorsed one key");
    }
}

fn ec_key(bytes: &[u8]) {
    if let Ok(key) = EcPublic::from_spki(bytes) {
        assert_eq!(key.spki(), bytes, "a key has one encoding, and so one id");
    }
    let _ = EcKey::from_pkcs8(bytes);
}

/// The input has the numbers of data shards and of all shards, and then shards behind their index.
fn shards(input: &[u8]) {
    let Some((&[data, more], shards)) = input.split_first_chunk() else { return };
    let data = usize::from(data % 8) + 1;
    let shards = parts(shards).into_iter().filter_map(<[u8]>::split_first);
    let shards: BTreeMap<_, _> =
        shards.map(|(index, shard)| (usize::from(*index), shard)).collect();
    if let Ok(bytes) = erasure::reconstruct(&shards, data, data + usize::from(more % 16)) {
        assert!(bytes.len() <= input.len(), "the data are longer than their shards");
    }
}

pub fn format_seeds() -> Vec<Vec<u8>> {
    let readers = [EncryptKey::generate(&mut rng(1)).public(), READER.public()];
    let pem = NOTARY.certificate();
    let der = pem.lines().filter(|line| !line.starts_with('-')).collect::<String>();
    let shards = erasure::encode(PLAIN, 2, 4);
    let shards = [tagged(1, &shards[1]), tagged(3, &shards[3])];
    let key_file = String::from_utf8(golden::bytes("vectors/import/keystore/sign_default"));
    let key_file = key_file.expect("a text");
    vec![
        tagged(0, recipient::encrypt_to(&readers, PLAIN).expect("two readers")),
        tagged(0, recipient::seal_with_password(PASSWORD, PLAIN, Some(1)).expect("a factor")),
        tagged(1, sealed::seal(&CIPHER, "map", b"key", PLAIN)),
        tagged(1, sealed::seal_to(&readers, "map", b"key", PLAIN).expect("two readers")),
        tagged(2, key_file.replace("1024", "2")),
        tagged(2, key_file),
        tagged(3, pem),
        tagged(3, golden::decoded(&der.into())),
        tagged(4, NOTARY.key().public().spki()),
        tagged(4, &*NOTARY.key().to_pkcs8()),
        tagged(5, [&[1, 2], &join(&shards)[..]].concat()),
    ]
}

const CONTEXT: &[u8] = b"fuzzing";
const TARGET: &[u8] = b"epoch";

/// A finished key generation of two players.
struct Generated {
    players: Vec<ViewPublicKey>,
    logs: BTreeMap<NodeIndex, Vec<u8>>,
    keys: Vec<BlsKeys>,
    joint: Vec<u8>,
    /// What player 1 has sent to player 0.
    dealing: Dealing,
    ack: Vec<u8>,
}

fn view_key(index: u8) -> ViewKey {
    ViewKey::from_seed(&[index + 1; 32])
}

fn player(players: &[ViewPublicKey], index: u8) -> BlsGeneration {
    BlsGeneration::open(CONTEXT, players, &view_key(index), [index; 32]).expect("a player")
}

static GENERATED: LazyLock<Generated> = LazyLock::new(|| {
    let players = vec![view_key(0).public(), view_key(1).public()];
    let (mut all, mut ack) = ([player(&players, 0), player(&players, 1)], Vec::new());
    for (from, to) in
        [(1, 1), (1, 0), (0, 0), (0, 1)].map(|(from, to)| (NodeIndex(from), NodeIndex(to)))
    {
        let dealing = all[from.get()].dealing(to).expect("a dealing");
        ack = all[to.get()].receive_dealing(from, &dealing).expect("a good dealing");
        all[from.get()].receive_ack(to, &ack).expect("a good acknowledgement");
    }
    let logs = (0..).map(NodeIndex).zip(all.iter().map(BlsGeneration::log)).collect();
    let keys: Vec<_> = all.iter().map(|player| player.finish(&logs).expect("keys")).collect();
    let share = |keys: &BlsKeys| keys.sign_share(Purpose::Decryption, TARGET).expect("a share");
    let shares = (0..).map(NodeIndex).zip(keys.iter().map(share)).collect();
    let joint = keys[0].combine(Purpose::Decryption, TARGET, &shares).expect("enough shares");
    let dealing = player(&players, 1).dealing(NodeIndex(0)).expect("a dealing");
    Generated { players, logs, keys, joint, dealing, ack }
});

pub fn threshold(input: &[u8]) {
    choose(&[stored_keys, dealing, dealer_log, share, sealed_proposal], input);
}

fn stored_keys(bytes: &[u8]) {
    if let Some(keys) = BlsGeneration::decode_keys(bytes) {
        assert_eq!(BlsGeneration::encode_keys(&keys), bytes);
        let _ = keys.sign_share(Purpose::Coin, TARGET);
    }
    if let Some(keys) = BlsKeys::from_public(bytes, 2) {
        assert_eq!(BlsGeneration::public(&keys), bytes);
    }
}

fn dealing(input: &[u8]) {
    let [commitment, evaluation, ack] = parts(input)[..] else { return };
    let mut player = player(&GENERATED.players, 0);
    let dealing = Dealing { commitment: commitment.to_vec(), evaluation: evaluation.to_vec() };
    let _ = (player.receive_dealing(NodeIndex(1), &dealing), player.receive_ack(NodeIndex(1), ack));
}

fn dealer_log(log: &[u8]) {
    let mut logs = GENERATED.logs.clone();
    logs.insert(NodeIndex(1), log.to_vec());
    let _ = BlsGeneration::observe(CONTEXT, &GENERATED.players, &logs);
}

/// The group has one signature of a target.
fn share(bytes: &[u8]) {
    let Generated { keys, joint, .. } = &*GENERATED;
    let own = keys[0].sign_share(Purpose::Decryption, TARGET).expect("a share");
    for shares in [vec![bytes.to_vec()], vec![own, bytes.to_vec()]] {
        let shares = (0..).map(NodeIndex).zip(shares).collect();
        if let Ok(combined) = keys[0].combine(Purpose::Decryption, TARGET, &shares) {
            assert_eq!(combined, *joint);
        }
    }
    assert_eq!(keys[0].verify(Purpose::Decryption, TARGET, &bytes.to_vec()), bytes == joint);
}

fn sealed_proposal(bytes: &[u8]) {
    if let Ok(plain) = GENERATED.keys[0].open(TARGET, b"header", bytes, &GENERATED.joint) {
        assert_eq!(plain, PLAIN);
    }
}

pub fn threshold_seeds() -> Vec<Vec<u8>> {
    let Generated { logs, keys, joint, dealing, ack, .. } = &*GENERATED;
    vec![
        tagged(0, BlsGeneration::encode_keys(&keys[0])),
        tagged(0, BlsGeneration::public(&keys[0])),
        tagged(1, join(&[&dealing.commitment, &dealing.evaluation, ack])),
        tagged(2, &logs[&NodeIndex(1)]),
        tagged(3, keys[1].sign_share(Purpose::Decryption, TARGET).expect("a share")),
        tagged(3, joint),
        tagged(4, keys[0].seal(&mut rng(0), TARGET, b"header", PLAIN)),
    ]
}
