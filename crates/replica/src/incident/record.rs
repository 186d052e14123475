//! Observes the turns of a driver, and gives them to a [`Sink`].

use std::any::Any;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use quorate_consensus::core::{Core, Env, Journal, Record, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::{Image, Saver};

use super::outline::{self, Outline, Position, Start, Tally};
use super::reads::{Answer, Question};
use super::{Entry, Kind, Recordable};
use crate::api::Input;
use crate::blocks::BlockDriver;
use crate::driver::TurnOutput;
use crate::limits::{RECORDING_PAUSE_MS, TURNS_PER_MEMORY};

/// When a segment ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentLimits {
    /// When its turns have so many bytes, and also [`TURNS_PER_MEMORY`] times those of its memory.
    pub turn_bytes: u64,
    /// Or when it is so old, in milliseconds.
    pub age_ms: u64,
    /// A segment leaves out a memory that has more bytes.
    pub memory_bytes: u64,
}

/// Takes the entries of one member. No method may wait for a disk.
pub trait Sink: Send {
    /// The limits of a segment that begins now. `None` if there is no room for one.
    fn limits(&self) -> Option<SegmentLimits>;

    /// What a reader should know about the program, its settings and its machine. It must have no secret.
    fn about(&self) -> String;

    /// Appends entries. Returns `false` if these or earlier ones of their segment are lost. Then the next entry
    /// begins a segment.
    fn append(&mut self, entries: Vec<Entry>) -> bool;
}

/// Everything besides its inputs and its time on which a turn depends.
#[derive(Default, Image)]
pub(crate) struct Influences {
    /// Seed, stream and position of the generator before the turn, if the turn has used it.
    pub(super) generator: Option<([u8; 32], u64, u64)>,
    /// See [`Stamps`](crate::author::Stamps).
    pub(super) stamps: Vec<i64>,
    /// The reads that have found something or failed, each with the number of reads before it.
    pub(super) answers: Vec<(u64, Question, Answer)>,
    /// For each write: its error, if it has failed.
    pub(crate) writes: Vec<Option<String>>,
}

/// What the machine notes while a turn is observed.
#[derive(Default)]
pub(crate) struct Observed {
    pub(crate) influences: Influences,
    reads: u64,
    stored: Vec<Tally>,
}

impl Observed {
    pub(crate) fn read(&mut self, question: Question, answer: &Answer) {
        if !matches!(answer, Answer::Nothing) {
            self.influences.answers.push((self.reads, question, answer.clone()));
        }
        self.reads += 1;
    }

    pub(crate) fn step(&mut self, records: &[Record]) {
        self.stored = outline::stored(records);
    }
}

/// The segment that a recorder is writing.
struct Segment {
    /// How many more bytes it takes.
    room: u64,
    ends: Time,
    has_memory: bool,
}

/// Divides the turns of one driver into segments.
pub(crate) struct Recorder {
    sink: Box<dyn Sink>,
    opened: Option<Time>,
    turns: u64,
    /// `None` while turns are not recorded.
    segment: Option<Segment>,
    /// No segment begins before this time.
    paused_until: Time,
}

impl Recorder {
    fn append(&mut self, now: Time, entries: Vec<Entry>) {
        if !self.sink.append(entries) {
            self.pause(now);
        }
    }

    fn pause(&mut self, now: Time) {
        self.segment = None;
        self.paused_until = now.after(RECORDING_PAUSE_MS);
    }

    fn wants_segment(&self, now: Time) -> bool {
        match &self.segment {
            Some(segment) => segment.room == 0 || segment.ends <= now,
            None => self.paused_until <= now,
        }
    }
}

/// The result of a turn, or its panic.
type Outcome = Result<TurnOutput, Box<dyn Any + Send>>;

pub(super) fn message_of(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message").to_owned()
}

impl<C: Core, J: Journal<Error: Display>> BlockDriver<C, J> {
    /// Gives all later calls of [`Self::recorded_turn`] to `sink`. From now on the caller must take no turn in
    /// another way.
    pub fn record(&mut self, sink: Box<dyn Sink>) {
        let (opened, segment, paused_until) = (None, None, Time(0));
        self.machine.recorder = Some(Recorder { sink, opened, turns: 0, segment, paused_until });
    }

    /// Takes a turn, and returns what has influenced it and what it has done. Recorder and replay both use this.
    pub(super) fn observed_turn(
        &mut self,
        env: &mut Env,
        inputs: Vec<Input<C::Message>>,
        number: u64,
    ) -> (Outcome, Influences, Outline) {
        let (received, position) = (outline::received(&inputs), env.rng.get_word_pos());
        self.machine.replica.stamps.begin_turn();
        self.machine.observed = Some(Default::default());
        let outcome = catch_unwind(AssertUnwindSafe(|| self.turn(env, inputs)));
        let observed = self.machine.observed.take().unwrap_or_default().into_inner();
        let Observed { mut influences, reads, stored } = observed;
        influences.stamps = self.machine.replica.stamps.drawn.take();
        if env.rng.get_word_pos() != position {
            let position = u64::try_from(position).expect("no generator gives 2^64 words");
            influences.generator = Some((env.rng.get_seed(), env.rng.get_stream(), position));
        }
        let turn = outcome.as_ref().ok();
        let (sent, reported) = outline::released(turn.map_or(&[][..], |turn| &turn.outputs));
        let trace = turn.iter().flat_map(|turn| &turn.trace);
        let outline = Outline {
            number,
            time: env.now,
            received,
            reads,
            trace: trace.map(|event| (event.line.into(), event.text.to_string())).collect(),
            stored,
            sent,
            reported,
            wake: turn.and_then(|turn| turn.wake),
            stalled: turn.and_then(|turn| turn.stalled.clone()),
            panic: outcome.as_ref().err().map(|panic| message_of(&**panic)),
            position: Position::of(&self.machine.durable),
        };
        (outcome, influences, outline)
    }

    /// Each buffer's name, how much it holds, and its limit.
    pub(super) fn buffers(&self) -> Vec<(String, u64, u64)> {
        let mut footprint = Footprint::new();
        self.footprint(&mut footprint);
        footprint.iter().map(|buffer| (buffer.name.to_owned(), buffer.held, buffer.limit)).collect()
    }
}

impl<C: Recordable, J: Journal<Error: Display>> BlockDriver<C, J> {
    /// As [`Self::turn`]. If the driver has a [sink](Self::record), that gets the turn, also one that panics.
    ///
    /// The recording has the seed of `env.rng` if the turn has drawn from it. Then the caller should seed it anew, so
    /// that no recording reveals keys that the member makes later.
    pub fn recorded_turn(&mut self, env: &mut Env, inputs: Vec<Input<C::Message>>) -> TurnOutput {
        let Some(mut recorder) = self.machine.recorder.take() else {
            return self.turn(env, inputs);
        };
        // An image has no place for the step that a stalled driver keeps.
        if recorder.wants_segment(env.now) && !self.is_stalled() {
            self.begin_segment(&mut recorder, env.now);
        }
        let outcome = match &mut recorder.segment {
            None => Ok(self.turn(env, inputs)),
            Some(segment) => {
                let causes = segment.has_memory.then(|| Saver::of(&inputs));
                let (outcome, influences, outline) =
                    self.observed_turn(env, inputs, recorder.turns);
                let mut entries = Vec::with_capacity(2);
                if let Some(mut image) = causes {
                    influences.save(&mut image);
                    entries.push(Entry { kind: Kind::Causes, image });
                }
                entries.push(Entry { kind: Kind::Outline, image: Saver::of(&outline) });
                segment.room = segment.room.saturating_sub(entries.iter().map(Entry::size).sum());
                recorder.append(env.now, entries);
                outcome
            }
        };
        recorder.turns += 1;
        self.machine.recorder = Some(recorder);
        outcome.unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn begin_segment(&self, recorder: &mut Recorder, now: Time) {
        let Some(limits) = recorder.sink.limits() else { return recorder.pause(now) };
        let memory = Saver::of(&self.machine.replica);
        let has_memory = memory.size() <= limits.memory_bytes;
        let start = Start {
            opened: *recorder.opened.get_or_insert(now),
            number: recorder.turns,
            time: now,
            about: recorder.sink.about(),
            position: Position::of(&self.machine.durable),
            buffers: self.buffers(),
            memory_bytes: memory.size(),
            has_memory,
        };
        let least = memory.size().min(limits.memory_bytes).saturating_mul(TURNS_PER_MEMORY);
        let (room, ends) = (limits.turn_bytes.max(least), now.after(limits.age_ms));
        recorder.segment = Some(Segment { room, ends, has_memory });
        let mut entries = vec![Entry { kind: Kind::Start, image: Saver::of(&start) }];
        entries.extend(has_memory.then_some(Entry { kind: Kind::Memory, image: memory }));
        recorder.append(now, entries);
    }
}
