//! Verified blocks of `poa` and `bft` groups.

use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::BlockId;

use super::trail::OLD_FORMAT;
use super::{Error, Group, Position};
use crate::ApiError;

impl Group {
    /// Refuses a write to a group of block formats 1 to 4. A node of release 0.7.0 would accept it, but this client
    /// could not verify its outcome.
    pub(super) async fn require_current_format(&self) -> Result<(), Error> {
        if self.trail.proves_history() {
            return Ok(());
        }
        let format = self.api.anchor(&self.id.to_string()).await?.format.map(Format);
        if format.is_some_and(Format::proves_history) { Ok(()) } else { Err(OLD_FORMAT) }
    }

    /// Compares the block of a proof with what the client has seen.
    pub(super) async fn note_proved(&mut self, block: &BlockHeader) -> Result<Position, Error> {
        let found = Position { anchor: self.trail.anchor(), ..Position::of(block) };
        self.note(found, Some(block.previous)).await?;
        Ok(found)
    }

    /// The node's block with this id, if it has one.
    pub(super) async fn block_at(&mut self, id: u64) -> Result<Option<Position>, Error> {
        match self.trail.header(&self.api, BlockId(id)).await {
            Err(Error::Node(ApiError::Refused { code, .. })) if code == "not_found" => Ok(None),
            header => Ok(Some(Position::of(&header?))),
        }
    }
}
