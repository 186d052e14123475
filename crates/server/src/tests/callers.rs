//! Which callers the API admits: with which tokens, and from which pages.

use axum::body::Body;
use axum::http::{HeaderMap, Method, Request, StatusCode, header};
use futures::StreamExt as _;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::{DEADLINE, TestNode};
use crate::limits::Limits;
use crate::server::serve;

const HERE: [u8; 4] = [127, 0, 0, 1];
const ELSEWHERE: [u8; 4] = [192, 0, 2, 7];

fn request(method: Method, path: &str, headers: &[(&str, &str)], body: &Value) -> Request<Body> {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(Body::from(body.to_string())).expect("a request")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_certificate_takes_plain_http_only_from_its_machine() {
    let files = tempfile::tempdir().expect("a directory");
    let request_line = "req -x509 -newkey ed25519 -noenc -subj /CN=node -keyout key -out cert";
    let mut openssl = std::process::Command::new("openssl");
    let made = openssl.args(request_line.split(' ')).current_dir(&files).output();
    assert!(made.expect("this test needs openssl").status.success());
    let [cert, key] =
        ["cert", "key"].map(|name| Some(files.path().join(name).display().to_string()));
    let host = TestNode::configured(|it| (it.api.tls_cert, it.api.tls_key) = (cert, key)).await;
    let (cft, _) = host.create_of("cft").await;
    let chain = json!({ "name": "all", "role": "chain", "expires_at": "2999-01-01T00:00:00Z" });
    let token = host.good_post("/app/api/v1/token", chain).await["token"].clone();
    let bearer = format!("Bearer {}", token.as_str().expect("a token"));
    let headers = [("authorization", bearer.as_str()), ("x-forwarded-proto", "https")];
    for (method, path) in [
        (Method::GET, "/livez".to_owned()),
        (Method::PUT, format!("/api/v1/group/{cft}/app/kv/public:m/k")),
        (Method::POST, format!("/api/v1/group/{cft}/content")),
    ] {
        let (status, answer) =
            host.send(ELSEWHERE, request(method, &path, &headers, &Value::Null)).await;
        assert_eq!((status.as_u16(), &answer["code"]), (400, &json!("tls_required")), "{path}");
    }
    host.node.access_log().flush().await;
    let log = std::fs::read_to_string(host.node.config().data_dir.join("access/rejection.jsonl"));
    let log = log.expect("the rejections");
    let names_holder = |line: &&str| line.contains(r#""reason":"tls_required","caller":"all""#);
    assert_eq!(log.lines().filter(names_holder).count(), 3, "{log}");
    host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_proxy_passes_on_needs_a_token() {
    let host = TestNode::start(&[]).await;
    let (gid, _) = host.create().await;
    let (cft, _) = host.create_of("cft").await;
    let chain = json!({ "name": "all", "role": "chain", "expires_at": "2999-01-01T00:00:00Z" });
    let token = host.good_post("/app/api/v1/token", chain).await["token"].clone();
    let bearer = format!("Bearer {}", token.as_str().expect("a token"));
    let key = format!("/api/v1/group/{cft}/app/kv/public:m/k");
    for (method, path, with_token) in [
        (Method::GET, "/api/v1/groups", 200),
        (Method::GET, "/metrics", 200),
        (Method::GET, "/api/quit", 403),
        (Method::PUT, key.as_str(), 200),
        (Method::GET, "/node/network", 200),
        (Method::POST, "/api/v1/group/leave", 200),
    ] {
        let body = json!({ "group_id": gid });
        let proxied = ("x-forwarded-for", "127.0.0.1");
        let ask = request(method.clone(), path, &[proxied], &body);
        let (status, answer) = host.send(HERE, ask).await;
        assert!(matches!(status.as_u16(), 401 | 403), "{method} {path}: {status} {answer}");
        let ask = request(method.clone(), path, &[proxied, ("authorization", &bearer)], &body);
        let (status, answer) = host.send(HERE, ask).await;
        assert_eq!(status.as_u16(), with_token, "{method} {path}: {answer}");
    }
    // A browser on this machine shows a page from another site.
    let page = [("host", "localhost:8002"), ("origin", "https://app.example")];
    let ask = request(Method::GET, "/api/v1/groups", &page, &Value::Null);
    assert_eq!(host.send(HERE, ask).await.0, StatusCode::UNAUTHORIZED);
    host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_require_token_callers_on_this_machine_need_one_too() {
    let host = TestNode::configured(|config| config.api.require_token = true).await;
    for path in ["/api/v1/groups", "/api/quit", "/app/api/v1/token/list"] {
        let (status, answer) = host.get(path).await;
        assert_eq!(status, StatusCode::UNAUTHORIZED, "{path}");
        assert!(
            answer["hint"].as_str().is_some_and(|hint| hint.contains("--data-dir")),
            "{answer}"
        );
    }
    host.good("/openapi.json").await;
    host.stop().await;
}

/// The requests have the form in which quorum's Python client sends them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_are_made_listed_refreshed_and_revoked_as_in_quorum() {
    let host = TestNode::start(&[]).await;
    let (gid, seed) = host.create().await;
    let node = json!({ "name": format!("allow-{gid}"), "role": "node", "group_id": gid,
        "expires_at": "2031-04-28T08:10:36.675204+00:00" });
    let made = host.good_post("/app/api/v1/token", node.clone()).await;
    let token = made["token"].as_str().expect("a token").to_owned();
    let chain = json!({ "name": "allow-chain", "role": "chain", "group_id": null,
        "expires_at": "2031-04-28T08:10:36.675204+00:00" });
    let all = host.good_post("/app/api/v1/token/create", chain).await["id"].clone();
    let listed = host.good("/app/api/v1/token/list").await;
    let item = json!({ "remark": format!("allow-{gid}"), "token": made["id"] });
    assert_eq!(listed["node"][&gid], json!({ "normal": [item], "revoke": [] }));
    assert_eq!(listed["chain"]["normal"][0]["token"], all);
    assert!(listed.get("key").is_none());

    let info = format!("/api/v1/node/{gid}/info");
    let with = async |token: &str, path: &str, method: Method| {
        let bearer = format!("Bearer {token}");
        let ask = request(method, path, &[("authorization", &bearer)], &json!({}));
        host.send(ELSEWHERE, ask).await
    };
    assert_eq!(with(&token, &info, Method::GET).await.0, StatusCode::OK);
    let (_, refreshed) = with(&token, "/app/api/v1/token/refresh", Method::POST).await;
    let refreshed = refreshed["token"].as_str().expect("a token").to_owned();
    assert_eq!(with(&refreshed, &info, Method::GET).await.0, StatusCode::OK);
    let (status, _) = with(&token, "/app/api/v1/token/list", Method::GET).await;
    assert_eq!(status, StatusCode::FORBIDDEN, "a node token lists nothing");

    let revoke = json!({ "role": "node", "group_id": gid, "token": token });
    let done = host.good_post("/app/api/v1/token/revoke", revoke).await;
    assert_eq!(done["success"], true);
    for token in [&token, &refreshed] {
        let (status, answer) = with(token, &info, Method::GET).await;
        assert_eq!(status, StatusCode::UNAUTHORIZED);
        assert!(answer["message"].as_str().is_some_and(|m| m.contains("revoked")), "{answer}");
    }
    let listed = host.good("/app/api/v1/token/list").await;
    assert_eq!(listed["node"][&gid]["revoke"][0]["remark"], format!("allow-{gid}"));
    // DELETE takes its fields from the query as well.
    let path = format!("/app/api/v1/token?role=chain&token={}", all.as_str().expect("a token"));
    let ask = Request::delete(path).body(Body::empty()).expect("a request");
    assert_eq!(host.send(HERE, ask).await.0, StatusCode::OK);
    let listed = host.good("/app/api/v1/token/list").await;
    assert_eq!(listed["chain"], json!({ "normal": [], "revoke": [] }));

    let jwt = seed.split("jwt%3D").nth(1).and_then(|rest| rest.split('&').next()).expect("a token");
    assert_eq!(with(jwt, &info, Method::GET).await.0, StatusCode::OK);
    host.good_post("/app/api/v1/token/revoke", json!({ "seeds_of": gid })).await;
    assert_eq!(with(jwt, &info, Method::GET).await.0, StatusCode::UNAUTHORIZED);
    for (body, message) in [
        (json!({}), "name is a required field"),
        (
            json!({ "name": "a", "role": "x" }),
            "role must be one of [node chain read post monitor backup operate vote govern]",
        ),
        (json!({ "name": "a", "role": "node" }), "expires_at is a required field"),
        (
            json!({ "name": "a", "role": "node", "expires_at": "2031-04-28T08:10:36Z" }),
            "allow_groups field must not be empty for node jwt",
        ),
    ] {
        host.refused("/app/api/v1/token", body, message).await;
    }
    host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_other_sites_may_send_their_token() {
    let host = TestNode::start(&[]).await;
    let preflight = [
        ("origin", "https://app.example"),
        ("access-control-request-method", "DELETE"),
        ("access-control-request-headers", "authorization,content-type"),
    ];
    let ask = request(Method::OPTIONS, "/app/api/v1/token", &preflight, &Value::Null);
    let answer = host.call(ELSEWHERE, ask).await;
    assert_eq!(answer.status(), StatusCode::OK);
    let text = |headers: &HeaderMap, name| {
        headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
    };
    let allowed = text(answer.headers(), header::ACCESS_CONTROL_ALLOW_HEADERS);
    assert_eq!(allowed, "authorization,content-type");
    // A page can also read the answer when the node refuses its request.
    let ask = request(Method::GET, "/api/v1/groups", &preflight[..1], &Value::Null);
    let answer = host.call(ELSEWHERE, ask).await;
    assert_eq!(answer.status(), StatusCode::UNAUTHORIZED);
    assert_eq!(text(answer.headers(), header::ACCESS_CONTROL_ALLOW_ORIGIN), "*");
    host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn websockets_are_pinged_and_end_with_their_peer_or_its_token() {
    let host = TestNode::configured(|config| config.api.require_token = true).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let limits = Limits {
        websockets: 2,
        ping: Limits::default().ping / 1000,
        silent: Limits::default().silent / 25,
        ..Limits::default()
    };
    let server = tokio::spawn(serve(host.node.clone(), listener, None, limits));
    let tokens = &host.node.tokens();
    let new = |name: &str| quorate_node::tokens::NewToken {
        name: name.to_owned(),
        role: quorate_node::tokens::Role::Chain,
        holder: None,
        groups: Vec::new(),
        expires_at: i64::from(u32::MAX),
    };
    let token = tokens.create(new("watcher"), None).expect("made").token;
    let path = format!("/api/v1/ws/trx?jwt={token}");

    // A client that neither reads nor answers after the handshake.
    let mut silent = TcpStream::connect(address).await.expect("a connection");
    let ask = format!(
        "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    );
    silent.write_all(ask.as_bytes()).await.expect("sent");
    let mut answer = Vec::new();
    let ended = timeout(DEADLINE, silent.read_to_end(&mut answer)).await.expect("it is closed");
    // The server may end the connection with a reset.
    drop(ended);
    let head = answer.windows(4).position(|four| four == b"\r\n\r\n").expect("a head") + 4;
    assert_eq!(answer[head..head + 2], [0x89, 0], "a ping");

    let url = format!("ws://{address}{path}");
    let (mut socket, _) = tokio_tungstenite::connect_async(&url).await.expect("connected");
    let (_second, _) = tokio_tungstenite::connect_async(&url).await.expect("connected");
    let third = tokio_tungstenite::connect_async(&url).await;
    assert!(third.is_err_and(|error| error.to_string().contains("503")), "there are two");
    // Longer than the server keeps a silent websocket open.
    for _ in 0..150 {
        let message = timeout(DEADLINE, socket.next()).await.expect("in time");
        assert!(matches!(message, Some(Ok(Message::Ping(_)))), "{message:?}");
    }
    let all = quorate_node::tokens::Revoke::Named("watcher".to_owned());
    tokens.revoke(&all, false).expect("revoked");
    loop {
        match timeout(DEADLINE, socket.next()).await.expect("in time") {
            Some(Ok(Message::Ping(_))) => {}
            Some(Ok(Message::Close(Some(frame)))) => {
                assert!(frame.reason.contains("token"), "{frame}");
                break;
            }
            other => panic!("it should be told: {other:?}"),
        }
    }
    server.abort();
    host.stop().await;
}
