//! Firms with many applications: MEM-4 and MEM-5 from revision 1 on.

use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::limits::{MAX_MARKED_AT_ONCE, MAX_SPONSORED};
use quorate_ledger::governance::{Application, MAX_APPLICATIONS, Name, sponsors};
use quorate_ledger::state::{Key, Value};

use super::*;
use crate::executor::govern;

/// A state that counts the rows which are read.
#[derive(Debug)]
struct Counting<'a>(&'a State, Cell<usize>);

impl Maps for Counting<'_> {
    fn get(&self, map: &str, key: &[u8]) -> Option<Value> {
        self.1.update(|count| count + 1);
        self.0.get(map, key)
    }

    fn range<'a>(&'a self, map: &str, from: &[u8]) -> Box<dyn Iterator<Item = (Key, Value)> + 'a> {
        Box::new(self.0.range(map, from).inspect(|_| self.1.update(|count| count + 1)))
    }
}

/// How many rows a step of the next block reads.
pub(super) fn rows_read(
    firms: &Firms,
    step: impl FnOnce(&mut StateView<'_>, &Position<'_>),
) -> usize {
    let (view, counting) = (&firms.world.view, Counting(firms.state(), Cell::new(0)));
    let position = Position {
        view,
        block: PARENT.id.next(),
        epoch: EPOCH,
        timestamp: firms.now,
        previous: PARENT.hash,
    };
    step(&mut StateView::logged(&counting), &position);
    counting.1.get()
}

impl Firms {
    /// Gives the writer 3 so many applications, without the work for their keys and signatures.
    fn sponsor(&mut self, count: u64) {
        let sponsor = governance::member_by_key(self.state(), &key(3)).expect("a member");
        let is_counted = governance::revision(self.state()).has_many_applications();
        let (role, of) = (Role::Application, Some(key(3).address()));
        let model =
            Member { key: key(99), encrypt_key: None, role, sponsor: of, ..sponsor.clone() };
        self.world.store(|state| {
            for number in 0..count {
                let name: Name = format!("app {number}").parse().expect("a name");
                let address = [&[0; 12][..], &number.to_be_bytes()].concat();
                state
                    .put(maps::NAMES, name.skeleton_under(&sponsor.name), &address[..])
                    .expect("it fits");
                state
                    .put(maps::MEMBERS, address, Member { name, ..model.clone() }.to_bare_bytes())
                    .expect("it fits");
            }
            if is_counted {
                state
                    .put(maps::SPONSORS, sponsor.name.skeleton(), count.to_be_bytes())
                    .expect("it fits");
            }
        });
    }

    fn registration(&self, application: u64, name: &str) -> Message {
        let name = name.parse().expect("a name");
        Message::Register(Box::new(Application::sign(
            self.group(),
            &key(3).address(),
            &member(application),
            name,
        )))
    }

    fn removal(&self) -> Message {
        agreed(&self.draft(0, self.with_key(vec![Act::Remove(key(3).address())])), &[0, 1])
    }

    /// How many rows of members lack a removal, for a reader of nothing else.
    fn unmarked(&self) -> usize {
        self.state().iter(maps::MEMBERS).filter(|(_, row)| row.ends_with(&[0; 8])).count()
    }
}

#[test]
fn the_upgrade_lifts_the_limit_of_applications() {
    let mut firms = Firms::new_at(Revision::FIRST, Encryption::Public);
    firms.sponsor(MAX_APPLICATIONS as u64);
    assert!(
        firms
            .register(3, 6, "till")
            .is_err_and(|why| why.to_string().contains("`quorate group upgrade`"))
    );
    let (mut firms, name) = (firms.revised(), "Firm d".parse::<Name>().expect("a name"));
    assert_eq!(firms.register(3, 6, "till"), DONE);
    assert_eq!(sponsors::application_count(firms.state(), &name), MAX_APPLICATIONS as u64 + 1);
    firms.world.store(|state| {
        state.put(maps::SPONSORS, name.skeleton(), MAX_SPONSORED.to_be_bytes()).expect("it fits")
    });
    assert_eq!(reason(firms.register(3, 7, "shop")), Reason::TooManyMembers);
}

#[test]
fn no_step_reads_more_rows_for_more_applications() {
    let reads = [2, 2_000].map(|count| {
        let mut firms = Firms::new(Encryption::Public);
        firms.sponsor(count);
        let admits = agreed(&firms.draft(0, vec![admit_as(5, Role::Reader)]), &[0, 1]);
        [firms.registration(6, "till"), admits, firms.removal()].map(|message| {
            rows_read(&firms, |state, position| {
                let trx = (&firms.world.fresh(), 0, &Sender::Key(key(3)));
                govern::execute(&firms.world.ground(), state, position, trx, &message)
                    .expect("it is possible");
            })
        })
    });
    assert_eq!(reads[0], reads[1]);
}

#[test]
fn all_applications_end_with_their_sponsor_and_their_rows_follow() {
    let mut firms = Firms::new(Encryption::Public);
    firms.sponsor(2 * MAX_MARKED_AT_ONCE as u64);
    assert_eq!(
        [firms.register(3, 6, "zzz"), firms.register(2, 7, "till"), firms.put(6)],
        [DONE; 3]
    );
    assert_eq!(firms.say(0, &firms.removal()), DONE);
    let (others, removed) = (5, Some(PARENT.id.next()));
    for left in [MAX_MARKED_AT_ONCE + 1, 1, 0] {
        assert_eq!(firms.unmarked(), others + left);
        assert_eq!(reason(firms.put(6)), Reason::NotAMember);
        assert_eq!(
            governance::member_by_key(firms.state(), &key(6)).map(|it| it.removed),
            Some(removed)
        );
        assert_eq!(firms.put(7), DONE);
    }
    assert_eq!(firms.state().len(maps::LEAVING), 0);
}
