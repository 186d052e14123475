//! DET-1 to DET-6. The members are `Firm a` to `Firm e`.

mod erasing;

use quorate_ledger::chain::result::{Breach, BreachCause};
use quorate_ledger::governance::detached::{
    self, Confirmation, ERASED, ErasureRow, Readers, Reference, Series,
};
use quorate_ledger::state::sealed;

use super::values::{rule, write};
use super::*;

fn name(number: u64) -> String {
    format!("Firm {}", char::from(b'a' + number as u8))
}

fn reference(writer: u64, readers: &[u64], size: u64) -> Reference {
    let readers = Readers::Named(readers.iter().map(|reader| name(*reader)).collect());
    let (commitment, writer) = (Digest([size as u8; 32]), name(writer));
    Reference { commitment, size, writer, readers, after: PARENT.id.0, until: i64::MAX }
}

fn refused(reason: Reason) -> Outcome {
    Ok(TrxResult::Refused { reason })
}

impl Firms {
    fn detaching(acts: Vec<Act>) -> Self {
        let mut firms = Self::new(Encryption::Public);
        if !acts.is_empty() {
            assert_eq!(firms.decide(acts, &[0, 1]), Ok(Status::Done));
        }
        firms
    }

    fn store_value(&mut self, sender: u64, key: &str, value: &[u8]) -> Outcome {
        let entries = vec![MapWrite { value: value.to_vec(), ..write("files", key, Some("")) }];
        self.send(sender, TrxType::MapWrite, MapWriteBatch { entries }.encode_to_vec())
    }

    fn attach(&mut self, sender: u64, key: &str, reference: &Reference) -> Outcome {
        self.store_value(sender, key, reference.encode().as_bytes())
    }

    /// Whether a member has a value of this key that is not erased, and all its detached bytes.
    fn holding(&self, writer: u64, at: &str) -> (bool, u64) {
        let (state, account) = (self.state(), key(writer).address());
        let last = Series::new("files", at.as_bytes(), account).last(state);
        (last.is_some(), detached::usage(state, &account))
    }
}

#[test]
fn rules_and_executor_know_the_same_prefixes() {
    assert_eq!(
        (quorate_cel::DETACHED, quorate_cel::ERASED),
        (Reference::PREFIX.as_bytes(), ERASED)
    );
}

#[test]
fn only_its_writer_writes_a_reference_and_only_for_members() {
    let (mut firms, good) = (Firms::detaching(vec![]), reference(0, &[0, 4], 10));
    let sealed = |text: &str| {
        sealed::seal(&firms.world.descriptor().cipher_key, "files", b"k", text.as_bytes())
    };
    let cases = [
        (1, good.encode().into_bytes(), Reason::NotAWriter),
        (1, sealed(&good.encode()), Reason::NotAWriter),
        (0, reference(0, &[0, 9], 10).encode().into(), Reason::NoSuchMember),
        (0, good.encode().replace("Firm e", "firm e").into(), Reason::NoSuchMember),
        (0, good.encode().replace(":10", ": 10").into(), Reason::InvalidAct),
        (
            0,
            Reference { until: NOW / 1_000_000_000 - 1, ..good.clone() }.encode().into(),
            Reason::Expired,
        ),
        (0, Reference { after: u64::MAX, ..good.clone() }.encode().into(), Reason::Expired),
        (0, ERASED.into(), Reason::NotAWriter),
    ];
    for (sender, value, reason) in cases {
        assert_eq!(firms.store_value(sender, "k", &value), refused(reason));
    }
    assert_eq!(firms.state().len(detached::ENTRIES) + firms.state().len("files"), 0);
    assert_eq!(firms.attach(0, "k", &good), DONE);
    assert_eq!(
        firms.attach(1, "k", &good),
        DONE,
        "any member can guard a trx by the present value"
    );
    assert_eq!((firms.holding(0, "k"), firms.holding(1, "k")), ((true, 10), (false, 0)));
}

#[test]
fn other_groups_take_a_reference_for_an_ordinary_value() {
    let open = Firms::open(Encryption::Public, Protocol::Bft);
    for mut firms in [Firms::new_at(Revision::FIRST, Encryption::Public), open] {
        for value in [Reference::PREFIX.as_bytes(), ERASED] {
            assert_eq!(firms.store_value(0, "k", value), DONE);
        }
        assert_eq!(firms.state().len(detached::ENTRIES), 0);
    }
}

#[test]
fn an_erasure_frees_the_quota_and_ends_earlier_uploads_also_at_a_full_state() {
    let mut firms = Firms::detaching(vec![Act::DetachedQuota { account: None, bytes: Some(30) }]);
    assert_eq!(firms.attach(0, "k", &reference(0, &[0], 10)), DONE);
    assert_eq!(firms.attach(0, "l", &reference(0, &[0], 15)), DONE);
    assert_eq!(firms.attach(0, "m", &reference(0, &[0], 6)), refused(Reason::Quota));
    let full = Act::Quota { account: None, bytes: Some(1) };
    assert_eq!(firms.decide(vec![full], &[0, 1]), Ok(Status::Done));
    assert_eq!(firms.attach(0, "m", &reference(0, &[0], 5)), refused(Reason::Quota));
    assert_eq!(firms.holding(0, "m"), (false, 25));

    assert_eq!(firms.store_value(0, "k", ERASED), DONE);
    assert_eq!((firms.holding(0, "k"), firms.holding(0, "l")), ((false, 15), (true, 15)));
    assert_eq!(firms.attach(0, "k", &reference(0, &[0], 10)), refused(Reason::Expired));
}

#[test]
fn only_a_rule_for_erasing_lets_a_member_erase_what_another_has_written() {
    let mut firms =
        Firms::detaching(vec![rule("*", "", Some("true")), rule("files", "", Some("true"))]);
    assert_eq!(firms.attach(0, "k", &reference(0, &[0, 1], 10)), DONE);
    assert_eq!(firms.store_value(2, "k", ERASED), refused(Reason::NotAWriter));
    // Writing over the value gives no right to it.
    assert_eq!(firms.attach(2, "k", &reference(2, &[2], 5)), DONE);
    assert_eq!(firms.store_value(2, "k", ERASED), DONE);
    assert_eq!((firms.holding(0, "k"), firms.holding(2, "k")), ((true, 10), (false, 0)));

    let readers = rule("erase:files", "", Some("sender.member in old.readers"));
    assert_eq!(firms.decide(vec![readers], &[0, 1]), Ok(Status::Done));
    assert_eq!((firms.store_value(2, "k", ERASED), firms.holding(0, "k")), (DONE, (true, 10)));
    assert_eq!((firms.store_value(1, "k", ERASED), firms.holding(0, "k")), (DONE, (false, 0)));
    let erasure = Series::new("files", b"k", key(0).address()).erasures(firms.state()).next();
    assert_eq!(erasure.map(|it| (it.number, it.eraser)), Some((2, key(1).address())));
}

#[test]
fn a_rule_can_demand_detached_values_and_their_readers() {
    let expression =
        "erased(new) || detached(new) && new.readers.all(r, r in ['Firm a', 'Firm b'])";
    let mut firms = Firms::detaching(vec![rule("files", "", Some(expression))]);
    let breach = |cause| Ok(TrxResult::RefusedByRule(Breach { write: 0, cause, scope: 0 }));
    let good = reference(0, &[0, 1], 10);
    let imitation = good.encode().replacen('{', "{ ", 1);
    assert_eq!(firms.store_value(0, "k", imitation.as_bytes()), breach(BreachCause::False));
    assert_eq!(firms.attach(0, "k", &reference(0, &[0, 2], 10)), breach(BreachCause::False));
    let for_all = Reference { readers: Readers::All, ..good.clone() };
    assert_eq!(firms.attach(0, "k", &for_all), breach(BreachCause::Error));
    assert_eq!(firms.holding(0, "k"), (false, 0));
    assert_eq!((firms.attach(0, "k", &good), firms.store_value(0, "k", ERASED)), (DONE, DONE));
}

#[test]
fn a_member_confirms_each_erasure_once_and_none_in_advance() {
    for revision in [Revision::EXACT, Revision::NEWEST] {
        let (mut firms, latest) = with_erasure(revision, "k", NOW);
        let [first, second] = [1, 2].map(|number| {
            Message::confirming(firms.state(), Confirmation { number, latest: latest.clone() })
        });
        assert_eq!(reason(firms.say(4, &second)), Reason::InvalidAct);
        assert_eq!(firms.say(4, &first), DONE);
        assert_eq!(reason(firms.say(4, &first)), Reason::InvalidAct);
        assert_eq!([0, 4].map(|it| detached::confirmed(firms.state(), &key(it).address())), [0, 1]);
    }
}

/// A group whose first erasure has this key and time, and the row of that erasure.
fn with_erasure(revision: Revision, at: &str, time: i64) -> (Firms, ErasureRow) {
    let mut firms = Firms::new_at(revision, Encryption::Public);
    firms.now = time;
    let latest = firms.erase_new_value(at);
    assert_eq!((latest.number(), latest.time()), (1, time));
    (firms, latest)
}

impl Firms {
    fn erase_new_value(&mut self, at: &str) -> ErasureRow {
        assert_eq!(self.attach(0, at, &reference(0, &[0, 4], 10)), DONE);
        assert_eq!(self.store_value(0, at, ERASED), DONE);
        let series = Series::new("files", at.as_bytes(), key(0).address());
        ErasureRow::last_of(self.state(), series).expect("it is erased")
    }
}

#[test]
fn a_confirmation_counts_only_for_the_erasures_up_to_the_one_that_it_quotes() {
    let confirm = |number, latest: &ErasureRow| {
        Message::Confirm(Confirmation { number, latest: latest.clone() })
    };
    let (mut firms, first) = with_erasure(Revision::NEWEST, "k", NOW);
    let second = firms.erase_new_value("l");
    let (_, of_other_key) = with_erasure(Revision::NEWEST, "l", NOW);
    let (_, of_other_time) = with_erasure(Revision::NEWEST, "k", NOW + 1);
    let foreign = [confirm(1, &of_other_key), confirm(1, &of_other_time)];
    for message in foreign.into_iter().chain([confirm(2, &first), Message::Erased(1)]) {
        assert_eq!(reason(firms.say(4, &message)), Reason::InvalidAct, "{message:?}");
    }
    assert_eq!(firms.say(3, &confirm(1, &first)), DONE);
    assert_eq!(firms.say(4, &confirm(1, &second)), DONE);

    let (mut frozen, latest) = with_erasure(Revision::EXACT, "k", NOW);
    assert_eq!(reason(frozen.say(4, &confirm(1, &latest))), Reason::OldFormat);
}
