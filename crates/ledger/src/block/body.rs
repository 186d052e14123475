//! The body of a block of format 5: how it is built, encoded and compared with its header.

use prost::Message as _;
use quorate_crypto::hash::{Digest, sha256_concat};

use super::{Block, BlockHeader, BlockSecret, Commitments, Roots, Run, Salting};
use super::{MAX_CONTENT, MAX_TRXS};
use crate::codec::{Canonical, CodecError, Reader, Writer, decode_message};
use crate::format::Format;
use crate::ids::{BlockId, Epoch, GroupId, ViewNumber};
use crate::merkle::MerkleTree;
use crate::proto::Trx;
use crate::result::TrxResult;
use crate::summary::Summary;
use crate::trx::MAX_TRX;
use crate::view::View;

/// The tag of a single transaction. The other tag is that of batches, which this release refuses.
const SINGLE: u8 = 0;

/// Most bytes of a body beside its trxs: the secret, two counts, and what each trx and its result add.
pub(super) const MAX_FRAMING: usize =
    32 + 2 * 4 + MAX_TRXS * (1 + 4 + 32 + 4 + TrxResult::MAX_BYTES);

/// The fields of a header of format 5 that do not follow from the block's body.
#[derive(Clone, Copy, Debug)]
pub struct Draft<'a> {
    /// The group.
    pub group: GroupId,
    /// The block's id.
    pub id: BlockId,
    /// Epoch whose decision makes it.
    pub epoch: Epoch,
    /// View that makes it.
    pub view: ViewNumber,
    /// Hash of the block before it.
    pub previous: Digest,
    /// Nanoseconds since the Unix epoch.
    pub timestamp: i64,
    /// Root over all earlier blocks.
    pub history: Digest,
    /// Seed of the order of the trxs.
    pub draw: Digest,
    /// Root of the tree over the write records.
    pub write_root: Digest,
    /// Number of write records.
    pub writes: u32,
    /// Root of the state after the block.
    pub state_root: Digest,
    /// The view that the block makes; its parent does not matter.
    pub next_view: Option<&'a View>,
    /// Digest of the owners' record after the block.
    pub owners: Digest,
    /// Last block before it that ended a view; 0 if none.
    pub last_view_change: BlockId,
    /// Last block that a takeover has made, this one included; 0 if none.
    pub last_takeover: BlockId,
}

/// A single transaction as a leaf under the transaction root.
#[derive(Clone, PartialEq, Debug)]
pub struct TrxLeaf {
    /// Its place in the block.
    pub place: u32,
    /// The trx.
    pub trx: Trx,
    /// The salted hash of its plaintext.
    pub content: Digest,
}

impl TrxLeaf {
    /// The bytes of the leaf.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::new();
        writer.u8(SINGLE);
        writer.u32(self.place);
        self.trx.write(&mut writer);
        self.content.write(&mut writer);
        writer.finish()
    }

    /// Reads the bytes of a leaf.
    ///
    /// # Errors
    /// [`CodecError`] if they are not those of a single transaction.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        read_tag(&mut reader)?;
        let (place, trx) = (reader.u32()?, Trx::read(&mut reader)?);
        let content = Digest::read(&mut reader)?;
        reader.finish().map(|()| Self { place, trx, content })
    }
}

fn read_tag(reader: &mut Reader<'_>) -> Result<(), CodecError> {
    if reader.u8()? == SINGLE { Ok(()) } else { Err(CodecError::Invalid("kind of transaction")) }
}

fn count(length: usize) -> u32 {
    u32::try_from(length).expect("the parts of a block are bounded far below")
}

/// The tree over the [leaves](TrxLeaf) of encoded trxs, which it hashes without copying them.
pub(super) fn leaf_tree(
    encoded: impl IntoIterator<Item: AsRef<[u8]>>,
    contents: &[Digest],
) -> MerkleTree {
    let leaves = (0u32..).zip(encoded).zip(contents).map(|((place, trx), content)| {
        let (trx, place) = (trx.as_ref(), place.to_be_bytes());
        sha256_concat(&[&[0, SINGLE], &place, &count(trx.len()).to_be_bytes(), trx, &content.0])
    });
    MerkleTree::from_leaf_hashes(leaves.collect())
}

impl Block {
    /// Builds a block of format 5. `results` and the contents of `salting` have one element for each trx.
    #[must_use]
    pub fn salted(
        draft: &Draft<'_>,
        trxs: Vec<Trx>,
        results: Vec<TrxResult>,
        salting: Salting,
    ) -> Self {
        let encoded: Vec<_> = trxs.iter().map(Trx::encode_to_vec).collect();
        Self::salted_with(draft, (trxs, &encoded), results, salting)
    }

    /// [`Block::salted`] for a caller that has the encodings of the trxs already.
    #[must_use]
    pub fn salted_with(
        draft: &Draft<'_>,
        (trxs, encoded): (Vec<Trx>, &[impl AsRef<[u8]>]),
        results: Vec<TrxResult>,
        salting: Salting,
    ) -> Self {
        let runs = Run::all(&salting.secret, &results);
        let announced = draft.next_view.map(|view| Summary::of(view).announcement());
        let header = BlockHeader {
            group: draft.group,
            id: draft.id,
            epoch: draft.epoch,
            view: draft.view,
            previous: draft.previous,
            trx_root: leaf_tree(encoded, &salting.contents).root(),
            trx_count: count(trxs.len()),
            write_set: draft.write_root,
            last_checkpoint: BlockId(0),
            last_view_change: draft.last_view_change,
            timestamp: draft.timestamp,
            roots: Some(Roots {
                result_root: Run::tree(&runs).root(),
                checkpoint_root: draft.state_root,
                next_view: Some(announced.unwrap_or_default()),
                format: Some(Format::WITH_HISTORY),
                commitments: Some(Commitments {
                    history: draft.history,
                    draw: draft.draw,
                    items: count(trxs.len()),
                    runs: count(runs.len()),
                    writes: draft.writes,
                    owners: draft.owners,
                    last_takeover: draft.last_takeover,
                }),
            }),
        };
        Self { header, trxs, results, salting: Some(salting) }
    }

    /// The leaf of the trx at a place; `None` before format 5.
    #[must_use]
    pub fn trx_leaf(&self, place: u32) -> Option<TrxLeaf> {
        let content = *self.salting.as_ref()?.contents.get(place as usize)?;
        Some(TrxLeaf { place, trx: self.trxs.get(place as usize)?.clone(), content })
    }

    /// The run with the result of the trx at a place: its index, the run, and its path to the result root. `None`
    /// before format 5.
    #[must_use]
    pub fn run_of(&self, place: u32) -> Option<(u32, Run, Vec<Digest>)> {
        let runs = Run::all(&self.salting.as_ref()?.secret, &self.results);
        let index = runs.iter().position(|run| run.contains(place))?;
        Some((count(index), runs[index], Run::tree(&runs).proof(index)?))
    }

    /// Whether the header names these results, and as many items as there are trxs.
    pub(super) fn runs_fit(&self, salting: &Salting) -> bool {
        let runs = Run::all(&salting.secret, &self.results);
        let named = self.header.roots.zip(self.header.commitments());
        let counts = [self.trxs.len(), self.results.len(), salting.contents.len()];
        named.is_some_and(|(roots, commitments)| {
            counts == [commitments.items as usize; 3]
                && runs.len() == commitments.runs as usize
                && Run::tree(&runs).root() == roots.result_root
        })
    }

    /// Writes all behind the header. `trx` writes the trx at a place as a byte string.
    pub(super) fn write_salted(
        &self,
        salting: &Salting,
        writer: &mut Writer,
        trx: impl Fn(&mut Writer, usize),
    ) {
        writer.raw(&salting.secret.0);
        writer.count(self.trxs.len());
        for (place, content) in salting.contents.iter().enumerate().take(self.trxs.len()) {
            writer.u8(SINGLE);
            trx(writer, place);
            content.write(writer);
        }
        let listed = (0u32..).zip(&self.results).filter(|(_, result)| **result != TrxResult::Done);
        writer.list(&listed.collect::<Vec<_>>(), |writer, (place, result)| {
            writer.u32(*place);
            result.write(writer);
        });
    }

    /// Reads all behind the header, and compares it with the header.
    pub(super) fn read_salted(
        header: BlockHeader,
        reader: &mut Reader<'_>,
    ) -> Result<Self, CodecError> {
        let RawBody { trxs, results, salting } = RawBody::read(reader)?;
        let root = leaf_tree(&trxs, &salting.contents).root();
        if trxs.len() != header.trx_count as usize || root != header.trx_root {
            return Err(CodecError::Invalid("block body"));
        }
        let trxs = trxs.into_iter().map(|bytes| decode_message("trx", bytes, MAX_TRX));
        let trxs = trxs.collect::<Result<_, _>>()?;
        let block = Self { header, trxs, results, salting: Some(salting) };
        if block.results_fit() { Ok(block) } else { Err(CodecError::Invalid("block results")) }
    }
}

/// A body whose trxs are neither decoded nor hashed.
pub(crate) struct RawBody<'a> {
    pub(crate) trxs: Vec<&'a [u8]>,
    results: Vec<TrxResult>,
    salting: Salting,
}

impl<'a> RawBody<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, CodecError> {
        let secret = BlockSecret(reader.array()?);
        let (mut length, mut contents) = (0, Vec::new());
        let trxs = reader.list("trxs", MAX_TRXS, |reader| {
            read_tag(reader)?;
            let bytes = reader.bytes("trx", MAX_TRX)?;
            length += bytes.len();
            if length > MAX_CONTENT {
                return Err(CodecError::TooLong {
                    what: "block content",
                    length,
                    limit: MAX_CONTENT,
                });
            }
            contents.push(Digest::read(reader)?);
            Ok(bytes)
        })?;
        let mut results = vec![TrxResult::Done; trxs.len()];
        let mut next = 0;
        for _ in 0..reader.count("results", trxs.len())? {
            let (place, result) = (reader.u32()? as usize, TrxResult::read(reader)?);
            if !(next..trxs.len()).contains(&place) || result == TrxResult::Done {
                return Err(CodecError::Invalid("block results"));
            }
            (results[place], next) = (result, place + 1);
        }
        Ok(Self { trxs, results, salting: Salting { secret, contents } })
    }
}
