//! Replays the [recording](crate::incident) of any machine.

use std::io::Read;

use crate::blocks::BlockDriver;
use crate::cft::CftDriver;
use crate::cft::keys::Keys;
use crate::incident::journal::EmptyDisk;
use crate::incident::replay::{Load, load, run};
use crate::incident::{Event, Position, Recordable, RecordingError, Replayed, Until};
use crate::parallel::ChainDriver;

/// Reads a recording up to its end, the first difference, or the turn that meets `until`. It runs the turns whose
/// memory and causes the recording has, and only reports the others. It uses no disk and no network. `C` is the
/// core of a `poa` or `bft` member, and `K` are the keys of a `cft` member.
///
/// # Errors
/// [`RecordingError`]. A difference is no error.
pub fn replay<C: Recordable + 'static, K: Keys + 'static>(
    recording: &mut dyn Read,
    until: Option<&Until>,
    report: &mut dyn FnMut(Event<'_>),
) -> Result<Replayed, RecordingError> {
    let loader = |position: &Position| -> Load {
        match position {
            Position::Blocks { .. } => load::<BlockDriver<C, EmptyDisk>>,
            Position::Log { .. } => load::<CftDriver<K, EmptyDisk>>,
            Position::Chain { .. } => load::<ChainDriver<EmptyDisk>>,
        }
    };
    run(loader, recording, until, report)
}
