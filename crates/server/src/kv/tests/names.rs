//! Any bytes can be a key, and a listing of such keys ends.

use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use quorate_ledger::state::MAX_KEY;
use serde_json::{Value, json};

use super::{Service, value};

fn encode(bytes: &[u8]) -> String {
    percent_encode(bytes, NON_ALPHANUMERIC).to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_end_whatever_the_keys_are_and_however_next_is_sent_back() {
    let service = Service::start().await;
    let longest = [0xff; MAX_KEY];
    let keys: [&[u8]; 9] =
        [b"", b"\0", b".", b"..", b"AREA", b"a/b", b"k+ \xff", b"k\xff\xff", &longest];
    for key in keys {
        let path = format!("/app/kv?map=m&key={}&wait=committed", encode(key));
        let written = service.put(&path, "v").await;
        assert_eq!(written.status(), StatusCode::OK, "{:?}", written.body());
    }
    for escapes in [true, false] {
        let (mut found, mut from) = (Vec::new(), String::new());
        while found.len() <= keys.len() {
            let page = service.good(&format!("/app/kv/m?limit=2&from={from}")).await;
            for entry in page["entries"].as_array().expect("a list") {
                let key = entry["key"].as_str().expect("a text");
                found.push(STANDARD.decode(key).expect("base64"));
            }
            let Some(next) = page["next"].as_str() else { break };
            from = if escapes { encode(next.as_bytes()) } else { next.to_owned() };
        }
        assert_eq!(found, keys);
    }
    // Plain text is still returned as plain text.
    let page = service.good("/app/kv/m?from=AREA&to=b&encoding=utf8").await;
    let shown: Vec<&Value> =
        page["entries"].as_array().expect("a list").iter().map(|entry| &entry["key"]).collect();
    assert_eq!(shown, [&json!("AREA"), &json!("a/b")]);
    service.host.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_without_a_place_in_a_path_is_named_in_the_query() {
    let service = Service::start().await;
    for root in [String::new(), format!("/api/v1/group/{}", service.gid)] {
        for (map, key) in [("m", ""), ("m", ".."), ("..", ".")] {
            let path = format!("{root}/app/kv?map={map}&key={key}");
            Service::is_error(&service.get(&path).await, 404, "ResourceNotFound");
            assert_eq!(service.put(&format!("{path}&absent=true"), "v").await.status(), 200);
            assert_eq!(service.get(&path).await.body(), "v");
            let listed = service.good(&format!("{root}/app/kv?map={map}&encoding=utf8")).await;
            let version = super::version_of(b"v");
            assert_eq!(
                listed["entries"],
                json!([{ "key": key, "value": "v", "version": version }])
            );
            let removed =
                service.call(axum::http::Method::DELETE, &path, &[], axum::body::Body::empty());
            assert_eq!(removed.await.status(), StatusCode::OK);
        }
    }
    // The server also accepts these names in the path, from clients that do not normalise paths.
    assert_eq!(service.put("/app/kv/m/..", "v").await.status(), StatusCode::OK);
    assert_eq!(service.get("/app/kv/m/%2E%2E").await.body(), "v");
    for (path, code) in [
        ("/app/kv?key=k", "InvalidQueryParameterValue"),
        ("/app/kv?map=m", "InvalidQueryParameterValue"),
        ("/app/kv?map=%ff&key=k", "InvalidInput"),
        ("/app/kv?map=public:ccf.x&key=k", "Forbidden"),
    ] {
        let refused = service.put(path, "v").await;
        assert_eq!(value(&refused)["error"]["code"], code, "{path}");
    }
    service.host.stop().await;
}
