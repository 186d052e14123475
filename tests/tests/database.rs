//! The key-value API and `quorate kv` on real nodes, in groups of all kinds.

mod answers;
mod counters;
mod interface;
mod rights;
mod terms;
mod tutorial;
mod upgrade;

use futures::{SinkExt as _, StreamExt as _};
use quorate_cli::cluster::GroupNode;
use quorate_ledger::chain::group::Encryption;
use quorate_tests::prelude::*;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;

/// A group that `p1` has created.
struct Database {
    cluster: Net,
    group: Group,
    http: reqwest::Client,
}

/// An answer of a node.
#[derive(Debug)]
struct Reply {
    status: u16,
    /// The header `x-ms-ccf-transaction-id`.
    at: String,
    replayed: bool,
    etag: String,
    text: String,
    json: Value,
}

impl Reply {
    #[track_caller]
    fn is(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}", self.text);
        self
    }
}

/// Runs a command, whose words have no spaces. Returns its exit code and its JSON.
fn command(cluster: &Net, node: &str, group: &str, line: &str) -> (i32, Value) {
    let line = format!("{line} --output json --api {}", cluster.node(node).info().api)
        .replace("GROUP", group);
    let output = quorate_with(&words(&line), &[("QUORATE_GROUP", group)]);
    (output.status.code().expect("an exit code"), json_of(&output))
}

impl Database {
    /// `flags` are those of `group create`. The nodes `u1`, `u2`, ... join.
    async fn new(flags: &str, users: usize) -> Self {
        let cluster = bootstrapped(1, users).await;
        let (_, created) =
            command(&cluster, "p1", "", &format!("group create --name maps {flags}"));
        let field = |name: &str| created[name].as_str().expect(name).to_owned();
        let (id, seed, api) = (field("group_id"), field("seed"), cluster.api("p1"));
        let key = api.group(&id).await.expect("the group").user_pubkey;
        let mut group =
            Group { id, seed, members: vec![GroupNode { name: "p1".into(), api, key }] };
        for user in 1..=users {
            group.join(cluster.node(&format!("u{user}"))).await.expect("it joins");
        }
        Self { cluster, group, http: reqwest::Client::new() }
    }

    /// A group that `p1` has created and filled in block format 4.
    async fn of_format_4(encryption: Encryption, fill: impl FnOnce(&mut OldLedger)) -> Self {
        let mut cluster = bootstrapped(1, 0).await;
        let group =
            cluster.old_group("p1", OldGroup { encryption, ..OldGroup::of_format(4) }, fill).await;
        Self { cluster, group, http: reqwest::Client::new() }
    }

    fn key(&self, node: &str) -> &str {
        &self.group.member(node).key
    }

    #[track_caller]
    fn exits(&self, code: i32, node: &str, line: &str) -> Value {
        let (found, json) = command(&self.cluster, node, &self.group.id, line);
        assert_eq!(found, code, "{line}: {json}");
        json
    }

    fn url(&self, node: &str, path: &str) -> String {
        let (api, id) = (&self.cluster.node(node).info().api, &self.group.id);
        if path.starts_with('/') {
            return format!("{api}{}", path.replace("GROUP", id));
        }
        format!("{api}/api/v1/group/{id}/app/{path}")
    }

    /// Sends `METHOD PATH [BODY]`. The path is below the group's `/app/`, unless it begins with `/`.
    async fn send(&self, node: &str, line: &str, headers: &[(&str, &str)]) -> Reply {
        let mut words = line.splitn(3, ' ');
        let mut word = || words.next().unwrap_or_default().to_owned();
        let mut request = self
            .http
            .request(word().parse().expect("a method"), self.url(node, &word()))
            .body(word());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = request.send().await.expect("an answer");
        let header = |name| {
            response.headers().get(name).map_or("", |it| it.to_str().expect("text")).to_owned()
        };
        let (at, etag) = (header("x-ms-ccf-transaction-id"), header("etag"));
        let replayed = response.headers().contains_key("x-quorate-replayed");
        let (status, text) = (response.status().as_u16(), response.text().await.expect("a body"));
        Reply {
            status,
            at,
            replayed,
            etag,
            json: serde_json::from_str(&text).unwrap_or_default(),
            text,
        }
    }

    async fn ask(&self, node: &str, line: &str) -> Reply {
        self.send(node, line, &[]).await
    }

    async fn batch(&self, node: &str, ops: Value) -> Reply {
        self.ask(node, &format!("POST batch?wait=committed {}", json!({ "ops": ops }))).await
    }

    /// Sends one line to the stream of `p1`, and returns the answer.
    async fn stream(&self, line: &str, headers: &[(&'static str, &str)]) -> Value {
        let url = self.url("p1", "stream").replacen("http", "ws", 1);
        let mut request = url.into_client_request().expect("a URL");
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().expect("a header"));
        }
        let (mut socket, _) = tokio_tungstenite::connect_async(request).await.expect("a websocket");
        socket.send(line.into()).await.expect("sent");
        let message = socket.next().await.expect("open").expect("a message");
        serde_json::from_str(message.to_text().expect("text")).expect("JSON")
    }

    /// Founds the parallel chain `store`.
    async fn found_chain(&self) {
        let chain = self.exits(0, "p1", "para create GROUP store");
        // A `cft` group has committed it already.
        if let Ok(status) = self.group.owner().api.own(&self.group.id, "status").await
            && status["protocol"].is_string()
        {
            self.end_of("p1", chain["trx_id"].as_str().expect("a trx")).await;
        }
    }

    /// The status of a transaction when it has ended.
    async fn end_of(&self, node: &str, trx: &str) -> Value {
        let line = format!("GET tx?transaction_id={trx}&wait=committed&timeout_ms=60000");
        self.ask(node, &line).await.is(200).json
    }

    async fn level(&self) {
        self.group.level().await.expect("all nodes have all blocks");
    }
}

/// A list of results or entries without their versions, whose text depends on the kind of group.
fn unversioned(list: &Value) -> Value {
    let mut list = list.as_array().expect("a list").clone();
    list.iter_mut().filter_map(Value::as_object_mut).for_each(|item| drop(item.remove("version")));
    list.into()
}

/// An operation on the map `m`.
fn op(op: &str, key: &str, value: Option<&str>, expected: Option<&str>) -> Value {
    let mut op = json!({ "op": op, "map": "m", "key": key, "value": value, "expected": expected });
    op.as_object_mut().expect("an object").retain(|_, field| !field.is_null());
    op
}
