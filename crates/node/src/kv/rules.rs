//! Applies the rules for values to this node's state: for drafts, for early refusals, and to explain a refusal.

use std::cell::RefCell;

use quorate_cel::{Budget, Rule, Write};
use quorate_client::answers::rules::{RefusedEntry, RuleCheck, RuleTest};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::govern::maps::RULES;
use quorate_ledger::govern::{self, Act, Coverage, Status, rule_value};
use quorate_ledger::group::Encryption;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::keyring::KeyRing;
use quorate_ledger::proto::{MapWrite, MapWriteOp};
use quorate_ledger::result::Breach;
use quorate_ledger::state::{State, StateView, WriteSet};
use quorate_ledger::trx::Sender;
use quorate_replica::executor::values::{self, Case, Judge, Objection, located};
use quorate_replica::limits::{MAX_BLOCK_UNITS, MAX_TRX_UNITS};

use crate::clock::now_ns;
use crate::groups::AskError;
use crate::groups::blocks::Group;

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
    /// The trx and its block; `None` if this node has not sent it.
    pub ordered: Option<(TrxId, BlockId)>,
}

impl Refused {
    fn new(breach: Breach, entries: &[MapWrite], objection: Option<&Objection>) -> Self {
        let part = objection.and_then(Objection::part).map(|part| format!(" {part}"));
        let write = entries.get(usize::from(breach.write));
        Self {
            message: breach.words(entries) + &part.unwrap_or_default(),
            breach,
            write: write.map(|write| (write.map.clone(), write.key.clone())).unwrap_or_default(),
            ordered: None,
        }
    }
}

/// A rule that is not set.
#[derive(Debug)]
pub struct Draft {
    coverage: Coverage,
    rule: Rule,
}

impl Draft {
    /// Reads a rule for a group.
    ///
    /// # Errors
    /// Its first mistake with the place, or why no rule of the group can cover these keys.
    pub fn new(group: &Group, coverage: Coverage, expression: &str) -> Result<Self, String> {
        values::check(&coverage, is_private(group))?;
        let rule = Rule::parse(expression).and_then(|rule| rule.check().map(|()| rule));
        let rule = rule.map_err(|error| {
            format!("the expression has a mistake {}", located(expression, &error))
        })?;
        Ok(Self { coverage, rule })
    }
}

fn is_private(group: &Group) -> bool {
    group.descriptor().encryption == Encryption::Private
}

/// What a batch does if its conditions hold; `None` if it breaks a limit.
fn net_effect(entries: &[MapWrite]) -> Option<WriteSet> {
    let mut writes = WriteSet::new();
    let done = entries.iter().try_for_each(|entry| match entry.op() {
        MapWriteOp::Delete => writes.delete(&entry.map, &entry.key),
        _ => writes.put(&entry.map, &entry.key, &entry.value[..]),
    });
    done.ok().map(|()| writes)
}

/// The last state of a group on this node, and a sender.
struct Present {
    state: State,
    keys: KeyRing,
    private: bool,
    sender: Sender,
}

impl Present {
    /// Runs `work` on a thread that may block, because rules can take milliseconds.
    async fn with<T: Send + 'static>(
        group: &Group,
        sender: Option<MemberPublicKey>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, AskError> {
        let (state, keys) =
            group.read(|ledger| Ok((ledger.state()?.clone(), ledger.key_ring()?.clone()))).await?;
        let sender = Sender::Key(sender.unwrap_or_else(|| group.keys().member.public()));
        let present = Self { state, keys, private: is_private(group), sender };
        tokio::task::spawn_blocking(move || work(&present)).await.map_err(|_| AskError::Stopped)
    }

    fn case<'a>(&'a self, state: &'a StateView<'a>) -> Case<'a> {
        Case { state, private: self.private, time_ns: now_ns(), sender: &self.sender }
    }

    fn objection(&self, entries: &[MapWrite], draft: Option<&Draft>) -> Option<Objection> {
        let mut state = StateView::opening(&self.state, &self.keys);
        if let Some(Draft { coverage, rule }) = draft {
            state.put(RULES, coverage.row(), rule_value(rule.source())).expect("a draft is small");
        }
        Judge::default().objection(&self.case(&state), &net_effect(entries)?, MAX_TRX_UNITS)
    }

    fn check(&self, Draft { coverage, rule }: &Draft, from: &[u8]) -> RuleCheck {
        let (map, prefix) = (&coverage.map[..], coverage.prefix.as_bytes());
        let state = StateView::opening(&self.state, &self.keys);
        let (case, mut page, mut spent) = (self.case(&state), RuleCheck::default(), 0);
        let keys = self.state.iter_from(map, from.max(prefix)).map(|(key, _)| key);
        for key in keys.take_while(|key| key.starts_with(prefix)) {
            if page.checked == PAGE || spent > MAX_BLOCK_UNITS {
                page.next = Some(hex::encode(key));
                break;
            }
            let value = state.compared(map, key);
            let new = value.as_deref();
            spent += new.map_or(0, |value| value.len() as u64 / 64);
            let mut judge = |old| {
                let mut budget = Budget::new(MAX_TRX_UNITS);
                let verdict = case.in_scope(&[Write { map, key, old, new }], |scope| {
                    rule.judge(scope, 0, &mut budget)
                });
                spent += MAX_TRX_UNITS - budget.left();
                verdict
            };
            if let Err(error) = judge(None).or_else(|error| judge(new).map_err(|_| error)) {
                let key = String::from_utf8_lossy(key).into_owned();
                page.refused.push(RefusedEntry { key, message: located(rule.source(), &error) });
            }
            page.checked += 1;
        }
        page
    }
}

/// What the rules would say to a write that is within the limits of the state. A draft takes the place of the rule
/// for the same keys. The sender is this node's member by default.
pub async fn test(
    group: &Group,
    sender: Option<MemberPublicKey>,
    write: MapWrite,
    draft: Option<Draft>,
) -> Result<RuleTest, AskError> {
    Present::with(group, sender, move |present| {
        let entries = [write];
        let objection = present.objection(&entries, draft.as_ref());
        let message =
            objection.map(|it| Refused::new(it.breach(&entries), &entries, Some(&it)).message);
        RuleTest { accepted: message.is_none(), message }
    })
    .await
}

/// One page of the entries from the key `from` on whose value a draft accepts neither for a new key nor in place of
/// itself, if this node's member writes it.
pub async fn check(group: &Group, draft: Draft, from: Vec<u8>) -> Result<RuleCheck, AskError> {
    Present::with(group, None, move |present| present.check(&draft, &from)).await
}

/// Explains what a block records about these writes. The part of the expression is that which refuses them now.
pub(super) async fn explain(
    group: &Group,
    sender: Option<MemberPublicKey>,
    entries: Vec<MapWrite>,
    breach: Breach,
) -> Refused {
    let plain = Refused::new(breach, &entries, None);
    let explained = Present::with(group, sender, move |present| {
        let objection = present.objection(&entries, None);
        Refused::new(
            breach,
            &entries,
            objection.as_ref().filter(|it| it.breach(&entries) == breach),
        )
    });
    explained.await.unwrap_or(plain)
}

/// The refusal of writes that the rules accept in no state, unless an open proposal may change the rules first.
pub(super) fn foresee(group: &Group, entries: &[MapWrite]) -> Option<Refused> {
    thread_local! {
        static JUDGE: RefCell<Judge> = RefCell::default();
    }
    let known = group.permissions().filter(|known| known.state().len(RULES) > 0)?;
    let (state, sender) =
        (&StateView::new(known.state()), &Sender::Key(group.keys().member.public()));
    let (case, writes) =
        (Case { state, private: is_private(group), time_ns: 0, sender }, net_effect(entries)?);
    let objection = JUDGE.with_borrow_mut(|judge| judge.certain_objection(&case, &writes))?;
    let open = govern::proposals(state).filter(|(_, record)| record.status == Status::Open);
    let may_change = open
        .flat_map(|(_, record)| record.proposal.acts)
        .any(|act| matches!(act, Act::Rule { .. }));
    (!may_change).then(|| Refused::new(objection.breach(entries), entries, Some(&objection)))
}
