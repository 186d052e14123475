//! Nodes that lie, and groups whose history changes.

use std::io::Write as _;

use quorate_tests::prelude::*;

use super::servers::{ACCEPT, Reply, proxy};
use super::{Setup, keys};
use crate::services::source::{Copying, succeeds};

/// The `writes` field of a block's event.
fn writes_of(event: &str) -> &str {
    event.split(r#""writes":""#).nth(1).and_then(|rest| rest.split('"').next()).expect("writes")
}

#[tokio::test]
async fn with_an_anchor_no_forged_event_reaches_the_receiver() {
    let setup = Setup::start().await;
    for key in ["a", "b", "c"] {
        setup.write(key).await;
    }
    // Each lie concerns the block of `b`, which is the last but one.
    let liar = |lie: fn(&str, &str) -> String| {
        proxy(&setup.node.api, move |events, client| {
            let has_change =
                |event: &&str| event.contains(r#""writes":""#) || event.contains(r#""map":"m""#);
            let changes = Vec::from_iter(events.iter().copied().filter(has_change));
            for event in events {
                let sent = match changes[..] {
                    [.., b, c] if event == b => lie(b, c),
                    _ => event.to_owned(),
                };
                let _ = client.write_all(sent.as_bytes());
            }
        })
    };
    let inventing = liar(|b, _| {
        let (id, _) = b.split_once("event: ").expect("an event");
        format!("{id}event: write\ndata: {{\"map\":\"m\",\"key\":\"forged\"}}\n\n{b}")
    });
    succeeds(&setup.once(&format!("--api {inventing}")), "copied 4 events");
    assert_eq!(keys(&setup.receiver.take()), "a forged b c");
    setup.start_over();
    let verifying = |api: &str| setup.once(&format!("--api {api} --anchor {}", setup.anchor));
    succeeds(&verifying(&inventing), "copied 3 events");
    assert_eq!(keys(&setup.receiver.take()), "a b c");

    for (api, message) in [
        (liar(|b, c| b.replace(writes_of(b), writes_of(c))), "do not match the block's header"),
        (liar(|_, _| String::new()), "instead of"),
    ] {
        setup.start_over();
        let output = verifying(&api);
        assert!(!output.status.success() && output.errors().contains(message), "{output:?}");
        assert!(setup.receiver.count() <= 1, "{}", keys(&setup.receiver.take()));
        succeeds(&verifying(&setup.node.api), "copied");
        assert_eq!(keys(&setup.receiver.take()), "a b c");
    }

    // Nor can the node skip a block by claiming that it does not have it.
    setup.start_over();
    let output = verifying(&liar(|b, _| {
        let block = b.lines().next().and_then(|line| line.strip_prefix("id: ")).expect("an id");
        format!("event: missing\ndata: {{\"first\":{block},\"last\":{block}}}\n\n")
    }));
    assert!(output.errors().contains("does not have the complete history"), "{output:?}");
    assert!(!output.status.success() && setup.receiver.count() <= 1, "{output:?}");
}

#[tokio::test]
async fn a_lost_event_is_withdrawn_even_if_the_sink_died_before_its_answer() {
    let mut setup = Setup::start().await;
    let flags = format!("--anchor {} --timeout 600", setup.anchor);
    setup.write("old").await;
    setup.node.back_up().await;
    setup.write("lost").await;
    setup.receiver.reply(&[ACCEPT, Reply::Silence, Reply::Silence]);
    let running = Copying::start(&mut setup.sink(&flags));
    setup.receiver.has(2).await;
    drop(running);

    setup.node.restore().await;
    setup.write("new").await;
    let running = Copying::start(&mut setup.sink(&flags));
    setup.receiver.has(3).await;
    running.notes("different history").await;
    drop(running);
    succeeds(&setup.once(&flags), "copied 1 events");
    succeeds(&setup.once(&flags), "copied 0 events");

    let requests = setup.receiver.take();
    assert_eq!(keys(&requests), "old lost quorate.rewind quorate.rewind new");
    let [old, lost, rewind, repeated, new] = &requests[..] else { unreachable!() };
    assert_eq!((rewind.id(), &rewind.body), (repeated.id(), &repeated.body));
    assert_eq!(rewind.json()["data"]["block"], old.json()["data"]["block"]);
    assert_eq!(lost.json()["data"]["offset"], new.json()["data"]["offset"]);
    assert_ne!(lost.id(), new.id());
}
