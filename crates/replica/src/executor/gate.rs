//! The one gate for all that only the owners may do, and for the roles of members.
//!
//! | line | rule |
//! |---|---|
//! | GAT-1 | The owners are those of the state's record. Until a block of format 5 has written one, the founder is the only owner. |
//! | GAT-2 | A sender does an [act of the owners](Need) directly only if it is an owner and the threshold is 1. Otherwise the act needs a proposal ([`super::govern`]). |
//! | GAT-3 | With a threshold above 1, producers' votes change no rule about writers. In a closed group they then change neither the roster nor its settings, and call off no election, which may seat a new partner. A member can still leave the roster. |
//! | GAT-4 | A removed member sends nothing, and in a closed group neither does a stranger. A reader sends only GOVERN trxs, results of approved changes, and the barriers of linearizable reads. An application sends content, while its sponsor may. |
//! | GAT-5 | These rules hold at the parent, and again at the place of the trx. A trx that the parent refuses is in no block. |

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::map_write::MARKERS;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::proto::{CommitteeAction, CommitteeItem, MapWriteOp, TrxType};
use quorate_ledger::governance::{self, Owners, Role, Standing, maps};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::parallel::Item;
use quorate_ledger::state::Maps;

use super::rules::{Payload, Refusal, RuleContext};

/// Whose consent a payload needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Need {
    /// Its sender's.
    Sender,
    /// The owners'.
    Owners,
    /// The owners'. While one owner is enough, so are the votes of `n - f` producers.
    OwnersOrProducers,
    /// The votes of `n - f` producers, unless the group is closed and has a threshold above 1: then the owners'.
    Roster,
    /// The owners', which an earlier proposal or the payload itself carries.
    Approvals,
}

impl Need {
    /// The list of the owners' acts. No arm has a wildcard, so a new payload does not compile until it is listed.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn of(payload: &Payload, sender: &Sender) -> Self {
        match payload {
            Payload::Post
            | Payload::Posts(_)
            | Payload::Announce(_)
            | Payload::Maps(..)
            | Payload::Writes(_) => Self::Sender,
            Payload::User(_) | Payload::Mode { .. } | Payload::List { .. } | Payload::App(_) => {
                Self::Owners
            }
            Payload::Writers(_) => Self::OwnersOrProducers,
            Payload::Consensus(_) | Payload::Govern(_) => Self::Approvals,
            Payload::Committee(item) => match item.action() {
                CommitteeAction::Remove if leaves(item, sender) => Self::Sender,
                CommitteeAction::Add
                | CommitteeAction::Remove
                | CommitteeAction::Settings
                | CommitteeAction::Cancel => Self::Roster,
                CommitteeAction::Rotate | CommitteeAction::Key => Self::Sender,
            },
            Payload::Parallel(item) => match **item {
                Item::Create { .. } | Item::Member(..) | Item::Issue(_) => Self::Owners,
                Item::Write(_)
                | Item::Commit(..)
                | Item::Propose(..)
                | Item::Vote(..)
                | Item::Cancel(..)
                | Item::Pay(..)
                | Item::Deposit(..)
                | Item::Withdraw(..) => Self::Sender,
            },
        }
    }
}

fn leaves(item: &CommitteeItem, sender: &Sender) -> bool {
    item.member.parse().is_ok_and(|member| sender.is(&member))
}

/// GAT-1: the owners in `state`, which is that at the parent or a later one of the same block.
#[must_use]
pub fn owners(ground: &RuleContext<'_>, state: &dyn Maps) -> Owners {
    governance::owners_or(state, &ground.descriptor.owner)
}

/// The founder of a group, while it is an owner. It then reads a private group without being a user.
#[must_use]
pub fn owning_founder(founder: &MemberPublicKey, state: &dyn Maps) -> Option<MemberPublicKey> {
    governance::owners_or(state, founder).contains(founder).then_some(*founder)
}

/// GAT-2.
///
/// # Errors
/// [`Refusal::NotOwner`] while the founder is the only owner, which all producers know. [`Refusal::Govern`] in a group
/// that can have changed its owners since the trx was proposed.
pub fn admit_owner(
    ground: &RuleContext<'_>,
    state: &dyn Maps,
    sender: &Sender,
) -> Result<(), Refusal> {
    let owners = owners(ground, state);
    if owners.acts_alone(sender) {
        Ok(())
    } else if state.get(maps::GROUP, maps::OWNERS).is_none() {
        Err(Refusal::NotOwner)
    } else if owners.keys().iter().any(|key| sender.is(key)) {
        Err(Reason::NeedsProposal.into())
    } else {
        Err(Reason::NotAnOwner.into())
    }
}

/// The role with which a sender acts. That of an application whose sponsor only reads is a reader's.
fn role(state: &dyn Maps, sender: &Sender) -> Result<Option<Role>, Reason> {
    // An address costs a hash of the key, and most groups have no members.
    if !state.has_rows(maps::MEMBERS) {
        return Ok(None);
    }
    let mut address = governance::address_of(sender);
    if mutated(Mutant::GovernReplacedKeyActs) {
        address = governance::present_address(state, &address);
    }
    match governance::standing(state, &address) {
        None if !governance::is_closed(state) => Ok(None),
        None | Some(Standing { removed: Some(_), .. }) => Err(Reason::NotAMember),
        Some(Standing { role, sponsor, .. }) => {
            let sponsor = sponsor.and_then(|sponsor| governance::present_standing(state, &sponsor));
            Ok(Some(sponsor.filter(|it| !it.role.sponsors()).map_or(role, |_| Role::Reader)))
        }
    }
}

/// GAT-4: whether a sender's membership allows it this type of trx.
pub fn may_send(state: &dyn Maps, sender: &Sender, kind: TrxType) -> Result<(), Reason> {
    let is_content = matches!(kind, TrxType::Post | TrxType::MapWrite | TrxType::Parallel);
    let allows = match role(state, sender)? {
        None | Some(Role::Partner | Role::Writer) => true,
        Some(Role::Reader) => matches!(kind, TrxType::Govern | TrxType::Consensus),
        Some(Role::Application) => is_content,
    };
    if allows { Ok(()) } else { Err(Reason::WrongRole) }
}

/// GAT-2 and GAT-4 at the parent, as far as the type of a trx tells. A MAP_WRITE trx may turn out to be a barrier.
#[deny(clippy::wildcard_enum_match_arm)]
pub(super) fn admit_kind(
    ground: &RuleContext<'_>,
    sender: &Sender,
    kind: TrxType,
) -> Result<(), Refusal> {
    let state = ground.state;
    match kind {
        TrxType::MapWrite => return Ok(role(state, sender).map(drop)?),
        TrxType::Consensus if state.get(maps::GROUP, maps::OWNERS).is_some() => {}
        TrxType::Consensus | TrxType::User | TrxType::ChainConfig | TrxType::AppConfig => {
            admit_owner(ground, state, sender)?;
        }
        TrxType::Post
        | TrxType::Announce
        | TrxType::ReqBlock
        | TrxType::ReqBlockResp
        | TrxType::Committee
        | TrxType::Parallel
        | TrxType::Writers
        | TrxType::Govern => {}
    }
    Ok(may_send(state, sender, kind)?)
}

/// GAT-2 to GAT-4 in `state`, from block format 5 on.
pub(super) fn admit(
    ground: &RuleContext<'_>,
    state: &dyn Maps,
    sender: &Sender,
    payload: &Payload,
) -> Result<(), Refusal> {
    let is_barrier = matches!(payload, Payload::Maps(batch, _) if matches!(&batch.entries[..],
        [write] if write.map == MARKERS && write.op() == MapWriteOp::Delete));
    if is_barrier {
        return Ok(role(state, sender).map(drop)?);
    }
    may_send(state, sender, payload.kind())?;
    let is_shared = || owners(ground, state).needed() > 1;
    match Need::of(payload, sender) {
        Need::Owners => admit_owner(ground, state, sender),
        Need::OwnersOrProducers if is_shared() => admit_owner(ground, state, sender),
        Need::Roster if governance::is_closed(state) && is_shared() => {
            admit_owner(ground, state, sender)
        }
        Need::Sender | Need::OwnersOrProducers | Need::Roster | Need::Approvals => Ok(()),
    }
}
