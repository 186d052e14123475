//! `check_proof SEED FILE`: checks the proof of a value in a `poa` or `bft` group, without a node.
#![expect(clippy::print_stdout, reason = "it is a program")]

use quorate_ledger::proofs::{ProvedValue, Trust, ValueFile};
use quorate_ledger::seed::Seed;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [seed, file] = &arguments[..] else { return Err("give SEED and FILE".into()) };
    let trust = Trust::group(Seed::parse_verified(seed)?.group);

    let file: ValueFile = serde_json::from_slice(&std::fs::read(file)?)?;
    let ProvedValue { proof, content, .. } = file.check(&trust)?;

    // The file chooses the key: compare it with the one that you have asked for.
    let key = String::from_utf8_lossy(&proof.key);
    let value = content.plain().map(String::from_utf8_lossy);
    println!("after block {}, {key:?} of {:?} has {value:?}", proof.header.id, proof.map);
    Ok(())
}
