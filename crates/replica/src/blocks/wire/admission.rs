//! Packets between the members of a group of format 5 and a peer that they do not serve.

use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::{BlockId, GroupId};
use quorate_ledger::governance::Join;

use super::{Inbound, KIND_ADMISSION, KIND_KNOCK, Packet, SHORT, start};
use crate::blocks::admission::Admission;
use crate::limits::MAX_REFUSAL_TEXT;

/// A node asks to join with an invitation. The receiver checks the signatures when it has found the invitation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Knock {
    /// The payload of the GOVERN trx.
    pub join: Join,
    /// The id of the invitation's proposal; zeros if the invitation names none.
    pub proposal: Digest,
}

impl Knock {
    fn write(&self, writer: &mut Writer) {
        self.join.write(writer);
        self.proposal.write(writer);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { join: Join::read(reader)?, proposal: Digest::read(reader)? })
    }
}

impl Image for Knock {
    fn save(&self, to: &mut Saver) {
        let mut writer = Writer::new();
        self.write(&mut writer);
        to.bytes(&writer.finish());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.decoded(|bytes| Self::read(&mut Reader::new(bytes)).ok())
    }
}

/// Asks to join.
#[must_use]
pub fn encode_knock(group: &GroupId, knock: &Knock) -> Packet {
    let mut writer = start(KIND_KNOCK, group, 5 * SHORT);
    knock.write(&mut writer);
    writer.finish().into()
}

/// The answers that have no fields, by their numbers.
const PLAIN: [Admission; 13] = [
    Admission::Connecting,
    Admission::WaitsForApproval,
    Admission::Joining,
    Admission::CatchingUp,
    Admission::Rejected,
    Admission::Withdrawn,
    Admission::Failed,
    Admission::Expired,
    Admission::Used,
    Admission::Unknown,
    Admission::OtherKey,
    Admission::NotInvited,
    Admission::WrongKey,
];
const REMOVED: u8 = 13;
const REFUSED: u8 = 14;

/// Answers a knock with this invitation, or else a question of a peer that is not served.
#[must_use]
pub fn encode_admission(
    group: &GroupId,
    invitation: Option<&MemberPublicKey>,
    admission: &Admission,
) -> Packet {
    let mut writer = start(KIND_ADMISSION, group, SHORT);
    writer.option(invitation, |writer, key| key.write(writer));
    match admission {
        Admission::Removed(block) => {
            writer.u8(REMOVED);
            block.write(&mut writer);
        }
        Admission::Refused(why) => {
            let printable = why.bytes().filter(is_printable).take(MAX_REFUSAL_TEXT);
            writer.u8(REFUSED);
            writer.bytes(&printable.collect::<Vec<u8>>());
        }
        plain => {
            let number = PLAIN.iter().position(|it| it == plain);
            writer.u8(number.expect("it has no fields") as u8);
        }
    }
    writer.finish().into()
}

fn is_printable(byte: &u8) -> bool {
    (b' '..=b'~').contains(byte)
}

pub(super) fn admission<M>(reader: &mut Reader<'_>) -> Result<Inbound<M>, CodecError> {
    let invitation = reader.option(MemberPublicKey::read)?;
    let admission = match reader.u8()? {
        REMOVED => Some(Admission::Removed(BlockId::read(reader)?)),
        REFUSED => Some(reader.text("reason", MAX_REFUSAL_TEXT)?)
            .filter(|why| why.as_bytes().iter().all(is_printable))
            .map(Admission::Refused),
        number => PLAIN.get(usize::from(number)).cloned(),
    };
    Ok(Inbound::Admission(invitation, admission.ok_or(CodecError::Invalid("admission"))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(packet: &[u8]) -> Result<Admission, CodecError> {
        match admission::<()>(&mut Reader::new(&packet[super::super::START..]))? {
            Inbound::Admission(None, admission) => Ok(admission),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_answer_arrives_and_a_peers_text_is_harmless() {
        let group = GroupId(uuid::Uuid::from_u128(1));
        let encode = |answer: &Admission| encode_admission(&group, None, answer).bytes().to_vec();
        for answer in PLAIN.into_iter().chain([Admission::Removed(BlockId(7))]) {
            assert_eq!(read(&encode(&answer)), Ok(answer));
        }
        let mut packet = encode(&Admission::Refused("\u{1b}a\n".repeat(MAX_REFUSAL_TEXT + 1)));
        assert_eq!(read(&packet), Ok(Admission::Refused("a".repeat(MAX_REFUSAL_TEXT))));
        *packet.last_mut().unwrap() = 0x1b;
        assert!(read(&packet).is_err());
    }
}
