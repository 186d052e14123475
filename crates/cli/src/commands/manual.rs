//! Generates the shell completions and man pages for `make install`.

use std::path::Path;

use serde::Serialize;

use crate::args::Cli;
use crate::error::{CliError, Result};
use crate::output::{Report, print_line};

/// `quorate completions`.
pub fn completions(shell: clap_complete::Shell) {
    // `generate` panics if the reader of its output goes away, so it writes to a buffer.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::parser(), "quorate", &mut script);
    print_line(String::from_utf8_lossy(&script).trim_end());
}

/// `quorate man-pages`: one page for each command.
pub fn pages(dir: &Path) -> Result<Report> {
    #[derive(Serialize)]
    struct Written<'a> {
        dir: &'a Path,
    }
    clap_mangen::generate_to(Cli::parser(), dir)
        .map_err(|e| CliError::file("write to", dir, &e))?;
    Ok(Report::of(&Written { dir }, format!("wrote the man pages to {}", dir.display())))
}
