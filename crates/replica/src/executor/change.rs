//! Decides which results of consensus changes the ledger takes.
//!
//! A result counts if the owner's request and all responses in it have valid signatures, and no
//! result of the same request is on the ledger. A SUCCESS must also be newer than every result on
//! the ledger, and its key material must make a joint key; it then ends the view. A result without
//! success only adds to the history, so it may come late. From block format 5 on any member can sign a request, and
//! [`super::authority`] says whether it counts.

use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::consensus_change::{self, ChangeResult};
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::proto::{ChangeConsensusResultBundle, TrxType};
use quorate_ledger::governance::{self, Role};
use quorate_ledger::state::State;

use super::layout;
use super::rules::{Refusal, RuleContext};

/// Checks a result against the state at the parent. Returns the view that a SUCCESS makes. The
/// parent of that view is set when the block's hash is known.
///
/// # Errors
/// [`Refusal::Payload`] if a signature or the key material is wrong, [`Refusal::Change`] if the
/// ledger has a result of the same request or of a newer one.
pub fn admit_result<G>(
    ground: &RuleContext<'_>,
    view: &View,
    bundle: &ChangeConsensusResultBundle,
    trx_id: &str,
) -> Result<Option<View>, Refusal>
where
    G: KeyGeneration,
{
    check_new(ground, view, bundle)?;
    next_view::<G>(ground, view, bundle, trx_id)
}

/// Refuses a result if the ledger has one of the same request, or a SUCCESS if it has a newer one or by REV-3.
pub(super) fn check_new(
    ground: &RuleContext<'_>,
    view: &View,
    bundle: &ChangeConsensusResultBundle,
) -> Result<(), Refusal> {
    let req = bundle.req.as_ref().ok_or_else(|| wrong("it has no request"))?;
    if layout::known_request(ground.state, &req.req_id) {
        return Err(Refusal::Change(format!("request {} has a result", req.req_id)));
    }
    if layout::known_nonce(ground.state, req.nonce) {
        return Err(Refusal::Change(format!("nonce {} has a result", req.nonce)));
    }
    let last = layout::last_nonce(ground.state).max(view.nonce);
    if bundle.is_success() && req.nonce <= last {
        return Err(Refusal::Change(format!("nonce {} is older than {last}", req.nonce)));
    }
    super::revising::admit_result(ground.state, bundle)
}

/// Checks all signatures in a result, and derives the view that a SUCCESS makes.
///
/// # Errors
/// [`Refusal::Payload`].
pub fn next_view<G>(
    ground: &RuleContext<'_>,
    view: &View,
    bundle: &ChangeConsensusResultBundle,
    trx_id: &str,
) -> Result<Option<View>, Refusal>
where
    G: KeyGeneration,
{
    let signer =
        consensus_change::signer_in(view.format, &ground.descriptor.owner, bundle.req.as_ref());
    let change = consensus_change::verify_bundle(bundle, &signer, ground.group())
        .map_err(|error| wrong(&error.to_string()))?;
    if change.result != ChangeResult::Success {
        return Ok(None);
    }
    let unknown = (BlockId(0), Digest::default());
    let next = consensus_change::next_view::<G>(&change, Some(view), unknown, trx_id)
        .map_err(|error| wrong(&error.to_string()))?;
    Ok(Some(next))
}

/// Whether a key has offered to order: it is the founder's, a partner's, or announced as producer.
#[must_use]
pub fn is_candidate(state: &State, founder: &MemberPublicKey, key: &MemberPublicKey) -> bool {
    key == founder
        || layout::announced_producer(state, key).is_some()
        || governance::standing(state, &key.address()).is_some_and(|it| it.role == Role::Partner)
}

fn wrong(why: &str) -> Refusal {
    Refusal::Payload { kind: TrxType::Consensus.as_str_name(), why: why.to_owned() }
}
