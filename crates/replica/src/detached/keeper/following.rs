//! KEEP-2: compares the ledger's entries and erasures with the store.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{self, BlobId, ENTRIES, Entry, ErasureRow, Series};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::State;

use super::{Holder, Keeper};
use crate::detached::access::accounts;
use crate::detached::ledger::{Changes, Ledger};
use crate::detached::task::Env;

/// A new value counts for the node's health if it has not arrived after this time.
const GRACE: Duration = Duration::from_secs(10);
/// Reading the writes of a block takes about as long as reading so many entries.
const ENTRIES_PER_BLOCK: u64 = 50;

/// This node's place in one state.
pub(super) struct Membership {
    /// The account of its member, also after a removal.
    pub account: Address,
    /// KEEP-9: the accounts of the node's earlier keys.
    former_accounts: Vec<Address>,
    pub is_present: bool,
    /// Decoded at the first use, because most blocks need none.
    peers: Option<Vec<Address>>,
}

impl Membership {
    pub fn of(state: &State, holder: &Holder) -> Self {
        let account = |key| governance::first_address(state, key);
        Self {
            account: account(&holder.key),
            former_accounts: holder.former_keys.iter().map(account).collect(),
            is_present: detached::account_of_node(state, &holder.key).is_some(),
            peers: None,
        }
    }

    /// Whether the node is a reader of an entry, or was one with an earlier account.
    fn reads(&self, entry: &Entry) -> bool {
        let was_reader = || self.former_accounts.iter().any(|account| entry.is_for(account));
        entry.is_for(&self.account) || (was_reader() && !mutated(Mutant::EarlierAccountForgotten))
    }

    /// The accounts of the other present members.
    pub fn peers(&mut self, state: &State) -> &[Address] {
        self.peers.get_or_insert_with(|| accounts(state).filter(|it| *it != self.account).collect())
    }
}

fn keep_later(known: &mut Option<ErasureRow>, other: &ErasureRow) {
    if known.as_ref().is_none_or(|known| known.number() < other.number()) {
        *known = Some(other.clone());
    }
}

impl Keeper {
    /// The numbers of the blocks whose [`Changes`] help to follow this ledger. The range is empty if they have none, or
    /// if reading the whole state is faster.
    #[must_use]
    pub fn blocks_to_read(&self, next: &Ledger) -> Range<u64> {
        let blocks = next.head.0.saturating_sub(self.ledger.head.0);
        let most = ENTRIES_PER_BLOCK.max(next.rows() as u64 / ENTRIES_PER_BLOCK);
        if next.rows() == self.ledger.rows() || blocks > most {
            return 0..0;
        }
        self.ledger.head.0 + 1..next.head.0 + 1
    }

    /// Moves on to another state. If `changes` lacks a row that is new in it, the call reads all entries.
    pub fn follow(&mut self, env: &Env<'_>, next: Ledger, changes: &Changes) {
        let membership = Membership::of(&next.state, &self.holder);
        let is_complete = self.ledger.rows() + changes.rows == next.rows()
            && membership.account == self.membership.account
            && membership.former_accounts == self.membership.former_accounts;
        let has_gone_back = next.head < self.ledger.head || next.rows() < self.ledger.rows();
        self.ledger = next;
        self.membership = membership;
        let overdue = env.now + GRACE;
        if has_gone_back {
            self.suspect_dropped(env);
        }
        if !is_complete {
            return self.review_all(env, overdue);
        }
        for entry in changes.entries.iter().filter(|it| !changes.erased.contains(&it.series)) {
            self.keep(env, entry, overdue);
        }
        for series in &changes.erased {
            self.review_series(env, *series, overdue);
        }
    }

    pub(super) fn review_all(&mut self, env: &Env<'_>, overdue: Duration) {
        let state = self.ledger.state.clone();
        let is_gone = |(series, version): &(Series, _)| series.entry(&state, *version).is_none();
        let gone = Vec::from_iter(self.fetcher.wanted().filter(|(_, row, _)| is_gone(row)));
        for (id, ..) in gone {
            self.fetcher.forget(&id);
        }
        self.last_erasure = None;
        self.latest_erasure = None;
        let mut reviewed = None;
        for entry in state.iter(ENTRIES).filter_map(|(key, row)| Entry::decode(&key, &row)) {
            if reviewed == Some(entry.series) {
                continue;
            }
            if entry.is_erased(&state) {
                self.review_series(env, entry.series, overdue);
                reviewed = Some(entry.series);
            } else {
                self.keep(env, &entry, overdue);
            }
        }
    }

    /// Names or fetches the blob of an entry that is not erased, if the node is or was a reader.
    fn keep(&mut self, env: &Env<'_>, entry: &Entry, overdue: Duration) {
        if !self.membership.reads(entry) {
            return;
        }
        let id = BlobId::of(entry);
        self.uploads.remove(&id);
        self.dropped.remove(&id);
        // In this order, because a transfer can complete the blob between two looks at the index.
        if self.holds(env, &id) {
            self.fetcher.forget(&id);
        } else if entry.is_for(&self.membership.account) {
            self.fetcher.want(id, entry, overdue);
        }
        if env.blobs.info(&id).is_some_and(|it| !it.is_named) && !self.to_destroy.contains(&id) {
            self.to_name.insert(id);
        }
    }

    /// Keeps the blobs of a series that an entry names, and destroys those that an erasure has ended.
    pub(super) fn review_series(&mut self, env: &Env<'_>, series: Series, overdue: Duration) {
        let state = &self.ledger.state;
        let erased_in = series.erased_in(state).0;
        // No later block accepts the reference of an upload that is older than an erasure of its series (DET-2), or
        // whose commitment was erased (DET-8). That holds however far the node is behind.
        let stored = env.blobs.of_series(series).into_iter();
        let stored = stored.map(|(id, info)| (id, info.after, info.commitment));
        let uploads = self.uploads.of_series(series).map(|it| (it.id, it.after, it.commitment));
        let unwritable = stored.chain(uploads).filter(|(_, after, commitment)| {
            *after < erased_in
                || commitment.is_some_and(|it| series.erasure_of(state, &it).is_some())
        });
        let mut ended = BTreeSet::from_iter(unwritable.map(|(id, ..)| id));
        let mut kept = Vec::new();
        let mut is_reader = false;
        for entry in series.entries(state) {
            if entry.is_erased(state) {
                ended.insert(BlobId::of(&entry));
                is_reader |= self.membership.reads(&entry);
                if mutated(Mutant::ErasureReachesCopies) {
                    let all =
                        state.iter(ENTRIES).filter_map(|(key, row)| Entry::decode(&key, &row));
                    let copies = all.filter(|it| it.commitment == entry.commitment);
                    ended.extend(copies.map(|it| BlobId::of(&it)));
                }
            } else {
                kept.push(entry);
            }
        }
        if let Some(last) = ErasureRow::last_of(state, series) {
            keep_later(&mut self.latest_erasure, &last);
            if is_reader {
                keep_later(&mut self.last_erasure, &last);
            }
        }
        if erased_in > 0 {
            self.review_dropped(env, series, is_reader);
        }
        for entry in &kept {
            ended.remove(&BlobId::of(entry));
            self.keep(env, entry, overdue);
        }
        for id in ended {
            self.fetcher.forget(&id);
            if env.blobs.info(&id).is_some()
                || self.storing.contains_key(&id)
                || self.is_upload(&id)
            {
                self.destroy(id);
            }
        }
    }
}
