//! Media types and schemas of requests and answers. Answers without their own schema are
//! `AnyObject`, and the description names their members.

use serde_json::Value;
use utoipa::PartialSchema as _;
use utoipa::openapi::schema::{
    self, ArrayBuilder, KnownFormat, ObjectBuilder, OneOfBuilder, SchemaFormat, SchemaType, Type,
};
use utoipa::openapi::{Ref, RefOr};

use super::answers::Shared;
use super::statuses::is_of_service;
use crate::routes::{Endpoint, Field, Method};

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";
const TEXT: &str = "text/plain";
const EVENTS: &str = "text/event-stream";
const COSE: &str = "application/cose";
/// The beginning of a service's paths, if they name a group.
const OF_GROUP: &str = "/api/v1/group/{gid}";

/// A schema, or the name of a shared one.
pub type Schema = RefOr<schema::Schema>;

/// A media type and the schema of its content.
pub type Body = (&'static str, Schema);

/// The shared schemas by their names.
pub fn shared() -> Value {
    toml::from_str(include_str!("schemas.toml")).expect("schemas.toml is TOML")
}

fn named(name: &str) -> Schema {
    RefOr::Ref(Ref::from_schema_name(name))
}

fn of(kind: Type) -> Schema {
    ObjectBuilder::new().schema_type(kind).into()
}

fn text() -> Schema {
    of(Type::String)
}

fn list(items: Schema) -> Schema {
    ArrayBuilder::new().items(items).into()
}

fn bytes() -> Schema {
    let binary = SchemaFormat::KnownFormat(KnownFormat::Binary);
    ObjectBuilder::new().schema_type(Type::String).format(Some(binary)).into()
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
        ("/writers", "action") => &["set", "remove"],
        ("/assets", "action") => &["issue", "pay", "deposit", "withdraw"],
        ("/app/api/v1/token" | "/app/api/v1/token/create", "role") => {
            &quorate_node::tokens::Role::NAMES
        }
        ("/api/v1/backup", "ledgers") => &["needed", "all", "none"],
        _ => return None,
    })
}

/// The schema of a parameter.
pub fn parameter(endpoint: &Endpoint, field: &Field) -> Schema {
    let path = path_in_group(endpoint);
    let of_maps = path.starts_with("/app/") || path == "/parallel/{title}/keys";
    match (field.name, field.kind) {
        ("ops", _) => list(named("Operation")),
        ("entries" | "main", "array") => list(named("ChainWrite")),
        ("wait", _) if of_maps => named("Wait"),
        ("consistency", _) if of_maps => named("Consistency"),
        ("order", _) if of_maps => named("Order"),
        ("encoding", _) if of_maps => named("Encoding"),
        ("status", _) if path == "/node/network/nodes" => named("NodeStatus"),
        (_, "integer") => {
            ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(0_usize)).into()
        }
        (_, "boolean") => of(Type::Boolean),
        (_, "object") => named("AnyObject"),
        (_, "array") => list(text()),
        (name, _) => {
            let text = ObjectBuilder::new().schema_type(Type::String);
            // An empty text counts as missing, but a map can have an empty key.
            let needs_text = field.required && !(of_maps && name == "key");
            let text = if needs_text { text.min_length(Some(1)) } else { text };
            text.enum_values(words(endpoint, name).map(|words| words.iter().copied())).into()
        }
    }
}

/// The schema of a member of a body. Optional ones may be null, which counts as absent.
fn member(endpoint: &Endpoint, field: &Field) -> Schema {
    let schema = parameter(endpoint, field);
    if field.required {
        return schema;
    }
    OneOfBuilder::new().item(schema).item(of(Type::Null)).into()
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
            Some((JSON, body.into()))
        }
        _ => None,
    }
}

/// The name of the shared schema of an answer in JSON.
fn answer_name(endpoint: &Endpoint) -> &'static str {
    match (endpoint.method, path_in_group(endpoint)) {
        (_, "/api/v1/group") => "NewGroup",
        (_, "/api/v2/group/join") => "JoinedGroup",
        (_, "/api/v1/groups") => "Groups",
        (_, "") => "Group",
        (_, "/seed") => "Seed",
        (
            _,
            "/content"
            | "/parallel/{title}/write"
            | "/api/v1/node/{gid}/trx"
            | "/api/v1/node/trx/{gid}",
        ) => "AcceptedTrx",
        (_, "/api/v1/trx/{gid}/{trx_id}") => "Trx",
        (_, "/api/v1/block/{gid}/{block_id}") => "Block",
        (_, "/certified/{block_id}") => "CertifiedBlock",
        (_, "/written/{block_id}") => "BlockWrites",
        (_, "/receipt/{trx_id}") => "EncodedReceipt",
        (_, "/views") => "ViewChain",
        (_, "/genesis") => "Genesis",
        (_, "/pubqueue") => "Queue",
        (Method::Put | Method::Delete, "/app/kv" | "/app/kv/{map}/{key}")
        | (_, "/app/tx" | "/node/tx") => "TransactionStatus",
        (_, "/app/maps") => "Maps",
        (_, "/app/history" | "/app/history/{map}/{key}") => "History",
        (_, "/app/batch") => "BatchResult",
        (_, "/app/kv/{map}" | "/parallel/{title}/keys") => "Entries",
        (_, "/app/commit" | "/node/commit") => "Commit",
        (_, "/app/receipt" | "/node/receipt") => "ServiceReceipt",
        (_, "/node/network/nodes") => "ServiceNodes",
        (Method::Get, path) if path.starts_with("/node/network/nodes/") => "ServiceNode",
        _ => "AnyObject",
    }
}

/// The bodies that an answer can have.
pub fn answer(endpoint: &Endpoint, shared: &mut Shared) -> Vec<Body> {
    let typed = endpoint.schema.map(|describe| describe(shared));
    if let Some(schema) = typed.filter(|schema| *schema != Value::schema()) {
        return vec![(JSON, schema)];
    }
    match (endpoint.method, path_in_group(endpoint)) {
        (Method::Get, "/app/kv/{map}/{key}") => vec![(BYTES, bytes())],
        (Method::Get, "/app/kv") => {
            let json = OneOfBuilder::new().item(named("Entries")).item(named("ProvedValue"));
            vec![(BYTES, bytes()), (JSON, json.into())]
        }
        (Method::Delete, "/node/network/nodes/{node}") => vec![(JSON, of(Type::Boolean))],
        (_, "/livez" | "/readyz" | "/metrics") => vec![(TEXT, text())],
        (
            _,
            "/api/v1/backup" | "/incident" | "/node/ledger_chunk/{name}" | "/node/snapshot/{name}",
        ) => {
            vec![(BYTES, bytes())]
        }
        (_, "/stream" | "/app/watch" | "/parallel/{title}/stream") => {
            vec![(EVENTS, named("Event"))]
        }
        (_, path) if path.ends_with("/receipt/cose") => vec![(COSE, bytes())],
        (_, "/api/v1/trx/ack") => vec![(JSON, list(text()))],
        // Each kind of request has the answer of another path.
        (_, "/api/v1/node/getchaindata/{gid}") => {
            let any = ObjectBuilder::new().schema_type(SchemaType::AnyValue);
            vec![(JSON, any.into())]
        }
        (
            _,
            "/app/api/v1/group/{gid}/content"
            | "/api/v1/node/{gid}/groupctn"
            | "/api/v1/node/groupctn/{gid}",
        ) => vec![(JSON, list(named("Trx")))],
        (_, path)
            if path.ends_with("/keylist")
                || matches!(path, "/producers" | "/api/v1/node/{gid}/producers") =>
        {
            vec![(JSON, list(named("AnyObject")))]
        }
        // Lists of permissions are null if they are empty.
        (_, path) if path.ends_with("list") && endpoint.answer == "entries, or null" => {
            let kinds = SchemaType::from_iter([Type::Array, Type::Null]);
            let entries = ArrayBuilder::new().schema_type(kinds).items(named("AnyObject"));
            vec![(JSON, entries.into())]
        }
        _ if endpoint.answer == "nothing" => Vec::new(),
        _ => vec![(JSON, named(answer_name(endpoint)))],
    }
}

/// The body of an answer for people.
pub fn plain_text() -> Body {
    (TEXT, text())
}

/// The body of a refusal.
pub fn refusal(endpoint: &Endpoint) -> Body {
    (JSON, named(if is_of_service(endpoint) { "ServiceError" } else { "Error" }))
}
