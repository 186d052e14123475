//! A certificate of format 5 as proofs have it.

use super::{
    Certificate, CertificateError, Takeover, Votes, check_quorum, check_takeover, read_votes,
    write_votes,
};
use crate::chain::header::BlockHeader;
use crate::chain::summary::Summary;
use crate::encoding::codec::{Canonical, CodecError, Reader, VERSION_WITH_HISTORY, Writer};
use crate::encoding::format::Format;
use crate::encoding::limits::MAX_COMMITTEE;
use crate::mutants::{Mutant, mutated};

/// Which takeovers a verifier accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Takeovers {
    /// None: the owners alone could have made them.
    #[default]
    Refused,
    /// Each that holds. The caller compares its base with the head of its anchor.
    Allowed,
}

/// A [`Certificate`] without the fields that repeat its header, and without `ProducerSign`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BareCertificate {
    /// The producers' votes.
    pub votes: Votes,
    /// Present if the owners have replaced the missing votes.
    pub takeover: Option<Box<Takeover>>,
}

impl Certificate {
    /// Its form in proofs of format 5.
    #[must_use]
    pub fn bare(&self) -> BareCertificate {
        let takeover = self.takeover().cloned().map(Box::new);
        BareCertificate { votes: self.signatures.clone(), takeover }
    }
}

impl BareCertificate {
    /// Checks that `view` has certified the header, at one of its own heights. Only the header of a link may pass
    /// by a takeover.
    pub fn certifies(
        &self,
        header: &BlockHeader,
        view: &Summary,
        takeovers: Takeovers,
    ) -> Result<(), CertificateError> {
        if header.view != view.number {
            return Err(CertificateError::View { found: header.view, expected: view.number });
        }
        let (found, expected) = (header.format(), Format::WITH_HISTORY);
        if found != expected {
            return Err(CertificateError::Format { found, expected });
        }
        if !view.has_made(header) && !mutated(Mutant::ViewBeginsEarly) {
            return Err(CertificateError::OutsideView(view.number));
        }
        let hash = header.hash();
        match (&self.takeover, takeovers) {
            (None, _) => check_quorum(&self.votes, &hash, &view.producers, found),
            (Some(_), Takeovers::Refused) => Err(CertificateError::Takeover),
            (Some(takeover), Takeovers::Allowed) => {
                check_takeover(&self.votes, takeover, (header.id, &hash), view)
            }
        }
    }
}

/// Writes a bare certificate from its parts.
pub(super) fn write_bare(writer: &mut Writer, votes: &Votes, takeover: Option<&Takeover>) {
    writer.u8(u8::from(takeover.is_some()));
    write_votes(writer, votes);
    if let Some(takeover) = takeover {
        takeover.write(writer);
    }
}

impl Canonical for BareCertificate {
    const MAX_BYTES: usize = 1 + 4 + 66 * MAX_COMMITTEE + Takeover::MAX_BYTES;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        VERSION_WITH_HISTORY
    }

    fn write(&self, writer: &mut Writer) {
        write_bare(writer, &self.votes, self.takeover.as_deref());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let is_takeover = match reader.u8()? {
            tag @ (0 | 1) => tag == 1,
            _ => return Err(CodecError::Invalid("kind of certificate")),
        };
        let votes = read_votes(reader)?;
        let takeover = is_takeover.then(|| Takeover::read(reader).map(Box::new)).transpose()?;
        Ok(Self { votes, takeover })
    }
}
