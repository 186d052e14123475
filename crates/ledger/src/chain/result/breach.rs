//! The result of a trx that a rule has refused.

use serde::{Deserialize, Serialize};

use crate::encoding::codec::{CodecError, Reader, Writer};

/// Why a rule has not accepted a write. A block records no message, because messages change between releases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BreachCause {
    /// The expression is false.
    False = 0,
    /// Its value is an error, or no bool.
    Error = 1,
    /// The trx has exhausted its budget.
    Budget = 2,
}

/// Which rule has refused which write of a trx.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Breach {
    /// Place of the key's last write among those to the group's own maps, from 0. In a parallel chain: among those to it.
    pub write: u16,
    /// Why.
    pub cause: BreachCause,
    /// The length of the rule's prefix, or [`Self::ALL_MAPS`].
    pub scope: u16,
}

impl Breach {
    /// The scope of the rule for all maps, and of a budget that has ended outside any rule.
    pub const ALL_MAPS: u16 = u16::MAX;

    pub(super) fn encode(self, writer: &mut Writer) {
        writer.u16(self.write);
        writer.u8(self.cause as u8);
        writer.u16(self.scope);
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let write = reader.u16()?;
        let cause = match reader.u8()? {
            0 => BreachCause::False,
            1 => BreachCause::Error,
            2 => BreachCause::Budget,
            _ => return Err(CodecError::Invalid("cause of a rule's refusal")),
        };
        Ok(Self { write, cause, scope: reader.u16()? })
    }
}
