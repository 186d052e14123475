//! What a node keeps for itself beside the blocks. Seals and checksums guard most of it, so the input stands behind them.

mod state_file;

use std::sync::Arc;

use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::proto::MapWrite;
use quorate_ledger::state::records::{SkimmedWrites, WriteRecord};
use quorate_ledger::state::write_log::{BlockWrites, LostValues, SentValues};
use quorate_ledger::state::{DecoderPosition, State, StateDecoder, WriteSet};
use quorate_replica::executor::parallel::discarded::Discarded;
use quorate_storage::sharing::{self, LEAST_SOURCE, Sources};
use rand::Rng as _;

use super::codec::canonical;
use crate::fixtures::rng;
use crate::input::{Case, choose, tagged};

const CASES: &[Case] = &[
    state_file::check,
    download,
    canonical::<DecoderPosition>,
    cut_writes,
    skimmed,
    shared,
    canonical::<Discarded>,
    super::store::lookup,
];

pub fn check(input: &[u8]) {
    choose(CASES, input);
}

/// A download that saves and loads its position after each part gets the state of the whole bytes.
fn download(bytes: &[u8]) {
    let mut decoder = StateDecoder::default();
    for part in bytes.chunks(97) {
        decoder.push(part);
        let saved = decoder.position.to_bytes();
        decoder.position = DecoderPosition::from_bytes(&saved).expect("what was saved loads");
    }
    assert_eq!(decoder.finish(), State::from_bytes(bytes).ok());
}

thread_local! {
    static LONG_VALUE: Arc<[u8]> = {
        let mut bytes = vec![0; 2 * LEAST_SOURCE];
        rng(1).fill_bytes(&mut bytes);
        bytes.into()
    };
}

fn long_write() -> MapWrite {
    let value = LONG_VALUE.with(|value| value.to_vec());
    MapWrite { map: "m".to_owned(), key: vec![1], value, ..MapWrite::default() }
}

fn cut_writes(bytes: &[u8]) {
    let writes = [long_write(), long_write()];
    let sent = || Ok::<_, LostValues>(SentValues::among(writes.iter()));
    if let Ok(whole) = BlockWrites::expand(bytes.into(), sent) {
        drop(BlockWrites::from_bytes(&whole));
    }
}

/// The quick reader of write records agrees with the decoder.
fn skimmed(bytes: &[u8]) {
    let skimmed = SkimmedWrites::read(bytes);
    if let Some(writes) = WriteSet::from_bytes(bytes).ok().filter(WriteSet::has_records) {
        let records = writes.records().iter().map(|write| &write.record);
        assert!(skimmed.expect("it decodes").records().eq(records));
    }
}

fn in_pieces(source: &Arc<[u8]>, parts: &[&[u8]]) -> Vec<u8> {
    let (mut sources, mut encoded) = (Sources::new(1 << 16), Vec::new());
    sources.set(b"name", source);
    sources.divide(parts).encode(&mut encoded);
    encoded
}

/// The input is an encoding, and then the text around a repetition.
fn shared(bytes: &[u8]) {
    LONG_VALUE.with(|source| {
        let decode = |encoded: &[u8]| sharing::decode(encoded, |_| Some(Arc::clone(source)));
        drop(decode(bytes));
        let parts = [bytes, &source[bytes.len() % source.len()..], bytes];
        assert_eq!(decode(&in_pieces(source, &parts)), Some(parts.concat()));
    });
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (salted, mut decoder) = (super::salted::seeds(), StateDecoder::default());
    let (state, records) = (&salted[1][1..], &salted[2][1..]);
    decoder.push(&state[..state.len() - 9]);
    let (write, mut writes) = (long_write(), WriteSet::new());
    writes.put(&write.map, &write.key, &write.value[..]).expect("a small value");
    let cut = BlockWrites { writes, ..BlockWrites::default() }
        .to_record(|| SentValues::among([&write].into_iter()));
    let pieces = LONG_VALUE.with(|source| in_pieces(source, &[b"head", source]));
    assert!(cut.len().max(pieces.len()) < LEAST_SOURCE, "both leave the long value out");
    let discarded = vec![(WriteRecord::NO_ITEM, TrxResult::ConditionFailed { write: 0 })];
    let mut seeds = vec![
        tagged(1, state),
        tagged(2, decoder.position.to_bytes()),
        tagged(3, cut),
        tagged(4, records),
        tagged(5, pieces),
        tagged(6, Discarded(discarded).to_bytes()),
    ];
    seeds.extend(state_file::seeds().iter().map(|seed| tagged(0, seed)));
    seeds.extend(super::store::signed_log_seeds().iter().map(|seed| tagged(7, seed)));
    seeds
}
