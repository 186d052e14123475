//! What the benchmarks share to take their figures and to show them.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_cli::error::CliError;
use quorate_cli::output::table;

/// The median; `None` if there are no values.
pub fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    Some(f64::midpoint(values[(values.len() - 1) / 2], upper))
}

/// The current time, in nanoseconds since the Unix epoch.
pub fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}

/// The command that repeats this run.
pub fn command_line() -> String {
    std::env::args().skip(1).fold("quorate".to_owned(), |line, arg| line + " " + &arg)
}

/// A table for a terminal.
pub fn human_table<const N: usize>(headings: [&str; N], rows: &[[String; N]]) -> String {
    let mut table = table(headings);
    for row in rows {
        table.add_row(row.clone());
    }
    table.to_string()
}

/// A table in Markdown.
pub fn markdown_table<const N: usize>(headings: [&str; N], rows: &[[String; N]]) -> String {
    let head = format!("| {} |\n|{}\n", headings.join(" | "), "---|".repeat(N));
    rows.iter().fold(head, |text, row| text + &format!("| {} |\n", row.join(" | ")))
}

/// Any error as the failure of a benchmark.
pub fn failed(error: impl std::fmt::Display) -> CliError {
    CliError::failed(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::median;

    #[test]
    fn the_median_is_the_middle() {
        assert_eq!(median(vec![]), None);
        assert_eq!(median(vec![3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(vec![4.0, 1.0, 2.0, 3.0]), Some(2.5));
    }
}
