//! Streams share one reader of new entries. `tests/limits/watchers_test.py` counts the reads of a whole node.

use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use futures::FutureExt as _;
use quorate_client::stream::{EventKind, Filter, Offset};
use quorate_node::stream::shared::SharedEntry;
use quorate_node::stream::subscription::Subscription;
use quorate_node::stream::tail::Tails;
use quorate_node::stream::{StreamedLedger, entry};
use quorate_p2p::budget::{ByteBudget, Purpose};
use quorate_p2p::limits::MAX_BUFFERED_BYTES;
use tokio::time::timeout;

use super::{DEADLINE, TestNode, eventually};

struct Watched {
    host: TestNode,
    gid: String,
    ledger: StreamedLedger,
    budget: ByteBudget,
    tails: Arc<Tails>,
}

fn of_key(key: &str) -> Filter {
    let (map, key) = (Some("public:m".to_owned()), Some(key.into()));
    Filter { kinds: vec![EventKind::Write], map, key, ..Filter::default() }
}

impl Watched {
    async fn start(kind: &str) -> Self {
        let host = TestNode::start(&[]).await;
        let (gid, _) = host.create_of(kind).await;
        let group = host.node.group(gid.parse().expect("an id")).expect("the group");
        let budget = ByteBudget::default();
        let tails = Arc::new(Tails::new(budget.clone(), host.node.events().clone()));
        Self { host, gid, ledger: StreamedLedger::Group(group), budget, tails }
    }

    fn watch(&self, key: &str) -> Subscription {
        let next = self.ledger.head() + 1;
        Subscription::new(Arc::clone(&self.tails), self.ledger.clone(), next, of_key(key), true)
    }

    async fn put(&self, key: &str, value: Vec<u8>) {
        let path = format!("/api/v1/group/{}/app/kv/public:m/{key}?wait=committed", self.gid);
        let request = Request::put(path).body(Body::from(value)).expect("a request");
        let (status, answer) = self.host.send([127, 0, 0, 1], request).await;
        assert_eq!(status, StatusCode::OK, "{answer}");
    }
}

/// The next entry that writes the key, and the first byte of the value.
async fn next_write(watch: &mut Subscription, key: &str) -> (Arc<SharedEntry>, u8) {
    loop {
        let entry = timeout(DEADLINE, watch.next()).await.expect("in time");
        let entry = entry.expect("it can be read").expect("the group is open");
        if let Some(change) = entry.changes(&of_key(key), Offset::default()).pop() {
            return (entry, change.value.expect("a value")[0]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_that_falls_behind_misses_nothing_and_shares_the_reader_again() {
    for kind in ["bft", "cft"] {
        let group = Watched::start(kind).await;
        let [mut quick, mut slow] = ["k", "k"].map(|key| group.watch(key));
        // With so little room the tail keeps about a megabyte.
        let room = group.budget.room(Purpose::Answers);
        let others = group.budget.forced(Purpose::Answers, room - (7 << 20));
        let mut shared = Vec::new();
        for number in 0..10 {
            group.put("k", vec![number; 100_000]).await;
            let (entry, value) = next_write(&mut quick, "k").await;
            assert_eq!(value, number, "the slow one does not hold the quick one up");
            shared.push(Arc::downgrade(&entry));
        }
        assert_eq!(shared[0].strong_count(), 0, "{kind}: the slow one holds no entry");
        drop(others);
        for number in 0..10 {
            assert_eq!(next_write(&mut slow, "k").await.1, number, "{kind}");
        }
        group.put("k", vec![10]).await;
        let (first, second) = (next_write(&mut quick, "k").await, next_write(&mut slow, "k").await);
        assert!(Arc::ptr_eq(&first.0, &second.0) && first.1 == 10, "{kind}: one copy for both");

        let last = Arc::downgrade(&first.0);
        drop((first, second, quick, slow));
        let has_ended = || last.strong_count() == 0 && group.budget.used(Purpose::Answers) == 0;
        eventually("the reader ends with its last watcher", has_ended).await;
        group.host.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quiet_watcher_gets_no_entry_and_its_position_moves() {
    for kind in ["bft", "cft"] {
        let group = Watched::start(kind).await;
        let [mut busy, mut quiet] = ["k", "other"].map(|key| group.watch(key));
        group.put("k", vec![1]).await;
        let written = next_write(&mut busy, "k").await.0.number();
        assert!(quiet.next().now_or_never().is_none(), "{kind}");
        let (last, hash) = quiet.skip_unwanted().expect("it moves");
        let stored =
            entry(&group.ledger, last).await.expect("it can be read").expect("it is there");
        assert!(last >= written && hash == stored.hash(), "{kind}");

        group.put("other", vec![2]).await;
        group.put("k", vec![3]).await;
        assert_eq!(next_write(&mut busy, "k").await.1, 3);
        assert_eq!(quiet.skip_unwanted(), None, "{kind}: it must not pass its own write");
        let _full = group.budget.forced(Purpose::Answers, MAX_BUFFERED_BYTES);
        assert_eq!(next_write(&mut quiet, "other").await.1, 2, "a small write needs no room");
        group.host.stop().await;
    }
}
