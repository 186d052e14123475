//! `quorate bench kv --packed` writes to a large store, with one write in a request and with many.
//!
//! A million prepared requests would take gigabytes, so each client builds a request when it sends it.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures::future::try_join_all;
use quorate_cli::error::Result;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::etcd::Etcd;
use super::generator::{LoadTarget, Requests};
use super::quorate::Quorate;
use super::report::Figures;
use super::{Bench, System};
use crate::bench::wire::{Channel, Prepared, Transport, WireError};

/// The writes of a packed request. etcd's `Txn` takes 128 by default.
pub const WRITES: usize = 100;
/// The name of the load with packed requests.
pub const PACKED: &str = "packed";
/// The clients that fill the store.
const FILLERS: usize = 16;
/// The number of different values; far more bytes than a request has.
const VALUES: usize = 1024;
/// A prime that exceeds every number of keys. Its multiples name each key once, and never two neighbours in a row.
const STRIDE: u64 = 2_654_435_761;

/// The requests that write each key once.
#[derive(Clone)]
struct Writes {
    at: SocketAddr,
    /// The id of quorate's group; `None` for etcd.
    group: Option<Arc<str>>,
    keys: usize,
    /// The writes in each request.
    each: usize,
    /// The distance between the keys of successive writes.
    stride: u64,
    /// Each value, and its base64.
    values: Arc<[(Vec<u8>, String)]>,
}

impl Writes {
    fn target(&self) -> LoadTarget<Self> {
        let wire = match (&self.group, self.each) {
            (None, _) => Transport::Grpc,
            (Some(_), 1) => Transport::Stream,
            (Some(_), _) => Transport::Http1,
        };
        LoadTarget { to: vec![self.at], wire, requests: self.clone() }
    }

    /// Sends every request once.
    async fn fill(&self) -> Result<(), WireError> {
        let client = |first| async move {
            let mut channel = Channel::connect(self.at, self.target().wire).await?;
            for n in (first..self.count()).step_by(FILLERS) {
                self.check(&channel.call(&self.nth(n)).await?)?;
            }
            Ok::<(), WireError>(())
        };
        try_join_all((0..FILLERS).map(client)).await.map(drop)
    }
}

impl Requests for Writes {
    fn count(&self) -> usize {
        self.keys.div_ceil(self.each)
    }

    fn nth(&self, n: usize) -> Cow<'_, Prepared> {
        let rows = (n * self.each..(n + 1) * self.each).map(|write| {
            let key = format!("key-{:07}", write as u64 * self.stride % self.keys as u64);
            (key, &self.values[write % VALUES])
        });
        Cow::Owned(match &self.group {
            None => Etcd::put_all(self.at, rows.map(|(key, value)| (key, &value.0[..]))),
            Some(group) => {
                Quorate::put_all(self.at, group, rows.map(|(key, value)| (key, &value.1[..])))
            }
        })
    }

    fn writes(&self) -> usize {
        self.each
    }

    /// `/app/writes` answers 200 whatever has become of its lines.
    fn check(&self, answer: &[u8]) -> Result<(), WireError> {
        if self.group.is_none() || self.each == 1 {
            return Ok(());
        }
        let said = String::from_utf8_lossy(answer);
        if said.matches(r#""status":"Committed""#).count() == self.each {
            return Ok(());
        }
        let failure = said.find(r#""error""#).map_or(&*said, |at| &said[at..]);
        Err(WireError::Refused { status: 200, said: failure.chars().take(300).collect() })
    }
}

/// Fills one system, and then measures both loads by turns.
pub async fn run(bench: &Bench<'_>, dir: &Path, figures: &mut Figures) -> Result<()> {
    let args = bench.args;
    let mut system = System::start(bench, dir).await?;
    let leader = system.leader().await?;
    let mut rng = StdRng::seed_from_u64(1);
    let value = |_| {
        let mut value = vec![0; args.size];
        rng.fill(&mut value[..]);
        let text = BASE64.encode(&value);
        (value, text)
    };
    let ascending = Writes {
        at: system.endpoints()?[leader],
        group: if let System::Quorate(it, _) = &system { Some(it.group().into()) } else { None },
        keys: args.keys,
        // A `Txn` must not have a key twice.
        each: WRITES.min(args.keys),
        stride: 1,
        values: (0..VALUES).map(value).collect(),
    };
    bench.bar.set_message(format!("{}: filling", bench.system.name()));
    ascending.fill().await.map_err(|error| bench.failed(&error))?;
    bench.bar.inc(1);
    let packed = Writes { stride: STRIDE, ..ascending };
    let single = Writes { each: 1, ..packed.clone() };
    for _ in 0..args.rounds {
        for &clients in &args.clients {
            bench.point("write", &single.target(), clients, &system, figures).await?;
            // As many writes are under way in both loads.
            bench
                .point(PACKED, &packed.target(), clients.div_ceil(WRITES), &system, figures)
                .await?;
        }
    }
    system.stop().await
}
