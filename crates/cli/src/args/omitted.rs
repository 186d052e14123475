//! Lets a command line leave out the group that is a command's first argument.
//!
//! Clap cannot make the first of several arguments optional without misreading `trx post GROUP --wait DATA`. So a line
//! that lacks an argument is parsed again with a placeholder, and a complete line keeps its meaning.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, CommandFactory as _, FromArgMatches as _};
use quorate_ledger::ids::GroupId;

use super::Cli;

/// Stands for a group that was left out. No argument of a process can be this text, and so no empty variable of a shell.
pub const OMITTED: &str = "\0";
/// The commands that nobody can take back. They need the group's name as a confirmation.
const FINAL: [&str; 4] = ["close", "leave", "prune", "upgrade"];
/// How far into a line its group is looked for: behind the command's three words and the global flags.
const PLACES: usize = 12;

fn may_omit(command: &Command) -> bool {
    let is_group = |first: &clap::Arg| {
        let help = first.get_help().map(ToString::to_string).unwrap_or_default();
        first.get_id() == "group" && first.is_required_set() && help.starts_with("Id or name")
    };
    !FINAL.contains(&command.get_name()) && command.get_positionals().next().is_some_and(is_group)
}

/// Says in the help of a command, and of those below it, that the group can be left out.
pub(super) fn describe(command: Command) -> Command {
    const HELP: &str =
        "Id or name of the group. If you leave it out: QUORATE_GROUP, or the node's only group";
    if may_omit(&command) {
        return command.mut_args(|arg| if arg.get_id() == "group" { arg.help(HELP) } else { arg });
    }
    command.mut_subcommands(describe)
}

/// Whether the placeholder has become the group of a command that may omit it.
fn fits(command: &Command, matches: &ArgMatches) -> bool {
    match matches.subcommand() {
        Some((name, below)) => command.find_subcommand(name).is_some_and(|it| fits(it, below)),
        None => {
            may_omit(command)
                && matches.get_raw("group").is_some_and(|mut it| it.any(|it| it == OMITTED))
        }
    }
}

impl Cli {
    /// Parses a command line, whose first word is the program.
    pub fn read(line: &[OsString]) -> Result<Self, clap::Error> {
        let mut command = Self::command();
        let matches = command.try_get_matches_from_mut(line).or_else(|error| {
            if error.kind() != ErrorKind::MissingRequiredArgument {
                return Err(error);
            }
            let mut places = (2..=line.len().min(PLACES)).map(|place| line.split_at(place));
            let found = places.find_map(|(before, after)| {
                let line = [before, &[OMITTED.into()], after].concat();
                let matches = command.try_get_matches_from_mut(line).ok()?;
                fits(&command, &matches).then_some((matches, after.first()))
            });
            // Behind a group's id, it is another argument that the user has forgotten.
            let is_id = |word: &OsString| word.to_string_lossy().parse::<GroupId>().is_ok();
            found
                .filter(|(_, next)| !next.is_some_and(is_id))
                .map(|(matches, _)| matches)
                .ok_or(error)
        })?;
        Self::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
    }
}
