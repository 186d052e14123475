//! The judgement, case by case.

use quorate_replica::api::Awaited;

use super::judge;
use crate::health::Absence::{self, HeldBack, NewIdentity, NoKeys, Stalled, Unheard, Unreachable};
use crate::health::Kind::{self, Blocks, Cft, Chain};
use crate::health::{Behind, Facts, Voter, Wait};

/// A group of `total` voters `v0`, `v1`, ..., the last ones absent. This node is `v0`.
fn group(kind: Kind, total: usize, absent: &[Absence]) -> Facts {
    let voter = |place: usize| Voter {
        key: format!("v{place}"),
        own: place == 0,
        absence: absent.get(total - 1 - place).cloned(),
        ..Voter::default()
    };
    Facts {
        group: "G".to_owned(),
        kind,
        voters: (0..total).map(voter).collect(),
        ..Facts::default()
    }
}

fn waits(what: Awaited, facts: Facts) -> Facts {
    let absent = facts.voters.iter().filter(|voter| voter.absence.is_some());
    let missing: Vec<String> = absent.map(|voter| voter.key.clone()).collect();
    let there = Some(facts.voters.len() - missing.len());
    Facts {
        waiting: Some(Wait { what, since: "then".to_owned(), there, needed: 2, missing }),
        ..facts
    }
}

#[test]
fn each_situation_has_its_verdict() {
    let four = || group(Blocks, 4, &[]);
    let why = || Some("why".to_owned());
    let behind = |pruned_to| Some(Behind { own: 0, head: 530, pruned_to });
    let two_gone = || group(Blocks, 4, &[Unreachable, Unreachable]);
    let with_chain = |chain| Facts { chains: [("c".to_owned(), chain)].into(), ..four() };
    // State, works, ready, spare voters.
    let cases = [
        (group(Blocks, 1, &[]), ("ok", true, true, 0)),
        (group(Blocks, 3, &[]), ("ok", true, true, 0)),
        (four(), ("ok", true, true, 1)),
        (
            Facts { waiting_key: Some((2, vec!["v1".to_owned()])), ..four() },
            ("key_waits", true, true, 1),
        ),
        (group(Blocks, 4, &[Unreachable]), ("at_risk", true, true, 0)),
        (group(Blocks, 4, &[NoKeys]), ("at_risk", true, true, 0)),
        (group(Blocks, 6, &[Unheard]), ("at_risk", true, true, 0)),
        (group(Blocks, 7, &[Stalled]), ("at_risk", true, true, 1)),
        (group(Blocks, 3, &[HeldBack]), ("no_quorum", false, true, -1)),
        (two_gone(), ("no_quorum", false, true, -1)),
        (Facts { relayed: true, ..two_gone() }, ("at_risk", true, true, -1)),
        (waits(Awaited::Epoch, two_gone()), ("stands_still", false, false, -1)),
        (waits(Awaited::ConsensusChange, four()), ("change_waits", true, true, 1)),
        (group(Cft, 2, &[]), ("ok", true, true, 0)),
        (group(Cft, 3, &[NewIdentity]), ("at_risk", true, true, 0)),
        (group(Cft, 5, &[Unreachable]), ("at_risk", true, true, 1)),
        (group(Cft, 4, &[Unreachable, Stalled]), ("no_quorum", false, true, -1)),
        (waits(Awaited::Join, group(Cft, 1, &[])), ("waits_to_join", false, false, 0)),
        (Facts { retired: true, ..group(Cft, 3, &[]) }, ("retired", false, true, 1)),
        (group(Chain, 3, &[Unreachable]), ("no_quorum", false, true, -1)),
        (group(Chain, 4, &[Absence::Failing]), ("at_risk", true, true, 0)),
        (with_chain(group(Chain, 4, &[])), ("ok", true, true, 1)),
        (with_chain(Facts { stopped: why(), ..four() }), ("parallel_chain", true, true, 1)),
        (Facts { behind: behind(None), ..four() }, ("behind", false, false, 1)),
        (Facts { behind: behind(Some(512)), ..four() }, ("pruned", false, false, 1)),
        (Facts { refused: true, ..four() }, ("refused", false, true, 1)),
        (Facts { refused: true, behind: behind(None), ..four() }, ("refused", false, false, 1)),
        (Facts { joining: true, ..four() }, ("joining", false, false, 1)),
        (Facts { stalled: why(), ..four() }, ("stalled", false, false, 1)),
        (Facts { stopped: why(), ..four() }, ("stopped", false, false, 1)),
        (Facts { silent: why(), ..four() }, ("held_back", false, false, 1)),
        (Facts { forked: true, ..four() }, ("forked", false, true, 1)),
        (group(Blocks, 1, &[Absence::Behind]), ("no_quorum", false, true, -1)),
        (Facts { clock: why(), ..four() }, ("wrong_clock", true, true, 1)),
    ];
    for (facts, expected) in cases {
        let health = judge(&facts);
        let spare = health.voters.expect("there are voters").spare;
        assert_eq!((&*health.state, health.works, health.ready, spare), expected, "{facts:?}");
        assert_eq!(health.at_risk, facts.voters.iter().any(|voter| voter.absence.is_some()));
    }
    assert_eq!(judge(&Facts::default()).voters, None);
}

#[test]
fn remedies_name_their_commands() {
    let pruned = Some(Behind { own: 0, head: 530, pruned_to: Some(512) });
    let cases = [
        (group(Blocks, 4, &[NoKeys]), "`quorate consensus renew G`"),
        (group(Cft, 3, &[NewIdentity]), "`quorate member replace v2 NEW --group G`"),
        (waits(Awaited::Epoch, group(Blocks, 2, &[Unreachable])), "change G --remove KEY"),
        (Facts { behind: pruned, ..Facts::default() }, "--from-checkpoint"),
    ];
    for (facts, command) in cases {
        let findings = judge(&facts).findings;
        let [Some(remedy)] = findings.iter().map(|f| f.remedy.as_ref()).collect::<Vec<_>>()[..]
        else {
            panic!("{findings:?}");
        };
        assert!(remedy.contains(command), "{remedy}");
    }
}

#[test]
fn reported_numbers_keep_their_meaning() {
    let reported = [Absence::Failing, Stalled, Absence::Behind, NoKeys, HeldBack];
    for (absence, number) in reported.into_iter().zip(1..) {
        assert_eq!((absence.number(), Absence::of_number(number)), (number, Some(absence)));
    }
    assert_eq!((Absence::of_number(0), Absence::of_number(99)), (None, Some(Absence::Failing)));
}
