//! This node's member as an owner of a `cft` group. It signs here, and the leader counts the votes.

use quorate_consensus::raft::NodeId;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::TrxType;
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::{
    self, Act, Coverage, Listed, Message, Proposal, ProposalFile, Record, Status, Verdict,
};
use quorate_ledger::service::ccf::maps::SINGLE;
use quorate_ledger::state::State;
use quorate_replica::blocks::api::{CommandError, Reply};
use quorate_replica::blocks::govern::{Intent, Manner, Request, Terms, Voice, owners_act};
use quorate_replica::cft::api::MemberChange;
use quorate_replica::cft::govern::{MEMBER_CHANGE, time};
use quorate_replica::executor::values;
use uuid::Uuid;

use crate::clock::now_ns;
use crate::groups::AskError;
use crate::groups::cft::{CftGroup, RequestedChange};

fn voice<'a>(group: &'a CftGroup, state: &'a State) -> Voice<'a> {
    let owners = governance::owners_or(state, &group.sole_owner());
    Voice { key: &group.keys().member, group: group.id(), state, owners }
}

fn invalid(why: impl ToString) -> AskError {
    CommandError::Invalid(why.to_string()).into()
}

pub(super) async fn request(group: &CftGroup, request: Request) -> Result<Reply, AskError> {
    let state = group.latest_governance().await?;
    let voice = voice(group, &state);
    let message = match request {
        Request::Act(Intent::Owners { keys, producers: false, threshold }, terms) => {
            let act = owners_act(&voice.owners, keys, threshold)?;
            return propose(group, &voice, vec![act], &terms).await;
        }
        Request::Act(Intent::Item { kind, payload }, terms) => {
            let act = Act::of_trx(kind, &payload).map_err(invalid)?;
            return propose(group, &voice, vec![act], &terms).await;
        }
        Request::Act(intent @ (Intent::Rule { .. } | Intent::Together(_)), terms) => {
            let all = if let Intent::Together(all) = intent { all } else { vec![intent] };
            let acts = all.into_iter().map(rule_act).collect::<Result<_, _>>()?;
            return propose(group, &voice, acts, &terms).await;
        }
        Request::Act(Intent::Owners { .. }, _) => {
            return Err(invalid("a cft group has no producers: specify the owners by their keys"));
        }
        Request::Act(..) | Request::ApproveKey(..) => {
            return Err(invalid("a cft group has nodes and owners, but no members"));
        }
        Request::Vote(id, verdict) => {
            voice.vote((&id, governance::proposal(&state, &id)), verdict)?
        }
        Request::Send(message) => message,
    };
    Ok(Reply::Accepted { trx_id: send(group, &voice, &message).await? })
}

fn rule_act(intent: Intent) -> Result<Act, AskError> {
    let Intent::Rule { map, prefix, expression } = intent else {
        return Err(invalid(
            "a cft group has no lists of writers: use a rule that compares `sender`",
        ));
    };
    let coverage = Coverage { map, prefix };
    // A longer name has no encoding.
    values::check(&coverage, false).map_err(invalid)?;
    Ok(Act::Rule { coverage, expression })
}

/// Proposes or drafts a change of the nodes. Without any node it proposes to give up the change that is under way.
pub async fn propose_nodes(
    group: &CftGroup,
    (add, remove): (&[NodeId], &[NodeId]),
    terms: &Terms,
) -> Result<Reply, AskError> {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| Digest(node.0)).collect::<Vec<_>>();
    let (trust, retire) = (ids(add), ids(remove));
    let (state, change) = (group.latest_governance().await?, MemberChange::of_act(&trust, &retire));
    // The leader checks a proposal, but never sees a draft.
    if let Some(error) = group.read(move |ledger| ledger.plan(&change)).await?.refused {
        return Err(error.into());
    }
    propose(group, &voice(group, &state), vec![Act::Nodes { trust, retire }], terms).await
}

/// Proposes or drafts an upgrade to this revision.
pub async fn propose_upgrade(
    group: &CftGroup,
    revision: Revision,
    terms: &Terms,
) -> Result<Reply, AskError> {
    let state = group.latest_governance().await?;
    propose(group, &voice(group, &state), vec![Act::Upgrade(revision)], terms).await
}

async fn propose(
    group: &CftGroup,
    voice: &Voice<'_>,
    acts: Vec<Act>,
    terms: &Terms,
) -> Result<Reply, AskError> {
    let gives_up = acts == [Act::Nodes { trust: Vec::new(), retire: Vec::new() }];
    let mut proposal =
        voice.draft(acts, terms, (Uuid::new_v4().into_bytes(), time(voice.state, now_ns())))?;
    proposal.listed.extend(gives_up.then(|| Listed::of(voice.state, MEMBER_CHANGE, &SINGLE)));
    if terms.manner == Manner::Draft {
        return Ok(Reply::Drafted(Box::new(ProposalFile::new(proposal, &[], voice.state))));
    }
    let (id, expiry) = (proposal.digest(), proposal.expiry);
    let trx_id = send(group, voice, &Message::propose(voice.key, proposal)).await?;
    Ok(Reply::Proposed { trx_id, proposal: id, expiry })
}

/// Returns when the message is committed, and this node shows it.
async fn send(group: &CftGroup, voice: &Voice<'_>, message: &Message) -> Result<TrxId, AskError> {
    // The leader's refusal is only a text, so this node finds the reason first.
    if let Message::Propose { proposal, votes } = message {
        let offered = (&proposal.digest(), Some(&**proposal));
        Record::after(voice.state, &voice.owners, time(voice.state, now_ns()), offered, votes)
            .map_err(|reason| CommandError::Refused(reason, reason.to_string()))?;
    }
    let proposal = match message {
        Message::Propose { proposal, .. } => Some(Proposal::clone(proposal)),
        Message::Vote { proposal, vote }
            if matches!(vote.verdict, Verdict::Approve | Verdict::Accept) =>
        {
            governance::proposal(voice.state, proposal).map(|record| record.proposal)
        }
        _ => None,
    };
    if let Some([Act::Upgrade(revision)]) = proposal.as_ref().map(|proposal| &proposal.acts[..]) {
        group.check_upgrade(*revision)?;
    }
    let id = TrxId(Uuid::new_v4());
    let tx = group.order_signed(TrxType::Govern, id, message.to_bytes()).await?;
    let state = group.governance_after(tx).await?;
    let record = message.proposal_id().and_then(|id| governance::proposal(&state, &id));
    if let Some(Record { status: Status::Done, proposal, .. }) = record
        && let [Act::Nodes { trust, retire }] = &proposal.acts[..]
        && !(trust.is_empty() && retire.is_empty())
    {
        let ids = |nodes: &[Digest]| nodes.iter().map(|node| NodeId(node.0)).collect();
        group.note_change(RequestedChange {
            tx,
            add: ids(trust),
            remove: ids(retire),
            aborted: false,
        });
    }
    Ok(id)
}
