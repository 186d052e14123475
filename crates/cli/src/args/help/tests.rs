use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::*;
use crate::args::Cli;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn help(line: &str) -> String {
    let words = Vec::from_iter(line.split(' ').chain(["--help"]).map(OsString::from));
    let answer = Cli::read(&words).expect_err("it only prints");
    assert_eq!(answer.exit_code(), 0, "{answer}");
    answer.to_string()
}

#[test]
fn every_command_is_listed_once_or_left_out_on_purpose() {
    // The start commands of quorum, and two that only our own programs call.
    let unlisted =
        ["fullnode", "producernode", "bootstrapnode", "relaynode", "man-pages", "janitor"];
    let listed = TASKS.iter().flat_map(|(_, names)| *names);
    let listed = listed.chain(FURTHER.iter().flat_map(|(names, _)| *names));
    let mut known = Vec::from_iter(listed.clone().chain(&unlisted).copied());
    let parser = Cli::parser();
    let mut all = Vec::from_iter(parser.get_subcommands().map(Command::get_name));
    known.sort_unstable();
    all.sort_unstable();
    assert_eq!(known, all);

    let overview = help("quorate");
    let rows = overview.lines().filter_map(|line| line.strip_prefix("  ")?.split_once("  "));
    let shown = rows.flat_map(|(names, _)| names.split(", ")).filter(|name| !name.starts_with('-'));
    assert!(shown.eq(listed.copied()), "{overview}");
    for name in unlisted {
        assert!(help(&format!("quorate {name}")).contains(&format!("Usage: quorate {name}")));
    }
}

#[test]
fn the_overview_fits_a_tall_terminal() {
    let overview = help("quorate");
    assert!(overview.lines().count() <= 54, "{overview}");
    assert_eq!(overview.lines().find(|line| line.len() > 80), None);
    for flag in Cli::parser().get_arguments().filter_map(clap::Arg::get_long) {
        assert!(overview.contains(&format!("  --{flag} ")), "{flag}");
    }
}

/// The words that a shell passes to the program.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut quote) = (vec![String::new()], None);
    for c in line.chars() {
        match (quote, c) {
            (None, '<' | '>') => break,
            (None, ' ') => words.push(String::new()),
            (None, '\'' | '"') => quote = Some(c),
            (Some(open), _) if open == c => quote = None,
            _ => words.last_mut().expect("there is one").push(c),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// The beginning of a line that names its command, such as `quorate kv put`.
fn command_of(parser: &Command, line: &str) -> String {
    let mut command = parser;
    let names = line.split(' ').skip(1).take_while(|word| {
        command.find_subcommand(word).inspect(|below| command = below).is_some()
    });
    Vec::from_iter(["quorate"].into_iter().chain(names)).join(" ")
}

#[test]
fn every_example_is_a_valid_line_in_the_help_of_its_command() {
    let vectors = std::fs::read_to_string(root().join("vectors/proofs-5.json")).expect("vectors");
    let anchor = vectors.split('"').find(|text| text.starts_with("qa1_")).expect("an anchor");
    let parser = Cli::parser();
    assert_eq!(examples().count(), EXAMPLES.matches("\nquorate ").count());
    for (comment, line) in examples() {
        let words = words(&line.replace("$ANCHOR", anchor));
        if let Err(error) = Cli::read(&Vec::from_iter(words.iter().map(OsString::from))) {
            panic!("{line}: {error}");
        }
        let help = help(&command_of(&parser, line));
        assert!(comment.starts_with("# ") && help.contains(line), "{line}: {help}");
    }
}

#[test]
fn the_commands_of_the_first_pages_have_examples() {
    let parser = Cli::parser();
    let with_example = Vec::from_iter(examples().map(|(_, line)| command_of(&parser, line)));
    let start = std::fs::read_dir(root().join("docs/start")).expect("the pages").flatten();
    let mut lines = 0;
    for page in start.map(|page| page.path()).chain([root().join("README.md")]) {
        let text = std::fs::read_to_string(&page).expect("a page");
        let code = text.split("```").skip(1).step_by(2).flat_map(str::lines);
        for line in code.map(|line| line.trim_start_matches(['$', ' '])) {
            if line.starts_with("quorate ") {
                assert!(with_example.contains(&command_of(&parser, line)), "{page:?}: {line}");
                lines += 1;
            }
        }
    }
    assert!(lines > 50);
}
