use std::sync::Barrier;

use quorate_crypto::ed25519::SecretKey;
use quorate_crypto::hash::{Digest, sha256};
use quorate_ledger::encoding::merkle::{MerkleTree, leaf_hash};
use quorate_ledger::proofs::tlog::Checkpoint;

use super::*;

const ORIGIN: &str = "log.example";

fn signer(kind: KeyKind) -> NoteSigner {
    NoteSigner::new(ORIGIN, kind, SecretKey::from_seed(&[kind as u8; 32])).unwrap()
}

fn log_key() -> VerifierKey {
    signer(KeyKind::Log).key().clone()
}

fn open(dir: &Path) -> Cosigner {
    Cosigner::open(dir, signer(KeyKind::Witness)).unwrap()
}

fn submission(old_size: u64, proof: Vec<Digest>, size: u64, root: Digest) -> Submission {
    let checkpoint = Checkpoint { origin: ORIGIN.to_owned(), head: TreeHead { size, root } };
    Submission { old_size, proof, note: checkpoint.signed_by(&signer(KeyKind::Log)) }
}

/// The log with only its first leaf.
fn first() -> Submission {
    submission(0, Vec::new(), 1, leaf_hash(&[0]))
}

/// The step from there to a second leaf.
fn second(leaf: u8) -> Submission {
    submission(1, vec![leaf_hash(&[leaf])], 2, MerkleTree::from_leaves([[0], [leaf]]).root())
}

fn refusal(witness: &Cosigner, submission: &Submission) -> Refusal {
    match witness.cosign(submission) {
        Err(CosignerError::Refused(refusal)) => refusal,
        other => panic!("{other:?}"),
    }
}

fn serving(dir: &Path) -> Cosigner {
    let witness = open(dir);
    witness.add(ORIGIN, log_key()).unwrap();
    witness.cosign(&first()).unwrap();
    witness
}

#[test]
fn of_forks_that_arrive_together_one_is_cosigned() {
    let dir = tempfile::tempdir().unwrap();
    let (witness, start) = (&serving(dir.path()), &Barrier::new(8));
    let cosigned = std::thread::scope(|scope| {
        let threads = [1, 2, 3, 4, 5, 6, 7, 8].map(|leaf| {
            scope.spawn(move || {
                let submission = second(leaf);
                start.wait();
                witness.cosign(&submission).is_ok()
            })
        });
        threads.map(|thread| thread.join().unwrap())
    });
    assert_eq!(cosigned.iter().filter(|is| **is).count(), 1);
}

#[test]
fn neither_a_restart_nor_a_removal_makes_a_witness_forget() {
    let dir = tempfile::tempdir().unwrap();
    serving(dir.path()).cosign(&second(1)).unwrap();
    open(dir.path()).remove(ORIGIN, &log_key()).unwrap();
    let witness = open(dir.path());
    assert_eq!(refusal(&witness, &second(1)), Refusal::UnknownLog);
    witness.add(ORIGIN, log_key()).unwrap();
    assert_eq!(refusal(&witness, &first()), Refusal::Conflict(2));
    assert_eq!(refusal(&witness, &second(2)), Refusal::Conflict(2));
    let fork = submission(2, vec![leaf_hash(&[3])], 3, sha256(b"another history"));
    assert_eq!(refusal(&witness, &fork), Refusal::Inconsistent);

    std::fs::write(dir.path().join(FILE), "{").unwrap();
    assert!(Cosigner::open(dir.path(), signer(KeyKind::Witness)).is_err());
}

#[test]
fn nothing_is_cosigned_that_the_disk_refuses() {
    let dir = tempfile::tempdir().unwrap();
    let witness = serving(dir.path());
    let obstacle = dir.path().join(format!("{FILE}.new"));
    std::fs::create_dir(&obstacle).unwrap();
    for submission in [second(1), second(1)] {
        assert!(matches!(witness.cosign(&submission), Err(CosignerError::Io(_))));
    }
    std::fs::remove_dir(obstacle).unwrap();
    witness.cosign(&second(2)).unwrap();
}

#[test]
fn a_restored_witness_cosigns_nothing_until_its_operator_says_so() {
    let dir = tempfile::tempdir().unwrap();
    drop(serving(dir.path()));
    note_restore(dir.path()).unwrap();
    let witness = open(dir.path());
    assert_eq!(refusal(&witness, &second(1)), Refusal::UnknownLog);
    witness.add(ORIGIN, log_key()).unwrap();
    assert_eq!(refusal(&witness, &first()), Refusal::Conflict(1));
}
