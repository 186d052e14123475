//! `check_proof ANCHOR FILE`: checks a proof of block format 5, without a node or a secret.
#![expect(clippy::print_stdout, reason = "it is a program")]

use quorate_ledger::proofs::{ProofFile, Trust};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [anchor, file] = &arguments[..] else { return Err("give ANCHOR and FILE".into()) };
    let file: ProofFile = serde_json::from_slice(&std::fs::read(file)?)?;
    let proved = file.check(&Trust::anchor(anchor.parse()?))?;

    proved.standing.rests_on.iter().for_each(|reliance| println!("{reliance}"));
    // The file chooses the keys: compare them with those that you have asked for.
    for fact in proved.facts.keys() {
        let key = String::from_utf8_lossy(&fact.key);
        let value = fact.content.plain().map(String::from_utf8_lossy);
        println!("after block {}, {key:?} of {:?} has {value:?}", proved.block.id, fact.map);
    }
    Ok(())
}
