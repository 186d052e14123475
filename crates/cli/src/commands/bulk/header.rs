//! Finds the header of a CSV file: the first row that has the key's column.
//!
//! That also tells the delimiter, and a file without a header does not lose its first row. A title such as
//! `Sorted by;SKU` has the column's name, too. So if a later row looks like the header, the user must choose.

use std::collections::BTreeSet;

use quorate_client::limits::MAX_TEXT;

use super::csv::{self, Cells};
use crate::args::ColumnFlags;
use crate::error::{CliError, Result};
use crate::input::Lines;

const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];
/// Among how many rows with text the header is looked for. A report can have a title above it.
const HEADER_ROWS: usize = 20;
/// Lines that the search reads: those rows with their line breaks and empty lines, and some rows to compare.
const LINES: u64 = 200;

/// The row that names the columns.
pub struct Header {
    pub line: u64,
    pub delimiter: char,
    /// Whether a space follows each delimiter, as people type it.
    pub is_padded: bool,
    /// Whether the file could be in PostgreSQL's text format: tabs or one column, and no line `sep=`.
    pub may_have_escapes: bool,
    pub names: Vec<String>,
    pub key: usize,
    /// `None`: the value is the whole row.
    pub value: Option<usize>,
    /// The rows with text above it.
    pub titles: Vec<Cells>,
    /// The line below it, if that looks more like a part of the header than like a row.
    pub doubtful: Option<u64>,
}

/// Whether two names differ only in case and white space, such as the line break of a heading.
pub fn is_alike(one: &str, other: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        let words = name.split_whitespace();
        words.flat_map(|word| word.chars().flat_map(char::to_lowercase).chain([' ']))
    }
    letters(one).eq(letters(other))
}

/// How many of the names are among the cells.
pub fn shared(cells: &[String], names: &[String]) -> usize {
    csv::filled(names).filter(|name| cells.iter().any(|cell| is_alike(cell, name))).count()
}

/// The column with this name, or else with one that is alike.
fn column(names: &[String], name: &str) -> Option<usize> {
    let alike = || names.iter().position(|it| is_alike(it, name));
    names.iter().position(|it| it == name).or_else(alike)
}

/// Whether `row` has words where the rows below it have numbers, and no number of its own.
fn is_heading(row: &Cells, below: &[Cells]) -> bool {
    let is_number =
        |cell: &String| cell.trim_start_matches('-').starts_with(|c: char| c.is_ascii_digit());
    let has_numbers = |at| below.iter().all(|row| row.cells.get(at).is_some_and(is_number));
    !below.is_empty()
        && !row.cells.iter().any(is_number)
        && row.cells.iter().enumerate().any(|(at, cell)| !cell.is_empty() && has_numbers(at))
}

/// The first rows with text, as one delimiter divides them.
struct Reading {
    delimiter: char,
    rows: Vec<Cells>,
}

impl Reading {
    /// The rows that may be the header, each with its place and the key's column.
    fn candidates(&self, flags: &ColumnFlags) -> impl Iterator<Item = (usize, &Cells, usize)> {
        self.rows.iter().enumerate().filter_map(move |(at, row)| {
            let is_near = flags.header_line.map_or(at < HEADER_ROWS, |line| row.first == line);
            Some((at, row, column(&row.cells, &flags.key).filter(|_| is_near)?))
        })
    }

    /// A row below `first` that has the key's column, and more signs of a header than a row with that word would have.
    fn rival(&self, first: &Cells, flags: &ColumnFlags) -> Option<u64> {
        let mut later = self.candidates(flags).filter(|(_, row, _)| row.first > first.last);
        let found = later.find(|&(at, row, _)| {
            let has_gap_above = |at: usize| {
                (1..self.rows.len()).contains(&at)
                    && self.rows[at - 1].last + 1 < self.rows[at].first
            };
            // A repeated header is no rival: the reader of the rows deals with it.
            !row.repeats(&first.cells)
                && shared(&row.cells, &first.cells) < 2
                && (row.filled() > first.filled()
                    || (has_gap_above(at) && !has_gap_above(at + 1))
                    || is_heading(row, &self.rows[at + 1..]))
        });
        found.map(|(_, row, _)| row.first)
    }
}

impl Header {
    /// Reads up to the end of the header.
    pub fn find(lines: &mut Lines, flags: &ColumnFlags) -> Result<Self> {
        let (head, delimiters) = read_head(lines, flags)?;
        let is_declared = delimiters.len() == 1;
        let start = lines.number + 1 - head.len() as u64;
        let readings = Vec::from_iter(delimiters.into_iter().map(|delimiter| Reading {
            delimiter,
            rows: csv::first_rows(&head, start, delimiter),
        }));
        let firsts = readings.iter().filter_map(|it| Some((it, it.candidates(flags).next()?)));
        // Of equals the first one wins, so a file with one column has commas.
        let best = firsts.min_by_key(|(_, (_, row, _))| (row.first, usize::MAX - row.cells.len()));
        let Some((reading, (at, row, key))) = best else {
            return Err(missing(lines, flags, &readings, flags.header_line.unwrap_or(start)));
        };
        // A single cell tells no delimiter.
        let possible =
            readings.iter().filter(|it| row.cells.len() == 1 || it.delimiter == reading.delimiter);
        if let Some(other) = possible.filter_map(|it| it.rival(row, flags)).min() {
            let what = format!(
                "contains {:?}, and so does line {other}: either could be the header",
                flags.key
            );
            let hint = format!(
                "select the header with --header-line {other} or --header-line {}; a second table must be in a \
                 separate file",
                row.first
            );
            return Err(lines.mistake(row.first, what).hint(hint));
        }
        let (names, delimiter) = (&row.cells, reading.delimiter);
        let mut named = BTreeSet::new();
        if let Some(name) = names.iter().find(|name| !name.is_empty() && !named.insert(*name)) {
            return Err(lines.mistake(row.first, format!("has two columns called {name:?}")));
        }
        let value = match flags.value.as_deref() {
            Some(ColumnFlags::WHOLE_ROW) => None,
            Some(name) => Some(column(names, name).ok_or_else(|| {
                lines.mistake(row.first, format!("has the columns {names:?}, but not {name:?}"))
            })?),
            None => column(names, "value").filter(|at| named.len() == 2 && *at != key),
        };
        let doubtful = reading.rows[at + 1..].split_first();
        let doubtful = doubtful.filter(|(next, below)| below.len() > 1 && is_heading(next, below));
        let (above, below) = head.split_at((row.last + 1 - start) as usize);
        let text = above[(row.first - start) as usize..].concat();
        let is_padded =
            names.len() > 1 && text.split(delimiter).skip(1).all(|it| it.starts_with(' '));
        below.iter().rev().for_each(|line| lines.put_back(line.clone()));
        Ok(Self {
            line: row.first,
            delimiter,
            is_padded,
            may_have_escapes: !is_declared && (delimiter == '\t' || names.len() == 1),
            names: names.clone(),
            key,
            value,
            titles: reading.rows[..at].to_vec(),
            doubtful: doubtful.map(|(next, _)| next.first),
        })
    }
}

/// The lines in which the header must be, and the delimiters that it may have.
fn read_head(lines: &mut Lines, flags: &ColumnFlags) -> Result<(Vec<String>, Vec<char>)> {
    let (mut head, mut size, mut delimiters) = (Vec::new(), 0, DELIMITERS.to_vec());
    let last = lines.number.max(flags.header_line.unwrap_or(0)) + LINES;
    while lines.number < last
        && size <= MAX_TEXT
        && let Some(line) = lines.next_line()?
    {
        let named = line.trim_matches('"').strip_prefix("sep=").and_then(|it| it.chars().next());
        match named.filter(|_| head.is_empty()) {
            Some(delimiter) if !delimiter.is_ascii() => {
                let what = format!("names the delimiter {delimiter:?}, which is not ASCII");
                return Err(lines.mistake(lines.number, what).hint("save the file with commas"));
            }
            Some(delimiter) => delimiters = vec![delimiter],
            None => {
                size += line.len() as u64;
                head.push(line);
            }
        }
    }
    Ok((head, delimiters))
}

/// The error for a file in which no row has the key's column. It shows the likely header from `line` on.
fn missing(lines: &Lines, flags: &ColumnFlags, readings: &[Reading], line: u64) -> CliError {
    let rows = readings.iter().flat_map(|it| it.rows.iter().take(HEADER_ROWS));
    let rows = Vec::from_iter(rows.filter(|row| row.first >= line));
    let hint = "specify the key column with --key NAME; if the file has no header, add one";
    let is_object = |row: &&&Cells| row.cells.first().is_some_and(|cell| cell.starts_with("{\""));
    if let Some(object) = rows.iter().find(is_object) {
        let what = format!("is not JSON, unlike line {}", object.first);
        return lines.mistake(line, what).hint("remove the lines above the first object");
    }
    let first = rows.iter().min_by_key(|row| (row.first, usize::MAX - row.cells.len()));
    let Some(first) = first else {
        return lines
            .mistake(line, format!("is not a header that contains {:?}", flags.key))
            .hint(hint);
    };
    if rows.iter().any(|row| row.first == first.first && row.cells.is_empty()) && first.filled() < 2
    {
        return lines
            .mistake(first.first, "has a quote that is not closed, or text after a closing quote")
            .hint(csv::QUOTES);
    }
    // A title has one cell, and its words would not help.
    let is_title = first.filled() == 1 && flags.header_line.is_none();
    let wide = rows.iter().filter(|row| is_title && row.filled() > 1).min_by_key(|row| row.first);
    let shown = wide.unwrap_or(first);
    let what = format!("has the columns {:?}, and no header contains {:?}", shown.cells, flags.key);
    lines.mistake(shown.first, what).hint(hint)
}
