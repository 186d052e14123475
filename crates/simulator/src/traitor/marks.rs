//! Every traitor also lies about the epochs of a resting group, whatever else it does.

use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::Epoch;
use quorate_replica::blocks::rest::{Mark, Report};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// What one producer gets in place of a mark, if anything.
#[must_use]
pub fn forge(mark: Mark, rng: &mut ChaCha8Rng) -> Option<Mark> {
    let far = Epoch(mark.number.0.saturating_add(1 << rng.random_range(0..63)));
    Some(match rng.random_range(0..8) {
        0 => return None,
        1 | 2 => Mark { number: far, ..mark },
        3 => Mark { number: Epoch(0), ..mark },
        4 => Mark { instance: far, number: Epoch(u64::MAX), ..mark },
        5 => Mark { sender: NodeIndex(rng.random_range(0..4)), number: far, ..mark },
        _ => mark,
    })
}

/// What the traitor's own replica hears of the marks. So it proposes far epochs, or ordinary batches when the others
/// propose epochs.
#[must_use]
pub fn mislead(mut report: Report, rng: &mut ChaCha8Rng, proposes_epochs: bool) -> Option<Report> {
    if rng.random_bool(0.5) {
        report.claim = Epoch(report.claim.0.saturating_add(1 << rng.random_range(0..40)));
    }
    proposes_epochs.then_some(report)
}
