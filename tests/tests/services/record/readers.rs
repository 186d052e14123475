//! How others read the changes: `quorate source events`, and the copy into NATS.

use quorate_tests::prelude::*;

use super::super::{free_port, start};
use super::{Record, Release};

/// A record whose second block has its writes in another order than the database has made them.
async fn recorded() -> Record {
    let sql =
        "create table notes (id int primary key, note text); insert into notes values (5, 'old')";
    let record = Record::start(Release::Debian, sql).await;
    record.once("--table notes");
    record.server.execute(
        "insert into notes values (9, 'a'), (1, e'\\x1b[2J'); update notes set note = 'b' where id = 9",
    );
    record.once("--table notes");
    record.command("source remove", "").output().expect("it starts").succeeded();
    assert_eq!(record.outline(), "r5 c9 c1 u9 removed");
    record
}

#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn the_command_prints_the_events_in_the_order_of_the_database_from_every_offset() {
    let record = recorded().await;
    let (api, all) = (record.net.api("p1"), record.events());
    let line = |from: &str| format!("source events record --once --from {from}");
    let mut from = "genesis".to_owned();
    for skipped in 0..all.len() {
        let text =
            shown(&api, &format!("{} --output json --anchor {}", line(&from), record.anchor));
        let mut events: Vec<Value> =
            text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
        from = events[0]["offset"].as_str().expect("an offset").to_owned();
        events
            .iter_mut()
            .for_each(|one| drop(one.as_object_mut().expect("an object").remove("offset")));
        assert_eq!(events, all[skipped..]);
    }
    assert_eq!(shown(&api, &line(&from)), "");
    let text = shown(&api, &line("genesis"));
    assert!(text.contains(r#"update public.notes {"id":9,"note":"b"}"#), "{text}");
    assert!(text.contains("gap") && !text.contains('\x1b'), "{text}");
    let refused = record.net.try_run(&words(&format!("{} --name other", line("genesis"))));
    assert!(refused.printed().contains("no source other"), "{refused:?}");

    // The same event again, as any writer of the map can send it.
    record.net.run(&[
        "kv",
        "put",
        "pg:public.notes",
        "9",
        &all[1].to_string(),
        "--group",
        "record",
    ]);
    let refused = quorate(&words(&format!("{} --api {}", line("genesis"), api.url())));
    assert!(refused.errors().contains("event 2 after event 5"), "{refused:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL and nats-server: make test-services"]
async fn the_copy_into_nats_carries_every_event() {
    let (record, port) = (recorded().await, free_port());
    let dir = tempfile::tempdir().expect("a folder");
    let mut server = Command::new("nats-server");
    let _server =
        start(server.args(["-js", "-a", "127.0.0.1", "-p", &port, "-sd"]).arg(dir.path()));
    let url = format!("nats://127.0.0.1:{port}");
    let line = format!("sink nats record --url {url} --map pg:public.notes --once --stream notes");
    shown(&record.net.api("p1"), &line);
    let context = async_nats::jetstream::new(async_nats::connect(&url).await.expect("it serves"));
    let stream = context.get_stream("notes").await.expect("the copy has made it");
    let mut events = Vec::new();
    for sequence in 1..=stream.cached_info().state.last_sequence {
        let message = stream.get_raw_message(sequence).await.expect("it is there");
        let payload: Value = serde_json::from_slice(&message.payload).expect("an object");
        let value = payload["data"]["value"].as_str().expect("a write");
        events.push(serde_json::from_str::<Value>(value).expect("an event"));
    }
    events.sort_by_key(|one| one["source"]["seq"].as_u64());
    assert_eq!(events, record.events()[..4]);
}
