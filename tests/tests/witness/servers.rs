//! Servers that cosign checkpoints: real nodes, and a server that the test sets up.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::sync::{Arc, Mutex};

use quorate_cli::output::text;
use quorate_client::group::{self, Options, WitnessPolicy};
use quorate_crypto::ed25519::SecretKey;
use quorate_ledger::proofs::tlog::{KeyKind, NoteSigner, Submission};
use quorate_tests::prelude::*;

use super::{judged, metric_shows, post, recorded};

async fn group_of(cluster: &Net) -> Group {
    Group::create_of("bft", cluster.node("p1"), "books").await.expect("a group")
}

fn key_of(api: &Api, group: &str) -> String {
    shown(api, format!("witness key {group}").trim()).trim().to_owned()
}

fn add(api: &Api, group: &str, key: &str, url: &str, every: &str) {
    shown(
        api,
        &format!("witness add {group} --key {key} --url {url}/api/v1/witnesses --every {every}"),
    );
}

async fn fails(api: &Api, group: &str, reason: &str, words: &str) -> Value {
    let fits = |status: &Value| {
        let failure = &status["witnesses"][0]["failure"];
        failure["reason"] == reason && text(failure, "message").contains(words)
    };
    status_when(api, group, words, fits).await
}

/// Starts a server whose whole answer depends on a request's path and body. Returns its URL.
fn serve(answer: impl Fn(&str, &str) -> String + Send + 'static) -> String {
    let (server, port) = listener();
    std::thread::spawn(move || {
        for stream in server.incoming().flatten() {
            let (mut reader, mut head) = (BufReader::new(&stream), String::new());
            while reader.read_line(&mut head).is_ok_and(|length| length > 2) {}
            let length =
                head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let mut body = String::new();
            let _ = reader.take(length.unwrap_or(0)).read_to_string(&mut body);
            if let Some(path) = head.split(' ').nth(1) {
                let _ = (&stream).write_all(answer(path, &body).as_bytes());
            }
        }
    });
    format!("http://127.0.0.1:{port}")
}

#[tokio::test]
#[ignore = "slow"]
async fn the_only_producer_cannot_prove_a_second_history_to_a_verifier_that_demands_cosignatures() {
    let mut cluster = peers(2).await;
    let group = group_of(&cluster).await;
    let (api, other, id) = (cluster.api("p1"), cluster.api("p2"), &group.id);
    let (log, own, outside) = (key_of(&api, id), key_of(&api, ""), key_of(&other, ""));
    shown(&api, &format!("kv put orders 1001 open --group {id}"));
    let anchor = shown(&api, &format!("group anchor {id}")).trim().to_owned();
    let file = cluster.file("proof.json");
    let save = async |query: &str| {
        let (status, proof) =
            get(&api, &format!("/api/v1/group/{id}/proof?map=orders&key=1001{query}")).await;
        std::fs::write(&file, proof).expect("written");
        status
    };
    let verify =
        |flags: &str| judged(format!("verify value {file} --anchor {anchor} {flags}").trim());
    let (one, both) =
        (format!("--witness {outside}"), format!("--witness {outside} --witness {own}"));
    assert_eq!(save("&checkpoint=true").await, 409);

    // With this interval only a request for a proof makes the node ask again.
    add(&api, id, &outside, other.url(), "1h");
    let status = fails(&api, id, "refused", "404").await;
    assert!(!status["witnesses"].to_string().contains(other.url()), "{status}");
    assert_eq!(save("&checkpoint=true").await, 503);
    shown(&other, &format!("witness add --log {log}"));
    recorded(&api, id).await;
    cluster.take_copy("p1").await;

    shown(&api, &format!("kv put orders 1001 paid --group {id}"));
    assert_eq!(save("").await, 200);
    assert_eq!((verify("").0, verify(&one).0), (0, 1));
    assert_eq!(save("&checkpoint=true").await, 200);
    let (code, report) = verify(&one);
    assert_eq!((code, report["cosigners"].as_array().map(Vec::len)), (0, Some(1)), "{report}");
    assert_eq!((verify(&both).0, verify(&format!("{both} --min-cosignatures 1")).0), (1, 0));
    shown(&api, &format!("witness add --log {log}"));
    add(&api, id, &own, api.url(), "1h");
    shown(&api, &format!("kv get orders 1001 --group {id} --prove {file} --cosigned"));
    assert_eq!(verify(&both).0, 0);
    let read = async |key: &str| {
        let witnesses = WitnessPolicy::new(vec![key.parse().expect("a key")], None).ok();
        let client =
            group::Group::open(api.clone(), &anchor, Options { witnesses, ..Options::default() });
        client.expect("an anchor").get("orders", "1001").await
    };
    assert_eq!(read(&outside).await.expect("a value").standing.cosigners.len(), 1);
    let honest: Value =
        serde_json::from_slice(&std::fs::read(&file).expect("a file")).expect("JSON");

    // The producer goes back to before the payment, and the witness restarts.
    cluster.set_back("p1").await;
    cluster.kill("p2");
    cluster.restart("p2").await;
    cluster.restart("p1").await;
    assert_eq!((key_of(&api, id), key_of(&other, "")), (log, outside.clone()));
    for _ in 0..2 {
        shown(&api, &format!("kv put orders 1001 unpaid --group {id}"));
    }
    assert_eq!(save("&checkpoint=true").await, 503);
    fails(&api, id, "other_history", "differs from this node's").await;
    metric_shows(&api, "reason=\"other_history\"} 1").await;
    assert_eq!((save("").await, verify("").0), (200, 0), "without witnesses the forgery passes");
    assert!(read(&outside).await.is_err());
    let mut forged: Value =
        serde_json::from_slice(&std::fs::read(&file).expect("a file")).expect("JSON");
    for field in ["checkpoint", "inclusion"] {
        forged[field] = honest[field].clone();
    }
    std::fs::write(&file, forged.to_string()).expect("written");
    let (code, report) = verify(&one);
    assert!(code == 1 && report.to_string().contains("not in the history"), "{report}");

    shown(&api, &format!("witness remove {id} --key {outside}"));
    assert_eq!(save("&checkpoint=true").await, 409);
    cluster.stop().await;
}

#[tokio::test]
async fn no_answer_of_a_server_passes_for_a_cosignature_or_sends_the_node_elsewhere() {
    let mut cluster = peers(1).await;
    let group = group_of(&cluster).await;
    let old = cluster.old_group("p1", OldGroup::of_format(4), |_| {}).await;
    let (api, id) = (cluster.api("p1"), &group.id);
    post(&api, id, "first");
    let key = key_of(&api, "");
    let (answer, paths) = (Arc::new(Mutex::new(String::new())), Arc::new(Mutex::new(Vec::new())));
    let (told, asked) = (Arc::clone(&answer), Arc::clone(&paths));
    let url = serve(move |path, _| {
        asked.lock().expect("a lock").push(path.to_owned());
        told.lock().expect("a lock").clone()
    });

    let name = key.split('+').next().expect("a name");
    for (status, body, reason, words) in [
        ("200 OK", format!("— {name} {}\n", "A".repeat(104)), "refused", "no valid cosignature"),
        ("200 OK", "secret".repeat(50_000), "refused", "too long"),
        ("500 Error", "secret".to_owned(), "refused", "500"),
        ("307 Moved\r\nlocation: /elsewhere", String::new(), "refused", "not follow redirects"),
        ("409 Conflict", "99\n".to_owned(), "ahead", "block 98"),
        ("409 Conflict", "1\n".to_owned(), "other_history", "differs from this node's"),
        ("409 Conflict", "77".to_owned(), "ahead", "block 76"),
        ("409 Conflict", String::new(), "refused", "409"),
        ("429 Too Many", String::new(), "refused", "--every"),
        ("502 Bad Gateway", "secret".to_owned(), "unreachable", "502"),
        ("nonsense", String::new(), "unreachable", "does not answer"),
    ] {
        *answer.lock().expect("a lock") = format!("HTTP/1.0 {status}\r\n\r\n{body}");
        // A new entry has no pause.
        add(&api, id, &key, &url, "1h");
        let witness = fails(&api, id, reason, words).await["witnesses"][0].take();
        assert!(witness["last"].is_null() && !witness.to_string().contains("secret"), "{witness}");
    }
    let paths = paths.lock().expect("a lock").clone();
    assert!(paths.iter().all(|path| path == "/api/v1/witnesses/add-checkpoint"), "{paths:?}");

    let log = key_of(&api, id);
    for (line, advice) in [
        (format!("add {} --key {key} --url {url}", old.id), "format"),
        (format!("add {id} --key {log} --url {url}"), "of a group's log"),
        (format!("add {id} --key {key} --url {url}/?a"), "query"),
        (format!("add {id} --key {key}"), "--url"),
        (format!("add --log {key}"), "type 1"),
        (format!("remove --log {log}"), "does not accept"),
    ] {
        let output = cluster.try_at("p1", &words(&format!("witness {line}")));
        let said = output.printed() + &output.errors();
        assert!(!output.status.success() && said.contains(advice), "{line}: {said}");
    }
    cluster.stop().await;
}

/// The server has the habits of transparency-dev/witness: a published key of type 1, a plain signature beside the
/// cosignature, and a 409 without a body for another root at its own size.
#[tokio::test]
async fn a_proof_has_all_cosignatures_also_of_other_software_or_the_error_names_the_witness() {
    let mut cluster = peers(1).await;
    let group = group_of(&cluster).await;
    let (api, id, file) = (cluster.api("p1"), &group.id, cluster.file("proof.json"));
    let signers = [KeyKind::Log, KeyKind::Witness].map(|kind| {
        NoteSigner::new("witness.example", kind, SecretKey::from_seed(&[7; 32])).expect("a name")
    });
    let (outside, own) = (signers[0].key().to_string(), key_of(&api, ""));
    let has_seen_fork = Arc::new(Mutex::new(false));
    let refuses = Arc::clone(&has_seen_fork);
    let url = serve(move |_, body| {
        let submission: Submission = body.parse().expect("a submission");
        let size = submission.checkpoint().expect("a checkpoint").head.size;
        let lines = signers.iter().map(|signer| signer.sign(&submission.note.text, 1).to_string());
        match (*refuses.lock().expect("a lock"), submission.old_size == size) {
            (false, _) => format!("HTTP/1.0 200 OK\r\n\r\n{}", String::from_iter(lines)),
            (true, false) => format!("HTTP/1.0 409 Conflict\r\n\r\n{size}\n"),
            (true, true) => "HTTP/1.0 409 Conflict\r\n\r\n".to_owned(),
        }
    });
    add(&api, id, &outside, &url, "1h");
    shown(&api, &format!("witness add --log {}", key_of(&api, id)));
    add(&api, id, &own, api.url(), "1h");
    shown(&api, &format!("kv put orders 1001 open --group {id}"));
    let anchor = shown(&api, &format!("group anchor {id}")).trim().to_owned();
    let verify =
        format!("verify value {file} --anchor {anchor} --witness {outside} --witness {own}");
    let value = format!("kv get orders 1001 --group {id} --prove {file} --cosigned");
    shown(&api, &value);
    assert_eq!(judged(&verify).0, 0);

    *has_seen_fork.lock().expect("a lock") = true;
    shown(&api, &format!("kv put orders 1001 paid --group {id}"));
    let map = format!("kv list orders --group {id} --prove {file} --cosigned");
    let head = api.own(id, "status").await.expect("a status")["head"].take();
    let block = format!("block get {id} {head} --bundle {file} --cosigned");
    for line in [&value, &map, &block] {
        let output = cluster.try_at("p1", &words(line));
        let said = output.printed() + &output.errors();
        let names = said.contains("missing the cosignature of witness.example")
            && said.contains("--min-cosig");
        assert!(!output.status.success() && names, "{line}: {said}");
    }
    fails(&api, id, "other_history", "differs from this node's").await;
    shown(&api, &format!("{value} --min-cosignatures 1"));
    assert_eq!(judged(&format!("{verify} --min-cosignatures 1")).0, 0);
    let (code, report) = judged(&verify);
    assert!(code == 1 && report.to_string().contains("cosignature of witness.example"), "{report}");
    for (query, expected) in [
        ("checkpoint=true", 200),
        ("checkpoint=true&min_cosignatures=all", 503),
        ("checkpoint=true&min_cosignatures=2", 503),
        ("checkpoint=true&min_cosignatures=3", 409),
        ("checkpoint=true&min_cosignatures=0", 400),
        ("min_cosignatures=1", 400),
    ] {
        let (status, body) = get(&api, &format!("/api/v1/group/{id}/proof?{query}")).await;
        assert_eq!(status, expected, "{query}: {body}");
    }

    let named = json!({ "group_id": id, "witness_id": outside });
    api.post::<Value>("/api/v1/witnesses/remove", &named).await.expect("it knows the key");
    shown(&api, &value);
    cluster.stop().await;
}
