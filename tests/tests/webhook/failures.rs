//! Crashes of the sink, and receivers and connections that fail.

use std::io::Write as _;

use quorate_tests::prelude::*;

use super::servers::{ACCEPT, Receiver, Reply, proxy};
use super::{Setup, ids, keys};
use crate::services::source::{Copying, fails, succeeds};

#[tokio::test]
async fn a_refused_proxy_password_is_not_retried() {
    let setup = Setup::start().await;
    setup.write("a").await;
    // Only a second request reveals a status other than 407.
    for (status, expected) in [(407, 1), (401, 2)] {
        let (listener, port) = listener();
        let (sender, logins) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let _ = sender.send(request_head(&client));
                let answer = format!("HTTP/1.1 {status} No\r\ncontent-length: 0\r\n\r\n");
                let _ = client.write_all(answer.as_bytes());
            }
        });
        let mut command = setup.sink("--once --timeout 10 --url https://shop.invalid/hook");
        command.env("https_proxy", format!("http://dave:old@127.0.0.1:{port}"));
        command.env_remove("NO_PROXY").env_remove("no_proxy");
        fails(&command.output().expect("it starts"), "refuses the login");
        assert_eq!(logins.try_iter().count(), expected, "{status}");
    }
}

#[tokio::test]
async fn a_killed_sink_repeats_only_the_unanswered_event_also_within_a_transaction() {
    let setup = Setup::start().await;
    setup.write("a b c").await;
    setup.write("d e").await;
    // The sink dies in the middle of the first transaction, and then at the start of the second.
    let receiver = &setup.receiver;
    receiver.reply(&[ACCEPT, Reply::Silence, ACCEPT, ACCEPT, Reply::Silence]);
    for count in [2, 5] {
        let _running = Copying::start(&mut setup.sink("--timeout 600"));
        receiver.has(count).await;
        fails(&setup.once(""), "another process is using the position file");
    }
    succeeds(&setup.once(""), "copied 2 events");
    let requests = receiver.take();
    assert_eq!(keys(&requests), "a b b c d d e");
    let mut distinct = ids(&requests);
    distinct.dedup();
    assert_eq!(distinct.len(), 5);
}

#[tokio::test]
async fn kills_at_arbitrary_moments_lose_and_reorder_nothing() {
    const KILLS: usize = 6;
    let setup = Setup::start().await;
    let all = Vec::from_iter((100..220).map(|number| number.to_string()));
    for transaction in all.chunks(40) {
        setup.write(&transaction.join(" ")).await;
    }
    for kill in 1..=KILLS {
        let flags =
            if kill % 2 == 0 { format!("--anchor {}", setup.anchor) } else { String::new() };
        let _running = Copying::start(&mut setup.sink(&flags));
        let target = (setup.receiver.count() + 7 + kill).min(all.len());
        // The pauses of `wait` would let the sink finish.
        let deadline = std::time::Instant::now() + LIMIT;
        while setup.receiver.count() < target {
            assert!(std::time::Instant::now() < deadline, "the sink does not continue");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    succeeds(&setup.once(""), "copied");
    let mut requests = setup.receiver.take();
    assert!(requests.len() <= all.len() + KILLS, "{}", keys(&requests));
    requests.dedup_by(|a, b| a.id() == b.id());
    assert_eq!(keys(&requests), all.join(" "));
}

#[tokio::test]
async fn a_failing_receiver_gets_the_same_event_again_and_the_sink_reports_its_lag() {
    let setup = Setup::start().await;
    for key in ["a", "b", "c"] {
        setup.write(key).await;
    }
    let (receiver, elsewhere) = (&setup.receiver, Receiver::start());
    let echo = "Cannot POST /hush1?token=hush2 as bob:hush3 (Ym9iOmh1c2gz)\n\u{1b}[2J\u{202e}";
    receiver.reply(&[
        Reply::With("429 Slow Down\r\nretry-after: 1", echo),
        Reply::Redirect(elsewhere.port),
        Reply::Endless("200 OK"),
        Reply::HangUp,
        ACCEPT,
        Reply::Endless("500 Broken"),
    ]);
    let origin = format!("127.0.0.1:{}", receiver.port);
    let output = setup.once(&format!("--url http://bob:hush3@{origin}/hush1?token=hush2"));
    for expected in [
        &format!(
            r#"http://{origin} answered 429 "Cannot POST ***?*** as ***:*** (***)\n\u{{1b}}[2J\u{{202e}}""#
        ),
        "answered 307 (redirects are not followed",
        "cannot reach the receiver",
        &format!(r#"answered 500 "{}"...;"#, "x".repeat(200)),
        "delivery is 3 blocks and",
        "delivery is 1 block and",
        "retrying in 1.0 s",
        "after 3 attempts",
        "copied 3 events",
    ] {
        succeeds(&output, expected);
    }
    assert!(!output.errors().contains("hush"), "{output:?}");
    let requests = receiver.take();
    assert_eq!((keys(&requests).as_str(), elsewhere.count()), ("a a a b b c c", 0));
    let [first, second] = [&requests[0], &requests[1]];
    assert_eq!((first.id(), &first.body), (second.id(), &second.body));
    assert!(first.header("webhook-timestamp") < second.header("webhook-timestamp"));
    assert_eq!(first.header("authorization"), "Basic Ym9iOmh1c2gz");

    // None of these moves the position.
    setup.write("d").await;
    receiver.reply(&[Reply::With("410 Gone", "")]);
    fails(&setup.sink("").output().expect("it ends"), "wants no more events");
    receiver.reply(&[Reply::With("503 Busy\r\nretry-after: 600", "")]);
    fails(&setup.once(""), "answered 503; delivery is 1 block");
    receiver.reply(&[Reply::Silence]);
    fails(&setup.once("--timeout 1"), "did not answer within 1 s");
    succeeds(&setup.once(""), "copied 1 events");
    assert_eq!(keys(&receiver.take()), "d d d d");
}

#[tokio::test]
async fn echoed_path_segments_and_query_values_are_not_logged() {
    let setup = Setup::start().await;
    setup.write("a").await;
    let echo = "no hook hush1 or hush/2 for hush3, hush+4%21 or hush 4!";
    setup.receiver.reply(&[Reply::With("410 Gone", echo)]);
    let port = setup.receiver.port;
    let url = format!("--url http://127.0.0.1:{port}/hush1/hush%2F2?token=hush3&key=hush+4%21");
    fails(&setup.once(&url), r#""no hook *** or *** for ***, *** or ***""#);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_lag_of_a_slow_receiver_is_reported_once_a_minute() {
    let setup = Setup::start().await;
    for key in ["a", "b", "c"] {
        setup.write(key).await;
    }
    setup.receiver.reply(&[Reply::Late(Duration::from_secs(61))]);
    let output = setup.once("--timeout 600");
    succeeds(&output, "delivery is 2 blocks and");
    assert_eq!(output.errors().matches("delivery is").count(), 1, "{output:?}");
    assert_eq!(keys(&setup.receiver.take()), "a b c");
}

/// A node closes a stream whose reader is blocked, for example by a slow receiver.
#[tokio::test]
async fn once_continues_when_the_node_closes_a_stream_that_has_made_progress() {
    let setup = Setup::start().await;
    for key in ["a", "b", "c"] {
        setup.write(key).await;
    }
    let receiver = setup.receiver.clone();
    let api = proxy(&setup.node.api, move |events, client| {
        for event in events {
            let _ = client.write_all(event.as_bytes());
            if event.contains(r#""key":"a""#) {
                let deadline = std::time::Instant::now() + LIMIT;
                while receiver.count() == 0 && std::time::Instant::now() < deadline {
                    std::thread::sleep(Duration::from_millis(5));
                }
                return;
            }
        }
    });
    succeeds(&setup.once(&format!("--api {api}")), "copied 3 events");
    assert_eq!(keys(&setup.receiver.take()), "a b c");
}
