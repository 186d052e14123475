//! Claim `02`: its bytes and its check.

use quorate_crypto::cipher::{SymmetricKey, open_committed};
use quorate_crypto::hash::Digest;
use quorate_crypto::recipient::{decrypt_with_file_key, is_age_file};

use super::ItemClaim;
use super::claim::{is_under, wrong};
use crate::block::{BatchLeaf, BlockHeader, ItemLeaf, Run, TrxLeaf, content_hash};
use crate::codec::{Canonical as _, CodecError, Reader, Writer};
use crate::history::{read_path, write_path};
use crate::limits::MAX_MAP_WRITES;
use crate::mutants::{Mutant, mutated};
use crate::proofs::{ProofError, ProvedItem};
use crate::proto::TrxType;
use crate::receipt::ReceiptError;
use crate::trx::{self, MAX_TRX};

const OTHER_CONTENT: &str = "the transaction has another content";

impl ItemClaim {
    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u32(self.index);
        self.leaf.write(writer, &self.path);
        writer.u32(self.run_index);
        self.run.write(writer);
        write_path(writer, &self.run_path);
        writer.list(&self.disclosed, |writer, bytes| writer.bytes(bytes));
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (index, (leaf, path)) = (reader.u32()?, ItemLeaf::read(reader)?);
        let (run_index, run, run_path) = (reader.u32()?, Run::read(reader)?, read_path(reader)?);
        let disclosed = reader.list("disclosed", 2 + MAX_MAP_WRITES, |reader| {
            reader.bytes("disclosed", MAX_TRX).map(<[u8]>::to_vec)
        })?;
        Ok(Self { index, leaf, path, run_index, run, run_path, disclosed })
    }

    /// Checks that the block has the item with this result, and that its sender has signed it.
    pub(crate) fn verify(&self, block: &BlockHeader) -> Result<(), ReceiptError> {
        let Self { index, leaf, path, run_index, run, run_path, .. } = self;
        let (roots, named) = block.roots.zip(block.commitments()).ok_or(ReceiptError::Result)?;
        let (first, count, is_in_leaf) = match leaf {
            ItemLeaf::Single(leaf) => (leaf.place, 1, !leaf.trx.is_envelope()),
            ItemLeaf::InBatch(BatchLeaf { first, head, index, stored, path, .. }) => {
                let count = head.count.into();
                (*first, count, is_under(&head.root, stored, ((*index).into(), count), path))
            }
        };
        if !is_in_leaf
            || first.checked_add(count).is_none_or(|end| end > named.items)
            || !is_under(&block.trx_root, &leaf.encode(), (*index, block.trx_count), path)
        {
            return Err(ReceiptError::Path);
        }
        if !is_under(&roots.result_root, &run.leaf(), (*run_index, named.runs), run_path)
            || !(run.contains(leaf.place()) || mutated(Mutant::RunOfAnotherItem))
        {
            return Err(ReceiptError::Result);
        }
        Ok(match leaf {
            ItemLeaf::Single(leaf) => trx::check_in(&leaf.trx, block).map(drop),
            ItemLeaf::InBatch(leaf) => leaf.head.check_signature(block.group, &leaf.signature),
        }?)
    }

    pub(super) fn check(
        &self,
        block: &BlockHeader,
        cipher: Option<&SymmetricKey>,
    ) -> Result<ProvedItem, ProofError> {
        self.verify(block)?;
        let mut item = ProvedItem::of_leaf(block, &self.leaf, self.run.result, cipher);
        let is_post = item.trx.trx_type() == Some(TrxType::Post);
        let is_file = match &self.leaf {
            ItemLeaf::Single(leaf) => leaf.content == Digest::default(),
            ItemLeaf::InBatch(leaf) => is_age_file(&leaf.stored),
        };
        let file_keys = match (&self.leaf, &self.disclosed[..]) {
            (_, []) => return Ok(item),
            (_, [key]) if is_post && is_file => {
                if !key.is_empty() {
                    let key = <[u8; 16]>::try_from(&key[..]).ok();
                    let post = key.and_then(|key| decrypt_with_file_key(&key, &item.trx.data).ok());
                    item.plaintext =
                        Some(post.ok_or(ProofError::Claim("its key does not open the post"))?);
                }
                return Ok(item);
            }
            (ItemLeaf::InBatch(leaf), [key, file_keys @ ..]) => {
                if !key.is_empty() {
                    item.plaintext = Some(open_item(leaf, key, cipher)?);
                }
                file_keys
            }
            (ItemLeaf::Single(leaf), [salt, plaintext, file_keys @ ..]) => {
                check_content(leaf, (salt, plaintext), item.plaintext.as_deref())?;
                item.plaintext = Some(plaintext.clone());
                file_keys
            }
            (ItemLeaf::Single(_), [_]) => return wrong(OTHER_CONTENT),
        };
        item.open_files(file_keys)?;
        Ok(item)
    }
}

/// Opens a batch's item with a disclosed key.
fn open_item(
    leaf: &BatchLeaf,
    disclosed: &[u8],
    cipher: Option<&SymmetricKey>,
) -> Result<Vec<u8>, ProofError> {
    // Producers do not open posts, so a sender can seal one under a key that members do not derive.
    let derived = cipher.and_then(|cipher| leaf.head.keys(cipher)).map(|it| it.item(leaf.index));
    SymmetricKey::from_slice(disclosed)
        .filter(|key| derived.as_ref().is_none_or(|derived| derived == key))
        .and_then(|key| open_committed(&key, &leaf.stored).ok())
        .ok_or(ProofError::Claim("its key does not open the item"))
}

/// Checks the disclosed plaintext of a single trx. `decrypted` is what the verifier's own key has found.
fn check_content(
    leaf: &TrxLeaf,
    (salt, plaintext): (&[u8], &[u8]),
    decrypted: Option<&[u8]>,
) -> Result<(), ProofError> {
    // A salt of any length would let a node move the first bytes of the plaintext into it.
    let hash = salt.try_into().ok().map(|salt| content_hash(&salt, plaintext));
    // The sender has signed the ciphertext, and only the producers the hash of the plaintext.
    let is_signed = decrypted.is_none_or(|signed| signed == plaintext);
    if is_signed && (hash == Some(leaf.content) || mutated(Mutant::ContentUnchecked)) {
        Ok(())
    } else {
        wrong(OTHER_CONTENT)
    }
}
