//! The paths under `/app` and `/node`. Each exists under a group and at the root.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, RawPathParams, Request, State};
use axum::response::Response;
use quorate_client::answers::bulk::WrittenLines;
use quorate_client::answers::cft::NodeStatus;
use quorate_client::answers::kv::{
    Entries, ProvedValue, ServiceReceipt, TransactionStatus, Written,
};
use quorate_client::calls::kv::Consistency;

use super::ops::{Encoding, Operation};
use super::terms::WaitMode;
use super::{Policy, Term, app, history, key, stream, writes};
use crate::Context;
use crate::ccf::{files, members, state, tx};
use crate::http::input::in_path;
use crate::http::openapi::answers::schema;
use crate::own::govern::{DRAFT, EXPIRES_IN, MEMO};
use crate::routes::Kind::{Boolean, Integer, Key, ListOf, Text, Texts, Word};
use crate::routes::{Endpoint, Field, Manner, Tag, endpoint, may, must};

/// The beginnings of these paths.
const ROOTS: [&str; 2] = ["", "/api/v1/group/{gid}"];

async fn key(
    State(context): State<Context>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    path: RawPathParams,
    request: Request,
) -> Response {
    key::serve(&context, peer, in_path(&path, "gid"), request).await
}

const WAIT: Field = may("wait", Word(schema::<WaitMode>));
const TIMEOUT: Field = may("timeout_ms", Integer);
const CONSISTENCY: Field = may("consistency", Word(schema::<Consistency>));
pub const ENCODING: Field = may("encoding", Word(schema::<Encoding>));
pub const AT: Field = may("at", Text);
const TX: &[Field] = &[must("transaction_id", Text), WAIT, TIMEOUT];
pub(crate) const WRITE: &[Field] = &[WAIT, TIMEOUT, may("expected", Text), may("absent", Boolean)];
const MEMBERS: &[Field] = &[may("add", Texts), may("remove", Texts)];
const CHANGE: &[Field] = &[may("add", Texts), may("remove", Texts), MEMO, EXPIRES_IN, DRAFT];
pub(crate) const READ: &[Field] =
    &[CONSISTENCY, AT, may("prove", Boolean), may("anchor", Text), may("views", Integer)];
const RANGE: &[Field] = &[
    may("prefix", Text),
    may("value_bytes", Integer),
    may("from", Text),
    may("to", Text),
    may("limit", Integer),
    ENCODING,
    CONSISTENCY,
    AT,
];
const NAMED: &[Field] = &[
    must("map", Text),
    may("key", Text),
    may("prove", Boolean),
    may("anchor", Text),
    may("views", Integer),
    may("prefix", Text),
    may("value_bytes", Integer),
    may("from", Text),
    may("to", Text),
    may("limit", Integer),
    ENCODING,
    CONSISTENCY,
    AT,
];
const NAMED_WRITE: &[Field] = &[
    must("map", Text),
    must("key", Key),
    WAIT,
    TIMEOUT,
    may("expected", Text),
    may("absent", Boolean),
];
const BATCH: &[Field] = &[must("ops", ListOf(schema::<Operation<'static>>)), ENCODING];
const WRITES: &[Field] = &[
    WAIT,
    TIMEOUT,
    CONSISTENCY,
    may("batch", Boolean),
    may("share", Boolean),
    may("sender", Text),
];
const NODES: &[Field] =
    &[may("host", Text), may("port", Text), may("status", Word(schema::<NodeStatus>))];
const SINCE: &[Field] = &[may("since", Integer)];
const HISTORY: &[Field] = &[may("view_history", Boolean), may("view_history_since", Integer)];

/// 202: not committed within the time for which the caller waits. 307: the leader is elsewhere.
const WRITTEN: &[u16] = &[200, 202, 307];
const WAITS: &[Term] = &[Term::Session, Term::Consistency, Term::Wait];
const OF_FILES: &[Term] = &[Term::Session, Term::Consistency, Term::Version];

fn of_applications() -> Vec<Endpoint> {
    vec![
        endpoint!(PUT "/app/kv/{map}/{key}", Post, key,
            "Writes a key; the body is the value. Only the group itself writes the maps `quorate.…`, \
             `public:quorate.…` and `public:ccf.…`", WRITE;
            json::<TransactionStatus>().statuses(WRITTEN).handler_obeys(Policy::WRITE.obeyed)
            .ends_with_key()),
        endpoint!(DELETE "/app/kv/{map}/{key}", Post, key, "Removes a key", WRITE;
            json::<TransactionStatus>().statuses(WRITTEN).handler_obeys(Policy::WRITE.obeyed)
            .ends_with_key()),
        // Generated clients read one media type for each status, so they get proofs by `/app/kv`.
        endpoint!(GET "/app/kv/{map}/{key}", KvRead, key, "Reads a key", READ;
            gives(Bytes).handler_obeys(Policy::READ.obeyed).query(&[CONSISTENCY, AT]).refusals(&[409])
            .ends_with_key()),
        endpoint!(GET "/app/kv/{map}", KvRead, app::range,
            "Reads keys in order, in base64 unless `encoding` is `utf8`. `value_bytes` cuts the values and adds \
             their `size`", RANGE;
            handler_obeys(Policy::READ.obeyed).refusals(&[409])),
        endpoint!(GET "/app/kv", KvRead, app::named,
            "Reads a key, or keys in order, whatever the names: a path cannot hold an empty key, `.` or `..`", NAMED;
            gives(Bytes).json::<Entries>().json::<ProvedValue>().handler_obeys(Policy::READ.obeyed)
            .refusals(&[409]).note("the value, raw; without key a page of the map")),
        endpoint!(PUT "/app/kv", Post, key, "Writes a key, whatever its name", NAMED_WRITE;
            json::<TransactionStatus>().statuses(WRITTEN).handler_obeys(Policy::WRITE.obeyed)),
        endpoint!(DELETE "/app/kv", Post, key, "Removes a key, whatever its name", NAMED_WRITE;
            json::<TransactionStatus>().statuses(WRITTEN).handler_obeys(Policy::WRITE.obeyed)),
        endpoint!(GET "/app/maps", KvRead, app::maps, "The maps that have keys",
            [may("from", Text), may("limit", Integer)]),
        endpoint!(POST "/app/batch", KvRead, app::batch,
            "Several operations, all or nothing; writes need the role post", BATCH;
            json::<Written>().statuses(WRITTEN).batch().query(&[WAIT, TIMEOUT, CONSISTENCY])
            .handler_obeys(&[Term::Session, Term::Consistency, Term::Idempotency, Term::Wait])),
        endpoint!(POST "/app/writes", Post, writes::write,
            "Many independent writes: the body of a batch on each line";
            json::<WrittenLines>().statuses(&[200, 307]).takes_lines().query(WRITES)
            .handler_obeys(&[Term::Session, Term::Consistency, Term::Idempotency, Term::Wait])
            .note("a write is final only if its own status is Committed")),
        endpoint!(GET "/app/stream", KvRead, stream::open,
            "Websocket: many requests under way at once, one per line of a message; writes need the role post";
            statuses(&[101]).writes()
            .note("for each line: id, transaction_id, status, results; or id, trx_ids; or id, error")),
        endpoint!(GET "/app/api", KvStatus, state::api, "This document"; tag(Tag::Cft)),
    ]
}

/// The paths that exist under both `/app` and `/node`.
fn of_transactions() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/commit", KvStatus, tx::commit, "The last committed transaction", HISTORY),
        endpoint!(GET "/tx", KvStatus, tx::status, "Status of a transaction", TX; obeys(WAITS)),
        endpoint!(GET "/receipt", KvRead, tx::receipt,
            "Receipt of a transaction of a cft group. One that is not there within `timeout_ms` gets 202, or \
             without `wait` 404", TX;
            json::<ServiceReceipt>().obeys(WAITS)),
        endpoint!(GET "/receipt/cose", KvRead, tx::cose_receipt, "Receipt of a transaction in COSE",
            TX; gives(Cose).obeys(WAITS)),
    ]
}

fn of_nodes() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/node/consensus", KvStatus, state::consensus, "Consensus, as this node sees it"),
        endpoint!(GET "/node/network", KvStatus, state::network, "The service"),
        endpoint!(GET "/node/network/nodes", KvStatus, state::nodes, "The nodes of the group", NODES),
        endpoint!(GET "/node/network/nodes/self", KvStatus, state::own_node, "This node"),
        endpoint!(GET "/node/network/nodes/primary", KvStatus, state::primary_node, "The leader"),
        endpoint!(GET "/node/network/nodes/{node}", KvStatus, state::one_node, "One node"),
        endpoint!(DELETE "/node/network/nodes/{node}", Operate, state::forget,
            "Forgets a node whose retirement is complete"; act("forget member")),
        endpoint!(GET "/node/network/removable_nodes", KvStatus, state::removable,
            "Nodes that may be switched off"),
        endpoint!(GET "/node/state", KvStatus, state::state, "State of this node"),
        endpoint!(GET "/node/primary", KvStatus, state::primary, "200 if this node leads";
            gives(Empty)),
        endpoint!(HEAD "/node/primary", KvStatus, state::head_primary,
            "200 if this node leads, else 308 to the leader"; gives(Empty).statuses(&[200, 308, 500])),
        endpoint!(GET "/node/ready/app", KvStatus, state::ready, "204 if applications are served";
            statuses(&[204, 503])),
        endpoint!(GET "/node/ready/gov", KvStatus, state::ready, "204 if operators are served";
            statuses(&[204, 503])),
        endpoint!(GET "/node/version", KvStatus, state::version, "The program"),
        endpoint!(GET "/node/metrics", KvStatus, state::metrics, "Figures of this node in the group"),
        endpoint!(GET "/node/api", KvStatus, state::api, "This document"),
        endpoint!(GET "/node/ledger_chunk", KvRead, files::find_chunk,
            "308 to the ledger file with an entry", SINCE; statuses(&[308]).obeys(OF_FILES)),
        endpoint!(GET "/node/ledger_chunk/{name}", KvRead, files::chunk_file,
            "A committed ledger file"; gives(Bytes).obeys(OF_FILES)),
        endpoint!(GET "/node/snapshot", KvRead, files::find_snapshot, "308 to the latest snapshot",
            SINCE; statuses(&[308]).obeys(OF_FILES)),
        endpoint!(GET "/node/snapshot/{name}", KvRead, files::snapshot_file, "A committed snapshot";
            gives(Bytes).obeys(OF_FILES)),
    ]
}

fn of_operators() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/node/members", KvStatus, members::list, "The members, for operators"),
        endpoint!(POST "/node/members", Operate, members::start,
            "Changes the members. A unique beginning of an id is enough, from 6 digits on. In a group with owners \
             this makes a proposal", CHANGE;
            act("change members").statuses(&[202])),
        endpoint!(POST "/node/members/plan", Operate, members::plan, "What a change would mean",
            MEMBERS),
        endpoint!(GET "/node/members/change", KvStatus, members::change,
            "The change under way, or the last one"),
        endpoint!(DELETE "/node/members/change", Operate, members::abort,
            "Gives the change up while nodes catch up. In a group with owners this makes a proposal";
            act("abort change of members")),
        endpoint!(POST "/node/members/nominate", Operate, members::nominate, "The leader hands over";
            act("nominate leader").statuses(&[202])),
    ]
}

/// The tables of these paths, each with its tag.
pub fn tables() -> [(Tag, Vec<Endpoint>); 5] {
    let under = |roots: [&str; 2], lines: Vec<Endpoint>| -> Vec<Endpoint> {
        let lines = lines.iter().flat_map(|line| roots.map(|root| line.under(root)));
        lines.map(|line| Endpoint { manner: Manner::Kv, ..line }).collect()
    };
    let tables = [
        (Tag::Maps, of_applications()),
        (Tag::Maps, history::endpoints()),
        (Tag::Ledger, under(["/app", "/node"], of_transactions())),
        (Tag::Cft, of_nodes()),
        (Tag::Cft, of_operators()),
    ];
    tables.map(|(tag, lines)| (tag, under(ROOTS, lines)))
}
