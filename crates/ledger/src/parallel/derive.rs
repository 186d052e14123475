//! Which blocks a parallel chain has: a function of the main group's ledger that everybody computes alike.
//!
//! | line | rule |
//! |---|---|
//! | DER-1 | A trx concerns the chain if one of its parts has the chain's title. The chain takes that part only if the trx has taken effect in the main group: if the main group's own part fails, no ledger takes any. |
//! | DER-2 | A main block with trxs for the chain makes a block of the chain. |
//! | DER-3 | So does a main block without any, once `interval` main blocks have passed since the one that made the last block of the chain. One that holds nothing but commits never does: else an idle group and its chains would keep each other busy. From format 4 on, COMMITTEE trxs and refused trxs count like commits. |
//! | DER-4 | A main block that the main group takes back takes the chain's block back that it made. |
//! | DER-5 | Transfers between main group and chain come first in a block, so that the main group knows their places without counting what else concerns the chain. |
//! | DER-6 | The chain judges a trx by the rules for its maps, and by the sender's name and role, as the main group had them at the trx's place ([`Terms`]). |
//!
//! Only main groups whose ends are not final at once ever take blocks back. The first block of the chain, at height
//! 0, is made by the main block at which the chain begins, and is never taken back.

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;

use super::{Item, Payment, Point, Title};
use crate::chain::result::Breach;
use crate::encoding::ids::TrxId;
use crate::encoding::proto::{MapWriteBatch, ParallelPart};
use crate::mutants::{Mutant, mutated};
use crate::state::State;

/// A trx of a main block that has parts for parallel chains.
#[derive(Clone, PartialEq, Debug)]
pub struct MainTrx {
    /// Its id.
    pub id: TrxId,
    /// Whether it has taken effect in the main group.
    pub done: bool,
    /// What it writes where.
    pub parts: Vec<ParallelPart>,
    /// What it moves in the chain of its only part.
    pub moved: Option<Moved>,
}

/// Some of an asset that changes hands in one ledger.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Moved {
    /// Name of the asset.
    pub asset: Title,
    /// Who has less then; `None`: it comes from the main group.
    pub from: Option<MemberPublicKey>,
    /// Who has more then; `None`: it goes to the main group.
    pub to: Option<MemberPublicKey>,
    /// How much.
    pub amount: u64,
}

impl Moved {
    /// Whether it comes from the main group or goes there.
    #[must_use]
    pub const fn crosses(&self) -> bool {
        self.from.is_none() || self.to.is_none()
    }
}

impl MainTrx {
    /// Whether it has a part for a chain.
    #[must_use]
    pub fn concerns(&self, title: &Title) -> bool {
        self.parts.iter().any(|part| part.title == title.as_str())
    }

    /// What parallel chains need to know of a trx that says this; `None`: nothing.
    #[must_use]
    pub fn new(id: TrxId, sender: &MemberPublicKey, done: bool, item: Item) -> Option<Self> {
        let (title, moved, writes) = match item {
            Item::Write(parts) => return Some(Self { id, done, parts, moved: None }),
            Item::Pay(Some(title), Payment { asset, to, amount }) => {
                let (from, to) = (Some(*sender), Some(to));
                (title, Moved { asset, from, to, amount }, MapWriteBatch::default())
            }
            Item::Deposit(title, Payment { asset, to, amount }, writes) => {
                (title, Moved { asset, from: None, to: Some(to), amount }, writes)
            }
            Item::Withdraw(title, Payment { asset, amount, .. }) => {
                let from = Some(*sender);
                (title, Moved { asset, from, to: None, amount }, MapWriteBatch::default())
            }
            _ => return None,
        };
        let parts = vec![ParallelPart { title: title.to_string(), writes: Some(writes) }];
        Some(Self { id, done, parts, moved: Some(moved) })
    }
}

/// What a parallel chain needs to know of a main block.
#[derive(Clone, PartialEq, Debug)]
pub struct MainBlock {
    /// Its id and hash.
    pub point: Point,
    /// Hash of the block before it.
    pub previous: Digest,
    /// Its timestamp, in nanoseconds since the Unix epoch.
    pub timestamp: i64,
    /// Whether it can make an empty block (DER-3).
    pub busy: bool,
    /// Its trxs with parts for parallel chains, in order. Others may be left out.
    pub trxs: Vec<MainTrx>,
    /// For those of them at whose places the chain has rules for values.
    pub terms: Vec<Terms>,
}

/// What a chain judges some trxs of a main block by (DER-6).
#[derive(Clone, PartialEq, Debug)]
pub struct Terms {
    /// Rows of the main group's system maps at the places of the trxs: the chain's rules, under the names that its
    /// maps have in the chain, the senders as members, and the revision.
    pub rows: State,
    /// The trxs, each with who has signed it.
    pub senders: Vec<(TrxId, MemberPublicKey)>,
}

/// A change of the end of the main ledger.
#[derive(Clone, PartialEq, Debug)]
pub enum MainChange {
    /// A block follows.
    Added(MainBlock),
    /// The last block is gone.
    Removed(Point),
}

/// What a chain is derived by. All its members must have the same.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rules {
    /// The title of its parts.
    pub title: Title,
    /// See DER-3. At least 1.
    pub interval: u32,
}

/// A trx as the chain takes it.
#[derive(Clone, PartialEq, Debug)]
pub struct ChainTrx {
    /// Id of the main group's trx.
    pub id: TrxId,
    /// What it writes to the chain.
    pub writes: MapWriteBatch,
    /// What it moves there.
    pub moved: Option<Moved>,
    /// The rule that has refused it. A block keeps this, so that it can be executed again without the main group.
    pub breach: Option<Breach>,
}

/// A block that is to be executed.
#[derive(Clone, PartialEq, Debug)]
pub struct Draft {
    /// Its height.
    pub height: u64,
    /// The main block that makes it.
    pub main: Point,
    /// That block's timestamp.
    pub timestamp: i64,
    /// Its trxs in order.
    pub trxs: Vec<ChainTrx>,
}

/// What a record means for the chain.
#[derive(Clone, PartialEq, Debug)]
pub enum Derived {
    /// Nothing.
    Nothing,
    /// Another block.
    Block(Draft),
    /// The last block is gone.
    Gone,
}

/// The last block of a chain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tip {
    /// Its height.
    pub height: u64,
    /// The main block that made it.
    pub main: Point,
}

/// What of a main block's trxs concerns the chain (DER-1, DER-5).
#[must_use]
pub fn taken(title: &Title, trxs: &[MainTrx]) -> Vec<ChainTrx> {
    let own = |trx: &MainTrx| {
        let begins = |part: &ParallelPart| {
            mutated(Mutant::ParTitlePrefix) && part.title.starts_with(title.as_str())
        };
        let of_chain = |part: &&ParallelPart| part.title == title.as_str() || begins(part);
        let part = trx.parts.iter().find(of_chain)?;
        let (writes, moved) = (part.writes.clone()?, trx.moved.clone());
        Some(ChainTrx { id: trx.id, writes, moved, breach: None })
    };
    let mut taken: Vec<_> = trxs.iter().filter(|trx| trx.done).filter_map(own).collect();
    taken.sort_by_key(|trx| !trx.moved.as_ref().is_some_and(Moved::crosses));
    taken
}

/// What a record of the main group's ledger means for a chain whose last block is `tip`.
#[must_use]
pub fn derive(rules: &Rules, tip: Tip, record: &MainChange) -> Derived {
    match record {
        MainChange::Removed(block) if tip.height > 0 && *block == tip.main => Derived::Gone,
        MainChange::Removed(_) => Derived::Nothing,
        MainChange::Added(block) => {
            let trxs = taken(&rules.title, &block.trxs);
            let passed = block.point.block.saturating_sub(tip.main.block);
            if trxs.is_empty() && (passed < u64::from(rules.interval) || !block.busy) {
                return Derived::Nothing;
            }
            Derived::Block(Draft {
                height: tip.height + 1,
                main: block.point,
                timestamp: block.timestamp,
                trxs,
            })
        }
    }
}
