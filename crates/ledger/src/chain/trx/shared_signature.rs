//! One signature for several trxs of one sender, in blocks of format 4 and later.
//!
//! The sender signs the root of a Merkle tree over the digests of the trxs. Each trx carries that
//! signature and its own path, so a verifier needs none of the others:
//!
//! ```text
//! SenderSign = signature(65) index(1) count(1) sibling(32)*
//! ```

use std::cell::RefCell;
use std::collections::BTreeSet;

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::{self, MemberKey};
use smallvec::SmallVec;

use super::SIGNATURE;
use crate::encoding::limits::{MAX_SIGNED_BATCH, MAX_VERIFIED_BATCHES};
use crate::encoding::merkle::{self, MerkleTree};
use crate::encoding::proto::Trx;

/// The inner nodes on a path, from the leaf upwards: the children of each, and its hash.
type Nodes = SmallVec<([Digest; 2], Digest), LONGEST_PATH>;

const LONGEST_PATH: usize = MAX_SIGNED_BATCH.ilog2() as usize;

thread_local! {
    /// The path that this thread has followed last. Trxs mostly arrive in their order, and neighbours share most nodes.
    static LAST_PATH: RefCell<Nodes> = const { RefCell::new(SmallVec::new()) };
    /// Root, count, signature and sender of the shared signatures that this thread has found valid.
    /// The set changes no result, only the time that it takes.
    static VERIFIED: RefCell<BTreeSet<Vec<u8>>> = const { RefCell::new(BTreeSet::new()) };
}

/// What the sender signs. It covers the count, so that each trx has only one valid index and path.
fn digest(root: &Digest, count: u8) -> Digest {
    Hasher::new("quorate.trx-batch.v1").field(&root.0).u64(count.into()).finish()
}

/// Signs trxs whose sender has `key`, once for every [`MAX_SIGNED_BATCH`] of them. A trx that is alone
/// gets a single signature.
pub fn sign(key: &MemberKey, trxs: &mut [Trx]) {
    for sharing in trxs.chunks_mut(MAX_SIGNED_BATCH.into()) {
        if let [alone] = sharing {
            alone.sender_sign = key.sign(&alone.digest()).0.to_vec();
            continue;
        }
        let tree = MerkleTree::from_leaves(Trx::digests(sharing, &[]));
        let count = sharing.len() as u8;
        let signature = key.sign(&digest(&tree.root(), count));
        for (index, trx) in (0..count).zip(sharing) {
            trx.sender_sign = [signature.as_ref(), &[index, count]].concat();
            let path = tree.proof(index.into()).unwrap_or_default();
            trx.sender_sign.extend(path.iter().flat_map(|sibling| sibling.0));
        }
    }
}

/// [`merkle::root_from`], which hashes only the nodes that the last path lacks.
fn root_from(leaf: Digest, index: u8, count: u8, path: &[Digest]) -> Option<Digest> {
    let (last, mut nodes) = (LAST_PATH.take(), Nodes::new());
    let root = merkle::root_from_by(leaf, index.into(), count.into(), path, |left, right| {
        let children = [*left, *right];
        let known = last.get(nodes.len()).filter(|(known, _)| *known == children);
        let hash = known.map_or_else(|| merkle::node_hash(left, right), |(_, hash)| *hash);
        nodes.push((children, hash));
        hash
    });
    LAST_PATH.set(nodes);
    root
}

/// Whether the trx, which has this digest, is among those under a signature of its sender.
pub(crate) fn verify(trx: &Trx, trx_digest: &Digest) -> bool {
    let Some((signature, &[index, count @ 2..=MAX_SIGNED_BATCH, ref path @ ..])) =
        trx.sender_sign.split_at_checked(SIGNATURE)
    else {
        return false;
    };
    let (path, []) = path.as_chunks() else { return false };
    let path: SmallVec<Digest, LONGEST_PATH> = path.iter().copied().map(Digest).collect();
    let leaf = merkle::leaf_hash(&trx_digest.0);
    let Some(root) = root_from(leaf, index, count, &path) else {
        return false;
    };
    let name = [&root.0[..], &[count], signature, trx.sender_pubkey.as_bytes()].concat();
    VERIFIED.with_borrow_mut(|verified| {
        if verified.contains(&name) {
            return true;
        }
        if verified.len() >= MAX_VERIFIED_BATCHES {
            verified.clear();
        }
        member::verify_sender(&trx.sender_pubkey, &digest(&root, count), signature)
            && verified.insert(name)
    })
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_crypto::hash::hashed_blocks;

    use super::*;
    use crate::chain::trx::{self, TrxType};
    use crate::encoding::ids::{GroupId, TrxId};

    fn key(seed: u8) -> MemberKey {
        MemberKey::from_bytes(&[seed; 32]).expect("a key")
    }

    fn signed(sender: u8, signer: u8, count: u8) -> Vec<Trx> {
        let (sender, group) = (key(sender).public(), GroupId::from_random([7; 16]));
        let post = |n| {
            let id = TrxId::from_random([n; 16]);
            trx::unsigned(&sender, group, TrxType::Post, vec![n; 28], id, (1, 0))
        };
        let mut trxs: Vec<Trx> = (0..count).map(post).collect();
        sign(&key(signer), &mut trxs);
        trxs
    }

    #[test]
    fn each_trx_of_a_shared_signature_verifies_alone() {
        for count in [1, 2, 3, 7, 64, 65, 130] {
            let trxs = signed(1, 1, count);
            assert!(trxs.iter().all(Trx::verify_signature));
            assert!(trxs.iter().all(|trx| trx.sender_sign.len() <= SIGNATURE + 2 + 6 * 32));
            let signatures: BTreeSet<_> =
                trxs.iter().map(|t| &t.sender_sign[..SIGNATURE]).collect();
            assert_eq!(signatures.len(), usize::from(count.div_ceil(MAX_SIGNED_BATCH)));
        }
        assert!(!signed(1, 1, 1)[0].shares_signature());
    }

    #[test]
    fn paths_in_their_order_hash_each_node_once() {
        let leaves = Vec::from_iter((0..MAX_SIGNED_BATCH).map(|number| Digest([number; 32])));
        let tree = MerkleTree::from_leaf_hashes(leaves.clone());
        let before = hashed_blocks();
        for (index, leaf) in (0..MAX_SIGNED_BATCH).zip(leaves) {
            let path = tree.proof(index.into()).expect("it is a leaf");
            assert_eq!(root_from(leaf, index, MAX_SIGNED_BATCH, &path), Some(tree.root()));
        }
        // A node takes two blocks.
        assert_eq!(hashed_blocks() - before, 2 * u64::from(MAX_SIGNED_BATCH - 1));
    }

    #[test]
    fn a_known_signature_does_not_make_a_changed_trx_valid() {
        let trxs = signed(1, 1, 5);
        for trx in &trxs {
            assert!(trx.verify_signature());
            assert!(!Trx { time_stamp: 2, ..trx.clone() }.verify_signature());
            let with = |sender_sign| Trx { sender_sign, ..trx.clone() }.verify_signature();
            assert!(!with([&trx.sender_sign[..], &[0; 32]].concat()));
            for at in 0..trx.sender_sign.len() {
                assert!(!with(trx.sender_sign[..at].to_vec()), "cut at {at}");
                let mut changed = trx.sender_sign.clone();
                changed[at] ^= 2;
                // As in a single signature, V counts only for a sender that is an address.
                assert_eq!(with(changed), at == SIGNATURE - 1, "byte {at}");
            }
        }
    }

    #[test]
    fn a_shared_signature_proves_no_trx_of_another_sender() {
        let mut trxs = [signed(1, 1, 1), signed(2, 2, 1)].concat();
        sign(&key(1), &mut trxs);
        assert!(trxs[0].verify_signature() && !trxs[1].verify_signature());
    }

    #[test]
    fn the_bytes_are_those_that_other_verifiers_test() {
        let vector = include_str!("../../../../../vectors/batch-signatures.json");
        let vector: serde_json::Value = serde_json::from_str(vector).expect("JSON");
        let trxs: Vec<_> = signed(1, 1, 3).iter().map(|t| hex::encode(t.encode_to_vec())).collect();
        assert_eq!(vector["trxs"], serde_json::json!(trxs));
    }
}
