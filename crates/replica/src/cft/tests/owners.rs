//! OWN-1 to OWN-4. The strongest party is the founder, whose node leads.

use prost::Message as _;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::trx;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::{GroupId, TrxId};
use quorate_ledger::encoding::proto::{ParallelAction, ParallelItem, TrxType};
use quorate_ledger::governance::{
    self, Act, Draft, Failure, Message, Owners, Proposal, Status, Vote,
};
use quorate_ledger::state::State;

use super::world::{GROUP, World, committed, owner, quiet, write};
use crate::cft::api::{Command, MemberChange, NodeStatus};
use crate::executor::parallel::founded;
use crate::kv::{Code, Op, Wait};
use crate::main_group::{MainGroup as _, MainLedger as _};
use crate::testing::member;

const ID: GroupId = GroupId::from_random(GROUP);

fn keys() -> [MemberKey; 3] {
    [owner(), member(101), member(102)]
}

/// The message with a proposal and the approvals of these [`keys`].
pub(super) fn proposing(proposal: &Proposal, voters: &[usize]) -> Vec<u8> {
    let (id, keys) = (proposal.digest(), keys());
    let vote = |at: &usize| {
        Vote::sign(&keys[*at], &id, proposal.consent(&keys[*at].public()).expect("a voter"))
    };
    let votes = voters.iter().map(vote).collect();
    Message::Propose { proposal: Box::new(proposal.clone()), votes }.to_bytes()
}

impl World {
    /// Three nodes, whose group a majority of three keys owns.
    pub(super) fn owned(seed: u64) -> Self {
        let mut world = Self::three(seed, quiet);
        world.share_ownership();
        world
    }

    /// Makes the three [`keys`] the owners.
    pub(super) fn share_ownership(&mut self) {
        let mut owners = Vec::from(keys().map(|key| key.public()));
        owners.sort();
        let proposal = self.draft(Act::Owners(Owners::new(0, owners).expect("a record")));
        assert_eq!(self.hand_in(&proposal, &[0, 1]), Ok(Status::Done));
    }

    pub(super) fn governance(&self) -> State {
        let node = if self.hosts.contains_key("b") { "b" } else { "a" };
        let rows = self.driver(node).ledger().governance(&State::new());
        rows.expect("it runs").unwrap_or_default()
    }

    pub(super) fn draft(&self, act: Act) -> Proposal {
        let (state, now, proposer) = (self.governance(), self.env.now.0, owner().public());
        let (nonce, expiry) = (u128::from(now).to_be_bytes(), (now as i64 + 60_000) * 1_000_000);
        let draft =
            Draft { group: ID, nonce, proposer, expiry, acts: vec![act], memo: String::new() };
        draft.into_proposal(&state, governance::owners_or(&state, &proposer)).expect("it is small")
    }

    fn nodes_act(&self, trust: &[&str], retire: &[&str]) -> Proposal {
        let ids = |names: &[&str]| names.iter().map(|name| Digest(self.id(name).0)).collect();
        self.draft(Act::Nodes { trust: ids(trust), retire: ids(retire) })
    }

    /// The command for a trx of the founder.
    pub(super) fn signed(&self, kind: TrxType, payload: Vec<u8>, wait: Wait) -> Command {
        let id = TrxId::from_random(u128::from(self.env.now.0).to_be_bytes());
        let trx = trx::build(&owner(), ID, kind, payload, id, 0, 0).encode_to_vec();
        write(vec![Op::Signed(trx.into())], wait)
    }

    /// Sends one through a follower.
    pub(super) fn send_signed(&mut self, kind: TrxType, payload: Vec<u8>) -> Result<(), Code> {
        let command = self.signed(kind, payload, committed(1_000));
        self.answer_after(300, "b", command).map(drop).map_err(|error| error.code)
    }

    pub(super) fn hand_in(
        &mut self,
        proposal: &Proposal,
        voters: &[usize],
    ) -> Result<Status, Code> {
        self.send_signed(TrxType::Govern, proposing(proposal, voters))?;
        let id = proposal.digest();
        Ok(governance::proposal(&self.governance(), &id).expect("it is committed").status)
    }
}

#[test]
fn only_two_of_three_owners_change_the_nodes() {
    let mut world = World::owned(70);
    world.join("d", false);
    world.run(1_500);
    let [c, d] = ["c", "d"].map(|name| world.id(name));
    let replace = MemberChange::Replace { joins: vec![d], leaves: vec![c] };
    let direct = [MemberChange::Add(d), MemberChange::Remove(c), MemberChange::Remove(d), replace];
    for change in direct.into_iter().chain([MemberChange::Abort]) {
        let refused = world.answer_after(50, "a", Command::Member(change));
        assert_eq!(refused.map_err(|error| error.code), Err(Code::PreconditionFailed));
    }
    let erases = Op::Delete { map: "public:quorate.group".into(), key: b"owners".into() };
    assert!(world.answer_after(50, "a", write(vec![erases], committed(1_000))).is_err());
    let replaces = world.nodes_act(&["d"], &["a"]);
    let alone = Proposal { owners: Owners::founder(owner().public()), ..replaces.clone() };
    assert_eq!(world.hand_in(&alone, &[0]), Err(Code::PreconditionFailed));
    assert_eq!(world.hand_in(&replaces, &[0]), Ok(Status::Open));
    let late = world.nodes_act(&[], &["a"]);
    assert_eq!(world.hand_in(&late, &[0]), Ok(Status::Open));
    world.run(1_500);
    assert!(world.member("d").is_none(), "it has got no secret");
    assert_eq!(world.hand_in(&replaces, &[0, 2]), Ok(Status::Done));
    world.run(5_000);
    let status = ["d", "a"].map(|name| world.node_status("b", name));
    assert_eq!(status, [Some(NodeStatus::Trusted), Some(NodeStatus::Retired)]);
    assert_eq!(world.hand_in(&replaces, &[0, 1]), Err(Code::PreconditionFailed));
    let failed = Status::Failed(Failure::Act(0, Reason::NoSuchMember));
    assert_eq!(world.hand_in(&late, &[0, 1]), Ok(failed));
}

#[test]
fn an_approval_that_would_cost_the_quorum_can_be_repeated_later() {
    let mut world = World::owned(71);
    let retires = world.nodes_act(&[], &["b"]);
    assert_eq!(world.hand_in(&retires, &[0]), Ok(Status::Open));
    world.kill("c");
    world.run(10_000);
    assert_eq!(world.hand_in(&retires, &[0, 1]), Err(Code::QuorumLost));
    world.resume("c");
    world.run(3_000);
    let leader_leaves = world.nodes_act(&[], &["a"]);
    assert_eq!(world.hand_in(&leader_leaves, &[0, 1]), Ok(Status::Done));
    world.run(5_000);
    assert_eq!(world.hand_in(&retires, &[0, 1]), Ok(Status::Done));
}

#[test]
fn the_founder_alone_founds_no_chain_once_the_group_has_owners() {
    let mut world = World::owned(72);
    let create = ParallelItem {
        group_id: ID.to_string(),
        action: ParallelAction::Create as i32,
        title: "side".into(),
        empty_block_interval: 1,
        ..ParallelItem::default()
    };
    let payload = create.encode_to_vec();
    assert_eq!(
        world.send_signed(TrxType::Parallel, payload.clone()),
        Err(Code::PreconditionFailed)
    );
    let proposal = world.draft(Act::of_trx(TrxType::Parallel, &payload).expect("an item"));
    assert_eq!(world.hand_in(&proposal, &[0, 1]), Ok(Status::Done));
    let (ledger, title) = (world.driver("c").ledger(), "side".parse().expect("a title"));
    let main = ledger.main().expect("it runs");
    assert!(founded(main.state(), &title).is_some());
    assert_eq!(main.blocks(&title, 1, 9).map(|blocks| blocks.len()), Ok(1));
}
