use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::recipient::EncryptKey;

use super::*;
use crate::chain::generation::Generations;
use crate::chain::keyring::{Recipient, wrap};
use crate::chain::test_support::rng;
use crate::chain::trx::encrypt_payload;
use crate::encoding::codec::Canonical as _;
use crate::encoding::ids::GroupId;
use crate::governance::{self, WrappedKey};
use crate::state::{State, WriteSet, sealed};

const GROUP: GroupId = GroupId::from_random([1; 16]);
const SEED_KEY: SymmetricKey = SymmetricKey([7; 32]);

fn member(number: u8) -> Recipient {
    let key = EncryptKey::generate(&mut rng(number.into()));
    Recipient { group: GROUP, address: [number; 20], key }
}

fn ring_of(number: u8, state: &State) -> KeyRing {
    let mut ring = KeyRing::from(SEED_KEY).with_recipient(member(number));
    ring.follow(state);
    ring
}

/// Makes the next generation for these members. It is in force from `first` on, if that is given.
fn rotate(state: &mut State, members: &[u8], first: Option<u64>) -> WrappedKey {
    let generation = Generation(governance::newest_generation(state) + 1);
    let members = members.iter().map(|number| ([*number; 20], member(*number).key.public()));
    let members = &members.collect();
    let made =
        WrappedKey::make(&mut rng(100 + u64::from(generation.0)), GROUP, generation, members);
    let mut writes = WriteSet::new();
    writes.put(KEYS, generation.to_array(), made.to_bare_bytes()).unwrap();
    if let Some(first) = first {
        writes.put(GENERATIONS, generation.to_array(), first.to_be_bytes()).unwrap();
    }
    state.apply(&writes);
    made
}

#[test]
fn a_wrap_serves_one_member_group_generation_and_commitment() {
    let made = rotate(&mut State::new(), &[1, 2], None);
    let first = Generation(1);
    assert_eq!(made.open(first, &member(1)).unwrap(), made.open(first, &member(2)).unwrap());
    assert_eq!(made.open(first, &member(3)), Err(WrapError::Missing));
    assert_eq!(made.open(Generation(2), &member(1)), Err(WrapError::Wrong));
    let elsewhere = Recipient { group: GroupId::from_random([2; 16]), ..member(1) };
    let thief = Recipient { address: [1; 20], ..member(3) };
    for other in [elsewhere, thief] {
        assert_eq!(made.open(first, &other), Err(WrapError::Wrong));
    }
    let mut split = made.clone();
    let other = wrap(&mut rng(9), (GROUP, first), &SEED_KEY, &member(2).key.public());
    split.wraps[1].1 = other;
    assert_eq!(split.open(first, &member(2)), Err(WrapError::Wrong));
}

#[test]
fn a_ring_opens_each_block_with_its_own_key_and_asks_only_for_keys_in_use() {
    let mut state = State::new();
    rotate(&mut state, &[1, 2], Some(2));
    rotate(&mut state, &[1], None);
    rotate(&mut state, &[1], Some(9));
    rotate(&mut state, &[1], None);
    let (stays, removed) = (ring_of(1, &state), ring_of(2, &state));
    assert_eq!((stays.in_force(), governance::generation(&state)), (Generation(3), 3));
    assert_eq!([1, 2, 8, 9].map(|id| stays.at(BlockId(id)).in_force().0), [0, 1, 1, 3]);
    assert_eq!(Vec::from_iter(removed.wanted()), [Generation(3), Generation(4)]);
    assert_eq!((stays.lacks(), removed.lacks()), (None, Some(Generation(3))));
    assert_eq!(removed.lacks_up_to(BlockId(8)), None);
    let data = encrypt_payload(stays.key_in_force().unwrap(), &mut rng(1), b"new");
    assert_eq!(stays.open(BlockId(9), &data).as_deref(), Some(&b"new"[..]));
    assert_eq!((stays.open(BlockId(8), &data), removed.open_any(&data)), (None, None));
    let waiting = sealed::seal_waiting(&stays.at(BlockId(9)), "m", b"k", b"v");
    assert_eq!(sealed::open_waiting(&stays, "m", b"k", &waiting).as_deref(), Some(&b"v"[..]));
    assert_eq!(sealed::open_waiting(&removed, "m", b"k", &waiting), None);
}

#[test]
fn a_ring_keeps_no_key_that_the_state_does_not_commit_to() {
    let mut state = State::new();
    rotate(&mut state, &[1], Some(2));
    let early = state.clone();
    rotate(&mut state, &[1], Some(5));
    let (first, whole) = (Generation(1), ring_of(1, &state));
    let mut newcomer = KeyRing::from(SEED_KEY).with_recipient(member(3));
    newcomer.add(first, SymmetricKey([9; 32]));
    newcomer.follow(&state);
    let to_newcomer = |key| wrap(&mut rng(4), (GROUP, first), key, &member(3).key.public());
    let wrong = SEED_KEY;
    assert!(!newcomer.take(first, &to_newcomer(&wrong)) && newcomer.key(first).is_none());
    assert!(newcomer.take(first, &to_newcomer(whole.key(first).unwrap())));
    assert_eq!(newcomer.lacks(), Some(Generation(2)));
    // A member whose ledger is behind must not give a key to those whom later blocks remove.
    let mut restored = KeyRing::from(SEED_KEY);
    restored.add_secret(&whole.to_secret());
    restored.follow(&early);
    assert!(restored.committed(first).is_some() && restored.committed(Generation(2)).is_none());
    restored.follow(&state);
    assert_eq!(restored.key_in_force(), whole.key_in_force());
}
