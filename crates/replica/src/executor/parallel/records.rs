//! The records of parallel chains in the state. [`layout`](super::super::layout) has their keys.

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::parallel::{
    Final, MAX_MEMBERS, MAX_OUTCOME, MEMBERS_BYTES, Outcome, Title, key, read_members,
    write_members,
};
use quorate_ledger::state::{Key, Maps, StateView, Value};
use uuid::Uuid;

use super::super::layout;
use crate::fields::read_ascending;

fn decode<T: Canonical>(value: &Value) -> T {
    T::from_bytes(value).expect("the executor writes what it can read")
}

/// A parallel chain, as the main group knows it.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Founded {
    /// The main block that founded the chain. The chain is derived from later blocks.
    pub start: BlockId,
    /// After so many main blocks without a trx for the chain, the chain makes an empty block.
    pub interval: u32,
    /// The members that commit the chain's outcomes.
    pub members: BTreeSet<MemberPublicKey>,
    /// The last final outcome; `None` while there is none.
    pub last: Option<Outcome>,
}

impl Founded {
    /// The first height that is not final.
    #[must_use]
    pub fn next_height(&self) -> u64 {
        self.last.as_ref().map_or(1, |last| last.height + 1)
    }

    pub(super) fn read(state: &StateView<'_>, title: &Title) -> Option<Self> {
        state.get(layout::PARALLEL, title.as_str().as_bytes()).as_ref().map(decode)
    }

    pub(super) fn save(&self, state: &mut StateView<'_>, title: &Title) -> Result<(), WriteError> {
        state.put(layout::PARALLEL, title.as_str().as_bytes(), self.to_bytes())
    }
}

impl Canonical for Founded {
    const MAX_BYTES: usize = 1 + 8 + 4 + MEMBERS_BYTES + 1 + MAX_OUTCOME;

    fn write(&self, writer: &mut Writer) {
        self.start.write(writer);
        writer.u32(self.interval);
        write_members(writer, &self.members);
        writer.option(self.last.as_ref(), |writer, last| last.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            start: BlockId::read(reader)?,
            interval: reader.u32()?,
            members: read_members(reader)?,
            last: match reader.u8()? {
                0 => None,
                1 => Some(Outcome::read_from(reader)?),
                _ => return Err(CodecError::Invalid("last outcome")),
            },
        })
    }
}

/// What members have committed for one height.
///
/// Each member's outcome is a separate entry, so that a commit writes only what its sender has
/// committed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Image)]
pub struct Commits(pub BTreeMap<MemberPublicKey, Outcome>);

impl Commits {
    /// Reads the entries whose keys begin with `prefix`, up to the first other key.
    fn collect(prefix: &[u8], from: impl Iterator<Item = (Key, Value)>) -> Self {
        let said = from.map_while(|(key, value)| {
            let member = MemberPublicKey::from_bytes(key.strip_prefix(prefix)?);
            Some((member.expect("the executor writes keys"), decode(&value)))
        });
        Self(said.collect())
    }

    pub(super) fn read(state: &StateView<'_>, title: &Title, height: u64) -> Self {
        let prefix = key(title, &height.to_be_bytes());
        Self::collect(&prefix, state.iter_from(layout::PARALLEL_COMMITS, &prefix))
    }
}

/// Stores the outcome that a member has committed, and removes an outcome of the same height that a
/// former member has committed.
pub(super) fn save_commit(
    state: &mut StateView<'_>,
    title: &Title,
    members: &BTreeSet<MemberPublicKey>,
    member: &MemberPublicKey,
    outcome: &Outcome,
) -> Result<(), WriteError> {
    let said = Commits::read(state, title, outcome.height).0;
    if let Some(former) = said.keys().find(|other| !members.contains(other)) {
        state.delete(layout::PARALLEL_COMMITS, commit_key(title, outcome.height, former))?;
    }
    let key = commit_key(title, outcome.height, member);
    state.put(layout::PARALLEL_COMMITS, key, outcome.to_bytes())
}

fn commit_key(title: &Title, height: u64, member: &MemberPublicKey) -> Vec<u8> {
    let mut key = key(title, &height.to_be_bytes());
    key.extend(member.as_bytes());
    key
}

/// A change of the members that waits for votes. Its id is that of the trx that proposed it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal {
    /// The member that would join or quit.
    pub member: MemberPublicKey,
    /// Whether the member joins; else it quits.
    pub joins: bool,
    /// The sender of the proposal.
    pub by: MemberPublicKey,
    /// The last vote of each member.
    pub votes: BTreeMap<MemberPublicKey, bool>,
}

impl Proposal {
    pub(super) fn read(state: &StateView<'_>, title: &Title, id: &TrxId) -> Option<Self> {
        state.get(layout::PARALLEL_PROPOSALS, &key(title, id.0.as_bytes())).as_ref().map(decode)
    }

    pub(super) fn save(
        &self,
        state: &mut StateView<'_>,
        title: &Title,
        id: &TrxId,
    ) -> Result<(), WriteError> {
        state.put(layout::PARALLEL_PROPOSALS, key(title, id.0.as_bytes()), self.to_bytes())
    }

    pub(super) fn remove(
        state: &mut StateView<'_>,
        title: &Title,
        id: &TrxId,
    ) -> Result<(), WriteError> {
        state.delete(layout::PARALLEL_PROPOSALS, key(title, id.0.as_bytes()))
    }
}

impl Canonical for Proposal {
    const MAX_BYTES: usize = 1 + 2 * 33 + 1 + 4 + 34 * MAX_MEMBERS;

    fn write(&self, writer: &mut Writer) {
        self.member.write(writer);
        writer.u8(u8::from(self.joins));
        self.by.write(writer);
        let votes: Vec<_> = self.votes.iter().collect();
        writer.list(&votes, |writer, (member, agrees)| {
            member.write(writer);
            writer.u8(u8::from(**agrees));
        });
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let member = MemberPublicKey::read(reader)?;
        let joins = reader.bool()?;
        let by = MemberPublicKey::read(reader)?;
        let votes = read_ascending(reader, "votes", MAX_MEMBERS, |reader| {
            Ok((MemberPublicKey::read(reader)?, reader.bool()?))
        })?;
        Ok(Self { member, joins, by, votes })
    }
}

/// Stores a final height.
pub(super) fn save_final(
    state: &mut StateView<'_>,
    title: &Title,
    settled: &Final,
) -> Result<(), WriteError> {
    let height = settled.outcome.height.to_be_bytes();
    state.put(layout::PARALLEL_FINAL, key(title, &height), settled.to_bytes())
}

/// Removes the records of a height that became final long ago.
pub(super) fn forget(
    state: &mut StateView<'_>,
    title: &Title,
    height: u64,
) -> Result<(), WriteError> {
    for member in Commits::read(state, title, height).0.keys() {
        state.delete(layout::PARALLEL_COMMITS, commit_key(title, height, member))?;
    }
    state.delete(layout::PARALLEL_FINAL, key(title, &height.to_be_bytes()))
}

/// All parallel chains of a group, by title.
pub fn chains(state: &dyn Maps) -> impl Iterator<Item = (Title, Founded)> {
    state.range(layout::PARALLEL, &[]).map(|(key, value)| {
        let title = std::str::from_utf8(&key).ok().and_then(|text| text.parse().ok());
        (title.expect("the executor writes titles"), decode(&value))
    })
}

/// A parallel chain.
#[must_use]
pub fn founded(state: &dyn Maps, title: &Title) -> Option<Founded> {
    state.get(layout::PARALLEL, title.as_str().as_bytes()).as_ref().map(decode)
}

/// What members have committed for a height.
#[must_use]
pub fn commits(state: &dyn Maps, title: &Title, height: u64) -> Commits {
    let prefix = key(title, &height.to_be_bytes());
    Commits::collect(&prefix, state.range(layout::PARALLEL_COMMITS, &prefix))
}

/// The final outcome of a height, if it is among the last ones that the state keeps.
#[must_use]
pub fn final_height(state: &dyn Maps, title: &Title, height: u64) -> Option<Final> {
    state.get(layout::PARALLEL_FINAL, &key(title, &height.to_be_bytes())).as_ref().map(decode)
}

/// How many changes of a chain's members wait for votes.
pub(super) fn count_proposals(state: &StateView<'_>, title: &Title) -> usize {
    let prefix = key(title, &[]);
    let from = state.iter_from(layout::PARALLEL_PROPOSALS, &prefix);
    from.take_while(|(key, _)| key.starts_with(&prefix)).count()
}

/// The changes of a chain's members that wait for votes, with their ids.
pub fn proposals<'a>(
    state: &'a dyn Maps,
    title: &Title,
) -> impl Iterator<Item = (TrxId, Proposal)> + use<'a> {
    let prefix = key(title, &[]);
    let from = state.range(layout::PARALLEL_PROPOSALS, &prefix);
    let from: Vec<_> = from.take_while(|(key, _)| key.starts_with(&prefix)).collect();
    from.into_iter().map(move |(key, value)| {
        let id = Uuid::from_slice(&key[prefix.len()..]);
        (TrxId(id.expect("the executor writes ids")), decode(&value))
    })
}
