//! Makes a proposal from acts and the state that its proposer sees.

use std::collections::BTreeSet;

use prost::Message as _;
use quorate_crypto::member::MemberPublicKey;

use super::{Act, Listed, OwnerItem, Owners, Proposal, maps};
use crate::chain::trx::Sender;
use crate::encoding::codec::{Canonical, CodecError};
use crate::encoding::ids::GroupId;
use crate::encoding::proto::{
    ChainConfigItem, ChainConfigType, ChainSendTrxRuleListItem, SetTrxAuthModeItem,
};
use crate::state::Maps;

/// What a proposer chooses.
#[derive(Clone, PartialEq, Debug)]
pub struct Draft {
    /// The group.
    pub group: GroupId,
    /// Random bytes.
    pub nonce: [u8; 16],
    /// The owner that will sign it.
    pub proposer: MemberPublicKey,
    /// Nanoseconds since the Unix epoch; usually [`DEFAULT_LIFETIME_NS`](super::DEFAULT_LIFETIME_NS) from now.
    pub expiry: i64,
    /// What it does.
    pub acts: Vec<Act>,
    /// A comment.
    pub memo: String,
}

impl Draft {
    /// The proposal for a state with these owners. It lists the entries that its acts overwrite, so that it does not
    /// undo a later decision. Only the owners change these, so no single member can fail it.
    ///
    /// # Errors
    /// If the proposal breaks a limit.
    pub fn into_proposal(self, state: &dyn Maps, owners: Owners) -> Result<Proposal, CodecError> {
        let Self { group, nonce, proposer, expiry, acts, memo } = self;
        let entries: BTreeSet<_> = acts.iter().filter_map(overwritten).collect();
        let listed = entries.iter().map(|(map, key)| Listed::of(state, map, key)).collect();
        let proposal = Proposal { group, nonce, proposer, expiry, owners, listed, acts, memo };
        Proposal::from_bytes(&proposal.to_bytes())
    }
}

fn overwritten(act: &Act) -> Option<(&'static str, Vec<u8>)> {
    match act {
        Act::Item(item) => match &**item {
            OwnerItem::User(item) => {
                let user: MemberPublicKey = item.user_pubkey.parse().ok()?;
                Some((maps::USERS, user.as_bytes().to_vec()))
            }
            OwnerItem::ChainConfig(item) => permission(item),
            OwnerItem::AppConfig(item) => Some((maps::APP, item.name.clone().into_bytes())),
            OwnerItem::Writers(item) => {
                Some((maps::WRITERS, maps::rule_key(&item.map, item.prefix.as_bytes())))
            }
            // Single members change the roster and the records of chains, by their keys and commits.
            OwnerItem::Committee(_) | OwnerItem::Parallel(_) => None,
        },
        Act::Admit(member) => Some((maps::MEMBERS, member.key.address().to_vec())),
        Act::Replace { member, .. } => Some((maps::MEMBERS, member.to_vec())),
        Act::Quota { account, .. } => {
            Some((maps::QUOTAS, account.map(Vec::from).unwrap_or_default()))
        }
        Act::Rule { coverage, .. } => Some((maps::RULES, coverage.row())),
        // These name the owners, a nonce, a generation or what can happen only once.
        Act::Change(_)
        | Act::Owners(_)
        | Act::Threshold(_)
        | Act::Uninvite { .. }
        | Act::BoundInvitations(_)
        | Act::Index { .. }
        | Act::OrderedIndex(_)
        | Act::RemoveOrderedIndex { .. }
        | Act::DetachedQuota { .. }
        | Act::Invite { .. }
        | Act::Remove(_)
        | Act::NewKey { .. }
        | Act::Close
        | Act::Upgrade(_)
        | Act::Nodes { .. } => None,
    }
}

fn permission(item: &ChainConfigItem) -> Option<(&'static str, Vec<u8>)> {
    let list = match ChainConfigType::try_from(item.r#type).ok()? {
        ChainConfigType::SetTrxAuthMode => {
            let mode = SetTrxAuthModeItem::decode(&*item.data).ok()?;
            return Some((maps::MODES, mode.r#type.to_be_bytes().to_vec()));
        }
        ChainConfigType::UpdAlwList => maps::ALLOW,
        ChainConfigType::UpdDnyList => maps::DENY,
    };
    let rule = ChainSendTrxRuleListItem::decode(&*item.data).ok()?;
    Some((list, maps::list_key(&Sender::parse(&rule.pubkey)?)))
}
