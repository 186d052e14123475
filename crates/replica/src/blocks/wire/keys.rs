//! Packets by which a member gets generations of the group's key from others.

use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::generation::Generation;
use quorate_ledger::chain::keyring::{WRAP, Wrap};
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader};
use quorate_ledger::encoding::ids::GroupId;

use super::{Inbound, KIND_FETCH_KEYS, KIND_KEYS, LENGTH, Packet, SHORT, start};
use crate::limits::MAX_FETCH_KEYS;

/// Generations of the group's key, each encrypted to the member that has asked for it.
pub type Wraps = Vec<(Generation, Wrap)>;

/// What a member asks for. It needs no signature, because only that member can open the answer.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct KeyQuestion {
    /// The member.
    pub member: MemberPublicKey,
    /// At most [`MAX_FETCH_KEYS`] generations.
    pub generations: Vec<Generation>,
}

/// Asks for generations of the group's key.
#[must_use]
pub fn encode_fetch_keys(group: &GroupId, question: &KeyQuestion) -> Packet {
    let mut writer = start(KIND_FETCH_KEYS, group, SHORT);
    question.member.write(&mut writer);
    writer.list(&question.generations, |writer, generation| generation.write(writer));
    writer.finish().into()
}

pub(super) fn fetch_keys<M>(reader: &mut Reader<'_>) -> Result<Inbound<M>, CodecError> {
    let member = MemberPublicKey::read(reader)?;
    let generations = reader.list("generations", MAX_FETCH_KEYS, Generation::read)?;
    Ok(Inbound::FetchKeys { question: KeyQuestion { member, generations }, by: None })
}

/// Those of the generations asked for that a node has.
#[must_use]
pub fn encode_keys(group: &GroupId, wraps: &[(Generation, Wrap)]) -> Packet {
    let mut writer = start(KIND_KEYS, group, LENGTH + wraps.len() * (4 + WRAP));
    writer.list(wraps, |writer, (generation, wrap)| {
        generation.write(writer);
        writer.raw(wrap);
    });
    writer.finish().into()
}

pub(super) fn keys<M>(reader: &mut Reader<'_>) -> Result<Inbound<M>, CodecError> {
    let wrap = |reader: &mut Reader<'_>| Ok((Generation::read(reader)?, reader.array()?));
    reader.list("wraps", MAX_FETCH_KEYS, wrap).map(Inbound::Keys)
}
