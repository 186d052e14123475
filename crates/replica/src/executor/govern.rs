//! GOVERN trxs, from block format 5 on. [`quorate_ledger::governance::Record`] counts the votes (VOT-1 to VOT-5).
//!
//! | line | rule |
//! |---|---|
//! | GOV-1 | A block takes a GOVERN trx only if it would change the state at the parent, or is an erasure (DET-9). So a member without the right to write cannot fill the ledger with acts, and no list, rule or quota needs to stop a vote. |
//! | GOV-2 | No block takes a new proposal whose acts could not take effect at once. |
//! | GOV-3 | The vote that approves a proposal carries out all its acts, or else none: the proposal then fails with the act and the reason (`govern/acts.rs`). |
//! | GOV-4 | Each block ends by deleting what has expired, and by failing open proposals under which the group has changed. |

mod acts;
pub(super) mod dry_run;
mod members;
mod names;
mod prospect;
mod protection;
mod replacing;
pub(crate) mod upkeep;

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::governance::detached::Confirmation;
use quorate_ledger::governance::maps::{self, GROUP, INVITATIONS, PROPOSALS};
use quorate_ledger::governance::{
    self, Failure, Head, Invitation, MAX_EXPIRED_AT_ONCE, MAX_OPEN_PROPOSALS, Message, Owners,
    Proposal, Record, Status, Tally, Vote, retention,
};
use quorate_ledger::state::{Maps, StateView, WriteSet};

pub use self::prospect::obstacle;
use super::committee::Position;
use super::parallel::terms::Place;
use super::rules::{Refusal, RuleContext};
use super::{gate, generations};
use crate::limits::MAX_PROPOSAL_WRITES;

/// Most writes of [`close`].
pub(super) const CLOSING_WRITES: usize = MAX_EXPIRED_AT_ONCE + MAX_OPEN_PROPOSALS + 2;
/// Most writes that add or remove one member without its applications: its rows, the owners, the roster, a change.
const MEMBER_WRITES: usize = 10;

/// Why a step is not possible.
#[derive(Clone, Debug)]
struct Denied(Reason, String);

impl From<Reason> for Denied {
    fn from(reason: Reason) -> Self {
        Self(reason, reason.to_string())
    }
}

impl From<WriteError> for Denied {
    fn from(error: WriteError) -> Self {
        Self(Reason::InvalidAct, error.to_string())
    }
}

impl From<Refusal> for Denied {
    fn from(refusal: Refusal) -> Self {
        let reason = refusal.recorded_at_its_place(Format::WITH_HISTORY);
        Self(reason.unwrap_or(Reason::InvalidAct), refusal.to_string())
    }
}

/// Where a GOVERN trx runs.
#[derive(Clone, Copy)]
struct Scene<'a> {
    ground: &'a RuleContext<'a>,
    position: &'a Position<'a>,
    trx: &'a TrxId,
    /// Of the trx in its block.
    index: u32,
}

impl Scene<'_> {
    const fn place(&self) -> Place {
        (self.position.block, self.index)
    }
}

/// Most writes that a message can cause. A vote does not say what it approves, so it counts as the largest proposal.
pub(super) fn writes(message: &Message) -> usize {
    match message {
        Message::Propose { proposal, .. } => acts::writes(proposal).min(MAX_PROPOSAL_WRITES),
        Message::Vote { .. } => MAX_PROPOSAL_WRITES,
        Message::Join(_) | Message::Register(_) | Message::Unregister(_) => MEMBER_WRITES,
        Message::ReplaceApplication(_) => MEMBER_WRITES,
        Message::Holds(_) | Message::Erased(_) | Message::Confirm(_) => 1,
        Message::Erase(_) => super::detached::OF_ERASURE,
    }
}

/// GOV-1, GOV-2: what a message would write over `state` in a block of this view and timestamp (nanoseconds). Values
/// that depend on the block's id or hash, such as an elected committee, can differ in the block itself.
///
/// # Errors
/// [`Refusal::Govern`].
pub fn trial(
    ground: &RuleContext<'_>,
    state: &dyn Maps,
    (view, timestamp): (&View, i64),
    sender: &Sender,
    message: &Message,
) -> Result<WriteSet, Refusal> {
    let position = some_block(view, timestamp);
    let mut state = StateView::logged(state);
    execute(ground, &mut state, &position, (&TrxId::from_random([0; 16]), 0, sender), message)?;
    Ok(state.into_writes())
}

/// GOV-2 for a draft, which has no votes yet: checks that its acts could take effect now.
///
/// # Errors
/// [`Refusal::Govern`], whose text names the act.
pub fn check_acts(
    ground: &RuleContext<'_>,
    (view, timestamp): (&View, i64),
    proposal: &Proposal,
) -> Result<(), Refusal> {
    names::admit_acts(ground.state, proposal)?;
    let position = some_block(view, timestamp);
    let scene = Scene { ground, position: &position, trx: &TrxId::from_random([0; 16]), index: 0 };
    let checked = acts::carry_out(scene, &mut StateView::new(ground.state), proposal);
    checked.map_err(|failed| impossible(failed).into())
}

/// Whether a step is possible depends on neither the id nor the hash of its block.
fn some_block(view: &View, timestamp: i64) -> Position<'_> {
    let (block, previous) = (BlockId(u64::MAX), Digest::default());
    Position { view, block, epoch: view.start_epoch, timestamp, previous }
}

impl From<Denied> for Refusal {
    fn from(Denied(reason, text): Denied) -> Self {
        Self::Govern(reason, text)
    }
}

fn impossible((at, Denied(reason, text)): (u8, Denied)) -> Denied {
    Denied(reason, format!("action {} of the proposal: {text}", usize::from(at) + 1))
}

/// Executes a message whose signatures were checked, in a logged view. After an error the view is as before.
pub(super) fn execute(
    ground: &RuleContext<'_>,
    state: &mut StateView<'_>,
    position: &Position<'_>,
    (trx, index, sender): (&TrxId, u32, &Sender),
    message: &Message,
) -> Result<(), Refusal> {
    if !position.view.format.has_governance() {
        let text = "it needs block format 5: `quorate group upgrade` raises the format";
        return Err(Refusal::Govern(Reason::OldFormat, text.to_owned()));
    }
    names::admit_message(ground.state, message)?;
    replacing::check_revision(state, message)?;
    let scene = Scene { ground, position, trx, index };
    // DET-10. The parent decides, because nodes of the earlier revision also execute the block with the upgrade.
    let is_bound = || governance::revision(ground.state).binds_confirmations();
    let done = match message {
        Message::Propose { proposal, votes } => {
            count(scene, state, (&proposal.digest(), Some(proposal)), votes)
        }
        Message::Vote { proposal, vote } => count(scene, state, (proposal, None), &[*vote]),
        Message::Join(join) => members::join(scene, state, join),
        Message::Register(application) => members::register(scene, state, sender, application),
        Message::Unregister(address) => members::unregister(scene, state, sender, address),
        Message::ReplaceApplication(new) => replacing::application(scene, state, sender, new),
        Message::Erased(_) if is_bound() => Err(Reason::InvalidAct.into()),
        Message::Confirm(_) if !is_bound() => Err(Reason::OldFormat.into()),
        Message::Confirm(confirmation) if !confirmation.fits(ground.state) => {
            let text = "it confirms the erasures of another history";
            Err(Denied(Reason::InvalidAct, text.to_owned()))
        }
        Message::Erased(number) | Message::Confirm(Confirmation { number, .. }) => {
            super::detached::confirm(state, sender, *number)
                .map_err(Denied::from)
                .and_then(|written| Ok(written?))
        }
        // The block carries the request out, because it has the rules for values and their budget.
        Message::Erase(request) => return super::detached::erasing::admit(state, sender, request),
        Message::Holds(generation) => {
            let holders =
                generations::holders_with(state, governance::address_of(sender), *generation);
            generations::set_holders(state, holders?).map_err(Denied::from)
        }
    };
    Ok(done?)
}

/// GOV-2, GOV-3.
fn count(
    scene: Scene<'_>,
    state: &mut StateView<'_>,
    (id, offered): (&Digest, Option<&Proposal>),
    votes: &[Vote],
) -> Result<(), Denied> {
    let (owners, now) = (gate::owners(scene.ground, state), scene.position.timestamp);
    offered.map_or(Ok(()), |proposal| protection::check_revision(state, &proposal.acts))?;
    let mut record =
        Record::after(state, &owners, now, (id, offered), votes).map_err(|reason| {
            let lifted_by = ". After `quorate group upgrade`, ended proposals do not count";
            Denied(reason, retention::explain(state, reason, offered, lifted_by))
        })?;
    if record.status == Status::Open {
        if state.get(PROPOSALS, &id.0).is_none() {
            let mut unused = StateView::new(&*state);
            acts::carry_out(scene, &mut unused, &record.bound()).map_err(impossible)?;
        }
        if record.tally() == Tally::Approved {
            state.begin();
            let done = acts::carry_out(scene, state, &record.bound())
                .and_then(|()| replacing::seat(scene, state, &record).map_err(|why| (0, why)));
            record.status = match done {
                Ok(()) => {
                    protection::check_all_bound(state, &record.proposal)
                        .inspect_err(|_| state.undo())?;
                    Status::Done
                }
                Err((at, Denied(reason, _))) => {
                    state.undo();
                    Status::Failed(Failure::Act(at, reason))
                }
            };
            if record.status == Status::Done
                && let Some(holders) = generations::first_holders(&record)
            {
                generations::set_holders(state, holders)?;
            }
        }
    }
    if record.status == Status::Open && governance::revision(state).spares_ended_proposals() {
        state.put(maps::OPEN, id.0, [])?;
    }
    Ok(state.put(PROPOSALS, id.0, record.to_bare_bytes())?)
}

/// GOV-4: completes a block. The first one of format 5 writes the owners' record, unless a proposal in it has.
pub(super) fn close(
    ground: &RuleContext<'_>,
    state: &mut StateView<'_>,
    position: &Position<'_>,
) -> Result<(), WriteError> {
    if !position.view.format.has_governance() {
        return Ok(());
    }
    if state.get(GROUP, maps::OWNERS).is_none() {
        state.put(GROUP, maps::OWNERS, gate::owners(ground, state).to_bare_bytes())?;
    }
    tidy(state, &gate::owners(ground, state), position.timestamp)?;
    upkeep::close(ground.state, state, position)
}

/// GOV-4, in a group of any kind with these owners.
pub(crate) fn tidy(state: &mut StateView<'_>, owners: &Owners, now: i64) -> Result<(), WriteError> {
    expire(state, now)?;
    fail_overtaken(state, owners)
}

fn expire(state: &mut StateView<'_>, now: i64) -> Result<(), WriteError> {
    let invitations = state
        .iter(INVITATIONS)
        .filter_map(|(key, value)| Some((Invitation::expiry_of(&value)?, INVITATIONS, key)));
    let proposals = retention::counted(state)
        .filter_map(|(id, value)| Some((Head::of(&value)?.expiry, PROPOSALS, id)));
    let due = invitations.chain(proposals).filter(|(expiry, ..)| *expiry < now);
    let mut due: Vec<_> = due.map(|(expiry, map, key)| (expiry, map, key.to_vec())).collect();
    due.sort();
    for (_, map, key) in due.into_iter().take(MAX_EXPIRED_AT_ONCE) {
        state.delete(map, key)?;
    }
    if governance::approved_change(state).is_some_and(|change| change.expiry < now) {
        state.delete(GROUP, maps::CHANGE)?;
    }
    Ok(())
}

/// Readers see such a proposal as failed at once. The mark keeps it so if the group changes back.
fn fail_overtaken(state: &mut StateView<'_>, owners: &Owners) -> Result<(), WriteError> {
    let overtaken = retention::open(state).filter_map(|(id, value)| {
        let status = Status::Failed(Head::of(&value)?.overtaken(state, owners)?);
        let id = Digest::from_slice(&id)?;
        Some((id, Record { status, ..governance::proposal(state, &id)? }))
    });
    let overtaken: Vec<_> = overtaken.take(MAX_OPEN_PROPOSALS).collect();
    overtaken.iter().try_for_each(|(id, record)| state.put(PROPOSALS, id.0, record.to_bare_bytes()))
}
