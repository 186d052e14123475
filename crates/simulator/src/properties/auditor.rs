//! An auditor: it has anchors and no secret, and checks files with the production verifier. What that accepts must
//! be [true](Truth::confirms).

use quorate_ledger::chain::anchor::Anchor;
use quorate_ledger::proofs::anchored::{Basis, Facts, Proof, ProofFile, ProvedClaim};
use quorate_ledger::proofs::{Level, Trust};
use quorate_replica::blocks::query::prover::Subject;

use super::Violation;
use super::truth::Truth;
use crate::faults::Counts;
use crate::traitor::forger::claims;
use crate::traitor::forger::histories::Forgery;

/// What comes of a correct node's proof.
pub type Verdict = Result<Option<ProvedClaim>, Violation>;

/// Checks a correct node's file, and all that a node could forge of it. `None` if the verifier is right to refuse it:
/// the owners have taken a view over from before the anchor's head.
///
/// # Errors
/// If the verifier refuses the file, finds less than it should, or accepts something false.
pub fn honest(
    (file, proof): (&ProofFile, &Proof),
    trust: &Trust,
    truth: &Truth,
    counts: &mut Counts,
) -> Verdict {
    let wrong = |what: String| Err(Violation::new("proofs_hold", format!("{what}: {proof:?}")));
    let links = match &proof.basis {
        Basis::Certified { links, .. } => links.as_slice(),
        Basis::Fixed { .. } => &[],
    };
    let bases: Vec<_> = links.iter().filter_map(|link| Some(link.takeover()?.base.id)).collect();
    if !bases.is_empty() && file.check(trust).is_ok() {
        return Err(Violation::new("forgeries_fail", "a takeover passes without being allowed"));
    }
    if trust.anchor.is_some_and(|anchor| bases.iter().any(|base| *base < anchor.head)) {
        return Ok(None);
    }
    let trust = Trust { allow_takeover: !bases.is_empty(), ..trust.clone() };
    let proved = match file.check(&trust) {
        Ok(proved) if truth.confirms(&proved) => proved,
        Ok(proved) => return wrong(format!("{:?} is false", proved.facts)),
        Err(error) => return wrong(format!("with {:?} the verifier says `{error}`", trust.anchor)),
    };
    let (level, marked) = (proved.standing.level, proved.standing.takeovers.len());
    if level != due_level(trust.anchor, &proved, truth) || marked != bases.len() {
        return wrong(format!("with {:?} it has {:?}", trust.anchor, proved.standing));
    }
    counts.add(match level {
        Level::Owner => "audited_by_the_owner",
        Level::Signed => "audited_signed",
        Level::Extends => "audited_extends",
        Level::Fixed => "audited_fixed",
    });
    counts.add_many("audited_takeover", marked as u64);
    for (lie, forged) in claims::forgeries(proof, truth) {
        counts.add("claim_forged");
        let mut lying = ProofFile::new(truth.group.id, &forged);
        lying.heads.clone_from(&file.heads);
        lying.query.clone_from(&file.query);
        if let Ok(believed) = lying.check(&trust) {
            assert!(!truth.confirms(&believed), "the model must refute {lie}");
            return Err(Violation::new("proofs_bind", format!("{lie} passes: {forged:?}")));
        }
    }
    Ok(Some(proved))
}

/// The level that a node reaches if it is told the anchor.
fn due_level(anchor: Option<Anchor>, proved: &ProvedClaim, truth: &Truth) -> Level {
    match anchor {
        None => Level::Owner,
        Some(anchor) if truth.is_blanked(anchor.head) => Level::Signed,
        Some(anchor) if truth.proves_history(anchor.head) && proved.block.id <= anchor.head => {
            Level::Fixed
        }
        Some(_) => Level::Extends,
    }
}

/// The name under which reports count a proved claim; `None` if it is about something else than was asked.
#[must_use]
pub fn answered(subject: &Subject, proved: &ProvedClaim) -> Option<&'static str> {
    let is_old = proved.block.commitments().is_none();
    let (fits, name) = match (subject, &proved.facts) {
        (Subject::Head, Facts::Block) => (proved.block == proved.header, "audited_block"),
        (Subject::Block(id), Facts::Block) => {
            (proved.block.id == *id, if is_old { "audited_old_block" } else { "audited_block" })
        }
        (Subject::Trx(id), Facts::Item(item)) => {
            (item.trx.id() == Some(*id), if is_old { "audited_old_trx" } else { "audited_trx" })
        }
        (Subject::Values(keys), Facts::Values(facts)) => {
            let named = facts.iter().map(|fact| (&fact.map, &fact.key));
            (named.eq(keys.iter().map(|(map, key)| (map, key))), "audited_values")
        }
        (Subject::Map(asked), Facts::Map { map, .. }) => (asked == map, "audited_map"),
        (Subject::Write { map, key, version }, Facts::Write { entry, .. }) => {
            ((&entry.map, &entry.key, entry.version) == (map, key, Some(*version)), "audited_write")
        }
        (Subject::Listing(asked), Facts::Query(found)) => (
            asked.map == found.query.map && asked.filter.conditions == [found.query.condition()],
            if found.count == 0 { "audited_empty_query" } else { "audited_query" },
        ),
        _ => return None,
    };
    fits.then_some(name)
}

/// Gives a forgery to the verifier.
///
/// # Errors
/// If it passes and should not, or the reverse.
pub fn forged(forgery: &Forgery) -> Result<(), Violation> {
    let Forgery { name, file, trust, passes } = forgery;
    let found = file.check(trust).map(|proved| proved.standing.level);
    if found.as_ref().ok() == passes.as_ref() {
        return Ok(());
    }
    let text = format!("{name} gives {found:?}, not {passes:?}, with {:?}", trust.anchor);
    Err(Violation::new("forgeries_fail", text))
}
