//! What a node can make of a true proof without any key.

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::block::{Block, ItemLeaf, Run, TrxLeaf};
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::chain::receipt::ItemClaim;
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::proofs::anchored::{Basis, Claim, Proof, WriteClaim};
use quorate_ledger::state::part::StatePart;

use super::{false_entry, leaf};
use crate::properties::truth::Truth;

/// Proofs that say something false, each with the name of its lie.
#[must_use]
pub fn forgeries(proof: &Proof, truth: &Truth) -> Vec<(&'static str, Proof)> {
    let block = proof.basis.block();
    let claims = match &proof.claim {
        Claim::Values { keys, part } => {
            let (map, key) = &keys[0];
            let forged = StatePart::Shown(Box::new(false_entry(map, key, Version::NONE)));
            let root = StatePart::Hash(block.state_root().unwrap_or_default());
            let parts = [("another value", forged), ("no way to the value", root)];
            let hidden = without_one(part, map).map(|part| ("a value as another key's", part));
            let claim = |(lie, part)| (lie, Claim::Values { keys: keys.clone(), part });
            parts.into_iter().chain(hidden).map(claim).collect()
        }
        Claim::Map { map, part } => {
            let claim = |part| ("a map without one key", Claim::Map { map: map.clone(), part });
            without_one(part, map).map(claim).into_iter().collect()
        }
        Claim::Item(item) => of_item(item, block.id, truth),
        Claim::Write(write) => of_write(write),
        Claim::OldReceipt(receipt) => {
            let mut moved = receipt.clone();
            moved.index += 1;
            vec![("an old trx at another place", Claim::OldReceipt(moved))]
        }
        Claim::OldValue(_)
        | Claim::OldWritten(_)
        | Claim::Block
        | Claim::Past(_)
        | Claim::History(_) => Vec::new(),
    };
    let mut other = Proof { basis: proof.basis.clone(), claim: Claim::Block };
    match &mut other.basis {
        Basis::Certified { earlier: Some(earlier), .. } | Basis::Fixed { earlier, .. } => {
            earlier.header.timestamp += 1;
        }
        Basis::Certified { header, .. } => header.timestamp += 1,
    }
    let with_basis = |(lie, claim)| (lie, Proof { basis: proof.basis.clone(), claim });
    claims.into_iter().map(with_basis).chain([("another block", other)]).collect()
}

/// The part with the same root that shows only the leaf of one value of a map.
fn without_one(part: &StatePart, map: &str) -> Option<StatePart> {
    match part {
        StatePart::Shown(shown) if shown.map == map && shown.entry.stored().is_some() => {
            Some(StatePart::Leaf(Box::new(leaf(shown))))
        }
        StatePart::Halves(halves) => (0..2).find_map(|side| {
            let mut changed = halves.clone();
            changed[side] = without_one(&halves[side], map)?;
            Some(StatePart::Halves(changed))
        }),
        _ => None,
    }
}

fn of_item(item: &ItemClaim, id: BlockId, truth: &Truth) -> Vec<(&'static str, Claim)> {
    let block = |id| truth.block(id).map(|(block, _)| block);
    let result = match item.run.result {
        TrxResult::Done => TrxResult::ConditionFailed { write: 0 },
        _ => TrxResult::Done,
    };
    let mut all =
        vec![("another result", ItemClaim { run: Run { result, ..item.run }, ..item.clone() })];
    let other_run = |block: &Block| {
        block.run_of(block.results.iter().position(|other| *other != item.run.result)? as u32)
    };
    if let Some((run_index, run, run_path)) = block(id).and_then(other_run) {
        all.push(("another item's result", ItemClaim { run_index, run, run_path, ..item.clone() }));
    }
    if let (Some(before), ItemLeaf::Single(leaf)) = (block(BlockId(id.0 - 1)), &item.leaf) {
        let leaf = ItemLeaf::Single(TrxLeaf { trx: before.trxs[0].clone(), ..leaf.clone() });
        all.push(("a trx of another block", ItemClaim { leaf, ..item.clone() }));
    }
    if let [salt, plaintext] = &item.disclosed[..] {
        let joined = [&salt[..], plaintext].concat();
        for (lie, salt, plaintext) in [
            ("another content", &salt[..], &b"forged"[..]),
            ("a content with the end of its salt", &joined[..15], &joined[15..]),
        ] {
            all.push((
                lie,
                ItemClaim { disclosed: vec![salt.into(), plaintext.into()], ..item.clone() },
            ));
        }
    }
    all.into_iter().map(|(lie, item)| (lie, Claim::Item(Box::new(item)))).collect()
}

fn of_write(write: &WriteClaim) -> Vec<(&'static str, Claim)> {
    let shown = false_entry(&write.shown.map, &write.shown.key, write.shown.entry.version);
    let value: Digest = leaf(&shown).value;
    let [mut entry, mut both, mut cut] = [write.clone(), write.clone(), write.clone()];
    entry.shown = shown.clone();
    (both.shown, both.record.entry) = (shown, value);
    cut.record.replaced.place += 2;
    let all =
        [("another entry", entry), ("another write", both), ("another history of a key", cut)];
    all.map(|(lie, write)| (lie, Claim::Write(Box::new(write)))).into()
}
