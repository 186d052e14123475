//! One attempt to agree on the proofs of all participants: [`ProofAgreement`] with the round's
//! addresses.

use std::convert::Infallible;
use std::sync::Arc;

use quorate_consensus::core::{Step, Target, Topic, Verified};
use quorate_consensus::honeybadger::{ProofAgreement, ProofMessage, ProofOutcome};
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;

use super::StepContext;

/// What an attempt did besides its records: messages, each to one participant or to all others, and
/// the proofs of all participants in their order, once it has them.
#[derive(Debug, Default)]
pub(super) struct AttemptOutput {
    pub messages: Vec<(Option<usize>, ProofMessage)>,
    pub proofs: Option<Vec<Vec<u8>>>,
}

/// One attempt.
#[derive(Clone, Image)]
pub(super) struct Attempt {
    agreement: ProofAgreement,
    proposed: bool,
}

impl Attempt {
    /// Opens the attempt `instance` among `n` participants. This member is participant `me`, and
    /// `votes` are what it has sent in the attempt before a restart.
    pub(super) fn open(
        turn: &mut StepContext<'_, '_>,
        instance: Digest,
        n: usize,
        me: usize,
        prefix: &[u8],
        votes: &[(Vec<u8>, Arc<[u8]>)],
    ) -> (Self, AttemptOutput) {
        let me = NodeIndex(me as u16);
        let (agreement, step) =
            ProofAgreement::open(turn.env, n, me, instance, Topic::Change, prefix, votes);
        (Self { agreement, proposed: false }, merge(turn, step))
    }

    pub(super) const fn proposed(&self) -> bool {
        self.proposed
    }

    /// Proposes this member's proof. Called once.
    pub(super) fn propose(
        &mut self,
        turn: &mut StepContext<'_, '_>,
        proof: &[u8],
    ) -> AttemptOutput {
        self.proposed = true;
        let step = self.agreement.propose(turn.env, proof);
        merge(turn, step)
    }

    pub(super) fn receive(
        &mut self,
        turn: &mut StepContext<'_, '_>,
        from: usize,
        message: ProofMessage,
    ) -> AttemptOutput {
        // The signature of the frame was checked, and it covers the message inside.
        let message = Verified::assume(message);
        let step = self.agreement.receive(turn.env, NodeIndex(from as u16), message);
        merge(turn, step)
    }

    /// Stops waiting for participants that have sent nothing.
    pub(super) fn give_up(&mut self, turn: &mut StepContext<'_, '_>) -> AttemptOutput {
        let step = self.agreement.give_up(turn.env);
        merge(turn, step)
    }

    /// Sends all messages to one participant again.
    pub(super) fn repeat(&mut self, turn: &mut StepContext<'_, '_>, to: usize) -> AttemptOutput {
        let step = self.agreement.resend(NodeIndex(to as u16));
        merge(turn, step)
    }
}

/// Takes messages and outcome out of a step, and adds the rest to the step of the turn.
fn merge(turn: &mut StepContext<'_, '_>, step: Step<ProofMessage, ProofOutcome>) -> AttemptOutput {
    let mut said = AttemptOutput::default();
    let step = step.redirect::<Infallible, _>(|target, message| {
        let to = match target {
            Target::All => None,
            Target::One(index) => Some(index.get()),
        };
        said.messages.push((to, message));
        Vec::new()
    });
    let (step, outcomes) = step.adopt(|never| never);
    turn.step.extend(step);
    for outcome in outcomes {
        if let ProofOutcome::All(proofs) = outcome {
            said.proofs = Some(proofs.into_values().collect());
        }
    }
    said
}
