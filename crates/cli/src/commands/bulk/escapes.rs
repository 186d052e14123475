//! Recognises PostgreSQL's text format, which looks like tab-separated values but escapes NULL, backslashes and
//! control characters.

use crate::error::Result;
use crate::input::Lines;

/// How `COPY` writes NULL.
const NULL: &str = r"\N";
/// What can follow a backslash in the output of `COPY`.
const ESCAPED: [char; 7] = ['\\', 'b', 'f', 'n', 'r', 't', 'v'];

/// What the backslashes of a file say about its format.
#[derive(Default)]
pub struct Escapes {
    /// The first line that would store [`NULL`].
    null: Option<u64>,
    /// The first line that would store a backslash.
    backslash: Option<u64>,
    /// Whether the file has a backslash that `COPY` would have doubled.
    has_literal: bool,
}

impl Escapes {
    /// Notes a cell. `is_stored` says whether it becomes part of a key or a value.
    pub fn add(&mut self, line: u64, cell: &str, is_stored: bool) {
        if cell == NULL {
            if is_stored {
                self.null.get_or_insert(line);
            }
        } else if cell.contains('\\') {
            self.has_literal |= has_literal_backslash(cell);
            if is_stored {
                self.backslash.get_or_insert(line);
            }
        }
    }

    /// Refuses the file if it may be the output of `COPY`, and an escape would be stored.
    pub fn check(&self, lines: &Lines) -> Result<()> {
        let escape = self.backslash.filter(|_| !self.has_literal);
        let Some(line) = self.null.into_iter().chain(escape).min() else { return Ok(()) };
        let what = r"has an escape of PostgreSQL's text format, such as \N or \n";
        Err(lines.mistake(line, what).hint(
            "save the table with `COPY ... TO ... (FORMAT csv, HEADER)`; if the backslashes are part of the data, \
             add a first line that consists of `sep=` and a tab",
        ))
    }
}

fn has_literal_backslash(cell: &str) -> bool {
    let mut rest = cell;
    while let Some((_, after)) = rest.split_once('\\') {
        if !after.starts_with(ESCAPED) {
            return true;
        }
        rest = &after[1..];
    }
    false
}
