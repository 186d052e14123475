//! The findings about a restore, and about what an operator has to renew in time: backups and tokens.

use std::fmt::Write as _;
use std::sync::Arc;

use quorate_client::answers::own::Finding;
use quorate_client::answers::own::Level::{Unready, Warning};
use quorate_ledger::chain::certificate::Takeover;
use quorate_ledger::chain::view::View;
use quorate_replica::blocks::seen::Offered;

use super::Facts;
use super::judge::{NEEDS_ATTENTION, finding};
use crate::backup::last::{Lack, LastBackup};
use crate::groups::Hosted;
use crate::tokens::{EndingTokens, Tokens};

/// How a producer that has lost its keys gets new ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Renewal {
    /// The other producers order a consensus change.
    #[default]
    Change,
    /// The same, but usually the producers elect a new committee before anybody proposes that.
    Election,
    /// The view orders nothing without that producer, so the owners take it over.
    Takeover,
}

impl Renewal {
    /// The way in a view of a group that may be closed.
    pub(super) fn of(view: &View, is_closed: bool) -> Self {
        if view.format.has_full_quorum() && Takeover::is_possible(view.producers.len()) {
            Self::Takeover
        } else if is_closed && view.protocol.elects_committees() && view.producers.len() > 1 {
            Self::Election
        } else {
            Self::Change
        }
    }

    /// What follows the advice to run `quorate consensus renew`.
    pub(super) const fn caveat(self) -> &'static str {
        match self {
            Self::Change => "",
            Self::Election => {
                ". That is only needed if the warning lasts: the producers usually elect a committee with new keys \
                 by themselves"
            }
            Self::Takeover => {
                ". The group cannot order that without this producer, so it is a takeover: every earlier anchor then \
                 fails, and applications and auditors need a new anchor. A backup from the present view avoids that"
            }
        }
    }
}

/// What the operator has to renew for a group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Due {
    /// What the node's last backup lacks.
    pub backup: Option<Lack>,
    /// Whether the node has an archive, which takes a backup, too.
    pub has_archive: bool,
    /// The tokens for the group or the whole node that expire soon.
    pub tokens: Option<EndingTokens>,
}

/// Knows the node's last backup and its tokens.
pub(crate) struct Upkeep {
    pub backup: Arc<LastBackup>,
    pub has_archive: bool,
    pub tokens: Arc<Tokens>,
}

impl Upkeep {
    fn lack(&self, group: &Hosted) -> Option<Lack> {
        let drawn = group.blocks().and_then(|group| group.view_with_drawn_keys());
        self.backup.lack(group.id(), &group.keys().member.public(), drawn)
    }

    pub(super) fn due(&self, group: &Hosted) -> Due {
        let (backup, tokens) = (self.lack(group), self.tokens.ending(Some(group.id())));
        Due { backup, has_archive: self.has_archive, tokens }
    }

    /// The same as gauges, in the text format of Prometheus.
    pub(super) fn gauges(&self, groups: &[Hosted]) -> String {
        let count = self.tokens.ending(None).map_or(0, |tokens| tokens.count);
        let mut text = format!(
            "# TYPE quorate_tokens_expiring gauge\nquorate_tokens_expiring {count}\n\
             # TYPE quorate_backup_outdated gauge\n"
        );
        for group in groups {
            let (id, value) = (group.id(), u8::from(self.lack(group).is_some()));
            writeln!(text, "quorate_backup_outdated{{group=\"{id}\"}} {value}")
                .expect("a text takes everything");
        }
        text
    }
}

/// The finding of a node whose ledger ends before the last block that it has seen.
pub(super) fn of_lost_blocks(facts: &Facts) -> Option<Finding> {
    let (regaining, group) = (facts.regaining?, &facts.group);
    let message = regaining.to_string();
    let connect = "connect this node to that of a member which has the ledger (`quorate peer add ADDRESS`), and it goes \
                   on by itself";
    Some(match regaining.offered {
        // The general finding says how far the node is.
        Offered::SamePast if facts.behind.is_some() => return None,
        Offered::SamePast => finding("behind", Unready, "is behind on this node", &message)
            .remedy("wait: the node fetches what it lacks"),
        Offered::Nothing => finding("lost_blocks", Unready, "has lost blocks on this node", &message)
            .remedy(format!(
                "{connect}. Only if no node and no archive has these blocks any more, give them up: \
                 `quorate restore --resume {group}`"
            )),
        Offered::OtherPast => {
            finding("other_history", Unready, "is offered another past on this node", &message)
                .remedy(format!(
                    "{connect}. Tell the other members, because a node runs from an old backup or has rewritten the \
                     ledger. To forget what this node has seen, run `quorate group leave {group} --clear`, and join \
                     with a new seed from a member that you trust"
                ))
        }
    })
}

/// The warnings about backups and tokens.
pub(super) fn warnings(due: &Due) -> impl Iterator<Item = Finding> {
    let backup = due.backup.map(|lack| {
        let message = match lack {
            Lack::Member => "this node's last backup lacks its member's keys of this group",
            Lack::View => {
                "this node's last backup lacks its keys of the present view, without which the group orders nothing"
            }
        };
        let remedy = if due.has_archive {
            "send the keys to the archive: `quorate archive`"
        } else {
            "make a new backup, and copy it to another machine: `quorate backup FILE`"
        };
        finding("backup_outdated", Warning, NEEDS_ATTENTION, message).remedy(remedy)
    });
    let tokens = due.tokens.as_ref().map(|tokens| {
        finding("token_expires", Warning, NEEDS_ATTENTION, &tokens.message())
            .remedy(tokens.remedy())
    });
    [backup, tokens].into_iter().flatten()
}
