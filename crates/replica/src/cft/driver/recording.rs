//! The two calls that change a `cft` member, and what a [recording](crate::incident) has of them.

use std::fmt::Display;

use quorate_consensus::core::{Env, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_consensus::raft::Seqno;
use quorate_consensus::raft::durable::Log;
use quorate_crypto::hash::Digest;

use super::{CftDriver, CftTurnOutput, Sender, Stage, TapedLog};
use crate::cft::api::{Command, Input, Notice, Output, Reply, Status};
use crate::cft::keys::Keys;
use crate::cft::member::Member;
use crate::cft::wire::Packet;
use crate::incident::journal::EmptyDisk;
use crate::incident::outline::{count, count_packet};
use crate::incident::record::{Observed, Recorder, at, recorded};
use crate::incident::replay::Replayable;
use crate::incident::tape::with_tape;
use crate::incident::{Outline, Position, Sink, Tally};

/// A call of [`CftDriver::turn`] or [`CftDriver::settle`].
#[derive(Image)]
pub(crate) struct Call {
    /// The driver's deferred work before the call. Most calls of `settle` change only that, and are not recorded.
    unsettled: Option<Seqno>,
    /// `None` for `settle`.
    inputs: Option<Vec<Input>>,
}

impl<K: Keys, L: Log<Error: Display>> CftDriver<K, L> {
    /// Gives all later turns to `sink`, with the seed of `env.rng` if a turn has
    /// drawn from it.
    pub fn record(&mut self, sink: Box<dyn Sink>) {
        self.recorder = Some(Recorder::new(sink));
    }

    /// Takes all inputs as one turn: merges their steps, writes once, then releases everything.
    /// Packets that may leave before the write go to `sender` at that time. Without a sender they
    /// are in [`CftTurnOutput::ahead`].
    pub fn turn(&mut self, env: &mut Env, inputs: Vec<Input>, sender: Sender<'_>) -> CftTurnOutput {
        let call = Call { unsettled: self.unsettled, inputs: Some(inputs) };
        recorded(self, env, call, |driver, env, call| driver.call(env, call, sender))
    }

    /// Does the work that turns have postponed because no caller waits for it: tells the log what
    /// is committed, lets it tidy up, and stores committed snapshots. The caller does this after it
    /// has dispatched the turn. Otherwise the next turn that writes does it first. If the disk
    /// fails, returns when the next turn is needed at the latest.
    pub fn settle(&mut self, now: Time) -> Option<Time> {
        if self.unsettled.is_none() || !self.member().is_some_and(Member::has_snapshots) {
            return self.do_deferred(now);
        }
        let call = Call { unsettled: self.unsettled, inputs: None };
        recorded(self, &mut at(now), call, |driver, env, call| driver.call(env, call, None)).wake
    }

    fn call(&mut self, env: &mut Env, call: Call, sender: Sender<'_>) -> CftTurnOutput {
        self.unsettled = call.unsettled;
        match call.inputs {
            Some(inputs) => self.take_turn(env, inputs, sender),
            None => CftTurnOutput { wake: self.do_deferred(env.now), ..CftTurnOutput::default() },
        }
    }
}

/// Counts the packets that leave before the write. A turn with a sender does not return them.
pub(super) fn note_ahead(ahead: &[Output]) {
    with_tape(|tape| {
        for output in ahead {
            if let Output::Send { to, packet } = output {
                count_packet(&mut tape.sent, "packet before the write", to, packet);
            }
        }
    });
}

fn name_of(input: &Input) -> &'static str {
    match input {
        Input::Wake => "timer",
        Input::Connected(_) => "connection",
        Input::Links(_) => "load of the links",
        Input::Encoded(_) => "encoded snapshot",
        Input::Examined(_) => "examined entries",
        Input::Command(_, Command::Write { .. }) => "write of a client",
        Input::Command(_, Command::Read { .. }) => "read of a client",
        Input::Command(_, Command::Await { .. }) => "wait of a client",
        Input::Command(_, Command::Member(_) | Command::Nominate) => "command of an operator",
        Input::Packet(_, Packet::Raft { .. }) => "Raft packet",
        Input::Packet(_, Packet::Forward(_)) => "forwarded commands",
        Input::Packet(_, Packet::Forwarded(_) | Packet::Decided(_)) => "answers of the leader",
        Input::Packet(
            _,
            Packet::FetchSnapshot { .. } | Packet::OfferSnapshot(_) | Packet::SnapshotPart { .. },
        ) => "snapshot packet",
        Input::Packet(..) => "join packet",
    }
}

impl<K: Keys, L: Log<Error: Display>> Observed for CftDriver<K, L> {
    type Inputs = Call;
    type Output = CftTurnOutput;

    fn recorder(&mut self) -> &mut Option<Recorder> {
        &mut self.recorder
    }

    fn memory(&self) -> Option<Saver> {
        let Self {
            stage,
            recovered,
            kept: None,
            durable,
            unsettled: _,
            unfit,
            log: _,
            stats: _,
            recorder: _,
        } = self
        else {
            return None;
        };
        let mut memory = Saver::of(stage);
        recovered.save(&mut memory);
        (durable.clone(), *unfit).save(&mut memory);
        Some(memory)
    }

    fn position(&self) -> Position {
        let Status { committed, last, view, role, leader, .. } = self.status();
        Position::Log { committed, last, view, role, leader }
    }

    fn fill(&self, footprint: &mut Footprint) {
        self.footprint(footprint);
    }

    fn received(call: &Call) -> Vec<Tally> {
        let mut tallies = Vec::new();
        let mut add = |name| count(&mut tallies, (name, None), &[], &[]);
        match &call.inputs {
            Some(inputs) => inputs.iter().map(name_of).for_each(add),
            None => add("snapshot to store"),
        }
        tallies
    }

    fn released(turn: &CftTurnOutput, outline: &mut Outline) {
        outline.note(&turn.trace, turn.wake, turn.stalled.as_deref());
        for output in &turn.outputs {
            let mut report =
                |name, context: &[u8]| count(&mut outline.reported, (name, None), &[], context);
            match output {
                Output::Send { to, packet } => {
                    count_packet(&mut outline.sent, "packet", to, packet)
                }
                Output::Reply(_, Ok(Reply::Written { .. })) => report("write done", &[]),
                Output::Reply(_, Ok(Reply::Read { .. })) => report("read done", &[]),
                Output::Reply(_, Ok(_)) => report("command done", &[]),
                Output::Reply(_, Err(error)) => report("command refused", error.message.as_bytes()),
                Output::Notice(Notice::Committed(_)) => report("commit", &[]),
                Output::Notice(Notice::Inconsistent(what)) => {
                    report("fault of a peer", what.as_bytes())
                }
                Output::Notice(Notice::Stopped(why)) => {
                    report("stop of the member", why.as_bytes())
                }
                Output::Notice(_) => report("notice", &[]),
                Output::Encode(_) => report("snapshot to encode", &[]),
                Output::Examine(_) => report("entries to examine", &[]),
            }
        }
    }
}

impl<K: Keys> Replayable for CftDriver<K, EmptyDisk> {
    fn load(memory: &[u8]) -> Result<Self, ImageError> {
        let (mut stage, recovered, (durable, unfit)) = Loader::whole(memory)?;
        if let Stage::Running(member) = &mut stage {
            member.complete_image();
        }
        Ok(Self { durable, unfit, ..Self::at(stage, TapedLog(EmptyDisk), recovered) })
    }

    fn run(&mut self, env: &mut Env, call: Call) -> CftTurnOutput {
        self.call(env, call, None)
    }

    fn state(&self) -> Option<Digest> {
        self.member().map(|member| member.store().committed().digest())
    }
}
