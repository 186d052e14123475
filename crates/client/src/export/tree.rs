//! Walks over the files of an export without keeping their names.

use std::path::Path;

use super::error::{ExportError, Result, at};

/// How many directories lie above the deepest file: `files/MAP/`.
const DEPTH: usize = 2;

/// Calls `visit` with the relative path of each file and directory, and whether it is a file.
///
/// It refuses what no export has: links, devices, pipes, and directories that are empty or too deep. So a caller that
/// has walked a folder can open its files, and neither leaves the folder nor waits for ever.
pub(super) fn walk(root: &Path, visit: &mut dyn FnMut(&str, bool) -> Result<()>) -> Result<()> {
    below(root, "", visit).map(drop)
}

/// Returns whether the directory has anything.
fn below(
    dir: &Path,
    prefix: &str,
    visit: &mut dyn FnMut(&str, bool) -> Result<()>,
) -> Result<bool> {
    let mut is_filled = false;
    for child in dir.read_dir().map_err(at(dir))? {
        let child = child.map_err(at(dir))?;
        let kind = child.file_type().map_err(at(dir))?;
        let name = format!("{prefix}{}", child.file_name().to_string_lossy());
        let may_enter = kind.is_dir() && prefix.matches('/').count() < DEPTH;
        let is_allowed = if may_enter {
            below(&child.path(), &format!("{name}/"), visit)?
        } else {
            kind.is_file()
        };
        if !is_allowed {
            return Err(ExportError::Added(name));
        }
        visit(&name, kind.is_file())?;
        is_filled = true;
    }
    Ok(is_filled)
}
