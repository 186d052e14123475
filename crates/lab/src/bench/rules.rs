//! `quorate bench rules`: what rules cost, and what it costs to verify the history of a key.
//!
//! Each part takes the two sides of its ratio in one run, by turns.

mod block;
mod extremes;
mod history;
mod throughput;

use quorate_cli::args::{RulesArgs, RulesPart, StateArgs};
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use serde::Serialize;
use serde_json::{Map, Value};

use super::document::write_section;
use super::figures::{command_line, human_table, markdown_table};
use super::state::network::Network;

/// The result of one part.
struct Section {
    figures: Value,
    human: String,
    markdown: String,
}

impl Section {
    fn new<const N: usize>(
        figures: &impl Serialize,
        (columns, rows): ([&str; N], &[[String; N]]),
        conclusion: &str,
    ) -> Self {
        Self {
            figures: serde_json::to_value(figures).expect("figures are JSON"),
            human: format!("{}\n{conclusion}", human_table(columns, rows)),
            markdown: format!(
                "`{}`\n\n{}\n{conclusion}",
                command_line(),
                markdown_table(columns, rows)
            ),
        }
    }
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start, refuses a request, or answers with a proof that does not hold.
pub async fn run(args: &RulesArgs) -> Result<Report> {
    let (mut figures, mut human) = (Map::new(), Vec::new());
    for part in &args.parts {
        let bar = spinner(part.name());
        let section = match part {
            RulesPart::Throughput => throughput::measure(args).await?,
            RulesPart::Block => block::measure(args.rounds),
            RulesPart::History => history::measure(args).await?,
        };
        bar.finish_and_clear();
        if let Some(path) = &args.write {
            write_section(path, &format!("rules-{}", part.name()), &section.markdown)?;
        }
        figures.insert(part.name().to_owned(), section.figures);
        human.push(section.human);
    }
    Ok(Report::new(figures.into(), human.join("\n\n")))
}

/// Starts a `bft` group of block format 5.
async fn form(args: &RulesArgs) -> Result<Network> {
    let &RulesArgs { keys, nodes, clients, rounds, seconds, .. } = args;
    Network::form(&StateArgs { keys, nodes, clients, rounds, seconds, proof: None, write: None }, 5)
        .await
}
