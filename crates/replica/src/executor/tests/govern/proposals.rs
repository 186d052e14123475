//! GOV-1 to GOV-4, and VOT-1 to VOT-5 in blocks.

use quorate_ledger::encoding::proto::{ParallelAction, ParallelItem};
use quorate_ledger::governance::{MAX_LIFETIME_NS, MAX_OPEN_PROPOSALS};

use super::*;
use crate::executor::parallel::assets::balance;

impl Firms {
    fn chain_act(&self, action: ParallelAction, title: &str, amount: u64) -> Act {
        let item = ParallelItem {
            group_id: self.group().to_string(),
            action: action as i32,
            title: title.into(),
            members: vec![key(0).to_string()],
            empty_block_interval: 1,
            asset: "coin".into(),
            amount,
            ..ParallelItem::default()
        };
        Act::of_trx(TrxType::Parallel, &item.encode_to_vec()).expect("an item")
    }

    fn issue(&self, amount: u64) -> Act {
        self.chain_act(ParallelAction::Issue, "", amount)
    }

    fn coins(&self) -> u64 {
        balance(self.state(), &"coin".parse().expect("a title"), &key(0))
    }
}

#[test]
fn a_proposal_takes_effect_once_however_often_it_is_handed_in() {
    let mut firms = Firms::new(Encryption::Public);
    let proposal = firms.draft(0, vec![firms.issue(5)]);
    let (id, message) = (proposal.digest(), agreed(&proposal, &[0, 1]));
    assert_eq!(firms.say(0, &agreed(&proposal, &[0])), DONE);
    assert_eq!(reason(firms.vote(0, id, Verdict::Approve)), Reason::AlreadyVoted);
    let trx = (TrxType::Govern, message.to_bytes());
    let ended = Ok(TrxResult::Refused { reason: Reason::ProposalEnded });
    assert_eq!(firms.block(0, &[trx.clone(), trx]), [DONE, ended]);
    assert_eq!(reason(firms.say(0, &agreed(&proposal, &[0, 2]))), Reason::ProposalEnded);
    firms.now = proposal.expiry;
    assert_eq!((firms.put(0), firms.status(&id)), (DONE, Some(Status::Done)));
    firms.now += 1;
    assert_eq!((firms.put(0), firms.status(&id)), (DONE, None));
    assert_eq!(reason(firms.say(0, &message)), Reason::Expired);
    assert_eq!(firms.coins(), 5);
}

#[test]
fn an_act_that_has_become_impossible_fails_all() {
    let mut firms = Firms::new(Encryption::Public);
    let acts = vec![firms.issue(5), firms.chain_act(ParallelAction::Create, "side", 0)];
    let late = firms.propose(0, acts.clone());
    assert_eq!(firms.decide(acts[1..].to_vec(), &[1, 2]), Ok(Status::Done));
    assert_eq!(firms.vote(1, late, Verdict::Approve), DONE);
    assert_eq!(firms.status(&late), Some(Status::Failed(Failure::Act(1, Reason::ChainExists))));
    assert_eq!(firms.decide(acts, &[0]), Err(Reason::ChainExists));
    assert_eq!(
        firms.decide(vec![firms.issue(u64::MAX), firms.issue(1)], &[0, 1]),
        Err(Reason::InvalidAct)
    );
    let pays = firms.chain_act(ParallelAction::Pay, "side", 1);
    assert_eq!(firms.decide(vec![pays], &[0, 1]), Err(Reason::InvalidAct));
    assert_eq!(firms.coins(), 0);
}

#[test]
fn a_proposal_stays_failed_when_the_group_changes_back() {
    let mut firms = Firms::new(Encryption::Public);
    assert_eq!(firms.decide(vec![firms.set("a", "1")], &[0, 1]), Ok(Status::Done));
    let (stale, other) =
        (firms.propose(0, vec![firms.set("a", "2")]), firms.propose(0, vec![firms.issue(1)]));
    for value in ["3", "1"] {
        assert_eq!(firms.decide(vec![firms.set("a", value)], &[1, 2]), Ok(Status::Done));
    }
    assert_eq!(firms.status(&stale), Some(Status::Failed(Failure::Listed(0))));
    assert_eq!(firms.status(&other), Some(Status::Open));
    let unsent = firms.draft(0, vec![firms.issue(1)]);
    assert_eq!(firms.decide(vec![Act::Owners(owners_of(0, &[1, 2]))], &[1, 2]), Ok(Status::Done));
    assert_eq!(firms.status(&other), Some(Status::Failed(Failure::Owners)));
    assert!(firms.say(1, &agreed(&unsent, &[0, 1])).is_err());
    assert_eq!(firms.coins(), 0);
}

#[test]
fn one_owner_can_block_only_its_own_proposals() {
    let mut firms = Firms::new(Encryption::Public);
    let removal = firms.propose(1, firms.with_key(vec![Act::Remove(key(0).address())]));
    let own: Vec<_> =
        (0..MAX_OPEN_PROPOSALS).map(|_| firms.propose(0, vec![firms.issue(1)])).collect();
    assert_eq!(firms.decide(vec![firms.issue(1)], &[0]), Err(Reason::TooManyProposals));
    assert_eq!(firms.decide(vec![firms.issue(1)], &[1]), Ok(Status::Open));
    assert_eq!(firms.vote(0, own[0], Verdict::Withdraw), DONE);
    assert_eq!(reason(firms.vote(1, own[0], Verdict::Approve)), Reason::ProposalEnded);
    let for_ever = governance::Proposal {
        expiry: NOW + MAX_LIFETIME_NS + 1,
        ..firms.draft(0, vec![firms.issue(1)])
    };
    assert_eq!(reason(firms.say(0, &agreed(&for_ever, &[0]))), Reason::ExpiryTooLate);
    assert_eq!(firms.register(0, 6, "till"), DONE);
    assert_eq!(reason(firms.vote(0, removal, Verdict::Withdraw)), Reason::NotTheProposer);
    assert_eq!(firms.vote(0, removal, Verdict::Reject), DONE);
    assert_eq!(firms.vote(2, removal, Verdict::Approve), DONE);
    assert_eq!(firms.status(&removal), Some(Status::Done));
}

#[test]
fn no_proposal_writes_more_than_its_vote_reserves() {
    let mut firms = Firms::new(Encryption::Public);
    let found = firms.chain_act(ParallelAction::Create, "side", 0);
    assert_eq!(firms.decide(vec![found], &[0, 1]), Ok(Status::Done));
    let toggle =
        [ParallelAction::Remove, ParallelAction::Add].map(|it| firms.chain_act(it, "side", 0));
    assert_eq!(
        firms.decide([toggle.clone(), toggle.clone()].concat(), &[0, 1]),
        Err(Reason::InvalidAct)
    );
    assert_eq!(firms.decide(toggle.into(), &[0, 1]), Ok(Status::Done));
}
