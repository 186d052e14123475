//! The arrows within a crate: which child modules of a folder may import which.

mod modules;
mod tests;
mod tokens;

use std::collections::{BTreeMap, BTreeSet};

use quorate_tests::root;

use self::Code::{Product, WithTests};
use self::Rule::{Apart, Floors, NoCircle};
use self::modules::{Arrows, Crate};

/// Each row has a folder below `crates`, the code that counts, and a rule for the modules in that folder.
const RULES: &[(&str, Code, Rule)] = &[
    ("consensus/src", WithTests, Apart("honeybadger modsmart raft")),
    (
        "ledger/src",
        Product,
        Floors(&[
            "mutants",
            "encoding",
            "chain",
            "state",
            "parallel",
            "governance",
            "service",
            "proofs",
            // The stable paths for other people's programs.
            "format group view",
        ]),
    ),
    ("ledger/src/encoding", Product, NoCircle),
    ("ledger/src/chain", Product, NoCircle),
    ("ledger/src/state", Product, NoCircle),
    ("ledger/src/parallel", Product, NoCircle),
    ("ledger/src/governance", Product, NoCircle),
    ("ledger/src/service", Product, NoCircle),
    ("ledger/src/proofs", Product, NoCircle),
    ("node/src", WithTests, NoCircle),
    (
        "replica/src",
        Product,
        Floors(&[
            "api backlog fields kv limits link packing",
            "detached executor",
            "driver incident machine main_group",
            "blocks cft parallel",
            "replay testing",
        ]),
    ),
    ("replica/src", Product, Apart("blocks cft parallel")),
    (
        "server/src",
        Product,
        Floors(&[
            "limits",
            "http",
            "shared",
            "kv",
            "own",
            "ccf page quorum",
            "router routes",
            "service",
            "server",
        ]),
    ),
];

/// The code whose imports count.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Code {
    /// All but `#[cfg(test)]`, because the tests of a low module may need a whole member or server.
    Product,
    WithTests,
}

/// What the modules of a folder obey. A text names modules, with spaces between them.
#[derive(Clone, Copy)]
enum Rule {
    /// They import each other in no circle.
    NoCircle,
    /// As [`NoCircle`]. Also each module lies on one of these floors, lowest first, and imports none of a higher one.
    Floors(&'static [&'static str]),
    /// None of these imports another of them.
    Apart(&'static str),
}

impl Rule {
    /// A sentence for each way in which these arrows break the rule.
    fn breaches(self, arrows: &Arrows) -> Vec<String> {
        let lists: &[&str] = match &self {
            NoCircle => &[],
            Floors(floors) => floors,
            Apart(modules) => std::slice::from_ref(modules),
        };
        let numbered = lists
            .iter()
            .enumerate()
            .flat_map(|(n, list)| list.split(' ').map(move |module| (module, n)));
        let floor: BTreeMap<&str, usize> = numbered.collect();
        let unknown = floor.keys().filter(|module| !arrows.contains_key(**module));
        let mut found =
            Vec::from_iter(unknown.map(|module| format!("there is no module {module}")));
        for (from, imported) in arrows {
            let own = floor.get(from.as_str());
            if own.is_none() && matches!(self, Floors(_)) {
                found.push(format!("{from} lies on no floor"));
            }
            for (to, place) in imported {
                let Some((own, other)) = own.zip(floor.get(to.as_str())) else { continue };
                if own < other || matches!(self, Apart(_)) {
                    found.push(format!("{from} may not import {to} ({place})"));
                }
            }
        }
        if !matches!(self, Apart(_)) {
            let mut done = BTreeSet::new();
            found.extend(arrows.keys().find_map(|first| circle(arrows, &[first], &mut done)));
        }
        found
    }
}

/// Describes a circle that `path` leads to. `done` has the modules that the search has entered before.
fn circle<'a>(
    arrows: &'a Arrows,
    path: &[&'a str],
    done: &mut BTreeSet<&'a str>,
) -> Option<String> {
    let (last, before) = path.split_last()?;
    if let Some(start) = before.iter().position(|module| module == last) {
        let step = |pair: &[&str]| format!(" -> {} ({})", pair[1], arrows[pair[0]][pair[1]]);
        return Some(format!(
            "a circle: {last}{}",
            String::from_iter(path[start..].windows(2).map(step))
        ));
    }
    let next = arrows.get(*last).filter(|_| done.insert(last))?;
    next.keys().find_map(|next| circle(arrows, &[path, &[next.as_str()]].concat(), done))
}

#[test]
fn the_modules_of_each_folder_import_each_other_only_as_its_rules_allow() {
    let (mut crates, mut found) = (BTreeMap::new(), Vec::new());
    for (folder, code, rule) in RULES {
        let (name, below) = folder.split_once("/src").expect("a folder of a crate's sources");
        let src = root().join("crates").join(name).join("src");
        let read = || Crate::read(&|file| std::fs::read_to_string(src.join(file)).ok());
        let arrows = crates.entry(name).or_insert_with(read).arrows(below, *code);
        assert!(arrows.values().any(|to| !to.is_empty()), "no import was found in {folder}");
        found.extend(rule.breaches(&arrows).iter().map(|breach| format!("{folder}: {breach}")));
    }
    assert!(found.is_empty(), "move what is shared to a lower module:\n{}", found.join("\n"));
}
