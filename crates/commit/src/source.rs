//! Finds the commit of a source tree: a clone, a worktree, or the output of `git archive`.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The description of the commit at `root`, and existing files of which one changes with it.
pub fn describe(root: &Path) -> (String, Vec<PathBuf>) {
    // `git archive` replaces the placeholder in this file.
    let archived = root.join("crates/commit/archived.txt");
    match std::fs::read_to_string(&archived) {
        Ok(text) if !text.starts_with('$') => (text.trim().to_owned(), vec![archived]),
        _ => checked_out(root).unwrap_or_default(),
    }
}

fn checked_out(root: &Path) -> Option<(String, Vec<PathBuf>)> {
    // A copy of the sources may lie inside the repository of another project.
    if !root.join(".git").exists() {
        return None;
    }
    let git = |arguments: &[&str]| {
        let mut command = Command::new("git");
        let output = command.arg("--no-optional-locks").args(arguments).current_dir(root).output();
        let output = output.ok().filter(|output| output.status.success())?;
        Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
    };
    let mut text = git(&["log", "-1", "--no-show-signature", "--format=%ct %H"])?;
    if !git(&["status", "--porcelain", "-uno", "--", "crates", "Cargo.toml", "Cargo.lock"])?
        .is_empty()
    {
        text += " modified";
    }
    let branch = git(&["symbolic-ref", "HEAD"]);
    // A packed branch has no file of its own, but each commit extends the log.
    let names = ["HEAD", "logs/HEAD", "reftable/tables.list"].into_iter().chain(branch.as_deref());
    let files = names.filter_map(|name| Some(root.join(git(&["rev-parse", "--git-path", name])?)));
    Some((text, files.filter(|file| file.is_file()).collect()))
}
