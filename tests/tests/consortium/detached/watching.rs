//! A stream at the head gets its blocks from the node's memory, and says what a later one reads from the ledger.

use quorate_tests::prelude::*;

use super::super::firms::{Consortium, PATIENT};

const LAST: &str = "the-last-value";

/// The events with an offset before that of the value [`LAST`], without heartbeats.
fn events(text: &str) -> Vec<&str> {
    let all = text.split("\n\n").take_while(|event| !event.contains(LAST));
    all.filter(|event| event.starts_with("id: ") && !event.contains("event: heartbeat")).collect()
}

#[tokio::test]
async fn a_stream_at_the_head_is_that_of_the_ledger_through_an_erasure_and_a_new_key() {
    let mut firms = Consortium::found(1, 2).await;
    firms.admit("p2", "reader").await;
    let query = "type=post,write,block&proof=true&overwritten=true&hashes=true";
    let path = format!("/api/v1/group/{}/stream?{query}", firms.id);
    let mut stream = reqwest::get(firms.net.url("p1") + &path).await.expect("a stream");

    // The stored record leaves out a long value.
    let long = "long".repeat(100);
    firms.at("p1", &format!("kv put plans a {long} {PATIENT}"));
    firms.attach("p1", "person", b"an-erased-contact", "");
    firms.settled("p1", "person").await;
    firms.at("p1", &format!("kv erase files person {PATIENT}"));
    firms.settled("p1", "person").await;
    firms.agree("group remove trade 'Bob Ltd'");
    firms.at("p1", &format!("kv put plans a {long}er {PATIENT}"));
    firms.at("p1", &format!("kv delete plans a {PATIENT}"));
    firms.at("p1", &format!("trx post trade {{}} --wait {PATIENT}"));
    firms.at("p1", &format!("kv put plans z {LAST} {PATIENT}"));

    let mut heard = String::new();
    while !heard.contains(LAST) {
        let part = tokio::time::timeout(LIMIT, stream.chunk()).await.expect("the last write");
        heard += &String::from_utf8_lossy(&part.expect("a part").expect("the stream goes on"));
    }
    let api = firms.net.api("p1");
    let start = heard.lines().find_map(|line| line.strip_prefix("id: ")).expect("a heartbeat");
    let (_, stored) = get(&api, &format!("{path}&from={start}&follow=false")).await;
    assert_eq!(events(&heard), events(&stored));
    assert_eq!(events(&heard).iter().filter(|event| event.contains(&long)).count(), 3);
    assert!(!heard.contains("an-erased-contact"));

    let (_, metrics) = get(&api, "/metrics").await;
    let name = "quorate_stream_blocks_from_memory_total ";
    let count = metrics.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok());
    assert!(count.is_some_and(|count| count > 0), "{metrics}");
    drop(stream);
    firms.net.stop().await;
}
