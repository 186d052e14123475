use std::sync::Arc;

use super::*;
use crate::blocks::api::Command;
use crate::testing::{Net, env};

#[test]
fn posts_made_outside_the_group_keep_their_order_among_those_made_inside() {
    let mut net = Net::new(1, 5);
    net.run_until("ready", |net| net.nodes[0].driver().status().ready);
    let author = Arc::clone(net.nodes[0].driver().replica().author());
    let mut rng = env(7, net.now).rng;
    let mut last = None;
    for n in 0..6 {
        let text = n.to_string();
        if n % 2 == 0 {
            last = Some(net.post(0, &text));
        } else {
            // The clock of another thread may be behind.
            let draft = author.draft(&mut rng, 0, TrxType::Post, text.as_bytes(), &[]);
            let trx = author.sign(draft.expect("a short post"));
            last = Some(trx.id);
            net.command(0, Command::SubmitChecked(trx, None));
        }
    }
    let last = last.expect("a post");
    net.run_until("ordered", |net| net.everywhere(&last));
    assert_eq!(net.nodes[0].posts(), ["0", "1", "2", "3", "4", "5"]);
}

#[test]
fn no_trx_is_older_than_the_last_block() {
    let net = Net::new(1, 6);
    let author = net.nodes[0].driver().replica().author();
    let block = i64::MAX / 2;
    author.note_block(block);
    let stamps = [block - 9, block - 9, block + 9].map(|now| author.stamp(now));
    assert_eq!(stamps, [block, block + 1, block + 9]);
}
