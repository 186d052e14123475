//! Runs the example writes of a file with the executor's own judge, on maps that begin empty.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::proto::{MapWrite, WritersItem};
use quorate_ledger::governance::detached::{Readers, Reference};
use quorate_ledger::governance::maps::{RULES, WRITERS};
use quorate_ledger::governance::{quoted, rule_value};
use quorate_ledger::state::index::{INDEXES, Index};
use quorate_ledger::state::{SYSTEM, State, StateView, WriteSet, number};
use quorate_node::review::{Party, Reviewer};
use quorate_replica::executor::access::Target;
use quorate_replica::executor::values::{Asker, Case, Judge};
use quorate_replica::executor::writers;
use quorate_replica::limits::MAX_TRX_UNITS;
use serde::Deserialize;
use toml::{Spanned, Value};

use super::file::{RuleSet, RulesFile, Writers, coverage};
use crate::error::Result;
use crate::input::time;

type ByKey<T> = BTreeMap<String, BTreeMap<String, T>>;

/// One transaction, and what must become of it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Example {
    name: Spanned<String>,
    #[serde(default)]
    sender: String,
    time: Option<String>,
    /// Entries that are stored first, past the rules.
    #[serde(default)]
    given: ByKey<String>,
    #[serde(default)]
    put: ByKey<String>,
    #[serde(default)]
    detached: ByKey<DetachedValue>,
    #[serde(default)]
    add: ByKey<i64>,
    #[serde(default)]
    delete: BTreeMap<String, Vec<String>>,
    /// `true`, or a part of the refusal.
    refused: Option<Value>,
}

/// What a rule sees of a detached value that an example writes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DetachedValue {
    #[serde(default)]
    size: u64,
    /// The readers beside the writer; `None` for all members.
    readers: Option<BTreeSet<String>>,
}

fn entries<T>(all: &ByKey<T>) -> impl Iterator<Item = (&str, &str, &T)> {
    all.iter().flat_map(|(map, keys)| keys.iter().map(move |(key, value)| (&**map, &**key, value)))
}

fn add(writes: &mut WriteSet, map: &str, key: &str, value: Option<&str>) -> Result<(), String> {
    if map.starts_with(SYSTEM) || map.contains('/') {
        return Err("an example writes only the group's own maps".to_owned());
    }
    if writes.get(map, key.as_bytes()).is_some() {
        return Err(format!("it writes the key {} twice", quoted(key)));
    }
    let written = match value {
        Some(value) => writes.put(map, key.as_bytes(), value.as_bytes()),
        None => writes.delete(map, key.as_bytes()),
    };
    written.map_err(|error| error.to_string())
}

/// A group with the rules that it would have, and without entries.
pub struct Bench<'a> {
    state: State,
    reviewer: &'a Reviewer,
    private: bool,
}

impl<'a> Bench<'a> {
    pub fn new(set: &RuleSet, reviewer: &'a Reviewer, private: bool) -> Result<Self, String> {
        let (mut bench, mut rows) =
            (Self { state: State::new(), reviewer, private }, WriteSet::new());
        for (keys, rule) in &set.rules {
            rows.put(RULES, coverage(keys).row(), rule_value(rule)).map_err(|it| it.to_string())?;
        }
        for (keys @ (map, prefix), list) in &set.writers {
            let mut item =
                WritersItem { map: map.clone(), prefix: prefix.clone(), ..WritersItem::default() };
            match list {
                Writers::Everyone => item.everyone = true,
                Writers::Only(names) => item
                    .writers
                    .extend(names.iter().filter_map(|it| Some(bench.key(it)?.as_bytes().to_vec()))),
            }
            rows.put(WRITERS, coverage(keys).row(), item.encode_to_vec())
                .map_err(|it| it.to_string())?;
        }
        for (number, indexed) in (0..).zip(&set.indexes) {
            let index = Index { number, uncounted: None };
            rows.put(INDEXES, indexed.row(), index.encode()).map_err(|it| it.to_string())?;
        }
        bench.state.apply(&rows);
        Ok(bench)
    }

    fn party(&self, name: &str) -> Option<&'a Party> {
        self.reviewer.parties.iter().flatten().find(|party| party.name == name || party.key == name)
    }

    /// The key of the member with this name, or the key that the text is.
    pub fn key(&self, name: &str) -> Option<MemberPublicKey> {
        self.party(name).map_or(name, |party| &party.key).parse().ok()
    }

    /// Runs the examples in their order, and returns a sentence for each that fails. An accepted write stays.
    pub fn run(&mut self, file: &RulesFile) -> Result<Vec<String>> {
        let mut failures = Vec::new();
        for example in &file.examples {
            let (at, name) = (example.name.span().start, quoted(example.name.get_ref()));
            let wrong = |why: &str| file.mistake(at, &format!("the example {name}: {why}"));
            let expected = match &example.refused {
                None | Some(Value::Boolean(false)) => None,
                Some(Value::Boolean(true)) => Some(""),
                Some(Value::String(part)) => Some(&**part),
                Some(_) => {
                    return Err(wrong("`refused` is true, or a part of the refusal in quotes"));
                }
            };
            let failure = match (self.refusal(example).map_err(|why| wrong(&why))?, expected) {
                (None, None) => continue,
                (Some(refusal), Some(part)) if refusal.contains(part) => continue,
                (None, Some(_)) => "must be refused, but the rules accept it".to_owned(),
                (Some(refusal), None) => format!("must pass, but {refusal}"),
                (Some(refusal), Some(part)) => {
                    format!("must be refused with {}, but {refusal}", quoted(part))
                }
            };
            failures.push(file.finding(at, &format!("the example {name} {failure}")));
        }
        Ok(failures)
    }

    /// A reference such as an upload of this sender would get.
    fn reference(&self, sender: &str, value: &DetachedValue) -> Result<Reference, String> {
        let member = |name: &str| {
            let member = self.party(name).map(|party| party.member().to_owned());
            member.ok_or_else(|| format!("no member has the name {}", quoted(name)))
        };
        let readers = match &value.readers {
            None => Readers::All,
            Some(names) => {
                let names = names.iter().map(String::as_str).chain([sender]).map(member);
                Readers::Named(Vec::from_iter(names.collect::<Result<BTreeSet<_>, String>>()?))
            }
        };
        let writer = member(sender)?;
        Ok(Reference {
            commitment: Digest::default(),
            size: value.size,
            writer,
            readers,
            after: 0,
            until: 0,
        })
    }

    fn writes(&mut self, example: &Example) -> Result<WriteSet, String> {
        let (mut given, mut writes) = (WriteSet::new(), WriteSet::new());
        entries(&example.given)
            .try_for_each(|(map, key, value)| add(&mut given, map, key, Some(value)))?;
        self.state.apply(&given);
        entries(&example.put)
            .try_for_each(|(map, key, value)| add(&mut writes, map, key, Some(value)))?;
        for (map, key, value) in entries(&example.detached) {
            add(&mut writes, map, key, Some(&self.reference(&example.sender, value)?.encode()))?;
        }
        for (map, key, amount) in entries(&example.add) {
            let sum = number::sum(self.state.get(map, key.as_bytes()).as_deref(), *amount);
            let sum = sum.ok_or_else(|| {
                format!("the key {} has no number to which it can add", quoted(key))
            })?;
            add(&mut writes, map, key, Some(&sum.to_string()))?;
        }
        for (map, keys) in &example.delete {
            keys.iter().try_for_each(|key| add(&mut writes, map, key, None))?;
        }
        if writes.is_empty() {
            Err("it needs `put`, `detached`, `add` or `delete`".to_owned())
        } else {
            Ok(writes)
        }
    }

    /// The sentence with which the group would refuse an example.
    fn refusal(&mut self, example: &Example) -> Result<Option<String>, String> {
        let (writes, name) = (self.writes(example)?, &*example.sender);
        let time_ns =
            example.time.as_deref().map_or(Ok(quorate_node::clock::now_ns()), time::end)?;
        let (key, has_names) =
            (self.key(name), self.reviewer.parties.iter().flatten().next().is_some());
        let sender = match self.party(name) {
            Some(party) => quorate_cel::Sender {
                key: &party.key,
                name: &party.name,
                role: party.role.name(),
                member: party.member(),
            },
            // A mistyped sender would be refused, and so prove nothing.
            None if has_names && !name.is_empty() => {
                return Err(format!("no member has the name {}", quoted(name)));
            }
            None if key.is_some() => {
                quorate_cel::Sender { key: name, name: "", role: "", member: "" }
            }
            None => quorate_cel::Sender { key: "", name, role: "", member: "" },
        };
        let signer = key.map_or(Sender::Address(String::new()), Sender::Key);
        let targets = writes.iter().map(|(map, key, _)| Target { ledger: "", map, key });
        if let Err(list) = writers::permit(&self.state, &signer, targets) {
            return Ok(Some(format!("{list} does not name the sender among its writers")));
        }
        let (state, edition) = (&StateView::new(&self.state), self.reviewer.edition);
        let case =
            Case { edition, state, private: self.private, time_ns, sender: Asker::Stated(sender) };
        let Some(objection) = Judge::explaining().objection(&case, &writes, MAX_TRX_UNITS) else {
            self.state.apply(&writes);
            return Ok(None);
        };
        let (map, key) = objection.write();
        let write = [MapWrite { map: map.to_owned(), key: key.to_vec(), ..MapWrite::default() }];
        Ok(Some(format!(
            "{} {}",
            objection.breach(&write).words(&write),
            objection.part().unwrap_or_default()
        )))
    }
}
