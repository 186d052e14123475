//! Events with the names of members, and the event of a proposal.

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::{Canonical as _, Reader};
use quorate_ledger::governance::{self, Names, Record, maps};
use quorate_ledger::state::Maps;

use super::changes::{Change, ValueOpener};
use super::data::Write;
use super::{Event, EventKind, Filter};
use crate::answers::consortium::{NamedKey, ProposalEvent, ProposalStatus, ProposalVote, name_in};

impl Change {
    /// The data of its `write` event, with the name that its sender has in the state `names`.
    #[must_use]
    pub fn named_data(&self, opener: &ValueOpener, names: &dyn Maps) -> Write {
        let mut data = self.data(opener);
        if let Some(origin) = &mut data.origin {
            origin.sender_name = origin.sender.as_deref().and_then(|key| name_in(names, key));
        }
        data
    }

    /// Its event for a reader with this filter; `None` for the deletion of an expired proposal.
    // This crate is optimised for size. Inlined, the loop that escapes the values is compiled with the server, for speed.
    #[inline]
    #[must_use]
    pub fn event_for(
        &self,
        filter: &Filter,
        opener: &ValueOpener,
        names: &dyn Maps,
    ) -> Option<Event> {
        let (data, offset) = (self.named_data(opener, names), Some(self.offset));
        if !filter.wants_proposals() || self.map.as_str() != maps::PROPOSALS {
            return Some(Event::new(EventKind::Write, offset, &data));
        }
        let record = Record::read(&mut Reader::new(self.value.as_deref()?)).ok()?;
        let (Record { proposal, votes, .. }, (status, reason)) =
            (&record, ProposalStatus::of(record.status));
        let event = ProposalEvent {
            proposal_id: Digest::from_slice(&self.key)?.to_string(),
            status,
            reason,
            proposer: NamedKey::of(names, &proposal.proposer),
            words: governance::words(proposal, &Names::State(names)),
            memo: proposal.memo.clone(),
            expiry: proposal.expiry.to_string(),
            votes: votes.iter().map(|vote| ProposalVote::of(names, vote, true)).collect(),
            time: data.origin.and_then(|origin| origin.time),
        };
        Some(Event::new(EventKind::Proposal, offset, &event))
    }
}
