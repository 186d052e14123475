use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::ed25519::SecretKey;
use quorate_crypto::hash::{Digest, sha256};
use serde_json::{Value, json};

use super::*;
use crate::chain::history::{History, Subtrees as _};
use crate::encoding::ids::{BlockId, GroupId};

const TIME: u64 = 1_800_000_000;

fn group() -> GroupId {
    "5f0e6c1a-7b2d-4c3e-9a41-0d8b7c6e5f42".parse().unwrap()
}

fn signer(name: &str, kind: KeyKind, seed: u8) -> NoteSigner {
    NoteSigner::new(name, kind, SecretKey::from_seed(&[seed; 32])).unwrap()
}

fn log() -> NoteSigner {
    signer(&origin_of(group()), KeyKind::Log, 1)
}

/// A ledger whose blocks from `fork` on are others than those of every ledger with another `fork`.
struct Ledger {
    hashes: Vec<Digest>,
    history: History,
}

impl Ledger {
    fn new(fork: u8) -> Self {
        let hashes: Vec<_> =
            (0..20).map(|id| sha256(&[id, if id < fork { 0 } else { fork }])).collect();
        let mut history = History::default();
        hashes.iter().for_each(|hash| history.push(hash));
        Self { hashes, history }
    }

    fn head(&self, size: u64) -> TreeHead {
        TreeHead { size, root: self.history.root_at(size).unwrap() }
    }

    fn note(&self, size: u64) -> Note {
        Checkpoint { origin: origin_of(group()), head: self.head(size) }.signed_by(&log())
    }

    fn submission(&self, old_size: u64, size: u64) -> Submission {
        let proof = self.history.consistency(old_size, size).unwrap_or_default();
        Submission { old_size, proof, note: self.note(size) }
    }
}

fn admit(submission: &Submission, last: Option<TreeHead>) -> Result<TreeHead, Refusal> {
    submission.to_string().parse::<Submission>()?.admit(&[log().key().clone()], last)
}

#[test]
fn a_witness_follows_one_history_and_refuses_every_fork_and_rollback() {
    let ledger = Ledger::new(20);
    for old in 1..=9 {
        let last = Some(ledger.head(old));
        assert_eq!(admit(&ledger.submission(0, old), None), Ok(ledger.head(old)));
        for size in 1..=9 {
            let honest = admit(&ledger.submission(old, size), last);
            assert_eq!(
                honest,
                if size < old { Err(Refusal::Shrinks) } else { Ok(ledger.head(size)) }
            );
            for claimed in (0..=size).filter(|claimed| *claimed != old) {
                assert_eq!(
                    admit(&ledger.submission(claimed, size), last),
                    Err(Refusal::Conflict(old))
                );
            }
        }
        for fork in (1..old as u8).map(Ledger::new) {
            assert_eq!(admit(&fork.submission(old, old), last), Err(Refusal::Conflict(old)));
            for size in old + 1..=12 {
                let own = fork.submission(old, size);
                let borrowed =
                    Submission { proof: ledger.submission(old, size).proof, ..own.clone() };
                let empty = Submission { proof: Vec::new(), ..own.clone() };
                for submission in [own, borrowed, empty] {
                    assert_eq!(admit(&submission, last), Err(Refusal::Inconsistent));
                }
            }
        }
    }
}

#[test]
fn a_witness_takes_only_checkpoints_that_the_log_has_signed() {
    let ledger = Ledger::new(20);
    let good = ledger.submission(0, 5);
    assert_eq!(good.admit(&[], None), Err(Refusal::UnknownLog));
    let stranger = signer(log().key().name(), KeyKind::Log, 2).sign(&good.note.text, 0);
    let with =
        |signatures| Submission { note: Note { signatures, ..good.note.clone() }, ..good.clone() };
    assert_eq!(admit(&with(vec![stranger.clone()]), None), Err(Refusal::Unsigned));
    assert_eq!(admit(&with(ledger.note(6).signatures), None), Err(Refusal::Unsigned));
    assert_eq!(
        admit(&with(vec![stranger, good.note.signatures[0].clone()]), None),
        Ok(ledger.head(5))
    );
    let padded = Submission { proof: vec![sha256(b"x")], ..good.clone() };
    assert_eq!(admit(&padded, None), Err(Refusal::Inconsistent));

    let text = format!("{}a line of another log\n", good.note.text);
    let note = Note { signatures: vec![log().sign(&text, 0)], text };
    assert_eq!(admit(&Submission { note, ..good }, None), Ok(ledger.head(5)));
}

#[test]
fn malformed_submissions_are_refused() {
    let good = Ledger::new(20).submission(3, 7).to_string();
    let long = format!("{}\n", STANDARD.encode([0; 32])).repeat(64);
    let line = good.lines().last().unwrap();
    for bad in [
        String::new(),
        good.replace("old 3", "old 03"),
        good.replace("old 3", "old +3"),
        good.replace("old 3", "old 18446744073709551616"),
        good.replace("old 3\n", "old 3\nAAAA\n"),
        good.replace("old 3\n", &format!("old 3\n{long}")),
        good.replace("\n7\n", "\n07\n"),
        good.replace("\n7\n", "\n\n7\n"),
        good.replace("\n7\n", "\n"),
        good.replace('\n', "\r\n"),
        good.replace("— ", "- "),
        good.trim_end().to_owned(),
        format!("{good}\n"),
        format!("{good}{}", format!("{line}\n").repeat(100)),
    ] {
        let read = bad.parse::<Submission>().and_then(|submission| submission.checkpoint());
        assert!(read.is_err(), "{bad}");
    }
}

#[test]
fn keys_are_read_back_and_a_changed_one_is_refused() {
    let key = signer("w.example/1", KeyKind::Witness, 7).key().clone();
    let text = key.to_string();
    assert_eq!(format!("{text}\n").parse(), Ok(key.clone()));
    let of = |bytes: &[u8]| format!("w+00000000+{}", STANDARD.encode(bytes));
    for (bad, error) in [
        ("w.example/1".to_owned(), KeyError::Form),
        (text.replace("/1+", "/2+"), KeyError::Id),
        (text.replace("w.example", "w example"), KeyError::Name),
        (text.replace("w.example", "\u{1b}[2J"), KeyError::Name),
        (of(&[2; 33]), KeyError::Type(2)),
        (of(&[&[4][..], &[0; 32]].concat()), KeyError::Point),
    ] {
        assert_eq!(bad.parse::<VerifierKey>(), Err(error), "{bad}");
    }

    let alias = signer("alias", KeyKind::Witness, 7).key().clone();
    let policy = |keys: &[&VerifierKey], needed| {
        WitnessPolicy::new(keys.iter().map(|key| (*key).clone()).collect(), needed).unwrap_err()
    };
    assert_eq!(policy(&[&key, &alias], None), PolicyError::Twice("alias".to_owned()));
    assert_eq!(policy(&[log().key()], None), KeyError::NotOfWitness.into());
    let of_type_1 = signer("w.example/1", KeyKind::Log, 7).key().clone();
    assert_eq!(policy(&[&key, &of_type_1], None), PolicyError::Twice("w.example/1".to_owned()));
    assert_eq!(of_type_1.of_kind(KeyKind::Witness), Ok(key.clone()));
    assert_eq!(policy(&[&key], Some(0)), PolicyError::Count(1));
    assert_eq!(policy(&[&key], Some(2)), PolicyError::Count(1));
    assert_eq!(policy(&[], None), PolicyError::Count(0));
}

/// The cases that the verifiers in Python and TypeScript run, too. If this fails, it prints the new file.
#[test]
fn a_verifier_takes_only_blocks_that_enough_named_witnesses_have_seen() {
    use CosignedError::{NotIncluded, OtherLog, TooFew, WrongSignature};

    let (ledger, fork) = (Ledger::new(20), Ledger::new(4));
    let [a, b, c] = [("a.example", 11), ("b.example", 12), ("c.example", 13)]
        .map(|(name, seed)| signer(name, KeyKind::Witness, seed));
    let keys = vec![a.key().clone(), b.key().clone(), c.key().clone()];
    let policy = WitnessPolicy::new(keys.clone(), Some(2)).unwrap();
    let signed = |text: String, witnesses: &[&NoteSigner]| {
        let log = log();
        let signers = std::iter::once(&log).chain(witnesses.iter().copied());
        Note { signatures: signers.map(|signer| signer.sign(&text, TIME)).collect(), text }
    };
    let note = |witnesses: &[&NoteSigner]| signed(ledger.note(11).text, witnesses);
    let path = |id| ledger.history.path(id, 11).unwrap();
    let file = |note: Note| Cosigned::new(&note, &path(6));
    let good = note(&[&a, &b]);
    let edited = |from, to| signed(good.text.replace(from, to), &[&a, &b]);
    let with = |line| {
        let mut note = good.clone();
        note.signatures.push(line);
        file(note)
    };
    let mut late = c.sign(&good.text, TIME);
    late.signature[7] ^= 1;
    let (imposter, stranger) =
        (signer("b.example", KeyKind::Witness, 14), signer("d.example", KeyKind::Witness, 15));
    let block = (6, ledger.hashes[6]);
    let missing = vec!["b.example".to_owned(), "c.example".to_owned()];
    let few = || Err(TooFew { found: 1, needed: 2, missing: missing.clone() });
    let outside = |id| Err(NotIncluded(BlockId(id)));
    let both = || Ok(vec!["a.example", "b.example"]);

    let cases = [
        ("two of three", file(good.clone()), block, both()),
        ("the head", Cosigned::new(&good, &path(10)), (10, ledger.hashes[10]), both()),
        ("a stranger's line is ignored", with(stranger.sign("another text\n", 1)), block, both()),
        ("one of three", file(note(&[&a])), block, few()),
        ("one witness twice", file(note(&[&a, &a])), block, few()),
        ("another key under a witness's name", file(note(&[&a, &imposter])), block, few()),
        ("a changed time", with(late), block, Err(WrongSignature("c.example".to_owned()))),
        (
            "a cosignature of another history",
            with(c.sign(&fork.note(11).text, TIME)),
            block,
            Err(WrongSignature("c.example".to_owned())),
        ),
        ("another group's log", file(edited("5f0e", "6f0e")), block, Err(OtherLog)),
        ("a further line", file(edited("=\n", "=\nmore\n")), block, Err(OtherLog)),
        ("a block of another history", file(good.clone()), (6, fork.hashes[6]), outside(6)),
        ("a block at another place", file(good.clone()), (7, ledger.hashes[6]), outside(7)),
        (
            "a block after the checkpoint",
            Cosigned::new(&good, &path(10)),
            (11, ledger.hashes[10]),
            outside(11),
        ),
        ("a short path", Cosigned::new(&good, &path(6)[1..]), block, outside(6)),
        ("no checkpoint", Cosigned::default(), block, Err(CosignedError::Absent)),
    ];
    let cases = cases.map(|(name, file, (id, hash), expected)| {
        let found = policy.check(&file, group(), (BlockId(id), &hash));
        let found = found.as_ref().map(|all| all.iter().map(|one| &*one.name).collect::<Vec<_>>());
        assert_eq!(found.map_err(Clone::clone), expected, "{name}");
        json!({
            "name": name, "group_id": group(), "block_id": id, "block_hash": hash,
            "checkpoint": file.checkpoint, "inclusion": file.inclusion,
            "witnesses": keys, "min_cosignatures": 2, "cosigners": expected.ok(),
        })
    });
    let made = json!({ "cases": cases });
    let stored = include_str!("../../../../../vectors/cosignatures.json");
    assert!(serde_json::from_str::<Value>(stored).unwrap() == made, "\n{made:#}\n");
}
