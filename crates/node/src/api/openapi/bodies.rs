//! Media types and schemas of requests and answers. Answers without their own schema are objects,
//! and the description names their members.

use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{
    ArrayBuilder, KnownFormat, ObjectBuilder, OneOfBuilder, Schema, SchemaFormat, SchemaType, Type,
};

use super::statuses::is_of_service;
use crate::api::routes::{Endpoint, Field, Method};

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";
const TEXT: &str = "text/plain";
const EVENTS: &str = "text/event-stream";
const COSE: &str = "application/cose";
/// The beginning of a service's paths, if they name a group.
const OF_GROUP: &str = "/api/v1/group/{gid}";

/// A media type and the schema of its content.
pub type Body = (&'static str, Schema);

fn of(kind: Type) -> Schema {
    ObjectBuilder::new().schema_type(kind).build().into()
}

fn text() -> Schema {
    of(Type::String)
}

fn nullable(kind: Type) -> Schema {
    ObjectBuilder::new().schema_type(SchemaType::from_iter([kind, Type::Null])).build().into()
}

fn list(items: Schema) -> Schema {
    ArrayBuilder::new().items(RefOr::T(items)).build().into()
}

fn bytes() -> Schema {
    let binary = SchemaFormat::KnownFormat(KnownFormat::Binary);
    ObjectBuilder::new().schema_type(Type::String).format(Some(binary)).build().into()
}

/// An object that always has these members.
fn object(members: impl IntoIterator<Item = (&'static str, Schema)>) -> ObjectBuilder {
    let all = ObjectBuilder::new().schema_type(Type::Object);
    members.into_iter().fold(all, |all, (name, schema)| all.property(name, schema).required(name))
}

/// One operation of a batch.
fn operation() -> Schema {
    let name = ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(["put", "get", "delete", "cas"]));
    object([("op", name.build().into()), ("map", text()), ("key", text())])
        .property("value", nullable(Type::String))
        .property("expected", nullable(Type::String))
        .build()
        .into()
}

/// A write to a map of a parallel chain.
fn entry() -> Schema {
    let entry = object([("map", text()), ("key", text())]);
    entry.property("value", nullable(Type::String)).build().into()
}

/// One server-sent event. Its `data` are JSON, as text.
fn event() -> Schema {
    object([("event", text()), ("data", text())]).property("id", text()).build().into()
}

/// The path of an endpoint without the group to which it belongs.
pub fn path_in_group(endpoint: &Endpoint) -> &str {
    endpoint.path.strip_prefix(OF_GROUP).unwrap_or(&endpoint.path)
}

/// The words of which a text must be one.
fn words(endpoint: &Endpoint, name: &str) -> Option<&'static [&'static str]> {
    Some(match (path_in_group(endpoint), name) {
        ("/api/v1/group", "consensus_type") => &["poa", "bft", "cft", "para"],
        ("/api/v1/group", "encryption_type") => &["public", "private"],
        ("/api/v1/group/announce", "action") => &["add", "remove"],
        ("/api/v1/group/announce", "type") => &["user", "producer"],
        ("/api/v1/group/appconfig", "action") => &["add", "del", "remove"],
        ("/api/v1/group/appconfig", "type") => &["int", "bool", "string"],
        ("/api/v1/group/chainconfig", "type") => {
            &["set_trx_auth_mode", "upd_alw_list", "upd_dny_list"]
        }
        ("/committee", "action") => &["add", "remove", "leave", "rotate", "settings"],
        ("/parallel", "action") => &[
            "create", "add", "remove", "join", "quit", "vote", "cancel", "follow", "unfollow",
            "recommit",
        ],
        ("/assets", "action") => &["issue", "pay", "deposit", "withdraw"],
        ("/app/api/v1/token" | "/app/api/v1/token/create", "role") => &crate::token::Role::NAMES,
        ("/api/v1/backup", "ledgers") => &["needed", "all", "none"],
        (path, "wait") if path.starts_with("/app/") => &["response", "committed"],
        (path, "consistency") if path.starts_with("/app/") => {
            &["linearizable", "committed", "local"]
        }
        (path, "encoding") if path.starts_with("/app/") || path == "/parallel/{title}/keys" => {
            &["utf8", "base64"]
        }
        ("/node/network/nodes", "status") => &["Pending", "Trusted", "Retired"],
        _ => return None,
    })
}

/// The schema of a parameter.
pub fn parameter(endpoint: &Endpoint, field: &Field) -> Schema {
    match (field.name, field.kind) {
        ("ops", _) => list(operation()),
        ("entries" | "main", "array") => list(entry()),
        (_, "integer") => {
            ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(0_usize)).build().into()
        }
        (_, "boolean") => of(Type::Boolean),
        (_, "object") => of(Type::Object),
        (_, "array") => list(text()),
        (name, _) => {
            let text = ObjectBuilder::new().schema_type(Type::String);
            // An empty text counts as missing.
            let text = if field.required { text.min_length(Some(1)) } else { text };
            text.enum_values(words(endpoint, name).map(|words| words.iter().copied()))
                .build()
                .into()
        }
    }
}

/// The schema of a member of a body. Optional ones may be null, which counts as absent.
fn member(endpoint: &Endpoint, field: &Field) -> RefOr<Schema> {
    let schema = parameter(endpoint, field);
    if field.required {
        return RefOr::T(schema);
    }
    OneOfBuilder::new().item(RefOr::T(schema)).item(RefOr::T(of(Type::Null))).into()
}

/// The body of a request; `None` if it has none.
pub fn request(endpoint: &Endpoint) -> Option<Body> {
    match endpoint.method {
        Method::Put => Some((BYTES, bytes())),
        Method::Post
            if matches!(
                endpoint.path.as_ref(),
                "/api/v1/network/peers" | "/api/v1/network/relay"
            ) =>
        {
            Some((JSON, list(text())))
        }
        Method::Post if !endpoint.fields.is_empty() => {
            let all = ObjectBuilder::new().schema_type(Type::Object);
            let body = endpoint.fields.iter().fold(all, |body, part| {
                let body = body.property(part.name, member(endpoint, part));
                if part.required { body.required(part.name) } else { body }
            });
            Some((JSON, body.build().into()))
        }
        _ => None,
    }
}

/// The bodies that an answer can have.
pub fn answer(endpoint: &Endpoint) -> Vec<Body> {
    let written = || object([("transaction_id", text()), ("status", text())]);
    let listed = || {
        let entry = object([("key", text()), ("value", text())]).build().into();
        object([("entries", list(entry)), ("next", nullable(Type::String))]).build().into()
    };
    let json = |schema: ObjectBuilder| vec![(JSON, schema.build().into())];
    match (endpoint.method, path_in_group(endpoint)) {
        (Method::Put | Method::Delete, "/app/kv" | "/app/kv/{map}/{key}") => json(written()),
        (Method::Get, "/app/kv/{map}/{key}") => vec![(BYTES, bytes())],
        (Method::Get, "/app/kv/{map}" | "/parallel/{title}/keys") => vec![(JSON, listed())],
        (Method::Get, "/app/kv") => vec![(BYTES, bytes()), (JSON, listed())],
        (_, "/app/batch") => {
            let result = ObjectBuilder::new().property("value", nullable(Type::String));
            json(written().property("results", list(result.build().into())))
        }
        (Method::Post, "/content") => json(object([("trx_id", text())])),
        (Method::Post, "/api/v1/group") => json(object([("seed", text()), ("group_id", text())])),
        (_, "/livez" | "/readyz" | "/metrics") => vec![(TEXT, text())],
        (_, "/api/v1/backup" | "/node/ledger_chunk/{name}" | "/node/snapshot/{name}") => {
            vec![(BYTES, bytes())]
        }
        (_, "/stream" | "/app/watch" | "/parallel/{title}/stream") => vec![(EVENTS, event())],
        (_, path) if path.ends_with("/receipt/cose") => vec![(COSE, bytes())],
        (_, "/api/v1/trx/ack") => vec![(JSON, list(text()))],
        // Each kind of request has the answer of another path.
        (_, "/api/v1/node/getchaindata/{gid}") => {
            let any = ObjectBuilder::new().schema_type(SchemaType::AnyValue);
            vec![(JSON, any.build().into())]
        }
        (_, path)
            if path.ends_with("/keylist")
                || path.ends_with("/groupctn")
                || matches!(
                    path,
                    "/producers" | "/api/v1/node/{gid}/producers" | "/api/v1/node/groupctn/{gid}"
                )
                || path == "/app/api/v1/group/{gid}/content" =>
        {
            vec![(JSON, list(of(Type::Object)))]
        }
        // Lists of permissions are null if they are empty.
        (_, path) if path.ends_with("list") && endpoint.answer == "entries, or null" => {
            let kinds = SchemaType::from_iter([Type::Array, Type::Null]);
            let entries = ArrayBuilder::new().schema_type(kinds).items(RefOr::T(of(Type::Object)));
            vec![(JSON, entries.build().into())]
        }
        _ if endpoint.answer == "nothing" => Vec::new(),
        _ => vec![(JSON, of(Type::Object))],
    }
}

/// The body of an answer for people.
pub fn plain_text() -> Body {
    (TEXT, text())
}

/// The body of a refusal.
pub fn refusal(endpoint: &Endpoint) -> Body {
    let error =
        object([("message", text()), ("code", text()), ("hint", text())]).property("cause", text());
    let error =
        if is_of_service(endpoint) { object([("error", error.build().into())]) } else { error };
    (JSON, error.build().into())
}
