//! A leader that chooses its draw (ORD-1).
//!
//! It proposes all that a correct leader would, and adds expensive writes of its own that it has not gossiped. Then it
//! tries entropies until its account comes first, so that the block postpones the writes of all others (VAL-4), or has
//! no room for them (ORD-3).

use std::cell::RefCell;

use prost::Message as _;
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::certificate::BlockVote;
use quorate_ledger::encoding::ids::{Address, BlockId};
use quorate_ledger::encoding::proto::Trx;
use quorate_replica::executor::proposal::{Entropy, Proposal};
use quorate_replica::limits::COMPACT_BYTES;

/// So many writes that exhaust their own budgets leave nothing of a block's.
const WRITES_PER_BLOCK: usize = 5;
/// The writes that the leader keeps ready, enough for the blocks between two calls of [`restock`].
const STOCK: usize = 4 * WRITES_PER_BLOCK;

/// Who chooses draws, and against whom.
#[derive(Clone, Debug)]
pub struct DrawPlot {
    /// The leader. Its account is the address of this key.
    pub leader: MemberPublicKey,
    /// The other accounts.
    pub victims: Vec<Address>,
    /// If set, the leader leaves each block alone whose id is a multiple of this.
    pub spares_every: Option<u64>,
}

struct Plotting {
    plot: DrawPlot,
    stock: Vec<Vec<u8>>,
    /// The latest block for which a producer has voted. It is the parent of a proposal that is not early.
    parent: (BlockId, Digest),
}

thread_local! {
    /// Like a traitor's role, its core looks this up by its member key.
    static PLOTTING: RefCell<Option<Plotting>> = const { RefCell::new(None) };
}

/// Lets a leader choose its draws from the next block on.
pub fn begin(plot: DrawPlot) {
    let parent = (BlockId(0), Digest::default());
    PLOTTING.set(Some(Plotting { plot, stock: Vec::new(), parent }));
}

/// Ends the plot of this thread's simulation.
pub fn forget() {
    PLOTTING.set(None);
}

/// Replaces the expensive writes that the leader has used.
pub fn restock(mut make: impl FnMut() -> Trx) {
    PLOTTING.with_borrow_mut(|plotting| {
        if let Some(Plotting { stock, .. }) = plotting {
            stock.resize_with(STOCK, || make().encode_to_vec());
        }
    });
}

/// Takes a vote that is about to reach a producer.
pub fn overhear(vote: &BlockVote) {
    PLOTTING.with_borrow_mut(|plotting| {
        if let Some(Plotting { parent, .. }) = plotting {
            *parent = (*parent).max((vote.id, vote.hash));
        }
    });
}

/// Rewrites a member's proposal, if that member is the plotting leader.
pub(super) fn rig(member: &MemberPublicKey, encoded: &mut Vec<u8>) {
    PLOTTING.with_borrow_mut(|plotting| {
        let Some(Plotting { plot, stock, parent: (id, hash) }) = plotting else { return };
        let is_spared = plot.spares_every.is_some_and(|every| id.next().0.is_multiple_of(every));
        if plot.leader != *member || is_spared {
            return;
        }
        // The replica would send a larger proposal in compact form, which lists only its own choice of trxs.
        let fitting = stock.first().map_or(0, |write| COMPACT_BYTES / 2 / write.len());
        let count = WRITES_PER_BLOCK.min(fitting).min(stock.len());
        let secret: Vec<Vec<u8>> = stock.drain(..count).collect();
        let mut proposal = Proposal::decode(encoded).expect("its own replica has made it");
        proposal.trxs.extend(secret.iter().map(Vec::as_slice));
        *encoded = proposal.encode_with(Some(&winning_entropy(plot, hash)));
    });
}

/// An entropy that puts the leader's account first in the block after `parent` (ORD-1, ORD-2).
fn winning_entropy(plot: &DrawPlot, parent: &Digest) -> Entropy {
    let wins = |entropy: &Entropy| {
        let draw = Hasher::new("quorate.draw.v5").field(&parent.0).field(entropy).finish();
        let rank = |account: &Address| {
            Hasher::new("quorate.rank.v5").field(&draw.0).field(account).finish()
        };
        let own = rank(&plot.leader.address());
        plot.victims.iter().all(|victim| own < rank(victim))
    };
    let mut entropies = (0..=u8::MAX).map(|byte| [byte; 32]);
    entropies.find(wins).expect("about one entropy in as many as there are accounts wins")
}
