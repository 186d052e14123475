//! Splits CSV into rows and cells, by RFC 4180 with any delimiter.
//!
//! The parser of `csv_core` never reports an error: after a quote that is not closed, it takes the following rows for
//! one cell. So each quoted cell is written again, and must equal the text from which it was read.

use csv_core::{ReadFieldResult, Reader, ReaderBuilder, Terminator};
use quorate_node::limits::MAX_TEXT;

use crate::error::Result;
use crate::input::Lines;

pub const QUOTES: &str =
    "enclose a cell that contains quotes in quotes, and double each quote inside it";

/// A row near the beginning of a file, without white space around its cells.
#[derive(Clone)]
pub struct Cells {
    /// Its first line.
    pub first: u64,
    /// Its last line.
    pub last: u64,
    /// Empty if its quotes are wrong.
    pub cells: Vec<String>,
}

impl Cells {
    /// How many cells have text.
    pub fn filled(&self) -> usize {
        filled(&self.cells).count()
    }

    /// Whether another row has the same texts in the same order.
    pub fn repeats(&self, other: &[String]) -> bool {
        filled(&self.cells).eq(filled(other))
    }
}

/// The cells that have text, without white space around it.
pub fn filled(cells: &[String]) -> impl Iterator<Item = &str> {
    cells.iter().map(|cell| cell.trim()).filter(|cell| !cell.is_empty())
}

/// The rows with text in some lines, of which the first has the number `start`. A line with wrong quotes is a row
/// without cells, because it may be a title.
pub fn first_rows(lines: &[String], start: u64, delimiter: char) -> Vec<Cells> {
    let (mut rows, mut at) = (Vec::new(), 0);
    let mut parser = Parser::new(delimiter, false);
    while at < lines.len() {
        parser.begin_row();
        let mut is_right = true;
        let length = lines[at..].iter().position(|line| {
            is_right = parser.add(line.trim_start_matches('\u{feff}'));
            !is_right || !parser.is_in_quotes()
        });
        let length = length.filter(|_| is_right);
        let cells =
            parser.cells.iter().filter(|_| length.is_some()).map(|cell| cell.trim().to_owned());
        let (first, further) = (start + at as u64, length.unwrap_or(0));
        let found = Cells { first, last: first + further as u64, cells: cells.collect() };
        if length.is_none() || found.filled() > 0 {
            rows.push(found);
        }
        at += further + 1;
    }
    rows
}

/// Reads rows line by line.
pub struct Parser {
    reader: Reader,
    /// Whether the spaces before a cell are not part of it.
    is_padded: bool,
    /// The finished cells of the row.
    cells: Vec<String>,
    /// The unfinished cell.
    cell: Vec<u8>,
    /// The text from which the unfinished cell was read.
    source: String,
    buffer: Vec<u8>,
}

impl Parser {
    /// # Panics
    /// If the delimiter is not ASCII.
    pub fn new(delimiter: char, is_padded: bool) -> Self {
        assert!(delimiter.is_ascii(), "the delimiter is one byte");
        let reader = ReaderBuilder::new()
            .delimiter(delimiter as u8)
            .terminator(Terminator::Any(b'\n'))
            .build();
        Self {
            reader,
            is_padded,
            cells: Vec::new(),
            cell: Vec::new(),
            source: String::new(),
            buffer: Vec::new(),
        }
    }

    /// The next row, and the number of its first line. A line break in a cell becomes LF.
    pub fn next_row(&mut self, lines: &mut Lines) -> Result<Option<(u64, Vec<String>)>> {
        let Some(mut line) = lines.next_filled()? else { return Ok(None) };
        let first = lines.number;
        let mut size = 0;
        self.begin_row();
        loop {
            if !self.add(&line) {
                let what = "has a quoted cell with text after its closing quote";
                return Err(lines.mistake(first, what).hint(QUOTES));
            }
            if !self.is_in_quotes() {
                return Ok(Some((first, std::mem::take(&mut self.cells))));
            }
            size += line.len() as u64 + 1;
            line = match lines.next_line()? {
                Some(next) if size <= MAX_TEXT => next,
                _ => {
                    return Err(lines
                        .mistake(first, "has a quote that is not closed")
                        .hint(QUOTES));
                }
            };
        }
    }

    fn begin_row(&mut self) {
        self.reader.reset();
        self.cells.clear();
        self.cell.clear();
        self.source.clear();
    }

    /// Whether the last cell continues in the next line.
    fn is_in_quotes(&self) -> bool {
        self.source.starts_with('"')
    }

    /// Returns `false` if there is text after a closing quote.
    fn add(&mut self, line: &str) -> bool {
        let line = format!("{line}\n");
        self.buffer.resize(line.len(), 0);
        let mut rest = line.as_str();
        while !rest.is_empty() {
            // People type a space after a comma.
            let trimmed = rest.trim_start_matches(' ');
            if self.source.is_empty() && (self.is_padded || trimmed.starts_with('"')) {
                rest = trimmed;
            }
            let (result, read, written) = self.reader.read_field(rest.as_bytes(), &mut self.buffer);
            self.cell.extend_from_slice(&self.buffer[..written]);
            self.source.push_str(&rest[..read]);
            rest = &rest[read..];
            if matches!(result, ReadFieldResult::Field { .. }) && !self.finish_cell() {
                return false;
            }
        }
        true
    }

    /// Returns `false` if there is text after the cell's closing quote.
    fn finish_cell(&mut self) -> bool {
        let mut cell =
            String::from_utf8(std::mem::take(&mut self.cell)).expect("only ASCII is removed");
        // The delimiter, or the end of the line.
        self.source.pop();
        if self.source.starts_with('"') {
            let quoted = self.source.trim_end_matches(' ');
            cell.truncate(cell.len() - (self.source.len() - quoted.len()));
            if quoted != format!("\"{}\"", cell.replace('"', "\"\"")) {
                return false;
            }
        }
        self.source.clear();
        self.cells.push(cell);
        true
    }
}
