use quorate_crypto::recipient::EncryptKey;

use super::*;
use crate::chain::test_support::{member, rng};
use crate::encoding::codec::Canonical as _;
use crate::encoding::ids::GroupId;
use crate::encoding::test_support::check_codec;
use crate::governance::{Draft, Message, Owners, ProposalFile, Role, Tally};
use crate::state::State;

const GROUP: GroupId = GroupId::from_random([7; 16]);
const SECRET: u64 = 20;

fn key(number: u64) -> MemberPublicKey {
    member(number).public()
}

fn invitation(bound_to: Option<u64>) -> Act {
    let (name, bound_to) = ("Eve".parse().unwrap(), bound_to.map(key));
    let invitation = Invitation { role: Role::Partner, name, expiry: 100, bound_to };
    Act::Invite { key: key(SECRET), invitation }
}

fn replacement() -> Act {
    Act::Replace { member: key(4).address(), invitation: key(SECRET) }
}

/// A proposal of owner 1, which three of the owners 1 to 4 must approve, with these approvals and the keys they name.
fn approved(act: Act, approvals: &[(u64, Option<u64>)]) -> Record {
    let keys = BTreeSet::from([1, 2, 3, 4].map(key)).into_iter().collect();
    let (acts, memo) = (vec![act], String::new());
    let draft = Draft { group: GROUP, nonce: [1; 16], proposer: key(1), expiry: 100, acts, memo };
    let proposal = draft.into_proposal(&State::new(), Owners::new(3, keys).unwrap()).unwrap();
    let mut record = Record::new(proposal);
    for (owner, named) in [(1, None)].iter().chain(approvals) {
        let vote = record.sign(&member(*owner), Verdict::Approve, named.map(key)).unwrap();
        record.add(vote).unwrap();
    }
    record
}

fn consent(successor: u64, secret: u64) -> Vote {
    let encrypt_key = EncryptKey::generate(&mut rng(successor)).public();
    Vote::of_successor(&Join::sign(GROUP, &member(secret), &member(successor), encrypt_key))
}

#[test]
fn an_invitation_is_bound_to_the_key_for_which_enough_approvals_count() {
    for (approvals, tally, bound_to) in [
        (&[(2, None), (3, None)][..], Tally::Approved, None),
        (&[(2, Some(8)), (3, None)], Tally::Approved, Some(8)),
        (&[(2, Some(8)), (2, None), (2, Some(9)), (3, None)], Tally::Approved, Some(8)),
        // The inviter names a key of its own, and hopes for the plain approvals.
        (&[(2, Some(8)), (1, Some(9)), (3, None), (4, None)], Tally::Waits, None),
        (&[(2, Some(8)), (1, Some(9)), (3, Some(8)), (4, Some(8))], Tally::Approved, Some(8)),
        (&[(2, Some(8)), (1, Some(9)), (3, Some(9)), (4, Some(8))], Tally::Rejected, None),
    ] {
        let record = approved(invitation(None), approvals);
        assert_eq!(record.tally(), tally, "{approvals:?}");
        if tally == Tally::Approved {
            assert_eq!(record.bound().acts, [invitation(bound_to)], "{approvals:?}");
        }
    }
}

#[test]
fn a_bound_approval_is_valid_for_no_other_key_and_not_as_a_plain_one() {
    let id = Digest([1; 32]);
    let vote = Vote::sign_for(&member(2), &id, key(8));
    assert!(vote.verify(&id) && !vote.verify(&Digest([2; 32])));
    for binding in [None, Some(Binding::Key(key(9))), consent(8, SECRET).binding] {
        assert!(!Vote { binding, ..vote }.verify(&id), "{binding:?}");
    }
    let plain = Vote::sign(&member(2), &id, Verdict::Approve);
    assert!(!Vote { binding: vote.binding, ..plain }.verify(&id));
}

#[test]
fn an_approver_learns_when_the_proposal_cannot_hold_for_its_key() {
    let sign = |act, named: Option<u64>| {
        approved(act, &[]).sign(&member(2), Verdict::Approve, named.map(key)).map(|it| it.binding)
    };
    assert_eq!(sign(invitation(Some(8)), Some(8)), Ok(None));
    assert_eq!(sign(invitation(Some(9)), Some(8)), Err(BindingError::OtherKey(key(9))));
    assert_eq!(sign(Act::Close, Some(8)), Err(BindingError::TakesNoKey));
    assert_eq!(sign(replacement(), None), Err(BindingError::NeedsKey));
    let mut record = approved(invitation(Some(9)), &[]);
    let vote = Vote::sign_for(&member(2), &record.proposal.digest(), key(8));
    assert_eq!(record.add(vote), Err(Reason::InvalidAct));
}

#[test]
fn a_replacement_needs_the_same_key_in_each_approval_and_the_consent_of_that_key() {
    let mut record = approved(replacement(), &[(2, Some(8)), (3, Some(8))]);
    let id = record.proposal.digest();
    assert_eq!(record.add_all(&[consent(8, SECRET)]), Ok(false), "the proposer has named none");
    let plain = Vote::sign(&member(4), &id, Verdict::Approve);
    assert_eq!(record.add(plain), Err(Reason::InvalidAct));
    assert_eq!(record.add(Vote::sign_for(&member(1), &id, key(8))), Ok(true));
    assert_eq!(record.add_all(&[consent(9, SECRET)]), Ok(false));
    assert_eq!(record.tally(), Tally::Waits);

    let mut retracted = record.clone();
    assert_eq!(retracted.add(Vote::sign(&member(2), &id, Verdict::Reject)), Ok(true));
    let again = [&record.votes[..], &[consent(8, SECRET)]].concat();
    assert_eq!((retracted.add_all(&again), retracted.tally()), (Ok(false), Tally::Waits));

    assert_eq!(record.add_all(&[consent(8, SECRET)]), Ok(true));
    assert_eq!((record.tally(), record.newcomer()), (Tally::Approved, Some(key(8))));
    check_codec(&record);
    let file = ProposalFile::new(record.proposal.clone(), &record.votes, &State::new());
    assert_eq!(ProposalFile::read(file.to_json().to_string().as_bytes()).as_ref(), Ok(&file));
    let message = Message::from_bytes(&file.into_message().to_bytes()).unwrap();
    assert_eq!(message.verify(GROUP, &[0; 20]), Ok(()));

    // The consent covers the invitation and the encryption key, to which members send the group key.
    let diverted = Vote { binding: consent(9, SECRET).binding, ..consent(8, SECRET) };
    for vote in [consent(8, SECRET + 1), diverted] {
        assert!(!vote.verify_for(&record.proposal, &id));
    }
}
