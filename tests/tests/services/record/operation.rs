//! What an operator does: rights and certificates, the source inside a node, metrics, and its removal.

use quorate_tests::prelude::*;

use super::super::source::{becomes, fails};
use super::super::{certify, free_port};
use super::{NOTES, Record, Release, Server};
use crate::operations::Terminal;

#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn the_printed_statements_prepare_a_server_that_demands_tls_and_a_password() {
    let server = Server::start_of(Release::Newest, "wal_level = replica").await;
    let file = |name: &str| server.dir.path().join(name).display().to_string();
    server.execute(
        "create role \"Led ger\" login password 'secret'; create schema shop; \
         create table shop.notes (id int primary key); alter table shop.notes enable row level security; \
         create table shop.log (id int); insert into shop.notes values (1); insert into shop.log values (2)",
    );
    certify(server.dir.path());
    server.give(file("server.key").as_ref());
    let rules = "hostssl all \"Led ger\" 127.0.0.1/32 scram-sha-256\nhost all postgres 127.0.0.1/32 trust\n";
    std::fs::write(file("data/pg_hba.conf"), rules).expect("written");
    server.set("ssl_key_file", &file("server.key")).await;
    server.set("ssl_cert_file", &file("server.pem")).await;
    server.set("ssl", "on").await;
    let [ca, other] = ["ca.pem", "other.pem"].map(file);
    let mut record = Record::of(server, "--consensus bft").await;
    let url = format!("postgres://Led%20ger:secret@127.0.0.1:{}/postgres", record.server.port);
    let flags = format!("--table shop.notes --table shop.log --ca {ca}");

    record.url = url.replace("secret", "wrong");
    fails(&record.try_once(&flags), "password");
    record.url = url + "?sslmode=verify-full";
    fails(&record.try_once(&flags.replace(&ca, &other)), "certificate");
    let refused = record.try_once(&flags);
    fails(&refused, "restart the server");
    assert!(!refused.errors().contains("secret"), "{refused:?}");
    for statement in
        refused.errors().lines().filter(|line| line.starts_with("  ") && line.contains(';'))
    {
        // The new `wal_level` counts only after the restart.
        let said = record.server.ask(statement);
        assert!(
            said.is_empty() || said.replace('"', "").starts_with("WARNING:  wal_level"),
            "{said}"
        );
    }
    record.server.restart().await;
    record.once(&flags);
    // A published table without a key must still take the application's updates.
    record.server.execute("update shop.log set id = 3");
    let _source = record.keep_recording(&flags);
    record.comes_to("r2 r1 u3").await;
    record.audit(&format!("--ca {ca}")).succeeded();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn a_mistake_leaves_nothing_in_the_database_and_the_error_says_what_helps() {
    let record = Record::start(Release::Debian, NOTES).await;
    record.server.execute(
        "create table \"Orders\" (id int); create view seen as select 1; \
         create unlogged table quick (id int primary key); create publication odd for table notes where (id > 1)",
    );
    for (flags, advice) in [
        ("", "--table"),
        ("--table Orders", "double quotes"),
        ("--table notes,seen", "--table"),
        ("--table seen", "Views"),
        ("--table quick", "logged"),
        ("--publication none", "no publication"),
        ("--publication odd", "leaves out rows"),
        ("--table notes --name My-DB", "lowercase letters"),
    ] {
        fails(&record.try_once(flags), advice);
    }
    record.net.run(&words("group create --name fast --consensus cft"));
    let line = format!("source postgres fast {} --table notes --once", record.url);
    assert!(record.net.try_run(&words(&line)).printed().contains("poa or bft"));
    let left =
        "select slot_name from pg_replication_slots union all select pubname from pg_publication";
    assert_eq!(record.server.ask(left), "odd");
    // Without the group, the URL stands in its place.
    let url = record.url.replace("postgres@", "postgres:secret@");
    let mut command = program(&["source", "postgres", &url, "--api", &record.net.url("p1")]);
    let refused = command.env("QUORATE_POSTGRES_URL", &url).output().expect("it starts");
    fails(&refused, "a URL was given instead");
    assert!(!refused.errors().contains("secret"), "{refused:?}");
    let nowhere = record.net.file("nowhere");
    let line = format!("source postgres record host={nowhere} --table notes --once --timeout 1");
    assert!(
        record.net.try_run(&words(&line)).printed().contains(&format!("at the socket {nowhere}/"))
    );

    record.once("--table notes");
    let other = Server::start().await;
    other.execute(NOTES);
    let line = format!("source postgres record {} --table notes --once", other.url());
    assert!(record.net.try_run(&words(&line)).printed().contains("different database"));
    assert_eq!(other.ask(left), "");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn a_terminal_shows_the_progress_of_a_snapshot() {
    let record = Record::start(Release::Debian, NOTES).await;
    record.server.execute("insert into notes select generate_series(2, 3000); analyze notes");
    let (mut terminal, end) = Terminal::open();
    let mut command = record.command("source postgres", "--table notes --once");
    command.env("TERM", "xterm").stderr(end()).stdout(Stdio::null());
    let _source = Process(command.spawn().expect("it starts"));
    // With no other end open, the terminal fails as soon as the source has ended.
    drop(command);
    terminal.asked("/3000");
}

/// The value of a source's metric, or -1.
async fn metric(api: &Api, name: &str) -> f64 {
    let Ok(answer) = reqwest::get(format!("{}/metrics", api.url())).await else { return -1.0 };
    let (text, name) = (answer.text().await.expect("a text"), format!("quorate_source_{name}{{"));
    let line = text.lines().find(|line| line.starts_with(&name));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(-1.0)
}

#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn the_slot_waits_for_the_ledger_follows_an_idle_table_and_is_removed() {
    let mut record = Record::start(Release::Debian, NOTES).await;
    let address = format!("127.0.0.1:{}", free_port());
    let source = record.keep_recording(&format!("--table notes --metrics {address}"));
    let metrics = Api::new(&address, None);
    let shows = async |name: &str, fits: fn(&f64) -> bool| {
        wait_for(name, async || metric(&metrics, name).await, fits).await;
    };
    record.comes_to("r1").await;
    shows("up", |up| *up == 1.0).await;

    record.net.kill("p1");
    record.server.execute("insert into notes values (2)");
    record.server.execute("create table others as select generate_series(1, 50000)");
    let written = record.server.ask("select pg_current_wal_lsn()");
    let has_passed = format!("select confirmed_flush_lsn >= '{written}' from pg_replication_slots");
    shows("retained_wal_bytes", |bytes| *bytes > 2e6).await;
    shows("lag_seconds", |lag| *lag > 0.0).await;
    shows("up", |up| *up == 0.0).await;
    assert_eq!(record.server.ask(&has_passed), "f");
    record.net.restart("p1").await;
    // Only a table that is not recorded has had changes since the last event.
    becomes("t", async || record.server.ask(&has_passed)).await;
    shows("lag_seconds", |lag| *lag == 0.0).await;

    let remove = || record.command("source remove", "").output().expect("it starts");
    fails(&remove(), "stop it first");
    drop(source);
    becomes("f", async || record.server.ask("select active from pg_replication_slots")).await;
    remove().succeeded();
    let left =
        "select slot_name from pg_replication_slots union all select pubname from pg_publication";
    assert_eq!([record.server.ask(left), record.outline()], ["", "r1 c2 removed"]);
}

/// The alert needs the time, because the first sample of the counter already has this gap.
#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn a_source_that_starts_with_a_gap_shows_its_time() {
    let record = Record::start(Release::Debian, NOTES).await;
    record.once("--table notes");
    becomes("f", async || record.server.ask("select active from pg_replication_slots")).await;
    record.server.ask("select pg_drop_replication_slot(slot_name) from pg_replication_slots");
    let address = format!("127.0.0.1:{}", free_port());
    let _source = record.keep_recording(&format!("--table notes --metrics {address}"));
    let metrics = Api::new(&address, None);
    let time = async || metric(&metrics, "last_gap_timestamp_seconds").await;
    wait_for("the gap's time in seconds", time, |time| (1e9..1e10).contains(time)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn a_node_runs_the_source_of_its_settings() {
    let server = Server::start().await;
    server.execute(NOTES);
    let url = server.url();
    let settings = [("source.group", "record"), ("source.url", &url), ("source.tables", "notes")];
    let net = peers_with(1, &settings).await;
    let mut record = Record::at(server, net, "--consensus bft");
    record.comes_to("r1").await;
    record.net.kill("p1");
    record.server.execute("insert into notes values (2)");
    record.net.restart("p1").await;
    record.comes_to("r1 c2").await;
    wait_for("the metric", async || metric(&record.net.api("p1"), "up").await, |up| *up == 1.0)
        .await;
    record.audit("").succeeded();
    record.net.stop().await;
}
