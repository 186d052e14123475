//! The ledger of a `cft` group: entries, files, snapshots, trees and receipts.

use std::sync::LazyLock;

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::service::ccf::receipt::{self, Proven};
use quorate_ledger::service::ccf::signature::{self, Signature};
use quorate_ledger::service::ccf::validate::EcVerifier;
use quorate_ledger::service::ccf::{
    Covering, Flags, Head, Notary as _, Receipt, Snapshot, Transaction, Tree, TxId, Validator,
    entry, files, maps, snapshot,
};
use quorate_ledger::service::stamp::Stamp;
use quorate_ledger::state::{State, WriteSet};

use crate::fixtures::START_MS;
use crate::fixtures::service::{HISTORY, NOTARY, secret};
use crate::input::{choose, join, parts, tagged};

pub fn formats(input: &[u8]) {
    choose(&[one_entry, chunk, snapshot_file, tree, json_receipt, cose_receipt], input);
}

fn one_entry(bytes: &[u8]) {
    let (leaf, public) = (entry::leaf_of(bytes), Transaction::decode_public(bytes));
    if let Ok(public) = &public {
        assert!(leaf.is_ok(), "an entry that decodes has a leaf");
        let _ = (Signature::read(public), maps::nodes_written(&public.writes));
        let _ = Stamp::read(&public.claims, Some(&public.writes)).map(|stamp| stamp.time_ns());
        if let Ok(covering) = Covering::new(public) {
            let _ = (covering.own_receipt(), covering.receipt(&HISTORY.entries[0], &secret()));
        }
    }
    if let Ok(transaction) = Transaction::decode(bytes, &secret()) {
        let again = transaction.encode(Flags::NONE, &secret()).expect("it was an entry");
        assert_eq!(Transaction::decode(&again, &secret()), Ok(transaction));
    }
}

fn chunk(bytes: &[u8]) {
    if let Ok((entries, true)) = files::entries(bytes) {
        assert_eq!(files::chunk(entries).as_deref(), Ok(bytes), "a complete file has one form");
    }
}

fn snapshot_file(file: &[u8]) {
    let file = &file.to_vec();
    if snapshot::verify(file, NOTARY.service_certificate()).is_ok() {
        let original = snapshot::digest(&HISTORY.snapshot);
        assert_eq!(snapshot::digest(file), original, "a changed snapshot verifies");
    }
    if let Ok(builtin) = Snapshot::decode_builtin(file, None) {
        let _ = (maps::nodes(&builtin.state), Validator::after(&builtin, EcVerifier, None));
    }
    let Ok(whole) = Snapshot::decode(file, &secret(), State::new()) else { return };
    let again = whole.encode(&secret()).expect("it was a snapshot");
    assert_eq!(snapshot::digest(&again), snapshot::digest(file), "a snapshot has one form");
}

/// A tree that decodes can grow, and its paths lead to its root.
fn tree(bytes: &[u8]) {
    let Ok(mut tree) = Tree::deserialise(bytes) else { return };
    tree.append(Digest([1; 32]));
    let (first, size) = (tree.first(), tree.size());
    for seqno in [first, size - 1] {
        let (leaf, path) =
            (tree.leaf(seqno).expect("a leaf"), tree.path(seqno, size).expect("a path"));
        assert_eq!(quorate_ledger::service::ccf::tree::fold(leaf, &path), tree.root());
    }
    let again = Tree::deserialise(&tree.serialise(first, size).expect("its own range"));
    assert!(again.is_err() || again.is_ok_and(|again| again.root() == tree.root()));
}

/// The signature that covers the first entry.
static COVERING: LazyLock<Covering> = LazyLock::new(|| {
    transactions().find_map(|transaction| Covering::new(&transaction).ok()).expect("a signature")
});

fn transactions() -> impl Iterator<Item = Transaction> {
    HISTORY.entries.iter().map(|entry| Transaction::decode(entry, &secret()).expect("an entry"))
}

fn assert_genuine(proven: &Proven) {
    let mut signatures = transactions().filter_map(|entry| Signature::read(&entry).ok()?);
    assert!(signatures.any(|signed| signed.root == proven.root), "a receipt proves another root");
    if let Some(write_set) = proven.write_set {
        let entry =
            HISTORY.entries.iter().find(|entry| quorate_crypto::hash::sha256(entry) == write_set);
        let head = Head::read(entry.expect("a receipt proves another entry")).expect("an entry");
        assert_eq!(proven.id, Some(head.id));
    }
}

fn json_receipt(bytes: &[u8]) {
    let Ok(receipt) = Receipt::from_json(bytes) else { return };
    if let Ok(proven) = receipt.verify(NOTARY.service_certificate()) {
        assert_genuine(&proven);
    }
}

fn cose_receipt(bytes: &[u8]) {
    if let Ok((proven, _)) = receipt::verify_cose(bytes, NOTARY.service_certificate()) {
        assert_genuine(&proven);
    }
}

pub fn format_seeds() -> Vec<Vec<u8>> {
    let first = &HISTORY.entries[0];
    let mut seeds: Vec<_> = HISTORY.entries.iter().take(7).map(|entry| tagged(0, entry)).collect();
    let trees =
        transactions().filter_map(|transaction| signature::tree_of(&transaction.writes).ok());
    seeds.extend(
        trees.map(|tree| tagged(3, tree.serialise(tree.first(), tree.size()).expect("a tree"))),
    );
    let mut short: Vec<_> = HISTORY.entries.iter().map(|entry| &**entry).collect();
    short.retain(|entry| entry.len() < 1000);
    seeds.extend([
        tagged(1, files::chunk(short.into_iter().take(2)).expect("entries")),
        tagged(2, &HISTORY.snapshot),
        tagged(4, COVERING.receipt(first, &secret()).expect("a receipt").to_json()),
        tagged(4, COVERING.own_receipt().expect("a receipt").to_json()),
        tagged(5, COVERING.cose(first, &secret()).expect("a receipt")),
    ]);
    seeds
}

/// An auditor who has read the first `count` entries.
fn auditor(count: u8) -> Option<Validator<EcVerifier>> {
    let mut auditor = Validator::new(EcVerifier, Some(secret()));
    for entry in HISTORY.entries.get(..count.into())? {
        auditor.add(entry).expect("a genuine entry");
    }
    Some(auditor)
}

pub fn ledger(input: &[u8]) {
    choose(&[changed_entries, signed_writes], input);
}

/// The fuzzer's entries follow a genuine beginning. What a signature covers is genuine.
fn changed_entries(input: &[u8]) {
    let Some((Some(mut auditor), entries)) =
        input.split_first().map(|(count, rest)| (auditor(*count), rest))
    else {
        return;
    };
    let mut is_genuine = true;
    for entry in parts(entries) {
        let Ok(accepted) = auditor.add(entry) else { return };
        assert!(is_genuine || !accepted.signature, "a signature covers a changed entry");
        let genuine = HISTORY.entries.get(accepted.id.seqno as usize - 1);
        is_genuine &= genuine.is_some_and(|genuine| **genuine == *entry);
    }
}

/// The leader makes entries of the fuzzer's write sets, and signs them.
fn signed_writes(input: &[u8]) {
    let Some((Some(mut auditor), sets)) =
        input.split_first().map(|(count, rest)| (auditor(*count), rest))
    else {
        return;
    };
    let next =
        |auditor: &Validator<_>| TxId::new(COVERING.signature.id.view, auditor.last().seqno + 1);
    let entry = |id, writes| Transaction::new(id, writes, &secret()).encode(Flags::NONE, &secret());
    for set in parts(sets) {
        let Ok(Ok(entry)) = WriteSet::from_bytes(set).map(|writes| entry(next(&auditor), writes))
        else {
            return;
        };
        if auditor.add(&entry).is_err() {
            return;
        }
    }
    let (id, by) = (next(&auditor), (&*NOTARY, NOTARY.certificate()));
    let writes = signature::make(auditor.tree(), auditor.signed().seqno, id, START_MS, by);
    let _ = auditor.add(&entry(id, writes.expect("a tree")).expect("a signature is small"));
}

pub fn ledger_seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (count, transaction) in transactions().enumerate().take(8) {
        seeds.push(tagged(0, tagged(count, join(&HISTORY.entries[count..count + 2]))));
        seeds.push(tagged(1, tagged(count, transaction.writes.to_bytes())));
    }
    // The first entry has the rows of a node and of the service. Here they come again.
    seeds.push(tagged(1, tagged(3, transactions().next().expect("an entry").writes.to_bytes())));
    seeds
}
