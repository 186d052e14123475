//! Finds the streams that an entry concerns, at a cost that does not grow with the other streams.
//!
//! Streams with the same map and key or prefix share a topic. For each write, the node looks up one hash
//! for each [`Shape`] in use. Two topics with the same hash become one, which only wakes streams without
//! need: each stream applies its own filter.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};

use quorate_client::stream::{EventKind, Filter};
use quorate_ledger::state::WriteSet;
use tokio::sync::watch;

/// Which parts of a write decide whether a topic wants it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
struct Shape {
    has_map: bool,
    /// The length of the key's prefix; `None` for the whole key.
    prefix: Option<usize>,
}

/// The name of a topic.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TopicId(
    /// `None` for the topic of all entries.
    Option<(Shape, u64)>,
);

/// The entries that some streams want.
pub struct Topic {
    /// From this entry on, `wanted` is complete.
    since: u64,
    wanted: VecDeque<u64>,
    /// Has a receiver for each stream.
    wake: watch::Sender<()>,
}

impl Topic {
    /// The entries from `next` on that the topic wants; `None` if it does not know all of them.
    pub fn wanted_from(&self, next: u64) -> Option<impl Iterator<Item = u64>> {
        let first = self.wanted.partition_point(|number| *number < next);
        (next >= self.since).then(|| self.wanted.range(first..).copied())
    }

    fn add(&mut self, number: u64, oldest: u64) {
        if self.wanted.back() == Some(&number) {
            return;
        }
        while let Some(gone) = self.wanted.front().copied().filter(|first| *first < oldest) {
            self.wanted.pop_front();
            self.since = gone + 1;
        }
        self.wanted.push_back(number);
        self.wake.send_replace(());
    }
}

/// The topics of one ledger.
#[derive(Default)]
pub struct Topics {
    topics: HashMap<TopicId, Topic>,
    /// How many topics have each shape.
    shapes: BTreeMap<Shape, usize>,
    hasher: RandomState,
}

fn id_of(hasher: &RandomState, shape: Shape, map: &str, key: &[u8]) -> Option<TopicId> {
    let part = key.get(..shape.prefix.unwrap_or(key.len()))?;
    Some(TopicId(Some((shape, hasher.hash_one((shape.has_map.then_some(map), part))))))
}

impl Topics {
    /// Adds a stream. `end` is the next entry that [`Self::add`] will get. The receiver changes with each
    /// entry of the topic.
    pub fn join(&mut self, filter: &Filter, end: u64) -> (TopicId, watch::Receiver<()>) {
        let prefix = filter.key.is_none().then_some(filter.prefix.len());
        let shape = Shape { has_map: filter.map.is_some(), prefix };
        let map = filter.map.as_deref().unwrap_or_default();
        let id = id_of(&self.hasher, shape, map, filter.key.as_deref().unwrap_or(&filter.prefix));
        let wants_all = filter.wants(EventKind::Post) || filter.wants(EventKind::Block);
        let id = id.filter(|_| !wants_all).unwrap_or(TopicId(None));
        let topic = self.topics.entry(id).or_insert_with(|| {
            if let TopicId(Some((shape, _))) = id {
                *self.shapes.entry(shape).or_default() += 1;
            }
            Topic { since: end, wanted: VecDeque::new(), wake: watch::Sender::new(()) }
        });
        (id, topic.wake.subscribe())
    }

    /// Removes a stream.
    pub fn leave(&mut self, id: TopicId, receiver: watch::Receiver<()>) {
        drop(receiver);
        if self.get(id).wake.receiver_count() > 0 {
            return;
        }
        self.topics.remove(&id);
        if let TopicId(Some((shape, _))) = id
            && let Some(count) = self.shapes.remove(&shape).filter(|count| *count > 1)
        {
            self.shapes.insert(shape, count - 1);
        }
    }

    /// The topic of a stream that has joined.
    pub fn get(&self, id: TopicId) -> &Topic {
        self.topics.get(&id).expect("a topic stays until its last stream leaves")
    }

    /// Notes an entry in the topics that want it, and wakes their streams. Returns whether there are any.
    /// All topics want an entry whose `writes` this node does not know. Topics forget the entries before `oldest`.
    pub fn add(&mut self, number: u64, writes: Option<&WriteSet>, oldest: u64) -> bool {
        let Self { topics, shapes, hasher } = self;
        let Some(writes) = writes else {
            topics.values_mut().for_each(|topic| topic.add(number, oldest));
            return !topics.is_empty();
        };
        let hasher = &*hasher;
        let of_writes = shapes.keys().flat_map(|shape| {
            writes.iter().filter_map(move |(map, key, _)| id_of(hasher, *shape, map, key))
        });
        let mut is_wanted = false;
        for id in of_writes.chain([TopicId(None)]) {
            if let Some(topic) = topics.get_mut(&id) {
                topic.add(number, oldest);
                is_wanted = true;
            }
        }
        is_wanted
    }

    /// Wakes all streams.
    pub fn wake_all(&self) {
        self.topics.values().for_each(|topic| topic.wake.send_replace(()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watch_of(map: Option<&str>, prefix: &str, key: Option<&str>) -> Filter {
        Filter {
            kinds: vec![EventKind::Write],
            map: map.map(str::to_owned),
            prefix: prefix.into(),
            key: key.map(Into::into),
            overwritten: false,
        }
    }

    fn write_to(map: &str, key: &str) -> WriteSet {
        let mut writes = WriteSet::new();
        writes.delete(map, key).expect("short");
        writes
    }

    #[test]
    fn a_write_wakes_exactly_the_streams_that_want_it() {
        let mut filters = Vec::new();
        for map in [None, Some("m"), Some("n")] {
            filters.extend(["", "k", "ke", "key", "keys"].map(|text| watch_of(map, text, None)));
            filters.extend(["k", "key", "key"].map(|text| watch_of(map, "", Some(text))));
        }
        let mut topics = Topics::default();
        let mut joined: Vec<_> = filters.iter().map(|filter| topics.join(filter, 1)).collect();
        for (number, (map, key)) in (1..).zip([("m", "key"), ("n", "k"), ("o", "x"), ("m", "keys")])
        {
            assert!(topics.add(number, Some(&write_to(map, key)), 1));
            for (filter, (_, woken)) in filters.iter().zip(&mut joined) {
                let is_woken = woken.borrow_and_update().has_changed();
                assert_eq!(
                    is_woken,
                    filter.wants_key(map, key.as_bytes()),
                    "{map} {key} {filter:?}"
                );
            }
        }
        topics.add(5, None, 1);
        for (id, mut woken) in joined {
            assert!(woken.borrow_and_update().has_changed(), "unknown writes may be any");
            topics.leave(id, woken);
        }
        assert!(topics.topics.is_empty() && topics.shapes.is_empty());
    }

    #[test]
    fn a_topic_does_not_answer_for_entries_that_it_has_not_seen_or_has_forgotten() {
        let mut topics = Topics::default();
        let (id, _woken) = topics.join(&watch_of(Some("m"), "", None), 5);
        for (number, map, oldest) in [(5, "n", 5), (6, "m", 5), (7, "n", 5), (8, "m", 5)] {
            assert_eq!(topics.add(number, Some(&write_to(map, "k")), oldest), map == "m");
        }
        let wanted = |topics: &Topics, next| topics.get(id).wanted_from(next).map(Vec::from_iter);
        assert_eq!(
            [4, 5, 9].map(|next| wanted(&topics, next)),
            [None, Some(vec![6, 8]), Some(vec![])]
        );
        topics.add(9, Some(&write_to("m", "k")), 8);
        assert_eq!([6, 7].map(|next| wanted(&topics, next)), [None, Some(vec![8, 9])]);
    }
}
