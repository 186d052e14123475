use std::collections::BTreeMap;

use quorate_crypto::hash::{Digest, sha256};
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use uuid::Uuid;

use super::{Candidate, NotEnoughMembers, committee};
use crate::encoding::ids::GroupId;

const GROUP: GroupId = GroupId(Uuid::from_bytes([0x11; 16]));

/// Members whose secret keys are 1, 2, ..., with these weights.
fn candidates(weights: &[u8]) -> Vec<Candidate> {
    let member = |number: u8| {
        let mut secret = [0; 32];
        secret[31] = number;
        MemberKey::from_bytes(&secret).expect("a key").public()
    };
    (1..).zip(weights).map(|(n, weight)| Candidate { member: member(n), weight: *weight }).collect()
}

/// How often each of these members is chosen in 5,000 views.
fn counts(members: &[Candidate], faulty: usize) -> Vec<f64> {
    let mut counts: BTreeMap<MemberPublicKey, u32> = BTreeMap::new();
    for view in 0..5_000_u32 {
        let view = sha256(&view.to_be_bytes());
        for member in committee(GROUP, &view, members, faulty).expect("enough members") {
            *counts.entry(member).or_default() += 1;
        }
    }
    members.iter().map(|member| f64::from(counts[&member.member])).collect()
}

/// Computed by another program from the text of the module.
#[test]
fn committees_are_the_known_ones() {
    let equal = [1; 9];
    let unequal = [1, 1, 1, 1, 1, 16, 16, 1, 1];
    let known: [(&[u8], usize, u8, &[usize]); 8] = [
        (&equal, 1, 1, &[2, 4, 5, 7]),
        (&equal, 1, 2, &[8, 5, 9, 2]),
        (&equal, 2, 1, &[2, 6, 4, 5, 7, 1, 9]),
        (&equal, 2, 2, &[8, 1, 6, 5, 7, 9, 2]),
        (&unequal, 1, 1, &[6, 7, 4, 5]),
        (&unequal, 1, 2, &[8, 6, 9, 2]),
        (&unequal, 2, 1, &[6, 7, 4, 5, 1, 9, 3]),
        (&unequal, 2, 2, &[8, 7, 6, 1, 5, 9, 2]),
    ];
    for (weights, faulty, view, expected) in known {
        let members = candidates(weights);
        let chosen =
            committee(GROUP, &Digest([view; 32]), &members, faulty).expect("enough members");
        let expected: Vec<_> = expected.iter().map(|number| members[number - 1].member).collect();
        assert_eq!(chosen, expected, "f = {faulty}, view {view}");
    }
}

#[test]
fn neither_order_nor_repetition_of_the_candidates_matters() {
    let members = candidates(&[1, 2, 3, 4, 5, 6, 7, 8]);
    let mut again = members.clone();
    again.reverse();
    again.push(Candidate { weight: 1, ..members[2] });
    for view in 0..50_u8 {
        let view = Digest([view; 32]);
        let mut chosen = committee(GROUP, &view, &members, 2).expect("enough members");
        assert_eq!(committee(GROUP, &view, &again, 2).as_ref(), Ok(&chosen));
        chosen.sort_unstable();
        chosen.dedup();
        assert_eq!(chosen.len(), 7, "each member has one seat");
    }
}

#[test]
fn too_few_members_are_an_error() {
    let mut members = candidates(&[1; 3]);
    members.push(members[0]);
    let refused = committee(GROUP, &Digest::default(), &members, 1).expect_err("three members");
    assert_eq!(refused, NotEnoughMembers { members: 3, needed: 4, faulty: 1 });
    assert!(committee(GROUP, &Digest::default(), &members, 0).is_ok());
}

#[test]
fn members_take_part_equally_often() {
    let counts = counts(&candidates(&[1; 12]), 1);
    let expected = 5_000.0 * 4.0 / 12.0;
    let chi_squared: f64 = counts.iter().map(|count| (count - expected).powi(2) / expected).sum();
    // Exceeded by chance once in a thousand times, with 11 degrees of freedom.
    assert!(chi_squared < 31.3, "{chi_squared}: {counts:?}");
}

#[test]
fn a_member_of_weight_four_is_first_four_times_as_often() {
    let counts = counts(&candidates(&[1, 2, 4]), 0);
    for (count, share) in counts.iter().zip([1.0, 2.0, 4.0]) {
        let expected = 5_000.0 * share / 7.0;
        assert!((count - expected).abs() < 4.0 * expected.sqrt(), "{counts:?}");
    }
}
