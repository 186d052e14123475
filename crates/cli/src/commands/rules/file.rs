//! The file with an application's rules, writers, indexes and examples, in TOML.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quorate_cel::Span;
use quorate_ledger::governance::privacy::{self, RuleParts};
use quorate_ledger::governance::{Coverage, quoted, visible};
use quorate_ledger::state::index::{Field, Indexed};
use quorate_replica::executor::values;
use serde::Deserialize;
use toml::{Spanned, Value};

use super::examples::Example;
use crate::args::{APPEND_ONLY, WRITE_ONCE};
use crate::error::{CliError, Result};
use crate::input;

/// The words that stand for an expression.
const PRESETS: [(&str, &str); 2] = [("append-only", APPEND_ONLY), ("write-once", WRITE_ONCE)];
const EVERYONE: &str = "everyone";

/// A map and a prefix.
pub type Keys = (String, String);

pub fn coverage((map, prefix): &Keys) -> Coverage {
    Coverage { map: map.clone(), prefix: prefix.clone() }
}

/// Who may write some keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Writers {
    Everyone,
    /// Names, or the keys of those who have none.
    Only(BTreeSet<String>),
}

/// The rules, the lists of writers and the indexes of a group, or of a file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RuleSet {
    pub rules: BTreeMap<Keys, String>,
    pub writers: BTreeMap<Keys, Writers>,
    pub indexes: BTreeSet<Indexed>,
}

/// An expression without what an editor may add to it.
pub fn plain(expression: &str) -> String {
    expression.replace("\r\n", "\n").trim_start_matches('\n').trim_end().to_owned()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Toml {
    #[serde(default)]
    map: BTreeMap<Spanned<String>, Table>,
    #[serde(default)]
    example: Vec<Example>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    detached: Option<Spanned<bool>>,
    rule: Option<Spanned<String>>,
    writers: Option<Spanned<Value>>,
    #[serde(default)]
    indexes: Vec<Spanned<String>>,
    #[serde(default)]
    prefix_index: bool,
    #[serde(default)]
    prefix: BTreeMap<Spanned<String>, Table>,
}

#[derive(Default)]
pub struct RulesFile {
    name: String,
    text: String,
    /// The maps that it names. It decides on all their rules, writers and indexes, and on no others.
    pub maps: BTreeSet<String>,
    pub wanted: RuleSet,
    pub examples: Vec<Example>,
    /// The bytes of the text with the string of each rule.
    strings: BTreeMap<Keys, std::ops::Range<usize>>,
    /// The byte at which each list of writers begins.
    pub lists: BTreeMap<Keys, usize>,
}

impl RulesFile {
    pub fn read(path: &Path) -> Result<Self> {
        Self::parse(input::name(path), &input::text(path)?)
    }

    pub fn parse(name: String, text: &str) -> Result<Self> {
        let mut file = Self { name, text: text.replace("\r\n", "\n"), ..Self::default() };
        let Toml { map: maps, example } = toml::from_str(&file.text).map_err(|error| {
            file.mistake(error.span().map_or(0, |it| it.start), error.message())
        })?;
        for (map, mut table) in maps {
            for (prefix, table) in std::mem::take(&mut table.prefix) {
                let at = prefix.span().start;
                if prefix.get_ref().is_empty() || !table.prefix.is_empty() {
                    return Err(
                        file.mistake(at, "a prefix is not empty, and has no prefixes of its own")
                    );
                }
                file.add((map.get_ref().clone(), prefix.into_inner()), table, at)?;
            }
            file.add((map.get_ref().clone(), String::new()), table, map.span().start)?;
            file.maps.insert(map.into_inner());
        }
        if file.maps.is_empty() {
            return Err(file.mistake(0, "the file names no map"));
        }
        Ok(Self { examples: example, ..file })
    }

    fn add(&mut self, keys: Keys, table: Table, at: usize) -> Result<()> {
        let Table { detached, rule, writers, indexes, prefix_index, .. } = table;
        let named = indexes.iter().map(|name| (name.get_ref().parse::<Field>(), name.span().start));
        for (field, at) in named.chain(prefix_index.then_some((Ok(Field::PREFIX), at))) {
            let indexed = Indexed {
                map: keys.0.clone(),
                field: field.map_err(|it| self.mistake(at, &it.to_string()))?,
            };
            indexed.check(false).map_err(|why| self.mistake(at, &why))?;
            if !keys.1.is_empty() {
                return Err(
                    self.mistake(at, "an index is on a whole map: move it to the map's own table")
                );
            }
            self.wanted.indexes.insert(indexed);
        }
        if let Some(rule) = rule {
            values::check(&coverage(&keys), false).map_err(|why| self.mistake(at, &why))?;
            let preset = PRESETS.iter().find(|(word, _)| word == rule.get_ref());
            self.wanted.rules.insert(keys.clone(), plain(preset.map_or(rule.get_ref(), |it| it.1)));
            self.strings.insert(keys.clone(), rule.span());
        }
        if let Some(detached) = detached {
            self.set_detached(&keys, &detached)?;
        }
        let Some(writers) = writers else { return Ok(()) };
        let list = match writers.get_ref() {
            Value::String(word) if word == EVERYONE => Some(Writers::Everyone),
            Value::Array(all) => all
                .iter()
                .map(|it| it.as_str().map(str::to_owned))
                .collect::<Option<_>>()
                .map(Writers::Only),
            _ => None,
        };
        let at = writers.span().start;
        let list = list.ok_or_else(|| {
            self.mistake(at, "`writers` is a list of names in quotes, or \"everyone\"")
        })?;
        self.wanted.writers.insert(keys.clone(), list);
        self.lists.insert(keys, at);
        Ok(())
    }

    /// Puts the guard before the rule of a map with `detached = true`.
    fn set_detached(&mut self, keys: &Keys, detached: &Spanned<bool>) -> Result<()> {
        let at = detached.span().start;
        if !privacy::can_be_detached(&coverage(keys)) {
            let why = "`detached` is for one whole map of the group: not for a prefix, `*`, `erase:MAP` or a chain's map";
            return Err(self.mistake(at, why));
        }
        if *detached.get_ref() {
            values::check(&coverage(keys), false).map_err(|why| self.mistake(at, &why))?;
            let rule = privacy::guarded(self.wanted.rules.get(keys).map(String::as_str));
            self.wanted.rules.insert(keys.clone(), rule);
        }
        Ok(())
    }

    /// The expression that the file has for some keys, without the guard of a detached map.
    pub fn expression(&self, keys: &Keys) -> Option<&str> {
        RuleParts::of(&coverage(keys), self.wanted.rules.get(keys)?).further
    }

    /// A finding about the part of the text that begins at this byte.
    pub fn finding(&self, at: usize, what: &str) -> String {
        let (line, column) = Span { start: at, end: at }.line_and_column(&self.text);
        format!("{}, line {line}, column {column}: {}", self.name, visible(what.trim_end()))
    }

    pub fn mistake(&self, at: usize, what: &str) -> CliError {
        CliError::usage(self.finding(at, what))
            .hint("docs/reference/rules-file.md describes the file")
    }

    /// The byte of the text for a part of [`Self::expression`]. With escapes in its string, that is where the string begins.
    pub fn place(&self, keys: &Keys, part: Span) -> usize {
        let string = &self.strings[keys];
        let rule = self.expression(keys).unwrap_or_default();
        let within = self.text.get(string.clone()).and_then(|text| text.find(rule));
        string.start + within.map_or(0, |start| start + part.start)
    }
}

/// A string of TOML. One of several lines keeps them.
fn string(text: &str) -> String {
    let is_plain = !text.contains("'''")
        && !text.contains(|it: char| it.is_control() && it != '\n' && it != '\t');
    if is_plain && text.contains('\n') {
        format!("'''\n{text}\n'''")
    } else {
        Value::from(text).to_string()
    }
}

fn key(text: &str) -> String {
    let is_bare = !text.is_empty()
        && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"_-".contains(&it));
    // Each string of JSON is one of TOML, if DEL is escaped.
    if is_bare {
        text.to_owned()
    } else {
        serde_json::Value::from(text).to_string().replace('\x7f', "\\u007f")
    }
}

impl RuleSet {
    /// The text of a file.
    pub fn to_toml(&self) -> String {
        let indexed = Vec::from_iter(self.indexes.iter().map(|it| (it.map.clone(), String::new())));
        let tables =
            BTreeSet::from_iter(self.rules.keys().chain(self.writers.keys()).chain(&indexed));
        let table = |keys @ (map, prefix): &Keys| {
            let below =
                if prefix.is_empty() { String::new() } else { format!(".prefix.{}", key(prefix)) };
            let mut text = format!("[map.{}{below}]\n", key(map));
            let parts = self.rules.get(keys).map(|rule| RuleParts::of(&coverage(keys), rule));
            if parts.is_some_and(|parts| parts.is_detached) {
                text += "detached = true\n";
            }
            if let Some(rule) = parts.and_then(|parts| parts.further) {
                let preset = PRESETS.iter().find(|(_, expression)| *expression == rule);
                text += &format!("rule = {}\n", string(preset.map_or(rule, |it| it.0)));
            }
            text.extend(self.writers.get(keys).map(|writers| match writers {
                Writers::Everyone => format!("writers = \"{EVERYONE}\"\n"),
                Writers::Only(names) => {
                    format!("writers = {}\n", Value::from(Vec::from_iter(names.iter().cloned())))
                }
            }));
            let fields = self
                .indexes
                .iter()
                .filter(|it| it.map == *map && prefix.is_empty())
                .map(|it| it.field.name());
            let names = Vec::from_iter(fields.clone().flatten());
            text.extend((!names.is_empty()).then(|| format!("indexes = {}\n", Value::from(names))));
            text.extend(fields.filter(Option::is_none).map(|_| "prefix_index = true\n"));
            text
        };
        Vec::from_iter(tables.into_iter().map(table)).join("\n")
    }
}

impl From<&Writers> for quorate_client::answers::consortium::WriterList {
    fn from(writers: &Writers) -> Self {
        match writers {
            Writers::Everyone => Self::Everyone,
            Writers::Only(names) => Self::Only(names.iter().map(|name| quoted(name)).collect()),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_mistake_names_its_line() {
        for (text, words) in [
            ("# orders\r\n[map.a]\r\nrlue = 'true'", "line 3, column 1: unknown field `rlue`"),
            ("[map.a]\nwriters = 'Bob'", "line 2, column 11: `writers` is a list"),
            ("[map.a]\n[map.a]", "line 2"),
            ("\n[map.'quorate.rules']\nrule = 'true'", "line 2, column 6: no rule covers"),
            ("[map.a]\nindexes = ['b..c']", "line 2, column 12: a field is a name"),
            ("[map.a.prefix.b]\nindexes = ['c']", "an index is on a whole map"),
            (
                "[map.a.prefix.b]\ndetached = false",
                "line 2, column 12: `detached` is for one whole map",
            ),
            ("[map.'*']\ndetached = true", "`detached` is for one whole map"),
            ("[map.a]\ndetached = 'yes'", "line 2, column 12"),
            ("# nothing", "names no map"),
        ] {
            let error = RulesFile::parse("f".to_owned(), text).err().expect(text);
            assert!(error.message.contains(words), "{error}");
        }
        let file = RulesFile::parse("f".to_owned(), "[map.a]\nrule = '''\ntrue &&\n  x\n'''")
            .expect("a file");
        let at = file.place(&("a".to_owned(), String::new()), Span { start: 10, end: 11 });
        assert_eq!(file.finding(at, "x"), "f, line 4, column 3: x");
    }

    #[test]
    fn a_detached_map_is_exported_as_it_was_written() {
        let text = "[map.a]\ndetached = true\n\n[map.b]\ndetached = true\nrule = \"old == x\"\n";
        let file = RulesFile::parse("f".to_owned(), text).expect("a file");
        assert_eq!(file.wanted.to_toml(), text);
        let at = file.place(&("b".to_owned(), String::new()), Span { start: 7, end: 8 });
        assert_eq!(file.finding(at, "x"), "f, line 6, column 16: x");
    }

    proptest! {
        #[test]
        fn an_exported_file_reads_as_what_it_was_made_of(
            keys in ("[a-c .\"é]{1,4}", "[a'\"\\\\\n\x7f/]{0,4}"), rule in "[a'\"\\\\\n\t #\x01]{0,12}", name in "[a'\" ]{1,4}"
        ) {
            let writers = [(keys.clone(), Writers::Only([name].into()))].into();
            let fields = [Field::PREFIX, "a.\"b".parse().expect("a field")];
            let indexes = fields.map(|field| Indexed { map: keys.0.clone(), field }).into();
            let set = RuleSet { rules: [(keys, plain(&rule))].into(), writers, indexes };
            prop_assert_eq!(RulesFile::parse(String::new(), &set.to_toml()).expect("a file").wanted, set);
        }
    }
}
