//! The access log records each way in which a detached value leaves a node or is erased.

use std::os::unix::fs::MetadataExt as _;

use futures::{SinkExt as _, StreamExt as _};
use quorate_client::group::{Group, Options, Signer};
use quorate_tests::prelude::*;
use tokio::io::AsyncWriteExt as _;
use tokio_tungstenite::tungstenite::Message;

use super::super::firms::{Consortium, PATIENT, field};
use super::FOR_BOB;
use crate::access::log::{all_logs, columns, logging_only_errors, records};

const VALUE: &str = "salary: 123456 euros";
const MARK: &str = r#"{"quorate.erased":true}"#;

fn details(record: &Value) -> Value {
    serde_json::from_str(field(record, "details")).expect("JSON")
}

impl Consortium {
    /// The records of a category with this action.
    fn recorded(&self, node: &str, category: &str, action: &str) -> Vec<Value> {
        let all = records(&self.net, node, category);
        all.into_iter().filter(|record| record["action"] == action).collect()
    }

    /// A request to `p1` for a path below the group, from a remote caller.
    fn by_proxy(&self, token: &str, line: &str) -> reqwest::RequestBuilder {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let url = format!("{}/api/v1/group/{}/{path}", self.net.url("p1"), self.id);
        let request = reqwest::Client::new().request(method.parse().expect("a method"), url);
        request.bearer_auth(token).header("x-forwarded-for", "203.0.113.9")
    }
}

#[tokio::test]
async fn downloads_are_recorded_before_their_first_byte_even_if_the_file_fails() {
    let net = logging_only_errors().await;
    let mut firms = Consortium::create_on(net, "--consortium --as 'Alice GmbH'");
    let clerk = firms.token_with("p1", "clerk", "--role post");
    firms.attach("p1", "pay", VALUE.as_bytes(), "");
    let read = "GET app/detached?map=files&key=pay";
    let sharing = "map=files&key=copy&from_map=files&from_key=pay&only_writer=true";
    for (count, (request, status)) in (1..).zip([
        (firms.by_proxy(&clerk, read), 200),
        (firms.by_proxy(&clerk, read).header("range", "bytes=2-5"), 206),
        (firms.by_proxy(&clerk, &format!("PUT app/detached?{sharing}")), 200),
        (firms.by_proxy(&clerk, &format!("PUT app/uploads?{sharing}")), 200),
        (
            firms
                .by_proxy(&clerk, &format!("POST app/resumable?{sharing}"))
                .header("tus-resumable", "1.0.0"),
            201,
        ),
    ]) {
        let response = request.send().await.expect("a response");
        assert_eq!(response.status(), status);
        let all = records(&firms.net, "p1", "download");
        assert_eq!(all.iter().filter(|record| record["caller"] == "clerk").count(), count);
    }
    let downloads = firms.recorded("p1", "download", "download detached value");
    assert_eq!(
        columns(&downloads, "caller result status map key"),
        ["clerk success 200 files pay", "clerk success 206 files pay"]
    );
    assert_eq!(downloads[0]["group"], firms.id);
    assert_eq!(details(&downloads[1])["range"], "bytes 2-5/20");
    let shared = firms.recorded("p1", "download", "share detached value");
    assert_eq!(columns(&shared, "key"), ["copy"; 3]);
    assert!(shared.iter().all(|record| details(record)["from_key"] == "pay"));

    let absent = firms.respond("p1", Some(&clerk), "GET app/detached?map=files&key=no").await;
    assert_eq!(absent.0, 404);
    let failures = firms.recorded("p1", "failure", "download detached value");
    assert_eq!(columns(&failures, "caller reason key"), ["clerk no_such_key no"]);

    firms.at("p1", "kv export out --map files");
    assert_eq!(firms.recorded("p1", "admin", "export data")[0]["map"], "files");
    firms.at("p1", "backup running.backup --detached");

    // A directory in its place makes each write to the file fail.
    let file = format!("{}/access/download.jsonl", firms.net.data_dir("p1"));
    std::fs::remove_file(&file).and_then(|()| std::fs::create_dir(&file)).expect("replaced");
    assert_eq!(firms.respond("p1", Some(&clerk), read).await, (200, VALUE.to_owned()));
    log_with(firms.net.node("p1"), &[r#""action":"download detached value""#]).await;
    std::fs::remove_dir(&file).expect("removed");
    firms.net.stop_node("p1").await;
    let counted = records(&firms.net, "p1", "download");
    assert_eq!(columns(&counted, "action reason count"), ["drop records unwritable 1"]);

    let (file, dir) = (firms.net.file("stopped.backup"), firms.net.data_dir("p1"));
    firms.net.with_password(&["backup", &file, "--detached", "--data-dir", &dir]).succeeded();
    let backups = firms.recorded("p1", "admin", "take backup");
    assert_eq!(Vec::from_iter(backups.iter().map(|it| details(it)["detached"].take())), [true; 2]);
    assert!(!all_logs(&firms.net, "p1").contains(VALUE));

    // A log agent's mount has created `access/`, and must see the new records.
    let restored = firms.net.file("restored");
    let log = format!("{restored}/access");
    std::fs::create_dir_all(&log).expect("created");
    let mounted = std::fs::File::open(&log).expect("a directory");
    firms.net.with_password(&["restore", &file, "--data-dir", &restored]).succeeded();
    assert_eq!(
        mounted.metadata().expect("open").ino(),
        std::fs::metadata(&log).expect("kept").ino()
    );
    let actions = std::fs::read_to_string(format!("{log}/admin.jsonl")).expect("a log");
    assert!(actions.contains("restore backup"), "{actions}");
}

#[tokio::test]
async fn neither_a_failure_nor_padding_nor_a_flood_hides_an_effect() {
    let mut firms = Consortium::found(1, 1).await;
    let clerk = firms.token_with("p1", "clerk", "--role post");
    for key in ["pay", "taken", "early", "late"] {
        firms.attach("p1", key, VALUE.as_bytes(), "");
    }
    let send =
        async |line: &str, body: String| answer_to(firms.by_proxy(&clerk, line).body(body)).await.0;
    for _ in 0..101 {
        assert_eq!(send("GET app/detached?map=files&key=no", String::new()).await, 404);
    }
    let (padding, readers) = ("x".repeat(4200), "&reader=Alice+GmbH".repeat(20));
    let line = format!(
        "PUT app/detached?map=files&key=taken&from_map=files&from_key={padding}&from_key=pay{readers}"
    );
    assert_eq!(answer_to(firms.by_proxy(&clerk, &line).header("if-none-match", "*")).await.0, 412);
    let shared = firms.recorded("p1", "download", "share detached value");
    assert_eq!(columns(&shared, "caller key"), ["clerk taken"]);
    assert_eq!(
        details(&shared[0]),
        json!({ "from_map": "files", "from_key": "pay", "reader": "Alice GmbH" })
    );

    let line = |key: &str| {
        json!({ "ops": [{ "op": "put", "map": "files", "key": key, "value": MARK }] }).to_string()
    };
    assert_eq!(send("DELETE app/detached?map=files&key=early", String::new()).await, 200);
    // This fills the caller's allowance for keys without values.
    for round in 0..3 {
        let lines = Vec::from_iter((0..400).map(|n| line(&format!("{round}-{n}"))));
        assert_eq!(send("POST app/writes?wait=response", lines.join("\n")).await, 200);
    }
    assert_eq!(send("POST app/writes?wait=response", vec![line("late"); 20].join("\n")).await, 200);
    let requests = firms.recorded("p1", "erasure_request", "erase detached value");
    assert_eq!(requests.len(), 1221);
    let erasures = async || firms.recorded("p1", "erasure", "erase detached value");
    let all = wait_for("two erasures", erasures, |all| all.len() >= 2).await;
    let mut found = columns(&all, "key caller");
    found.sort();
    assert_eq!(found, ["early clerk", "late clerk"]);
    assert!(all.iter().all(|record| details(record)["erased_in_block"].is_u64()));
    for record in &all {
        assert_eq!(details(record)["confirmed"], record["result"] == "success", "{record}");
    }
    firms.net.stop().await;
}

#[tokio::test]
async fn keys_and_incidents_are_recorded_and_invitations_stay_out() {
    let mut firms = Consortium::found(1, 2).await;
    let invited = firms.agree("group invite trade --name Bob --role partner");
    let invitation = field(&invited, "invitation");
    firms.at("p2", &format!("group join {invitation} {PATIENT}"));
    for (path, action) in [("keys", "download group keys"), ("incident", "download incident")] {
        let before = firms.recorded("p1", "download", action).len();
        assert_eq!(firms.respond("p1", None, &format!("GET {path}")).await.0, 200, "{path}");
        let all = firms.recorded("p1", "download", action);
        assert_eq!(columns(&all[before..], "result group"), [format!("success {}", firms.id)]);
    }
    for node in ["p1", "p2"] {
        firms.net.stop_node(node).await;
        let logs = all_logs(&firms.net, node);
        let values = invitation.split(['?', '&', '=', '#']).filter(|value| value.len() > 40);
        let secret = values.max_by_key(|value| value.len()).expect("a long value");
        assert!(!logs.contains(invitation) && !logs.contains(secret), "{secret} in {logs}");
    }
}

#[tokio::test]
async fn erasures_are_recorded_on_every_route_and_by_every_holder() {
    let mut firms = Consortium::found(2, 2).await;
    let clerk = firms.token_with("p1", "clerk", "--role post");
    let keys = ["batch", "delete", "erasures", "put", "signed", "stream", "writes"];
    for key in keys {
        firms.attach("p1", key, VALUE.as_bytes(), FOR_BOB);
    }
    let ops = |key: &str| json!([{ "op": "put", "map": "files", "key": key, "value": MARK }]);
    let batch = |key: &str| json!({ "ops": ops(key) }).to_string();
    for (line, body) in [
        ("POST app/batch", batch("batch")),
        ("DELETE app/detached?map=files&key=delete", String::new()),
        ("POST app/erasures?map=files&key=erasures", String::new()),
        ("PUT app/kv/files/put", MARK.to_owned()),
        ("POST app/writes", batch("writes")),
    ] {
        let (status, answer) = answer_to(firms.by_proxy(&clerk, line).body(body)).await;
        assert_eq!(status, 200, "{line}: {answer}");
    }
    let url = firms.net.url("p1").replace("http", "ws");
    let url = format!("{url}/api/v1/group/{}/app/stream?jwt={clerk}", firms.id);
    let (mut socket, _) = tokio_tungstenite::connect_async(url).await.expect("a websocket");
    let line = json!({ "id": 1, "ops": ops("stream") });
    socket.send(Message::text(line.to_string())).await.expect("sent");
    socket.next().await.expect("it is open").expect("an answer");

    let anchor = firms.at("p1", "group anchor trade");
    let open = |signer| {
        let options = Options { signer, ..Options::default() };
        Group::open(firms.net.api("p1"), field(&anchor, "anchor"), options).expect("an anchor")
    };
    let signer = Signer::generate();
    open(None).register(&signer, "shop".parse().expect("a name")).await.expect("registered");
    open(Some(signer)).erase("files", "signed").await.expect("erased");

    for node in ["p1", "p2"] {
        let destroyed = async || firms.recorded(node, "erasure", "destroy erased value");
        let all = wait_for("the destructions", destroyed, |all| all.len() >= keys.len()).await;
        let mut found = columns(&all, "key");
        found.sort();
        assert_eq!(found, keys);
        assert!(all.iter().all(|it| field(&details(it), "erased_by").contains("Alice GmbH")));
    }
    let confirmed = async || firms.recorded("p1", "erasure", "erase detached value");
    let confirmed = wait_for("the erasures", confirmed, |all| all.len() >= keys.len()).await;
    let mut found = columns(&confirmed, "key");
    found.sort();
    assert_eq!(found, keys);
    let erasures = || firms.recorded("p1", "erasure_request", "erase detached value");
    assert_eq!(
        columns(&erasures(), "key caller result"),
        [
            "batch clerk success",
            "delete clerk success",
            "erasures clerk success",
            "put clerk success",
            "writes clerk success",
            "stream clerk success",
            "signed - pending",
        ]
    );

    // Bob may not erase Alice's value, and a bulk request reports that for each line.
    firms.attach("p1", "kept", VALUE.as_bytes(), FOR_BOB);
    firms.level(&["p2"]).await;
    firms.refused("p2", &format!("kv erase files kept {PATIENT}"));
    let url = format!("{}/api/v1/group/{}/app/writes", firms.net.url("p2"), firms.id);
    assert_eq!(answer_to(reqwest::Client::new().post(url).body(batch("kept"))).await.0, 200);
    let refused = async || firms.recorded("p2", "rejection", "erase detached value");
    let refused = wait_for("two rejections", refused, |all| all.len() >= 2).await;
    assert_eq!(columns(&refused, "key status"), ["kept 403"; 2]);

    // Without Bob nothing is ordered, so this caller leaves while its erasure is pending.
    firms.net.kill("p2");
    let address = firms.net.url("p1").replace("http://", "");
    let mut stream = tokio::net::TcpStream::connect(address).await.expect("a connection");
    let request = format!(
        "PUT /api/v1/group/{}/app/kv/files/kept?timeout_ms=25000 HTTP/1.1\r\nHost: localhost\r\n\
         Content-Length: {}\r\n\r\n{MARK}",
        firms.id,
        MARK.len()
    );
    stream.write_all(request.as_bytes()).await.expect("sent");
    let (api, path) = (firms.net.api("p1"), format!("/api/v1/group/{}/pubqueue", firms.id));
    let queue = async || get(&api, &path).await.1;
    wait_for("the pending erasure", queue, |queue| queue.contains("PENDING")).await;
    drop(stream);
    let erasures = async || firms.recorded("p1", "erasure_request", "erase detached value");
    let all = wait_for("its record", erasures, |all| all.len() > keys.len()).await;
    assert_eq!(columns(&all, "key result status")[keys.len()..], ["kept unknown -"]);
    firms.net.restart("p2").await;
    let confirmed = async || firms.recorded("p1", "erasure", "erase detached value");
    let all = wait_for("its effect", confirmed, |all| all.len() > keys.len()).await;
    assert_eq!(columns(&all, "key result address")[keys.len()..], ["kept unknown 127.0.0.1"]);
    assert!(!all_logs(&firms.net, "p1").contains(VALUE));
    firms.net.stop().await;
}
