//! Verifies the blocks of a stream, so that the command need not trust the node.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::bls::BlsGeneration;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::changes::{Before, BlockWrites};
use quorate_ledger::codec::Canonical;
use quorate_ledger::group::Encryption;
use quorate_ledger::ids::TrxId;
use quorate_ledger::receipt::Receipt;
use quorate_ledger::seed::Seed;
use quorate_ledger::state::{Key, MapName, WriteSet};
use quorate_ledger::view::{View, ViewChain};
use quorate_ledger::written::Written;
use quorate_node::stream::changes::{self, ValueOpener};
use quorate_node::stream::events::{self, Event, EventKind, Filter, Offset, Opener};
use quorate_replica::executor::{SYSTEM, infer_log};
use serde_json::{Value, json};

use crate::api::Api;
use crate::api::stream::StreamEvent;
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
    views: Vec<View>,
    filter: Filter,
    values: VerifiedValues,
    /// The last block that was checked, with its hash.
    last: Option<(u64, quorate_crypto::hash::Digest)>,
}

impl BlockVerifier {
    pub(super) async fn new(api: &Api, args: &Selection, seed: Seed) -> Result<Self> {
        let public = seed.group.encryption == Encryption::Public;
        let filter = args.filter();
        let opener = public.then(|| Opener::Group(seed.group.cipher_key.clone()));
        let mut this = Self {
            seed,
            opener,
            views: Vec::new(),
            filter,
            last: None,
            values: VerifiedValues::default(),
        };
        this.learn(api).await?;
        Ok(this)
    }

    /// Fetches the views, and checks them from the seed on.
    async fn learn(&mut self, api: &Api) -> Result<()> {
        let group = self.seed.group.id.to_string();
        let chain: ViewChain = decode(&api.own(&group, "views").await?, "encoded")?;
        if chain.genesis.genesis != self.seed.group.genesis {
            return Err(CliError::failed("the node has another group than the seed"));
        }
        self.views = chain
            .verify::<BlsGeneration>()
            .map_err(|error| CliError::failed(format!("view chain: {error}")))?;
        Ok(())
    }

    pub(super) async fn check(
        &mut self,
        api: &Api,
        event: &StreamEvent,
        after: Offset,
    ) -> Result<Vec<StreamEvent>> {
        let data: Value = serde_json::from_str(&event.data)
            .map_err(|error| CliError::failed(format!("a block is no JSON: {error}")))?;
        let block: Block = decode(&data, "block")?;
        let certificate: Certificate = decode(&data, "certificate")?;
        let id = block.header.id;
        let writes: WriteSet = decode(&data, "writes").map_err(|_| {
            CliError::failed(format!("the node does not know what block {id} has written")).hint(
                "begin with a later block, or ask a node that has executed it with this release",
            )
        })?;
        if !self.views.iter().any(|view| view.number == block.header.view) {
            self.learn(api).await?;
        }
        let wrong = |why: String| CliError::failed(format!("block {id}: {why}"));
        if let Some((last, hash)) = self.last
            && id.0 == last + 1
            && block.header.previous != hash
        {
            return Err(wrong("it does not follow the one before it".to_owned()));
        }
        // Each trx's receipt checks it against the Merkle root in the header.
        for trx in &block.trxs {
            let trx = TrxId::from_canonical(&trx.trx_id);
            let receipt = trx.and_then(|trx| Receipt::new(&block, &certificate, trx));
            let receipt = receipt.ok_or_else(|| wrong("a trx has no id".to_owned()))?;
            receipt.verify_among(&self.views).map_err(|error| wrong(error.to_string()))?;
        }
        let written = Written { header: block.header.clone(), certificate, writes };
        written.verify_among(&self.views).map_err(|error| wrong(error.to_string()))?;
        let hash = block.hash();
        // After a lost connection the node sends the last block again.
        let is_repeated = self.last == Some((id.0, hash));
        if !is_repeated && self.last.is_none_or(|(last, _)| id.0 != last + 1) {
            self.values = VerifiedValues { is_complete: id.0 == 1, ..VerifiedValues::default() };
        }
        self.last = Some((id.0, hash));
        let writes =
            BlockWrites::new(written.writes, infer_log(&self.seed.group, &block), |map, key| {
                if is_repeated { Before::Unknown } else { self.values.get(map, key) }
            });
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

fn decode<T: Canonical>(value: &Value, key: &str) -> Result<T> {
    let bytes = STANDARD.decode(text(value, key)).unwrap_or_default();
    T::from_bytes(&bytes)
        .map_err(|error| CliError::failed(format!("the node's `{key}` is damaged: {error}")))
}
