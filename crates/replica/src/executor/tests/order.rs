//! The draw, and the turns in a full block: ORD-1 to ORD-3.

use super::*;

impl Fixture {
    /// The block of two proposals: a faulty producer's, whose entropy is always the same, and one with `entropy`.
    fn draw_with(&self, trxs: &[Trx], entropy: u8) -> Planned {
        let trxs: Vec<_> = trxs.iter().map(Trx::encode_to_vec).collect();
        let proposal = Proposal { time_ns: NOW, trxs };
        let batches = (0..).map(NodeIndex).zip([0, entropy]);
        self.plan_raw(
            &batches.map(|(by, byte)| (by, proposal.encode_with(Some(&[byte; 32])))).collect(),
        )
    }
}

#[test]
fn neither_a_key_nor_a_time_nor_the_ownership_wins_a_race() {
    let mut world = world();
    let keys = [world.owner().clone(), member(1), member(2)];
    let trxs = [0, 1, 2].map(|at| world.trx_at(&keys[at], TrxType::Post, b"{}", NOW + at as i64));
    let mut wins = [0; 3];
    for entropy in 0..60 {
        let first = world.draw_with(&trxs, entropy).trxs.remove(0);
        wins[trxs.iter().position(|trx| *trx == first).expect("one of them")] += 1;
    }
    assert!(wins.iter().all(|wins| *wins >= 10), "{wins:?}");
}

#[test]
fn a_follower_refuses_an_order_that_is_not_that_of_the_draw() {
    let mut world = world();
    let trxs = [1, 2, 3, 4].map(|number| world.post(&member(number)));
    let planned = world.draw_with(&trxs, 0);
    let other =
        (1..).map(|byte| world.draw_with(&trxs, byte)).find(|other| other.trxs != planned.trxs);
    let replay = |planned: &Planned| world.replay(&world.block(planned)).err();
    assert_ne!(replay(&planned), Some(ReplayError::Order));
    let draw = other.expect("another order").draw;
    assert_eq!(replay(&Planned { draw, ..planned }), Some(ReplayError::Order));
}

#[test]
fn older_and_larger_trxs_take_no_more_than_their_share_of_a_full_block() {
    let mut world = world();
    let mut send = |sender, count, size, stamp: i64| -> Vec<Trx> {
        let stamps = stamp..stamp + count;
        stamps.map(|at| world.trx_at(&member(sender), TrxType::Post, &vec![0; size], at)).collect()
    };
    let (flood, small) = (send(1, 10, 100_000, 1), send(2, 40, 5_000, NOW));
    let taken = world.draw_with(&[flood.clone(), small.clone()].concat(), 0).trxs;
    let of = |sent: &[Trx]| -> Vec<Trx> {
        taken.iter().filter(|trx| sent.contains(trx)).cloned().collect()
    };
    assert!(of(&small) == small && of(&flood) == flood[..7]);
}

#[test]
fn a_plan_names_the_accounts_that_have_found_no_room_for_their_writes() {
    use quorate_ledger::chain::trx::{MAX_MAP_WRITES, Sender};
    use quorate_ledger::encoding::proto::{MapWrite, MapWriteBatch, MapWriteOp};
    use quorate_ledger::governance::address_of;
    use quorate_ledger::state::MAX_WRITES;

    let mut world = world();
    let delete = |key: usize| MapWrite {
        map: "m".to_owned(),
        key: (key as u16).to_be_bytes().into(),
        op: MapWriteOp::Delete as i32,
        ..MapWrite::default()
    };
    let payload =
        MapWriteBatch { entries: (0..MAX_MAP_WRITES).map(delete).collect() }.encode_to_vec();
    // Each write reserves room for a second one.
    let stamps = NOW..NOW + (MAX_WRITES / MAX_MAP_WRITES / 2 + 1) as i64;
    let mut trxs: Vec<Trx> =
        stamps.map(|at| world.trx_at(&member(1), TrxType::MapWrite, &payload, at)).collect();
    trxs.push(world.post(&member(2)));
    let planned = world.draw_with(&trxs, 0);
    let usage = |number| planned.spending[&address_of(&Sender::Key(member(number).public()))];
    assert!(usage(1).is_crowded_out && usage(1).trxs > 0);
    assert!(!usage(2).is_crowded_out && usage(2).trxs == 1);
    assert_eq!((usage(1).metered, usage(2).metered), (usage(1).trxs, 0));
    let planned = world.draw_with(&trxs[..1], 0);
    let metered = Vec::from_iter(planned.spending.values().map(|usage| usage.metered));
    assert_eq!(metered, [1], "a block in which all fits ends an account's starving");
}
