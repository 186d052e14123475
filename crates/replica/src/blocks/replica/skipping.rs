//! Continues after a downloaded state. The member may have a seat, votes and waiting trxs, so each part does what it
//! would have done over the blocks that the state replaces.

use std::sync::Arc;

use quorate_consensus::core::{Core, Env, Record};
use quorate_ledger::encoding::ids::ViewNumber;

use super::Replica;
use crate::blocks::parts::Out;
use crate::blocks::parts::ledger::Downloaded;
use crate::blocks::parts::mempool::Scope;
use crate::blocks::parts::ordering::view_keys::view_secret;

impl<C: Core> Replica<C> {
    /// BST-11.
    pub(super) fn skip_to(&mut self, env: &mut Env, downloaded: Downloaded, out: &mut Out) {
        let left = self.local.view().expect("a state follows the genesis documents").number;
        let (block, certificate) = (Arc::clone(&downloaded.block), downloaded.certificate.clone());
        // TKO-4: a takeover may have replaced the block for which this member has voted.
        if block.header.commitments().is_some_and(|said| said.last_takeover > self.local.head_id())
            || certificate.takeover().is_some()
        {
            self.retract_vote(out);
        }
        self.local.ledger.take_over(downloaded, out);
        let chain = self.local.chain().expect("it has taken the state");
        let (head, view) = (chain.head, chain.view().number);
        self.joining.compare_seed(&self.local);
        self.fetching.follow(&self.local);

        self.pool.remove_ordered(env.now, &block, out);
        self.pool.clear_gossiped();
        self.follow_keys(env, out);
        self.pool.judge_later(env.now, head.id, Scope::All);

        // The keys of the new view may come from a change whose result this node has not seen.
        if let Some(step) = self.changing.skip(&self.local, env) {
            self.changed(env, step, out);
        }
        self.ordering.take_pending();
        if view > left {
            // A restored node can have the keys of any view in between.
            for ended in left.0 + 1..view.0 {
                out.record(Record::Secret { name: view_secret(ViewNumber(ended)), bytes: None });
            }
            self.end_view(env, left, &block, out);
        } else {
            self.local.ledger.announce_views(out);
        }
        if block.header.view == view {
            self.ordering.follow_head(env.now, &head, out);
            self.ordering.recognise(env, &head, &block.header, &certificate, out);
        }
    }
}
