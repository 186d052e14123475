//! Which trxs enter a full block, and their order in it.
//!
//! | line | rule |
//! |---|---|
//! | ORD-1 | From block format 5 on, each proposal with trxs has fresh random bytes. The block's *draw* is a hash over these and the parent's hash. Only producers can compute it; for all others the certificate vouches for it. |
//! | ORD-2 | The block has the accounts in the order of a hash of draw and account. The accounts are those of the state at the parent. |
//! | ORD-3 | If not all trxs fit, consensus results enter first. Then the account that has used the least of the block adds its oldest trx, again and again. An account whose next trx does not fit adds no more. |
//! | ORD-4 | No pool keeps a batch that an empty block has no room for. Followers would blame every leader for it. |

use std::collections::{BTreeMap, BTreeSet};

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::block::{MAX_CONTENT, MAX_ITEMS, MAX_TRXS};
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{Address, TrxId};
use quorate_ledger::encoding::proto::Trx;
use quorate_ledger::governance;
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::ordered::ORDERED_INDEXES;
use quorate_ledger::state::{MAX_WRITES, Maps, StateView};

use super::ordered::room::{self, RowBounds, TooLarge};
use super::rules::{Admitted, Payload, Refusal, RuleContext};
use super::{Candidate, committee, generations, proposal};

/// ORD-1: the draw of the block after `previous` that these proposals make; zeros before format 5.
pub(super) fn draw(
    format: Format,
    previous: &Digest,
    batches: &BTreeMap<NodeIndex, Vec<u8>>,
) -> Digest {
    if !format.orders_fairly() {
        return Digest::default();
    }
    let entropies = batches.values().filter_map(|batch| proposal::entropy(batch));
    let hasher = Hasher::new("quorate.draw.v5").field(&previous.0);
    entropies.fold(hasher, |hasher, entropy| hasher.field(entropy)).finish()
}

/// The accounts of senders in one state. Each takes a hash to find, and few senders have many trxs.
pub struct Accounts<'a> {
    state: &'a dyn Maps,
    known: BTreeMap<Sender, Address>,
}

impl<'a> Accounts<'a> {
    /// The accounts in `state`.
    #[must_use]
    pub const fn new(state: &'a dyn Maps) -> Self {
        Self { state, known: BTreeMap::new() }
    }

    /// The account of a sender.
    pub fn of(&mut self, sender: &Sender) -> Address {
        if let Some(account) = self.known.get(sender) {
            return *account;
        }
        let account = governance::account(self.state, &governance::address_of(sender));
        self.known.insert(sender.clone(), account);
        account
    }

    /// Those of `trxs` that an account has sent.
    pub fn trxs_of<'t>(
        &mut self,
        account: Address,
        trxs: &'t [Trx],
    ) -> impl Iterator<Item = &'t Trx> {
        // A key is costly to parse, and the trxs of one sender mostly stand together.
        let runs = trxs.chunk_by(|a, b| a.sender_pubkey == b.sender_pubkey);
        runs.filter(move |run| run[0].sender().is_some_and(|it| self.of(&it) == account)).flatten()
    }
}

/// For each weight, the sum of the earlier ones of its account. Sorted by this, the accounts take turns: each gets
/// the same weight, whatever the sizes of its trxs, and the first trx of each comes before any second one.
pub(crate) fn turns<A: Ord>(weights: impl IntoIterator<Item = (A, usize)>) -> Vec<usize> {
    let mut sums: BTreeMap<A, usize> = BTreeMap::new();
    let before = |(account, weight)| {
        let sum = sums.entry(account).or_default();
        std::mem::replace(sum, *sum + weight)
    };
    weights.into_iter().map(before).collect()
}

/// What places the trxs of one sender among those of others.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Rank {
    /// EXE-7.
    Listed { is_owner: bool, key: String },
    /// ORD-2.
    Drawn(Digest),
}

/// The sort key of a trx within its block.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Place {
    ends_view: bool,
    rank: Rank,
    time: i64,
    id: TrxId,
}

/// The order of one block.
pub(super) struct Order<'a> {
    ground: RuleContext<'a>,
    view: &'a View,
    draw: Digest,
    accounts: Accounts<'a>,
    ranks: BTreeMap<Address, Digest>,
    /// The accounts of the candidates for which [`Self::arrange`] has found no room.
    pub(super) crowded_out: BTreeSet<Address>,
}

impl<'a> Order<'a> {
    pub(super) fn new(ground: &RuleContext<'a>, view: &'a View, draw: Digest) -> Self {
        let accounts = Accounts::new(ground.state);
        Self {
            ground: *ground,
            view,
            draw,
            accounts,
            ranks: BTreeMap::new(),
            crowded_out: BTreeSet::new(),
        }
    }

    /// EXE-7 and ORD-2.
    pub(super) fn place(&mut self, trx: &Trx, admitted: &Admitted) -> Place {
        let rank = if self.view.format.orders_fairly() {
            let account = self.accounts.of(&admitted.sender);
            let rank =
                || Hasher::new("quorate.rank.v5").field(&self.draw.0).field(&account).finish();
            Rank::Drawn(*self.ranks.entry(account).or_insert_with(rank))
        } else {
            let is_owner = admitted.sender.is(&self.ground.descriptor.owner);
            Rank::Listed { is_owner, key: trx.sender_pubkey.clone() }
        };
        let ends_view = admitted.payload.ends_view();
        Place { ends_view, rank, time: trx.time_stamp, id: admitted.id }
    }

    /// The candidates that the block takes, in their order.
    pub(super) fn arrange(&mut self, mut candidates: Vec<Candidate>) -> Vec<Candidate> {
        let mut load = BlockUsage::new(&self.ground, self.view);
        if !self.view.format.orders_fairly() {
            candidates.sort_by_key(|c| (!is_result(c), c.trx.trx.time_stamp, c.admitted.id));
            candidates.retain(|c| {
                let fits = load.fits(c.trx.content, &c.admitted.payload);
                if !fits {
                    self.crowded_out.insert(self.accounts.of(&c.admitted.sender));
                }
                fits
            });
        } else if !candidates.iter().all(|c| load.fits(c.trx.content, &c.admitted.payload)) {
            candidates = self.in_turns(candidates);
        }
        candidates.sort_by_cached_key(|c| self.place(&c.trx.trx, &c.admitted));
        candidates
    }

    /// ORD-3.
    fn in_turns(&mut self, mut candidates: Vec<Candidate>) -> Vec<Candidate> {
        candidates.sort_by_cached_key(|c| self.place(&c.trx.trx, &c.admitted));
        let mut load = BlockUsage::new(&self.ground, self.view);
        let accounts: Vec<_> =
            candidates.iter().map(|c| self.accounts.of(&c.admitted.sender)).collect();
        let weights = candidates.iter().map(|c| load.weight(c.trx.content, &c.admitted.payload));
        let turns = turns(accounts.iter().zip(weights));
        // The weight in ordered indexes depends on stored values, so it is measured only when a trx has its turn. The
        // queue therefore has the results and one other trx of each account.
        let mut queue = BTreeSet::new();
        let mut firsts = BTreeMap::new();
        let mut successors = vec![None; candidates.len()];
        for (at, candidate) in candidates.iter().enumerate().rev() {
            if is_result(candidate) {
                queue.insert((false, turns[at], at));
            } else {
                successors[at] = firsts.insert(accounts[at], at);
            }
        }
        queue.extend(firsts.into_values().map(|at| (true, turns[at], at)));
        let mut surcharges: BTreeMap<Address, usize> = BTreeMap::new();
        let mut is_taken = vec![false; candidates.len()];
        let mut ended = BTreeSet::new();
        while let Some((.., at)) = queue.pop_first() {
            let account = accounts[at];
            if ended.contains(&account) {
                continue;
            }
            let content = candidates[at].trx.content;
            let payload = &candidates[at].admitted.payload;
            let Some(writes) = load.take(content, payload) else {
                ended.insert(account);
                continue;
            };
            is_taken[at] = true;
            let surcharge = surcharges.entry(account).or_default();
            *surcharge += (writes * WRITE_WEIGHT).saturating_sub(load.weight(content, payload));
            queue.extend(successors[at].map(|next| (true, turns[next] + *surcharge, next)));
        }
        self.crowded_out = ended;
        let marked = candidates.into_iter().zip(is_taken);
        marked.filter_map(|(candidate, is_taken)| is_taken.then_some(candidate)).collect()
    }
}

/// The part of a block that one write takes, as bytes of its content.
const WRITE_WEIGHT: usize = MAX_CONTENT / MAX_WRITES;

fn is_result(candidate: &Candidate) -> bool {
    matches!(candidate.admitted.payload, Payload::Consensus(_))
}

/// ORD-4. Only a pool applies this: in a proposal such a batch ends its account's turn, and that must stay so.
pub(crate) fn admit_size(
    ground: &RuleContext<'_>,
    view: &View,
    trx: &Admitted,
) -> Result<(), Refusal> {
    if !matches!(trx.payload, Payload::Writes(_)) || mutated(Mutant::OversizedBatchAdmitted) {
        return Ok(());
    }
    let empty = BlockUsage::new(ground, view);
    let room = MAX_WRITES.saturating_sub(empty.writes);
    let needed = empty.reservations.without_ordered_rows(&trx.payload);
    if needed <= room {
        return Ok(());
    }
    let why = format!(
        "the batch can cause {needed} writes, including those for detached values, but a block of this group has \
         room for {room}: split the batch"
    );
    Err(Refusal::Govern(Reason::InvalidAct, why))
}

/// EXE-6: the writes that a block reserves for each trx.
pub(super) struct Reservations<'a> {
    format: Format,
    has_detached: bool,
    has_key_checks: bool,
    ordered: Option<RowBounds<'a>>,
}

impl<'a> Reservations<'a> {
    pub(super) fn new(ground: &RuleContext<'a>, view: &View) -> Self {
        Self::after(ground.state, view.format, RowBounds::of(ground))
    }

    fn after(parent: &dyn Maps, format: Format, ordered: Option<RowBounds<'a>>) -> Self {
        Self {
            format,
            has_detached: governance::detached::applies(parent),
            has_key_checks: super::key_checks::are_in_force(parent),
            ordered,
        }
    }

    /// As [`Self::with_ordered_indexes`], for a trial.
    pub(super) fn in_view(parent: &StateView<'a>, format: Format) -> Option<Self> {
        let bounds = || Some(RowBounds::after(parent.clone()));
        parent.has_rows(ORDERED_INDEXES).then(|| Self::after(parent, format, bounds()))
    }

    /// `None` if the group has no ordered index, and so needs no [`Self::check`].
    pub(super) fn with_ordered_indexes(ground: &RuleContext<'a>, view: &View) -> Option<Self> {
        ground.state.has_rows(ORDERED_INDEXES).then(|| Self::new(ground, view))
    }

    pub(super) fn without_ordered_rows(&self, payload: &Payload) -> usize {
        const _: () = assert!(
            2 * crate::limits::MAX_BATCH_WRITES <= MAX_WRITES / 2,
            "a block with indexes must have room for the largest batch without detached values"
        );
        let detached = if self.has_detached { super::detached::writes(payload) } else { 0 };
        let checks = if self.has_key_checks { super::key_checks::room(payload) } else { 0 };
        payload.writes(self.format) + detached + checks
    }

    /// `None` if the trx needs more than `room`.
    fn of(&mut self, payload: &Payload, room: usize) -> Option<usize> {
        const _: () = assert!(crate::limits::MAX_INDEXED_WRITES <= MAX_WRITES / 2);
        let others = self.without_ordered_rows(payload);
        match &mut self.ordered {
            Some(bounds) => bounds.reserved(payload, others, room),
            None => (others <= room).then_some(others),
        }
    }

    /// OXA-3, as far as it can be told without reading stored values.
    pub(super) fn check_new_values(&mut self, payload: &Payload) -> Result<(), TooLarge> {
        let others = self.without_ordered_rows(payload);
        self.ordered.as_mut().map_or(Ok(()), |bounds| bounds.check_new_values(payload, others))
    }

    /// OXA-3.
    pub(super) fn check(&mut self, payload: &Payload) -> Result<(), TooLarge> {
        let others = self.without_ordered_rows(payload);
        self.ordered.as_mut().map_or(Ok(()), |bounds| bounds.check(payload, others))
    }
}

/// EXE-6: how much a block has already taken.
pub(super) struct BlockUsage<'a> {
    reservations: Reservations<'a>,
    content: usize,
    count: usize,
    items: usize,
    writes: usize,
    /// The room within which trxs were measured for ordered indexes, and then did not fit.
    measured_in_vain: usize,
}

impl<'a> BlockUsage<'a> {
    pub(super) fn new(ground: &RuleContext<'a>, view: &View) -> Self {
        let parent = ground.state;
        let writes = if view.protocol.elects_committees() { committee::CLOSING_WRITES } else { 0 };
        let writes = writes + usize::from(view.format.has_governance()) * generations::WRITES;
        let writes =
            writes + if view.format.has_governance() { super::govern::CLOSING_WRITES } else { 0 };
        let writes = writes + super::govern::upkeep::writes(parent) + room::closing_writes(parent);
        let writes = writes.max(super::indexes::reserved_writes(parent));
        let reservations = Reservations::new(ground, view);
        Self { reservations, content: 0, count: 0, items: 0, writes, measured_in_vain: 0 }
    }

    /// The largest part that a trx takes of any limit of a block, as bytes of its content. It omits ordered indexes.
    fn weight(&self, content: usize, payload: &Payload) -> usize {
        let writes = self.reservations.without_ordered_rows(payload) * WRITE_WEIGHT;
        let items = payload.items() * (MAX_CONTENT / MAX_ITEMS);
        content.max(writes).max(items).max(MAX_CONTENT / MAX_TRXS)
    }

    /// Counts a trx, if it fits.
    pub(super) fn fits(&mut self, content: usize, payload: &Payload) -> bool {
        self.take(content, payload).is_some()
    }

    /// Counts a trx if it fits, and returns the writes that it reserves.
    fn take(&mut self, content: usize, payload: &Payload) -> Option<usize> {
        let content = self.content + content;
        let items = self.items + payload.items();
        let others = self.reservations.without_ordered_rows(payload);
        let left = MAX_WRITES.checked_sub(self.writes).filter(|left| others <= *left)?;
        if content > MAX_CONTENT || self.count >= MAX_TRXS || items > MAX_ITEMS {
            return None;
        }
        // Otherwise each of many accounts could have half a block of stored values scanned for nothing.
        let room = if self.measured_in_vain < MAX_WRITES { left } else { others };
        let Some(writes) = self.reservations.of(payload, room) else {
            self.measured_in_vain += room - others;
            return None;
        };
        self.content = content;
        self.count += 1;
        self.items = items;
        self.writes += writes;
        Some(writes)
    }
}
