//! The figures of a load, and their tables.

use serde::Serialize;

use crate::bench::figures::{human_table, markdown_table};

const COLUMNS: [&str; 2] = ["figure", "value"];

/// The results of a run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Figures {
    pub protocol: String,
    pub producers: u16,
    pub groups: u16,
    pub nodes_sign: bool,
    pub seconds: f64,
    pub payload_bytes: usize,
    pub epoch_interval_ms: u64,
    pub committed: u64,
    pub trx_per_second: f64,
    /// Posts that were acknowledged or refused.
    pub answered_per_second: f64,
    pub latency_p50_ms: f64,
    pub latency_p99_ms: f64,
    pub refused_pool_full: u64,
    /// From the end of the load until all acknowledged posts were seen in a block.
    pub rest_ms: f64,
    /// Acknowledged posts that were not seen in a block in time.
    pub missing: usize,
    pub blocks: u64,
    pub memory_peak_mb: Vec<f64>,
    pub memory_mb: Vec<f64>,
    pub idle_cpu_percent: Vec<f64>,
    pub load_cpu_percent: Vec<f64>,
    /// Processor use of the load generator, in percent of a core.
    pub client_cpu_percent: f64,
    /// Each producer's traffic to other nodes, in Mbit/s.
    pub sent_mbit: Vec<f64>,
    /// The part of `sent_mbit` that is messages on streams between members.
    pub sent_on_streams_mbit: Vec<f64>,
    pub per_post_us: ThreadTimes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub half: Option<HalfLoad>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub killed: Option<Killed>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overload: Option<Overload>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all_killed: Option<AllKilled>,
    pub command: String,
}

/// The results at half the maximum throughput.
#[derive(Clone, Debug, Serialize)]
pub struct HalfLoad {
    pub trx_per_second: f64,
    pub latency_p50_ms: f64,
    pub latency_p99_ms: f64,
}

/// The results of killing and restarting a producer.
#[derive(Clone, Debug, Serialize)]
pub struct Killed {
    /// Longest gap between blocks after the kill, as a client of another producer sees it.
    pub gap_ms: f64,
    /// Time from the restart until the producer's API answers.
    pub start_ms: f64,
    /// Time from that answer until it reaches the head that the others had at that moment.
    pub catch_up_ms: f64,
}

/// The results when clients offer twice the maximum throughput.
#[derive(Clone, Debug, Serialize)]
pub struct Overload {
    pub trx_per_second: f64,
    /// That as a fraction of the maximum.
    pub share: f64,
}

/// The results of killing all producers at once.
#[derive(Clone, Debug, Serialize)]
pub struct AllKilled {
    pub acknowledged: usize,
    /// Acknowledged posts that the ledger lacks afterwards.
    pub lost: usize,
}

/// Processor time for each post and producer, in microseconds, by thread.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ThreadTimes {
    pub group: f64,
    pub verifiers: f64,
    pub network: f64,
    /// The API and all other threads.
    pub api: f64,
    pub all: f64,
}

impl Figures {
    fn rows(&self) -> Vec<[String; 2]> {
        let list = |values: &[f64], unit: &str| {
            let texts: Vec<String> = values.iter().map(|v| format!("{v:.1}")).collect();
            format!("{} {unit}", texts.join(", "))
        };
        let ms = |value: f64| format!("{value:.0} ms");
        let ThreadTimes { group, verifiers, network, api, all } = self.per_post_us;
        let mut rows = vec![
            ("producers", self.producers.to_string()),
            ("groups", self.groups.to_string()),
            ("payload of a post", format!("{} bytes", self.payload_bytes)),
            ("epoch interval", format!("{} ms", self.epoch_interval_ms)),
            ("measured for", format!("{:.0} s", self.seconds)),
            ("committed trxs", self.committed.to_string()),
            ("committed trxs per second", format!("{:.0}", self.trx_per_second)),
            ("posts acknowledged or refused per second", {
                format!("{:.0}", self.answered_per_second)
            }),
            ("blocks", self.blocks.to_string()),
            ("commit latency p50", ms(self.latency_p50_ms)),
            ("commit latency p99", ms(self.latency_p99_ms)),
            ("posts refused (pool full)", self.refused_pool_full.to_string()),
            ("after the load, until the last acknowledged post was in a block", ms(self.rest_ms)),
            ("acknowledged posts that never were", self.missing.to_string()),
            ("memory of each producer, peak", list(&self.memory_peak_mb, "MB")),
            ("memory of each producer, at the end", list(&self.memory_mb, "MB")),
            ("core used by each producer, idle", list(&self.idle_cpu_percent, "%")),
            ("core used by each producer, loaded", list(&self.load_cpu_percent, "%")),
            ("core used by the load generator", list(&[self.client_cpu_percent], "%")),
            ("processor time for each post and producer", list(&[all], "us")),
            ("of that: group's thread, verifiers, network, API", {
                list(&[group, verifiers, network, api], "us")
            }),
            ("sent by each producer", list(&self.sent_mbit, "Mbit/s")),
            ("of that on streams", list(&self.sent_on_streams_mbit, "Mbit/s")),
        ];
        if let Some(half) = &self.half {
            let rate = format!("{:.0}", half.trx_per_second);
            rows.push(("at half load: committed trxs per second", rate));
            rows.push(("at half load: commit latency p50", ms(half.latency_p50_ms)));
            rows.push(("at half load: commit latency p99", ms(half.latency_p99_ms)));
        }
        if let Some(killed) = &self.killed {
            rows.push(("one killed: longest time without a block", ms(killed.gap_ms)));
            rows.push(("one killed: from its start to its API", ms(killed.start_ms)));
            rows.push(("one killed: from then on to the others' head", ms(killed.catch_up_ms)));
        }
        if let Some(Overload { trx_per_second, share }) = &self.overload {
            let text = format!("{trx_per_second:.0} ({:.0} %)", share * 100.0);
            rows.push(("at double load: committed trxs per second", text));
        }
        if let Some(AllKilled { acknowledged, lost }) = &self.all_killed {
            rows.push(("all killed: acknowledged posts lost", format!("{lost} of {acknowledged}")));
        }
        rows.into_iter().map(|(name, value)| [name.to_owned(), value]).collect()
    }

    pub fn human(&self) -> String {
        human_table(COLUMNS, &self.rows())
    }

    pub fn markdown(&self) -> String {
        let signers = if self.nodes_sign { "nodes in batches" } else { "light clients" };
        let Self { producers, protocol, command, .. } = self;
        format!(
            "## Load: posts signed by {signers}, ordered by {producers} producers (`{protocol}`)\n\n`{command}`\n\n{}",
            markdown_table(COLUMNS, &self.rows())
        )
    }
}

/// Rounds to one decimal place. Measurements on a shared machine are no more precise.
pub fn round(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}
