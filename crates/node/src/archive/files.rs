//! Sends the ledger files of a `cft` group to the archive, and brings them back for a recovery.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use quorate_ledger::encoding::ids::GroupId;

use super::ArchiveError;
use super::parts::Parts;
use super::place::ArchiveStore;
use crate::backup::cft::{files, first, is_alone};
use crate::groups::cft::files::{LEDGER, committed_chunk};

/// Directory of the files that are not complete yet, of a service that has only one node.
fn newest(group: GroupId) -> String {
    format!("{group}/newest")
}

/// Sends the committed files that the archive lacks. Returns the last entry in them.
///
/// If no other node has the ledger, the files after them go, too, and replace those of the last run.
pub async fn send(place: &ArchiveStore, group: GroupId, dir: &Path) -> Result<u64, ArchiveError> {
    let failed = |why: String| ArchiveError::Group { group, why };
    let unread = |error: io::Error| failed(format!("its ledger files cannot be read: {error}"));
    let mut parts = Parts::read(place, group).await?;
    let mut chunks = Vec::new();
    for entry in fs::read_dir(dir.join(LEDGER)).map_err(unread)? {
        let Ok(name) = entry.map_err(unread)?.file_name().into_string() else { continue };
        chunks.extend(committed_chunk(&name).map(|(first, last)| (first, last, name)));
    }
    chunks.sort_unstable();
    for (first, last, name) in chunks {
        if last <= parts.last() {
            continue;
        }
        if first != parts.last() + 1 {
            return Err(failed(format!(
                "the archive ends with entry {}, and the next ledger file of this node begins with {first}; send the \
                 files from a node that has them",
                parts.last()
            )));
        }
        let bytes = fs::read(dir.join(LEDGER).join(&name)).map_err(unread)?;
        parts.add(name, last, bytes).await?;
    }
    if is_alone(dir) {
        send_newest(place, group, dir, parts.last()).await?;
    }
    Ok(parts.last())
}

async fn send_newest(
    place: &ArchiveStore,
    group: GroupId,
    dir: &Path,
    archived: u64,
) -> Result<(), ArchiveError> {
    let mut open = Vec::new();
    let take = |name: &str, bytes: &[u8]| {
        let name = name.rsplit('/').next().unwrap_or(name);
        if committed_chunk(name).is_none_or(|(_, last)| last > archived) {
            open.push((name.to_owned(), bytes.to_vec()));
        }
        Ok(())
    };
    files(dir, take).map_err(|error| ArchiveError::Group {
        group,
        why: format!("its ledger files cannot be read: {error}"),
    })?;
    let before = place.list(&newest(group)).await?;
    for (name, bytes) in &open {
        place.put(&format!("{}/{name}", newest(group)), bytes.clone()).await?;
    }
    let outdated = before.iter().filter(|name| open.iter().all(|(other, _)| other != *name));
    let outdated = outdated.map(|name| format!("{}/{name}", newest(group))).collect();
    place.discard(outdated).await;
    Ok(())
}

/// Writes all files of the ledger into the directory of a restored group. Returns the last entry of the complete
/// ones, of which there must be some up to `last`; `None` if the archive has nothing of the group.
pub async fn bring_back(
    place: &ArchiveStore,
    group: GroupId,
    last: u64,
    dir: &Path,
) -> Result<Option<u64>, ArchiveError> {
    let parts = Parts::read(place, group).await?;
    let open = place.list(&newest(group)).await?;
    if parts.last().max(last) == 0 && open.is_empty() {
        return Ok(None);
    }
    let dir = dir.join(LEDGER);
    let write = |name: &str, bytes: &[u8]| {
        let path = dir.join(name);
        fs::create_dir_all(&dir).and_then(|()| fs::write(&path, bytes)).map_err(|error| {
            ArchiveError::Group { group, why: format!("{}: {error}", path.display()) }
        })
    };
    let mut next = 1;
    while let Some((part, bytes)) = parts.with(next).await? {
        write(&part.file, &bytes)?;
        next = part.last + 1;
    }
    if next <= last {
        return Err(parts.missing(next));
    }
    // Outdated files stay if the node may not delete them. The name of a file only grows when the file is
    // completed, so the last of the sorted names with the same first entry is the newest.
    let mut open: BTreeMap<_, _> =
        open.into_iter().filter_map(|name| Some((first(&name)?, name))).collect();
    for name in open.split_off(&next).into_values() {
        if let Some(bytes) = place.get(&format!("{}/{name}", newest(group))).await? {
            write(&name, &bytes)?;
        }
    }
    Ok(Some(parts.last()))
}
