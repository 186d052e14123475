//! `nextest.toml` and `slow-tests` in `.config` select tests by name, and nextest does not notice a
//! name that fits no test.

use std::collections::BTreeSet;

use quorate_tests::prelude::*;

/// Tests of the promises, which `make test` must not leave out.
const GUARDS: [&str; 13] = [
    "audit::faulty_producers_change_nothing",
    "cft::the_same_seed_gives_the_same_digest",
    "consortium::generations::a_newcomer_reads_all_generations_also_alone_and_from_its_backup",
    "consortium::invitations::an_invitation_admits_one_key_that_the_owners_want",
    "consortium::members_come_and_go_and_no_scheme_succeeds",
    "consortium::offline::owners_whose_keys_are_offline_govern_by_files",
    "consortium::two_or_three_partners_survive_the_loss_of_one",
    "items::killed::no_acknowledged_post_is_lost_when_all_producers_are_killed",
    "load::no_acknowledged_post_is_lost_when_all_producers_are_killed",
    "seeds::one_traitor_too_many_is_seen",
    "seeds::the_same_seed_gives_the_same_digest",
    "treasons::one_of_four_of_each_kind",
    "treasons::one_of_four_of_each_kind_where_somebody_leads",
];

/// The name of a function, or of a row in a macro that makes a test of each row.
fn defined(line: &str) -> Option<&str> {
    let line = line.trim_start().trim_start_matches("async ");
    let (name, _) = match line.strip_prefix("fn ") {
        Some(function) => function.split_once('(')?,
        None => line.split_once(": ")?,
    };
    Some(name)
}

/// Adds each name that a file below `dir` defines, behind the path of its module.
fn collect(dir: &Path, module: &str, names: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(dir).into_iter().flatten() {
        let path = entry.expect("an entry").path();
        let stem = utf8(Path::new(path.file_stem().expect("a name")));
        let mut inner = match stem {
            "lib" | "main" | "mod" => module.to_owned(),
            _ => format!("{module}{stem}::"),
        };
        if path.is_dir() {
            collect(&path, &inner, names);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for line in std::fs::read_to_string(&path).expect("a source").lines() {
                if line == "mod tests {" {
                    inner += "tests::";
                }
                names.extend(defined(line).map(|name| format!("{inner}{name}")));
            }
        }
    }
}

fn names() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let crates = std::fs::read_dir(root().join("crates")).expect("the crates");
    for package in crates.map(|entry| entry.expect("a crate").path()).chain([root().join("tests")])
    {
        collect(&package.join("src"), "", &mut names);
        collect(&package.join("tests"), "", &mut names);
    }
    names
}

/// The arguments of all `test(...)` in `nextest.toml`, and the slow tests in the same notation.
fn filters() -> Vec<String> {
    let read = |name| std::fs::read_to_string(root().join(".config").join(name)).expect("the file");
    let (profiles, slow) = (read("nextest.toml"), read("slow-tests"));
    let slow = slow.lines().filter(|line| !line.starts_with('#')).map(|name| format!("={name}"));
    let argument = |rest: &str| rest.split_once(')').expect("a bracket").0.to_owned();
    profiles.split("test(").skip(1).map(argument).chain(slow).collect()
}

#[test]
fn each_filter_fits_a_test() {
    let (names, filters) = (names(), filters());
    assert!(!filters.is_empty());
    for filter in filters {
        assert!(!filter.starts_with('/'), "{filter}: write a whole name, or a part of one");
        let fits = match filter.strip_prefix('=') {
            Some(whole) => names.contains(whole),
            None => names.iter().any(|name| name.contains(&filter)),
        };
        assert!(fits, "no test fits test({filter})");
    }
}

#[test]
fn every_run_has_the_guards_of_the_promises() {
    let (names, filters) = (names(), filters());
    for guard in GUARDS {
        assert!(names.contains(guard), "{guard} is gone: name the test that replaces it");
        // `make test` skips each test whose name contains that of a slow one.
        let mut left_out = filters.iter().filter_map(|filter| filter.strip_prefix('='));
        assert_eq!(left_out.find(|name| guard.contains(name)), None, "{guard} must run every time");
    }
}
