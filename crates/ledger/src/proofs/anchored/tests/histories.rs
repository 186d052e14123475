//! Two heads are one history or a fork.

use super::world::World;
use super::*;
use crate::chain::block::BlockInfo;
use crate::chain::history::{History, Subtrees as _};
use crate::proofs::{Fork, ForkError, Reliance};
use crate::service::root::PrefixPath;

/// The committee keeps block 4, and signs a block 5 whose history has another block 3.
fn spliced() -> World {
    let mut world = STORY.after[4].clone();
    let mut hashes = Vec::from_iter((0..=4).map(|id| STORY.anchor(id).head_hash));
    hashes[3].0[0] ^= 1;
    world.group.history = History::from_iter(hashes);
    world.put("orders", "1002", "open");
    world
}

#[test]
fn a_few_hashes_show_whether_two_anchors_are_of_one_history() {
    let (now, forked) = (STORY.now(), STORY.forked(3, &["forged"; 2]));
    let [a0, a2, a4, a6, a7] = [0, 2, 4, 6, 7].map(|head| STORY.anchor(head));
    let by_history = |world: &World, earlier: Anchor| {
        let proof = world.fixed(&world.anchor(), earlier.head.0, Claim::Block);
        assert_eq!(
            world.anchor().compare(&earlier, Some(&proof)),
            earlier.compare(&world.anchor(), Some(&proof))
        );
        earlier.compare(&world.anchor(), Some(&proof))
    };
    assert_eq!(by_history(now, a4), Ok(Relation::OneHistory));
    assert_eq!(by_history(&forked, a2), Ok(Relation::OneHistory));
    assert_eq!(by_history(&forked, a4), Ok(Relation::Fork));
    assert_eq!(by_history(&spliced(), a4), Ok(Relation::Fork));
    for (earlier, later, proof) in [
        (a0, a7, now.prove(Some(&a0), Claim::Block)),
        (a2, a6, now.certified(Some(&a2), 6, Claim::Block)),
        (a2, a6, now.certified(Some(&a6), 2, Claim::Block)),
    ] {
        assert_eq!(earlier.compare(&later, Some(&proof)), Ok(Relation::OneHistory));
    }
    assert_eq!(a4.compare(&a4, None), Ok(Relation::OneHistory));
    assert_eq!(a4.compare(&STORY.forked(3, &["forged"]).anchor(), None), Ok(Relation::Fork));
}

#[test]
fn a_node_can_make_up_neither_a_fork_nor_one_history() {
    let (now, forked, [a4, a7]) =
        (STORY.now(), STORY.forked(3, &["forged"; 4]), [4, 7].map(|head| STORY.anchor(head)));
    for (later, proof) in [
        (a7, None),
        (a7, Some(forked.fixed(&forked.anchor(), 4, Claim::Block))),
        (a7, Some(forked.certified(Some(&a4), 4, Claim::Block))),
        (a7, Some(now.fixed(&a7, 3, Claim::Block))),
        (forked.anchor(), Some(now.fixed(&a7, 4, Claim::Block))),
        (forked.anchor(), Some(forked.prove(Some(&a4), Claim::Block))),
    ] {
        assert!(matches!(a4.compare(&later, proof.as_ref()), Err(ProofError::Uncompared(_))));
    }
}

fn head(world: &World) -> BlockInfo {
    let (header, certificate) = world.group.certified.last().unwrap();
    BlockInfo::new(header, certificate)
}

/// The fork of a head and the head of `later`, read from its file.
fn fork(earlier: &World, later: &World) -> Result<Fork, ForkError> {
    let (group, (id, size)) = (&later.group, (earlier.group.head.0.0, later.group.head.0.0));
    let path = group.history.path(id, size);
    let path = path.map(|siblings| PrefixPath { leaf: group.history.hash(id).unwrap(), siblings });
    let (heads, chain) =
        ([head(earlier), head(later)], (&group.chain.genesis, &group.chain.links[..]));
    Fork::read(&Fork::of_heads(heads, path, &group.descriptor(), &group.views, chain)?.to_json())
}

#[test]
fn an_anchor_alone_checks_a_fork_of_its_committee() {
    let (true_head, anchor) = (&STORY.after[4], STORY.anchor(2));
    for other in [STORY.forked(3, &["forged"]), STORY.forked(3, &["forged"; 3]), spliced()] {
        let fork = fork(true_head, &other).unwrap();
        assert_eq!((fork.finding.height, fork.finding.signed_both.len()), (4, 3));
        assert_eq!(fork.check(&Trust::anchor(anchor)).unwrap().level, Level::Signed);
        let later = Trust::anchor(STORY.anchor(6));
        assert!(matches!(fork.check(&later), Err(ForkError::Anchor(_))));
        let seeded = Trust { group: Some(true_head.group.descriptor()), ..later };
        assert_eq!(fork.check(&seeded).unwrap().rests_on, [Reliance::Owner]);
    }
    assert_eq!(fork(true_head, STORY.now()).err(), Some(ForkError::NoConflict));
}

#[test]
fn the_founder_cannot_make_up_a_fork_for_a_later_anchor() {
    let mut puppets = STORY.after[0].clone();
    puppets.hand_over(30..34);
    let [one, other] = ["paid", "open"].map(|value| {
        let mut world = puppets.clone();
        world.put("orders", "1001", value);
        world
    });
    let checked = fork(&one, &other).unwrap().check(&Trust::anchor(STORY.anchor(2)));
    assert!(matches!(checked, Err(ForkError::Anchor(ProofError::OtherHistory(_)))), "{checked:?}");
}

#[test]
fn a_block_that_the_upgrade_has_blanked_is_no_fork() {
    let mut world = World::founded_in(crate::encoding::format::Format::WITH_REFUSALS);
    world.put("public:stock", "bolts", "40");
    let old = world.clone();
    world.group.upgrade(&[crate::chain::test_support::member(1)]);
    let hashes = [world.group.views[0].parent.1, Digest::default(), world.group.head.1];
    world.group.history = History::from_iter(hashes);
    world.put("public:stock", "bolts", "39");
    assert_eq!(fork(&old, &world).err(), Some(ForkError::NoConflict));
}

#[test]
fn a_witness_record_keeps_a_header_of_format_5() {
    use crate::proofs::witness::{Head, HeadError, Record, signers};
    let (group, mut head) = (&STORY.now().group, head(STORY.now()));
    let record = Record::new(group.group, false, Head::Blocks(vec![head.clone()]));
    assert_eq!(Record::read(&record.to_json()), Some(record));
    assert_eq!(signers(&head, &group.descriptor(), &group.views).map(|keys| keys.len()), Ok(3));
    // JSON has room for a field that the hash does not cover.
    head.header.last_checkpoint = BlockId(1);
    assert_eq!(signers(&head, &group.descriptor(), &group.views), Err(HeadError::Header));
}
