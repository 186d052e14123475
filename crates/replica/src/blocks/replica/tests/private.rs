//! Private groups: who can read, and what the pools take.

use quorate_crypto::recipient::encrypt_to;
use quorate_ledger::chain::group::Encryption;
use quorate_ledger::encoding::proto::{ActionType, UpdGroupUserItem};

use super::*;
use crate::blocks::query::search::SearchCriteria;
use crate::executor::users::UserError;
use crate::testing::UNREADABLE;

/// A private group of this many nodes. Node 0 is the owner's.
fn group(size: usize, seed: u64) -> Net {
    let mut net = Net::with_encryption(Encryption::Private, size, seed);
    net.run_until("ready", |net| net.nodes.iter().all(|node| node.driver().status().ready));
    net
}

fn item(net: &Net, user: usize, action: ActionType) -> Vec<u8> {
    let item = UpdGroupUserItem {
        group_id: net.nodes[0].config.descriptor.id.to_string(),
        user_pubkey: net.nodes[user].key().to_string(),
        action: action as i32,
        memo: String::new(),
    };
    item.encode_to_vec()
}

/// Asks a node to approve or remove the member of node `user`.
fn change(
    net: &mut Net,
    node: usize,
    user: usize,
    action: ActionType,
) -> Result<TrxId, CommandError> {
    net.submit(node, TrxType::User, item(net, user, action))
}

fn approve(net: &mut Net, user: usize) {
    let announced = net.announce(user, AnnounceType::AsUser);
    ordered(net, &[announced]);
    let approved = change(net, 0, user, ActionType::Add).expect("approved");
    ordered(net, &[approved]);
}

#[test]
fn the_owner_and_approved_users_read_what_is_posted_meanwhile() {
    let mut net = group(4, 41);
    approve(&mut net, 1);
    net.order_post(0, "first");
    approve(&mut net, 2);
    net.order_post(1, "second");
    let removed = change(&mut net, 0, 1, ActionType::Remove).expect("removed");
    ordered(&mut net, &[removed]);
    net.order_post(2, "third");
    net.order_post(3, "of a member who reads nothing else");
    let no = UNREADABLE;
    let last = "of a member who reads nothing else";
    assert_eq!(net.nodes[0].posts(), ["first", "second", "third", last]);
    assert_eq!(net.nodes[1].posts(), ["first", "second", no, no]);
    assert_eq!(net.nodes[2].posts(), [no, "second", "third", last]);
    assert_eq!(net.nodes[3].posts(), [no, no, no, last]);

    let late = net.join();
    net.run_until("caught up", |net| {
        net.nodes[late].committed.len() == net.nodes[0].committed.len()
    });
    assert_eq!(net.nodes[late].posts(), [no; 4]);
    net.restart(2);
    assert_eq!(net.nodes[2].posts(), [no, "second", "third", last], "also after a restart");
    for (_, block) in &net.nodes[0].committed {
        let bytes = block.to_bytes();
        for text in ["first", "second", "third", "of a member"] {
            let found = bytes.windows(text.len()).any(|part| part == text.as_bytes());
            assert!(!found, "{text} is plain in block {}", block.header.id);
        }
    }
}

#[test]
fn a_page_decrypts_no_more_posts_than_it_shows() {
    let mut net = group(2, 42);
    net.order_posts(0, 0..5);
    let (start, senders) = (None, Vec::new());
    let query = SearchCriteria { num: 2, start, reverse: true, include_start: false, senders };
    // Were posts for others left out, this member would search the whole ledger.
    assert_eq!(net.nodes[1].search(query), [UNREADABLE; 2]);
}

#[test]
fn the_pool_takes_changes_of_users_from_the_owner_one_after_the_other() {
    let mut net = group(3, 43);
    let user = net.nodes[1].key();
    let early = change(&mut net, 0, 1, ActionType::Add);
    assert_eq!(early, Err(UserError::NotAnnounced(user).into()));
    let announced = net.announce(1, AnnounceType::AsUser);
    ordered(&mut net, &[announced]);
    assert_eq!(change(&mut net, 1, 1, ActionType::Add), Err(CommandError::NotOwner));
    let add = change(&mut net, 0, 1, ActionType::Add).expect("accepted");
    assert_eq!(change(&mut net, 0, 1, ActionType::Add), Err(UserError::Waits(add).into()));
    ordered(&mut net, &[add]);
    let remove = change(&mut net, 0, 1, ActionType::Remove).expect("accepted");
    assert_eq!(change(&mut net, 0, 1, ActionType::Add), Err(UserError::Waits(remove).into()));
    ordered(&mut net, &[remove]);
    let users = net.nodes[2].ledger().users().expect("readable");
    assert_eq!(users, []);
}

/// Other nodes can send what their own rules would refuse.
#[test]
fn the_pool_of_a_producer_takes_no_forbidden_trxs_from_the_network() {
    let mut net = group(2, 44);
    let (group, stranger) = (net.nodes[1].config.descriptor.id, net.nodes[1].config.member.clone());
    let key = net.nodes[1].config.descriptor.cipher_key.clone();
    let payload = item(&net, 1, ActionType::Add);
    let mut rng = crate::testing::env(9, net.now).rng;
    let gossip = |net: &mut Net, kind: TrxType, data: Vec<u8>, id: u128| {
        let id = TrxId(uuid::Builder::from_random_bytes(id.to_be_bytes()).into_uuid());
        let trx = trx::build(&stranger, group, kind, data, id, 1, 0);
        net.gossip(1, 0, &trx);
        net.nodes[0].driver().status().pool
    };
    let sealed = trx::encrypt_payload(&key, &mut rng, &payload);
    assert_eq!(gossip(&mut net, TrxType::User, sealed, 1), 0, "of a member who is not the owner");
    let post = trx::encrypt_payload(&key, &mut rng, b"{}");
    assert_eq!(gossip(&mut net, TrxType::Post, post, 2), 0, "all who have the seed could read it");
    let post = encrypt_to(&[net.nodes[0].config.encrypt.public()], b"{}").expect("encrypted");
    assert_eq!(gossip(&mut net, TrxType::Post, post, 3), 1, "a good post");
}

/// Others would report a producer that proposes such a post.
#[test]
fn the_pool_of_a_producer_takes_no_posts_that_nobody_can_open() {
    let mut net = Net::with_encryption(Encryption::Public, 2, 45);
    net.run_until("ready", |net| net.nodes.iter().all(|node| node.driver().status().ready));
    let config = &net.nodes[1].config;
    let (group, key) = (config.descriptor.id, config.descriptor.cipher_key.clone());
    let member = config.member.clone();
    let mut rng = crate::testing::env(9, net.now).rng;
    let good = trx::encrypt_payload(&key, &mut rng, b"{}");
    for (number, data, pool) in [(1, b"sealed with another key".to_vec(), 0), (2, good, 1)] {
        let id = TrxId(uuid::Builder::from_random_bytes([number; 16]).into_uuid());
        let trx = trx::build(&member, group, TrxType::Post, data, id, 1, 0);
        net.gossip(1, 0, &trx);
        assert_eq!(net.nodes[0].driver().status().pool, pool);
    }
}
