//! The six test scenarios and the eight failure scenarios of parallel chains, with their own times.

use quorate_ledger::ids::BlockId;
use quorate_replica::parallel::member::Reason;
use quorate_simulator::parallel::{BLOCK_MS, World};

const MINUTE: u64 = 60_000;

/// All members have the same state and height, and everything is final.
fn all_agree(world: &World) {
    let (first, height) = (world.digest(0), world.hosts[0].status().produced);
    for host in 0..world.hosts.len() {
        assert_eq!(world.digest(host), first, "member {host}");
        assert_eq!(world.hosts[host].status().produced, height, "member {host}");
    }
    assert!(world.agreed(0) + 2 >= height, "{} of {height} are final", world.agreed(0));
}

/// The members start when the main chain has eight blocks already.
#[test]
fn t1_members_that_start_later_agree_from_the_first_height_on() {
    for intervals in [&[4][..], &[4, 4, 4, 4]] {
        let mut world = World::new(1, 1.max(intervals.len()), intervals);
        world.run(2 * MINUTE);
        assert_eq!(world.main_height(0), 8);
        world.start_all();
        world.run(10 * MINUTE);
        all_agree(&world);
        assert!(world.agreed(0) > 8);
        assert_eq!(world.settled(0, 1).unwrap().outcome.height, 1);
    }
}

#[test]
fn t2_two_of_four_with_another_interval_never_agree() {
    let mut world = World::new(2, 6, &[4, 4, 3, 3]);
    world.busy = 0.0;
    world.start_all();
    world.run(40 * MINUTE);
    assert_eq!(world.agreed(0), 0);
    assert!(world.hosts.iter().all(|host| host.status().produced > 30));
    let waits = Reason::NoAgreement { height: 1, said: 4, members: 4 };
    assert_eq!(world.hosts[0].status().reason, waits);
    // Members that have never agreed make 100 blocks and no more.
    world.run(180 * MINUTE);
    for host in &world.hosts {
        assert_eq!(host.status().produced, 100);
        assert_eq!(host.status().reason, Reason::NeverAgreed(100));
    }
}

#[test]
pub fn t3_three_of_four_agree_and_the_fourth_is_told() {
    let mut world = World::new(3, 6, &[4, 4, 4, 3]);
    world.busy = 0.0;
    world.start_all();
    world.run(40 * MINUTE);
    assert!(world.agreed(0) > 35, "{}", world.agreed(0));
    assert_eq!(world.settled(0, 9).unwrap().agreed.len(), 3);
    let before = world.hosts[3].status().produced;
    assert!(matches!(world.hosts[3].status().reason, Reason::Differs(_)));
    world.run(10 * MINUTE);
    assert!(world.hosts[3].status().produced > before + 10, "it goes on producing");
}

#[test]
fn t4_a_member_that_comes_later_commits_from_the_current_height_on() {
    let mut world = World::new(4, 6, &[4; 4]);
    (0..3).for_each(|host| world.start(host));
    world.run(10 * MINUTE);
    let agreed = world.agreed(0);
    assert!(agreed > 8, "three of four agree without it");
    world.start(3);
    world.run(10 * MINUTE);
    all_agree(&world);
    let first = world.hosts[3].sent.iter().flat_map(|(_, heights, _)| heights).min().unwrap();
    assert!(*first > agreed, "it said {first}, and {agreed} was final");
}

#[test]
fn t5_a_member_that_was_away_goes_on_with_its_data() {
    let mut world = World::new(5, 6, &[4; 4]);
    world.start_all();
    world.run(30 * MINUTE);
    let agreed = world.agreed(0);
    world.crash(3);
    world.run(10 * MINUTE);
    let meanwhile = world.agreed(0);
    assert!(meanwhile > agreed + 8, "the others go on");
    let before = world.hosts[3].sent.len();
    world.start(3);
    assert!(world.hosts[3].status().produced > 0, "it has its blocks");
    world.run(10 * MINUTE);
    all_agree(&world);
    let mut said = world.hosts[3].sent[before..].iter().flat_map(|(_, heights, _)| heights);
    assert!(said.all(|height| *height > meanwhile));
}

/// Commits that the main chain has taken back, and a
/// main chain that forks under the members.
#[test]
pub fn t6_a_fork_is_rolled_back_and_all_agree_again() {
    let mut world = World::new(6, 6, &[4; 4]);
    // Three members in one half, the fourth in the other.
    world.hosts[3].main = 5;
    world.start_all();
    world.run(10 * MINUTE);
    let split = world.agreed(0);
    for main in 3..6 {
        world.mains[main].side = 1;
    }
    world.run(5 * MINUTE);
    assert!(world.agreed(0) > split, "three of four agree");
    assert!(world.agreed(5) <= split + 2, "one of four agrees with nobody");
    let orphan = world.settled(0, split + 1).unwrap();
    // The half with one member alone: its branch becomes the shorter one.
    for main in 0..3 {
        world.mains[main].runs = false;
    }
    world.run(2 * MINUTE);
    for main in &mut world.mains {
        (main.side, main.runs) = (0, true);
    }
    world.run(15 * MINUTE);
    all_agree(&world);
    assert_eq!(world.agreed(5), world.agreed(0));
    assert!(world.agreed(0) > split + 20);
    assert!(orphan.outcome.height <= world.agreed(0));
}

/// The member reads a thousand main blocks in a turn, and keeps its state in between.
#[test]
fn a_member_that_has_caught_up_starts_again_with_the_same_state() {
    let mut world = World::new(20, 4, &[4; 4]);
    (world.settles, world.busy) = (true, 0.7);
    (0..3).for_each(|host| world.start(host));
    world.run(500 * MINUTE);
    world.busy = 0.0;
    world.start(3);
    world.run(5 * MINUTE);
    all_agree(&world);
    world.crash(3);
    world.start(3);
    world.run(5 * MINUTE);
    all_agree(&world);
}

#[test]
fn f1_a_link_that_fails_for_a_minute_loses_nothing() {
    let mut world = World::new(11, 4, &[4; 4]);
    world.start_all();
    world.run(5 * MINUTE);
    world.hosts[2].link_down = true;
    world.run(MINUTE);
    assert!(matches!(world.hosts[2].status().reason, Reason::LinkDown(_)));
    world.hosts[2].link_down = false;
    world.run(5 * MINUTE);
    all_agree(&world);
}

#[test]
pub fn f2_refused_commits_are_named_and_tried_again() {
    let mut world = World::new(12, 4, &[4; 4]);
    for host in &mut world.hosts[..2] {
        host.refuses = Some("PARALLEL trxs are not allowed for this key".to_owned());
    }
    world.start_all();
    world.run(10 * MINUTE);
    assert_eq!(world.agreed(0), 0);
    assert!(matches!(world.hosts[0].status().reason, Reason::Refused(_)));
    for host in &mut world.hosts {
        host.refuses = None;
    }
    world.run(5 * MINUTE);
    all_agree(&world);
}

#[test]
fn f5_a_chain_without_members_stops_and_goes_on_when_it_has_some() {
    let mut world = World::new(15, 4, &[1; 4]);
    world.hosts.iter_mut().for_each(|host| host.locked = true);
    world.start_all();
    world.run(60 * MINUTE);
    for host in &world.hosts {
        assert_eq!(host.status().produced, 100);
        assert_eq!(host.status().reason, Reason::KeyLocked);
        assert_eq!(host.sent, []);
    }
    (0..4).for_each(|host| world.lock(host, false));
    world.run(60 * MINUTE);
    all_agree(&world);
    assert!(world.agreed(0) > 400);
}

#[test]
pub fn f6_one_wrong_member_hurts_nobody_and_two_stop_the_agreement() {
    let mut world = World::new(16, 4, &[4; 4]);
    world.hosts[1].wrong = true;
    world.start_all();
    world.run(20 * MINUTE);
    let agreed = world.agreed(0);
    assert!(agreed > 20);
    assert!(matches!(world.hosts[1].status().reason, Reason::Differs(_)));
    world.hosts[2].wrong = true;
    world.run(180 * MINUTE);
    assert!(world.agreed(0) < agreed + 10);
    let produced = world.hosts[0].status().produced;
    assert!(produced > world.agreed(0) + 150, "all go on producing");
    assert!(matches!(world.hosts[0].status().reason, Reason::NoAgreement { said: 4, .. }));
}

#[test]
fn f7_heights_that_nobody_had_committed_before_a_crash_of_all_become_final() {
    let mut world = World::new(17, 4, &[4; 4]);
    world.hosts.iter_mut().for_each(|host| host.refuses = Some("busy".to_owned()));
    world.start_all();
    world.run(10 * MINUTE);
    (0..4).for_each(|host| world.crash(host));
    world.hosts.iter_mut().for_each(|host| host.refuses = None);
    world.run(MINUTE);
    world.start_all();
    world.run(5 * MINUTE);
    all_agree(&world);
    assert!((1..=world.agreed(0)).all(|height| world.settled(0, height).is_some()));
}

/// Heights that two of four have committed wait for the others, and become final in their order.
#[test]
pub fn f8_what_waits_behind_a_height_without_agreement_follows_it() {
    let mut world = World::new(19, 4, &[4; 4]);
    world.start_all();
    world.run(10 * MINUTE);
    world.crash(2);
    world.crash(3);
    world.run(20 * MINUTE);
    let agreed = world.agreed(0);
    let status = world.hosts[0].status();
    assert!(status.committed > agreed + 20, "{status:?}");
    world.start(2);
    world.start(3);
    world.run(3 * MINUTE);
    all_agree(&world);
    // The first commits of those who return name many heights. One of them makes all of these final.
    let first = world.settled(0, agreed + 1).expect("a final height").block;
    let at_once = |height: &u64| world.settled(0, *height).is_some_and(|it| it.block == first);
    let heights = (agreed + 1..=world.agreed(0)).filter(at_once).count();
    assert!(heights > 4, "four members have made {heights} heights final in one block");
}

/// Ten hours with one member that is cut off again and again.
#[test]
fn ten_hours_of_forks() {
    let mut world = World::new(18, 6, &[4; 4]);
    world.hosts[3].main = 5;
    world.start_all();
    let mut last = 0;
    for _ in 0..20 {
        world.mains[5].side = 1;
        world.run(10 * MINUTE);
        world.mains[5].side = 0;
        world.run(20 * MINUTE);
        all_agree(&world);
        assert!(world.agreed(0) > last);
        last = world.agreed(0);
    }
}

/// What members pay to each other, to the parallel chain and back is never more or less than there was, whatever forks and
/// crashes; when all is final nothing is on its way any more.
#[test]
fn assets_are_conserved() {
    for seed in 100..130 {
        let mut world = World::new(seed, 6, &[4; 4]);
        world.busy = 0.8;
        world.hosts[3].main = 5;
        world.start_all();
        let mut moved = 0;
        for round in 0..12 {
            world.mains[5].side = round % 2;
            if round == 5 {
                world.crash(1);
                world.start(1);
            }
            world.run(4 * MINUTE);
            for host in 0..4 {
                moved = world.check_assets(host).max(moved);
            }
        }
        assert!(moved > 0, "nothing was on its way in seed {seed}");
        (world.busy, world.mains[5].side) = (0.0, 0);
        world.run(10 * MINUTE);
        all_agree(&world);
        assert_eq!([0, 1, 2, 3].map(|host| world.check_assets(host)), [0; 4], "seed {seed}");
    }
}

/// The only member's commit is under way when its node leaves the branch that the commit is about.
#[test]
pub fn a_commit_for_a_lost_main_block_does_not_become_final() {
    let mut world = World::new(21, 2, &[4]);
    world.busy = 1.0;
    world.run(2 * MINUTE);
    world.mains[0].side = 1;
    world.run(BLOCK_MS);
    world.start_all();
    world.run(BLOCK_MS / 2);
    assert_eq!(world.hosts[0].sent[0].1.last(), Some(&world.main_height(0)));
    world.mains[0].side = 0;
    world.run(3 * MINUTE);
    for height in 1..=world.agreed(1) {
        let main = world.settled(1, height).expect("it is final").outcome.main;
        assert_eq!(world.on_branch(1, BlockId(main.block)), Some(main.hash), "height {height}");
    }
    all_agree(&world);
}
