//! DET-7 to DET-9, and USE-8.

use quorate_ledger::chain::map_write::Version;
use quorate_ledger::encoding::proto::WritersItem;
use quorate_ledger::governance::billing::Usage;
use quorate_ledger::governance::detached::{Entry, Erase};

use super::*;
use crate::limits::MAX_REFUNDED_ENTRIES;

/// All blocks of these tests have the same id, so only places tell versions apart.
fn version(place: u32) -> Version {
    Version { block: PARENT.id.next(), place }
}

impl Firms {
    /// One block in which a member writes values of these sizes to the key `k`. Equal sizes give equal references.
    fn attach_all(&mut self, sender: u64, sizes: &[u64]) {
        let trx = |size: &u64| {
            let value = Reference { readers: Readers::All, ..reference(sender, &[], *size) };
            let entries = vec![write("files", "k", Some(&value.encode()))];
            (TrxType::MapWrite, MapWriteBatch { entries }.encode_to_vec())
        };
        let outcomes = self.block(sender, &Vec::from_iter(sizes.iter().map(trx)));
        assert!(outcomes.iter().all(|outcome| *outcome == DONE), "{outcomes:?}");
    }

    fn ask_to_erase(&mut self, sender: u64, place: Option<u32>) -> Outcome {
        let request = Erase { map: "files".into(), key: b"k".into(), version: place.map(version) };
        self.say(sender, &Message::Erase(request))
    }

    /// The number of the erasure that has ended the entry at this place.
    fn erasure_at(&self, place: u32) -> Option<u64> {
        let entry = Entry::find(self.state(), "files", b"k", version(place)).expect("an entry");
        let erasure = entry.erasure(self.state());
        assert_eq!(entry.is_erased(self.state()), erasure.is_some());
        erasure.map(|erasure| erasure.number)
    }
}

#[test]
fn a_version_goes_with_all_writes_of_its_reference_and_is_refunded_once() {
    let mut firms = Firms::detaching(vec![]);
    firms.attach_all(0, &[10, 7, 10, 5]);
    for _ in 0..2 {
        assert_eq!(firms.ask_to_erase(0, Some(0)), DONE);
        assert_eq!([0, 1, 2, 3].map(|at| firms.erasure_at(at)), [Some(1), None, Some(1), None]);
        assert_eq!((firms.holding(0, "k").1, detached::erasures(firms.state())), (12, 1));
    }
    assert_eq!(firms.attach(0, "k", &reference(0, &[0], 10)), refused(Reason::Expired));
    assert_eq!(reason(firms.ask_to_erase(0, Some(4))), Reason::InvalidAct);

    assert_eq!((firms.ask_to_erase(0, Some(3)), firms.holding(0, "k").1), (DONE, 7));
    assert_eq!((firms.store_value(0, "k", ERASED), firms.holding(0, "k").1), (DONE, 0));
    assert_eq!([0, 1, 3].map(|at| firms.erasure_at(at)), [Some(1), Some(3), Some(2)]);
    assert_eq!(Series::new("files", b"k", key(0).address()).refunded(firms.state()), 0);
}

#[test]
fn old_writes_of_a_reference_are_erased_at_once_and_refunded_with_their_series() {
    let mut firms = Firms::detaching(vec![]);
    firms.attach_all(0, &[vec![100, 3, 100], [1, 2].repeat(MAX_REFUNDED_ENTRIES / 2)].concat());
    let (_, before) = firms.holding(0, "k");
    assert_eq!(firms.ask_to_erase(0, Some(2)), DONE);
    assert_eq!((firms.erasure_at(0), firms.holding(0, "k").1), (Some(1), before - 100));
    assert_eq!((firms.ask_to_erase(0, None), firms.holding(0, "k")), (DONE, (false, 0)));
}

#[test]
fn a_reader_without_quota_erases_its_own_values_and_nothing_else() {
    let mut firms = Firms::detaching(vec![rule("erase:files", "", Some("true"))]);
    firms.attach_all(3, &[10]);
    firms.attach_all(0, &[1, 2]);
    let acts = vec![admit_as(3, Role::Reader), Act::Quota { account: None, bytes: Some(1) }];
    assert_eq!(firms.decide(acts, &[0, 1]), Ok(Status::Done));
    let present = firms.state().get("files", b"k");

    assert_eq!(firms.ask_to_erase(3, None), DONE);
    assert_eq!((firms.holding(3, "k"), firms.holding(0, "k")), ((false, 0), (true, 3)));
    for place in [None, Some(1)] {
        assert_eq!(firms.ask_to_erase(3, place), refused(Reason::NotAWriter));
    }
    assert_eq!((firms.ask_to_erase(1, Some(1)), firms.holding(0, "k").1), (DONE, 1));
    assert_eq!(firms.state().get("files", b"k"), present);
}

#[test]
fn what_forbids_the_mark_forbids_a_request() {
    let mut firms = Firms::detaching(vec![rule("files", "", Some("!erased(new)"))]);
    firms.attach_all(0, &[10]);
    let breach = Breach { write: 0, cause: BreachCause::False, scope: 0 };
    for place in [None, Some(0)] {
        assert_eq!(firms.ask_to_erase(0, place), Ok(TrxResult::RefusedByRule(breach)));
        assert_eq!(firms.ask_to_erase(1, place), refused(Reason::NotAWriter));
    }
    let no_writers = WritersItem { map: "files".into(), ..WritersItem::default() };
    let frozen = Act::of_trx(TrxType::Writers, &no_writers.encode_to_vec()).expect("an item");
    assert_eq!(firms.decide(vec![rule("files", "", None), frozen], &[0, 1]), Ok(Status::Done));
    assert_eq!(reason(firms.ask_to_erase(0, None)), Reason::NotAWriter);
    assert_eq!((firms.erasure_at(0), firms.holding(0, "k")), (None, (true, 10)));
}

#[test]
fn no_block_of_revision_1_takes_a_request() {
    let mut firms = Firms::new_at(Revision::LASTING, Encryption::Public);
    firms.attach_all(0, &[10]);
    assert_eq!(reason(firms.ask_to_erase(0, None)), Reason::OldFormat);
    assert_eq!(firms.revised().ask_to_erase(0, None), DONE);
}

#[test]
fn erased_and_deleted_values_fill_the_quota_only_beyond_the_allowance() {
    let mut firms = Firms::detaching(vec![Act::Quota { account: None, bytes: Some(800) }]);
    let fits = |number: &u32| {
        let at = number.to_string();
        if firms.attach(0, &at, &reference(0, &[0], 10)) == refused(Reason::Quota) {
            return false;
        }
        assert_eq!(firms.store_value(0, &at, ERASED), DONE);
        let deletion = MapWriteBatch { entries: vec![write("files", &at, None)] };
        assert_eq!(firms.send(0, TrxType::MapWrite, deletion.encode_to_vec()), DONE);
        true
    };
    let written = (0..100).take_while(fits).count();
    assert!((30..40).contains(&written), "{written}");
    assert!(Usage::of(firms.state(), &key(0).address()).bytes <= 800);
}
