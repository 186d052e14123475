use super::*;
use crate::limits::{MAX_BATCH_UNITS, MAX_TRX_UNITS};

const GREEDY: Address = [1; 20];
const LIGHT: Address = [2; 20];
const OTHER: Address = [3; 20];
const EVEN: Epoch = Epoch(10);
const ODD: Epoch = Epoch(11);
/// Five writes that exhaust their budgets, and more that the block has postponed.
const BURST: Usage = Usage { postponed: 50, ..spent(5 * MAX_TRX_UNITS) };
const SHUT_OUT: Usage = Usage { trxs: 0, metered: 0, postponed: 1, ..spent(0) };

/// The block had no room for the account's first trx.
const CROWDED_OUT: Usage = Usage { postponed: 0, is_crowded_out: true, ..SHUT_OUT };
/// Its first write has taken all the room.
const FILLS_BLOCK: Usage = Usage { is_crowded_out: true, ..spent(0) };

const fn spent(units: u64) -> Usage {
    Usage {
        units,
        parsing_units: 0,
        trxs: 1,
        metered: 1,
        exempt_writes: 0,
        postponed: 0,
        is_crowded_out: false,
    }
}

fn after(blocks: &[&[(Address, Usage)]]) -> Rations {
    let mut rations = Rations::default();
    for block in blocks {
        rations.note_block(&block.iter().copied().collect());
    }
    rations
}

fn write(account: Address) -> Waiting {
    Waiting {
        id: TrxId::from_random([0; 16]),
        account,
        is_metered: true,
        competes_for_writes: true,
        is_overtaken: true,
        is_under_way: false,
    }
}

fn vote(account: Address) -> Waiting {
    Waiting { is_metered: false, ..write(account) }
}

fn post(account: Address) -> Waiting {
    Waiting { competes_for_writes: false, ..vote(account) }
}

fn under_way(account: Address) -> Waiting {
    Waiting { is_under_way: true, ..write(account) }
}

/// The positions of the trxs that the next proposal takes.
fn proposed(rations: &Rations, waiting: &[Waiting], epoch: Epoch) -> Vec<usize> {
    let numbered =
        |(number, trx): (u8, &Waiting)| Waiting { id: TrxId::from_random([number; 16]), ..*trx };
    let waiting: Vec<Waiting> = (0..).zip(waiting).map(numbered).collect();
    let held = rations.held_back(&waiting, epoch);
    let is_proposed = |trx: &Waiting| !trx.is_under_way && !held.contains(&trx.id);
    (0..waiting.len()).filter(|position| is_proposed(&waiting[*position])).collect()
}

/// For how many blocks of a light account the greedy one is left out. A follower must excuse each.
fn pause(mut rations: Rations) -> u64 {
    let mut blocks = 0;
    while proposed(&rations, &[write(GREEDY), write(LIGHT)], ODD) == [1] {
        rations.note_block(&[(LIGHT, spent(100))].into());
        assert!(rations.excuses(&GREEDY) && !rations.excuses(&LIGHT));
        blocks += 1;
    }
    blocks
}

#[test]
fn an_account_pauses_for_one_block_per_ration_that_it_has_overspent() {
    let pause_after = |usage| pause(after(&[&[(GREEDY, usage)]]));
    assert_eq!(pause_after(spent(MAX_TRX_UNITS)), 0);
    assert_eq!(pause_after(spent(2 * MAX_TRX_UNITS)), 1);
    assert_eq!(pause_after(spent(MAX_BATCH_UNITS)), 3);
    assert_eq!(pause_after(BURST), 4);
}

#[test]
fn no_pause_lasts_until_a_follower_without_these_rules_complains() {
    let longest = pause(after(&[&[(GREEDY, BURST)][..]; 20]));
    assert_eq!(longest, MAX_PAUSE_BLOCKS);
    assert!(longest + 2 < u64::from(OVERTAKEN_BLOCKS));
}

#[test]
fn an_account_that_shuts_another_out_by_parsing_pauses_too() {
    let parses = Usage { parsing_units: MAX_TRX_UNITS, ..spent(MAX_TRX_UNITS) };
    assert_eq!(pause(after(&[&[(GREEDY, parses), (OTHER, SHUT_OUT)]])), 1);
    assert_eq!(pause(after(&[&[(GREEDY, parses), (OTHER, spent(100))]])), 0);
}

#[test]
fn a_paused_account_can_still_post_and_vote() {
    let rations = after(&[&[(GREEDY, BURST)]]);
    assert_eq!(proposed(&rations, &[write(GREEDY), post(GREEDY)], ODD), [1]);
}

#[test]
fn a_paused_account_gets_one_trx_between_the_writes_of_others_and_everything_when_it_is_alone() {
    let backlog = [write(GREEDY); 3];
    let mut rations = after(&[&[(GREEDY, BURST), (LIGHT, spent(100))]]);
    for _ in 0..HEAVY_BLOCKS {
        assert_eq!(proposed(&rations, &backlog, ODD), [0]);
        rations.note_block(&[(GREEDY, spent(MAX_TRX_UNITS))].into());
    }
    assert_eq!(proposed(&rations, &backlog, ODD), [0, 1, 2]);
    assert_eq!(proposed(&rations, &[write(GREEDY), write(LIGHT)], ODD), [1]);
}

#[test]
fn an_early_proposal_waits_for_the_cost_of_a_heavy_account() {
    let rations = after(&[&[(GREEDY, spent(RATION_UNITS + 1)), (LIGHT, spent(100))]]);
    let waiting = [under_way(GREEDY), under_way(LIGHT), write(GREEDY), write(LIGHT)];
    assert_eq!(proposed(&rations, &waiting, ODD), [3]);
    assert!(proposed(&rations, &waiting[..3], ODD).is_empty());
    assert_eq!(proposed(&rations, &waiting[1..], ODD), [1, 2]);
}

#[test]
fn an_account_that_keeps_losing_the_draw_gets_a_block_of_its_own() {
    let waiting = [write(OTHER), post(OTHER), write(LIGHT)];
    let mut rations = Rations::default();
    for number in 0..STARVED_BLOCKS {
        assert_eq!(proposed(&rations, &waiting, EVEN), [0, 1, 2]);
        let winner = [100 + number as u8; 20];
        rations.note_block(&[(winner, BURST), (LIGHT, SHUT_OUT)].into());
    }
    assert_eq!(proposed(&rations, &waiting, EVEN), [1, 2]);
    assert_eq!(proposed(&rations, &waiting, ODD), [0, 1, 2]);
    assert!(proposed(&rations, &[under_way(LIGHT), write(OTHER)], ODD).is_empty());
    assert_eq!(proposed(&rations, &waiting[..2], EVEN), [0, 1], "its trx has expired");
    rations.note_block(&[(LIGHT, spent(100))].into());
    assert_eq!(proposed(&rations, &waiting, EVEN), [0, 1, 2]);
}

#[test]
fn a_postponed_write_is_excused_only_by_another_write_of_its_account() {
    let excuses = |usage| after(&[&[(GREEDY, BURST), (LIGHT, usage)]]).excuses(&LIGHT);
    assert!(excuses(Usage { postponed: 1, ..spent(100) }));
    assert!(!excuses(spent(100)), "the leader has not proposed the trx that waits");
    assert!(!excuses(SHUT_OUT));
    assert!(!excuses(Usage { trxs: 1, ..SHUT_OUT }), "only a post has passed");
    assert!(!excuses(Usage { trxs: 1, is_crowded_out: true, ..SHUT_OUT }));
}

#[test]
fn a_trx_beyond_the_other_limits_of_a_block_is_excused_if_its_account_has_had_its_share() {
    let excuses = |usage| after(&[&[(GREEDY, usage)]]).excuses(&GREEDY);
    assert!(excuses(FILLS_BLOCK) && !excuses(CROWDED_OUT));
    assert!(!excuses(Usage { trxs: 1, ..CROWDED_OUT }), "only a post has passed");
}

#[test]
fn nothing_competes_for_room_in_the_turn_of_an_account_that_is_crowded_out() {
    let block: &[_] = &[(GREEDY, FILLS_BLOCK), (LIGHT, CROWDED_OUT)];
    let waiting = [write(GREEDY), vote(OTHER), post(OTHER), vote(LIGHT), write(LIGHT)];
    assert_eq!(proposed(&after(&[block; 2]), &waiting, EVEN), [0, 1, 2, 3, 4]);
    assert_eq!(proposed(&after(&[block; 3]), &waiting, EVEN), [2, 4]);
}

#[test]
fn the_exempt_trxs_of_an_account_that_is_crowded_out_get_an_epoch_without_writes() {
    let rations = after(&[&[(GREEDY, FILLS_BLOCK)]]);
    let waiting = [write(GREEDY), write(LIGHT), vote(GREEDY), post(LIGHT)];
    assert_eq!(proposed(&rations, &waiting, Epoch(9)), [2, 3]);
    for epoch in 10..13 {
        assert_eq!(proposed(&rations, &waiting, Epoch(epoch)), [0, 1, 2, 3]);
    }
    assert_eq!(proposed(&rations, &[write(GREEDY), post(LIGHT)], Epoch(9)), [0, 1]);
    assert!(proposed(&rations, &[under_way(GREEDY), post(GREEDY)], Epoch(9)).is_empty());
}

#[test]
fn a_post_holds_back_only_the_writes_of_its_account_and_only_once_it_is_overtaken() {
    let rations = after(&[&[(GREEDY, FILLS_BLOCK)]]);
    let proposed_with = |trx| proposed(&rations, &[write(GREEDY), write(LIGHT), trx], Epoch(9));
    assert_eq!(proposed_with(post(GREEDY)), [1, 2]);
    for trx in [post(GREEDY), vote(GREEDY)] {
        assert_eq!(proposed_with(Waiting { is_overtaken: false, ..trx }), [0, 1, 2]);
    }
}

#[test]
fn a_turn_for_the_rule_budget_holds_back_no_vote_and_adds_no_patience() {
    let block: &[_] = &[(GREEDY, BURST), (LIGHT, SHUT_OUT)];
    let mut rations = after(&[block; 3]);
    assert_eq!(proposed(&rations, &[write(OTHER), vote(OTHER), write(LIGHT)], EVEN), [1, 2]);
    rations.note_block(&[(LIGHT, spent(100))].into());
    assert!(!rations.has_served_starving);
}

/// Each account's write takes a whole block, and the first proposed account wins every draw.
#[test]
fn no_account_waits_for_longer_than_followers_allow_however_the_draws_fall() {
    for (count, has_posts) in [(2, false), (4, true), (12, false), (30, true)] {
        let accounts = Vec::from_iter((1..=count).map(|number| [number; 20]));
        let mut waiting = Vec::from_iter(accounts.iter().copied().map(write));
        waiting.extend(has_posts.then(|| post(accounts[0])));
        let mut waits = vec![(0, Patience::default()); accounts.len()];
        let mut rations = Rations::default();
        for epoch in 0..300 {
            let mut writers = proposed(&rations, &waiting, Epoch(epoch));
            writers.retain(|position| waiting[*position].is_metered);
            let winner = writers.first().copied();
            let usage = |at| if winner == Some(at) { FILLS_BLOCK } else { CROWDED_OUT };
            rations.note_block(&writers.iter().map(|at| (accounts[*at], usage(*at))).collect());
            for (at, (blocks, patience)) in waits.iter_mut().enumerate() {
                *blocks += 1;
                if winner == Some(at) {
                    (*blocks, *patience) = (0, Patience::default());
                } else if rations.has_served_starving {
                    patience.await_turn();
                }
                assert!(*blocks < patience.blocks(), "account {at} of {count}, epoch {epoch}");
            }
        }
    }
}

#[test]
fn a_lost_draw_counts_against_a_leader_only_if_it_has_ignored_a_pause() {
    for usage in [SHUT_OUT, Usage { postponed: 1, ..spent(100) }] {
        let block: &[_] = &[(GREEDY, BURST), (LIGHT, usage)];
        assert!(after(&[block]).explains_wait(&LIGHT));
        assert!(!after(&[block, block]).explains_wait(&LIGHT));
        assert!(after(&[block, block]).explains_wait(&GREEDY));
    }
}

#[test]
fn records_end_and_have_a_limit() {
    let account = |number: usize| {
        let mut account = [0; 20];
        account[..8].copy_from_slice(&(number as u64).to_be_bytes());
        (account, SHUT_OUT)
    };
    let mut rations = after(&[&[(GREEDY, BURST)]]);
    rations.note_block(&(0..2 * MAX_RATIONED_ACCOUNTS).map(account).collect());
    rations.note_block(&[(OTHER, BURST)].into());
    assert!(rations.accounts.len() <= MAX_RATIONED_ACCOUNTS);
    assert!(rations.is_paused(&OTHER));
    for _ in 0..HEAVY_BLOCKS {
        rations.note_block(&Spending::new());
    }
    assert!(rations.accounts.is_empty());
}
