//! Runs recorded turns again, and compares what they do with the recording.

use std::collections::BTreeMap;
use std::io::Read;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_consensus::core::{Env, Time};
use quorate_consensus::image::{ImageError, Loader};
use quorate_crypto::hash::Digest;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

use super::outline::{Difference, Outline, Start};
use super::record::{Generator, Observed, message_of, observe};
use super::tape::Tape;
use super::{Kind, Position, RecordingError, Until, read_entry};

/// Why a turn with empty causes is not run, and neither is the rest of its segment.
const LOST_CAUSES: &str = "the node had not written the inputs of a turn yet, or its ledger no longer had their transactions";

/// What a replay tells its caller as it goes on.
#[derive(Debug)]
pub enum Event<'a> {
    /// A segment begins.
    Start {
        /// Its first entry.
        start: &'a Start,
        /// Whether its first turn follows the last one before. If not, the node has restarted or turns are lost.
        follows: bool,
    },
    /// A turn has ended.
    Turn {
        /// Its number in the recording.
        number: u64,
        /// What it has done in the replay, or in the recording if it was not run.
        outline: &'a Outline,
    },
}

/// How a replay has ended.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Replayed {
    /// How many turns it has read. If it has stopped early, this is the number of the last one.
    pub turns: u64,
    /// How many of them it has run and compared.
    pub run: u64,
    /// How often it has compared its whole memory with the recorded one.
    pub memories: u64,
    /// Why it could not run turns although the recording may have secrets, and how many for each reason.
    pub not_run: BTreeMap<String, u64>,
    /// Whether it has stopped because its condition was met.
    pub reached: bool,
    /// What differs in the last turn. Empty if the replay is identical.
    pub differences: Vec<Difference>,
    /// The time and position at which the recording begins.
    pub first: Option<(Time, Position)>,
    /// The last turn, as the recording has it.
    pub last: Option<Outline>,
    /// The digest of the state after that turn, if the replay has run it.
    pub state: Option<Digest>,
    /// Each buffer's name, how much it holds, and its limit: after that turn if the replay has run it, else at the
    /// start of its segment.
    pub buffers: Vec<(String, u64, u64)>,
}

/// A driver on an [`EmptyDisk`](super::journal::EmptyDisk).
pub(crate) trait Replayable: Observed + Sized {
    /// Loads what [`Observed::memory`] has saved.
    fn load(memory: &[u8]) -> Result<Self, ImageError>;

    /// Takes a turn with the code that a node runs.
    fn run(&mut self, env: &mut Env, inputs: Self::Inputs) -> Self::Output;

    /// The digest of the state, if the member has one.
    fn state(&self) -> Option<Digest>;
}

/// A [`Replayable`] of any kind.
pub(crate) trait Member {
    /// Runs the turn that has these causes at the time of its outline.
    fn repeat(&mut self, causes: &[u8], recorded: &Outline) -> Result<Outline, ImageError>;

    fn compare(&self, recorded: &[u8]) -> Option<Difference>;

    fn summarise(&self, result: &mut Replayed);
}

impl<D: Replayable> Member for D {
    fn repeat(&mut self, causes: &[u8], recorded: &Outline) -> Result<Outline, ImageError> {
        let ((inputs, generator), answers) = Loader::first::<(D::Inputs, Generator)>(causes)?;
        let (seed, stream, position) = generator.unwrap_or_default();
        let mut env = Env { now: recorded.time, rng: ChaCha20Rng::from_seed(seed) };
        env.rng.set_stream(stream);
        env.rng.set_word_pos(position.into());
        let tape = Tape::playing(answers.to_vec());
        Ok(observe(self, &mut env, inputs, (recorded.number, tape), D::run).1)
    }

    fn compare(&self, recorded: &[u8]) -> Option<Difference> {
        let replayed = self.memory().unwrap_or_default().to_bytes();
        (replayed != recorded).then(|| {
            let same = recorded.iter().zip(&replayed).take_while(|(a, b)| a == b).count();
            Difference {
                what: format!("the memory after the turn, from byte {same} on"),
                recorded: format!("{} bytes", recorded.len()),
                replayed: format!("{} bytes", replayed.len()),
            }
        })
    }

    fn summarise(&self, result: &mut Replayed) {
        (result.state, result.buffers) = (self.state(), self.buffers());
    }
}

/// Runs code on a member from a file. Its memory may break invariants that the code asserts, and so may a panic.
fn guarded<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    let result = catch_unwind(AssertUnwindSafe(work));
    result.unwrap_or_else(|panic| Err(format!("the memory is wrong: {}", message_of(&*panic))))
}

/// Loads the memory of a driver of one kind.
pub(crate) type Load = fn(&[u8]) -> Result<Box<dyn Member>, ImageError>;

/// The [`Load`] of the driver `D`.
pub(crate) fn load<D: Replayable + 'static>(memory: &[u8]) -> Result<Box<dyn Member>, ImageError> {
    Ok(Box::new(D::load(memory)?))
}

/// Does the work of [`crate::replay()`]. `loader` knows which kind of driver has a position.
pub(crate) fn run(
    loader: fn(&Position) -> Load,
    recording: &mut dyn Read,
    until: Option<&Until>,
    report: &mut dyn FnMut(Event<'_>),
) -> Result<Replayed, RecordingError> {
    let mut result = Replayed::default();
    // The member, or why the turns of this segment cannot be run.
    let mut member: Result<Box<dyn Member>, String> = Err(String::new());
    // The member at the end of the segment before, if this one follows it.
    let mut earlier: Option<Box<dyn Member>> = None;
    let (mut opened, mut position, mut causes) = (None, None, None);
    while !result.reached && result.differences.is_empty() {
        match read_entry(recording)? {
            (Kind::End, _) => break,
            (Kind::Start, image) => {
                let start: Start = Loader::whole(&image)?;
                let next = result.last.as_ref().and_then(|last| last.number.checked_add(1));
                let follows = (opened, next) == (Some(start.opened), Some(start.number));
                report(Event::Start { start: &start, follows });
                let why = if start.has_memory {
                    "the file does not have the memory"
                } else {
                    "the memory was too large for the ring"
                };
                earlier = std::mem::replace(&mut member, Err(why.to_owned())).ok();
                earlier = earlier.filter(|_| follows);
                result.first.get_or_insert((start.time, start.position.clone()));
                (opened, position, causes) = (Some(start.opened), Some(start.position), None);
                result.buffers = start.buffers;
            }
            (Kind::Memory, image) => {
                if let Some(earlier) = earlier.take() {
                    result.memories += 1;
                    result
                        .differences
                        .extend(guarded(|| Ok(earlier.compare(&image))).ok().flatten());
                }
                let load = loader(position.as_ref().ok_or(RecordingError::Damaged)?);
                member = guarded(|| {
                    load(&image)
                        .map_err(|error| format!("this version cannot load the memory: {error}"))
                });
            }
            (Kind::Late, _) => return Err(RecordingError::Damaged),
            (Kind::Causes, image) => causes = Some(image),
            (Kind::Outline, image) => {
                let recorded: Outline = Loader::whole(&image)?;
                let before =
                    position.replace(recorded.position.clone()).ok_or(RecordingError::Damaged)?;
                let replayed = match (&mut member, causes.take()) {
                    (Ok(_), Some(causes)) if causes.is_empty() => Err(LOST_CAUSES.to_owned()),
                    (Ok(member), Some(causes)) => guarded(|| {
                        let replayed = member.repeat(&causes, &recorded);
                        replayed.map_err(|error| {
                            format!("this version cannot load the inputs: {error}")
                        })
                    }),
                    (Ok(_), None) => return Err(RecordingError::Damaged),
                    (Err(why), _) => Err(why.clone()),
                };
                result.turns += 1;
                let outline = replayed.as_ref().unwrap_or(&recorded);
                report(Event::Turn { number: result.turns, outline });
                match replayed {
                    Ok(replayed) => {
                        result.run += 1;
                        result.differences = recorded.differences(&replayed);
                    }
                    Err(why) => {
                        *result.not_run.entry(why.clone()).or_default() += 1;
                        member = Err(why);
                    }
                }
                result.reached =
                    until.is_some_and(|it| it.is_met(result.turns, &before, &recorded));
                result.last = Some(recorded);
            }
        }
    }
    if let Ok(member) = &member {
        // After a panic the summary has what the start of the segment says.
        let _ = catch_unwind(AssertUnwindSafe(|| member.summarise(&mut result)));
    }
    Ok(result)
}
