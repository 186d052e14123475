//! Collects and signs the heads by which a caller knows that an answer is fresh ([`quorate_ledger::heads`]).
//!
//! | line | rule |
//! |---|---|
//! | FRS-1 | Any node asks all producers of the view in force, and asks again those that have not answered. In a new view it begins anew. |
//! | FRS-2 | A producer signs the last block for which it has voted, unless it may have lost votes. It signs only so many heads in a second, and fewer for one peer. |
//! | FRS-3 | The node answers its caller when `n - f` heights are not above its own head. So a producer that names a false height holds nothing up. |

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::{Core, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::heads::{Heads, Nonce, SignedHead};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::summary::Summary;
use quorate_ledger::view::View;

use super::{Out, Replica, nanoseconds, send};
use crate::api::{Address, PeerRef, Ticket};
use crate::blocks::api::{CommandError, Output, Reply};
use crate::blocks::wire::{self, HeadQuestion};
use crate::limits::{
    HEADS_AGAIN_MS, HEADS_MS, MAX_HEAD_REQUESTS, MAX_HEADS_FOR_A_PEER, MAX_HEADS_SIGNED,
};

/// A caller that waits for heads.
#[derive(Clone, Image)]
struct Request {
    ticket: Ticket,
    question: HeadQuestion,
    /// The first answer of each producer.
    heads: BTreeMap<NodeIndex, SignedHead>,
    ask_at: Time,
    until: Time,
}

/// The callers that wait for heads, and how many this node has signed lately.
#[derive(Clone, Default, Image)]
pub(super) struct FreshHeads {
    requests: Vec<Request>,
    /// The second for which `signed` counts.
    second: u64,
    signed: usize,
    signed_for: BTreeMap<PeerRef, usize>,
}

impl FreshHeads {
    pub(super) fn wake(&self) -> Option<Time> {
        self.requests.iter().map(|request| request.ask_at.min(request.until)).min()
    }

    pub(super) fn footprint(&self, into: &mut Footprint) {
        into.add("head_requests", self.requests.len(), MAX_HEAD_REQUESTS);
        into.add("peers_with_signed_heads", self.signed_for.len(), MAX_HEADS_SIGNED);
    }

    /// FRS-2: counts a head for a peer, unless that would be too many.
    fn may_sign(&mut self, now: Time, peer: &PeerRef) -> bool {
        if self.second != now.0 / 1_000 {
            (self.second, self.signed) = (now.0 / 1_000, 0);
            self.signed_for.clear();
        }
        let theirs = self.signed_for.get(peer).copied().unwrap_or(0);
        if self.signed >= MAX_HEADS_SIGNED || theirs >= MAX_HEADS_FOR_A_PEER {
            return false;
        }
        self.signed += 1;
        self.signed_for.insert(peer.clone(), theirs + 1);
        true
    }

    /// Takes an answer whose signature was checked.
    pub(super) fn receive(&mut self, question: &HeadQuestion, head: SignedHead) {
        for request in self.requests.iter_mut().filter(|request| request.question == *question) {
            request.heads.entry(head.producer).or_insert(head);
        }
    }
}

/// Why a request has too few heads.
fn shortfall(request: &Request, view: &View) -> CommandError {
    let needed = Heads::needed(view.producers.len());
    if request.heads.len() >= needed {
        let why = "producers have voted for blocks that this node does not have as certified yet";
        return CommandError::NotFresh(why.to_owned());
    }
    let producers = (0..).map(NodeIndex).zip(&view.producers);
    let silent = producers.filter(|(index, _)| !request.heads.contains_key(index));
    let silent: Vec<_> = silent.map(|(_, producer)| producer.member.to_string()).collect();
    CommandError::NotFresh(format!(
        "{} producers have signed their head, and {needed} must; no answer from {}",
        request.heads.len(),
        silent.join(", ")
    ))
}

impl<C: Core> Replica<C> {
    /// Takes a caller's request, which [`Self::gather_heads`] answers.
    pub(super) fn request_heads(
        &mut self,
        ticket: Ticket,
        nonce: Nonce,
    ) -> Result<(), CommandError> {
        let view = self.view().ok_or(CommandError::NotReady)?;
        if !view.format.has_history() {
            return Err(CommandError::Invalid(format!(
                "producers sign their heads from block format 5 on; the owner can raise the format \
                 with `quorate group upgrade {}`",
                view.group
            )));
        }
        if self.fresh.requests.len() >= MAX_HEAD_REQUESTS {
            return Err(CommandError::NotFresh(format!(
                "{MAX_HEAD_REQUESTS} requests wait already"
            )));
        }
        let (question, until) =
            (HeadQuestion { view: view.number, nonce }, self.now.after(HEADS_MS));
        self.fresh.requests.push(Request {
            ticket,
            question,
            heads: BTreeMap::new(),
            ask_at: self.now,
            until,
        });
        Ok(())
    }

    /// FRS-2: this member's head, if it is a producer that may sign one now.
    fn sign_head(&mut self, peer: &PeerRef, question: &HeadQuestion) -> Option<SignedHead> {
        let height = self.ordering.last_voted(&self.ledger.chain()?.head)?;
        let height = if mutated(Mutant::HeadWithoutVote) { self.ledger.head_id() } else { height };
        let ((view, me), key) = self.ordering.seat().zip(self.ordering.view_key())?;
        let is_due = view.number == question.view && view.format.has_history();
        (is_due && self.fresh.may_sign(self.now, peer)).then(|| {
            let time = nanoseconds(self.now);
            SignedHead::sign(&Summary::of(view), (me, key), &question.nonce, height, time)
        })
    }

    /// Answers a node that asks for this producer's head. The hint lets it fetch the blocks or the view that it lacks.
    pub(super) fn serve_signed_head(
        &mut self,
        peer: &PeerRef,
        question: &HeadQuestion,
        out: &mut Out,
    ) {
        if let Some(head) = self.sign_head(peer, question) {
            let packet = wire::encode_signed_head(&self.group(), question, &head);
            send(Address::Peer(peer.clone()), packet, out);
            self.send_head(peer, out);
        } else if self.view().is_some_and(|view| view.number > question.view) {
            self.send_head(peer, out);
        }
    }

    /// FRS-1, FRS-3: asks the producers if that is due, and answers the callers whose wait is over.
    pub(super) fn gather_heads(&mut self, out: &mut Out) {
        let Some(view) = self.view().filter(|_| !self.fresh.requests.is_empty()).cloned() else {
            return;
        };
        let (needed, own) = (Heads::needed(view.producers.len()), self.ledger.head_id());
        for mut request in std::mem::take(&mut self.fresh.requests) {
            if request.question.view != view.number {
                (request.question.view, request.ask_at) = (view.number, self.now);
                request.heads.clear();
            }
            if request.ask_at <= self.now {
                self.ask_producers(&mut request, &view, out);
            }
            let reached = request.heads.values().filter(|head| head.height <= own);
            let reached: Vec<_> = reached.take(needed).copied().collect();
            if reached.len() == needed {
                out.output(Output::Reply(
                    request.ticket,
                    Ok(Reply::Heads(view.number, Heads(reached))),
                ));
            } else if request.until <= self.now {
                out.output(Output::Reply(request.ticket, Err(shortfall(&request, &view))));
            } else {
                self.fresh.requests.push(request);
            }
        }
    }

    /// Asks the producers that have not answered, and those with a later block, whose hint may have been too early.
    fn ask_producers(&mut self, request: &mut Request, view: &View, out: &mut Out) {
        request.ask_at = self.now.after(HEADS_AGAIN_MS);
        let packet = wire::encode_fetch_signed_head(&view.group, &request.question);
        for (index, producer) in (0..).map(NodeIndex).zip(&view.producers) {
            let answer = request.heads.get(&index);
            if answer.is_some_and(|head| head.height <= self.ledger.head_id()) {
                continue;
            }
            if producer.member != self.config.member.public() {
                send(Address::Member(producer.member), packet.clone(), out);
            } else if answer.is_none() {
                // The node's own callers count as one peer.
                let head = self.sign_head(&PeerRef(Arc::from([])), &request.question);
                request.heads.extend(head.map(|head| (index, head)));
            }
        }
    }
}
