//! The history: the RFC 6962 tree whose leaf `i` is the hash of block `i`.
//!
//! A header of format 5 has the root over all blocks before it. So a recent header proves every earlier block, and
//! no signature of a former committee is needed for that.
//!
//! | who | needs |
//! |---|---|
//! | a node that makes or checks the next block | the [`Frontier`] |
//! | a node that proves earlier blocks | the [`Subtrees`] |
//! | a verifier | [`root_from`], [`root_before`] and [`is_consistent`] |

mod frontier;
mod tree;

use quorate_crypto::hash::{Digest, sha256};

pub use self::frontier::Frontier;
pub use self::tree::{History, Subtrees};
use crate::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use crate::encoding::ids::BlockId;
pub use crate::encoding::limits::MAX_TREE_PATH;
use crate::encoding::merkle::{leaf_hash, node_hash};

/// Whether an upgrade replaces a block's hash by zeros in the history. `blanked` is the number `L` of the request,
/// and `upgrade` the block that holds the change.
#[must_use]
pub fn is_blanked(block: BlockId, blanked: u64, upgrade: BlockId) -> bool {
    (1..=blanked).contains(&block.0) && block < upgrade
}

/// Writes a path of any tree of format 5.
pub fn write_path(writer: &mut Writer, path: &[Digest]) {
    writer.list(path, |writer, hash| hash.write(writer));
}

/// Reads what [`write_path`] has written.
///
/// # Errors
/// [`CodecError`] if the bytes end early, or the path has more than [`MAX_TREE_PATH`] hashes.
pub fn read_path(reader: &mut Reader<'_>) -> Result<Vec<Digest>, CodecError> {
    reader.list("path", MAX_TREE_PATH, Digest::read)
}

/// For each sibling on the way up from leaf `index` of `size`: whether it is on the left.
fn sides(index: u64, size: u64) -> impl Iterator<Item = bool> {
    let last = size.saturating_sub(1);
    let levels = (0..u64::BITS - last.leading_zeros()).map(move |up| (index >> up, last >> up));
    // The last node of an odd level has no sibling and goes up unchanged.
    levels.filter(|(at, last)| at != last || at & 1 == 1).map(|(at, _)| at & 1 == 1)
}

fn fits(index: u64, size: u64, path: &[Digest]) -> bool {
    index < size && sides(index, size).count() == path.len()
}

/// Joins subtrees from the right, smallest first.
fn join(mut subtrees: impl Iterator<Item = Digest>) -> Digest {
    let Some(smallest) = subtrees.next() else { return sha256(&[]) };
    subtrees.fold(smallest, |right, left| node_hash(&left, &right))
}

/// The root over `size` blocks to which a path leads from the hash of block `index`. `None` if the path has not
/// the length of that place.
#[must_use]
pub fn root_from(block_hash: &Digest, index: u64, size: u64, path: &[Digest]) -> Option<Digest> {
    fits(index, size, path).then(|| {
        let up = |hash, (is_left, sibling)| match is_left {
            true => node_hash(sibling, &hash),
            false => node_hash(&hash, sibling),
        };
        sides(index, size).zip(path).fold(leaf_hash(&block_hash.0), up)
    })
}

/// The root over the blocks before `index`, from the left siblings of that block's path: the `history` that its
/// header must have. `None` as for [`root_from`].
#[must_use]
pub fn root_before(index: u64, size: u64, path: &[Digest]) -> Option<Digest> {
    let left = sides(index, size).zip(path).filter(|(is_left, _)| *is_left);
    fits(index, size, path).then(|| join(left.map(|(_, sibling)| *sibling)))
}

/// Whether a consistency proof of RFC 6962 shows that the tree `new` begins with the tree `old`. Each is a size and
/// a root. Equal sizes, and an empty `old`, have an empty proof.
#[must_use]
pub fn is_consistent(old: (u64, &Digest), new: (u64, &Digest), proof: &[Digest]) -> bool {
    let ((old_size, old_root), (new_size, new_root)) = (old, new);
    if old_size >= new_size {
        return old == new && proof.is_empty() && (old_size > 0 || *old_root == sha256(&[]));
    }
    if old_size == 0 {
        return proof.is_empty() && *old_root == sha256(&[]);
    }
    // The proof is the last full subtree of the old tree, unless that is the whole of it, and then its path.
    let (subtree, path) = match proof.split_first() {
        _ if old_size.is_power_of_two() => (old_root, proof),
        Some(parts) => parts,
        None => return false,
    };
    let level = old_size.trailing_zeros();
    let (index, size) = ((old_size - 1) >> level, ((new_size - 1) >> level) + 1);
    let up = |(old, new), (is_left, sibling)| match is_left {
        true => (node_hash(sibling, &old), node_hash(sibling, &new)),
        false => (old, node_hash(&new, sibling)),
    };
    fits(index, size, path)
        && sides(index, size).zip(path).fold((*subtree, *subtree), up) == (*old_root, *new_root)
}

#[cfg(test)]
mod tests;
