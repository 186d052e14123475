//! Makes `/openapi.json` from the list of paths.

pub mod answers;
mod bodies;
mod statuses;
mod tags;

use serde_json::{Value, json};
use utoipa::openapi::path::{
    HttpMethod, OperationBuilder, Parameter, ParameterBuilder, ParameterIn, PathItem,
};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{
    ComponentsBuilder, ContentBuilder, InfoBuilder, OpenApiBuilder, PathsBuilder, Required,
    ResponseBuilder,
};

use self::answers::Shared;
use self::bodies::{Body, Schema};
use self::statuses::BodyKind;
use super::access::Access;
use crate::kv::{Policy, Term};
use crate::routes::{Endpoint, Method, may, must};

/// The name that generated clients use for an operation: its method and the words of its path.
/// Parameters other than the group follow `by`.
fn operation_id(method: Method, path: &str) -> String {
    let path = ["/app/api/v1/", "/api/v1/", "/api/v2/", "/"]
        .into_iter()
        .find_map(|root| path.strip_prefix(root))
        .unwrap_or(path);
    let mut name = format!("{method:?}").to_lowercase();
    for word in path.split(['/', '.']).filter(|word| *word != "{gid}") {
        match word.strip_prefix('{').and_then(|word| word.strip_suffix('}')) {
            Some(parameter) => name += &format!("_by_{parameter}"),
            None => name += &format!("_{word}"),
        }
    }
    // Older paths of light clients end with the group, and have newer forms of the same words.
    if path.starts_with("node/") && path.ends_with("/{gid}") {
        name += "_by_gid";
    }
    name
}

fn parameter(name: &str, of: ParameterIn, required: bool, schema: Schema) -> Parameter {
    let required = if required { Required::True } else { Required::False };
    ParameterBuilder::new()
        .name(name)
        .parameter_in(of)
        .required(required)
        .schema(Some(schema))
        .build()
}

fn parameters(endpoint: &Endpoint) -> Vec<Parameter> {
    let path = endpoint.path.split('/');
    let in_path = path.filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let text = || bodies::parameter(endpoint, &must("", "string"));
    let mut all: Vec<Parameter> =
        in_path.map(|name| parameter(name, ParameterIn::Path, true, text())).collect();
    let batch = [may("wait", "string"), may("timeout_ms", "integer"), may("consistency", "string")];
    let in_query = match endpoint.method {
        Method::Post if endpoint.path.ends_with("/app/batch") => &batch[..],
        Method::Post => &[],
        _ => endpoint.fields,
    };
    // Generated clients read one media type for each status. They get raw values by the path with
    // the key, and proofs by `/app/kv`.
    let is_raw = endpoint.path.ends_with("/app/kv/{map}/{key}");
    all.extend(in_query.iter().filter(|field| !(is_raw && field.name == "prove")).map(|field| {
        parameter(
            field.name,
            ParameterIn::Query,
            field.required,
            bodies::parameter(endpoint, field),
        )
    }));
    let policy = Policy::of(endpoint);
    for (term, name) in [(Term::Idempotency, "Idempotency-Key"), (Term::Condition, "If-None-Match")]
    {
        if policy.obeys(term) {
            all.push(parameter(name, ParameterIn::Header, false, text()));
        }
    }
    all
}

fn response(description: &str, bodies: Vec<Body>) -> ResponseBuilder {
    let response = ResponseBuilder::new().description(description);
    bodies.into_iter().fold(response, |response, (media, schema)| {
        response.content(media, ContentBuilder::new().schema(Some(schema)).build())
    })
}

fn item(endpoint: &Endpoint, shared: &mut Shared) -> PathItem {
    let mut operation = OperationBuilder::new()
        .operation_id(Some(operation_id(endpoint.method, &endpoint.path)))
        .tag(tags::of(endpoint))
        .summary(Some(endpoint.summary));
    for (status, body) in statuses::of(endpoint) {
        let response = match body {
            BodyKind::Answer => response(endpoint.answer, bodies::answer(endpoint, shared)),
            BodyKind::Refusal => response("message, code, hint", vec![bodies::refusal(endpoint)]),
            BodyKind::Text => response("what is wrong", vec![bodies::plain_text()]),
            BodyKind::Nothing => response("no body", Vec::new()),
        };
        operation = operation.response(status, response.build());
    }
    if endpoint.access != Access::Everybody {
        operation = operation.security(SecurityRequirement::new("token", Vec::<String>::new()));
        let roles: String =
            endpoint.access.roles().iter().flat_map(|role| [", ", role.name()]).collect();
        operation = operation.description(Some(format!("Roles: chain{roles}.")));
    }
    for parameter in parameters(endpoint) {
        operation = operation.parameter(parameter);
    }
    if let Some((media, schema)) = bodies::request(endpoint) {
        let content = ContentBuilder::new().schema(Some(schema)).build();
        let body = RequestBodyBuilder::new().content(media, content).required(Some(Required::True));
        operation = operation.request_body(Some(body.build()));
    }
    let method = match endpoint.method {
        Method::Get => HttpMethod::Get,
        Method::Post => HttpMethod::Post,
        Method::Put => HttpMethod::Put,
        Method::Delete => HttpMethod::Delete,
        Method::Head => HttpMethod::Head,
    };
    PathItem::new(method, operation.build())
}

/// Schemas whose members tools may read in an operation without following `$ref`. The check in
/// tests/compat does so.
const SPELLED_OUT: [&str; 10] = [
    "AcceptedTrx",
    "BatchResult",
    "ChainWrite",
    "Entries",
    "Entry",
    "Event",
    "NewGroup",
    "Operation",
    "OperationResult",
    "TransactionStatus",
];

/// Repeats the members of these schemas beside each reference to them. That allows the same values,
/// and generators still make one model.
fn spell_out(part: &mut Value, shared: &Value) {
    let name = part["$ref"].as_str().and_then(|path| path.rsplit('/').next());
    if let Some(name) = SPELLED_OUT.into_iter().find(|known| Some(*known) == name) {
        part["type"] = json!("object");
        part["properties"] = shared[name]["properties"].clone();
    }
    match part {
        Value::Array(items) => items.iter_mut().for_each(|item| spell_out(item, shared)),
        Value::Object(members) => members.values_mut().for_each(|item| spell_out(item, shared)),
        _ => {}
    }
}

/// The OpenAPI document.
pub fn document<'a>(endpoints: impl Iterator<Item = &'a Endpoint>) -> Value {
    let info = InfoBuilder::new()
        .title("quorate")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(
            "The API of a quorate node. Paths accept a trailing slash, keys of requests match \
             without regard to case, GET bodies are ignored. Callers on the node's own machine \
             need no token unless api.require_token is set; proxies and pages of other origins do.",
        ))
        .build();
    let mut of_types = Shared::new();
    let paths = endpoints
        .fold(PathsBuilder::new(), |paths, endpoint| {
            paths.path(endpoint.path.as_ref(), item(endpoint, &mut of_types))
        })
        .build();
    let token = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    let components = ComponentsBuilder::new().security_scheme("token", token).build();
    let document =
        OpenApiBuilder::new().info(info).paths(paths).components(Some(components)).build();
    let mut document = serde_json::to_value(document).expect("an OpenAPI document is JSON");
    let mut shared = bodies::shared();
    for (name, schema) in of_types {
        shared[name] = json!(schema);
    }
    spell_out(&mut document["paths"], &shared);
    document["components"]["schemas"] = shared;
    document["tags"] = tags::ALL
        .iter()
        .map(|(name, about)| json!({ "name": name, "description": about }))
        .collect();
    document
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::document;
    use crate::kv;
    use crate::routes;
    use quorate_node::node::NodeKind;

    #[test]
    fn a_generated_client_can_write_and_read() {
        let endpoints: Vec<_> =
            routes::endpoints(NodeKind::Full).into_iter().chain(kv::routes::endpoints()).collect();
        let document = document(endpoints.iter());
        let paths = document["paths"].as_object().expect("paths");
        let operations =
            paths.values().flat_map(|path| path.as_object().expect("methods").values());
        let mut ids = BTreeSet::new();
        for operation in operations {
            let id = operation["operationId"].as_str().expect("an id");
            assert!(ids.insert(id), "{id} names two operations");
        }
        let resolved = |schema: &Value| match schema["$ref"].as_str() {
            Some(name) => document.pointer(&name[1..]).expect(name).clone(),
            None => schema.clone(),
        };
        let schema = |path: &str, method: &str, part: &str| -> Value {
            let body = &document["paths"][path][method];
            let content = body.pointer(part).and_then(|part| part["content"].as_object());
            let (media, content) = content.and_then(|all| all.iter().next()).expect("a body");
            json!([media, resolved(&content["schema"])["type"]])
        };
        let (sent, received) = ("/requestBody", "/responses/200");
        let (bytes, object) = ("application/octet-stream", "application/json");
        for (path, method, part, expected) in [
            ("/app/kv/{map}/{key}", "put", sent, json!([bytes, "string"])),
            ("/app/kv/{map}/{key}", "get", received, json!([bytes, "string"])),
            ("/app/kv/{map}", "get", received, json!([object, "object"])),
            ("/api/v1/network/peers", "post", sent, json!([object, "array"])),
            ("/api/v1/group/{gid}/content", "post", sent, json!([object, "object"])),
            ("/app/api/v1/group/{gid}/content", "get", received, json!([object, "array"])),
            ("/metrics", "get", received, json!(["text/plain", "string"])),
        ] {
            assert_eq!(schema(path, method, part), expected, "{method} {path} {part}");
        }
        let batch = &document["paths"]["/app/batch"]["post"]["requestBody"]["content"][object];
        let operation = resolved(&batch["schema"]["properties"]["ops"]["items"]);
        assert_eq!(operation["required"], json!(["op", "map", "key"]));
    }
}
