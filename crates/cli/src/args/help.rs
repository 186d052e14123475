//! What `--help` shows beyond the descriptions of commands and flags: the commands by task, and examples.

use std::fmt::Write as _;

use clap::Command;

/// The commands by task, in the order of `quorate --help`. Each gets a line with its description.
const TASKS: [(&str, &[&str]); 5] = [
    ("First steps", &["dev", "node", "group", "kv", "verify"]),
    ("Govern a group", &["proposal", "consensus", "committee", "witness"]),
    ("Post and follow", &["trx", "stream", "ledger", "block"]),
    ("Connect other systems", &["source", "audit", "sink"]),
    ("Operate a node", &["peer", "token", "backup", "restore", "doctor"]),
];

/// The commands that few users need. Those of one topic share a line.
const FURTHER: [(&[&str], &str); 7] = [
    (&["keys", "archive", "bootstrap"], "Manage keys or an archive; run a bootstrap node"),
    (&["incident", "replay"], "Save and replay a node's recent activity"),
    (&["announce", "seed"], "Take part in an open group"),
    (&["member", "tx", "recover"], "Run a cft group; get the status of a write"),
    (&["para"], "Use parallel chains"),
    (&["import"], "Migrate from quorum, the Go program"),
    (&["completions"], "Write a shell completion script"),
];

/// Paragraphs of a comment and a command line. The help of that command shows them.
const EXAMPLES: &str = include_str!("examples.txt");

/// Adds the overview and the examples to the parser.
pub(super) fn describe(program: Command) -> Command {
    let template = overview(&program);
    with_examples(program.help_template(template), 0, examples().collect())
}

/// Shows the path of the manual, if it is installed with this binary. Installers of wheels choose that directory.
pub(super) fn locate_manual(program: Command) -> Command {
    let binary = std::env::current_exe().and_then(std::fs::canonicalize).ok();
    let manual = binary.and_then(|path| Some(path.parent()?.parent()?.join("share/doc/quorate")));
    match manual.filter(|path| path.join("docs/README.md").is_file()) {
        Some(path) => program.after_help(format!(
            "The manual (docs/) and the examples (examples/) are installed in:\n  {}",
            path.display()
        )),
        None => program,
    }
}

/// The template of `quorate --help`. Clap has one heading for all commands, and would give each flag five lines.
fn overview(program: &Command) -> String {
    let (header, literal) = (program.get_styles().get_header(), program.get_styles().get_literal());
    let mut text = "{about}\n\n{usage-heading} {usage}".to_owned();
    let mut section = |heading: &str, rows: Vec<(String, String)>, least: usize| {
        let width = rows.iter().map(|(name, _)| name.len()).fold(least, usize::max);
        let _ = write!(text, "\n\n{header}{heading}:{header:#}");
        for (name, about) in rows {
            let _ = write!(text, "\n  {literal}{name:width$}{literal:#}  {about}");
        }
    };
    let longest = TASKS.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max();
    for (task, names) in TASKS {
        let commands = names.iter().filter_map(|name| program.find_subcommand(name));
        let rows =
            commands.filter_map(|it| Some((it.get_name().into(), it.get_about()?.to_string())));
        section(task, rows.collect(), longest.unwrap_or_default());
    }
    section(
        "Less common",
        FURTHER.map(|(names, about)| (names.join(", "), about.into())).into(),
        0,
    );
    let flags = program.get_arguments().filter_map(|flag| {
        let name = format!("--{} <{}>", flag.get_long()?, flag.get_value_names()?.first()?);
        Some((name, format!("{} [{}]", flag.get_help()?, flag.get_env()?.display())))
    });
    let own =
        [("-h, --help", "Print help, also after any command"), ("-V, --version", "Print version")];
    section(
        "Options",
        flags.chain(own.map(|(name, about)| (name.into(), about.into()))).collect(),
        0,
    );
    text + "{after-help}"
}

/// The comment and the command line of each example.
fn examples() -> impl Iterator<Item = (&'static str, &'static str)> {
    EXAMPLES.trim_end().split("\n\n").filter_map(|example| example.split_once('\n'))
}

/// Gives each example to the last command that its line names. `depth` is the place of `command` in these lines.
fn with_examples(mut command: Command, depth: usize, mut examples: Vec<(&str, &str)>) -> Command {
    if examples.is_empty() {
        return command;
    }
    command = command.mut_subcommands(|below| {
        let names_it =
            |(_, line): &mut (_, &str)| line.split(' ').nth(depth + 1) == Some(below.get_name());
        let theirs = examples.extract_if(.., names_it).collect();
        with_examples(below, depth + 1, theirs)
    });
    if examples.is_empty() {
        return command;
    }
    let header = command.get_styles().get_header();
    let mut text = format!("{header}Examples:{header:#}");
    text.extend(examples.iter().map(|(comment, line)| format!("\n  {comment}\n  {line}")));
    command.after_help(text)
}

#[cfg(test)]
mod tests;
