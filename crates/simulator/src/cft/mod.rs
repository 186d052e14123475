//! The properties of `cft` groups and their checkers, which observe the members' durable writes,
//! their messages, and their answers to clients.
//!
//! | module | job | checks at |
//! |---|---|---|
//! | [`watched`] | reports what the real log has made durable | |
//! | [`made`] | decodes entries and checks that their ids are unique | every new entry |
//! | [`shadow`] | models one member's durable state | every turn |
//! | [`checker`] | checks leaders, votes and logs across members | every turn, every packet |
//! | [`keys`] | provides real keys or keyed hashes | |
//! | [`kv`] | models the maps at every committed seqno | |
//! | [`history`] | checks the answers to clients | every answer, the end |
//!
//! A member's index is that of its machine. A member that loses its disk returns as a new node on
//! another machine.
pub mod checker;
pub mod history;
pub mod keys;
pub mod kv;
pub mod made;
pub mod shadow;
pub mod watched;

pub use checker::Checker;

use crate::properties::Property;

/// The properties specific to `cft` groups. [`crate::properties`] has the others.
pub const PROPERTIES: &[Property] = &[
    Property {
        name: "one_leader",
        source: "CCF's specification: MoreThanOneLeaderInv",
        text: "no view has two leaders, also not one before and one after a recovery",
        checker: "Checker::stands, Checker::says",
    },
    Property {
        name: "one_vote",
        source: "docs/spec/cft.md",
        text: "no node votes for two candidates in one view, also after a restart",
        checker: "Checker::durable, Checker::says",
    },
    Property {
        name: "log_matching",
        source: "CCF's specification: LogMatchingInv",
        text: "entries of one view and place are the same, and follow the same",
        checker: "EntryRegistry::meet",
    },
    Property {
        name: "election_safety",
        source: "CCF's specification: ElectionSafetyInv",
        text: "no log has an entry of a view that its leader never had",
        checker: "Checker::durable",
    },
    Property {
        name: "leader_completeness",
        source: "CCF's specification: LeaderCompletenessInv",
        text: "a leader has everything that was committed in earlier views",
        checker: "Checker::stands",
    },
    Property {
        name: "commit_safety",
        source: "CCF's specification: QuorumLogInv, CommittedLogAppendOnlyProp",
        text: "what is committed is on the disks of a quorum of every configuration that counts, \
               and is never cut away",
        checker: "Checker::stands, Checker::durable",
    },
    Property {
        name: "signature_gate",
        source: "CCF's specification: SignatureInv",
        text: "everybody commits at signatures",
        checker: "Checker::stands",
    },
    Property {
        name: "monotonic_log",
        source: "CCF's specification: MonoTermInv, MonoLogInv",
        text: "the views of a log never decrease, and grow only after a signature",
        checker: "MemberModel::append",
    },
    Property {
        name: "monotonic_view",
        source: "CCF's specification: MonotonicTermProp",
        text: "no node goes back to an earlier view",
        checker: "Checker::durable",
    },
    Property {
        name: "configurations",
        source: "CCF's specification: LogConfigurationConsistentInv",
        text: "the active configurations are the last committed one of the log and all later ones",
        checker: "Checker::stands",
    },
    Property {
        name: "retirement",
        source: "CCF's specification: MembershipStateConsistentInv",
        text: "how far a node's retirement is follows from its log and what is committed",
        checker: "Checker::stands",
    },
    Property {
        name: "durable_before_said",
        source: "CCF's specification: MatchIndexBoundedByLogInv",
        text: "a vote, a view and an entry are on the disk before anybody hears of them",
        checker: "Checker::stands, Checker::says",
    },
    Property {
        name: "status",
        source: "docs/spec/cft.md",
        text: "Committed and Invalid are true, everywhere and for ever",
        checker: "History::says, History::examine",
    },
    Property {
        name: "truthful_answers",
        source: "docs/spec/cft.md",
        text: "a transaction that an answer names is the one asked for; what was refused is not \
               done; committed answers show what is committed",
        checker: "History::answer, History::examine",
    },
    Property {
        name: "truthful_packets",
        source: "design, Network: links are authenticated",
        text: "a node speaks in its own name, in its group, and can be read",
        checker: "CftWorld::hear",
    },
    Property {
        name: "keeps_going",
        source: "docs/spec/cft.md",
        text: "a node whose disk is whole never finds that it must not go on",
        checker: "CftWorld::notice",
    },
    Property {
        name: "recovery",
        source: "docs/spec/cft.md",
        text: "from one ledger alone the group begins again two views later, with everything \
               committed that the ledger has; receipts from before lead to the new service; nothing \
               is said to the nodes of before",
        checker: "CftWorld::survive_on_one, CftWorld::hear",
    },
    Property {
        name: "ledger_files",
        source: "docs/spec/cft.md",
        text: "committed chunk files of one name are the same on all nodes",
        checker: "CftWorld::compare_files",
    },
];

#[cfg(test)]
mod tests;
