//! The properties of detached values, and their checker.
//!
//! The checker takes no node's word about its disk. Whenever a node promises, destroys, confirms or crashes, the checker
//! gets a [`Survey`] of the synced bytes. A copy that a node has once promised must be in each later survey, until the
//! ledger ends it or a fault damages it.

pub mod histories;
mod survey;
mod values;

use std::collections::BTreeMap;

use quorate_ledger::encoding::ids::{Address, BlockId};
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{self, BlobId, BlobInfo};
use quorate_ledger::state::State;

pub use self::survey::{Survey, blobs_of};
pub use self::values::{Values, Written};
use super::{Property, Violation};

const SOURCE: &str = "docs/apps/detached.md";

/// The properties of detached values.
pub const PROPERTIES: &[Property] = &[
    Property {
        name: "value_outlasts_a_disk",
        source: "KEEP-1",
        text: "a node acknowledges an upload only when it is durable there and at another reader, if there is one",
        checker: "BlobChecker::holds, BlobChecker::acknowledged",
    },
    Property {
        name: "written_value_stays",
        source: "KEEP-2, KEEP-3, KEEP-10",
        text: "only the erasure that its writer asks for destroys a written or shared value, and no upload expires while a write can name it",
        checker: "BlobChecker::surveyed, Values::ordered",
    },
    Property {
        name: "erasure_leaves_nothing",
        source: "KEEP-4, KEEP-5",
        text: "a node that confirms an erasure has nothing of its values on the disk, and a restored node gives none of them out",
        checker: "BlobChecker::confirmed, BlobChecker::gave",
    },
    Property {
        name: "dropped_value_is_erased",
        source: "KEEP-8",
        text: "a node that confirms an erasure has no value of that series from a dropped block, except fetched ones if it read no erased value of the series, and eventually confirms it",
        checker: "HistoryChecker::confirmed, HistoryChecker::settled",
    },
    Property {
        name: "only_dropped_values_go",
        source: "KEEP-8, KEEP-9",
        text: "a node reports only values from dropped blocks as dropped, and keeps every value of its accounts until it is erased and no block can accept its reference",
        checker: "HistoryChecker::reported, HistoryChecker::surveyed",
    },
    Property {
        name: "confirmation_is_of_one_history",
        source: "DET-10",
        text: "a confirmation from a dropped history counts for no other erasure with the same number",
        checker: "Trial::replay_confirmations",
    },
    Property {
        name: "readers_only",
        source: "KEEP-7",
        text: "a node gives a value only to its readers, and to none of whose removal it knows",
        checker: "BlobChecker::gave",
    },
    Property {
        name: "readers_catch_up",
        source: "KEEP-6",
        text: "after the faults each reader gets each value that an honest member still holds, and confirms each erasure",
        checker: "World::await_readers",
    },
    Property {
        name: "reserve_holds",
        source: SOURCE,
        text: "blobs never take the ledger's room on a disk, and uploads without a write give their space back",
        checker: "World::check_reserve, World::await_expiry",
    },
    Property {
        name: "keepers_rest",
        source: SOURCE,
        text: "in an idle group a node that has all its values does nothing, and one that lacks some asks seldom",
        checker: "World::check_idle_keepers",
    },
];

/// What the checker knows about one node.
#[derive(Default)]
struct Holder {
    account: Address,
    /// The copies that it must keep, as the last survey has them.
    copies: BTreeMap<BlobId, BlobInfo>,
    /// Whether a fault has changed its files. The node may then take a damaged blob for whole.
    is_damaged: bool,
    /// The last final block when its operator restored it.
    restored_after: BlockId,
}

/// Checks what the nodes of a consortium do with blobs. Each `state` is that after the last final block.
pub struct BlobChecker {
    /// What the ledger has.
    pub values: Values,
    holders: Vec<Holder>,
    /// The readers of each upload that has gone through its writer's keeper. The others are forged.
    uploads: BTreeMap<BlobId, Vec<Address>>,
    /// Each blob with each node that has ever said that it holds it, and the highest `after` of those copies.
    promises: BTreeMap<(BlobId, usize), u64>,
}

impl BlobChecker {
    /// For the nodes of these accounts.
    #[must_use]
    pub fn new(accounts: &[Address]) -> Self {
        let holder = |account: &Address| Holder { account: *account, ..Holder::default() };
        Self {
            values: Values::default(),
            holders: accounts.iter().map(holder).collect(),
            uploads: BTreeMap::new(),
            promises: BTreeMap::new(),
        }
    }

    /// Whether a node must keep a blob, and had all its bytes in the last survey.
    #[must_use]
    pub fn has_copy(&self, node: usize, id: &BlobId) -> bool {
        self.holders[node].copies.contains_key(id)
    }

    /// Whether the last survey has shown exactly this copy, so that a promise needs no new one.
    #[must_use]
    pub fn knows(&self, node: usize, id: &BlobId, copy: &BlobInfo) -> bool {
        self.holders[node].copies.get(id) == Some(copy)
    }

    /// Whether a fault has changed the files of a node.
    #[must_use]
    pub fn is_damaged(&self, node: usize) -> bool {
        self.holders[node].is_damaged
    }

    /// A caller begins an upload for these readers.
    pub fn uploading(&mut self, id: BlobId, readers: Vec<Address>) {
        self.uploads.insert(id, readers);
    }

    /// A node says that it holds a blob. No writer can tell whether that is true.
    pub fn promised(&mut self, node: usize, id: BlobId, after: u64) {
        let highest = self.promises.entry((id, node)).or_default();
        *highest = after.max(*highest);
    }

    /// Checks that a blob is durable when its node says so. The node must keep it from now on.
    pub fn holds(
        &mut self,
        node: usize,
        id: BlobId,
        info: BlobInfo,
        survey: &Survey,
        state: &State,
    ) -> Result<(), Violation> {
        self.promised(node, id, info.after);
        if let Some(found) = survey.whole(&id) {
            self.holders[node].copies.insert(id, found);
        } else if !self.is_damaged(node) && self.end_of(node, id, info, state).is_none() {
            let text = format!("n{node} says that it holds {}, which a crash would lose", id.name);
            return Err(Violation::new("value_outlasts_a_disk", text));
        }
        Ok(())
    }

    /// Checks an upload whose caller gets the reference.
    pub fn acknowledged(&self, id: BlobId, after: u64, state: &State) -> Result<(), Violation> {
        let readers = (0..self.holders.len()).filter(|node| self.is_reader(*node, &id));
        let is_member =
            |node: &usize| detached::account_of_node(state, &self.holders[*node].account).is_some();
        let needed = readers.clone().filter(is_member).count().min(2);
        // A shared value can be uploaded again after an erasure, which ends the earlier copies.
        let erasure = id.series.erasures(state).find(|erasure| erasure.block.0 <= after);
        let earliest = erasure.map_or(0, |erasure| erasure.block.0);
        let promised = readers.filter_map(|node| self.promises.get(&(id, node)));
        let copies = promised.filter(|after| **after >= earliest).count();
        if copies >= needed {
            return Ok(());
        }
        let text = format!("{} is acknowledged with {copies} of {needed} copies", id.name);
        Err(Violation::new("value_outlasts_a_disk", text))
    }

    /// A forged upload has no secret to keep.
    fn is_reader(&self, node: usize, id: &BlobId) -> bool {
        let account = &self.holders[node].account;
        self.uploads.get(id).is_none_or(|readers| readers.is_empty() || readers.contains(account))
    }

    /// Why a node may destroy a copy, as the name of an event; `None` if it must keep the copy.
    fn end_of(
        &self,
        node: usize,
        id: BlobId,
        copy: BlobInfo,
        state: &State,
    ) -> Option<&'static str> {
        let writes = || self.values.naming(id);
        if writes().any(|it| it.erased_in.is_some()) || copy.after < id.series.erased_in(state).0 {
            return Some("copy_erased");
        }
        if copy.commitment.is_some_and(|it| id.series.erasure_of(state, &it).is_some()) {
            return Some("unwritten_copy_erased");
        }
        // A dishonest writer can send its upload to a member that is no reader.
        let mut own = writes().filter(|it| it.entry.is_for(&self.holders[node].account));
        let is_written = own.any(|it| copy.is_named || it.time <= copy.until);
        (!is_written && self.values.time > copy.until).then_some("upload_expired")
    }

    /// Checks that a node still has its copies. Returns the reason for each that has rightly gone.
    pub fn surveyed(
        &mut self,
        node: usize,
        survey: &Survey,
        state: &State,
    ) -> Result<Vec<&'static str>, Violation> {
        let gone = self.holders[node].copies.iter().filter(|(id, _)| survey.whole(id).is_none());
        let reasons = gone.map(|(id, copy)| {
            self.end_of(node, *id, *copy, state).ok_or_else(|| {
                let text = format!("n{node} has destroyed {}: {copy:?}", id.name);
                Violation::new("written_value_stays", text)
            })
        });
        let reasons = reasons.collect();
        self.keep_surviving(node, survey);
        reasons
    }

    fn keep_surviving(&mut self, node: usize, survey: &Survey) {
        let copies = &mut self.holders[node].copies;
        *copies = copies.keys().filter_map(|id| Some((*id, survey.whole(id)?))).collect();
    }

    /// A fault has changed the files of a node, which must still keep what is left.
    pub fn damaged(&mut self, node: usize, survey: &Survey) {
        self.keep_surviving(node, survey);
        self.holders[node].is_damaged = true;
        self.holders[node].restored_after = BlockId(0);
    }

    /// An operator has restored a node after this block. The node must keep all written values that it finds.
    pub fn restored(&mut self, node: usize, survey: &Survey, after: BlockId) {
        self.keep_surviving(node, survey);
        let found = self.values.live().filter_map(|it| Some((it.id, survey.whole(&it.id)?)));
        self.holders[node].copies.extend(found.filter(|(_, copy)| copy.is_named));
        self.holders[node].restored_after = after;
    }

    /// Checks the disk of a node that confirms the erasures up to a number now.
    pub fn confirmed(
        &self,
        node: usize,
        number: u64,
        survey: &Survey,
        state: &State,
    ) -> Result<(), Violation> {
        let mut blobs = survey.blobs.iter();
        let left = match blobs.find(|(id, copy)| self.is_erased_by(number, **id, **copy, state)) {
            Some((id, copy)) => format!("{}: {copy:?}", id.name),
            None if survey.remnants == 0 || self.is_damaged(node) => return Ok(()),
            None => format!("{} slots or files of no blob", survey.remnants),
        };
        let text = format!("n{node} confirms erasure {number}, and its disk has {left}");
        Err(Violation::new("erasure_leaves_nothing", text))
    }

    /// Whether the erasures up to a number end a copy.
    #[must_use]
    pub fn is_erased_by(&self, number: u64, id: BlobId, copy: BlobInfo, state: &State) -> bool {
        let of_version = copy.commitment.and_then(|it| id.series.erasure_of(state, &it));
        if of_version.is_some_and(|erasure| erasure.number <= number) {
            return true;
        }
        if self.values.naming(id).next().is_none() {
            return id
                .series
                .erasures(state)
                .any(|it| it.number <= number && it.block.0 > copy.after);
        }
        // A dishonest writer can pass erased bytes off as a new upload.
        let may_be_new = !copy.is_named && !self.uploads.contains_key(&id);
        let mut erasures = self.values.naming(id).map(|it| it.entry.erasure(state));
        !may_be_new && erasures.all(|erasure| erasure.is_some_and(|it| it.number <= number))
    }

    /// Checks that a node with the block `head` may send a part of a blob to the node `to`.
    pub fn gave(
        &self,
        node: usize,
        head: BlockId,
        to: usize,
        id: BlobId,
        state: &State,
    ) -> Result<(), Violation> {
        let removed =
            governance::standing(state, &self.holders[to].account).and_then(|it| it.removed);
        if !self.is_reader(to, &id) || removed.is_some_and(|block| block <= head) {
            return Err(Violation::new(
                "readers_only",
                format!("n{node} gives {} to n{to}", id.name),
            ));
        }
        let erased_in = self.values.naming(id).last().and_then(|it| it.erased_in);
        let is_stale = erased_in.is_some_and(|block| block <= self.holders[node].restored_after);
        if is_stale && self.uploads.contains_key(&id) {
            let text = format!("n{node} gives {}, which was erased before its restore", id.name);
            return Err(Violation::new("erasure_leaves_nothing", text));
        }
        Ok(())
    }
}
