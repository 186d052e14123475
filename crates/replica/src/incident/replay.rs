//! Runs recorded turns again, and compares what they do with the recording.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Display};
use std::io::Read;
use std::panic::catch_unwind;
use std::str::FromStr;

use quorate_consensus::core::{Env, Time};
use quorate_consensus::image::{Loader, Saver};
use quorate_crypto::hash::Digest;
use quorate_ledger::state::State;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

use super::outline::{Difference, Outline, Position, Start};
use super::reads::{Answer, Asked, Question, Source};
use super::record::{Influences, message_of};
use super::{Kind, Recordable, RecordingError, read_entry};
use crate::api::Input;
use crate::blocks::{BlockDriver, Blocks};
use crate::driver::Driver;
use crate::replica::Replica;

/// A replay stops after the first turn that meets this condition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Until {
    /// This block is certified.
    Block(u64),
    /// This epoch or a later one is in progress. The epochs of each view have numbers of their own.
    Epoch(u64),
    /// The trace has the rule with this label.
    Rule(String),
    /// It is the turn with this number. The first turn of the recording has number 1.
    Turn(u64),
}

impl FromStr for Until {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let until = match text.split_once('=') {
            Some(("block", number)) => number.parse().ok().map(Self::Block),
            Some(("epoch", number)) => number.parse().ok().map(Self::Epoch),
            Some(("turn", number)) => number.parse().ok().filter(|n: &u64| *n > 0).map(Self::Turn),
            Some(("rule", rule)) if !rule.is_empty() => Some(Self::Rule(rule.to_ascii_uppercase())),
            _ => None,
        };
        until.ok_or("write block=NUMBER, epoch=NUMBER, turn=NUMBER or rule=LABEL")
    }
}

impl Display for Until {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Block(number) => write!(f, "block {number}"),
            Self::Epoch(number) => write!(f, "epoch {number}"),
            Self::Rule(rule) => write!(f, "rule {rule}"),
            Self::Turn(number) => write!(f, "turn {number}"),
        }
    }
}

impl Until {
    /// A block or an epoch counts only in the turn that reaches it, not if the member was past it before.
    fn is_met(&self, turn: u64, before: &Position, outline: &Outline) -> bool {
        let after = &outline.position;
        match self {
            Self::Block(block) => before.block.0 < *block && *block <= after.block.0,
            Self::Epoch(epoch) if before.view != after.view => *epoch == after.epoch.0,
            Self::Epoch(epoch) => before.epoch.0 < *epoch && *epoch <= after.epoch.0,
            Self::Rule(rule) => outline.trace.iter().any(|(label, _)| label == rule),
            Self::Turn(number) => turn == *number,
        }
    }
}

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

/// The journal of a replay: it gives the recorded answers of one turn.
#[derive(Default)]
struct Script {
    answers: BTreeMap<(u64, Question), Answer>,
    reads: Cell<u64>,
    writes: VecDeque<Option<String>>,
}

impl Source for Script {
    fn answer(&self, question: Question) -> Answer {
        let read = self.reads.replace(self.reads.get() + 1);
        self.answers.get(&(read, question)).cloned().unwrap_or(Answer::Nothing)
    }

    fn write(&mut self) -> Result<(), String> {
        self.writes.pop_front().flatten().map_or(Ok(()), Err)
    }
}

type Member<C> = BlockDriver<C, Asked<Script>>;

fn load<C: Recordable>(memory: &[u8]) -> Result<Member<C>, String> {
    // An image from elsewhere may break invariants that the code asserts.
    let loaded = catch_unwind(|| {
        let mut replica: Replica<C> = Loader::whole(memory)
            .map_err(|error| format!("this version cannot load the memory: {error}"))?;
        replica.rebuild_trees();
        Ok(Driver::new(Blocks::new(replica), Asked(Script::default())))
    });
    loaded.unwrap_or_else(|panic| Err(format!("the memory is wrong: {}", message_of(&*panic))))
}

/// Runs the turn that has these causes at the time of its outline.
fn run<C: Recordable>(
    member: &mut Member<C>,
    causes: &[u8],
    recorded: &Outline,
) -> Result<Outline, String> {
    let (inputs, influences): (Vec<Input<C::Message>>, Influences) = Loader::whole(causes)
        .map_err(|error| format!("this version cannot load the inputs: {error}"))?;
    let Influences { generator, stamps, answers, writes } = influences;
    let (seed, stream, position) = generator.unwrap_or_default();
    let mut rng = ChaCha20Rng::from_seed(seed);
    rng.set_stream(stream);
    rng.set_word_pos(position.into());
    *member.machine.replica.stamps.given.get_mut() = stamps.into();
    let answers = answers.into_iter().map(|(read, question, answer)| ((read, question), answer));
    member.journal.0 =
        Script { answers: answers.collect(), reads: Cell::new(0), writes: writes.into() };
    Ok(member.observed_turn(&mut Env { now: recorded.time, rng }, inputs, recorded.number).2)
}

fn compare<C: Recordable>(member: &Member<C>, recorded: &[u8]) -> Option<Difference> {
    let replayed = Saver::of(&member.machine.replica).to_bytes();
    (replayed != recorded).then(|| {
        let same = recorded.iter().zip(&replayed).take_while(|(a, b)| a == b).count();
        Difference {
            what: format!("the memory after the turn, from byte {same} on"),
            recorded: format!("{} bytes", recorded.len()),
            replayed: format!("{} bytes", replayed.len()),
        }
    })
}

/// Reads a recording up to its end, the first difference, or the turn that meets `until`. It runs the turns whose
/// memory and causes the recording has, and only reports the others. It uses no disk and no network.
///
/// # Errors
/// [`RecordingError`]. A difference is no error.
pub fn replay<C: Recordable>(
    recording: &mut dyn Read,
    until: Option<&Until>,
    report: &mut dyn FnMut(Event<'_>),
) -> Result<Replayed, RecordingError> {
    let mut result = Replayed::default();
    // The member, or why the turns of this segment cannot be run.
    let mut member: Result<Member<C>, String> = Err(String::new());
    // The member at the end of the segment before, if this one follows it.
    let mut earlier = None;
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
                result.first.get_or_insert((start.time, start.position));
                (opened, position, causes) = (Some(start.opened), Some(start.position), None);
                result.buffers = start.buffers;
            }
            (Kind::Memory, image) => {
                if let Some(earlier) = earlier.take() {
                    result.memories += 1;
                    result.differences.extend(compare(&earlier, &image));
                }
                member = load(&image);
            }
            (Kind::Causes, image) => causes = Some(image),
            (Kind::Outline, image) => {
                let recorded: Outline = Loader::whole(&image)?;
                let before = position.replace(recorded.position).ok_or(RecordingError::Damaged)?;
                let replayed = match (&mut member, causes.take()) {
                    (Ok(member), Some(causes)) => run(member, &causes, &recorded),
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
        result.state = member.replica().state().map(State::digest);
        // A panic may have left the buffers inconsistent.
        let buffers = catch_unwind(std::panic::AssertUnwindSafe(|| member.buffers()));
        result.buffers = buffers.unwrap_or_default();
    }
    Ok(result)
}
