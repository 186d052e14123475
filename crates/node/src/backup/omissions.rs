//! Describes what a backup leaves out.

use quorate_client::answers::operations::BackupOmission;
use quorate_ledger::encoding::ids::GroupId;

/// Something that a backup does not contain, and why.
#[derive(Clone, Debug)]
pub enum Omitted {
    /// The caller has not asked for the ledger.
    Ledger { is_archived: bool },
    /// The node no longer has the first blocks, and a ledger cannot be restored without them. `is_required` if the caller
    /// has asked a producer for it.
    PrunedLedger { is_archived: bool, is_required: bool },
    /// A backup never contains the ledger of a `cft` group of several nodes.
    ReplicatedLedger,
    /// The caller has asked for the ledger, and the node cannot read all of it.
    UnreadableLedger(String),
    /// The ledger ends at `head`, or is absent. The node has had it up to block `seen`, and no peer offers the rest.
    LostBlocks { head: Option<u64>, seen: u64 },
    /// The ledger ends at `head`, or is absent, because the node has not fetched the rest yet.
    UnfetchedBlocks { head: Option<u64> },
    /// The backup contains the node's ledger, which may not be the history that the group continues.
    OtherHistory,
    /// The caller has not asked for this many detached values.
    Detached(u64),
    /// The caller has asked for them, and the node cannot open their store.
    UnreadableDetached(String),
    /// The state that lists the detached values cannot be read, so nothing shows whether one is missing.
    UncheckedDetached(String),
    /// The ledger that lists the detached values is incomplete, so nothing shows whether one is missing. `has_lost_blocks`
    /// if the node may have lost values too. No peer can resend those that only this member reads.
    UnlistedDetached { has_lost_blocks: bool },
}

fn extent(head: Option<u64>) -> String {
    match head {
        Some(head) => format!("its ledger in this backup ends at block {head}"),
        None => "its ledger is not in this backup".to_owned(),
    }
}

impl Omitted {
    /// Whether an earlier backup may have what the caller has asked for, so that a rotation must keep that backup.
    pub const fn is_fatal(&self) -> bool {
        matches!(
            self,
            Self::PrunedLedger { is_required: true, .. }
                | Self::UnreadableLedger(_)
                | Self::LostBlocks { .. }
                | Self::UnlistedDetached { has_lost_blocks: true }
                | Self::UnreadableDetached(_)
        )
    }

    const fn code(&self) -> &'static str {
        match self {
            Self::Ledger { .. } => "ledger_not_requested",
            Self::PrunedLedger { .. } => "ledger_pruned",
            Self::ReplicatedLedger => "ledger_replicated",
            Self::UnreadableLedger(_) => "ledger_unreadable",
            Self::LostBlocks { .. } | Self::UnfetchedBlocks { .. } => "ledger_incomplete",
            Self::OtherHistory => "other_history",
            Self::Detached(_) => "detached_not_requested",
            Self::UnreadableDetached(_) => "detached_unreadable",
            Self::UncheckedDetached(_) | Self::UnlistedDetached { .. } => "detached_unchecked",
        }
    }

    /// A clause about the group.
    pub fn why(&self) -> String {
        const IN_ARCHIVE: &str = "the node's archive contains it";
        match self {
            Self::Ledger { is_archived } => {
                let advice = if *is_archived { IN_ARCHIVE } else { "add `--ledgers all` to include it" };
                format!("its ledger is not in this backup; {advice}")
            }
            Self::PrunedLedger { is_archived, is_required } => {
                let advice = match is_archived {
                    true => IN_ARCHIVE,
                    false => "back it up on a node that has all blocks",
                };
                let flag = if *is_required { ". To back up this node without ledgers, pass `--ledgers none`" } else { "" };
                format!("its ledger cannot be saved, because this node has removed the first blocks; {advice}{flag}")
            }
            Self::ReplicatedLedger => {
                "its ledger is not in this backup, because a cft group of several nodes is restored from its other nodes"
                    .to_owned()
            }
            Self::UnreadableLedger(why) => format!("its ledger cannot be saved: {why}"),
            Self::LostBlocks { head, seen } => format!(
                "{}, although it must reach block {seen}; take another backup when the running \
                 node has fetched the missing blocks",
                extent(*head)
            ),
            Self::UnfetchedBlocks { head } => {
                format!("{}, because this node has not caught up with the group yet", extent(*head))
            }
            Self::OtherHistory => {
                "this node knows of a conflicting history, so the ledger in this backup may contain dropped blocks; \
                 `quorate group status` shows what to do"
                    .to_owned()
            }
            Self::UnlistedDetached { .. } => {
                "detached values may be missing, because this node does not have the whole ledger, which lists them"
                    .to_owned()
            }
            Self::Detached(1) => {
                "1 detached value is not in this backup; add `--detached` to include it".to_owned()
            }
            Self::Detached(count) => {
                format!("{count} detached values are not in this backup; add `--detached` to include them")
            }
            Self::UnreadableDetached(why) => format!("its detached values cannot be saved: {why}"),
            Self::UncheckedDetached(why) => {
                format!("it is not known whether detached values are missing, because the group's state cannot be \
                    read: {why}")
            }
        }
    }

    pub fn of(&self, group: GroupId) -> BackupOmission {
        BackupOmission {
            group_id: group.to_string(),
            code: self.code().to_owned(),
            message: format!("group {group}: {}", self.why()),
            fatal: self.is_fatal(),
        }
    }
}
