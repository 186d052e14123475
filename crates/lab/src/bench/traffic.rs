//! Reads the traffic between nodes, and other counters, from their metrics.

use quorate_cli::cluster::{Cluster, NodeProcess};
use quorate_cli::error::{CliError, Result};
use quorate_client::Api;

/// The bytes that each node has sent so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentBytes {
    /// Over all transports.
    all: Vec<u64>,
}

impl SentBytes {
    /// Reads the counters of all nodes.
    pub async fn so_far(cluster: &Cluster) -> Result<Self> {
        let mut all = Vec::new();
        for api in cluster.members().map(NodeProcess::api) {
            let text = metrics(&api).await?;
            let missing =
                || CliError::failed(format!("{} does not count what it sends", api.url()));
            all.push(
                sum(&text, "quorate_transport_bytes_total", "direction=\"out\"")
                    .ok_or_else(missing)?,
            );
        }
        Ok(Self { all })
    }

    /// The bytes of all nodes over all transports.
    pub fn total(&self) -> u64 {
        self.all.iter().sum()
    }

    /// The bytes of the nodes that were started first, over all transports.
    pub fn of_first(&self, nodes: usize) -> u64 {
        self.all.iter().take(nodes).sum()
    }
}

async fn metrics(api: &Api) -> Result<String> {
    let answer = api.call(reqwest::Method::GET, "/metrics", Vec::new(), &[]).await?;
    Ok(String::from_utf8_lossy(&answer.body).into_owned())
}

/// The sum of a node's counter over all labels.
pub async fn counter(api: &Api, name: &str) -> Result<u64> {
    Ok(sum(&metrics(api).await?, name, "").unwrap_or_default())
}

/// Sums the series of the counter `name` whose labels contain `label`; `None` if there are none.
fn sum(text: &str, name: &str, label: &str) -> Option<u64> {
    let values: Vec<u64> = text
        .lines()
        .filter_map(|line| line.strip_prefix(name))
        .filter_map(|rest| rest.rsplit_once(' '))
        .filter(|(labels, _)| labels.is_empty() || labels.starts_with('{'))
        .filter(|(labels, _)| labels.contains(label))
        .filter_map(|(_, value)| value.parse().ok())
        .collect();
    (!values.is_empty()).then(|| values.iter().sum())
}

#[cfg(test)]
mod tests {
    use super::sum;

    const TEXT: &str = "# TYPE sent_total counter\nsent_total{a=\"tcp\",b=\"out\"} 5\n\
                        sent_total{a=\"udp\",b=\"out\"} 2\nsent_total{a=\"tcp\",b=\"in\"} 9\n\
                        sent_total_more 70\nplain_total 3\n";

    #[test]
    fn a_counter_is_summed_over_its_labels() {
        assert_eq!(sum(TEXT, "sent_total", "b=\"out\""), Some(7));
        assert_eq!(sum(TEXT, "plain_total", ""), Some(3));
        assert_eq!(sum(TEXT, "absent_total", ""), None);
    }
}
