//! Receipts: proof that a trx is in a certified block, checkable offline.
//!
//! Trx, inclusion path, block header, certificate; from format 2 on also what became of the trx. The view that
//! certifies comes from the view chain, which leads back to the genesis block.

mod writes;

use prost::Message as _;
use quorate_crypto::hash::Digest;
use serde::{Deserialize, Serialize};

pub use self::writes::NoWrites;
use crate::block::{Block, BlockHeader, trx_tree};
use crate::certificate::{Certificate, CertificateError};
use crate::codec::{Canonical, CodecError, Reader, Writer};
use crate::ids::{TrxId, ViewNumber};
use crate::merkle;
use crate::proto::Trx;
use crate::result::{TrxResult, result_tree};
use crate::trx::{self, MAX_TRX, TrxError};
use crate::view::View;

/// Proof that a trx is in a certified block. The view is the header's.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Receipt {
    /// The trx.
    pub trx: Trx,
    /// Its place in the block.
    pub index: u32,
    /// Siblings from the trx up to the header's `trx_root`.
    pub path: Vec<Digest>,
    /// The block's header.
    pub header: BlockHeader,
    /// Who agreed to the block.
    pub certificate: Certificate,
    /// What became of the trx; absent in blocks of format 1, which do not record it.
    #[serde(flatten)]
    pub result: Option<ProvenResult>,
}

/// The result of the trx of a [`Receipt`], with its path in the block.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProvenResult {
    /// What became of the trx.
    pub result: TrxResult,
    /// Siblings from the result up to the header's `result_root`.
    pub result_path: Vec<Digest>,
}

/// Why a receipt, a block or a header does not hold.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// The trx itself is wrong.
    #[error(transparent)]
    Trx(#[from] TrxError),
    /// The path does not lead from the trx to the header's root.
    #[error("the trx is not in the block")]
    Path,
    /// The result's path does not lead to the header's root, or there is a result where none can be.
    #[error("the result is not that of the block")]
    Result,
    /// The header covers another write set.
    #[error("the block has written something else")]
    Writes,
    /// The certificate does not hold for the header.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The block is not one that the view made.
    #[error("the block lies outside view {0}")]
    OutsideView(ViewNumber),
    /// There is no such view in the chain.
    #[error("view {0} is not in the view chain")]
    UnknownView(ViewNumber),
}

/// Checks that `view` has certified a header, at one of its [own heights](View::spans).
///
/// # Errors
/// [`ReceiptError`] if the certificate is wrong, or the view was not in force for this block.
pub fn certified_by(
    header: &BlockHeader,
    certificate: &Certificate,
    view: &View,
    next: Option<&View>,
) -> Result<(), ReceiptError> {
    certificate.certifies(header, view)?;
    if view.spans(header, next) { Ok(()) } else { Err(ReceiptError::OutsideView(view.number)) }
}

/// Checks that a group has certified a header, and returns its view. `views` are the group's verified views.
fn certifier<'a>(
    header: &BlockHeader,
    certificate: &Certificate,
    views: &'a [View],
) -> Result<&'a View, ReceiptError> {
    let of = |number| views.iter().find(|view| view.number == number);
    let view = of(header.view).ok_or(ReceiptError::UnknownView(header.view))?;
    certified_by(header, certificate, view, of(header.view.next()))?;
    Ok(view)
}

/// Checks that a group has certified a header. `views` are its verified views, in order from view 0.
///
/// # Errors
/// As [`certified_by`], and [`ReceiptError::UnknownView`].
pub fn certified_among(
    header: &BlockHeader,
    certificate: &Certificate,
    views: &[View],
) -> Result<(), ReceiptError> {
    certifier(header, certificate, views).map(drop)
}

impl Block {
    /// Checks certificate, body and each trx against a group's verified views, in order from view 0.
    /// Returns the view that has made the block.
    pub fn verify_among<'a>(
        &self,
        certificate: &Certificate,
        views: &'a [View],
    ) -> Result<&'a View, ReceiptError> {
        let view = certifier(&self.header, certificate, views)?;
        if !self.body_fits() {
            return Err(ReceiptError::Path);
        }
        for trx in &self.trxs {
            trx::check(trx, view.group)?;
        }
        Ok(view)
    }
}

impl Receipt {
    /// The receipt of a trx in a block; `None` if it is not there.
    #[must_use]
    pub fn new(block: &Block, certificate: &Certificate, id: TrxId) -> Option<Self> {
        let index = block.trxs.iter().position(|trx| trx.id() == Some(id))?;
        let result = match block.header.roots {
            None => None,
            Some(_) => Some(ProvenResult {
                result: *block.results.get(index)?,
                result_path: result_tree(&block.results).proof(index)?,
            }),
        };
        Some(Self {
            trx: block.trxs[index].clone(),
            index: u32::try_from(index).ok()?,
            path: trx_tree(&block.trxs).proof(index)?,
            header: block.header.clone(),
            certificate: certificate.clone(),
            result,
        })
    }

    /// Checks everything against the view that made the block.
    pub fn verify(&self, view: &View) -> Result<(), ReceiptError> {
        self.verify_inclusion()?;
        certified_by(&self.header, &self.certificate, view, None)
    }

    /// Checks the trx, and that the header covers it and its result.
    fn verify_inclusion(&self) -> Result<(), ReceiptError> {
        trx::check(&self.trx, self.header.group)?;
        let leaf = self.trx.encode_to_vec();
        let (index, count) = (self.index as usize, self.header.trx_count as usize);
        if !merkle::verify(&self.header.trx_root, &leaf, index, count, &self.path) {
            return Err(ReceiptError::Path);
        }
        let result_holds = match (&self.header.roots, &self.result) {
            (None, None) => true,
            (Some(roots), Some(ProvenResult { result, result_path })) => {
                merkle::verify(&roots.result_root, &result.leaf(), index, count, result_path)
            }
            _ => false,
        };
        if result_holds { Ok(()) } else { Err(ReceiptError::Result) }
    }

    /// Checks everything against a group's verified views, in order from view 0.
    pub fn verify_among(&self, views: &[View]) -> Result<(), ReceiptError> {
        self.verify_inclusion()?;
        certified_among(&self.header, &self.certificate, views)
    }
}

impl Canonical for Receipt {
    const MAX_BYTES: usize = 1
        + 4
        + MAX_TRX
        + 4
        + 4
        + 32 * merkle::MAX_PATH
        + BlockHeader::MAX_BYTES
        + Certificate::MAX_BYTES
        + TrxResult::MAX_BYTES
        + 4
        + 32 * merkle::MAX_PATH;
    const NEWEST_VERSION: u8 = BlockHeader::NEWEST_VERSION;

    fn version(&self) -> u8 {
        self.header.version()
    }

    fn write(&self, writer: &mut Writer) {
        self.trx.write(writer);
        writer.u32(self.index);
        writer.list(&self.path, |writer, sibling| sibling.write(writer));
        self.header.write(writer);
        self.certificate.write(writer);
        if let Some(ProvenResult { result, result_path }) = &self.result {
            result.write(writer);
            writer.list(result_path, |writer, sibling| sibling.write(writer));
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let trx = Trx::read(reader)?;
        let index = reader.u32()?;
        let path = reader.list("path", merkle::MAX_PATH, Digest::read)?;
        let header = BlockHeader::read(reader)?;
        let certificate = Certificate::read(reader)?;
        let result = match header.roots {
            None => None,
            Some(_) => Some(ProvenResult {
                result: TrxResult::read(reader)?,
                result_path: reader.list("result path", merkle::MAX_PATH, Digest::read)?,
            }),
        };
        Ok(Self { trx, index, path, header, certificate, result })
    }
}

#[cfg(test)]
#[path = "receipt_tests.rs"]
mod tests;
