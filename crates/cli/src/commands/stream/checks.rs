//! Verifies the blocks of a stream, so that the command need not trust the node.
//!
//! The verifier keeps the position, and makes every event itself. It takes three things on the node's word: where
//! `latest` is, which of the next blocks the node lacks, and where the ledger ends. None of them can move the position
//! backwards, and the caller gets an event for every gap.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::Api;
use quorate_client::stream::StreamEvent;
use quorate_crypto::hash::Digest;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::changes::{Before, BlockWrites};
use quorate_ledger::codec::Canonical;
use quorate_ledger::group::Encryption;
use quorate_ledger::ids::ViewNumber;
use quorate_ledger::proofs::{ProofError, Trust, VerifiedViews};
use quorate_ledger::seed::Seed;
use quorate_ledger::state::{Key, MapName, WriteSet};
use quorate_node::stream::changes::{self, ValueOpener};
use quorate_node::stream::events::{self, Event, EventKind, Filter, Offset, OffsetError, Opener};
use quorate_replica::executor::{SYSTEM, infer_log};
use serde_json::{Value, json};

use crate::args::Selection;
use crate::error::{CliError, Result};
use crate::output::text;

/// The verifier forgets its values when they take so many bytes.
const KEPT_BYTES: usize = 64 * 1024 * 1024;

/// What the verified blocks since the last gap have written. No signature covers the values before a
/// block, so the verifier does not take them from the node.
#[derive(Default)]
struct VerifiedValues {
    values: BTreeMap<(MapName, Key), Before>,
    bytes: usize,
    /// Whether these are all blocks from the first on.
    is_complete: bool,
}

impl VerifiedValues {
    fn get(&self, map: &str, key: &[u8]) -> Before {
        match self.values.get(&(map.into(), key.into())) {
            Some(value) => value.clone(),
            None if self.is_complete && !map.starts_with(SYSTEM) => Before::Absent,
            None => Before::Unknown,
        }
    }

    fn apply(&mut self, writes: &WriteSet, filter: &Filter) {
        for (map, key, value) in writes.iter().filter(|(map, key, _)| filter.wants_key(map, key)) {
            let row = size_of::<(MapName, Key, Before)>() + map.len() + key.len();
            self.bytes += row + value.map_or(0, |value| value.len());
            let old = self.values.insert((map.into(), key.into()), value.into());
            self.bytes -= old.map_or(0, |old| row + old.size());
        }
        if self.bytes > KEPT_BYTES {
            *self = Self::default();
        }
    }
}

/// Verifies blocks and derives their events locally.
pub(super) struct BlockVerifier {
    seed: Seed,
    /// Decrypts posts. `None` in private groups, where only members' keys decrypt them.
    opener: Option<Opener>,
    views: VerifiedViews,
    filter: Filter,
    values: VerifiedValues,
    /// The caller has all events up to here. `None` until the node has said where `latest` is.
    place: Option<Offset>,
    /// The hash of that place's block, if it is known.
    hash: Option<Digest>,
    /// The latest view whose last block the verifier has seen.
    ended: Option<ViewNumber>,
}

impl BlockVerifier {
    /// A verifier of the events of `group` after `from`.
    pub(super) async fn new(
        api: &Api,
        group: &str,
        from: &str,
        args: &Selection,
        seed: Seed,
    ) -> Result<Self> {
        if group.parse().ok() != Some(seed.group.id) {
            let message = format!("the seed is of group {}, not of {group}", seed.group.id);
            return Err(CliError::usage(message));
        }
        if seed.group.consensus.is_service() {
            return Err(CliError::usage("--seed does not apply: a cft group has no signed blocks")
                .hint("`quorate tx receipt` proves its transactions"));
        }
        let place = match from {
            "" | "latest" => None,
            "genesis" => Some(Offset::default()),
            text => Some(text.parse().map_err(|error: OffsetError| {
                CliError::usage(error.to_string()).hint("--from may also be genesis or latest")
            })?),
        };
        let public = seed.group.encryption == Encryption::Public;
        let filter = args.filter();
        let opener = public.then(|| Opener::Group(seed.group.cipher_key.clone()));
        let (views, values) = (views_of(api, &seed).await?, VerifiedValues::default());
        Ok(Self { seed, opener, views, filter, values, place, hash: None, ended: None })
    }

    /// The offset from which to resume, and the hash of its block.
    pub(super) fn position(&self) -> Option<(String, Option<String>)> {
        Some((self.place?.to_string(), self.hash.map(|hash| hash.to_string())))
    }

    /// Notes the hash of the position's block, unless the verifier knows it. The next block must agree with it.
    pub(super) fn learn_hash(&mut self, hash: Option<&str>) {
        if self.hash.is_none() && self.place.is_some_and(|place| place.block > 0) {
            self.hash = hash.and_then(|hash| hash.parse().ok());
        }
    }

    /// The events that an event of the node leads to. Cancelling the call changes no position.
    pub(super) async fn take(
        &mut self,
        api: &Api,
        event: &StreamEvent,
    ) -> Result<Vec<StreamEvent>> {
        match event.kind.as_str() {
            "block" => self.check(api, event).await,
            "missing" => Ok(vec![self.skip(event.number("first"), event.number("last"))?]),
            "heartbeat" => Ok(self.heartbeat(event).into_iter().collect()),
            _ => Ok(Vec::new()),
        }
    }

    /// A heartbeat with the verifier's own position.
    fn heartbeat(&mut self, event: &StreamEvent) -> Option<StreamEvent> {
        let named: Option<Offset> = event.offset.as_deref().and_then(|text| text.parse().ok());
        self.place = self.place.or(named);
        if self.place == named {
            self.learn_hash(event.hash.as_deref());
        }
        let (offset, hash) = self.position()?;
        let data = json!({ "last": event.number("last") }).to_string();
        Some(StreamEvent { offset: Some(offset), hash, kind: event.kind.clone(), data })
    }

    /// Checks that `block` is the first block with events after the position.
    fn expect(&self, block: u64) -> Result<()> {
        let Some(place) = self.place else { return Ok(()) };
        let is_done = place.block == 0 || place == Offset::after(place.block);
        let next = place.block.saturating_add(is_done.into());
        if block == next {
            return Ok(());
        }
        Err(CliError::failed(format!("the node goes on with block {block} in place of {next}"))
            .hint("ask another node with --api URL"))
    }

    /// Moves past blocks that the node lacks, and returns the event that says so.
    fn skip(&mut self, first: u64, last: u64) -> Result<StreamEvent> {
        self.expect(first)?;
        if last < first {
            return Err(CliError::failed(format!(
                "the node lacks no blocks from {first} to {last}"
            )));
        }
        (self.place, self.hash) = (Some(Offset::after(last)), None);
        self.values = VerifiedValues::default();
        let data = json!({ "first": first, "last": last }).to_string();
        Ok(StreamEvent { kind: "missing".to_owned(), data, ..StreamEvent::default() })
    }

    /// Verifies the next block, and returns its events after the position.
    async fn check(&mut self, api: &Api, event: &StreamEvent) -> Result<Vec<StreamEvent>> {
        let data: Value = serde_json::from_str(&event.data)
            .map_err(|error| CliError::failed(format!("a block is no JSON: {error}")))?;
        let block: Block = decode(&data, "block")?;
        let certificate: Certificate = decode(&data, "certificate")?;
        let (id, hash) = (block.header.id, block.hash());
        self.expect(id.0)?;
        let writes: WriteSet = decode(&data, "writes").map_err(|_| {
            CliError::failed(format!("the node does not know what block {id} has written")).hint(
                "begin with a later block, or ask a node that has executed it with this release",
            )
        })?;
        if self.views.of(&block.header).is_none() {
            self.views = views_of(api, &self.seed).await?;
        }
        let wrong = |why: String| CliError::failed(format!("block {id}: {why}"));
        let after = self.place.unwrap_or_default();
        let at_place = if after.block == id.0 { hash } else { block.header.previous };
        if self.hash.is_some_and(|known| known != at_place) {
            return Err(wrong("it does not follow the one before it".to_owned()));
        }
        if let Some(ended) = self.ended.filter(|ended| block.header.view <= *ended) {
            return Err(wrong(format!("view {ended} has ended before it")));
        }
        block
            .verify_among(&certificate, &self.views.all)
            .map_err(|error| wrong(error.to_string()))?;
        if writes.digest() != block.header.write_set {
            return Err(wrong("it has written something else".to_owned()));
        }
        (self.place, self.hash) = (Some(Offset::after(id.0)), Some(hash));
        if self.views.end_with(&block.header, block.trxs.last()) {
            self.ended = Some(block.header.view);
        }
        self.values.is_complete |= id.0 == 1;
        let log = infer_log(&self.seed.group, &block);
        let writes = BlockWrites::new(writes, log, |map, key| self.values.get(map, key));
        self.values.apply(&writes.writes, &self.filter);
        let mut found = events::posts(&block, self.opener.as_ref(), &self.filter, after);
        let values = ValueOpener::with_key(self.seed.group.cipher_key.clone());
        for change in changes::of_block(&block, &writes, &self.filter, after) {
            found.push(Event {
                offset: change.offset,
                kind: EventKind::Write,
                data: change.to_json(&values),
            });
        }
        let mut events: Vec<StreamEvent> = found
            .into_iter()
            .map(|event| StreamEvent {
                offset: Some(event.offset.to_string()),
                hash: Some(hash.to_string()),
                kind: event.kind.name().to_owned(),
                data: event.data,
            })
            .collect();
        if self.filter.wants(EventKind::Block) {
            let mut data = json!({ "block_id": id, "hash": hash, "verified": true });
            events::add_failed(&block, &mut data);
            let data = data.to_string();
            let (offset, hash) = (Some(Offset::after(id.0).to_string()), Some(hash.to_string()));
            events.push(StreamEvent { offset, hash, kind: "block".to_owned(), data });
        }
        Ok(events)
    }
}

/// Fetches the views, and checks them from the seed on.
async fn views_of(api: &Api, seed: &Seed) -> Result<VerifiedViews> {
    let chain = decode(&api.own(&seed.group.id.to_string(), "views").await?, "encoded")?;
    Trust::group(seed.group.clone()).views(&chain).map_err(|error| match error {
        ProofError::OtherGroup(..) => CliError::failed("the node has another group than the seed"),
        other => other.into(),
    })
}

fn decode<T: Canonical>(value: &Value, key: &str) -> Result<T> {
    let bytes = STANDARD.decode(text(value, key)).unwrap_or_default();
    T::from_bytes(&bytes)
        .map_err(|error| CliError::failed(format!("the node's `{key}` is damaged: {error}")))
}
