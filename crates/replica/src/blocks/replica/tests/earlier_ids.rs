//! Nodes that have begun with a state judge duplicates as all others do.

use quorate_consensus::core::Journal as _;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::Day;
use quorate_ledger::encoding::proto::Trx;

use super::late::{follows, group, with_states};
use super::*;
use crate::blocks::wire::{IdPage, IdRange};
use crate::limits::ID_DAYS;

/// Moves the time beyond the last day of all dated ids.
fn let_ids_expire(net: &mut Net) {
    net.now = net.now.after((u64::from(ID_DAYS) + 1) * 86_400_000);
}

/// A post of a light client, without an expiry.
fn timeless(net: &Net, id: TrxId) -> Trx {
    net.foreign_post(id, 1, 0)
}

fn knows(net: &Net, index: usize, id: &TrxId) -> bool {
    net.nodes[index].journal.find_trx(id.0.as_bytes()).expect("readable").is_some()
}

fn all_ids(net: &Net) -> Vec<TrxId> {
    net.nodes[0].committed.iter().flat_map(|(_, block)| &block.trxs).filter_map(Trx::id).collect()
}

/// Makes a node the only producer, and checks that it orders new trxs and no id a second time.
pub(super) fn make_only_producer(net: &mut Net, index: usize) {
    let announced = net.announce(index, AnnounceType::AsProducer);
    ordered(net, &[announced]);
    let changed = net.change(vec![index], 1);
    ordered(net, &[changed]);
    net.restart(index);
    let mut ids = all_ids(net);
    for id in &ids {
        let trx = timeless(net, *id);
        net.gossip(0, index, &trx);
        net.ask(index, Command::SubmitSigned(Box::new(trx))).expect_err("the id is used up");
    }
    let posts = net.order_posts(0, 50..51);
    ids.extend(posts);
    assert_eq!(all_ids(net), ids);
}

#[test]
fn a_group_in_which_all_nodes_prune_grows_and_the_newcomer_needs_no_expired_ids() {
    let mut net = Net::with_committee(2, 2, 71);
    let (dated, undated) = (net.post(1, "{}"), TrxId::from_random([3; 16]));
    net.command(0, Command::SubmitSigned(Box::new(timeless(&net, undated))));
    ordered(&mut net, &[dated, undated]);
    let_ids_expire(&mut net);
    let mut net = with_states(net);
    for index in 0..2 {
        net.ask(index, Command::Prune { up_to: BlockId(u64::MAX) }).expect("it prunes");
    }
    let late = net.join_late();
    follows(&mut net, late);
    make_only_producer(&mut net, late);
    let unknown: Vec<_> = all_ids(&net).into_iter().filter(|id| !knows(&net, late, id)).collect();
    assert_eq!(unknown, [dated]);
}

#[test]
#[ignore = "slow"]
fn one_of_four_producers_cannot_hide_ids() {
    let mut net = group(72);
    (0..3).for_each(|index| net.kill(index));
    let late = net.join_late();
    let head = net.nodes[3].driver().status().head;
    net.run_until("it follows", |net| net.nodes[late].driver().status().head == head);
    net.restart(late);
    let status = net.nodes[late].driver().status();
    assert!(status.lacks_ids > 0 && status.lacks_ids == status.first.0 - 1);
    let secret = net.nodes[0].journal.secret("view-1").expect("it is a producer");
    let key = ViewKey::from_seed(secret.first_chunk().expect("a seed"));
    let range = IdRange {
        first: BlockId(1),
        last: BlockId(status.lacks_ids),
        today: Day::of(status.last_update),
    };
    let ids = vec![Vec::new(); status.lacks_ids as usize];
    let page = IdPage {
        view: status.view,
        sender: NodeIndex(0),
        range,
        digest: IdPage::digest_of(&ids),
        ids,
    };
    let packet = wire::encode_ids(&net.nodes[0].config.descriptor.id, &page, &key);
    for _ in 0..5 {
        net.deliver(0, late, packet.bytes());
        net.run_for(3_000);
    }
    assert_eq!(net.nodes[late].driver().status().lacks_ids, status.lacks_ids);
    net.start(2);
    net.run_until("it has the ids", |net| net.nodes[late].driver().status().lacks_ids == 0);
    assert!(all_ids(&net).iter().all(|id| knows(&net, late, id)));
}

#[test]
fn a_post_that_was_accepted_offline_outlasts_dated_ids() {
    let mut net = Net::with_committee(3, 2, 73);
    net.kill(0);
    net.kill(1);
    let dated = net.post(2, "{}");
    net.run_for(61_000);
    let offline = net.post(2, "{}");
    net.run_for(1_000);
    let_ids_expire(&mut net);
    net.start(0);
    net.start(1);
    ordered(&mut net, &[offline]);
    net.run_for(10_000);
    assert!(!net.nodes[0].has(&dated));
    assert!(net.nodes[2].ledger().dropped(Some(dated)).expect("readable")[0].expired);
    assert!(net.nodes.iter().all(|node| node.driver().status().pool == 0));
}

#[test]
fn older_formats_ignore_the_date_in_an_id() {
    let mut net = Net::with_format(Format::FIRST, 1, 74);
    let id = TrxId::dated([3; 16], Day(0));
    net.command(0, Command::SubmitSigned(Box::new(timeless(&net, id))));
    ordered(&mut net, &[id]);
}
