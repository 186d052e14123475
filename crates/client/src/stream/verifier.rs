//! Verifies the blocks of a stream, so that a follower need not trust the node.
//!
//! The verifier keeps the position, and makes every event itself. It takes three things on the node's word: where
//! `latest` is, which of the next blocks the node lacks, and where the ledger ends. None of them can move the position
//! backwards, and the caller gets an event for every gap.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::hash::Digest;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::changes::{Before, BlockWrites, infer_log};
use quorate_ledger::codec::Canonical;
use quorate_ledger::group::Encryption;
use quorate_ledger::ids::ViewNumber;
use quorate_ledger::post::Opener;
use quorate_ledger::proofs::{ProofError, Trust, VerifiedViews};
use quorate_ledger::seed::Seed;
use quorate_ledger::state::{Key, MapName, SYSTEM, WriteSet};

use super::changes::{self, ValueOpener};
use super::data::{BlockEnd, End, Gap};
use super::error::{FollowError, Result};
use super::{Event, EventKind, Filter, Offset};
use crate::Api;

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
        filter: Filter,
        seed: &Seed,
    ) -> Result<Self> {
        if group.parse().ok() != Some(seed.group.id) {
            let message = format!("the seed is of group {}, not of {group}", seed.group.id);
            return Err(FollowError::OtherGroup(message));
        }
        if seed.group.consensus.is_service() {
            return Err(FollowError::Unsigned);
        }
        let place = Offset::start(from)?;
        let public = seed.group.encryption == Encryption::Public;
        let opener = public.then(|| Opener::Group(seed.group.cipher_key.clone()));
        let (views, values) = (views_of(api, seed).await?, VerifiedValues::default());
        Ok(Self {
            seed: seed.clone(),
            opener,
            views,
            filter,
            values,
            place,
            hash: None,
            ended: None,
        })
    }

    /// The offset from which to resume, and the hash of its block.
    pub(super) fn position(&self) -> Option<(Offset, Option<Digest>)> {
        Some((self.place?, self.hash))
    }

    /// Notes the hash of the position's block, unless the verifier knows it. The next block must agree with it.
    pub(super) fn learn_hash(&mut self, hash: Option<Digest>) {
        if self.hash.is_none() && self.place.is_some_and(|place| place.block > 0) {
            self.hash = hash;
        }
    }

    /// The events that an event of the node leads to. Cancelling the call changes no position.
    pub(super) async fn take(&mut self, api: &Api, event: &Event) -> Result<Vec<Event>> {
        match event.kind {
            EventKind::Block => self.check(api, event).await,
            EventKind::Missing => Ok(vec![self.skip(&event.read().unwrap_or_default())?]),
            EventKind::Heartbeat => Ok(self.heartbeat(event).into_iter().collect()),
            _ => Ok(Vec::new()),
        }
    }

    /// A heartbeat with the verifier's own position.
    fn heartbeat(&mut self, event: &Event) -> Option<Event> {
        self.place = self.place.or(event.offset);
        if self.place == event.offset {
            self.learn_hash(event.hash);
        }
        let end: End = event.read().unwrap_or_default();
        Some(Event { hash: self.hash, ..Event::new(EventKind::Heartbeat, Some(self.place?), &end) })
    }

    /// Checks that `block` is the first block with events after the position.
    fn expect(&self, block: u64) -> Result<()> {
        match self.place.map(Offset::next_block) {
            Some(next) if block != next => Err(FollowError::OutOfOrder(block, next)),
            _ => Ok(()),
        }
    }

    /// Moves past blocks that the node lacks, and returns the event that says so.
    fn skip(&mut self, gap @ &Gap { first, last }: &Gap) -> Result<Event> {
        self.expect(first)?;
        if last < first {
            let message = format!("the node lacks no blocks from {first} to {last}");
            return Err(FollowError::Failed(message));
        }
        (self.place, self.hash) = (Some(Offset::after(last)), None);
        self.values = VerifiedValues::default();
        Ok(Event::new(EventKind::Missing, None, gap))
    }

    /// Verifies the next block, and returns its events after the position.
    async fn check(&mut self, api: &Api, event: &Event) -> Result<Vec<Event>> {
        let data: BlockEnd = serde_json::from_str(&event.data)
            .map_err(|error| FollowError::Failed(format!("a block is no JSON: {error}")))?;
        let block: Block = decode("block", data.block.as_deref())?;
        let certificate: Certificate = decode("certificate", data.certificate.as_deref())?;
        let (id, hash) = (block.header.id, block.hash());
        self.expect(id.0)?;
        let writes = decode("writes", data.writes.flatten().as_deref());
        let writes: WriteSet = writes.map_err(|_| FollowError::WritesUnknown(id))?;
        if self.views.of(&block.header).is_none() {
            self.views = views_of(api, &self.seed).await?;
        }
        let wrong = |why: String| FollowError::Failed(format!("block {id}: {why}"));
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
        let mut events = changes::posts(&block, self.opener.as_ref(), &self.filter, after);
        let (start, time) =
            (Offset::new(id.0, changes::count_posts(&block)), block.header.timestamp);
        let all = writes.writes.iter().enumerate();
        let changes = changes::of_writes(start, time, &writes, all, &self.filter, after);
        let values = ValueOpener::new(self.seed.group.cipher_key.clone(), None);
        events.extend(changes.iter().map(|change| change.event(&values)));
        if self.filter.wants(EventKind::Block) {
            let data = BlockEnd { verified: true, ..BlockEnd::of(&block) };
            events.push(Event::new(EventKind::Block, self.place, &data));
        }
        Ok(events.into_iter().map(|event| Event { hash: Some(hash), ..event }).collect())
    }
}

/// Fetches the views, and checks them from the seed on.
async fn views_of(api: &Api, seed: &Seed) -> Result<VerifiedViews> {
    let chain = api.views(&seed.group.id.to_string()).await?.encoded.decode("encoded");
    chain.and_then(|chain| Trust::group(seed.group.clone()).views(&chain)).map_err(|error| {
        match error {
            ProofError::OtherGroup(..) => {
                FollowError::Failed("the node has another group than the seed".to_owned())
            }
            other => FollowError::Failed(other.to_string()),
        }
    })
}

fn decode<T: Canonical>(key: &str, base64: Option<&str>) -> Result<T> {
    let bytes = STANDARD.decode(base64.unwrap_or_default()).unwrap_or_default();
    T::from_bytes(&bytes)
        .map_err(|error| FollowError::Failed(format!("the node's `{key}` is damaged: {error}")))
}
