//! The HTTP API. It is compatible with clients of quorum, and has some paths of its own.
//!
//! * Paths match with and without a trailing slash. The node ignores bodies of GET requests.
//! * Keys of a request match without regard to case.
//! * Errors are `{"message", "code", "hint"}`. Messages are those of quorum where it has the same
//!   error.
//! * Programs on this machine may do everything. Other callers need a token (see [`access`]).
//! * The node closes connections whose peers stop reading or sending, and idle ones beyond a limit
//!   ([`limits`]). Bodies ([`upload`]) and answers ([`download`]) draw on the node's budget of bytes.
//!
//! | module | what it serves |
//! |---|---|
//! | `http` | nothing itself: connections, access, errors and the description of the API |
//! | `quorum` | the paths that clients of quorum call |
//! | `own` | our further paths under `/api/v1` |
//! | `kv` | the maps of groups of every kind |
//! | `ccf` | CCF's paths for `cft` groups |
//! | `page` | the dashboard |
//!
//! [`routes`] lists every path with its documentation, from which `/openapi.json` is made.

mod ccf;
mod http;
mod kv;
mod limits;
mod own;
mod page;
mod quorum;
mod routes;
mod server;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use quorate_ledger::ids::GroupId;
use quorate_node::groups::blocks::Group;
use quorate_node::node::{Hosted, Node, NodeKind};
use quorate_node::stream::tail::Tails;
use quorate_node::telemetry;
use serde_json::Value;
use tokio::net::TcpListener;
use tower_http::compression::CompressionLayer;
use tower_http::cors::{AllowHeaders, Any, CorsLayer};

use crate::http::connections::Connections;
use crate::http::door::Acceptor;
use crate::http::error::ApiError;
use crate::http::front::ServiceFactory;
use crate::http::{access, download, openapi};
use crate::limits::Limits;
use crate::own::missing;
use crate::quorum::feed::Feed;
use crate::quorum::pubqueue::Acknowledged;
use crate::quorum::search::Searches;
use crate::quorum::{groups, light};
pub use crate::server::{Server, StartError};

use crate::limits::MAX_BODY;

/// A request without an answer after this time is answered with 503.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How often the node sums up the samples that histograms have collected.
const METRICS_UPKEEP: Duration = Duration::from_secs(30);
/// How often the node looks for connections whose peers take too long.
const CONNECTIONS_UPKEEP: Duration = Duration::from_secs(2);
/// How long a browser may cache which requests pages of other sites may send.
const PREFLIGHT_AGE: Duration = Duration::from_secs(3600);

/// What every handler has access to.
#[derive(Clone)]
struct Context {
    node: Node,
    openapi: Arc<Value>,
    connections: Arc<Connections>,
    feed: Arc<Feed>,
    tails: Arc<Tails>,
    searches: Arc<Searches>,
    acknowledged: Arc<Acknowledged>,
}

/// What every handler returns.
type HandlerResult = Result<Json<Value>, ApiError>;

/// Runs work that waits for the disk on another thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| ApiError::internal(error.to_string()))
}

impl Context {
    /// A group of any kind by the text of its id.
    fn hosted(&self, id: &str) -> Result<Hosted, ApiError> {
        let id: GroupId = id.parse().map_err(|_| ApiError::no_group())?;
        self.node.group(id).ok_or_else(|| groups::not_there(&self.node, id))
    }

    /// A group with blocks, by the text of its id.
    fn group(&self, id: &str) -> Result<Arc<Group>, ApiError> {
        producers_order(self.hosted(id)?)
    }

    /// A group with blocks, by its id.
    fn group_of(&self, id: GroupId) -> Result<Arc<Group>, ApiError> {
        producers_order(self.node.group(id).ok_or_else(|| groups::not_there(&self.node, id))?)
    }
}

fn producers_order(group: Hosted) -> Result<Arc<Group>, ApiError> {
    match group {
        Hosted::Group(group) => Ok(group),
        Hosted::Service(_) => Err(ApiError::wrong_protocol()),
    }
}

/// Serves the API until the node is asked to stop.
async fn serve(node: Node, listener: TcpListener, limits: Limits) {
    let mut stop = node.stop().subscribe();
    let stopped = async move {
        // An error means that the node has ended.
        let _ = stop.wait_for(Option::is_some).await;
    };
    let service = ServiceFactory::new(node.clone(), limits);
    let Context { connections, feed, .. } = service.context().clone();
    let door = Acceptor::new(listener, Arc::clone(&connections));
    let look = async {
        loop {
            tokio::time::sleep(CONNECTIONS_UPKEEP).await;
            connections.close_overdue();
            connections.budget().report();
        }
    };
    let upkeep = async {
        loop {
            tokio::time::sleep(METRICS_UPKEEP).await;
            if let Some(metrics) = telemetry::metrics() {
                metrics.run_upkeep();
            }
        }
    };
    tokio::select! {
        result = axum::serve(door, service).with_graceful_shutdown(stopped) => {
            if let Err(error) = result {
                tracing::error!(%error, "the API ended");
            }
        }
        () = feed.follow(node.events().subscribe()) => {}
        () = access::members::revoke_removed(&node) => {}
        () = look => {}
        () = upkeep => {}
    }
}

/// Makes the context for the handlers of a node.
fn context(node: Node, limits: Limits) -> Context {
    let kind = node.kind();
    let mut endpoints = routes::endpoints(kind);
    if kind == NodeKind::Full {
        endpoints.extend(kv::routes::endpoints());
    }
    let openapi = Arc::new(openapi::document(endpoints.iter()));
    let budget = node.network().budget();
    let connections = Arc::new(Connections::new(limits, budget.clone()));
    let tails = Arc::new(Tails::new(budget.clone(), node.events().clone()));
    let (feed, searches) = (Arc::new(Feed::new(budget)), Arc::new(Searches::new()));
    let acknowledged = Arc::default();
    Context { node, openapi, connections, feed, tails, searches, acknowledged }
}

/// The API as a service. The peer's address must be given as `ConnectInfo<SocketAddr>`.
fn router(context: Context) -> Router {
    let kind = context.node.kind();
    let mut router = crate::page::routes();
    for endpoint in routes::endpoints(kind) {
        let path = endpoint.path.clone();
        let handler = access::guard(endpoint, &context);
        router = router.route(&path, handler.clone()).route(&format!("{path}/"), handler);
    }
    router = router
        .method_not_allowed_fallback(|| async { ApiError::method() })
        // Outermost first. Each further call of `layer` would box and clone the route for every request.
        .layer((
            axum::middleware::from_fn_with_state(context.clone(), access::hide_from_pages),
            cors(),
            CompressionLayer::new(),
            DefaultBodyLimit::max(MAX_BODY),
            axum::middleware::from_fn(limit_time),
        ));
    if kind == NodeKind::Full {
        router = router.merge(services(&context));
    }
    router.fallback(no_path).with_state(context)
}

/// Whether this is the path of a post, with any group in it.
fn is_post_path(path: &str) -> bool {
    [("/api/v1/group/", "/content"), ("/api/v1/node/", "/trx")].iter().any(|(before, after)| {
        let group = path.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
        group.is_some_and(|group| !group.is_empty() && !group.contains('/'))
    })
}

/// The paths that take posts, with the check of their callers, but without the layers for browsers and for
/// long answers. Those take as long as the post itself.
fn posts_router(context: Context) -> Router {
    let mut router = Router::new();
    for endpoint in routes::endpoints(context.node.kind()) {
        if is_post_path(&endpoint.path) {
            router = router.route(&endpoint.path.clone(), access::guard(endpoint, &context));
        }
    }
    router.fallback(no_path).with_state(context)
}

/// Pages of all sites may send their token and read the answer. The answer lists the permitted headers one by one, because
/// `*` would not include `Authorization`.
fn cors() -> CorsLayer {
    CorsLayer::new()
        .allow_origin(Any)
        .allow_methods(Any)
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers([
            header::RETRY_AFTER,
            header::WWW_AUTHENTICATE,
            light::WITHHELD,
            missing::MISSING,
            kv::REPLAYED,
        ])
        .max_age(PREFLIGHT_AGE)
}

/// The paths of services. They have limits of their own.
fn services(context: &Context) -> Router<Context> {
    let mut router = Router::new();
    for endpoint in kv::routes::endpoints() {
        let path = endpoint.path.clone();
        let handler = access::guard(endpoint, context);
        // A key may end with a slash, so a trailing slash belongs to the key.
        if !path.ends_with("/{key}") {
            router = router.route(&format!("{path}/"), handler.clone());
        }
        router = router.route(&path, handler);
    }
    router.method_not_allowed_fallback(kv::no_method)
}

/// The answer to an unknown path, in the form of services if it looks like one of theirs.
async fn no_path(uri: Uri) -> Response {
    if kv::is_path(uri.path()) {
        kv::no_path(uri.path())
    } else {
        ApiError::not_found("Not Found").into_response()
    }
}

async fn limit_time(request: Request, next: Next) -> Response {
    match tokio::time::timeout(TIMEOUT, next.run(request)).await {
        Ok(response) => download::note_size(response),
        Err(_) => ApiError::timeout().into_response(),
    }
}

#[cfg(test)]
mod tests;
