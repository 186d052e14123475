//! The figures of `quorate bench state`. Each pair has that of block format 4, then that of format 5.

use quorate_cli::args::StateArgs;
use serde::Serialize;

use crate::bench::figures::{human_table, markdown_table};

const COLUMNS: [&str; 4] = ["figure", "format 4", "format 5", "difference"];

#[derive(Debug, Default, Serialize)]
pub struct Figures {
    pub keys: u64,
    pub producers: u16,
    pub posts: Throughput,
    pub single_writes: Throughput,
    /// With 100 writes in each trx.
    pub batched_writes: Throughput,
    /// From the start of a process until the group has its head, when the node has just stored its state.
    pub start_ms: [f64; 2],
    /// The same right after the keys were written. The node executes all blocks since its last stored state.
    pub start_from_blocks_ms: [f64; 2],
    /// Resident memory after the start from the stored state.
    pub memory_bytes: [f64; 2],
    /// Median time of a request for a proof.
    pub proof_ms: [f64; 2],
    /// The first of `proof_ms`.
    pub proof_by_http_ms: f64,
    /// Size of the largest of these proof files, with its key and value.
    pub proof_bytes: [f64; 2],
    /// From the request to upgrade the first group until all producers have a write in format 5.
    pub upgrade_ms: f64,
    /// Median time to take a path from the tree.
    pub path_us: f64,
}

#[derive(Debug, Default, Serialize)]
pub struct Throughput {
    /// Posts or writes that have become final.
    pub per_second: [f64; 2],
    /// Time of the tree alone for as many blocks, in percent of the producers' processor time.
    pub tree_percent: f64,
}

impl Figures {
    fn rows(&self) -> Vec<[String; 4]> {
        let pair = |name: &str, [old, new]: [f64; 2], difference: String| {
            [name.to_owned(), format!("{old:.0}"), format!("{new:.0}"), difference]
        };
        let only_new =
            |name: &str, text: String| [name.to_owned(), String::new(), text, String::new()];
        let percent = |[old, new]: [f64; 2]| format!("{:+.1} %", 100.0 * (new / old - 1.0));
        let mut rows = Vec::new();
        for (name, load) in [
            ("posts per second", &self.posts),
            ("writes per second, 1 in a trx", &self.single_writes),
            ("writes per second, 100 in a trx", &self.batched_writes),
        ] {
            rows.push(pair(name, load.per_second, percent(load.per_second)));
            rows.push(only_new(
                "- the tree's share of the processor time",
                format!("{:.1} %", load.tree_percent),
            ));
        }
        let gain =
            [0, 1].map(|at| self.batched_writes.per_second[at] / self.single_writes.per_second[at]);
        let per_key = (self.memory_bytes[1] - self.memory_bytes[0]) / self.keys as f64;
        let replayed = self.start_from_blocks_ms;
        rows.extend([
            pair("100 in a trx / 1 in a trx", gain.map(f64::floor), String::new()),
            pair("start of a node from a stored state, ms", self.start_ms, percent(self.start_ms)),
            pair(
                "its memory, MB",
                self.memory_bytes.map(|bytes| bytes / 1e6),
                format!("{per_key:+.0} bytes a key"),
            ),
            pair("start before the state is stored, ms", replayed, percent(replayed)),
            pair("a proof by HTTP, median, us", self.proof_ms.map(|ms| ms * 1e3), String::new()),
            only_new("- the path in the tree", format!("{:.1} us", self.path_us)),
            pair("the largest proof file, bytes", self.proof_bytes, String::new()),
            only_new(
                "from `group upgrade` to the next write",
                format!("{:.0} ms", self.upgrade_ms),
            ),
        ]);
        rows
    }

    pub fn human(&self) -> String {
        human_table(COLUMNS, &self.rows())
    }

    pub fn markdown(&self, args: &StateArgs) -> String {
        let StateArgs { keys, nodes, rounds, seconds, clients, .. } = args;
        let table = markdown_table(COLUMNS, &self.rows());
        format!(
            "## Block format 5, the root of the state, and proofs\n\n\
             `quorate bench state --keys {keys} --nodes {nodes} --clients {clients} --rounds {rounds} \
             --seconds {seconds}`\n\n{table}"
        )
    }
}
