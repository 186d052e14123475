//! Media types and schemas of requests and answers.

use quorate_client::answers::detached::tus;
use quorate_client::answers::error::{ErrorBody, NestedError};
use quorate_client::answers::schemas::{AnyObject, Event};
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{
    ArrayBuilder, KnownFormat, ObjectBuilder, OneOfBuilder, SchemaFormat, Type,
};

use super::answers::{Shared, schema};
use crate::http::route::{Body, Endpoint, Field, Kind, Manner, Method};

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";

/// A schema, or the name of a shared one.
pub type Schema = RefOr<utoipa::openapi::Schema>;

/// A media type and the schema of its content.
pub type Content = (&'static str, Schema);

fn of(kind: Type) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(kind)
}

fn list(items: Schema) -> Schema {
    ArrayBuilder::new().items(items).into()
}

fn bytes() -> Schema {
    of(Type::String).format(Some(SchemaFormat::KnownFormat(KnownFormat::Binary))).into()
}

/// The schema of a parameter.
pub fn parameter(field: &Field, shared: &mut Shared) -> Schema {
    // An empty text counts as missing.
    let text = of(Type::String).min_length(field.required.then_some(1));
    match field.kind {
        Kind::Text | Kind::Unchecked => text.into(),
        Kind::Key => of(Type::String).into(),
        Kind::OneOf(words) => text.enum_values(Some(words.iter().copied())).into(),
        Kind::Word(describe) => describe(shared),
        Kind::Integer => of(Type::Integer).minimum(Some(0_usize)).into(),
        Kind::Boolean => of(Type::Boolean).into(),
        Kind::Object => schema::<AnyObject>(shared),
        Kind::Texts => list(of(Type::String).into()),
        Kind::ListOf(describe) => list(describe(shared)),
    }
}

/// The body of a request; `None` if it has none.
pub fn request(endpoint: &Endpoint, shared: &mut Shared) -> Option<Content> {
    match endpoint.method {
        Method::Put => Some((BYTES, bytes())),
        Method::Patch => Some((tus::CONTENT_TYPE, bytes())),
        Method::Post if endpoint.takes_lines => Some((BYTES, bytes())),
        Method::Post if endpoint.takes_plain_text => Some(("text/plain", of(Type::String).into())),
        Method::Post if endpoint.takes_texts => Some((JSON, list(of(Type::String).into()))),
        Method::Post if !endpoint.fields.is_empty() => {
            let body = endpoint.fields.iter().fold(of(Type::Object), |body, field| {
                let schema = parameter(field, shared);
                if field.required {
                    return body.property(field.name, schema).required(field.name);
                }
                // Null counts as absent.
                body.property(field.name, OneOfBuilder::new().item(schema).item(of(Type::Null)))
            });
            Some((JSON, body.into()))
        }
        _ => None,
    }
}

/// The contents that a good answer can have.
pub fn answer(endpoint: &Endpoint, shared: &mut Shared) -> Vec<Content> {
    let (mut contents, mut json) = (Vec::new(), Vec::new());
    for body in &endpoint.bodies {
        match body {
            Body::Json(describe) => json.push(describe(shared)),
            Body::Bytes => contents.push((BYTES, bytes())),
            Body::PlainText => contents.push(("text/plain", of(Type::String).into())),
            Body::Events => contents.push(("text/event-stream", schema::<Event>(shared))),
            Body::Cose => contents.push(("application/cose", bytes())),
            Body::Empty => {}
        }
    }
    if json.len() > 1 {
        json = vec![json.into_iter().fold(OneOfBuilder::new(), OneOfBuilder::item).into()];
    }
    contents.extend(json.pop().map(|schema| (JSON, schema)));
    contents
}

/// The body of a refusal.
pub fn refusal(endpoint: &Endpoint, shared: &mut Shared) -> Content {
    let is_nested = endpoint.manner == Manner::Kv;
    (JSON, if is_nested { schema::<NestedError>(shared) } else { schema::<ErrorBody>(shared) })
}
