//! The GOVERN payload that erases detached values.

use super::ERASED;
use crate::chain::map_write::Version;
use crate::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use crate::encoding::limits::{MAX_KEY, MAX_MAP_NAME};
use crate::encoding::proto::{MapWrite, MapWriteOp};

/// A request to erase detached values of a key. Unlike a write of [the mark](ERASED), it leaves the key's value alone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Erase {
    /// The name of the map.
    pub map: String,
    /// The key in that map.
    pub key: Vec<u8>,
    /// The write whose value it erases; `None` for all values that the sender may erase.
    pub version: Option<Version>,
}

impl Erase {
    /// The write of the mark. Rules judge the request as if it were this write.
    #[must_use]
    pub fn as_mark(&self) -> MapWrite {
        MapWrite {
            op: MapWriteOp::Put as i32,
            map: self.map.clone(),
            key: self.key.clone(),
            value: ERASED.to_vec(),
            expected: None,
        }
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.bytes(self.map.as_bytes());
        writer.bytes(&self.key);
        writer.option(self.version, |writer, version| version.write(writer));
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            map: reader.text("map", MAX_MAP_NAME)?,
            key: reader.bytes("key", MAX_KEY)?.to_vec(),
            version: reader.option(Version::read)?,
        })
    }
}
