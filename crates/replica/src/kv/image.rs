//! The encodings of an error's details, and its image.

use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::service::ccf::TxId;
use quorate_ledger::state::{MAX_KEY, MAX_MAP_NAME};

use super::{BrokenRule, Code};

impl Canonical for BrokenRule {
    const MAX_BYTES: usize = 1 + 4 + MAX_MAP_NAME + 4 + MAX_KEY + TrxResult::MAX_BYTES;

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.map.as_bytes());
        writer.bytes(&self.key);
        TrxResult::RefusedByRule(self.breach).write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let map = reader.text("map name", MAX_MAP_NAME)?;
        let key = reader.bytes("key", MAX_KEY)?.to_vec();
        match TrxResult::read(reader)? {
            TrxResult::RefusedByRule(breach) => Ok(Self { map, key, breach }),
            _ => Err(CodecError::Invalid("refusal of a rule")),
        }
    }
}

/// What all errors have. Its name and fields identify the image, also in the incident files of earlier releases.
#[derive(Image)]
struct Error {
    code: Code,
    message: String,
    pending: Option<TxId>,
}

impl Image for super::Error {
    fn save(&self, to: &mut Saver) {
        Error { code: self.code, message: self.message.clone(), pending: self.pending }.save(to);
        if self.code == Code::RefusedByRule {
            self.broken.as_ref().map(|broken| broken.to_bytes()).save(to);
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let Error { code, message, pending } = Error::load(from)?;
        let bytes = if code == Code::RefusedByRule { Option::<Vec<u8>>::load(from)? } else { None };
        let broken = bytes.map(|bytes| BrokenRule::from_bytes(&bytes).map(Box::new)).transpose();
        Ok(Self {
            code,
            message,
            pending,
            broken: broken.map_err(|_| ImageError::value::<Self>())?,
        })
    }
}
