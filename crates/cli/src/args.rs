//! The command line, as clap parses it. [`crate::commands`] implements the commands.

mod audit;
mod backup;
mod bench;
mod cft;
mod committee;
mod consortium;
mod export;
mod group;
mod help;
mod import;
mod incident;
mod indexes;
mod kv;
mod ledger;
mod list;
mod node;
mod para;
mod peer;
mod proof;
mod quorum;
mod rules;
mod simulate;
mod sink;
mod source;
mod stream;
mod token;
mod verify;
mod which_group;
mod witness;
mod writers;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

pub use self::audit::{AuditArgs, AuditCommand, AuditTrust, ProveRowArgs};
pub use self::backup::{BackupArgs, BackupLedgers, RestoreArgs};
pub use self::bench::{
    BenchCommand, ConsortiumBenchArgs, DetachedBenchArgs, FarBenchArgs, FarFigure,
    IndexesBenchArgs, KvArgs, KvSystem, KvWire, LedgerArgs, LoadArgs, MemoryArgs, MemoryPart,
    PostsArgs, PostsWay, PurchasingBenchArgs, RulesArgs, RulesPart, SourceBenchArgs, StateArgs,
    TransfersBenchArgs,
};
pub use self::cft::{ChangeFlags, MemberCommand, RecoverArgs};
pub use self::committee::{AdmissionPolicy, CommitteeCommand, CommitteeSettings};
pub use self::consortium::{
    ApplicationArgs, ApplicationCommand, CloseArgs, MembersCommand, OwnerFlags, OwnersArgs,
    OwnersCommand, ProposalCommand, Quota, SignArgs, Threshold, VoteArgs, WaitFlags,
};
pub use self::export::{KvExportArgs, VerifyExportArgs};
pub use self::group::{
    AnnounceArgs, AnnounceAs, BlockCommand, ChangeArgs, ConsensusCommand, GroupCommand,
    SeedCommand, TakeoverArgs, TrxCommand, TrxListArgs, UpgradeArgs, UserArgs, UserCommand,
};
pub use self::import::{ImportCommand, ImportKeysArgs, ImportPostsArgs};
pub use self::incident::{IncidentArgs, ReplayArgs};
pub use self::indexes::{IndexArgs, IndexCommand};
pub use self::kv::{
    CodePage, ColumnFlags, GroupFlag, KvCommand, KvImportArgs, TxCommand, WriteFlags,
};
pub use self::ledger::{LedgerCommand, ShowArgs};
pub use self::list::ChoiceFlags;
pub use self::node::{
    BootstrapCommand, DoctorArgs, KeysCommand, KeystoreArgs, NodeCommand, RunArgs,
};
pub use self::para::{
    ParaAmount, ParaAsset, ParaCommand, ParaCreate, ParaMember, ParaProposed, ParaStream,
    ParaSubject,
};
pub use self::peer::PeerCommand;
pub use self::proof::{ProofFlags, ReadFlags};
pub use self::quorum::QuorumArgs;
pub use self::rules::{
    APPEND_ONLY, ApplyArgs, CoveredArgs, DraftArgs, EvalArgs, RuleTestArgs, RulesCommand,
    WRITE_ONCE,
};
pub use self::simulate::{DevArgs, PlanArgs, ScenarioArgs, SimArgs, SimCommand};
pub use self::sink::{NatsArgs, PostgresArgs, SinkArgs, SinkCommand};
pub use self::source::{EraseArgs, EventsArgs, RecordArgs, SourceArgs, SourceCommand};
pub use self::stream::{FollowFlags, HistoryArgs, Selection, StreamArgs, WatchArgs};
pub use self::token::{
    CreateTokenArgs, ResumeTokenArgs, RevokeTokenArgs, TokenCommand, TokenPlace,
};
pub use self::verify::{AnyFile, TrustArgs, Verify, VerifyArgs, VerifyCommand, WrittenArgs};
pub use self::which_group::OMITTED;
pub use self::witness::{VerifyHistoryArgs, WitnessCommand, WitnessPair};
pub use self::writers::{RuleArgs, WritersCommand};

/// A ledger that several parties share and no single party controls.
#[derive(Debug, Parser)]
#[command(name = "quorate", version = quorate_node::release::version_line(), propagate_version = true, max_term_width = 100)]
#[command(
    after_help = "The pages that messages name (docs/...) are installed in share/doc/quorate."
)]
pub struct Cli {
    /// Flags of every command.
    #[command(flatten)]
    pub global: Global,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
    /// The command's `--anchor` as the line has it. The anchor names the group, if the line does not.
    #[arg(skip)]
    pub anchor: Option<String>,
}

/// Flags of every command. Its help lists them after its own.
#[derive(Args, Clone, Debug)]
#[command(next_display_order = 900)]
pub struct Global {
    /// Print the result as `human` or `json`.
    #[arg(
        long,
        global = true,
        value_enum,
        value_name = "FORM",
        default_value_t = Format::Human,
        env = "QUORATE_OUTPUT"
    )]
    pub output: Format,
    /// URL of the node's HTTP API.
    #[arg(
        long,
        global = true,
        value_name = "URL",
        default_value = DEFAULT_API,
        env = "QUORATE_API"
    )]
    pub api: String,
    /// Token for a node on another machine.
    #[arg(long, global = true, value_name = "JWT", env = "QUORATE_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
}

/// The node that commands ask without `--api`.
pub const DEFAULT_API: &str = "http://127.0.0.1:8002";

/// The output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    /// Tables and sentences.
    Human,
    /// Exactly one JSON object.
    Json,
}

/// The commands. `help.rs` has their place in `quorate --help`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a node, and see whether it works.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Run a bootstrap node, where nodes find each other.
    #[command(subcommand)]
    Bootstrap(BootstrapCommand),
    /// List, add and remove the peers of a node.
    #[command(subcommand)]
    Peer(PeerCommand),
    /// Create and join groups; invite members; print a group's anchor.
    #[command(subcommand)]
    Group(GroupCommand),
    /// Read and approve what the owners of a group propose.
    #[command(subcommand)]
    Proposal(ProposalCommand),
    /// Post to a group and read its ordered transactions.
    #[command(subcommand)]
    Trx(TrxCommand),
    /// Read blocks.
    #[command(subcommand)]
    Block(BlockCommand),
    /// Show and change the producers and the protocol of a group.
    #[command(subcommand)]
    Consensus(ConsensusCommand),
    /// Show the committee of a bft group, and vote on changes to it.
    #[command(subcommand)]
    Committee(CommitteeCommand),
    /// Print the events of a group: posts, and changes of its state.
    Stream(StreamArgs),
    /// Copy the events of a group into another system, each exactly once.
    #[command(subcommand)]
    Sink(SinkCommand),
    /// Put the changes of a database on the ledger of a group.
    #[command(subcommand)]
    Source(SourceCommand),
    /// Compare a database with its record on the ledger.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Read the ledger of a group.
    #[command(subcommand)]
    Ledger(LedgerCommand),
    /// Create, follow and inspect the parallel chains of a group.
    #[command(subcommand)]
    Para(ParaCommand),
    /// Show and change the nodes of a cft group, or let a leader hand over.
    #[command(subcommand)]
    Member(MemberCommand),
    /// Write, read and prove keys and values; set rules for them.
    #[command(subcommand)]
    Kv(KvCommand),
    /// Get the status of a key-value write, and its receipt in a cft group.
    #[command(subcommand)]
    Tx(TxCommand),
    /// Recover a cft group that has lost its quorum, from the ledger of one stopped node.
    Recover(RecoverArgs),
    /// Announce this node's member of a group as producer or user.
    Announce(AnnounceArgs),
    /// Manage the keystore of a node, and make keys that belong to none.
    #[command(subcommand)]
    Keys(KeysCommand),
    /// Give other machines access to a node, and see what they have done.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Inspect seed URLs.
    #[command(subcommand)]
    Seed(SeedCommand),
    /// Check a proof, a receipt or a ledger without any node.
    Verify(Verify),
    /// Let others record a group's heads, so that a rewrite shows.
    #[command(subcommand)]
    Witness(WitnessCommand),
    /// Back up a node into one encrypted file. The node may keep running.
    Backup(BackupArgs),
    /// Copy new ledger data to the node's archive, and show what the archive holds.
    Archive,
    /// Make a node's data directory from a backup or an archive.
    Restore(RestoreArgs),
    /// Check (and repair) the data of a node that is not running.
    Doctor(DoctorArgs),
    /// Save the last turns of a group on a node into one file, also after a crash.
    Incident(IncidentArgs),
    /// Show the turns in an incident file, or run them again and compare.
    Replay(ReplayArgs),
    /// Watch a tour on a network that runs on this machine.
    Dev(DevArgs),
    /// Run the protocol in a simulated network with faults.
    Sim(SimArgs),
    /// Run signed-Raft scenarios: scripts of events in a small group, with the expected results.
    Scenario(ScenarioArgs),
    /// Run benchmarks on this machine.
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Bring keys, groups and posts over from quorum, the Go program.
    #[command(subcommand)]
    Import(ImportCommand),
    /// Run a node with the flags of quorum, the Go program.
    Fullnode(Box<QuorumArgs>),
    /// Same as `fullnode`, because every quorate node can be a producer.
    Producernode(Box<QuorumArgs>),
    /// Run a bootstrap node with the flags of quorum.
    Bootstrapnode(Box<QuorumArgs>),
    /// Run a bootstrap node that is also a relay, with the flags of quorum.
    Relaynode(Box<QuorumArgs>),
    /// Write the completions of a shell to standard output.
    Completions(CompletionsArgs),
    /// Write the man pages of all commands into a directory.
    #[command(hide = true)]
    ManPages(ManPagesArgs),
    /// Remove a directory when the parent process has exited.
    #[command(hide = true)]
    Janitor(JanitorArgs),
}

/// `quorate completions`.
#[derive(Args, Clone, Debug)]
pub struct CompletionsArgs {
    /// The shell.
    #[arg(value_enum)]
    pub shell: clap_complete::Shell,
}

/// `quorate man-pages` (hidden): for `make install`.
#[derive(Args, Clone, Debug)]
pub struct ManPagesArgs {
    /// An existing directory.
    pub dir: PathBuf,
}

/// `quorate janitor` (hidden).
#[derive(Args, Clone, Debug)]
pub struct JanitorArgs {
    /// The directory to remove.
    #[arg(long)]
    pub dir: PathBuf,
}
