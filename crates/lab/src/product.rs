//! Finds the `quorate` binary that runs the nodes of a benchmark.

use std::path::PathBuf;

use quorate_cli::error::{CliError, Result};

/// The environment variable that names the binary.
const VARIABLE: &str = "QUORATE_BIN";

/// The binary that `QUORATE_BIN` names, or else the one beside this program.
pub fn product() -> Result<PathBuf> {
    let product = match std::env::var_os(VARIABLE) {
        Some(named) => PathBuf::from(named),
        None => std::env::current_exe()
            .map_err(|e| CliError::failed(format!("cannot find the current executable: {e}")))?
            .with_file_name("quorate"),
    };
    product.canonicalize().map_err(|e| {
        CliError::failed(format!("cannot run nodes with {}: {e}", product.display()))
            .hint(format!("install quorate beside quorate-lab, or set {VARIABLE} to its path"))
    })
}
