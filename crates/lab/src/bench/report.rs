//! The figures of a benchmark: tables for a terminal, JSON, and a section of a Markdown file.

use std::io::ErrorKind;
use std::path::Path;

use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, table};
use serde::Serialize;
use serde_json::Value;

/// The figures of a benchmark. A row of a table is a text with ` | ` between its cells.
#[derive(Default)]
pub struct Figures {
    json: Value,
    /// The tables and paragraphs, for a terminal and in Markdown.
    human: Vec<String>,
    markdown: Vec<String>,
}

impl Figures {
    pub fn of(json: impl Serialize) -> Self {
        Self { json: serde_json::to_value(json).expect("figures are JSON"), ..Self::default() }
    }

    /// Sets a field of the JSON, and returns it. A dot in `path` leads into an object.
    pub fn set(&mut self, path: &str, value: impl Serialize) -> &Value {
        let field = path.split('.').fold(&mut self.json, |object, name| &mut object[name]);
        *field = serde_json::to_value(value).expect("figures are JSON");
        field
    }

    /// Adds a table, unless it has no rows.
    pub fn table<const N: usize>(mut self, head: [&str; N], rows: impl AsRef<[String]>) -> Self {
        let mut human = table(head);
        let mut markdown = format!("| {} |\n|{}", head.join(" | "), "---|".repeat(N));
        for row in rows.as_ref() {
            human.add_row(cells(row));
            markdown += &format!("\n| {row} |");
        }
        if !rows.as_ref().is_empty() {
            self.human.push(human.to_string());
            self.markdown.push(markdown);
        }
        self
    }

    pub fn paragraph(mut self, text: String) -> Self {
        self.human.push(text.clone());
        self.markdown.push(text);
        self
    }

    /// Returns the report. With a `file`, it first replaces the section `name` there, or appends it.
    /// `head` is the Markdown before the figures.
    pub fn publish(self, file: Option<&Path>, name: &str, head: &str) -> Result<Report> {
        if let Some(path) = file {
            let text = match std::fs::read_to_string(path) {
                Err(e) if e.kind() == ErrorKind::NotFound => "# Benchmarks\n".to_owned(),
                read => read.map_err(|e| CliError::file("read", path, &e))?,
            };
            let text = replaced(&text, name, &format!("{head}\n\n{}", self.markdown.join("\n\n")));
            std::fs::write(path, text).map_err(|e| CliError::file("write", path, &e))?;
        }
        Ok(self.report())
    }

    pub fn report(self) -> Report {
        Report::new(self.json, self.human.join("\n"))
    }
}

pub fn cells(row: &str) -> impl Iterator<Item = &str> {
    row.split(" | ")
}

/// The command that repeats this run.
pub fn command_line() -> String {
    std::env::args().skip(1).fold("quorate-lab".to_owned(), |line, arg| line + " " + &arg)
}

/// The usual head of a section: its command.
pub fn command() -> String {
    format!("`{}`", command_line())
}

/// Rounds to so many digits after the point.
pub fn round(value: f64, digits: i32) -> f64 {
    (value * 10_f64.powi(digits)).round() / 10_f64.powi(digits)
}

/// A number with so many digits after the point, or a dash for a missing one.
pub fn shown(value: Option<f64>, digits: usize) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.digits$}"))
}

/// A row that compares two figures in percent.
pub fn compared(label: &str, [old, new]: [f64; 2]) -> String {
    format!("{label} | {old:.0} | {new:.0} | {:+.1} %", 100.0 * (new / old - 1.0))
}

/// `text` with the section `name`, which lies between two comments.
fn replaced(text: &str, name: &str, body: &str) -> String {
    let (begin, end) = (format!("<!-- begin {name} -->"), format!("<!-- end {name} -->"));
    let section = format!("{begin}\n{}\n{end}", body.trim());
    let place = text.find(&begin).and_then(|from| {
        let to = text[from..].find(&end)?;
        Some((from, from + to + end.len()))
    });
    match place {
        Some((from, to)) => format!("{}{section}{}", &text[..from], &text[to..]),
        None => format!("{}\n\n{section}\n", text.trim_end()),
    }
}

#[cfg(test)]
mod tests {
    use super::replaced;

    #[test]
    fn a_section_is_added_once_and_replaced_after() {
        let first = replaced("# Title\n", "load", "one");
        assert_eq!(first, "# Title\n\n<!-- begin load -->\none\n<!-- end load -->\n");
        let second = replaced(&first, "load", "two");
        assert_eq!(second, first.replace("one", "two"));
        let other = replaced(&second, "idle", "three");
        assert!(other.contains("two") && other.ends_with("three\n<!-- end idle -->\n"));
    }
}
