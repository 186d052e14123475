//! What the main group records of a final block of a parallel chain. With a proof of what a main block has written
//! ([`crate::proofs::write_set`]) anybody can check it.

use std::collections::BTreeSet;

use quorate_crypto::member::MemberPublicKey;

use super::{MAX_MEMBERS, MAX_OUTCOME, Outcome, Title};
use crate::encoding::codec::{Canonical, CodecError, Reader, Writer};
use crate::encoding::ids::BlockId;

/// The map of the main group's state that holds the final blocks. Their keys are those of [`key`].
pub const FINAL_MAP: &str = "quorate.parallel.final";
/// Longest encoding of a set of members, in bytes.
pub const MEMBERS_BYTES: usize = 4 + 33 * MAX_MEMBERS;

/// A key about a chain in the main group's state: the title, a zero byte, and what tells it from others, for example
/// the height (8 bytes, big-endian).
#[must_use]
pub fn key(title: &Title, rest: &[u8]) -> Vec<u8> {
    [title.as_str().as_bytes(), &[0], rest].concat()
}

/// Reads what [`write_members`] wrote.
pub fn read_members(reader: &mut Reader<'_>) -> Result<BTreeSet<MemberPublicKey>, CodecError> {
    let members = reader.list("members", MAX_MEMBERS, MemberPublicKey::read)?;
    if members.is_sorted_by(|one, next| one < next) {
        Ok(members.into_iter().collect())
    } else {
        Err(CodecError::Invalid("order of members"))
    }
}

/// Writes a set of members.
pub fn write_members(writer: &mut Writer, members: &BTreeSet<MemberPublicKey>) {
    let members: Vec<_> = members.iter().collect();
    writer.list(&members, |writer, member| member.write(writer));
}

/// A final block of a parallel chain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Final {
    /// What the block came to.
    pub outcome: Outcome,
    /// The main group's block that made it final.
    pub block: BlockId,
    /// Who agreed then.
    pub agreed: BTreeSet<MemberPublicKey>,
    /// Who were the members then.
    pub members: BTreeSet<MemberPublicKey>,
}

impl Canonical for Final {
    const MAX_BYTES: usize = 1 + MAX_OUTCOME + 8 + 2 * MEMBERS_BYTES;

    fn write(&self, writer: &mut Writer) {
        self.outcome.write(writer);
        self.block.write(writer);
        write_members(writer, &self.agreed);
        write_members(writer, &self.members);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            outcome: Outcome::read_from(reader)?,
            block: BlockId::read(reader)?,
            agreed: read_members(reader)?,
            members: read_members(reader)?,
        })
    }
}
