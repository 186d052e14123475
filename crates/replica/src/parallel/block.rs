//! A block of a parallel chain, and how it is executed.

use std::collections::BTreeMap;

use quorate_consensus::image::Image;
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::block::{MAX_CONTENT, MAX_TRXS};
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::parallel::derive::{ChainTrx, Draft, Moved, Terms};
use quorate_ledger::parallel::{MAX_TITLE, Outcome, Point, Results, Title};
use quorate_ledger::state::write_log::{Author, BlockWrites, SentValues, WriteLog};
use quorate_ledger::state::{KeptState, MAX_WRITES, State, StateView, Value, WriteSet, number};

use super::rules::ChainRules;
use crate::executor::maps_if;
use crate::executor::parallel::assets;

/// A block of a parallel chain.
#[derive(Clone, PartialEq, Debug, Image)]
pub struct Block {
    /// Its height. The first block has height 1.
    pub height: u64,
    /// Hash of the block before it. The first block has [`root`] here.
    pub previous: Digest,
    /// The main block that it was derived from.
    pub main: Point,
    /// That block's timestamp, in nanoseconds since the Unix epoch.
    pub timestamp: i64,
    /// Its trxs in order.
    pub trxs: Vec<ChainTrx>,
    /// Which of them have taken effect.
    pub results: Results,
    /// Digest of what the trxs have written.
    pub writes: Digest,
}

/// The first block of a chain has this digest in place of the hash of a block before it.
#[must_use]
pub fn root(title: &Title) -> Digest {
    Hasher::new("quorate.parallel.root.v1").field(title.as_str().as_bytes()).finish()
}

impl Block {
    /// Executes a draft on the state before it. Returns the block and what it writes. The trxs of a stored
    /// block need no `terms`, because they say which a rule has refused.
    ///
    /// # Panics
    /// If a write breaks a limit of the state. The main group's rules check these limits, so that
    /// would be a mistake in this program.
    #[must_use]
    pub fn execute(
        state: &State,
        previous: Digest,
        mut draft: Draft,
        terms: &[Terms],
    ) -> (Self, WriteSet) {
        let mut rules = ChainRules::new(terms, draft.timestamp);
        let mut view = StateView::new(state);
        let mut results = Vec::with_capacity(draft.trxs.len());
        for trx in &mut draft.trxs {
            // The main group limits only the writes of a block to its own maps, so the chain has to
            // check its limit itself.
            let fits = view.writes().len() + trx.writes.entries.len() + 2 <= MAX_WRITES;
            let became = fits.then(|| carry_out(&mut view, trx, &mut rules));
            let became = became.transpose().expect("the main group checked the sizes");
            results.push(became == Some(true));
        }
        let writes = view.into_writes();
        let Draft { height, main, timestamp, trxs } = draft;
        let (results, digest) = (Results(results), writes.digest());
        (Self { height, previous, main, timestamp, trxs, results, writes: digest }, writes)
    }

    /// The size of what its trxs write, in bytes.
    #[must_use]
    pub fn written_bytes(&self) -> usize {
        self.trxs.iter().map(|trx| prost::Message::encoded_len(&trx.writes)).sum()
    }

    /// The long values that its trxs write.
    #[must_use]
    pub fn sent_values(&self) -> SentValues<'_> {
        SentValues::among(self.trxs.iter().flat_map(|trx| &trx.writes.entries))
    }

    /// What the block has changed by its `writes`, which `undo` takes back.
    #[must_use]
    pub fn changes(&self, writes: WriteSet, undo: &WriteSet) -> BlockWrites {
        let mut log = WriteLog::default();
        let mut latest: BTreeMap<_, Option<Value>> = BTreeMap::new();
        for (trx, _) in self.trxs.iter().zip(&self.results.0).filter(|(_, done)| **done) {
            let mark = log.mark();
            for write in &trx.writes.entries {
                let (map, key) = (write.map.as_str(), write.key.as_slice());
                let value = match write.amount() {
                    Some(amount) => {
                        let before =
                            latest.get(&(map, key)).map(Option::as_ref).or(undo.get(map, key));
                        number::sum(before.flatten().map(|value| &**value), amount)
                            .map(number::value)
                    }
                    None => write.has_value().then(|| write.value.as_slice().into()),
                };
                latest.insert((map, key), value.clone());
                log.push(map, key, value);
            }
            log.attribute(mark, || Author { trx: trx.id.to_string(), sender: String::new() });
        }
        BlockWrites::new(writes, log, |map, key| {
            undo.get(map, key).map(Into::into).unwrap_or_default()
        })
    }

    /// Its hash.
    #[must_use]
    pub fn hash(&self) -> Digest {
        let trxs = self.trxs.iter().fold(Hasher::new("quorate.parallel.trxs.v1"), |hasher, trx| {
            let breach = trx.breach.map(|breach| TrxResult::RefusedByRule(breach).leaf());
            breach.iter().fold(hasher.field(trx.id.0.as_bytes()), |hasher, it| hasher.field(it))
        });
        Hasher::new("quorate.parallel.block.v1")
            .u64(self.height)
            .field(&self.previous.0)
            .u64(self.main.block)
            .field(&self.main.hash.0)
            .field(&self.timestamp.to_be_bytes())
            .u64(self.trxs.len() as u64)
            .field(&trxs.finish().0)
            .field(&self.results.bits())
            .field(&self.writes.0)
            .finish()
    }

    /// What the members of the chain commit to the main group for this block.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let (main, results) = (self.main, self.results.clone());
        Outcome { height: self.height, main, hash: self.hash(), results }
    }
}

/// In place of the kind of a movement: the result of a trx that a rule has refused, and then the movement, follow.
const BREACH: u8 = 5;

fn write_moved(writer: &mut Writer, moved: Option<&Moved>) {
    let Some(Moved { asset, from, to, amount }) = moved else { return writer.u8(0) };
    writer.u8(1 + u8::from(from.is_some()) + 2 * u8::from(to.is_some()));
    writer.bytes(asset.as_str().as_bytes());
    writer.u64(*amount);
    from.iter().chain(to).for_each(|member| member.write(writer));
}

fn read_moved(reader: &mut Reader<'_>, kind: u8) -> Result<Option<Moved>, CodecError> {
    let kind = match kind {
        0 => return Ok(None),
        kind @ 1..=4 => kind - 1,
        _ => return Err(CodecError::Invalid("movement")),
    };
    let asset = reader.text("asset", MAX_TITLE)?;
    let asset = asset.parse().map_err(|_| CodecError::Invalid("asset"))?;
    let amount = reader.u64()?;
    let mut member = |there: bool| there.then(|| MemberPublicKey::read(reader)).transpose();
    let (from, to) = (member(kind & 1 != 0)?, member(kind & 2 != 0)?);
    Ok(Some(Moved { asset, from, to, amount }))
}

impl Canonical for Block {
    const MAX_BYTES: usize = MAX_CONTENT + 160 * MAX_TRXS + 1024;

    fn write(&self, writer: &mut Writer) {
        writer.u64(self.height);
        self.previous.write(writer);
        writer.u64(self.main.block);
        self.main.hash.write(writer);
        writer.i64(self.timestamp);
        writer.list(&self.trxs, |writer, trx| {
            trx.id.write(writer);
            writer.message(&trx.writes);
            if let Some(breach) = trx.breach {
                writer.u8(BREACH);
                TrxResult::RefusedByRule(breach).write(writer);
            }
            write_moved(writer, trx.moved.as_ref());
        });
        writer.bytes(&self.results.bits());
        self.writes.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (height, previous) = (reader.u64()?, Digest::read(reader)?);
        let main = Point { block: reader.u64()?, hash: Digest::read(reader)? };
        let timestamp = reader.i64()?;
        let trxs = reader.list("trxs", MAX_TRXS, |reader| {
            let id = TrxId::read(reader)?;
            let writes = reader.message("writes", MAX_CONTENT)?;
            let (breach, kind) = match reader.u8()? {
                BREACH => match TrxResult::read(reader)? {
                    TrxResult::RefusedByRule(breach) => (Some(breach), reader.u8()?),
                    _ => return Err(CodecError::Invalid("refusal by a rule")),
                },
                kind => (None, kind),
            };
            Ok(ChainTrx { id, writes, moved: read_moved(reader, kind)?, breach })
        })?;
        let results = Results::from_bits(trxs.len(), reader.bytes("results", MAX_TRXS / 8)?);
        let results = results.ok_or(CodecError::Invalid("results"))?;
        let writes = Digest::read(reader)?;
        Ok(Self { height, previous, main, timestamp, trxs, results, writes })
    }
}

/// Carries out a trx. Returns `false` and changes nothing if the trx cannot take effect.
fn carry_out(
    view: &mut StateView<'_>,
    trx: &mut ChainTrx,
    rules: &mut ChainRules<'_>,
) -> Result<bool, WriteError> {
    let result = maps_if(view, &trx.writes, |view, writes| {
        let breach = trx.breach.or_else(|| rules.breach(view, trx, writes));
        breach.map_or(TrxResult::Done, TrxResult::RefusedByRule)
    })?;
    if let TrxResult::RefusedByRule(breach) = result {
        trx.breach = Some(breach);
    }
    // Only deposits have both writes and a movement, and a deposit cannot fail, because the main
    // group already holds the amount.
    Ok(result == TrxResult::Done
        && trx.moved.as_ref().map_or(Ok(true), |moved| assets::carry_out(view, moved))?)
}

/// Ids of the trxs in an encoded block, for the index of the store.
#[must_use]
pub fn trx_ids(block: &[u8]) -> Vec<[u8; 16]> {
    let trxs = Block::from_bytes(block).map(|block| block.trxs).unwrap_or_default();
    trxs.iter().map(|trx| *trx.id.0.as_bytes()).collect()
}

/// Whether a state in a file is that after the block with this encoding. Chains have no certificates.
#[must_use]
pub fn fits(kept: &KeptState, block: &[u8], _is_certified: bool) -> bool {
    Block::from_bytes(block).is_ok_and(|block| block.hash() == kept.block.1)
}

/// The write set that undoes `writes` on the state for which it was made.
///
/// # Panics
/// Never, because everything in the state is within its limits.
#[must_use]
pub fn undoes(state: &State, writes: &WriteSet) -> WriteSet {
    let mut undo = WriteSet::new();
    for (map, key, _) in writes.iter() {
        let done = match state.get(map, key) {
            Some(value) => undo.put(map, key, value.clone()),
            None => undo.delete(map, key),
        };
        done.expect("it was written before");
    }
    undo
}
