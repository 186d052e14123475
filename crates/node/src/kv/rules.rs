//! Applies the rules for values to this node's state: for drafts, for early refusals, and to explain a refusal.

pub mod chains;
mod earlier;

use std::cell::RefCell;
use std::sync::{Arc, Weak};

use quorate_cel::{Budget, Edition, Obstacle, Rule, Write};
use quorate_client::answers::rules::{
    RefusedEntry, RefusedWrite, RuleCheck, RuleTest, ValueRule, ValueRules,
};
use quorate_consensus::core::Time;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::group::Encryption;
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::chain::map_write::read_map_writes;
use quorate_ledger::chain::result::{Breach, BreachCause, TrxResult};
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::encoding::proto::{MapWrite, MapWriteBatch, TrxType};
use quorate_ledger::governance::maps::RULES;
use quorate_ledger::governance::privacy::{self, RuleParts};
use quorate_ledger::governance::{
    self, Act, Coverage, FailedCheck, RuleRefusal, detached, rule_value,
};
use quorate_ledger::parallel::Title;
use quorate_ledger::proofs::ProvedItem;
use quorate_ledger::service::stamp;
use quorate_ledger::state::{Maps, State, StateView, WriteSet, number};
use quorate_replica::cft::rules::{self as cft, Stated};
use quorate_replica::executor::trial::{self, NextBlock, Rejection, Trial};
use quorate_replica::executor::values::{self, Asker, Case, Judge, Objection, Signer, located};
use quorate_replica::kv::BrokenRule;
use quorate_replica::limits::{MAX_BLOCK_UNITS, MAX_TRX_UNITS};
use quorate_replica::parallel::rules::Ruled;

use self::chains::Chain;
pub(super) use self::earlier::Moment;
use crate::clock::{now_ms, now_ns};
use crate::groups::blocks::{Group, Permissions};
use crate::groups::{AskError, Hosted};
use crate::review::Reviewer;

/// Entries of one page of a check.
const PAGE: u64 = 1000;

/// Which rule refuses which key.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Refused {
    /// For people. It has the part of the expression that has decided, if this node can tell.
    pub message: String,
    /// What a block records.
    pub breach: Breach,
    /// The map and the key.
    pub write: (String, Vec<u8>),
    /// The parallel chain that has this map.
    pub chain: Option<Title>,
    /// The trx and its block; `None` if this node has not sent it.
    pub ordered: Option<(TrxId, BlockId)>,
    /// Whether the write has a clear value or condition for a detached map.
    pub is_of_detached_map: bool,
}

impl Refused {
    /// What the leader of a `cft` group has answered.
    pub(super) fn by_leader(message: String, BrokenRule { map, key, breach }: BrokenRule) -> Self {
        Self {
            message,
            breach,
            write: (map, key),
            chain: None,
            ordered: None,
            is_of_detached_map: false,
        }
    }

    /// The refusal of the entry at `place`, which has a clear value or condition for a detached map.
    pub(super) fn of_detached_map(entries: &[MapWrite], place: usize) -> Self {
        let write = u16::try_from(place).unwrap_or_default();
        let breach = Breach { write, cause: BreachCause::False, scope: 0 };
        let refused = Self::new(None, breach, entries, None);
        Self {
            message: format!("{} {}", refused.message, privacy::OBJECTION),
            is_of_detached_map: true,
            ..refused
        }
    }

    /// The rule, the key and the check, with the names that the group has for their maps.
    #[must_use]
    pub fn names(&self) -> RuleRefusal {
        let (map, key) = &self.write;
        let names = RuleRefusal::new(map, key, self.breach.coverage(map, key), self.breach.cause);
        self.chain.iter().fold(names, RuleRefusal::in_chain).explained_by(&self.message)
    }

    fn new(
        chain: Option<&Title>,
        breach: Breach,
        entries: &[MapWrite],
        objection: Option<&Objection>,
    ) -> Self {
        let part = objection.and_then(Objection::part).map(|part| format!(" {part}"));
        let write = entries.get(usize::from(breach.write));
        let write = write.map(|write| (write.map.clone(), write.key.clone())).unwrap_or_default();
        let (message, chain) = (String::new(), chain.cloned());
        let is_of_detached_map = objection.is_some_and(Objection::is_of_detached_map);
        let refused = Self { message, breach, write, chain, ordered: None, is_of_detached_map };
        Self { message: refused.names().to_string() + &part.unwrap_or_default(), ..refused }
    }
}

/// A rule that is not set.
#[derive(Debug)]
pub struct Draft {
    /// As the ledger that has the keys names them.
    coverage: Coverage,
    rule: Rule,
}

impl Draft {
    /// Reads a rule for a group.
    ///
    /// # Errors
    /// Its first mistake with the place, or why no rule of the group can cover these keys.
    pub fn new(
        (group, reviewer): (&Hosted, &Reviewer),
        coverage: Coverage,
        expression: &str,
    ) -> Result<Self, String> {
        let private = matches!(group, Hosted::Group(group) if is_private(group));
        values::check(&coverage, private && coverage.waiting().is_none())?;
        trial::check_guard(&coverage, expression, has_detached_values(group))?;
        values::fits(reviewer.edition, [expression])?;
        let rule = reviewer.review(&coverage, expression).and_then(|_| Rule::parse(expression));
        let rule = rule.map_err(|error| {
            format!("the expression has an error {}", located(expression, error.span, &error))
        })?;
        Ok(Self { coverage: coverage.chain().map_or(coverage, |(_, within)| within), rule })
    }
}

fn is_private(group: &Group) -> bool {
    group.descriptor().encryption == Encryption::Private
}

fn has_detached_values(group: &Hosted) -> bool {
    let Hosted::Group(group) = group else { return false };
    !is_private(group) && group.permissions().is_some_and(|known| detached::applies(known.state()))
}

/// Whether this rule for some keys, or with `None` the removal of their rule, would let a detached map take clear values.
#[must_use]
pub fn ends_privacy(group: &Hosted, keys: &Coverage, expression: Option<&str>) -> bool {
    let Hosted::Group(group) = group else { return false };
    keys.prefix.is_empty()
        && group.permissions().is_some_and(|known| privacy::is_detached(known.state(), &keys.map))
        && !expression.is_some_and(|rule| RuleParts::of(keys, rule).is_detached)
}

/// What a batch does in `state` if its conditions hold; `None` if it breaks a limit, or has no sum.
fn net_effect(state: &StateView<'_>, entries: &[MapWrite]) -> Option<WriteSet> {
    let mut writes = WriteSet::new();
    for entry @ MapWrite { map, key, value, .. } in entries {
        let done = if let Some(amount) = entry.amount() {
            let sum = match writes.get(map, key) {
                Some(written) => number::sum(written.map(|value| &**value), amount),
                None => number::sum(state.compared(map, key).as_deref(), amount),
            };
            writes.put(map, key, number::value(sum?))
        } else if entry.has_value() {
            writes.put(map, key, &value[..])
        } else {
            writes.delete(map, key)
        };
        done.ok()?;
    }
    Some(writes)
}

/// Whose write is tried.
#[derive(Clone, Debug)]
pub enum Writer {
    /// This node's member, or in a `cft` group this caller of the node.
    Own(stamp::Caller),
    /// The signer with this key.
    Key(MemberPublicKey),
}

enum Resolved {
    Signer(Sender),
    Stated(Stated),
}

/// The last state of a group or of a parallel chain on this node, and a sender.
struct Present {
    state: State,
    /// The title of a chain, and the rows of its main group by which it judges.
    chain: Option<(Title, State)>,
    /// `None` in a chain and in a `cft` group, whose states have plain values.
    keys: Option<KeyRing>,
    /// The last block of a `poa` or `bft` group, and otherwise block 0.
    head: BlockId,
    private: bool,
    time_ns: i64,
    sender: Resolved,
}

impl Present {
    async fn of(group: &Hosted, writer: Writer) -> Result<Self, AskError> {
        let service = match (group, &writer) {
            (Hosted::Group(group), Writer::Key(key)) => {
                return Self::of_blocks(group, Some(*key)).await;
            }
            (Hosted::Group(group), Writer::Own(_)) => return Self::of_blocks(group, None).await,
            (Hosted::Cft(service), _) => service,
        };
        let sender = match writer {
            Writer::Key(key) => Resolved::Signer(Sender::Key(key)),
            Writer::Own(caller) => {
                Resolved::Stated(Stated::new(&service.live().status.node_id, &caller))
            }
        };
        let (state, _) = service.read(|ledger| ledger.contents()).await?;
        let time_ns = cft::time_ns(&state, Time(now_ms()));
        Ok(Self {
            state,
            chain: None,
            keys: None,
            head: BlockId(0),
            private: false,
            time_ns,
            sender,
        })
    }

    async fn of_blocks(group: &Group, sender: Option<MemberPublicKey>) -> Result<Self, AskError> {
        let read = group.read(|ledger| {
            Ok((ledger.state()?.clone(), ledger.key_ring()?.clone(), ledger.head()?))
        });
        let (state, keys, head) = read.await?;
        let sender =
            Resolved::Signer(Sender::Key(sender.unwrap_or_else(|| group.keys().member.public())));
        let private = is_private(group);
        Ok(Self { state, chain: None, keys: Some(keys), head, private, time_ns: now_ns(), sender })
    }

    async fn of_ledger(
        group: &Hosted,
        chain: Option<Chain>,
        writer: Writer,
    ) -> Result<Self, AskError> {
        match chain {
            Some(chain) => chain.present(group, writer).await,
            None => Self::of(group, writer).await,
        }
    }

    fn title(&self) -> Option<&Title> {
        self.chain.as_ref().map(|(title, _)| title)
    }

    /// Adds the part of the expression that refuses these writes now, if it does so as `breach` says.
    async fn explain(self, entries: Vec<MapWrite>, breach: Breach) -> Refused {
        let plain = Refused::new(self.title(), breach, &entries, None);
        let explained = self.run(move |present| {
            let objection = present.objection(&entries);
            let objection = objection.filter(|it| it.breach(&entries) == breach);
            Refused::new(present.title(), breach, &entries, objection.as_ref())
        });
        explained.await.unwrap_or(plain)
    }

    /// Runs `work` on a thread that may block, because rules can take milliseconds.
    async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, AskError> {
        tokio::task::spawn_blocking(move || work(&self)).await.map_err(|_| AskError::Stopped)
    }

    /// Calls `with` with the state as the rules read it.
    fn view<T>(&self, with: impl FnOnce(StateView<'_>) -> T) -> T {
        match (&self.chain, &self.keys) {
            (Some((_, rows)), _) => with(StateView::new(&Ruled { chain: &self.state, rows })),
            (None, Some(keys)) => with(StateView::opening(&self.state, keys)),
            (None, None) => with(StateView::new(&cft::named(&self.state))),
        }
    }

    fn case<'a>(&'a self, state: &'a StateView<'a>) -> Case<'a> {
        let sender = match &self.sender {
            Resolved::Signer(signer) => Asker::Signer(signer),
            Resolved::Stated(stated) => stated.asker(),
        };
        Case {
            edition: self.edition(),
            state,
            private: self.private,
            time_ns: self.time_ns,
            sender,
        }
    }

    fn edition(&self) -> Edition {
        match (&self.chain, &self.keys) {
            (Some((_, rows)), _) => values::edition(rows),
            (None, Some(_)) => values::edition(&self.state),
            (None, None) => cft::edition(&cft::named(&self.state)),
        }
    }

    fn objection(&self, entries: &[MapWrite]) -> Option<Objection> {
        self.view(|state| {
            let writes = net_effect(&state, entries)?;
            explained_objection(&self.case(&state), &writes)
        })
    }

    /// Why a write would be refused. `main` has the roles and lists of a group with blocks.
    fn rejection(
        &self,
        main: Option<&Permissions>,
        write: MapWrite,
        draft: Option<&Draft>,
    ) -> Option<Box<Rejection>> {
        let signer = match &self.sender {
            Resolved::Signer(signer) if main.is_some() => Some(signer),
            _ => None,
        };
        self.view(|mut state| {
            if let Some(Draft { coverage, rule }) = draft {
                state
                    .put(RULES, coverage.row(), rule_value(rule.source()))
                    .expect("a draft is small");
            }
            let batch = &MapWriteBatch { entries: vec![write] };
            let outcome = TRIAL.with(|trial| match (self.title(), signer) {
                (Some(title), _) => {
                    let main = main.map(|known| known.state() as &dyn Maps);
                    trial.in_chain(&self.case(&state), title, main.zip(signer), batch)
                }
                (None, Some(signer)) => trial.in_block(&state, self.next_block(), signer, batch),
                (None, None) => trial.in_cft_group(&self.case(&state), batch),
            });
            outcome.verdict.err()
        })
    }

    fn next_block(&self) -> NextBlock {
        let has_detached_values = !self.private && detached::applies(&self.state);
        let Self { head, time_ns, private, .. } = *self;
        NextBlock { id: head.next(), time_ns, private, has_detached_values }
    }

    fn check(
        &self,
        state: &StateView<'_>,
        Draft { coverage, rule }: &Draft,
        from: &[u8],
    ) -> RuleCheck {
        let (map, prefix) = (&coverage.map[..], coverage.prefix.as_bytes());
        let (case, mut page, mut spent) = (self.case(state), RuleCheck::default(), 0);
        let is_detached = RuleParts::of(coverage, rule.source()).is_detached;
        let keys = self.state.iter_from(map, from.max(prefix)).map(|(key, _)| key);
        for key in keys.take_while(|key| key.starts_with(prefix)) {
            if page.checked == PAGE || spent > MAX_BLOCK_UNITS {
                page.next = Some(hex::encode(key));
                break;
            }
            let value = state.compared(map, &key);
            let new = value.as_deref();
            spent += new.map_or(0, |value| value.len() as u64 / 64);
            let (mut budget, writes) =
                (Budget::new(MAX_TRX_UNITS), [Write { map, key: &key, old: new, new }]);
            let obstacle = case.in_scope(&writes, |scope| rule.obstacle(scope, &mut budget));
            spent += MAX_TRX_UNITS - budget.left() + rule.source().len() as u64 / 8;
            let message = obstacle.map(|obstacle| {
                let (what, error) = match obstacle {
                    _ if is_detached && new.is_some_and(privacy::is_clear) => {
                        return "the value is not detached, and stays readable in its block"
                            .to_owned();
                    }
                    Obstacle::Value(error) => ("make this value", error),
                    Obstacle::Frozen(error) => ("change this entry", error),
                };
                format!("no write can {what}, {}", located(rule.source(), error.span, &error))
            });
            let key = String::from_utf8_lossy(&key).into_owned();
            page.refused.extend(message.map(|message| RefusedEntry { key, message }));
            page.checked += 1;
        }
        page
    }
}

/// The rules in force, by the names of their maps.
pub async fn list(group: &Hosted) -> Result<ValueRules, AskError> {
    let shown = |(Coverage { map, prefix }, source)| ValueRule { map, prefix, expression: source };
    let present = Present::of(group, Writer::Own(stamp::Caller::Unknown)).await?;
    let mut rules = present.view(|state| Vec::from_iter(governance::rules(&state).map(shown)));
    rules.sort_by(|a, b| a.map.cmp(&b.map));
    let edition = present.edition();
    Ok(ValueRules { rules, exact: edition.is_exact(), strict: edition.is_strict() })
}

/// What lists and rules would say to a write that is within the limits of the state. A draft takes the place of the rule
/// for the same keys. A write to a `chain` names its map as the chain does.
pub async fn test(
    (group, chain): (&Hosted, Option<Chain>),
    writer: Writer,
    write: MapWrite,
    draft: Option<Draft>,
) -> Result<RuleTest, AskError> {
    let present = Present::of_ledger(group, chain, writer).await?;
    let main = match group {
        Hosted::Group(group) => group.permissions(),
        Hosted::Cft(_) => None,
    };
    let tested =
        present.run(move |present| present.rejection(main.as_deref(), write, draft.as_ref()));
    Ok(match tested.await? {
        None => RuleTest { accepted: true, message: None, check: None },
        Some(rejection) => {
            let sentence = rejection.sentence();
            let check = rejection
                .check
                .map(|check| FailedCheck { name: check.name, message: check.message });
            RuleTest { accepted: false, message: Some(sentence), check }
        }
    })
}

/// One page of the entries from the key `from` on with which a draft is at odds.
pub async fn check(
    (group, chain): (&Hosted, Option<Chain>),
    draft: Draft,
    from: Vec<u8>,
) -> Result<RuleCheck, AskError> {
    let present = Present::of_ledger(group, chain, Writer::Own(stamp::Caller::Unknown)).await?;
    present.run(move |present| present.view(|state| present.check(&state, &draft, &from))).await
}

/// If a rule has refused this trx of one of the group's blocks: the rule, the key and the check, and for a write to the
/// group's own maps also the sentence.
pub async fn refusal_of(
    group: &Group,
    mut item: ProvedItem,
) -> Option<(RefusedWrite, Option<String>)> {
    let Some(TrxResult::RefusedByRule(breach)) = item.result else { return None };
    item.plaintext = item.open(&group.key_ring().at(item.block().id));
    let payload =
        item.plaintext.as_deref().filter(|_| item.trx.trx_type() == Some(TrxType::MapWrite));
    let Some(batch) = payload.and_then(|payload| read_map_writes(payload).ok()) else {
        return Some((item.refusal()?.into(), None));
    };
    let moment = Moment::new(item.block(), item.place);
    let refused = explain(group, moment, item.trx.sender(), &batch.entries, breach).await;
    Some((refused.names().into(), Some(refused.message)))
}

/// Explains what a block records about these writes, by the rules and values of that moment.
pub(super) async fn explain(
    group: &Group,
    moment: Moment,
    sender: Option<Sender>,
    entries: &[MapWrite],
    breach: Breach,
) -> Refused {
    let objection = match sender {
        Some(sender) => Box::pin(earlier::objection(group, moment, sender, entries)).await,
        None => None,
    };
    let objection = objection.filter(|it| it.breach(entries) == breach);
    Refused::new(None, breach, entries, objection.as_ref())
}

/// The refusal of writes that the rules accept in no state, unless an open proposal may change the rules first.
pub(super) fn foresee(group: &Group, entries: &[MapWrite]) -> Option<Refused> {
    let known = group.permissions().filter(|known| known.state().len(RULES) > 0)?;
    let (rules, private) = (known.state(), is_private(group));
    let objection = FORESIGHT.with_borrow_mut(|Foresight { judge, last }| {
        last.take_if(|(state, _)| !std::ptr::eq(state.as_ptr(), Arc::as_ptr(&known)));
        let (_, signer) = last.get_or_insert_with(|| {
            judge.begin_trx();
            let sender = Sender::Key(group.keys().member.public());
            (Arc::downgrade(&known), Signer::of(&StateView::new(rules), &sender))
        });
        judge_early(judge, (rules, private), Asker::Known(signer), entries)
    })?;
    let refused = || Refused::new(None, objection.breach(entries), entries, Some(&objection));
    (!may_change(known.state())).then(refused)
}

/// What a thread keeps from one early judgement to the next.
struct Foresight {
    judge: Judge,
    /// The state whose rules the judge has searched last, and this node's member in it.
    last: Option<(Weak<Permissions>, Signer)>,
}

thread_local! {
    static FORESIGHT: RefCell<Foresight> = RefCell::new(Foresight { judge: Judge::explaining(), last: None });
    /// Keeps the rules that this thread has parsed, so that a flood of refusals does not parse a long rule for each.
    static EXPLAINER: RefCell<Judge> = RefCell::new(Judge::explaining());
    /// Does the same for tested writes.
    static TRIAL: Trial = Trial::default();
}

/// The first objection to the writes of one trx, with the values that have decided.
fn explained_objection(case: &Case<'_>, writes: &WriteSet) -> Option<Objection> {
    EXPLAINER.with_borrow_mut(|judge| judge.objection(case, writes, MAX_TRX_UNITS))
}

/// The objection that the rules of a chain have to these writes in every state.
fn certain_objection(
    rules: &dyn Maps,
    sender: MemberPublicKey,
    entries: &[MapWrite],
) -> Option<Objection> {
    FORESIGHT.with_borrow_mut(|Foresight { judge, last }| {
        *last = None;
        judge.begin_trx();
        judge_early(judge, (rules, false), Asker::Signer(&Sender::Key(sender)), entries)
    })
}

fn judge_early(
    judge: &mut Judge,
    (rules, private): (&dyn Maps, bool),
    sender: Asker<'_>,
    entries: &[MapWrite],
) -> Option<Objection> {
    // A sum depends on what is ordered first.
    if entries.iter().any(|entry| entry.amount().is_some()) {
        return None;
    }
    let state = &StateView::new(rules);
    let case = Case { edition: values::edition(rules), state, private, time_ns: 0, sender };
    judge.certain_objection(&case, &net_effect(state, entries)?)
}

/// Whether an open proposal sets or deletes a rule.
fn may_change(state: &dyn Maps) -> bool {
    proposed_acts(state).iter().any(|act| matches!(act, Act::Rule { .. }))
}

/// The acts of the open proposals in a state.
pub(super) fn proposed_acts(state: &dyn Maps) -> Vec<Act> {
    open_proposals(state).into_iter().flat_map(|proposal| proposal.acts).collect()
}

/// The proposals that no block has ended, also if their time is over.
pub(super) fn open_proposals(state: &dyn Maps) -> Vec<governance::Proposal> {
    let open = governance::retention::open(state);
    let open = open.filter_map(|(id, _)| {
        governance::proposal(state, &quorate_crypto::hash::Digest::from_slice(&id)?)
    });
    open.map(|record| record.proposal).collect()
}
