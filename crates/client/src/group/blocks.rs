//! Verified answers of `poa` and `bft` groups.

use quorate_ledger::block::BlockHeader;
use quorate_ledger::format::Format;
use quorate_ledger::ids::TrxId;
use quorate_ledger::proofs::{Content, ProofError, Trust, ValueFile, VerifiedViews};
use quorate_ledger::proto::{MapWriteOp, Trx, TrxType};
use quorate_ledger::result::TrxResult;
use quorate_ledger::sealed;
use quorate_ledger::trx::{decrypt_payload, read_map_writes};
use quorate_ledger::view::ViewChain;
use serde_json::json;

use super::{
    Committed, Error, Group, OTHER_HISTORY, OTHER_KEY, OTHER_REQUEST, Position, Proved, Write,
    if_found, require,
};
use crate::ApiError;
use crate::answers::ledger::{CertifiedBlock, EncodedReceipt, Views};

/// What the client has verified of such a group.
#[derive(Debug, Default)]
pub(super) struct Known {
    chain: Option<(ViewChain, VerifiedViews)>,
    /// The newest block that has ended a view.
    end: Option<Position>,
}

impl Group {
    /// The verified views. It asks the node for them unless those that it knows are `enough`.
    async fn views(
        &mut self,
        enough: impl Fn(&VerifiedViews) -> bool,
    ) -> Result<&(ViewChain, VerifiedViews), Error> {
        if self.blocks.chain.as_ref().is_none_or(|(_, known)| !enough(known)) {
            let chain = self.ask::<Views>("views").await?.encoded.decode("encoded")?;
            let found = Trust::group(self.descriptor.clone()).views(&chain)?;
            let known = self.blocks.chain.as_ref();
            require(
                known.is_none_or(|(_, known)| found.all.starts_with(&known.all)),
                OTHER_HISTORY,
            )?;
            self.blocks.chain = Some((chain, found));
        }
        Ok(self.blocks.chain.as_ref().expect("the views were known, or have just been stored"))
    }

    /// The position of a header that `verify` finds certified. `last` may be the last trx of its block.
    async fn certified(
        &mut self,
        (header, last): (&BlockHeader, Option<&Trx>),
        verify: impl FnOnce(&VerifiedViews) -> Result<(), ProofError>,
    ) -> Result<Position, Error> {
        let (_, views) = self.views(|views| views.of(header).is_some()).await?;
        verify(views)?;
        let ends_view = views.end_with(header, last);
        let found = Position { view: header.view.0, block: header.id.0, hash: header.hash() };
        let is_late = |end: Position| found.view <= end.view && found.block > end.block;
        require(!self.blocks.end.is_some_and(is_late), "the block's view has ended before it")?;
        if ends_view && self.blocks.end.is_none_or(|end| end.block < found.block) {
            self.blocks.end = Some(found);
        }
        Ok(found)
    }

    /// The node's block with this id, if it has one.
    pub(super) async fn block_at(&mut self, id: u64) -> Result<Option<Position>, Error> {
        let Some(answer) = if_found(self.ask::<CertifiedBlock>(&format!("certified/{id}")).await)?
        else {
            return Ok(None);
        };
        let block = answer.block.decode("block")?;
        let certificate = answer.certificate.decode("certificate")?;
        let found = self.certified((&block.header, block.trxs.last()), |views| {
            let verified = block.verify_among(&certificate, &views.all);
            verified.map(drop).map_err(|error| ProofError::Block(block.header.id, error))
        });
        found.await.map(Some)
    }

    pub(super) async fn value_in_state(&mut self, map: &str, key: &[u8]) -> Result<Proved, Error> {
        let floor = self.seen.map_or(0, |seen| seen.block);
        // With this header an honest node that is behind waits until it has the block.
        let session = [("x-quorate-session", &*floor.to_string())];
        let headers = if floor > 0 { &session[..] } else { &[] };
        let file: ValueFile = match self.ask_proof((map, key), headers).await {
            Err(Error::Node(ApiError::Refused { code, .. })) if code == "no_state_root" => {
                return Err(Error::Unverifiable("blocks before format 4 prove no values"));
            }
            file => file?,
        };
        let proof = file.proof.decode("proof")?;
        require(proof.map == map && proof.key == key, OTHER_KEY)?;
        let verify = |views: &VerifiedViews| Ok(proof.verify_among(&views.all)?);
        let position = self.certified((&proof.header, None), verify).await?;
        self.note(position, Some(proof.header.previous)).await?;
        if position.block < floor {
            return Err(Error::Stale(floor));
        }
        let value = match Content::open(&self.descriptor.cipher_key, map, key, proof.value()) {
            Content::Absent => None,
            Content::Plain(value) => Some(value),
            Content::Unreadable => {
                return Err(Error::Unverifiable("the group's key does not open the value"));
            }
        };
        // The node's file has a view chain that the client has not read.
        let (chain, _) = self.views(|_| true).await?;
        Ok(Proved { value, position, proof: json!(ValueFile::new(&proof, chain)) })
    }

    pub(super) async fn write_trx(
        &mut self,
        writes: &[Write],
        key: &str,
    ) -> Result<Committed, Error> {
        let has_condition = writes.iter().any(|write| write.expected.is_some());
        let shows_result = |views: &VerifiedViews| {
            !has_condition || views.all.last().is_some_and(|view| view.format > Format::FIRST)
        };
        if !shows_result(&self.views(shows_result).await?.1) {
            return Err(Error::Unverifiable(
                "blocks of format 1 do not prove whether a condition has held",
            ));
        }
        // The receipt decides the outcome, whatever the node says.
        match self.send(writes, key).await {
            Err(error) if !error.is_condition_failed() => return Err(error),
            _ => {}
        }
        let id = TrxId::of_key(&self.descriptor.cipher_key, key.as_bytes()).to_string();
        let answer = match self.ask::<EncodedReceipt>(&format!("receipt/{id}")).await {
            Err(error) if error.is_pruned() => return Err(error.into()),
            answer => if_found(answer)?.ok_or(Error::NotFinal)?,
        };
        let receipt = answer.encoded.decode("encoded")?;
        let verify = |views: &VerifiedViews| Ok(receipt.verify_among(&views.all)?);
        let position = self.certified((&receipt.header, None), verify).await?;
        self.note(position, Some(receipt.header.previous)).await?;
        require(receipt.trx.trx_id == id && self.asks_for(&receipt.trx, writes), OTHER_REQUEST)?;
        match receipt.result.map(|proven| proven.result) {
            None if has_condition => Err(Error::False("the receipt has no result")),
            None | Some(TrxResult::Done) => Ok(Committed { transaction_id: id, position }),
            Some(failed) => Err(Error::Failed(failed)),
        }
    }

    /// Whether a trx has exactly these writes and conditions.
    fn asks_for(&self, trx: &Trx, writes: &[Write]) -> bool {
        let cipher = &self.descriptor.cipher_key;
        let payload = decrypt_payload(cipher, &trx.data).ok();
        let payload = payload.filter(|_| trx.trx_type() == Some(TrxType::MapWrite));
        let Some(batch) = payload.and_then(|payload| read_map_writes(&payload).ok()) else {
            return false;
        };
        let mut entries = batch.entries.iter();
        let is_there = |Write { map, key, value, expected }: &Write| {
            let open = |stored: &[u8]| sealed::open(cipher, None, map, key, stored).map(Vec::from);
            let mut next =
                |op| entries.next().filter(|e| e.op() == op && e.map == *map && e.key == *key);
            // A trx has no conditional delete: it compares and empties the key, and then deletes it.
            let is_set = match (value, expected) {
                (_, Some(expected)) => next(MapWriteOp::CompareAndSet).is_some_and(|entry| {
                    entry.expected.as_deref().map(open) == expected.clone().map(Some)
                        && (value.is_none() || open(&entry.value) == *value)
                }),
                (Some(_), None) => {
                    next(MapWriteOp::Put).is_some_and(|entry| open(&entry.value) == *value)
                }
                (None, None) => true,
            };
            is_set && (value.is_some() || next(MapWriteOp::Delete).is_some())
        };
        writes.iter().all(is_there) && entries.next().is_none()
    }
}
