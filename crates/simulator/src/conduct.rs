//! Checks the messages of correct members for equivocation, for shares revealed too early, and against
//! the model of Mod-SMaRt. The blocks alone would show none of these faults.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::committee::Committee;
use quorate_consensus::honeybadger::message::{
    AgreementMessage, BroadcastMessage, EpochMessage, HoneyBadgerMessage, SlotMessage,
};
use quorate_consensus::limits::{FUTURE_EPOCHS, PAST_EPOCHS};
use quorate_consensus::modsmart::ModSmartMessage;
use quorate_consensus::modsmart::message::Body;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::threshold::{Joint, NodeIndex};
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::{Epoch, GroupId, ViewNumber};
use quorate_testbed::modsmart::Monitor;

use crate::properties::Violation;

/// Number of initial rounds of binary agreement whose coins are fixed, and so are no secret.
const FIXED_COINS: u64 = 2;

thread_local! {
    /// The first violation in this thread's simulation.
    static BREACH: RefCell<Option<Violation>> = const { RefCell::new(None) };
    /// The coins that correct members have shown.
    static COINS: RefCell<BTreeMap<CoinName, Joint>> = const { RefCell::new(BTreeMap::new()) };
    /// The coins for which each correct member has sent its share. Sending it again, even after a
    /// restart, reveals nothing new.
    static SHARED: RefCell<BTreeSet<(CoinName, NodeIndex)>> = const { RefCell::new(BTreeSet::new()) };
    /// The value of each binding statement that a correct member has sent.
    static WORDS: RefCell<BTreeMap<(MemberPublicKey, StatementKey), u64>> =
        const { RefCell::new(BTreeMap::new()) };
    /// The members that may contradict themselves, because they have lost notes undetectably.
    static EXCUSED: RefCell<BTreeSet<MemberPublicKey>> = const { RefCell::new(BTreeSet::new()) };
    /// The monitors of the Mod-SMaRt cores, which outlive the crashes of their members.
    static MONITORS: RefCell<BTreeMap<Seat, Monitor>> = const { RefCell::new(BTreeMap::new()) };
}

/// A producer in one view.
type Seat = (NodeIndex, ViewNumber, GroupId);

/// Calls `show` with the monitor of a producer of a `bft` view.
pub(crate) fn monitor(view: &View, me: NodeIndex, show: impl FnOnce(&mut Monitor)) {
    MONITORS.with_borrow_mut(|monitors| {
        let seat = (me, view.number, view.group);
        show(monitors.entry(seat).or_insert_with(|| Monitor::new(view, me)));
    });
}

/// Takes the first violation since the last call.
pub fn breach() -> Option<Violation> {
    BREACH.with(RefCell::take)
}

/// Resets this thread's state for a new simulation.
pub fn begin() {
    BREACH.with(RefCell::take);
    COINS.with(RefCell::take);
    SHARED.with(RefCell::take);
    WORDS.with(RefCell::take);
    EXCUSED.with(RefCell::take);
    MONITORS.with(RefCell::take);
}

/// Treats a member as faulty from now on, because it has lost notes undetectably.
pub fn excuse(member: MemberPublicKey) {
    EXCUSED.with(|cell| cell.borrow_mut().insert(member));
}

/// Identifies a statement for which a member may send only one value: group, view, epoch, proposer,
/// kind and round.
type StatementKey = (GroupId, ViewNumber, Epoch, NodeIndex, &'static str, u64);

/// The proposer, kind, round and value of a message that binds its sender; `None` for other
/// messages.
fn word(message: &HoneyBadgerMessage) -> Option<(NodeIndex, &'static str, u64, u64)> {
    use AgreementMessage::{Aux, BVal, Coin, Conf, Share, Term};
    let EpochMessage::Slot(proposer, said) = &message.body else { return None };
    let root = |root: &Digest| u64::from_be_bytes(*root.0.first_chunk().expect("32 bytes"));
    let (kind, round, value) = match said {
        SlotMessage::Broadcast(BroadcastMessage::Echo(shard)) => ("ECHO", 0, root(&shard.root)),
        SlotMessage::Broadcast(BroadcastMessage::Ready(digest)) => ("READY", 0, root(digest)),
        SlotMessage::Agreement(Aux { round, value }) => ("AUX", *round, u64::from(*value)),
        SlotMessage::Agreement(Conf { round, values }) => {
            ("CONF", *round, u64::from(values.bits()))
        }
        SlotMessage::Agreement(Term { value, from }) => {
            ("TERM", 0, from.rotate_left(1) ^ u64::from(*value))
        }
        SlotMessage::Broadcast(BroadcastMessage::Init(_))
        | SlotMessage::Agreement(BVal { .. } | Share { .. } | Coin { .. }) => return None,
    };
    Some((*proposer, kind, round, value))
}

/// Checks that a delivered message of a correct member contradicts none of its earlier ones, even
/// after a loss of data (AMN-1).
pub fn heard(group: GroupId, view: &View, from: NodeIndex, message: &HoneyBadgerMessage) {
    if let Some(word) = word(message) {
        keeps(group, view, from, message.epoch, word);
    }
}

/// As [`heard`], for the votes of Mod-SMaRt. Its [`Monitor`] checks proposals, because a leader that has lost its journal
/// may replace an early one (OVL-2).
pub fn heard_led(group: GroupId, view: &View, from: NodeIndex, message: &ModSmartMessage) {
    let start = |digest: Digest| u64::from_be_bytes(*digest.0.first_chunk().expect("32 bytes"));
    let (kind, regency, value) = match &message.body {
        Body::Write { regency, hash } => ("WRITE", *regency, start(*hash)),
        Body::Accept { regency, hash, .. } => ("ACCEPT", *regency, start(*hash)),
        _ => return,
    };
    keeps(group, view, from, message.epoch, (NodeIndex(0), kind, regency.0, value));
}

/// Records a binding statement, and reports a violation if the member has sent another value.
fn keeps(
    group: GroupId,
    view: &View,
    from: NodeIndex,
    epoch: Epoch,
    (proposer, kind, round, value): (NodeIndex, &'static str, u64, u64),
) {
    let Some(speaker) = view.producers.get(from.get()) else { return };
    let word = (group, view.number, epoch, proposer, kind, round);
    let first =
        WORDS.with(|cell| *cell.borrow_mut().entry((speaker.member, word)).or_insert(value));
    if first != value && !EXCUSED.with(|cell| cell.borrow().contains(&speaker.member)) {
        let text =
            format!("member {from} has said two {kind} {round} of {proposer} in epoch {epoch}");
        report("one_voice", text);
    }
}

pub(crate) fn report(property: &'static str, detail: String) {
    BREACH.with(|cell| {
        cell.borrow_mut().get_or_insert(Violation::new(property, detail));
    });
}

/// Group, view, epoch, proposer and round.
type CoinName = (GroupId, ViewNumber, Epoch, NodeIndex, u64);

/// Each member's decision, and the first round in which its TERM counts as its CONF.
type TermMessages = BTreeMap<NodeIndex, (bool, u64)>;

/// The CONF and TERM messages that one member has received and sent.
pub(crate) struct ShareChecker {
    group: GroupId,
    view: ViewNumber,
    committee: Committee,
    me: NodeIndex,
    /// The senders of CONF by epoch, proposer and round, for rounds with a secret coin.
    confirmed: BTreeMap<(Epoch, NodeIndex, u64), BTreeSet<NodeIndex>>,
    terms: BTreeMap<(Epoch, NodeIndex), TermMessages>,
}

impl ShareChecker {
    pub(crate) fn new(view: &View, me: NodeIndex) -> Self {
        let committee = Committee::new(view.producers.len());
        let (confirmed, terms) = (BTreeMap::new(), BTreeMap::new());
        Self { group: view.group, view: view.number, committee, me, confirmed, terms }
    }

    /// The coin that a message shows: epoch, proposer, round and joint signature.
    pub(crate) fn coin(message: &HoneyBadgerMessage) -> Option<(Epoch, NodeIndex, u64, Joint)> {
        match &message.body {
            EpochMessage::Slot(
                proposer,
                SlotMessage::Agreement(AgreementMessage::Coin { round, joint }),
            ) => Some((message.epoch, *proposer, *round, joint.clone())),
            _ => None,
        }
    }

    /// Checks a coin that the member has used and now sends to a lagging member: all correct
    /// members must have the same.
    pub(crate) fn shows(&self, (epoch, proposer, round, joint): &(Epoch, NodeIndex, u64, Joint)) {
        let name = (self.group, self.view, *epoch, *proposer, *round);
        let same = COINS
            .with(|cell| cell.borrow_mut().entry(name).or_insert_with(|| joint.clone()) == joint);
        if !same {
            let me = self.me;
            let text = format!("member {me}: another coin {round} of {proposer}, epoch {epoch}");
            report("common_coin", text);
        }
    }

    /// Whether a message is a share, or one of those that decide when a share may be sent.
    pub(crate) const fn concerns(message: &HoneyBadgerMessage) -> bool {
        use AgreementMessage::{Conf, Share, Term};
        matches!(
            &message.body,
            EpochMessage::Share(..)
                | EpochMessage::Slot(
                    _,
                    SlotMessage::Agreement(Conf { .. } | Term { .. } | Share { .. })
                )
        )
    }

    /// Records a message that the member receives or sends while it is in `epoch`.
    pub(crate) fn hears(&mut self, epoch: Epoch, from: NodeIndex, message: &HoneyBadgerMessage) {
        let oldest = Epoch(epoch.0.saturating_sub(PAST_EPOCHS + 1));
        let of = message.epoch;
        if of < oldest || of.0 > epoch.0 + FUTURE_EPOCHS {
            return;
        }
        let EpochMessage::Slot(proposer, SlotMessage::Agreement(said)) = &message.body else {
            return;
        };
        match said {
            AgreementMessage::Conf { round, .. } if *round >= FIXED_COINS => {
                self.confirmed.entry((of, *proposer, *round)).or_default().insert(from);
            }
            AgreementMessage::Term { value, from: first } => {
                let terms = self.terms.entry((of, *proposer)).or_default();
                terms.entry(from).or_insert((*value, *first));
            }
            _ => {}
        }
        while self.confirmed.first_key_value().is_some_and(|((epoch, ..), _)| *epoch < oldest) {
            self.confirmed.pop_first();
        }
        while self.terms.first_key_value().is_some_and(|((epoch, _), _)| *epoch < oldest) {
            self.terms.pop_first();
        }
    }

    /// Checks the messages that the member broadcasts in one step.
    pub(crate) fn says(&mut self, epoch: Epoch, said: &[HoneyBadgerMessage]) {
        let me = self.me;
        said.iter().for_each(|message| self.hears(epoch, me, message));
        let breach = said.iter().find_map(|message| match &message.body {
            EpochMessage::Share(proposer, _) => self.early_share(message.epoch, *proposer),
            EpochMessage::Slot(
                proposer,
                SlotMessage::Agreement(AgreementMessage::Share { round, .. }),
            ) => self.early_coin(message.epoch, *proposer, *round),
            _ => None,
        });
        if let Some(detail) = breach {
            report("secrecy", detail);
        }
    }

    /// DEC-2: a member sends a decryption share only when it knows the subset and the proposal is
    /// in it.
    fn early_share(&self, epoch: Epoch, proposer: NodeIndex) -> Option<String> {
        let own = |member| self.terms.get(&(epoch, member))?.get(&self.me).map(|term| term.0);
        let known = self.committee.members().all(|member| own(member).is_some());
        let early = !known || own(proposer) != Some(true);
        early.then(|| {
            let me = self.me;
            format!("member {me} opens the proposal of {proposer} before it is in, epoch {epoch}")
        })
    }

    /// BA-6: a member sends a coin share only when `n - f` members have confirmed.
    fn early_coin(&self, epoch: Epoch, proposer: NodeIndex, round: u64) -> Option<String> {
        let name = ((self.group, self.view, epoch, proposer, round), self.me);
        if !SHARED.with(|cell| cell.borrow_mut().insert(name)) {
            return None;
        }
        let mut sure = self.confirmed.get(&(epoch, proposer, round)).cloned().unwrap_or_default();
        let terms = self.terms.get(&(epoch, proposer)).into_iter().flatten();
        sure.extend(terms.filter(|(_, term)| term.1 <= round).map(|(member, _)| *member));
        let needed = self.committee.size() - (self.committee.size() - 1) / 3;
        (sure.len() < needed).then(|| {
            let (me, have) = (self.me, sure.len());
            format!("member {me} tosses coin {round} of {proposer} with {have} CONF, epoch {epoch}")
        })
    }
}
