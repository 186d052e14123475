//! Who may change the consensus from block format 5 on.
//!
//! | line | rule |
//! |---|---|
//! | AUT-1 | A request counts if its signer may act alone, or if it is the one that the owners have approved last. Each producer that it lists must be allowed to order. |
//! | AUT-2 | An approval ends with its result, with a later approval, when the owners change, and after [`APPROVAL_NS`]. |
//! | AUT-3 | The *floor* is the highest nonce that has a result or has had an approval. A signer that acts alone uses one of the [`NONCE_WINDOW`] nonces above it, and a proposal one of as many above these. So nobody uses the nonces up, an approved request replaces whatever a former sole owner has begun, and no request can be approved after participants have erased its secrets. |
//! | AUT-4 | A block has a result only if its request counts at its place, and its signer has sent it. Only in a block of two trxs can the first one approve it; a takeover needs that. |
//! | AUT-5 | The block of an upgrade to format 5 has no result with a higher nonce than the upgrade's. Otherwise the founder could use the nonces up in it. |

use std::ops::RangeInclusive;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::consensus_change::{signer_in, verify_request};
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::proto::{ChangeConsensusReq, TrxType};
use quorate_ledger::governance::maps::{CHANGE, GROUP};
use quorate_ledger::governance::{self, ApprovedChange};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::{Maps, StateView};

use super::rules::{Admitted, Payload, RuleContext};
use super::{Candidate, Planned, Position, layout};
use crate::limits::{APPROVAL_NS, NONCE_WINDOW};

/// The key in [`GROUP`] of the nonce (8) of the last request that the owners have approved.
const APPROVED_NONCE: &[u8] = b"nonce";

/// What a state says about requests for consensus changes.
#[derive(Clone, Copy, Debug)]
pub struct Authority<'a> {
    /// The state.
    pub state: &'a dyn Maps,
    /// The group's founder, who owns it until the state names the owners.
    pub founder: &'a MemberPublicKey,
    /// The highest nonce that has a result.
    pub last_nonce: u64,
}

impl<'a> Authority<'a> {
    /// That of the certified state.
    #[must_use]
    pub fn of(ground: &RuleContext<'a>) -> Self {
        let (state, founder) = (ground.state, &ground.descriptor.owner);
        Self { state, founder, last_nonce: layout::last_nonce(state) }
    }

    fn approved_nonce(&self) -> u64 {
        let stored =
            self.state.get(GROUP, APPROVED_NONCE).and_then(|value| value.first_chunk().copied());
        stored.map_or(0, u64::from_be_bytes)
    }

    /// AUT-3.
    #[must_use]
    pub fn floor(&self) -> u64 {
        self.last_nonce.max(self.approved_nonce())
    }

    /// AUT-3: the nonces of the requests that the owners can approve now.
    #[must_use]
    pub fn approvable(&self) -> RangeInclusive<u64> {
        let floor = self.floor();
        floor + NONCE_WINDOW + 1..=floor + 2 * NONCE_WINDOW
    }

    /// Whether this key needs no proposal.
    #[must_use]
    pub fn acts_alone(&self, key: &MemberPublicKey) -> bool {
        governance::owners_or(self.state, self.founder).acts_alone(&Sender::Key(*key))
            || (mutated(Mutant::ChangeByFounder) && key == self.founder)
    }

    /// AUT-2: the request that the owners stand behind at this block time, in nanoseconds.
    #[must_use]
    pub fn approved(&self, time: i64) -> Option<ChangeConsensusReq> {
        let approved = governance::approved_change(self.state);
        approved.filter(|approved| time <= approved.expiry).map(|approved| approved.request)
    }

    /// AUT-1, for a block with this time. The caller checks the request's signature.
    #[must_use]
    pub fn allows(&self, request: &ChangeConsensusReq, time: i64) -> bool {
        let Ok(signer) = request.sender_pubkey.parse() else { return false };
        let is_near =
            request.nonce <= self.floor() + NONCE_WINDOW || mutated(Mutant::ChangeWithAnyNonce);
        let is_direct =
            is_near && request.nonce > self.approved_nonce() && self.acts_alone(&signer);
        (is_direct || self.approved(time).as_ref() == Some(request)) && self.may_order(request)
    }

    fn may_order(&self, request: &ChangeConsensusReq) -> bool {
        let mut listed = request.producer_pubkey_list.iter();
        listed.all(|key| key.parse().is_ok_and(|key| governance::may_order(self.state, &key)))
    }
}

/// The key that has signed a request of format 5.
fn signer(ground: &RuleContext<'_>, request: &ChangeConsensusReq) -> MemberPublicKey {
    signer_in(Format::WITH_HISTORY, &ground.descriptor.owner, Some(request))
}

/// Act 1: lets the signer of a request run it. It follows the other acts of its proposal.
pub(super) fn approve(
    ground: &RuleContext<'_>,
    state: &mut StateView<'_>,
    position: &Position<'_>,
    request: &ChangeConsensusReq,
) -> Result<(), Reason> {
    let (authority, signer) =
        (Authority { state, ..Authority::of(ground) }, signer(ground, request));
    if verify_request(request, &signer, ground.group()).is_err()
        || !authority.approvable().contains(&request.nonce)
        || layout::known_request(ground.state, &request.req_id)
        || governance::is_removed(state, &signer.address())
    {
        return Err(Reason::ChangeRefused);
    }
    if !authority.may_order(request) {
        return Err(Reason::NotAPartner);
    }
    let expiry = position.timestamp.saturating_add(APPROVAL_NS);
    let approved = ApprovedChange { expiry, request: request.clone() };
    state
        .put(GROUP, CHANGE, approved.encode())
        .and_then(|()| state.put(GROUP, APPROVED_NONCE, request.nonce.to_be_bytes()))
        .map_err(|_| Reason::ChangeRefused)
}

/// AUT-2: ends the approval, because the owners change.
pub(super) fn lapse(state: &mut StateView<'_>) -> Result<(), WriteError> {
    if state.get(GROUP, CHANGE).is_none() || mutated(Mutant::ChangeApprovalStays) {
        return Ok(());
    }
    state.delete(GROUP, CHANGE)
}

/// AUT-2: ends the approval, if a result with this nonce settles its request.
pub(super) fn settle(state: &mut StateView<'_>, nonce: u64) -> Result<(), WriteError> {
    match governance::approved_change(state) {
        Some(approved) if approved.request.nonce <= nonce => state.delete(GROUP, CHANGE),
        _ => Ok(()),
    }
}

/// The request of a result, if its signer has sent the trx.
#[must_use]
pub fn request_of<'a>(
    ground: &RuleContext<'_>,
    admitted: &'a Admitted,
) -> Option<&'a ChangeConsensusReq> {
    let Payload::Consensus(bundle) = &admitted.payload else { return None };
    bundle.req.as_ref().filter(|request| admitted.sender.is(&signer(ground, request)))
}

/// AUT-4: whether a trx is a result that may not stand in this block after the writes in `state`.
pub(super) fn refuses(
    ground: &RuleContext<'_>,
    state: &dyn Maps,
    position: &Position<'_>,
    admitted: &Admitted,
) -> bool {
    position.view.format.has_governance()
        && matches!(admitted.payload, Payload::Consensus(_))
        && request_of(ground, admitted).is_none_or(|request| {
            !Authority { state, ..Authority::of(ground) }.allows(request, position.timestamp)
        })
}

/// AUT-5: whether a trx may not stand in the block of `view` that makes the view `next`.
pub(super) fn outruns_upgrade(view: &View, next: &View, admitted: &Admitted) -> bool {
    let Payload::Consensus(bundle) = &admitted.payload else { return false };
    let is_upgrade = next.format.has_governance() && !view.format.has_governance();
    is_upgrade && bundle.req.as_ref().is_some_and(|request| request.nonce > next.nonce)
}

/// AUT-4: assembles a block without the results that its execution refuses. Clients take a CONSENSUS trx in a block
/// for a success, so no block may have one without effect.
pub(super) fn assemble_with_allowed(
    ground: &RuleContext<'_>,
    position: &Position<'_>,
    mut candidates: Vec<Candidate>,
    assemble: impl Fn(Vec<Candidate>) -> Planned,
) -> Planned {
    let has = |candidates: &[Candidate], kind| candidates.iter().any(|c| c.trx.kind == kind);
    // Without this a faulty producer could make the others execute a block once for each result that it makes up.
    if candidates.len() != 2 || !has(&candidates, TrxType::Govern) {
        candidates.retain(|c| !refuses(ground, ground.state, position, &c.admitted));
    }
    while position.view.format.has_governance() && has(&candidates, TrxType::Consensus) {
        let planned = assemble(candidates.clone());
        let refused = super::refused_results(&planned.trxs, &planned.results);
        let refused: Vec<_> = refused.filter_map(|trx| trx.id()).collect();
        if refused.is_empty() {
            return planned;
        }
        candidates.retain(|c| !refused.contains(&c.trx.id));
    }
    assemble(candidates)
}
