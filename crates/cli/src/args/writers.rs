//! `quorate kv writers`.

use clap::{ArgGroup, Args, Subcommand};

/// The keys that a rule covers.
#[derive(Args, Clone, Debug)]
pub struct RuleArgs {
    /// The map, or `*` for all keys that no other rule covers.
    pub map: String,
    /// Only the keys that begin with this text. The rule with the longest prefix decides.
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// Id or name of the group.
    #[arg(long, value_name = "GROUP", env = "QUORATE_GROUP")]
    pub group: String,
    /// How long to wait for the block, in seconds.
    #[arg(long, default_value_t = 30)]
    pub timeout: u64,
}

/// The owner changes a rule alone. On a producer of a `bft` group the same command is a vote.
#[derive(Debug, Subcommand)]
pub enum WritersCommand {
    /// Show the rules, and the open votes about them.
    List {
        /// Id or name of the group.
        #[arg(long, value_name = "GROUP", env = "QUORATE_GROUP")]
        group: String,
    },
    /// Name all writers of a map or prefix. On a producer of a bft group this is a vote.
    #[command(group(ArgGroup::new("who").required(true)))]
    Set {
        /// Which keys.
        #[command(flatten)]
        rule: RuleArgs,
        /// The key of a member that may write (repeat for several).
        #[arg(long, value_name = "KEY", group = "who")]
        member: Vec<String>,
        /// Let all members write, as an exception to a wider rule.
        #[arg(long, group = "who")]
        everyone: bool,
        /// Let no member write.
        #[arg(long, group = "who")]
        read_only: bool,
    },
    /// Remove a rule, so that the next wider one applies.
    Remove(RuleArgs),
}
