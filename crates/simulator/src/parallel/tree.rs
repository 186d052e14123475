//! A main chain that forks: every block is kept, and each node sees the branch behind its last one.

use std::rc::Rc;

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::format::Format;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::parallel::derive::{MainBlock, MainTrx};
use quorate_ledger::parallel::{Item, Payment, Point, Title};
use quorate_ledger::result::TrxResult;
use quorate_ledger::state::{State, StateView};
use quorate_ledger::trx::Sender;
use quorate_replica::executor::parallel::{admit, check_main_blocks, commits, execute, founded};
use quorate_replica::parallel::{Ends, MainGroup, Standing, falsify};

/// Blocks so far below the end of a branch are never taken back.
const SETTLED_DEPTH: u64 = 60;
/// States so far below the end are forgotten.
const KEPT_STATES: u64 = 2 * SETTLED_DEPTH;

/// What each member has of the asset at first.
pub(super) const ISSUED: u64 = 1_000;

/// The asset that members pay with.
pub(super) fn asset() -> Title {
    "gold".parse().expect("a name")
}

/// A trx on its way into a block.
#[derive(Clone, Debug)]
pub struct Submitted {
    /// Its id.
    pub id: TrxId,
    /// Who signed it.
    pub sender: MemberPublicKey,
    /// What it says.
    pub item: Item,
}

struct Node {
    parent: usize,
    block: MainBlock,
    state: Option<Rc<State>>,
}

/// All blocks of the main chain. The first one founds the parallel chain.
pub struct Tree(Vec<Node>);

impl Tree {
    pub(super) fn new(members: &[MemberPublicKey], found: Item) -> Self {
        let base = State::new();
        let mut view = StateView::new(&base);
        let id = TrxId(uuid::Uuid::nil());
        let issue =
            |to: &MemberPublicKey| Item::Issue(Payment { asset: asset(), to: *to, amount: ISSUED });
        for item in std::iter::once(found).chain(members.iter().map(issue)) {
            let became = execute(&mut view, BlockId(0), &id, &Sender::Key(members[0]), &item);
            assert_eq!(became, Ok(TrxResult::Done), "the first block is good");
        }
        let writes = view.into_writes();
        let mut state = base;
        state.apply(&writes);
        let point = Point { block: 0, hash: Digest::default() };
        let (previous, trxs) = (Digest::default(), Vec::new());
        let block = MainBlock { point, previous, timestamp: 0, busy: true, trxs };
        Self(vec![Node { parent: 0, block, state: Some(Rc::new(state)) }])
    }

    pub(super) fn height(&self, node: usize) -> u64 {
        self.0[node].block.point.block
    }

    pub(super) fn point(&self, node: usize) -> Point {
        self.0[node].block.point
    }

    pub(super) fn state(&self, node: usize) -> &State {
        self.0[node].state.as_ref().expect("states of recent blocks are kept")
    }

    /// The block with this id on the branch that ends with `tip`.
    pub(super) fn ancestor(&self, tip: usize, block: u64) -> Option<usize> {
        let mut node = tip;
        while self.height(node) > block {
            node = self.0[node].parent;
        }
        (self.height(node) == block).then_some(node)
    }

    /// Adds a block with these trxs, as far as they are good there.
    pub(super) fn add(&mut self, parent: usize, timestamp: i64, trxs: Vec<Submitted>) -> usize {
        let before = Rc::clone(self.0[parent].state.as_ref().expect("branches are not so old"));
        let height = self.height(parent) + 1;
        let mut view = StateView::new(&*before);
        let mut hasher = Hasher::new("simulated main block").field(&self.point(parent).hash.0);
        let mut taken = Vec::new();
        for Submitted { id, sender, item } in trxs {
            let by = Sender::Key(sender);
            let hash_of = |id: BlockId| Some(self.point(self.ancestor(parent, id.0)?).hash);
            // Only the first block has trxs that need the owner, so any key can stand for it here.
            let admitted = admit(&sender, Format::NEWEST, &*before, &by, &item);
            if admitted.and_then(|()| check_main_blocks(&item, hash_of)).is_err() {
                continue;
            }
            let became = execute(&mut view, BlockId(height), &id, &by, &item);
            let done = became.expect("small") == TrxResult::Done;
            hasher = hasher.field(id.0.as_bytes());
            taken.extend(MainTrx::new(id, &sender, done, item));
        }
        let writes = view.into_writes();
        let mut state = State::clone(&before);
        state.apply(&writes);
        let point = Point { block: height, hash: hasher.u64(self.0.len() as u64).finish() };
        let previous = self.point(parent).hash;
        let block = MainBlock { point, previous, timestamp, busy: true, trxs: taken };
        self.0.push(Node { parent, block, state: Some(Rc::new(state)) });
        let tip = self.0.len() - 1;
        if let Some(old) = height.checked_sub(KEPT_STATES).and_then(|old| self.ancestor(tip, old)) {
            self.0[old].state = None;
        }
        tip
    }
}

/// The main chain as one of its nodes shows it.
pub(super) struct View<'a> {
    pub tree: &'a Tree,
    pub tip: usize,
    /// The node does not answer.
    pub silent: bool,
    /// Whether the member gets falsified blocks.
    pub wrong: bool,
    /// Whether blocks are final at once.
    pub settles: bool,
}

impl View<'_> {
    fn answers(&self) -> Result<(), String> {
        if self.silent {
            Err("the node of the main chain does not answer".to_owned())
        } else {
            Ok(())
        }
    }
}

impl MainGroup for View<'_> {
    type Error = String;

    fn ends(&self) -> Result<Ends, Self::Error> {
        self.answers()?;
        let last = self.tree.height(self.tip);
        let depth = if self.settles { 0 } else { SETTLED_DEPTH };
        Ok(Ends { last, settled: last.saturating_sub(depth) })
    }

    fn hash(&self, block: u64) -> Result<Option<Digest>, Self::Error> {
        self.answers()?;
        let found =
            (block <= self.tree.height(self.tip)).then(|| self.tree.ancestor(self.tip, block));
        Ok(found.flatten().map(|node| self.tree.point(node).hash))
    }

    fn blocks(&self, _: &Title, first: u64, most: usize) -> Result<Vec<MainBlock>, Self::Error> {
        self.answers()?;
        let last = self.tree.height(self.tip).min(first.saturating_add(most as u64) - 1);
        if last < first {
            return Ok(Vec::new());
        }
        let mut node = self.tree.ancestor(self.tip, last).expect("on the branch");
        let mut blocks = Vec::new();
        while self.tree.height(node) >= first && node != 0 {
            blocks.push(self.tree.0[node].block.clone());
            node = self.tree.0[node].parent;
        }
        blocks.reverse();
        if self.wrong {
            falsify(&mut blocks);
        }
        Ok(blocks)
    }

    fn standing(
        &self,
        title: &Title,
        first: u64,
        count: usize,
    ) -> Result<Option<Standing>, Self::Error> {
        self.answers()?;
        let state = self.tree.state(self.tip);
        let heights = first..first + count as u64;
        let commits = heights.map(|height| commits(state, title, height)).collect();
        Ok(founded(state, title).map(|founded| Standing { founded, commits }))
    }
}
