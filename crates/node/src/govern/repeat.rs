//! The command that proposes again what a failed proposal has wanted, as far as that is still to do.

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::consensus_change::Contract;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::encoding::proto::ChangeConsensusReq;
use quorate_ledger::governance::{self, Act, Name, Owners, Proposal, inviting};
use quorate_ledger::state::ordered::{Definition, OrderedIndex};

use super::Governance;

/// A name as one word of a shell.
fn word(name: &str) -> String {
    format!("'{}'", name.replace('\'', r"'\''"))
}

impl Governance {
    fn member_word(&self, key: &MemberPublicKey) -> String {
        governance::name_of(&self.state, &key.address())
            .map_or_else(|| key.to_string(), |it| word(&it))
    }

    fn flags<'a>(&self, flag: &str, keys: impl IntoIterator<Item = &'a MemberPublicKey>) -> String {
        keys.into_iter().map(|key| format!(" --{flag} {}", self.member_word(key))).collect()
    }

    /// The word for a member that is not removed.
    fn present(&self, address: &Address) -> Option<String> {
        let name = governance::name_of(&self.state, address)?;
        (!governance::is_removed(&self.state, address)).then(|| word(&name))
    }

    /// `None` if nothing is left to do, or if the acts are not those of one of these commands.
    pub(super) fn repeat(&self, proposal: &Proposal) -> Option<String> {
        let (group, acts) = (self.group, &proposal.acts[..]);
        let command = match acts {
            [Act::Remove(_), ..] => {
                let left = Vec::from_iter(acts.iter().filter_map(|act| match act {
                    Act::Remove(address) => self.present(address),
                    _ => None,
                }));
                (!left.is_empty()).then(|| format!("group remove {group} {}", left.join(" ")))?
            }
            [Act::Replace { member, .. }, ..] => {
                format!("group replace {group} {}", self.present(member)?)
            }
            [Act::Admit(member), ..] if !acts.contains(&Act::Close) => {
                let address = member.key.address();
                governance::standing(&self.state, &address).filter(|it| it.role != member.role)?;
                format!("group role {group} {} {}", self.present(&address)?, member.role)
            }
            [Act::Uninvite { name, .. }] => self.repeat_uninvite(name)?,
            [Act::Invite { invitation, .. }] if invitation.is_void() => {
                self.repeat_uninvite(&invitation.name)?
            }
            [Act::Owners(next)] | [Act::Owners(next), Act::Threshold(_)] => {
                self.repeat_owners(proposal, next)?
            }
            [Act::Threshold(_)] => self.repeat_owners(proposal, &proposal.owners)?,
            [Act::BoundInvitations(required)] => {
                let setting = if *required { "required" } else { "optional" };
                format!("group owners set {group} --bound-invitations {setting}")
            }
            [Act::Index { indexed, adds }] => {
                let field = indexed.field.name().map_or("--prefix".to_owned(), word);
                let (verb, is_due) = (
                    if *adds { "add" } else { "remove" },
                    indexed.find(&self.state).is_some() != *adds,
                );
                is_due.then(|| {
                    format!("kv index {verb} {} {field} --group {group}", word(&indexed.map))
                })?
            }
            [Act::OrderedIndex(Definition { map, name, equal, sort, kind })] => {
                let filter = equal.iter().map(|field| format!(" --where {}", word(field.as_str())));
                let filter = String::from_iter(filter);
                OrderedIndex::find(&self.state, map, name).is_none().then(|| {
                    format!(
                        "kv index add {} {} --name {} --type {kind}{filter} --group {group}",
                        word(map),
                        word(sort.as_str()),
                        word(name)
                    )
                })?
            }
            [Act::RemoveOrderedIndex { map, name }] => {
                OrderedIndex::find(&self.state, map, name)?;
                format!("kv index remove {} --name {} --group {group}", word(map), word(name))
            }
            [Act::Upgrade(next)] => (*next > governance::revision(&self.state))
                .then(|| format!("group upgrade {group}"))?,
            [Act::Change(request)] => self.repeat_change(request)?,
            [act @ (Act::Quota { account, bytes } | Act::DetachedQuota { account, bytes })] => {
                let size = bytes.map_or_else(|| "none".to_owned(), |bytes| format!("{bytes}B"));
                let size = size + if matches!(act, Act::Quota { .. }) { "" } else { " --detached" };
                match account {
                    Some(it) => {
                        format!("group quota {group} {size} --member {}", self.present(it)?)
                    }
                    None => format!("group quota {group} {size}"),
                }
            }
            _ => {
                let (_, invitation) = proposal.invitations().next_back()?;
                let (name, role) = (invitation.name.as_str(), invitation.role);
                let key =
                    invitation.bound_to.map(|key| format!(" --key {key}")).unwrap_or_default();
                governance::member_by_name(&self.state, name).is_none().then(|| {
                    format!("group invite {group} --name {} --role {role}{key}", word(name))
                })?
            }
        };
        Some(format!("quorate {command}"))
    }

    /// The command that ends the term of producers that a proposal has barred in vain.
    pub(super) fn repeat_exit(&self, proposal: &Proposal) -> Option<String> {
        let flags =
            Some(self.flags("remove", &self.lingering(proposal))).filter(|it| !it.is_empty());
        flags.map(|flags| format!("quorate consensus change {}{flags}", self.group))
    }

    fn repeat_uninvite(&self, name: &Name) -> Option<String> {
        let is_open = inviting::usable(&self.state).any(|(_, open)| open.name == *name);
        is_open.then(|| format!("group uninvite {} {}", self.group, word(name.as_str())))
    }

    /// It names the difference, because the whole list would undo what has happened since.
    fn repeat_owners(&self, proposal: &Proposal, next: &Owners) -> Option<String> {
        let (before, now) = (&proposal.owners, &self.owners);
        let added = next.keys().iter().filter(|key| {
            !before.contains(key)
                && !now.contains(key)
                && !governance::is_removed(&self.state, &key.address())
        });
        let removed = before.keys().iter().filter(|key| !next.contains(key) && now.contains(key));
        let mut flags = self.flags("add", added) + &self.flags("remove", removed);
        let named = match proposal.acts[..] {
            [Act::Threshold(chosen)] => Some(chosen),
            [_, Act::Threshold(chosen)] if chosen > next.threshold() => None,
            _ => Some(next.threshold()).filter(|it| *it != before.threshold() || *it == 1),
        };
        match named {
            Some(0) => flags += " --threshold majority",
            Some(number) => flags += &format!(" --threshold {number}"),
            None => {}
        }
        (!flags.is_empty()).then(|| format!("group owners set {}{flags}", self.group))
    }

    fn repeat_change(&self, request: &ChangeConsensusReq) -> Option<String> {
        let (group, view, contract) =
            (self.group, &self.trial.as_ref()?.view, Contract::of(request));
        if contract.revision.is_some_and(|it| it > governance::revision(&self.state)) {
            return Some(format!("group upgrade {group}"));
        }
        let listed = request.producer_pubkey_list.iter().filter_map(|key| key.parse().ok());
        let listed = Vec::from_iter(listed.filter(|key| governance::may_order(&self.state, key)));
        let protocol = contract.protocol.map(|it| format!(" --protocol {}", it.name()));
        let (producers, tick) = (self.flags("producer", &listed), request.trx_epoch_tick_len_in_ms);
        let keeps_all = listed == self.producers
            && tick == view.interval_ms
            && contract.protocol.is_none_or(|it| it == view.protocol);
        Some(if keeps_all {
            format!("consensus renew {group}")
        } else {
            let protocol = protocol.unwrap_or_default();
            format!("consensus change {group}{producers} --epoch-tick {tick}{protocol}")
        })
    }
}
