//! The dashboard that every node serves at `/`: a page that shows what the API tells.
//!
//! Its sources are in `web/`. What `npm run build` makes of them there is in the folder `page` and part of the program,
//! so that neither building nor running a node needs Node.js, a database or another host.

use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use quorate_crypto::hash::sha256;
use quorate_node::tokens::Issuer;

use crate::ApiError;

/// A file of the page.
struct File {
    path: &'static str,
    kind: &'static str,
    content: &'static [u8],
}

const FILES: [File; 5] = [
    File {
        path: "/",
        kind: "text/html; charset=utf-8",
        content: include_bytes!("page/index.html"),
    },
    File {
        path: "/dashboard.js",
        kind: "text/javascript; charset=utf-8",
        content: include_bytes!("page/dashboard.js"),
    },
    File {
        path: "/verifier.js",
        kind: "text/javascript; charset=utf-8",
        content: include_bytes!("page/verifier.js"),
    },
    File {
        path: "/dashboard.css",
        kind: "text/css; charset=utf-8",
        content: include_bytes!("page/dashboard.css"),
    },
    File { path: "/icon.svg", kind: "image/svg+xml", content: include_bytes!("page/icon.svg") },
];

/// The page runs the scripts of this node alone, none inside its HTML, and calls no other host.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; worker-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// For single sign-on the page may also call the issuer's token endpoint.
fn policy(issuer: Option<&Issuer>) -> String {
    match issuer.and_then(|issuer| issuer.discovery()?.token_origin()) {
        Some(origin) => {
            POLICY.replace("connect-src 'self'", &format!("connect-src 'self' {origin}"))
        }
        None => POLICY.to_owned(),
    }
}

fn headers(policy: &str) -> [(HeaderName, &str); 5] {
    [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // Where a browser sends no `Sec-Fetch-Site`, the node recognises its own page by `Referer`.
        (header::REFERRER_POLICY, "same-origin"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        // A browser asks each time whether its copy is that of the node's release.
        (header::CACHE_CONTROL, "no-cache"),
    ]
}

/// The paths of the page. It holds nothing about the node, so everybody may have it.
pub(crate) fn routes<S>(issuer: Option<&Arc<Issuer>>) -> Router<S>
where
    S: Clone + Send + Sync + 'static,
{
    FILES.iter().fold(Router::new(), |router, file| {
        let tag = format!("\"{}\"", sha256(file.content));
        let issuer = issuer.cloned();
        let answer = async move |headers: HeaderMap| {
            answer(file, &tag, &policy(issuer.as_deref()), &headers)
        };
        router.route(file.path, get(answer))
    })
}

fn answer(file: &File, tag: &str, policy: &str, asked: &HeaderMap) -> Response {
    if file.path == "/" && wants_json(asked) {
        return ApiError::not_found("Not Found").into_response();
    }
    let known = asked.get(header::IF_NONE_MATCH);
    if known.is_some_and(|known| known.as_bytes() == tag.as_bytes()) {
        return (StatusCode::NOT_MODIFIED, headers(policy)).into_response();
    }
    let own = [(header::CONTENT_TYPE, file.kind), (header::ETAG, tag)];
    (headers(policy), own, file.content).into_response()
}

/// Whether the caller is a program that reads the API, which has no path `/`.
fn wants_json(headers: &HeaderMap) -> bool {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    accepted.is_some_and(|types| types.contains("application/json") && !types.contains("text/html"))
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use axum::http::Request;
    use tower::ServiceExt as _;

    use super::*;

    async fn ask(path: &str, name: HeaderName, value: &str) -> (StatusCode, HeaderMap, String) {
        let request = Request::get(path).header(name, value).body(Body::empty());
        let response =
            routes::<()>(None).oneshot(request.expect("a request")).await.expect("infallible");
        let (parts, body) = response.into_parts();
        let body = to_bytes(body, 1 << 24).await.expect("a body");
        (parts.status, parts.headers, String::from_utf8_lossy(&body).into_owned())
    }

    #[tokio::test]
    async fn the_page_names_only_files_that_the_node_has_and_no_scripts_of_its_own() {
        let (status, headers, page) = ask("/", header::ACCEPT, "text/html,*/*;q=0.8").await;
        assert_eq!(status, StatusCode::OK);
        assert_eq!(headers[header::CONTENT_SECURITY_POLICY], POLICY);
        let named = page.split(['"', '\'']).filter(|text| text.starts_with("./"));
        let named: Vec<&str> = named.map(|text| &text[1..]).collect();
        assert!(!named.is_empty());
        for path in named {
            assert_eq!(ask(path, header::ACCEPT, "*/*").await.0, StatusCode::OK, "{path}");
        }
        for script in page.split("<script").skip(1) {
            assert!(script.contains("></script>"), "the policy forbids scripts inside the page");
        }
    }

    #[tokio::test]
    async fn a_browser_fetches_a_file_once() {
        let (_, headers, _) = ask("/dashboard.js", header::ACCEPT, "*/*").await;
        let tag = headers[header::ETAG].to_str().expect("a text").to_owned();
        let (status, _, body) = ask("/dashboard.js", header::IF_NONE_MATCH, &tag).await;
        assert_eq!((status, body.as_str()), (StatusCode::NOT_MODIFIED, ""));
    }

    #[tokio::test]
    async fn programs_that_ask_for_json_get_the_errors_of_the_api() {
        let (status, _, body) = ask("/", header::ACCEPT, "application/json").await;
        assert_eq!(status, StatusCode::NOT_FOUND);
        assert!(body.contains("no_such_path"), "{body}");
    }
}
