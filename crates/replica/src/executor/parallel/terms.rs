//! What parallel chains judge their writes by (DER-6).
//!
//! The members of a chain execute a main block at any later time, when the group may have other rules and members. So
//! the group notes what each change has replaced. Its present state then tells the rows at every earlier place, and a
//! member needs neither an old state nor a copy of its own.
//!
//! | map | key | value |
//! |---|---|---|
//! | `quorate.parallel.past` | block id (8), place of the trx (4), 0 for a rule, 1 for a member or 2 for the revision, the row's key | the row's value before; empty if it had none |

use std::collections::{BTreeMap, BTreeSet};

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::encoding::ids::{Address, BlockId, TrxId};
use quorate_ledger::encoding::proto::ParallelPart;
use quorate_ledger::governance::maps::{
    GROUP, MEMBERS, NAMES, REVISION, RULES, SPELLINGS, rule_key,
};
use quorate_ledger::governance::{self, Coverage, Member, spellings, sponsors};
use quorate_ledger::parallel::Title;
use quorate_ledger::parallel::derive::Terms;
use quorate_ledger::state::{Maps, State, StateView, Value, WriteSet};

const PAST: &str = "quorate.parallel.past";
/// The maps that have a past, by their numbers in its keys.
const NOTED: [&str; 3] = [RULES, MEMBERS, GROUP];
const RULE: u8 = 0;
const MEMBER: u8 = 1;
const OF_GROUP: u8 = 2;

/// A block of the main group, and the place of a trx in it.
pub type Place = (BlockId, u32);
/// The number of a map in [`NOTED`], and a key of it.
type Row = (u8, Vec<u8>);

fn note(
    state: &mut StateView<'_>,
    (block, place): Place,
    (kind, row): (u8, &[u8]),
) -> Result<(), WriteError> {
    let key = [&block.0.to_be_bytes()[..], &place.to_be_bytes(), &[kind], row].concat();
    if state.get(PAST, &key).is_some() {
        return Ok(());
    }
    let before = state.get(NOTED[usize::from(kind)], row);
    state.put(PAST, key, before.unwrap_or_default())
}

/// Call it before the trx at `place` sets or deletes a rule.
pub(in crate::executor) fn note_rule(
    state: &mut StateView<'_>,
    place: Place,
    coverage: &Coverage,
) -> Result<(), WriteError> {
    coverage.chain().map_or(Ok(()), |_| note(state, place, (RULE, &coverage.row())))
}

/// Call it before the trx at `place` gives a key a name or a role. Until a chain has had a rule, nobody asks for these.
pub(in crate::executor) fn note_member(
    state: &mut StateView<'_>,
    place: Place,
    address: &Address,
) -> Result<(), WriteError> {
    if is_used(state) { note(state, place, (MEMBER, address)) } else { Ok(()) }
}

/// Call it before the trx at `place` removes a member, or replaces its key. Only `isMember` asks for that, and only
/// about firms.
pub(in crate::executor) fn note_removal(
    state: &mut StateView<'_>,
    place: Place,
    member: &Member,
) -> Result<(), WriteError> {
    if member.sponsor.is_some() || !governance::revision(state).has_strict_rules() {
        return Ok(());
    }
    note_member(state, place, &member.key.address())
}

/// Call it before the end of a block raises the revision, which decides on the language of the rules.
pub(crate) fn note_revision(state: &mut StateView<'_>, block: BlockId) -> Result<(), WriteError> {
    if is_used(state) { note(state, (block, u32::MAX), (OF_GROUP, REVISION)) } else { Ok(()) }
}

/// Whether any chain has ever had a rule.
#[must_use]
pub fn is_used(state: &dyn Maps) -> bool {
    state.range(PAST, &[]).next().is_some()
}

/// PAR-10: the first chain that has a rule for all its maps, or for one that its part writes.
#[must_use]
pub fn ruled_chain(state: &dyn Maps, parts: &[ParallelPart]) -> Option<Title> {
    let is_ruled = |part: &&ParallelPart| {
        let entries = part.writes.iter().flat_map(|writes| &writes.entries);
        let maps: BTreeSet<_> = entries.map(|write| write.map.as_str()).collect();
        maps.into_iter().chain([Coverage::ALL_MAPS]).any(|map| {
            let name = rule_key(&format!("{}/{map}", part.title), &[]);
            state.range(RULES, &name).next().is_some_and(|(row, _)| row.starts_with(&name))
        })
    };
    let chains = parts.iter().filter(|part| !part.title.is_empty() && is_used(state));
    chains.filter(is_ruled).find_map(|part| part.title.parse().ok())
}

/// The rules of one chain and the group's members, at the places from some block on.
pub struct Past<'a> {
    state: &'a dyn Maps,
    title: &'a Title,
    /// The places of all changes, ascending.
    changes: Vec<Place>,
    /// Those of rules.
    rule_changes: Vec<Place>,
    /// For each row what these have replaced, in their order.
    replaced: BTreeMap<Row, Vec<(Place, Value)>>,
    /// The rules that were read last, with the number of their changes before that place.
    rules: Option<(usize, State)>,
}

impl<'a> Past<'a> {
    /// `state` is that after any block, and answers for the places from `first` up to that block.
    #[must_use]
    pub fn since(state: &'a dyn Maps, title: &'a Title, first: BlockId) -> Self {
        let (mut changes, mut replaced) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        let mut rule_changes = Vec::new();
        for (key, before) in state.range(PAST, &first.0.to_be_bytes()) {
            let (place, kind, row) = read_key(&key).expect("the executor writes what it can read");
            changes.push(place);
            rule_changes.extend((kind == RULE).then_some(place));
            replaced.entry((kind, row.to_vec())).or_default().push((place, before));
        }
        Self { state, title, changes, rule_changes, replaced, rules: None }
    }

    /// [`Terms::rows`] for a trx of this sender that the group would order next.
    #[must_use]
    pub fn present(state: &dyn Maps, title: &Title, sender: &MemberPublicKey) -> State {
        let end = BlockId(u64::MAX);
        Past::since(state, title, end).rows((end, 0), [sender])
    }

    /// [`Self::present`] with all that a further rule could read, also if the chain has no rule yet.
    #[must_use]
    pub fn for_drafts(state: &dyn Maps, title: &Title, sender: &MemberPublicKey) -> State {
        let end = (BlockId(u64::MAX), 0);
        let past = Past::since(state, title, end.0);
        let mut rows = past.read_rules(end);
        rows.apply(&past.senders(end, [sender]));
        past.add_firms(end, &mut rows);
        rows
    }

    /// The terms for those trxs of a block that the chain takes, each given with its place and its sender.
    pub fn terms(&mut self, block: BlockId, trxs: &[(u32, TrxId, MemberPublicKey)]) -> Vec<Terms> {
        let changed = |place| self.changes_before((block, place));
        let runs: Vec<_> = trxs.chunk_by(|one, next| changed(one.0) == changed(next.0)).collect();
        let of_run = |run: &[(u32, TrxId, MemberPublicKey)]| {
            let rows = self.rows((block, run[0].0), run.iter().map(|(.., sender)| sender));
            let senders = run.iter().map(|(_, id, sender)| (*id, *sender));
            (!rows.is_empty()).then(|| Terms { rows, senders: senders.collect() })
        };
        runs.into_iter().filter_map(of_run).collect()
    }

    fn changes_before(&self, place: Place) -> usize {
        self.changes.partition_point(|change| *change < place)
    }

    fn value(&self, place: Place, kind: u8, row: &[u8]) -> Option<Value> {
        let replaced = self.replaced.get(&(kind, row.to_vec())).map_or(&[][..], Vec::as_slice);
        match replaced.get(replaced.partition_point(|(change, _)| *change < place)) {
            Some((_, before)) => Some(before.clone()).filter(|before| !before.is_empty()),
            None => self.state.get(NOTED[usize::from(kind)], row),
        }
    }

    /// Empty if the chain has no rule at this place.
    fn rows<'k>(
        &mut self,
        place: Place,
        senders: impl IntoIterator<Item = &'k MemberPublicKey>,
    ) -> State {
        let changes = self.rule_changes.partition_point(|change| *change < place);
        let known = self.rules.take().filter(|(known, _)| *known == changes);
        let mut rows = known.map_or_else(|| self.read_rules(place), |(_, rules)| rules);
        self.rules = Some((changes, rows.clone()));
        if rows.is_empty() {
            return rows;
        }
        rows.apply(&self.senders(place, senders));
        // Reading all firms for each block would slow down the chains whose rules never ask for them.
        if governance::rules(&rows).any(|(_, source)| source.contains("isMember")) {
            self.add_firms(place, &mut rows);
        }
        rows
    }

    /// The revision, and the rows of these senders and of their sponsors.
    fn senders<'k>(
        &self,
        place: Place,
        senders: impl IntoIterator<Item = &'k MemberPublicKey>,
    ) -> WriteSet {
        let mut members = WriteSet::new();
        if let Some(revision) = self.value(place, OF_GROUP, REVISION) {
            members.put(GROUP, REVISION, revision).expect("the state has had it");
        }
        for sender in BTreeSet::from_iter(senders) {
            let address = sender.address();
            let sponsor = governance::standing(self.state, &address).and_then(|it| it.sponsor);
            for address in sponsor.into_iter().chain([address]) {
                self.add_member(place, address, &mut members);
            }
        }
        members
    }

    fn add_member(&self, place: Place, address: Address, members: &mut WriteSet) {
        let Some(member) = self.value(place, MEMBER, &address) else { return };
        members.put(MEMBERS, address, member).expect("the state has had it");
        // A spelling is as old as its member and never changes, so it needs no past.
        if let Some(key) = spellings::key(self.state, &address)
            && let Some(spelling) = self.state.get(SPELLINGS, key.as_bytes())
        {
            members.put(SPELLINGS, key, spelling).expect("the state has it");
        }
    }

    /// Adds what `isMember` reads: the firms, and the names of those that are members at this place.
    fn add_firms(&self, place: Place, rows: &mut State) {
        // A key that was replaced since then no longer has the firm's name, but its row has a past.
        let changed = self.replaced.keys().filter(|(kind, _)| *kind == MEMBER);
        let changed = changed.filter_map(|(_, row)| row.first_chunk().copied());
        let is_firm = |address: &Address| {
            governance::standing(self.state, address).is_some_and(|it| it.sponsor.is_none())
        };
        for address in changed.filter(is_firm).chain(sponsors::firm_addresses(self.state)) {
            let mut firm = WriteSet::new();
            self.add_member(place, address, &mut firm);
            rows.apply(&firm);
            if !governance::is_removed(&*rows, &address)
                && let Some(skeleton) = spellings::key(&*rows, &address)
            {
                let mut name = WriteSet::new();
                name.put(NAMES, skeleton, address).expect("the state has had it");
                rows.apply(&name);
            }
        }
    }

    fn read_rules(&self, place: Place) -> State {
        let changed = self.replaced.keys().filter(|(kind, _)| *kind == RULE);
        let present = Vec::from_iter(self.state.range(RULES, &[]).map(|(row, _)| row));
        let (mut writes, mut rules) = (WriteSet::new(), State::new());
        for row in changed.map(|(_, row)| row.as_slice()).chain(present.iter().map(|row| &row[..]))
        {
            if let Some((title, within)) = Coverage::of_row(row).and_then(|keys| keys.chain())
                && title == *self.title
                && let Some(rule) = self.value(place, RULE, row)
            {
                writes.put(RULES, within.row(), rule).expect("the state has had it");
            }
        }
        rules.apply(&writes);
        rules
    }
}

fn read_key(key: &[u8]) -> Option<(Place, u8, &[u8])> {
    let (block, rest) = key.split_first_chunk()?;
    let (place, rest) = rest.split_first_chunk()?;
    let (kind, row) = rest.split_first()?;
    Some(((BlockId(u64::from_be_bytes(*block)), u32::from_be_bytes(*place)), *kind, row))
}
