//! Encodings, names, counts and words of proposals.

use prost::Message as _;
use quorate_crypto::hash::Digest;
use quorate_crypto::recipient::EncryptKey;

use super::*;
use crate::chain::consensus_change::{ChangeParams, Contract, build_request};
use crate::chain::keyring::WRAP;
use crate::chain::result::Reason;
use crate::chain::test_support::{id, member as key, rng};
use crate::encoding::format::Format;
use crate::encoding::ids::GroupId;
use crate::encoding::proto::{AppConfigItem, TrxType, WritersItem};
use crate::encoding::test_support::check_codec;
use crate::state::{State, WriteSet};

const GROUP: GroupId = GroupId::from_random([7; 16]);

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn owners_of(threshold: u16, numbers: &[u64]) -> Owners {
    let mut keys: Vec<_> = numbers.iter().map(|number| key(*number).public()).collect();
    keys.sort();
    Owners::new(threshold, keys).unwrap()
}

fn named(number: u64, text: &str) -> Member {
    let encrypt_key = EncryptKey::generate(&mut rng(number)).public();
    Member::new(key(number).public(), encrypt_key, Role::Partner, name(text))
}

fn propose(owners: Owners, acts: Vec<Act>) -> Proposal {
    let (proposer, memo) = (key(1).public(), "a memo".to_owned());
    let draft = Draft { group: GROUP, nonce: [1; 16], proposer, expiry: 100, acts, memo };
    draft.into_proposal(&State::new(), owners).unwrap()
}

fn setting(name: &str, value: &str) -> Act {
    let item = AppConfigItem { name: name.into(), value: value.into(), ..Default::default() };
    Act::of_trx(TrxType::AppConfig, &item.encode_to_vec()).unwrap()
}

fn change(edit: fn(&mut ChangeParams)) -> Act {
    let mut params = ChangeParams {
        req_id: id(1),
        group: GROUP,
        nonce: 1,
        producers: vec![key(1).public()],
        agreement_tick_length_ms: 1,
        agreement_tick_count: 1,
        start_from_epoch: 1,
        epoch_tick_ms: 1,
        contract: Contract::default(),
    };
    edit(&mut params);
    Act::Change(Box::new(build_request(&key(1), &params)))
}

fn invite(role: Role, expiry: i64, bound_to: Option<u64>) -> Act {
    let bound_to = bound_to.map(|number| key(number).public());
    let invitation = Invitation { role, name: name("Eve"), expiry, bound_to };
    Act::Invite { key: key(9).public(), invitation }
}

/// Acts of each kind. Any two differ in a field that has an effect.
fn acts() -> Vec<Act> {
    let rule = |edit: fn(&mut WritersItem)| {
        let mut item = WritersItem { map: "m".into(), ..WritersItem::default() };
        edit(&mut item);
        Act::of_trx(TrxType::Writers, &item.encode_to_vec()).unwrap()
    };
    let wrapped = |wraps| WrappedKey { commitment: Digest([1; 32]), wraps };
    vec![
        setting("a", "1"),
        setting("a", "2"),
        rule(|_| ()),
        rule(|item| item.prefix = "p".into()),
        rule(|item| item.everyone = true),
        rule(|item| item.remove = true),
        rule(|item| item.writers = vec![key(2).public().as_bytes().to_vec()]),
        change(|_| ()),
        change(|it| it.producers.push(key(2).public())),
        change(|it| it.start_from_epoch = 2),
        change(|it| it.epoch_tick_ms = 2),
        change(|it| it.agreement_tick_count = 2),
        change(|it| it.contract.protocol = Some(crate::chain::view::Protocol::Bft)),
        change(|it| it.contract.format = Some(Format::WITH_HISTORY)),
        change(|it| it.contract.blanked = 2),
        Act::Owners(owners_of(0, &[1, 2, 3])),
        Act::Owners(owners_of(2, &[1, 2, 3])),
        invite(Role::Partner, 0, None),
        invite(Role::Reader, 0, None),
        invite(Role::Reader, 1_000_000_000, None),
        invite(Role::Reader, 0, Some(5)),
        Act::Admit(named(4, "Dan")),
        Act::Admit(Member { encrypt_key: named(5, "Dan").encrypt_key, ..named(4, "Dan") }),
        Act::Remove(key(3).public().address()),
        Act::NewKey { generation: 1, key: wrapped(vec![([1; 20], [2; WRAP])]) },
        Act::NewKey { generation: 1, key: wrapped(vec![([2; 20], [2; WRAP])]) },
        Act::Close,
        Act::Threshold(0),
        Act::Threshold(1),
        Act::Threshold(4),
        Act::Uninvite { key: key(5).public(), name: name("Eve") },
        inviting::void(name("Fay"), 0),
        Act::BoundInvitations(true),
        Act::BoundInvitations(false),
        Act::Quota { account: None, bytes: Some(1) },
        Act::Quota { account: Some([1; 20]), bytes: Some(1) },
        Act::Quota { account: None, bytes: None },
        Act::Rule { coverage: Coverage::all(), expression: None },
        Act::Rule { coverage: Coverage::all(), expression: Some("true".into()) },
        Act::Rule { coverage: Coverage { map: "m".into(), prefix: "p".into() }, expression: None },
        Act::Nodes { trust: vec![Digest([1; 32])], retire: vec![] },
        Act::Nodes { trust: vec![], retire: vec![Digest([1; 32])] },
        Act::Upgrade(crate::encoding::revision::Revision::NEWEST),
    ]
}

#[test]
fn each_value_has_one_encoding() {
    for act in acts() {
        assert_eq!(Act::from_bytes(&act.to_bytes()), Ok(act));
    }
    let some = vec![setting("a", "1"), invite(Role::Writer, 5, Some(2)), Act::Close];
    let proposal = propose(owners_of(0, &[1]), some);
    let vote = Vote::sign(&key(1), &proposal.digest(), Verdict::Approve);
    let status = Status::Failed(Failure::Act(1, Reason::InUse));
    check_codec(&Record { status, proposal: proposal.clone(), votes: vec![vote] });
    check_codec(&named(1, "Alice GmbH"));
    let join = Join::sign(GROUP, &key(9), &key(2), named(2, "B").encrypt_key.unwrap());
    let application = Application::sign(GROUP, &[1; 20], &key(3), name("till"));
    for message in [
        Message::Vote { proposal: proposal.digest(), vote },
        Message::propose(&key(1), proposal),
        Message::Join(Box::new(join)),
        Message::Register(Box::new(application)),
    ] {
        assert_eq!(Message::from_bytes(&message.to_bytes()).as_ref(), Ok(&message));
        assert_eq!(message.verify(GROUP, &[1; 20]), Ok(()));
        let is_bound = !matches!(message, Message::Vote { .. });
        assert_eq!(message.verify(GroupId::from_random([8; 16]), &[1; 20]).is_err(), is_bound);
    }
    assert!(Act::from_bytes(&[5, 9, 0, 0, 0, 0, 0]).is_err(), "rules are not built");
    let signed = AppConfigItem { owner_sign: "00".into(), ..Default::default() }.encode_to_vec();
    assert!(Act::from_bytes(&[&[5, 0, 7, 0, 0, 0, 4][..], &signed].concat()).is_err());
}

#[test]
fn a_proposal_lists_no_entry_twice_and_none_that_one_member_can_make_large() {
    let reads = |entries: &[(&str, u8)]| {
        let listed = entries.iter().map(|(map, key)| Listed::of(&State::new(), map, &[*key]));
        let proposal =
            Proposal { listed: listed.collect(), ..propose(owners_of(0, &[1]), vec![Act::Close]) };
        Proposal::from_bytes(&proposal.to_bytes()).is_ok()
    };
    assert!(reads(&[(maps::APP, 1), (maps::APP, 2), (maps::QUOTAS, 1)]));
    assert!(!reads(&[(maps::APP, 1), (maps::APP, 1)]));
    assert!(!reads(&[(maps::PROPOSALS, 1)]));
    assert!(!reads(&[(crate::governance::billing::PENDING, 1)]));
}

#[test]
fn names_that_look_alike_have_one_skeleton() {
    for alike in ["ALICE gmbh", "A1ice-GmbH.", "Allce Grnbh", "AIice & GmbH"] {
        assert_eq!(name(alike).skeleton(), name("Alice GmbH").skeleton(), "{alike}");
    }
    assert_eq!(name("B0b vv").skeleton(), "bobw");
    let (long, address) = ("a".repeat(MAX_MEMBER_NAME + 1), key(1).public().eth_address());
    for bad in ["", "-x", " a", "a ", "a  b", "a/b", "a\u{1b}[2J", "\u{410}lice", &long, &address] {
        assert_eq!(bad.parse::<Name>(), Err(NameError), "{bad:?}");
    }
}

#[test]
fn the_words_show_each_field_and_no_text_of_the_proposer_as_their_own() {
    let (mut state, mut writes) = (State::new(), WriteSet::new());
    let carol = named(3, "Carol SA");
    writes.put(maps::MEMBERS, carol.key.address(), carol.to_bare_bytes()).unwrap();
    state.apply(&writes);
    let said = |act| words(&propose(owners_of(3, &[1, 2, 3]), vec![act]), &Names::State(&state));
    let all: std::collections::BTreeSet<_> = acts().into_iter().map(said).collect();
    assert_eq!(all.len(), acts().len(), "{all:#?}");
    let [removal] = &said(Act::Remove(carol.key.address()))[..] else { panic!("one act") };
    assert!(removal.starts_with("Remove \"Carol SA\"") && removal.contains("2 of 2"), "{removal}");
    assert_eq!(
        said(setting("a\". Nothing else\u{1b}[2K\n", "\u{202e}1")),
        [r#"Set the application setting "a\". Nothing else\u{1b}[2K\n" to the INT "\u{202e}1"."#]
    );
    let warns = |member| said(Act::Admit(member))[0].contains("replaces its encryption key");
    let writer = Member { role: Role::Writer, ..carol };
    assert!(warns(Member { encrypt_key: named(1, "Alice").encrypt_key, ..writer.clone() }));
    assert!(!warns(writer) && !warns(named(4, "Dan")));
    let leap_day = invite(Role::Reader, 1_709_251_199 * 1_000_000_000, None);
    assert!(said(leap_day)[0].contains("until 2024-02-29 23:59:59 UTC"));
}

#[test]
fn new_owners_need_the_old_threshold_and_their_own() {
    use Verdict::{Accept, Approve, Reject, Withdraw};
    let tally = |act: &Act, votes: &[(u64, Verdict)]| {
        let mut record = Record::new(propose(owners_of(2, &[1, 2, 3, 4]), vec![act.clone()]));
        for (number, verdict) in votes {
            record.add(Vote::sign(&key(*number), &Digest::default(), *verdict))?;
        }
        Ok(record.tally())
    };
    let (hand_over, removal) = (Act::Owners(owners_of(2, &[5, 6])), key(2).public().address());
    let both = [(1, Approve), (2, Approve)];
    let with = |more: &[(u64, Verdict)]| [&both[..], more].concat();
    for (act, votes, expected) in [
        (&Act::Close, vec![(1, Approve), (1, Approve)], Ok(Tally::Waits)),
        (&Act::Close, with(&[]), Ok(Tally::Approved)),
        (&Act::Close, with(&[(1, Withdraw)]), Ok(Tally::Withdrawn)),
        (&Act::Close, vec![(1, Approve), (2, Reject), (2, Approve)], Ok(Tally::Waits)),
        (&Act::Close, vec![(2, Reject), (3, Reject), (4, Reject)], Ok(Tally::Rejected)),
        (&Act::Close, vec![(2, Withdraw)], Err(Reason::NotTheProposer)),
        (&Act::Close, vec![(5, Accept)], Err(Reason::NotAnOwner)),
        (&hand_over, vec![(5, Approve)], Err(Reason::NotAnOwner)),
        (&hand_over, vec![(1, Approve), (5, Accept), (6, Accept)], Ok(Tally::Waits)),
        (&hand_over, with(&[(5, Accept)]), Ok(Tally::Waits)),
        (&hand_over, with(&[(5, Accept), (6, Accept)]), Ok(Tally::Approved)),
        (&hand_over, with(&[(5, Reject)]), Ok(Tally::Rejected)),
        (&Act::Remove(removal), with(&[]), Ok(Tally::Waits)),
        (&Act::Remove(removal), with(&[(3, Approve)]), Ok(Tally::Approved)),
    ] {
        assert_eq!(tally(act, &votes), expected, "{votes:?}");
    }
}

#[test]
fn a_file_gathers_votes_and_refuses_an_edited_proposal() {
    let proposal = propose(owners_of(0, &[1, 2]), vec![Act::Owners(owners_of(0, &[2, 3]))]);
    let read = |file: &ProposalFile| ProposalFile::read(file.to_json().to_string().as_bytes());
    let mut file = ProposalFile::new(proposal, &[], &State::new());
    file.names.insert(key(3).public(), name("Alice"));
    assert!(file.words()[0].contains(&format!("\"Alice\" (key {})", key(3).public())));
    assert_eq!(file.sign(&key(3), Verdict::Approve), Err(Reason::NotAnOwner.into()));
    for signer in [2, 3, 1].map(key) {
        file.sign(&signer, Verdict::Approve).unwrap();
        file = read(&file).unwrap();
    }
    assert_eq!(file.record.proposal.proposer, key(2).public());
    assert_eq!(file.record.tally(), Tally::Approved);
    assert_eq!(file.clone().into_message().verify(GROUP, &[0; 20]), Ok(()));
    file.record.proposal.acts.push(Act::Close);
    assert_eq!(read(&file), Err(FileError::Forged));
}
