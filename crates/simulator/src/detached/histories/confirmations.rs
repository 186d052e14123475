//! KEEP-11: a ledger of revision 1 or 2 can contain a confirmation that the node has made for another history.

use std::time::Duration;

use quorate_ledger::governance::detached::{Blob, BlobIndex as _, CONFIRMED, CarriedOut};
use quorate_ledger::state::WriteSet;
use quorate_replica::detached::{Changes, Env, Task};

use super::chain::Chain;
use super::copies::{READER, START, WRITER, keeper, store_with, value};
use crate::detached::LIFETIME;

const SECOND_NS: i64 = 1_000_000_000;

#[test]
fn a_node_carries_out_an_erasure_that_only_the_ledger_calls_confirmed() {
    let erased_at = START + 10;
    for (recorded_at, is_carried_out) in [(START, false), (erased_at, true)] {
        let mut chain = Chain::new(&[WRITER, READER], START);
        assert!(chain.write(START, &value(1)));
        let fetched = Blob { after: 9, until: 0, ..value(2).blob };
        assert!(chain.erase(erased_at, fetched.series));
        let mut writes = WriteSet::new();
        writes.put(CONFIRMED, &READER[..], 1_u64.to_be_bytes().to_vec()).expect("a row");
        chain.append(erased_at, writes);
        let store = store_with(&fetched);
        let record = CarriedOut { time: recorded_at * SECOND_NS, number: 1 };
        store.set_carried_out(record).expect("recorded");

        let at = |seconds| Env { blobs: &store, now: Duration::from_secs(seconds), clock: START };
        let mut reader = keeper(&at(0), READER, &chain);
        assert!(reader.poll(&at(0)).tasks.contains(&Task::CatchUp));
        reader.finish(&at(0), &Task::CatchUp, Ok(()));
        assert!(!reader.poll(&at(1)).tasks.contains(&Task::Confirm(1)));

        chain.append(erased_at + LIFETIME + 1, WriteSet::new());
        reader.follow(&at(2), chain.last().clone(), &Changes::default());
        let destroy = Task::Destroy(vec![fetched.id()]);
        // A value that is newer than an erasure which the node has carried out is the firm's to keep.
        assert_eq!(reader.poll(&at(2)).tasks.contains(&destroy), !is_carried_out);
        if is_carried_out {
            continue;
        }
        store.destroy(&[fetched.id()]).expect("destroyed");
        reader.finish(&at(2), &destroy, Ok(()));
        assert!(reader.poll(&at(3)).tasks.contains(&Task::Confirm(1)));
        let record = reader.confirmation(1).expect("the ledger has it").carried_out();
        store.set_carried_out(record).expect("recorded");
        reader.finish(&at(3), &Task::Confirm(1), Ok(()));
        assert_eq!(store.carried_out().map(|it| it.time), Some(erased_at * SECOND_NS));
        assert!(!reader.poll(&at(9)).tasks.contains(&Task::Confirm(1)));
    }
}
