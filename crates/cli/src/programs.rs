//! The running program, which `quorate dev` starts again as its nodes.

use std::path::PathBuf;

use crate::error::{CliError, Result};

/// The file of the running program.
pub(crate) fn current() -> Result<PathBuf> {
    std::env::current_exe()
        .map_err(|e| CliError::failed(format!("cannot find the current executable: {e}")))
}
