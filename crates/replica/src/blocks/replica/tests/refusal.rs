//! Members whom the permissions deny REQ_BLOCK get no blocks and no states from others.

use quorate_ledger::encoding::proto::{
    ActionType, ChainConfigItem, ChainConfigType, ChainSendTrxRuleListItem, SetTrxAuthModeItem,
    TrxAuthMode,
};

use super::*;
use crate::blocks::wire::Inbound;
use crate::executor::sign_chain_config;
use crate::testing::peer;

/// Long enough for several questions to each peer.
const LONG: u64 = 60_000;

/// The owner changes a permission.
pub(super) fn set(net: &mut Net, kind: ChainConfigType, data: Vec<u8>) -> TrxId {
    let mut item = ChainConfigItem {
        group_id: net.nodes[0].config.descriptor.id.to_string(),
        r#type: kind as i32,
        data,
        ..ChainConfigItem::default()
    };
    sign_chain_config(&net.nodes[0].config.member, &mut item);
    let trx_id = net.submit(0, TrxType::ChainConfig, item.encode_to_vec()).expect("accepted");
    net.run_until("in force", |net| net.nodes[0].has(&trx_id));
    trx_id
}

/// The owner changes the entry of the member that node `index` has or will have.
fn list(net: &mut Net, kind: ChainConfigType, action: ActionType, index: usize) {
    let rule = ChainSendTrxRuleListItem {
        action: action as i32,
        pubkey: crate::testing::member(index as u64).public().to_string(),
        r#type: vec![TrxType::ReqBlock as i32],
    };
    set(net, kind, rule.encode_to_vec());
}

fn lacks_blocks(net: &Net, index: usize) -> bool {
    let status = net.nodes[index].driver().status();
    assert!(
        !status.refused || status.head == BlockId(0),
        "what came by gossip has nothing before it"
    );
    status.refused
}

#[test]
fn a_member_on_the_deny_list_gets_no_blocks_until_it_is_removed() {
    let mut net = Net::new(2, 71);
    let posts = net.order_posts(0, 0..3);
    list(&mut net, ChainConfigType::UpdDnyList, ActionType::Add, 2);
    let denied = net.join();
    net.run_for(LONG);
    assert!(lacks_blocks(&net, denied));
    let other = net.join();
    net.run_until("others join", |net| net.nodes[other].has(&posts[2]));
    assert!(!lacks_blocks(&net, other) && lacks_blocks(&net, denied));
    list(&mut net, ChainConfigType::UpdDnyList, ActionType::Remove, 2);
    ordered(&mut net, &posts);
    assert!(!lacks_blocks(&net, denied));
}

#[test]
fn with_an_allow_list_only_its_members_get_blocks() {
    let mut net = Net::new(1, 72);
    let posts = post_all(&mut net, 0, 0..3);
    let mode = SetTrxAuthModeItem {
        r#type: TrxType::ReqBlock as i32,
        mode: TrxAuthMode::FollowAlwList as i32,
    };
    set(&mut net, ChainConfigType::SetTrxAuthMode, mode.encode_to_vec());
    list(&mut net, ChainConfigType::UpdAlwList, ActionType::Add, 1);
    let (listed, stranger) = (net.join(), net.join());
    net.run_until("the listed one has joined", |net| net.nodes[listed].has(&posts[2]));
    net.run_for(LONG);
    assert!(!lacks_blocks(&net, listed) && lacks_blocks(&net, stranger));
}

#[test]
#[ignore = "slow"]
fn a_member_on_the_deny_list_gets_no_state() {
    let mut net = late::group(73);
    list(&mut net, ChainConfigType::UpdDnyList, ActionType::Add, 4);
    let denied = net.join_late();
    net.run_for(LONG);
    assert!(lacks_blocks(&net, denied));
    list(&mut net, ChainConfigType::UpdDnyList, ActionType::Remove, 4);
    late::follows(&mut net, denied);
    assert!(!lacks_blocks(&net, denied));
}

/// The group may need it for a quorum.
#[test]
fn a_producer_on_the_deny_list_catches_up() {
    let mut net = Net::with_committee(4, 4, 74);
    list(&mut net, ChainConfigType::UpdDnyList, ActionType::Add, 3);
    net.kill(3);
    let posts = post_all(&mut net, 0, 0..5);
    net.run_until("ordered", |net| posts.iter().all(|id| net.nodes[0].has(id)));
    net.start(3);
    ordered(&mut net, &posts);
}

#[test]
fn an_unknown_member_gets_blocks_while_nobody_is_excluded() {
    let mut net = Net::new(2, 75);
    net.order_posts(0, 0..1);
    let refused = |net: &mut Net| {
        let question = Inbound::FetchBlocks { from: BlockId(1), max: 1, by: None };
        net.input(0, Input::Inbound(peer(1), question));
        let refusal = wire::encode_blocks(&net.nodes[0].config.descriptor.id, &[]);
        net.overhear(1, 100).iter().any(|(_, packet)| packet == refusal.bytes())
    };
    assert!(!refused(&mut net));
    // The unknown member could be this one.
    list(&mut net, ChainConfigType::UpdDnyList, ActionType::Add, 9);
    assert!(refused(&mut net));
}
