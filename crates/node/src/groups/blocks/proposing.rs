//! Sends this member's requests as an owner, and remembers the trxs of its proposals. The state has no trace of a
//! proposal that the group has overtaken on its way to a block, so only its trx tells the proposer why.

use std::collections::VecDeque;

use parking_lot::Mutex;
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::encoding::ids::TrxId;
use quorate_replica::blocks::api::{Command, Reply};
use quorate_replica::blocks::govern::{Intent, Request};
use quorate_replica::blocks::query::progress::Progress;

use super::Group;
use crate::groups::AskError;
use crate::limits::MAX_SENT_PROPOSALS;

/// The latest proposals that this node has sent or handed in, oldest first, each with its trx.
pub(super) type SentProposals = Mutex<VecDeque<(Digest, TrxId)>>;

impl Group {
    /// See [`Command::Govern`].
    pub(crate) async fn govern(&self, request: Request) -> Result<Reply, AskError> {
        // An old group may have to replace a dead producer before it can upgrade.
        let concerns_committee = matches!(
            request,
            Request::Act(Intent::Change(_) | Intent::Item { kind: TrxType::Committee, .. }, _)
        );
        if !concerns_committee {
            self.require_current_format().await?;
        }
        let named = match &request {
            Request::Act(..) => None,
            Request::Vote(id, _) | Request::ApproveKey(id, _) => Some(*id),
            Request::Send(message) => message.proposal_id(),
        };
        let reply = self.command(Command::Govern(Box::new(request)), Some).await?;
        let made =
            if let Reply::Proposed { proposal, .. } = &reply { Some(*proposal) } else { None };
        let mut sent = self.sent_proposals.lock();
        sent.extend(made.or(named).zip(reply.trx_id()));
        if sent.len() > MAX_SENT_PROPOSALS {
            sent.pop_front();
        }
        Ok(reply)
    }

    /// Why the ledger has not stored a proposal that this node has sent lately, if its trx has ended so.
    pub async fn why_not_stored(&self, proposal: Digest) -> Result<Option<String>, AskError> {
        let sent = self.sent_proposals.lock().iter().rfind(|(id, _)| *id == proposal).copied();
        let Some((_, trx)) = sent else { return Ok(None) };
        Ok(match self.read(move |ledger| ledger.progress(trx)).await? {
            Progress::Dropped(dropped) => Some(dropped.reason.clone()),
            Progress::Ordered(block, place) => match block.results.get(place) {
                Some(TrxResult::Refused { reason }) => Some(reason.to_string()),
                _ => None,
            },
            Progress::Unknown | Progress::Waiting(_) | Progress::Pruned => None,
        })
    }
}
