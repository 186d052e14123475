use proptest::prelude::*;

use super::*;
use crate::chain::block::BlockSecret;
use crate::chain::test_support::member;
use crate::encoding::ids::{BlockId, TrxId};
use crate::encoding::limits::MAX_COUNTED_AT_ONCE;
use crate::governance;
use crate::governance::billing::Recorder;
use crate::governance::billing::recorder::tests::CIPHER;
use crate::governance::maps::{GROUP, QUOTAS, REVISION};

const NAMES: [&str; 4] = ["m", "public:m", "quorate.m", QUOTAS];
const QUOTA: u64 = 1_000;

/// Sender, whether it is billed, and writes: map, key, length of the value.
type Item = (u64, bool, Vec<(usize, u8, Option<usize>)>);

fn items() -> impl Strategy<Value = Vec<Item>> {
    let write = (0..3usize, 0..3u8, prop::option::weighted(0.7, 0..300usize));
    prop::collection::vec((1..4u64, any::<bool>(), prop::collection::vec(write, 0..4)), 1..8)
}

/// Executes a block. Returns the state after it, and for each item whether its quota has admitted it.
fn execute(base: &State, block: u64, items: &[Item], is_metered: bool) -> (State, Vec<bool>) {
    let (mut view, mut meter) = (StateView::opening(base, &CIPHER), Meter::new(base, false));
    let (mut ends, mut admitted) = (Vec::new(), Vec::new());
    for (place, (sender, is_billed, writes)) in (0..).zip(items) {
        let (mark, before) = (view.mark(), view.writes().clone());
        view.begin();
        for (map, key, length) in writes {
            match length {
                _ if NAMES[*map] == QUOTAS => view.put(QUOTAS, [], QUOTA.to_be_bytes()),
                Some(length) => view.put(NAMES[*map], [*key], vec![7; *length]),
                None => view.delete(NAMES[*map], [*key]),
            }
            .unwrap();
        }
        let (trx, sender) = (TrxId::from_random([place; 16]), member(*sender).public());
        view.attribute(mark, || Author { trx: trx.to_string(), sender: sender.to_string() });
        if *is_billed {
            view.bill(mark);
        }
        admitted.push(!is_metered || !is_billed || meter.admits(&view, &ends));
        if admitted.last() == Some(&false) {
            view.undo();
            assert_eq!((view.mark(), view.writes()), (mark, &before));
        }
        ends.push(view.mark());
    }
    let recorder = Recorder::new(BlockId(block), &BlockSecret([1; 32]), &CIPHER, false);
    let mut state = base.clone();
    state.apply(&recorder.record(base, view.into_logged().1, &ends).0);
    (state, admitted)
}

/// The state after a block with one item of member 1, which no meter judges.
fn written(base: &State, write: impl FnOnce(&mut StateView<'_>)) -> State {
    let mut view = StateView::opening(base, &CIPHER);
    write(&mut view);
    let (trx, sender) = (TrxId::from_random([0; 16]), member(1).public());
    view.attribute(0, || Author { trx: trx.to_string(), sender: sender.to_string() });
    let (ends, mut state) = ([view.mark()], base.clone());
    let recorder = Recorder::new(BlockId(1), &BlockSecret([1; 32]), &CIPHER, false);
    state.apply(&recorder.record(base, view.into_logged().1, &ends).0);
    state
}

fn revised(base: &State) -> State {
    written(base, |view| view.put(GROUP, REVISION, [1]).unwrap())
}

/// The rows of the accounts in a map.
fn rows(state: &State, map: &str) -> BTreeMap<Vec<u8>, u64> {
    let accounts = state.iter(map).filter_map(|(key, _)| Address::try_from(&key[..]).ok());
    accounts.map(|account| (account.to_vec(), stored(state, map, &account))).collect()
}

/// The usage of each account as the layout defines it.
fn sums(state: &State) -> BTreeMap<Vec<u8>, u64> {
    sums_of(state, |_| true)
}

fn tombstones(state: &State) -> BTreeMap<Vec<u8>, u64> {
    sums_of(state, |entry| entry.stored().is_none())
}

fn sums_of(state: &State, counts: fn(&Entry) -> bool) -> BTreeMap<Vec<u8>, u64> {
    let mut sums = BTreeMap::new();
    for (map, key, entry) in state.all_entries().filter(|(.., it)| it.payer != NOBODY && counts(it))
    {
        *sums.entry(entry.payer.to_vec()).or_default() +=
            (64 + map.len() + key.len() + entry.encode().len()) as u64;
    }
    sums
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Each item is also executed as a block of its own, without a meter. That shows what it costs.
    #[test]
    fn usage_is_the_sum_of_the_entries_and_the_meter_knows_it_at_each_place(items in items()) {
        let first = (9, false, vec![(0, 9, Some(1)), (1, 9, Some(1)), (3, 0, None)]);
        let base = execute(&State::new(), 1, &[first], false).0;
        let (whole, admitted) = execute(&base, 2, &items, true);
        let mut state = base;
        for ((block, item), admitted) in (2..).zip(&items).zip(admitted) {
            let next = execute(&state, block, std::slice::from_ref(item), false).0;
            let account = member(item.0).public().address();
            let [before, after] = [&state, &next].map(|state| governance::usage(state, &account));
            prop_assert_eq!(admitted, !item.1 || after <= before.max(QUOTA));
            state = if admitted { next } else { state };
        }
        let stored = whole.iter(USAGE).map(|(account, _)| {
            (account.to_vec(), governance::usage(&whole, account[..].try_into().unwrap()))
        });
        prop_assert_eq!(stored.collect::<BTreeMap<_, _>>(), sums(&whole));
        prop_assert_eq!(sums(&whole), sums(&state));
    }

    /// Member 1 begins with deleted keys near the end of their allowance, or far from it.
    #[test]
    fn the_meter_knows_at_each_place_what_deleted_keys_take(
        earlier in items(),
        items in items(),
        deleted in prop_oneof![0..3usize, 14..18usize],
    ) {
        let keys = || (0..deleted).map(|key| [key as u8; 850]);
        let base = written(&State::new(), |view| {
            view.put(QUOTAS, [], QUOTA.to_be_bytes()).unwrap();
            view.put("public:m", [9], [1]).unwrap();
            view.put("m", [9], [1]).unwrap();
            keys().for_each(|key| view.put("m", key, [1]).unwrap());
        });
        let base = written(&base, |view| keys().for_each(|key| view.delete("m", key).unwrap()));
        let base = revised(&execute(&base, 2, &earlier, false).0);
        let (whole, admitted) = execute(&base, 3, &items, true);
        let mut state = base;
        for ((block, item), admitted) in (3..).zip(&items).zip(admitted) {
            let next = execute(&state, block, std::slice::from_ref(item), false).0;
            let account = member(item.0).public().address();
            let [before, after] = [&state, &next].map(|state| Usage::of(state, &account).bytes);
            prop_assert_eq!(admitted, !item.1 || after <= before.max(QUOTA));
            prop_assert!(admitted || item.2.iter().any(|(.., value)| value.is_some()));
            state = if admitted { next } else { state };
        }
        prop_assert_eq!(rows(&whole, USAGE), sums(&whole));
        prop_assert_eq!(rows(&whole, DELETED), tombstones(&whole));
        prop_assert_eq!(tombstones(&whole), tombstones(&state));
    }
}

#[test]
fn an_upgraded_group_counts_its_tombstones_in_steps_while_members_write() {
    let account = member(1).public().address();
    let keys = || (0..MAX_COUNTED_AT_ONCE as u32 + 9).map(u32::to_be_bytes);
    let state = written(&State::new(), |view| {
        keys().for_each(|key| view.put("public:m", key, []).unwrap());
        ["public:a", "public:z"].iter().for_each(|map| view.put(map, [0], []).unwrap());
    });
    let state =
        written(&state, |view| keys().for_each(|key| view.delete("public:m", key).unwrap()));
    assert_eq!(Usage::of(&state, &account).deleted, None);
    let state = revised(&state);
    let usage = Usage::of(&state, &account);
    assert_eq!(
        (usage.deleted, usage.is_counting),
        (Some(MAX_COUNTED_AT_ONCE as u64 * (64 + 8 + 4 + 49)), true)
    );
    // One of each lies before the place that the count has reached, and one behind it.
    let state = written(&state, |view| {
        [keys().next(), keys().next_back()]
            .into_iter()
            .flatten()
            .for_each(|key| view.put("public:m", key, []).unwrap());
        ["public:a", "public:z"].iter().for_each(|map| view.delete(map, [0]).unwrap());
    });
    assert!(!Usage::of(&state, &account).is_counting);
    assert_eq!((rows(&state, USAGE), rows(&state, DELETED)), (sums(&state), tombstones(&state)));
}

#[test]
fn revision_2_counts_each_entry_of_a_detached_value_once_while_members_write() {
    let account = member(1).public().address();
    let entered = |base: &State, keys: &[u32]| {
        written(base, |view| {
            for key in keys {
                view.put(governance::detached::ENTRIES, key.to_be_bytes(), []).unwrap();
            }
            view.bill(0);
        })
    };
    let old = Vec::from_iter(1..2 * MAX_COUNTED_AT_ONCE as u32 + 9);
    let state = entered(&revised(&State::new()), &old);
    assert_eq!(Usage::of(&state, &account).deleted, Some(0));
    let state = written(&state, |view| view.put(GROUP, REVISION, [2]).unwrap());
    // One key lies before the place that the count has reached, and one behind it.
    let state = entered(&state, &[0, u32::MAX]);
    assert!(Usage::of(&state, &account).is_counting);
    let state = entered(&state, &[u32::MAX - 1]);
    assert!(!Usage::of(&state, &account).is_counting);
    assert_eq!(rows(&state, DELETED), sums(&state));
}
