//! With the settings of docs/operate/production.md every caller needs a token, also behind a proxy that adds no header.

use super::*;

/// The value of `require_token` in each `api` section of the guide. Each section replaces the previous one.
fn settings_of_the_guide() -> BTreeSet<String> {
    let page = std::fs::read_to_string(root().join("docs/operate/production.md")).expect("a page");
    let blocks = page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let tables = blocks.map(|block| toml::from_str::<toml::Table>(block).expect("TOML"));
    let is_set = |api: &toml::Value| api.get("require_token").and_then(toml::Value::as_bool);
    tables
        .filter_map(|table| Some(is_set(table.get("api")?).unwrap_or(false).to_string()))
        .collect()
}

/// Starts nginx in front of a node, and returns its URL. It sends the node's own address as the host, uses HTTP/1.1
/// and adds no header, so its requests look like those of a program on the node's machine.
async fn silent_proxy(net: &Net, node: &str) -> (Process, String) {
    let dir = net.file(&format!("{node}.nginx"));
    std::fs::create_dir(&dir).expect("a directory");
    let address = listener().0.local_addr().expect("an address");
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary.map(|kind| format!("{kind}_temp_path {kind}; ")).concat();
    let upstream = net.url(node);
    let configuration = format!(
        "daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {temporary} server {{ \
         listen {address}; location / {{ proxy_pass {upstream}; proxy_http_version 1.1; }} }} }}"
    );
    std::fs::write(format!("{dir}/nginx.conf"), configuration).expect("a file");
    let mut nginx = Command::new("nginx");
    nginx.args(["-p", &dir, "-e", "error.log", "-c", "nginx.conf"]).stdin(Stdio::null());
    let process = Process(nginx.spawn().expect("this test needs nginx: run `.ci/setup proxy`"));
    wait("the proxy", || async { look(TcpStream::connect(address).await.map(Some)) }).await;
    (process, format!("http://{address}"))
}

async fn status_at(url: &str, route: &str, token: Option<&str>) -> u16 {
    let (method, path) = route.split_once(' ').expect("a method and a path");
    let mut request = client().request(method.parse().expect("a method"), format!("{url}{path}"));
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    request.send().await.expect("a response").status().as_u16()
}

#[tokio::test]
async fn no_caller_gets_in_without_a_token_through_a_proxy_that_adds_no_header() {
    let mut net = peers(1).await;
    let (_nginx, open) = silent_proxy(&net, "p1").await;
    let recognised = "the node recognises the proxy, so this test would prove nothing";
    assert_eq!(status_at(&open, "GET /api/v1/backup", None).await, 200, "{recognised}");

    let settings = Vec::from_iter(settings_of_the_guide());
    let [setting] = &settings[..] else { panic!("the guide's sections differ: {settings:?}") };
    net.set_settings(&[("api.require_token", setting)]);
    net.add("p2", Role::Producer).await;
    let (_nginx, proxied) = silent_proxy(&net, "p2").await;
    for url in [&net.url("p2"), &proxied] {
        for route in [
            "GET /api/v1/groups",
            "GET /api/v1/backup",
            "GET /api/quit",
            "GET /metrics",
            "POST /api/v1/group",
            "POST /app/api/v1/token",
            "POST /api/v1/keystore/signtx",
        ] {
            assert_eq!(status_at(url, route, None).await, 401, "{route} at {url}");
        }
        assert_eq!(status_at(url, "GET /readyz", None).await, 200);
    }

    // The guide warns that such a proxy lets a token do what it otherwise can only on the node's machine.
    let operator = token(&net, "operator", &["--data-dir", &net.data_dir("p2")]);
    assert_eq!(status_at(&proxied, "GET /api/v1/backup", Some(&operator)).await, 200);
    net.stop().await;
}
