//! A consortium as this node has it after its last block.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::group::Encryption;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{self, Entry};
use quorate_ledger::governance::{self, sponsors};
use quorate_ledger::state::State;

use crate::detached::{DetachedError, Result};
use crate::groups::Hosted;
use crate::groups::blocks::{Group, Permissions};
use crate::kv::Caller;

/// The system's maps of a group that has detached values, and this node's place in it.
#[derive(Clone)]
pub struct Context {
    pub known: Arc<Permissions>,
    /// That of this node's member.
    pub account: Address,
}

/// The handle of a group that makes blocks.
pub fn with_blocks(group: &Hosted) -> Result<&Arc<Group>> {
    match group {
        Hosted::Group(group) => Ok(group),
        Hosted::Cft(_) => Err(DetachedError::NoConsortium("a cft group")),
    }
}

impl Context {
    /// The present one.
    pub fn of(group: &Group) -> Result<Self> {
        if group.descriptor().encryption == Encryption::Private {
            return Err(DetachedError::NoConsortium("a private group"));
        }
        let known = group.permissions().ok_or(DetachedError::NotReady)?;
        if !known.is_closed() {
            return Err(DetachedError::NoConsortium("an open group"));
        }
        if !detached::applies(known.state()) {
            return Err(DetachedError::OldRevision);
        }
        let account =
            detached::account_of_node(known.state(), &group.keys().member.public().address());
        Ok(Self { account: account.ok_or(DetachedError::NoMember)?, known })
    }

    pub fn state(&self) -> &State {
        self.known.state()
    }

    pub fn name(&self, address: &Address) -> String {
        governance::name_of(self.state(), address).unwrap_or_default()
    }

    /// The account for which a caller acts: that of its token's member, or else this node's.
    pub fn account_of(&self, caller: &dyn Caller) -> Address {
        caller
            .member()
            .map_or(self.account, |key| governance::account(self.state(), &key.address()))
    }

    /// This node signs as its own member, who must not answer for another one's values.
    pub fn require_own(&self, caller: &dyn Caller) -> Result<()> {
        if self.account_of(caller) == self.account {
            Ok(())
        } else {
            Err(DetachedError::OtherMember)
        }
    }

    /// Checks that the quota of this node's member has room for so many more bytes.
    pub fn check_quota(&self, size: u64) -> Result<()> {
        let (usage, quota) = (
            detached::usage(self.state(), &self.account),
            detached::quota(self.state(), &self.account),
        );
        if size > 0 && usage + size > quota {
            Err(DetachedError::Quota { usage, quota })
        } else {
            Ok(())
        }
    }

    /// The present keys of the other members, by their accounts.
    pub fn others(&self) -> BTreeMap<Address, MemberPublicKey> {
        let firms = sponsors::firms(self.state()).filter(|firm| firm.removed.is_none());
        let accounts =
            firms.map(|it| (governance::first_address(self.state(), &it.key.address()), it.key));
        accounts.filter(|(account, _)| *account != self.account).collect()
    }

    /// Whether the node with this key may get the bytes of an entry.
    pub fn may_get(&self, key: &Address, entry: &Entry) -> bool {
        detached::account_of_node(self.state(), key).is_some_and(|account| entry.is_for(&account))
            && !entry.is_erased(self.state())
    }
}
