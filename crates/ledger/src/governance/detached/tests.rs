use super::*;
use crate::encoding::codec::{Reader, Writer};

fn reference(readers: Readers) -> Reference {
    let commitment = Manifest::of([7; 32], b"12.50").commitment();
    Reference { commitment, size: 5, writer: "Bob Ltd".to_owned(), readers, after: 9, until: 100 }
}

fn named(names: &[&str]) -> Readers {
    Readers::Named(names.iter().map(ToString::to_string).collect())
}

#[test]
fn a_reference_has_one_encoding() {
    for readers in [Readers::All, named(&["Bob Ltd", "Müller & Söhne"])] {
        let reference = reference(readers);
        let text = reference.encode();
        assert_eq!(Reference::decode(text.as_bytes()), Some(reference));
        let others = [
            text.replace(",\"size\"", ", \"size\""),
            text.replace("\"size\":5", "\"size\":5,\"size\":6"),
            text.replace("\"size\":5", "\"size\":1073741825"),
            text.replace("Bob", "\\u0042ob"),
            text.replace('}', ",\"readers2\":[]}"),
            text.clone() + "\n",
        ];
        others
            .iter()
            .for_each(|other| assert_eq!(Reference::decode(other.as_bytes()), None, "{other}"));
    }
    for readers in [&[][..], &["Alice"], &["Bob Ltd", "Alice"], &["Bob Ltd", "Bob Ltd"]] {
        assert_eq!(Reference::decode(reference(named(readers)).encode().as_bytes()), None);
    }
}

/// The tests of the Python and TypeScript verifiers read the same file.
#[test]
fn commitments_are_those_of_the_vectors() {
    #[derive(serde::Deserialize)]
    struct Case {
        size: usize,
        commitment: quorate_crypto::hash::Digest,
    }
    let file: serde_json::Value =
        serde_json::from_str(include_str!("../../../../../vectors/detached.json")).expect("JSON");
    let cases: Vec<Case> = serde_json::from_value(file["cases"].clone()).expect("cases");
    assert!(cases.iter().any(|case| case.size > 2 * PIECE));
    for Case { size, commitment } in cases {
        let value = Vec::from_iter((0..size).map(|at| (at % 251) as u8));
        let mut hashes = PieceHashes::default();
        value.chunks(PIECE).for_each(|piece| hashes.add(piece));
        let manifest = hashes.with_salt([7; 32]);
        assert_eq!(
            (manifest.commitment(), &manifest),
            (commitment, &Manifest::of([7; 32], &value))
        );
        assert_ne!(Manifest::of([8; 32], &value).commitment(), commitment);

        let mut writer = Writer::new();
        manifest.write(&mut writer);
        let bytes = writer.finish();
        assert_eq!(bytes.len(), Manifest::encoded_length(size as u64));
        assert_eq!(Manifest::read(&mut Reader::new(&bytes), size as u64).as_ref(), Ok(&manifest));
        assert!((0..).zip(value.chunks(PIECE)).all(|(at, piece)| manifest.has(at, piece)));
        assert!(!manifest.has(manifest.pieces(), b""));
    }
}
