//! A member's part in forming the next committee of a `bft` group. The rules that the ledger
//! applies are in [`crate::executor::committee`].
//!
//! | line | rule |
//! |---|---|
//! | SUC-1 | A member that is elected makes its key of the next view, stores it as a secret, and names it in a COMMITTEE trx. If the committee of that view is elected anew, the member uses the same key. |
//! | SUC-2 | When the view begins, the key becomes the member's key of the view. If the view does not list the member, the member erases the key. |
//! | SUC-3 | If keys of other members are missing after the deadline, a producer has the committee elected anew. Producers try this one after the other, so that usually only one of them sends a trx. |
//! | SUC-4 | A producer asks for no election that cannot succeed because too few members could stand in. In an idle group it also counts out the members that were silent in earlier elections of the view. So an idle group makes no blocks while it waits. The election ends when the missing keys arrive. |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use prost::Message as _;
use quorate_consensus::core::{Core, Env, Journal, Record, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::view::ViewKey;
use quorate_ledger::ids::{BlockId, TrxId, ViewNumber};
use quorate_ledger::proto::{CommitteeAction, CommitteeItem};
use quorate_ledger::trx::TrxType;
use quorate_ledger::view::View;

use super::{Out, Replica, nanoseconds};
use crate::blocks::pool::Pool;
use crate::executor::committee::Roster;
use crate::executor::{Payload, read_payload};

/// First part of the name of a secret that holds a key of a view that has not begun; its number follows.
const NEXT_SECRET: &str = "next-view-";
/// How long a producer waits for the one before it to act, in nanoseconds (SUC-3).
const TURN_NS: i64 = 2_000_000_000;

fn secret(number: ViewNumber) -> String {
    format!("{NEXT_SECRET}{number}")
}

/// What a member remembers of the next committee.
#[derive(Default, Image)]
pub(super) struct Succession {
    /// Its key of the next view, which has not begun.
    key: Option<(ViewNumber, ViewKey)>,
    /// Its COMMITTEE trxs that may still wait in the pool.
    sent: BTreeSet<TrxId>,
    /// The members that have been elected in this view and have named no key.
    silent: BTreeSet<MemberPublicKey>,
    /// The head when this member last read the roster.
    seen: Option<BlockId>,
    /// This member asks for no new election before this time, in nanoseconds. If its clock is ahead of the
    /// leader's, each request makes a block that refuses it.
    quiet_until_ns: i64,
    /// When this member has to act if no block arrives before.
    wake: Option<Time>,
}

impl Succession {
    /// Reads what the journal has stored: the secrets, and the own trxs in `pool`.
    pub(super) fn restore(secrets: &BTreeMap<String, Vec<u8>>, pool: &Pool) -> Self {
        let key = secrets.iter().find_map(|(name, bytes)| {
            let number = name.strip_prefix(NEXT_SECRET)?.parse().ok()?;
            Some((ViewNumber(number), ViewKey::from_seed(bytes.first_chunk()?)))
        });
        let sent =
            pool.of_kind(true).filter(|(_, own)| own.trx.trx_type() == Some(TrxType::Committee));
        Self { key, sent: sent.map(|(id, _)| *id).collect(), ..Self::default() }
    }

    /// When this member has to act if no block arrives before.
    pub(super) const fn wake(&self) -> Option<Time> {
        self.wake
    }

    /// Notes that a COMMITTEE trx of this member waits.
    pub(super) fn sent(&mut self, id: TrxId) {
        self.sent.insert(id);
    }
}

impl<C: Core> Replica<C> {
    /// SUC-2: takes this member's key of a view that begins.
    pub(super) fn take_next_key(&mut self, view: &View, out: &mut Out) -> Option<ViewKey> {
        self.succession.silent.clear();
        let (number, key) = self.succession.key.take_if(|(number, _)| *number <= view.number)?;
        out.record(Record::Secret { name: secret(number), bytes: None });
        let public = key.public();
        let listed = view.producers.iter().any(|producer| producer.view_key == public);
        (number == view.number && listed).then_some(key)
    }

    /// SUC-1 and SUC-3: does what the roster requires of this member.
    pub(super) fn succeed<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain() else { return };
        let head = chain.head.id;
        if !chain.view().protocol.elects_committees() || self.ledger.missing_ids().is_some() {
            // An expired time would wake this replica again and again.
            self.succession.wake = None;
            return;
        }
        let due = self.succession.wake.is_some_and(|at| at <= env.now);
        if self.succession.seen == Some(head) && !due {
            return;
        }
        self.succession.seen = Some(head);
        self.succession.wake = None;
        self.succession.sent.retain(|id| self.pool.is_own(id));
        let view = std::sync::Arc::clone(chain.view());
        let roster = Roster::of(&chain.state, &view);
        let me = self.config.member.public();
        let Some(elected) = &roster.elected else {
            self.succession.silent.clear();
            return;
        };
        if roster.silent().any(|member| member == me) {
            let next = view.number.next();
            let key = self.next_key(env, next, out).public();
            let item =
                CommitteeItem { view_key: key.0.to_vec(), ..item(&view, CommitteeAction::Key) };
            self.say(env, journal, &item, out);
            return;
        }
        let Some(place) = view.index_of(&me) else { return };
        let silent = &mut self.succession.silent;
        if chain.head.timestamp > elected.deadline {
            // SUC-4: the group makes blocks anyway, and members that were silent may be back.
            silent.clear();
        }
        silent.extend(roster.silent());
        silent.retain(|member| {
            roster.members.contains_key(member) && !roster.keys.contains_key(member)
        });
        if roster.members.len() - silent.len() < elected.committee.len() {
            return;
        }
        let turn = elected.deadline.saturating_add(TURN_NS.saturating_mul(i64::from(place.0) + 1));
        let turn = turn.max(self.succession.quiet_until_ns);
        if nanoseconds(env.now) > turn {
            self.succession.quiet_until_ns = nanoseconds(env.now).saturating_add(TURN_NS - 1);
            self.say(env, journal, &item(&view, CommitteeAction::Rotate), out);
            // If this trx is not ordered, the next producer tries.
            self.succession.wake = Some(env.now.after((TURN_NS / 1_000_000) as u64));
        } else {
            self.succession.wake = Some(Time(u64::try_from(turn / 1_000_000 + 1).unwrap_or(0)));
        }
    }

    /// SUC-1: this member's key of the next view, made if there is none yet.
    fn next_key(&mut self, env: &mut Env, next: ViewNumber, out: &mut Out) -> ViewKey {
        if let Some((_, key)) = self.succession.key.as_ref().filter(|(number, _)| *number == next) {
            return key.clone();
        }
        let key = ViewKey::generate(&mut env.rng);
        out.record(Record::Secret { name: secret(next), bytes: Some(key.to_bytes().to_vec()) });
        self.succession.key = Some((next, key.clone()));
        key
    }

    /// Orders a COMMITTEE trx of this member, unless an equal one waits.
    fn say<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        item: &CommitteeItem,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain() else { return };
        let ground = Self::ground(&self.config, chain);
        let waits = self.succession.sent.iter().filter_map(|id| self.pool.get(id)).any(|trx| {
            let said = read_payload(&ground, &trx.trx, TrxType::Committee);
            matches!(said, Ok(Payload::Committee(said)) if *said == *item)
        });
        if waits {
            return;
        }
        let trx = self.sign(env, TrxType::Committee, &item.encode_to_vec());
        let text = match trx.and_then(|trx| self.accept(journal, trx, out)) {
            Ok(id) => format!("trx {id} says {:?}", item.action()),
            Err(error) => format!("cannot say {:?}: {error}", item.action()),
        };
        out.trace(Trace::said("SUC-1", text));
    }
}

/// An item for a COMMITTEE trx about the view in force.
#[must_use]
pub(crate) fn item(view: &View, action: CommitteeAction) -> CommitteeItem {
    CommitteeItem {
        group_id: view.group.to_string(),
        view: view.number.0,
        action: action as i32,
        ..CommitteeItem::default()
    }
}
