//! Blocks of format 5 on a state that has a folder.

use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::block::BlockSecret;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::governance::billing::Recorder;
use quorate_ledger::state::write_log::Author;
use quorate_ledger::state::{
    DeferredWrites, HeadTree, ReadAhead, State, StateTree, StateView, WriteSet,
};

use super::*;

static KEY: SymmetricKey = SymmetricKey([1; 32]);

fn folder(disk: &MemDisk, cache: u64) -> Arc<StateFolder> {
    let keys = (&KEY, &mut ChaCha8Rng::seed_from_u64(1));
    StateFolder::new(|| disk.clone(), &Cache::new(cache), keys, false)
}

/// Each of 2,000 items appends to a value. Some keys are new, and some are written twice.
fn execute(state: &State, block: u64) -> WriteSet {
    let sender = MemberKey::generate(&mut ChaCha8Rng::seed_from_u64(1)).public().to_string();
    let keys = Vec::from_iter((0..2000_u64).map(|it| (it % 1900 * block).to_be_bytes()));
    let ahead = ReadAhead::of(state, &KEY, keys.iter().map(|key| ("m", &key[..], true)));
    let (mut view, mut ends) = (StateView::opening(state, &KEY).with_ahead(&ahead), Vec::new());
    for key in &keys {
        let (mark, old) = (view.mark(), view.compared("m", key).unwrap_or_default());
        let new = [&old[..], &[block as u8]].concat();
        view.put("m", key, new).expect("it fits");
        let trx = TrxId::from_random([mark as u8; 16]).to_string();
        view.attribute(mark, || Author { trx, sender: sender.clone() });
        ends.push(view.mark());
    }
    let recorder = Recorder::new(BlockId(block), &BlockSecret([2; 32]), &KEY, false);
    recorder.record_with((state, &ahead), view.into_logged().1, &ends).0
}

#[test]
fn a_block_has_the_same_writes_and_root_on_any_number_of_threads() {
    let roots = |threads| {
        let (folder, mut state) = (folder(&MemDisk::default(), 1 << 30), State::new());
        folder.set_threads(threads);
        state.set_files(Some(folder));
        let (mut tree, mut roots) = (StateTree::of(&state), Vec::new());
        for block in 1..4 {
            let writes = execute(&state, block);
            tree = tree.after_by(state.workers(), &writes);
            state.apply(&writes);
            roots.push((writes.digest(), tree.root()));
        }
        assert_eq!(tree.root(), StateTree::of(&state).root());
        roots
    };
    let alone = roots(1);
    assert_eq!([roots(2), roots(4)], [alone.clone(), alone]);
}

#[test]
fn deferred_blocks_lead_to_the_same_root_and_leave_a_copy_of_the_tree_unchanged() {
    let mut state = State::new();
    let mut tree = StateTree::of(&state);
    // The blocks of each update overwrite each other's keys.
    for blocks in [1..=3, 4..=4, 5..=8] {
        let copy = tree.clone();
        let root = tree.root();
        let mut deferred = DeferredWrites::default();
        for block in blocks {
            let writes = execute(&state, block);
            assert!(DeferredWrites::accepts(&writes));
            deferred.add(&writes);
            state.apply(&writes);
        }
        deferred.apply(state.workers(), &mut tree);
        assert_eq!(tree.root(), StateTree::of(&state).root());
        assert_eq!(copy.after(&WriteSet::new()).root(), root);
    }
    assert!(
        !DeferredWrites::accepts(&WriteSet::new()),
        "a set of an earlier format has no records"
    );
}

#[test]
fn a_lent_tree_comes_back_and_the_file_takes_it_and_the_next_one() {
    let (disk, mut state) = (MemDisk::default(), State::new());
    let first = folder(&disk, 512 << 10);
    first.set_threads(2);
    state.set_files(Some(first.clone()));
    let commit = |state: &mut State, head: &mut HeadTree| {
        state.demand_commit();
        state.keep(Some(head.get_mut()), Default::default(), &[]).expect("written");
    };
    let mut head = HeadTree::new(StateTree::of(&state), None);
    for block in 1..8 {
        let (writes, root) = (execute(&state, block), head.get().root());
        let next = head.lend(state.workers(), &writes);
        assert!(head.is_lent());
        if block % 3 != 0 {
            commit(&mut state, &mut head);
        }
        assert_eq!(head.get().root(), root);
        state.apply(&writes);
        head = HeadTree::new(next, Some(&head));
        if block % 2 != 0 {
            commit(&mut state, &mut head);
        }
    }
    let (root, keys) = (head.get().root(), Vec::from_iter(state.iter("m").map(|(key, _)| key)));
    first.close();
    let kept = folder(&disk, 1 << 30).recover(|_| true).expect("the disk works").expect("a state");
    // This loads each page, and compares it with the hash above it.
    let mut nothing = WriteSet::new();
    (0..20_000_u32).for_each(|key| nothing.delete("other", key.to_be_bytes()).expect("it fits"));
    assert_eq!(kept.tree.expect("a tree").after(&nothing).root(), root);
    assert!(kept.state.iter("m").map(|(key, _)| key).eq(keys));
}

#[test]
fn after_a_proof_some_blocks_leave_the_tree_as_it_is() {
    let state = State::new();
    let (writes, tree) = (execute(&state, 1), StateTree::of(&state));
    let mut head = HeadTree::new(tree.clone(), None);
    assert_eq!(head.for_proof().root(), tree.root());
    let lends = [(); 5].map(|()| {
        let _ = head.lend(state.workers(), &writes);
        let is_lent = head.is_lent();
        head = HeadTree::new(tree.clone(), Some(&head));
        is_lent
    });
    assert_eq!(lends, [false, false, false, false, true]);
}
