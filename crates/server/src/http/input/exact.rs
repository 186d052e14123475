//! Bodies in which the node must understand every field.

use std::collections::BTreeSet;
use std::fmt;

use axum::extract::{FromRequest, Request};
use serde::Deserialize;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::{ApiError, Declared, JsonInput};

/// The JSON object of a request that has only the declared fields of its endpoint, and each key once. A
/// misspelt or repeated field would otherwise change what the request writes.
#[derive(Debug)]
pub struct ExactInput(pub JsonInput);

impl<S: Send + Sync> FromRequest<S> for ExactInput {
    type Rejection = ApiError;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ApiError> {
        let declared = *request.extensions().get::<Declared>().expect("the guard has run");
        let body = super::body(request).await?;
        let input = super::input_of(&body)?;
        declared.check_body(&input)?;
        let names: Vec<&str> = declared.fields.iter().map(|field| field.name).collect();
        if let Some(name) = input.fields.keys().find(|name| !names.contains(&name.as_str())) {
            let message = format!("unknown field `{name}`, expected one of {}", names.join(", "));
            return Err(ApiError::body(message));
        }
        if !input.is_empty() {
            let unique = serde_json::from_slice::<Unique>(&body);
            unique.map_err(|error| ApiError::body(error.to_string()))?;
        }
        Ok(Self(input))
    }
}

/// Any JSON value whose objects have each key once, without regard to case.
struct Unique;

impl<'de> Deserialize<'de> for Unique {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for Unique {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self, A::Error> {
        let mut seen = BTreeSet::new();
        while let Some((name, Self)) = object.next_entry::<String, Self>()? {
            if !seen.insert(name.to_lowercase()) {
                return Err(Error::custom(format!("duplicate field `{name}`")));
            }
        }
        Ok(Self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(Self)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Self, E> {
        Ok(Self)
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<Self, E> {
        Ok(Self)
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<Self, E> {
        Ok(Self)
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<Self, E> {
        Ok(Self)
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<Self, E> {
        Ok(Self)
    }

    fn visit_unit<E: Error>(self) -> Result<Self, E> {
        Ok(Self)
    }
}
