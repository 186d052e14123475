//! `quorate kv rules`.

use clap::{Args, Subcommand};

use super::{GroupFlag, OwnerFlags};

/// The keys that a rule judges.
#[derive(Args, Clone, Debug)]
pub struct CoveredArgs {
    /// The map, or `*` for all of the group's own maps. In a parallel chain: `TITLE/MAP` or `TITLE/*`.
    pub map: String,
    /// Only the keys that begin with this text. All rules that cover a key must hold.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub prefix: String,
    /// The group.
    #[command(flatten)]
    pub target: GroupFlag,
}

/// What a rule demands.
#[derive(Args, Clone, Debug)]
#[group(required = true, multiple = false)]
pub struct DraftArgs {
    /// An expression in CEL, such as `new != null && new >= 0`.
    pub expression: Option<String>,
    /// A write must make a new key: `old == null && new != null`.
    #[arg(long)]
    pub append_only: bool,
    /// The same, but a write may repeat the value that the key has: `new != null && (old == null || new == old)`.
    #[arg(long)]
    pub write_once: bool,
}

impl DraftArgs {
    /// The expression.
    #[must_use]
    pub fn source(&self) -> &str {
        match &self.expression {
            Some(expression) => expression,
            None if self.append_only => "old == null && new != null",
            None => "new != null && (old == null || new == old)",
        }
    }
}

/// `quorate kv rules eval`.
#[derive(Args, Clone, Debug)]
pub struct EvalArgs {
    /// The expression. Put `--` before one that begins with a minus.
    pub expression: String,
    /// The value before the write. Default: none.
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub old: Option<String>,
    /// The value after the write. Default: none.
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub new: Option<String>,
    /// The key.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub key: String,
    /// The sender's name; that of an application is SPONSOR/NAME.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    pub sender: String,
}

/// `quorate kv rules test`.
#[derive(Args, Clone, Debug)]
pub struct RuleTestArgs {
    /// Map. That of a parallel chain is `TITLE/MAP`.
    pub map: String,
    /// Key.
    pub key: String,
    /// The new value.
    #[arg(required_unless_present_any = ["delete", "add"], allow_negative_numbers = true)]
    pub value: Option<String>,
    /// Try to delete the key.
    #[arg(long, conflicts_with = "value")]
    pub delete: bool,
    /// Try to add this to the number that the key has now.
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, conflicts_with_all = ["value", "delete"])]
    pub add: Option<i64>,
    /// A draft for the map. It takes the place of the rule with the same prefix.
    #[arg(long, value_name = "EXPRESSION")]
    pub rule: Option<String>,
    /// The prefix of the draft.
    #[arg(long, value_name = "TEXT", requires = "rule")]
    pub prefix: Option<String>,
    /// Name or key of the member that would write; in a cft group `local` or `token:NAME`. Default: this node's, or the caller.
    #[arg(long, value_name = "MEMBER")]
    pub sender: Option<String>,
    /// The group.
    #[command(flatten)]
    pub target: GroupFlag,
}

/// Rules need a cft group, or block format 5.
#[derive(Debug, Subcommand)]
pub enum RulesCommand {
    /// Show the rules.
    List {
        /// The group.
        #[command(flatten)]
        target: GroupFlag,
    },
    /// Set or replace the rule for a map or prefix, as an owner. Values that are stored already stay.
    Set {
        /// Which keys.
        #[command(flatten)]
        keys: CoveredArgs,
        /// The rule.
        #[command(flatten)]
        draft: DraftArgs,
        /// The proposal.
        #[command(flatten)]
        flags: OwnerFlags,
    },
    /// Remove a rule, as an owner.
    Remove {
        /// Which keys.
        #[command(flatten)]
        keys: CoveredArgs,
        /// The proposal.
        #[command(flatten)]
        flags: OwnerFlags,
    },
    /// Print the value of an expression. It needs no node.
    Eval(EvalArgs),
    /// Try a write against the rules, or a draft, in the node's state. Nothing is written.
    Test(RuleTestArgs),
    /// List the stored entries whose value a draft accepts neither for a new key nor in place of itself.
    Check {
        /// Which keys.
        #[command(flatten)]
        keys: CoveredArgs,
        /// The draft.
        #[command(flatten)]
        draft: DraftArgs,
    },
}
