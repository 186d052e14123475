//! Reads the keys and values of `quorate kv import` from JSON lines or CSV.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;

use quorate_client::limits::MAX_BYTES_AT_ONCE;
use quorate_ledger::state::MAX_KEY;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::csv;
use super::lines::Lines;
use super::posts::object;
use super::spool::{Records, Spool};
use crate::args::ColumnFlags;
use crate::error::{CliError, Result};

const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];
/// In how many lines with text the header is looked for. A report can have a title above it.
const HEADER_LINES: usize = 20;

/// The rows of a file.
pub struct Rows {
    pub records: Records,
    /// The lines with text above the header of a CSV file.
    pub titles: Vec<u64>,
}

/// Reads and checks the whole input.
pub fn read(mut lines: Lines, flags: &ColumnFlags) -> Result<Rows> {
    lines.advice = "save it as UTF-8; what Excel saves as plain CSV in western languages needs --encoding windows-1252";
    let mut table = Table { spool: Spool::new()?, seen: HashMap::new() };
    let mut titles = Vec::new();
    if let Some(first) = lines.next_filled()? {
        let start = first.trim_start();
        let is_list = start
            .strip_prefix('[')
            .is_some_and(|rest| rest.trim_start().chars().next().is_none_or(|next| next == '{'));
        let is_json = start.starts_with('{') || is_list;
        lines.put_back(first);
        if is_json {
            read_json(&mut lines, flags, &mut table)?;
        } else {
            let header = Header::find(&mut lines, flags, &mut titles)?;
            read_csv(&mut lines, &header, &mut table)?;
        }
    }
    let records = table.spool.finish()?;
    if records.count == 0 {
        return Err(CliError::usage(format!("{} has no rows", lines.name())));
    }
    Ok(Rows { records, titles })
}

/// The rows so far.
struct Table {
    spool: Spool,
    /// The line of each key.
    seen: HashMap<Box<str>, u64>,
}

impl Table {
    fn add(&mut self, lines: &Lines, line: u64, key: &str, value: &str) -> Result<()> {
        let what = if key.is_empty() {
            "has an empty key".to_owned()
        } else if key.len() > MAX_KEY {
            format!("has a key of more than {MAX_KEY} bytes")
        } else if value.len() > MAX_BYTES_AT_ONCE {
            format!("has a value of more than {} KiB", MAX_BYTES_AT_ONCE >> 10)
        } else if let Some(first) = self.seen.insert(key.into(), line) {
            let error = lines.mistake(line, format!("has the key {key:?}, as line {first} has"));
            return Err(
                error.hint("keep one of the rows, or name a column without repetitions by --key")
            );
        } else {
            return self.spool.push(line, key, value);
        };
        Err(lines.mistake(line, what))
    }
}

/// The members of a JSON object, also those that it has twice.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut object: A) -> Result<Self, A::Error> {
        while let Some(member) = object.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

fn read_json(lines: &mut Lines, flags: &ColumnFlags, table: &mut Table) -> Result<()> {
    let mut has_pairs = None;
    while let Some(line) = lines.next_filled()? {
        let (text, number) = (object(lines, &line)?, lines.number);
        let unreadable =
            |error| lines.mistake(number, format!("has a text that is no Unicode: {error}"));
        let Members(members) = serde_json::from_str(text).map_err(unreadable)?;
        let member = |name: &str, flag: &str| {
            let mut found = members.iter().filter(|(given, _)| given == name);
            match (found.next(), found.next()) {
                (Some((_, value)), None) => Ok(value.get()),
                (Some(_), _) => Err(lines.mistake(number, format!("has the field {name:?} twice"))),
                (None, _) => Err(lines
                    .mistake(number, format!("has no field {name:?}"))
                    .hint(format!("{flag} NAME chooses the field"))),
            }
        };
        let plain = |json: &str| match json.starts_with('"') {
            true => serde_json::from_str::<String>(json).map_err(unreadable),
            false => Ok(json.to_owned()),
        };
        let key = member(&flags.key, "--key")?;
        if !key.starts_with(|first: char| matches!(first, '"' | '-' | '0'..='9')) {
            return Err(lines.mistake(number, "has a key that is neither a text nor a number"));
        }
        let is_pair = flags.key != "value"
            && members.len() == 2
            && members.iter().any(|(name, _)| name == "value");
        let value = match &flags.value {
            Some(name) => plain(member(name, "--value")?)?,
            None if !*has_pairs.get_or_insert(is_pair) => text.to_owned(),
            None if is_pair => plain(member("value", "--value")?)?,
            None => {
                let what = "has other fields than a key and \"value\", unlike the first";
                return Err(lines
                    .mistake(number, what)
                    .hint("--value value leaves the others out"));
            }
        };
        table.add(lines, number, &plain(key)?, &value)?;
    }
    Ok(())
}

/// The first row of a CSV file.
struct Header {
    delimiter: char,
    /// Whether a space follows each delimiter, as people type it.
    is_padded: bool,
    names: Vec<String>,
    key: usize,
    /// `None`: the value is the whole row.
    value: Option<usize>,
}

/// The column with this name, in any case if none has exactly this one.
fn column(names: &[String], name: &str) -> Option<usize> {
    let similar = || names.iter().position(|it| it.to_lowercase() == name.to_lowercase());
    names.iter().position(|it| it == name).or_else(similar)
}

impl Header {
    /// Finds the first line that has the key's column. That also tells the delimiter, and a file without a header
    /// does not lose its first row.
    fn find(lines: &mut Lines, flags: &ColumnFlags, titles: &mut Vec<u64>) -> Result<Self> {
        let (mut delimiters, mut first) = (DELIMITERS.to_vec(), None);
        while titles.len() < HEADER_LINES
            && let Some(line) = lines.next_filled()?
        {
            let named =
                line.trim_matches('"').strip_prefix("sep=").and_then(|it| it.chars().next());
            if let Some(delimiter) = named.filter(|_| titles.is_empty()) {
                delimiters = vec![delimiter];
                continue;
            }
            let rows = delimiters.iter().filter_map(|&delimiter| {
                let cells = csv::cells_of(&line, delimiter)?;
                Some((delimiter, Vec::from_iter(cells.iter().map(|cell| cell.trim().to_owned()))))
            });
            // Of equals the last one wins, and a file with one column has commas.
            let rows = Vec::from_iter(rows.rev());
            let with_key = rows.iter().filter_map(|row| Some((row, column(&row.1, &flags.key)?)));
            if let Some(((delimiter, names), key)) = with_key.max_by_key(|(row, _)| row.1.len()) {
                let is_padded =
                    names.len() > 1 && line.split(*delimiter).skip(1).all(|it| it.starts_with(' '));
                return Ok(Self {
                    is_padded,
                    ..Self::new(lines, flags, *delimiter, names.clone(), key)?
                });
            }
            let names = rows.into_iter().map(|(_, names)| names).max_by_key(Vec::len);
            if names.as_ref().is_none_or(|names| names.iter().any(|name| !name.is_empty())) {
                first.get_or_insert((lines.number, names.unwrap_or_default()));
                titles.push(lines.number);
            }
        }
        let (line, names) = first.unwrap_or((1, Vec::new()));
        let what = format!("has the columns {names:?}, and no header has {:?}", flags.key);
        let hint = "name the column of the keys with --key NAME; a file without a header needs one";
        Err(lines.mistake(line, what).hint(hint))
    }

    fn new(
        lines: &Lines,
        flags: &ColumnFlags,
        delimiter: char,
        names: Vec<String>,
        key: usize,
    ) -> Result<Self> {
        let mut named = BTreeSet::new();
        if let Some(name) = names.iter().find(|name| !name.is_empty() && !named.insert(*name)) {
            return Err(lines.mistake(lines.number, format!("has two columns called {name:?}")));
        }
        let value = match &flags.value {
            Some(name) => Some(column(&names, name).ok_or_else(|| {
                lines.mistake(lines.number, format!("has the columns {names:?}, and not {name:?}"))
            })?),
            None => column(&names, "value").filter(|at| named.len() == 2 && *at != key),
        };
        Ok(Self { delimiter, is_padded: false, names, key, value })
    }
}

fn read_csv(lines: &mut Lines, header: &Header, table: &mut Table) -> Result<()> {
    let Header { delimiter, is_padded, names, key, value } = header;
    // Spreadsheets add columns without a name for cells that only have a format.
    let width = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
    while let Some((line, cells)) = csv::next_row(lines, *delimiter, *is_padded)? {
        if cells.iter().all(|cell| cell.trim().is_empty()) {
            continue;
        }
        let is_lost = |(at, cell): (usize, &String)| {
            !cell.trim().is_empty() && names.get(at).is_none_or(String::is_empty)
        };
        let quote =
            format!("put a cell that contains {delimiter:?} in quotes, and name each column");
        if let Some(at) = cells.iter().enumerate().position(is_lost) {
            let what = format!("has text in column {}, which the header does not name", at + 1);
            return Err(lines.mistake(line, what).hint(quote));
        }
        if cells.len() < width {
            let what = format!("has {} of the {width} cells that the header names", cells.len());
            return Err(lines.mistake(line, what).hint("add empty cells, or remove the line"));
        }
        if cells.iter().zip(names).all(|(cell, name)| cell.trim() == name) {
            return Err(lines.mistake(line, "repeats the header").hint("remove the line"));
        }
        let key = &cells[*key];
        if key.trim() != key {
            let what = format!("has white space around its key {key:?}");
            return Err(lines
                .mistake(line, what)
                .hint("remove it; only JSON lines can have such keys"));
        }
        let whole = || {
            let named = names.iter().zip(&cells).filter(|(name, _)| !name.is_empty());
            serde_json::to_string(&BTreeMap::from_iter(named)).expect("texts are JSON")
        };
        table.add(lines, line, key, &value.map_or_else(whole, |at| cells[at].clone()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
