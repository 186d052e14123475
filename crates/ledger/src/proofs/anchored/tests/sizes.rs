//! A proof stays small in a large group, has nothing but its item, and takes any number of links.

use super::*;
use crate::chain::header::block_hash;
use crate::chain::history::{root_before, root_from};
use crate::state::legacy::{PathEnd, StatePath};

/// The layout's worst case: 2^24 blocks, and a way with 28 hashes and 12 empty halves, where a million keys usually
/// give 20 hashes. Only the hashes beside the two paths are made up.
#[test]
fn a_file_has_at_most_4096_bytes_beside_its_item() {
    const EMPTY: Digest = Digest(*b"SPARSE_MERKLE_PLACEHOLDER_HASH__");
    let (now, (map, key)) = (STORY.now(), ("orders", "1001"));
    let shown = now.written((2, 0), map, key).shown;
    let (way, end) = (shown.key_hash(), PathEnd::Value(shown.entry.encode().into()));
    let siblings = Vec::from_iter((0..40).map(|up| if up < 12 { EMPTY } else { Digest([up; 32]) }));
    let mut part = StatePart::Shown(Box::new(shown));
    for (sibling, depth) in siblings.iter().zip((0..40).rev()) {
        let beside = if *sibling == EMPTY { StatePart::Empty } else { StatePart::Hash(*sibling) };
        let is_right = way.0[depth / 8] & (0x80 >> (depth % 8)) != 0;
        part = StatePart::Halves(Box::new(if is_right { [beside, part] } else { [part, beside] }));
    }

    let (head, id, path) = (BlockId(9_999_999), BlockId(1 << 24), vec![Digest([1; 32]); 24]);
    let tie = Tie { head, digest: Digest([2; 32]), path };
    let head_hash = block_hash(head, &root_before(head.0, id.0, &tie.path).unwrap(), &tie.digest);
    let anchor = Anchor { head, head_hash, ..now.anchor() };
    let mut header = BlockHeader { id, ..now.header(7) };
    let roots = header.roots.as_mut().unwrap();
    roots.checkpoint_root = StatePath { end, siblings }.root(map, key.as_bytes()).unwrap();
    roots.commitments.as_mut().unwrap().history =
        root_from(&head_hash, head.0, id.0, &tie.path).unwrap();
    let basis = Basis::Certified {
        start: Start::Summary(now.group.summary()),
        links: Vec::new(),
        certificate: now.group.certify(&header).bare(),
        header,
        tie: Some(tie),
        earlier: None,
    };
    let proof =
        Proof { basis, claim: Claim::Values { keys: vec![(map.to_owned(), key.into())], part } };

    let proved = check(&proof, &Trust::anchor(anchor)).unwrap();
    assert_eq!((proved.standing.level, proved.standing.producers), (Level::Extends, 4));
    assert_eq!(proved.facts.keys()[0].content.plain(), Some(&b"paid"[..]));
    // The item counts only once here, although the file has map and key twice, and all of it in base64.
    let file = serde_json::to_vec(&ProofFile::new(anchor.group, &proof)).unwrap();
    let beside = file.len() - map.len() - key.len() - "paid".len();
    assert!(beside <= 4096, "{beside} bytes");
}

#[test]
fn a_proof_of_one_item_has_no_other_value_and_no_key_of_the_group() {
    let now = STORY.now();
    let secret = now.blocks[&3].0.salting.as_ref().unwrap().secret.0;
    let other_key = now.written((3, 2), "orders", "1002").shown.disclosed;
    let secrets: [&[u8]; 7] =
        [&now.group.cipher.0, &secret, &other_key, b"shipped", b"250000", b"salaries", b"bolts"];
    let post = Claim::Item(Box::new(now.item(3, 0)));
    for proof in [now.prove(None, now.values(&[("orders", "1001")])), now.certified(None, 3, post)]
    {
        let bytes = proof.to_bytes();
        for secret in secrets {
            assert!(!bytes.windows(secret.len()).any(|part| part == secret), "{secret:?}");
        }
    }
}

#[test]
#[ignore = "slow: signs and checks 16,400 links"]
fn the_number_of_links_has_no_limit() {
    let (mut world, anchor) = (STORY.now().clone(), STORY.now().anchor());
    (0..16_400).for_each(|_| world.hand_over(30..31));
    let proved = check(&world.prove(Some(&anchor), Claim::Block), &Trust::anchor(anchor)).unwrap();
    assert_eq!(proved.anchor, Some(world.anchor()));
}
