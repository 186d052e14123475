//! What a [recording](crate::incident) has of the member of a parallel chain.

use std::fmt::Display;

use quorate_consensus::core::{Env, Journal, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::parallel::Title;
use quorate_ledger::parallel::derive::MainBlock;
use quorate_ledger::state::State;

use super::{ChainDriver, Main, Output, Reason, Status};
use crate::driver::TurnOutput;
use crate::incident::journal::EmptyDisk;
use crate::incident::outline::count;
use crate::incident::record::{Observed, Recorder, at, recorded};
use crate::incident::replay::Replayable;
use crate::incident::{Outline, Position, Question, Tally, answer};
use crate::main_group::{ChainRecord, MainGroup, MainHeights};

/// The calls that change a member.
#[derive(Image)]
pub(crate) enum Call {
    Turn,
    Key(Option<MemberPublicKey>),
    Refused(String),
}

/// Puts the answers of a main group on the turn's tape. A replay has no main group.
struct Taped<'a>(Option<&'a Main<'a>>);

impl Taped<'_> {
    fn ask<T: Image>(
        &self,
        question: Question,
        ask: impl FnOnce(&Main<'_>) -> Result<T, String>,
    ) -> Result<T, String> {
        answer(&question, || ask(self.0.ok_or("the recording has no answer of the main group")?))
    }
}

impl MainGroup for Taped<'_> {
    type Error = String;

    fn ends(&self) -> Result<MainHeights, String> {
        self.ask(Question::Ends, |main| main.ends())
    }

    fn hash(&self, block: u64) -> Result<Option<Digest>, String> {
        self.ask(Question::Hash(block), |main| main.hash(block))
    }

    fn blocks(&self, title: &Title, first: u64, most: usize) -> Result<Vec<MainBlock>, String> {
        self.ask(Question::Blocks(first), |main| main.blocks(title, first, most))
    }

    fn standing(
        &self,
        title: &Title,
        first: u64,
        count: usize,
    ) -> Result<Option<ChainRecord>, String> {
        self.ask(Question::Standing(first, count), |main| main.standing(title, first, count))
    }
}

impl<J: Journal<Error: Display>> ChainDriver<J> {
    /// As [`Self::turn`]. If the driver has a [sink](Self::record), that gets the turn.
    pub fn recorded_turn(&mut self, env: &mut Env, main: &Main<'_>) -> TurnOutput<Output> {
        recorded(self, env, Call::Turn, |driver, env, call| driver.call(env, call, Some(main)))
    }

    /// Notes that the key that signs commits has been unlocked or locked.
    pub fn set_key(&mut self, now: Time, key: Option<MemberPublicKey>) {
        recorded(self, &mut at(now), Call::Key(key), |driver, env, call| {
            driver.call(env, call, None)
        });
    }

    /// Notes that the main group has refused the last commit.
    pub fn refused(&mut self, now: Time, why: String) {
        recorded(self, &mut at(now), Call::Refused(why), |driver, env, call| {
            driver.call(env, call, None)
        });
    }

    fn call(&mut self, env: &mut Env, call: Call, main: Option<&Main<'_>>) -> TurnOutput<Output> {
        match call {
            Call::Turn => return self.turn(env, &Taped(main)),
            Call::Key(key) => {
                self.machine.config.key = key;
                self.machine.queue.ask_soon();
            }
            Call::Refused(why) => {
                self.machine.queue.refused(env.now);
                self.machine.status.reason = Reason::Refused(why);
            }
        }
        TurnOutput { outputs: Vec::new(), wake: None, stalled: None, trace: Vec::new() }
    }
}

impl<J: Journal<Error: Display>> Observed for ChainDriver<J> {
    type Inputs = Call;
    type Output = TurnOutput<Output>;

    fn recorder(&mut self) -> &mut Option<Recorder> {
        &mut self.recorder
    }

    fn memory(&self) -> Option<Saver> {
        (!self.is_stalled()).then(|| Saver::of(&self.machine))
    }

    fn position(&self) -> Position {
        let Status { produced: block, settled, main, ref reason, .. } = self.machine.status;
        Position::Chain { block, settled, main, reason: reason.name().into() }
    }

    fn fill(&self, footprint: &mut Footprint) {
        self.footprint(footprint);
    }

    fn received(call: &Call) -> Vec<Tally> {
        let name = match call {
            Call::Turn => "timer or main block",
            Call::Key(_) => "change of the key",
            Call::Refused(_) => "refusal of a commit",
        };
        let mut tallies = Vec::new();
        count(&mut tallies, (name, None), &[], &[]);
        tallies
    }

    fn released(turn: &Self::Output, outline: &mut Outline) {
        outline.note(&turn.trace, turn.wake, turn.stalled.as_deref());
        for outcome in turn.outputs.iter().flat_map(|Output::Commit(outcomes)| outcomes) {
            count(&mut outline.sent, ("outcome", None), &[], &outcome.hash.0);
        }
    }
}

impl Replayable for ChainDriver<EmptyDisk> {
    fn load(memory: &[u8]) -> Result<Self, ImageError> {
        Ok(Self::new(Loader::whole(memory)?, EmptyDisk))
    }

    fn run(&mut self, env: &mut Env, call: Call) -> Self::Output {
        self.call(env, call, None)
    }

    fn state(&self) -> Option<Digest> {
        self.ledger().state().map(State::digest)
    }
}
