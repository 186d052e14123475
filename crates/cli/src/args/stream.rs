//! Commands that follow a group.

use clap::Args;
use quorate_node::stream::events::{Filter, Kind};

use super::ServiceArgs;

/// `quorate stream`.
#[derive(Args, Clone, Debug)]
pub struct StreamArgs {
    /// Group id.
    pub group: String,
    /// Where to begin: `genesis`, `latest`, or the offset of an event, which is not repeated.
    #[arg(long, default_value = "latest")]
    pub from: String,
    /// Which events.
    #[command(flatten)]
    pub selection: Selection,
}

/// Which events of a group a command wants.
#[derive(Args, Clone, Debug, Default)]
pub struct Selection {
    /// Only writes to this map.
    #[arg(long)]
    pub map: Option<String>,
    /// Only writes to keys that begin so.
    #[arg(long)]
    pub prefix: Option<String>,
    /// Only events of these kinds. Without it: posts and writes.
    #[arg(long = "type", value_name = "KIND", value_delimiter = ',', value_parser = ["post", "write", "block"])]
    pub kinds: Vec<String>,
    /// End with the last event that there is now.
    #[arg(long)]
    pub once: bool,
    /// Seed URL of the group: check the signatures of every block, and take nothing on the node's word. Not for groups
    /// of kind cft.
    #[arg(long, value_name = "URL")]
    pub seed: Option<String>,
    /// No state in place of writes that the node does not know.
    #[arg(skip)]
    pub without_state: bool,
}

impl Selection {
    /// The filter that a node applies for this selection.
    #[must_use]
    pub fn filter(&self) -> Filter {
        let kind = |name: &String| Kind::ALL.into_iter().find(|kind| kind.name() == name);
        Filter {
            kinds: self.kinds.iter().filter_map(kind).collect(),
            map: self.map.clone().filter(|map| !map.is_empty()),
            prefix: self.prefix.clone().unwrap_or_default().into_bytes(),
        }
    }
}

/// `quorate kv watch`.
#[derive(Args, Clone, Debug)]
pub struct WatchArgs {
    /// Map.
    pub map: String,
    /// Only keys that begin so.
    pub prefix: Option<String>,
    /// Where to begin: `genesis`, `latest`, or the offset of a change, which is not repeated.
    #[arg(long, default_value = "latest")]
    pub from: String,
    /// Which group.
    #[command(flatten)]
    pub service: ServiceArgs,
}

/// `quorate kv history`.
#[derive(Args, Clone, Debug)]
pub struct HistoryArgs {
    /// Map.
    pub map: String,
    /// Key.
    pub key: String,
    /// Which group.
    #[command(flatten)]
    pub service: ServiceArgs,
}
