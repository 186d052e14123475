//! `quorate-lab bench rules`: what rules cost, and what it costs to verify the history of a key.
//!
//! Each part takes the two sides of its ratio in one run, by turns.

mod block;
mod extremes;
mod history;
mod throughput;

use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use serde_json::Map;

use crate::args::{RulesArgs, RulesPart};
use crate::bench::report::command;

pub async fn run(args: &RulesArgs) -> Result<Report> {
    let (mut json, mut human) = (Map::new(), Vec::new());
    for part in &args.parts {
        let bar = spinner(part.name());
        let figures = match part {
            RulesPart::Throughput => throughput::measure(args).await?,
            RulesPart::Block => block::measure(args.rounds),
            RulesPart::History => history::measure(args).await?,
        };
        bar.finish_and_clear();
        let section = format!("rules-{}", part.name());
        let report = figures.publish(args.write.as_deref(), &section, &command())?;
        json.insert(part.name().to_owned(), report.value);
        human.push(report.human);
    }
    Ok(Report::new(json.into(), human.join("\n\n")))
}
