//! What the leader of a new regency may propose, given the reports of `n - f` members. Rules SYN-5
//! and SYN-6 of the protocol text.

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::Epoch;
use quorate_ledger::mutants::{Mutant, mutated};

use super::message::{Collect, Regency, Report};
use crate::committee::Committee;
use crate::image::Image;

/// What may be proposed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Image)]
pub enum Choice {
    /// Any value: none can have been decided.
    Free,
    /// Only this one: it may have been decided.
    Bound(Digest),
}

/// The reports for an epoch. A member that was in an earlier epoch has voted for nothing in this
/// one. `None` if a member was in a later epoch, because a report for another epoch says nothing
/// about this one.
pub fn normalised<'a>(
    epoch: Epoch,
    collects: impl IntoIterator<Item = &'a Collect>,
) -> Option<Vec<Report>> {
    let first = |(at, _): &(Regency, Digest)| *at == Regency(0);
    let report = |collect: &Collect| match collect.epoch.cmp(&epoch) {
        std::cmp::Ordering::Less => Some(Report::default()),
        std::cmp::Ordering::Equal => {
            let mut report = collect.report.clone();
            if mutated(Mutant::BftFirstRegencyIsNone) {
                report.quorum_write.take_if(|vote| first(vote));
            }
            Some(report)
        }
        std::cmp::Ordering::Greater => mutated(Mutant::BftLaterReportIsEmpty).then(Report::default),
    };
    collects.into_iter().map(report).collect()
}

/// Whether no reported quorum write is later than (`regency`, `hash`), nor of another value then.
fn quorum_highest(
    committee: Committee,
    regency: Regency,
    hash: Digest,
    reports: &[Report],
) -> bool {
    let fits = |report: &&Report| {
        let last = report.quorum_write;
        last.map(|(at, _)| at) < Some(regency) || last == Some((regency, hash))
    };
    reports.iter().filter(fits).count() >= committee.correct()
}

/// Whether a correct member has written the value in this regency or a later one, and so has its
/// bytes.
fn certified(committee: Committee, regency: Regency, hash: Digest, reports: &[Report]) -> bool {
    let wrote = |report: &&Report| report.write_set.get(&hash).is_some_and(|at| *at >= regency);
    reports.iter().filter(wrote).count() >= committee.one_correct()
}

/// Whether `n - f` members have accepted nothing.
fn unbound(committee: Committee, reports: &[Report]) -> bool {
    let free = reports.iter().filter(|report| report.quorum_write.is_none());
    free.count() >= committee.correct()
}

/// What may be proposed. `None` if the reports are not sound: the leader waits for more of them,
/// and nobody accepts a SYNC with these.
#[must_use]
pub fn choose(committee: Committee, reports: &[Report]) -> Option<Choice> {
    if reports.len() < committee.correct() {
        return None;
    }
    if mutated(Mutant::BftNeverBound) {
        return Some(Choice::Free);
    }
    let mut candidates: Vec<(Regency, Digest)> =
        reports.iter().filter_map(|report| report.quorum_write).collect();
    // Of several pairs that bind, everybody takes the latest, then the smallest hash.
    candidates.sort_by(|(at, hash), (other, than)| other.cmp(at).then(hash.cmp(than)));
    let binds = |&(at, hash): &(Regency, Digest)| {
        quorum_highest(committee, at, hash, reports) && certified(committee, at, hash, reports)
    };
    match candidates.into_iter().find(binds) {
        Some((_, hash)) => Some(Choice::Bound(hash)),
        None => unbound(committee, reports).then_some(Choice::Free),
    }
}
