//! Workloads of writes to the maps of a group, whose keys have numbers.

use std::ops::Range;

use super::Workload;
use crate::bench::wire::Request;

/// The map is public, so that quorate stores the values unencrypted, as etcd does.
pub const MAP: &str = "public:bench";

/// The key with this number: 16 bytes.
pub fn key(number: u64) -> String {
    format!("key-{number:012}")
}

/// A random value of 32 bytes.
pub fn value() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// The operation that writes a random value to the key with this number.
pub fn put(number: u64) -> String {
    format!(r#"{{"op":"put","map":"{MAP}","key":"{}","value":"{}"}}"#, key(number), value())
}

/// The path of the key with this number.
pub fn path(group: &str, number: u64) -> String {
    path_in(group, MAP, number)
}

/// As [`path`], in another map.
pub fn path_in(group: &str, map: &str, number: u64) -> String {
    format!("/api/v1/group/{group}/app/kv/{map}/{}", key(number))
}

/// Requests with `count` writes each.
#[derive(Clone, Copy)]
pub struct Writes<'a> {
    pub group: &'a str,
    pub count: usize,
    /// Makes the operation that writes the key with a number.
    pub put: &'a dyn Fn(u64) -> String,
    /// Whether each write has an id and a result of its own. Otherwise a request is one trx.
    pub independent: bool,
    /// The query of the requests, with its `?`.
    pub query: &'a str,
}

impl<'a> Writes<'a> {
    pub const fn new(group: &'a str, count: usize, put: &'a dyn Fn(u64) -> String) -> Self {
        Self { group, count, put, independent: false, query: "" }
    }

    /// Writes each of these keys once.
    pub fn each(self, keys: Range<u64>) -> Workload<'a> {
        let (count, Range { start, end }) = (self.count as u64, keys);
        let first = move |number| end.min(start + number * count);
        Workload::new(self.count, move |number| self.request(first(number)..first(number + 1)))
            .times((end - start).div_ceil(count))
    }

    /// Writes random ones of so many keys, which costs the state's tree most.
    pub fn random(self, keys: u64) -> Workload<'a> {
        let numbers = move || (0..self.count).map(move |_| rand::random_range(0..keys));
        Workload::new(self.count, move |_| self.request(numbers()))
    }

    fn request(&self, numbers: impl Iterator<Item = u64>) -> Request {
        let (route, between) =
            if self.independent { ("writes", "]}\n{\"ops\":[") } else { ("batch", ",") };
        let ops = Vec::from_iter(numbers.map(self.put)).join(between);
        let path = format!("/api/v1/group/{}/app/{route}{}", self.group, self.query);
        Request::post(&path, format!("{{\"ops\":[{ops}]}}\n"))
    }
}
