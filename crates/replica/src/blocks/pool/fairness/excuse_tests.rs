//! Which trxs of a heavy account a leader can leave out without being blamed (JDG-11 to JDG-13).

use prost::Message as _;
use quorate_ledger::chain::group::{Encryption, GroupDescriptor};
use quorate_ledger::chain::trx;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{MapWrite, MapWriteBatch, MapWriteOp, TrxType};
use quorate_ledger::state::State;

use crate::blocks::pool::Pool;
use crate::blocks::pool::reserve::{Claim, Purpose, Share};
use crate::executor::order::Accounts;
use crate::executor::spending::{Spending, Usage};
use crate::executor::{CheckedTrx, RuleContext};
use crate::limits::{BACKLOG_WRITES, MAX_AWAITED_TURNS, MAX_BATCH_UNITS, OVERTAKEN_BLOCKS};
use crate::testing::{START, descriptor, env, member};

/// A follower whose pool has the trxs of one sender.
struct Follower {
    descriptor: GroupDescriptor,
    state: State,
    pool: Pool,
    /// Whether the sender is a client of this node.
    is_own: bool,
    last_number: u8,
}

impl Follower {
    fn new(is_own: bool) -> Self {
        let descriptor = descriptor(Encryption::Public);
        Self { descriptor, state: State::new(), pool: Pool::default(), is_own, last_number: 0 }
    }

    fn add(&mut self, kind: TrxType, payload: &[u8], claims: &[Claim]) -> CheckedTrx {
        self.last_number += 1;
        let id = TrxId::from_random([self.last_number; 16]);
        let mut env = env(1, START);
        let data = trx::encrypt_payload(&self.descriptor.cipher_key, &mut env.rng, payload);
        let trx = trx::build(&member(1), self.descriptor.id, kind, data, id, 1, 0);
        let trx = CheckedTrx::assume(trx);
        let added = if self.is_own {
            self.pool.add_own_with(START, id, trx.clone(), claims)
        } else {
            self.pool.add_gossiped_with(START, id, trx.clone(), claims)
        };
        added.expect("the pool has room");
        trx
    }

    fn write(&mut self) -> CheckedTrx {
        let write = MapWrite {
            map: "orders".to_owned(),
            key: "key".into(),
            op: MapWriteOp::Put as i32,
            value: b"1".to_vec(),
            expected: None,
        };
        self.add(TrxType::MapWrite, &MapWriteBatch { entries: vec![write] }.encode_to_vec(), &[])
    }

    fn post(&mut self) -> CheckedTrx {
        self.add(TrxType::Post, b"{}", &[])
    }

    /// The pool knows a vote by its claim to the reserve, so the payload does not matter.
    fn vote(&mut self) -> CheckedTrx {
        let share = Share { holder: [1; 20], purpose: Purpose::Votes };
        self.add(TrxType::Govern, b"vote", &[Claim { share, vote: None, is_relayed: false }])
    }

    /// Applies blocks that each contain only a new expensive write of the sender.
    fn apply_heavy_blocks(&mut self, count: u32) {
        for _ in 0..count {
            let write = self.write();
            let account = Accounts::new(&self.state).of(&write.sender);
            let usage = Usage { units: MAX_BATCH_UNITS, trxs: 1, metered: 1, ..Usage::default() };
            self.apply(&write, &Spending::from([(account, usage)]));
        }
    }

    /// Applies a block that takes only this trx out of the pool.
    fn apply(&mut self, trx: &CheckedTrx, spending: &Spending) {
        let keys = &self.descriptor.cipher_key;
        let ground = RuleContext { descriptor: &self.descriptor, state: &self.state, keys };
        self.pool.note_spending(&ground, spending);
        self.pool.remove(&trx.id);
        self.pool.note_block(START, 0);
    }

    /// After how many blocks, each with a new post and this spending, the follower blames its leader. It tries 100.
    fn blames_after(&mut self, spending: impl Fn(u8) -> Spending) -> Option<u32> {
        let blames = |block: &u8| {
            let post = self.post();
            self.apply(&post, &spending(*block));
            self.pool.leaves_out()
        };
        (1..=100).find(blames).map(u32::from)
    }

    /// JDG-2: whether the wait of a trx counts towards the leader's share.
    fn measures(&self, trx: &CheckedTrx) -> bool {
        let keys = &self.descriptor.cipher_key;
        let ground = RuleContext { descriptor: &self.descriptor, state: &self.state, keys };
        !self.pool.explains_wait(&ground, trx, &mut Accounts::new(&self.state))
    }
}

#[test]
fn rations_excuse_the_writes_of_a_heavy_account() {
    for is_own in [false, true] {
        let mut follower = Follower::new(is_own);
        let write = follower.write();
        follower.apply_heavy_blocks(2 * OVERTAKEN_BLOCKS);
        assert!(!follower.pool.leaves_out());
        assert!(!follower.measures(&write));
    }
}

#[test]
fn rations_do_not_excuse_a_leader_that_omits_a_vote_or_post_behind_an_excused_write() {
    for is_own in [false, true] {
        for send in [Follower::vote, Follower::post] {
            let mut follower = Follower::new(is_own);
            let write = follower.write();
            follower.apply_heavy_blocks(2);
            let omitted = send(&mut follower);
            follower.apply_heavy_blocks(OVERTAKEN_BLOCKS - 1);
            assert!(!follower.pool.leaves_out());
            follower.apply_heavy_blocks(1);
            assert!(follower.pool.leaves_out(), "{:?}, own: {is_own}", omitted.kind);
            assert_eq!(follower.pool.overtaken(), Some(&omitted));
            assert!(follower.measures(&omitted));
            assert!(!follower.measures(&write));
        }
    }
}

#[test]
fn neither_rations_nor_an_excused_backlog_hide_a_vote() {
    let mut follower = Follower::new(false);
    let post = follower.post();
    let vote = follower.vote();
    follower.apply_heavy_blocks(2);
    assert_eq!(follower.pool.overtaken(), Some(&post));
    follower.pool.fairness.excused.insert(post.trx.sender_pubkey.clone());
    follower.apply_heavy_blocks(OVERTAKEN_BLOCKS);
    assert!(follower.pool.leaves_out());
    assert_eq!(follower.pool.overtaken(), Some(&vote));
}

/// A block that serves one of four starving accounts.
fn turn(block: u8) -> Spending {
    let usage = |is_served: bool| {
        let trxs = u32::from(is_served);
        Usage { trxs, metered: trxs, is_crowded_out: true, ..Usage::default() }
    };
    (0..4).map(|it| ([it; 20], usage(block % 4 == it))).collect()
}

#[test]
fn accomplices_that_take_turns_delay_the_blame_for_an_omitted_write_only_up_to_a_limit() {
    let mut follower = Follower::new(false);
    follower.write();
    assert_eq!(follower.blames_after(turn), Some(OVERTAKEN_BLOCKS + 2 * MAX_AWAITED_TURNS));
}

#[test]
fn turns_do_not_delay_the_blame_for_an_omitted_vote_or_post() {
    for send in [Follower::vote, Follower::post] {
        let mut follower = Follower::new(false);
        send(&mut follower);
        assert_eq!(follower.blames_after(turn), Some(OVERTAKEN_BLOCKS));

        let mut follower = Follower::new(false);
        follower.write();
        send(&mut follower);
        assert_eq!(follower.blames_after(turn), Some(OVERTAKEN_BLOCKS + 1), "behind a write");
    }
}

#[test]
fn a_backlog_of_its_accounts_exempt_trxs_explains_the_wait_of_a_post_but_not_of_a_vote() {
    let blames_after = |send: fn(&mut Follower) -> CheckedTrx, exempt_writes, is_crowded_out| {
        let mut follower = Follower::new(false);
        let omitted = send(&mut follower);
        let account = Accounts::new(&follower.state).of(&omitted.sender);
        let usage = Usage { trxs: 1, exempt_writes, is_crowded_out, ..Usage::default() };
        follower.blames_after(|_| Spending::from([(account, usage)]))
    };
    assert_eq!(blames_after(Follower::post, BACKLOG_WRITES, true), None);
    assert_eq!(blames_after(Follower::vote, BACKLOG_WRITES, true), Some(OVERTAKEN_BLOCKS));
    assert_eq!(blames_after(Follower::post, BACKLOG_WRITES - 1, true), Some(OVERTAKEN_BLOCKS));
    assert_eq!(blames_after(Follower::post, BACKLOG_WRITES, false), Some(OVERTAKEN_BLOCKS));
}
