//! Splits CSV into rows and cells, by RFC 4180 with any delimiter.
//!
//! The crate `csv` never reports an error. A quote that is not closed makes it take the following rows for one cell, up
//! to the next quote or the end of the file. It does not tell where a cell's quotes end, so a guard would be a second
//! parser. This one refuses an open quote, and text behind a closing one.

use quorate_node::limits::MAX_TEXT;

use super::lines::Lines;
use crate::error::Result;

const QUOTES: &str = "a cell with quotes is itself in quotes, and has each of them twice";

/// The cells of a row that is on one line; `None` if its quotes are wrong.
pub fn cells_of(line: &str, delimiter: char) -> Option<Vec<String>> {
    let mut row = Row::default();
    (row.add(line, delimiter) && !row.in_quotes).then_some(row.cells)
}

/// The next row, and the number of its first line. A line break in a cell becomes LF. With `is_padded` the spaces
/// before a cell are not part of it.
pub fn next_row(
    lines: &mut Lines,
    delimiter: char,
    is_padded: bool,
) -> Result<Option<(u64, Vec<String>)>> {
    let Some(mut line) = lines.next()? else { return Ok(None) };
    let (first, mut row, mut size) = (lines.number, Row { is_padded, ..Row::default() }, 0);
    loop {
        if !row.add(&line, delimiter) {
            let what = "has a cell in quotes with text behind its closing quote";
            return Err(lines.mistake(first, what).hint(QUOTES));
        }
        if !row.in_quotes {
            return Ok(Some((first, row.cells)));
        }
        size += line.len() as u64 + 1;
        line = match lines.next()? {
            Some(next) if size <= MAX_TEXT => next,
            _ => return Err(lines.mistake(first, "has a quote that is not closed").hint(QUOTES)),
        };
    }
}

#[derive(Default)]
struct Row {
    cells: Vec<String>,
    /// Whether the last cell goes on in the next line.
    in_quotes: bool,
    is_padded: bool,
}

impl Row {
    /// Returns `false` if there is text behind a closing quote.
    fn add(&mut self, mut rest: &str, delimiter: char) -> bool {
        loop {
            if !self.in_quotes {
                // People type a space behind a comma.
                let trimmed = rest.trim_start_matches(' ');
                let Some(quoted) = trimmed.strip_prefix('"') else {
                    rest = if self.is_padded { trimmed } else { rest };
                    let (cell, next) = rest.split_once(delimiter).unzip();
                    self.cells.push(cell.unwrap_or(rest).to_owned());
                    let Some(next) = next else { return true };
                    rest = next;
                    continue;
                };
                self.cells.push(String::new());
                (self.in_quotes, rest) = (true, quoted);
            }
            let cell = self.cells.last_mut().expect("a quote has begun one");
            let Some((text, behind)) = rest.split_once('"') else {
                cell.extend([rest, "\n"]);
                return true;
            };
            cell.push_str(text);
            if let Some(behind) = behind.strip_prefix('"') {
                cell.push('"');
                rest = behind;
                continue;
            }
            self.in_quotes = false;
            let behind = behind.trim_start_matches(' ');
            let Some(next) = behind.strip_prefix(delimiter) else { return behind.is_empty() };
            rest = next;
        }
    }
}
