//! Takes the schema of an answer from the type that its handler returns, so that the two cannot differ.
//!
//! Only types pass through the generic items here. They leave no code for a handler but one function pointer.

use std::convert::Infallible;
use std::marker::PhantomData;

use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use utoipa::ToSchema;
use utoipa::openapi::Ref;
use utoipa::openapi::schema::{ArrayBuilder, SchemaType, Type};

use super::bodies::Schema;

/// Schemas with the names under which the document shares them.
pub type Shared = Vec<(String, Schema)>;

/// Gives the schema of a type, and adds the schemas to which it refers.
pub type Describe = fn(&mut Shared) -> Schema;

/// An async function with the parameters `Args`.
pub trait Returns<Args> {
    type Answer;
}

macro_rules! returns {
    () => {};
    ($first:ident $($rest:ident)*) => {
        impl<H: FnOnce($($rest),*) -> R, R: Future, $($rest),*> Returns<($($rest,)*)> for H {
            type Answer = R::Output;
        }
        returns!($($rest)*);
    };
}

returns!(Z A B C D E F G);

/// What a handler may return.
pub trait Answer {
    /// The type of its body, if that is JSON.
    type Body;
}

impl<T> Answer for Json<T> {
    type Body = T;
}

impl Answer for Response {
    type Body = Self;
}

impl Answer for StatusCode {
    type Body = Self;
}

/// Of a path that refuses every request.
impl Answer for Infallible {
    type Body = Self;
}

impl<A: Answer, E> Answer for Result<A, E> {
    type Body = A::Body;
}

/// With a status or with headers.
impl<H, A: Answer> Answer for (H, A) {
    type Body = A::Body;
}

/// Stands for a type. The compiler takes the first `describe` that fits: an inherent one for lists, whose items utoipa
/// would spell out; that of [`Plain`] for a type with a schema; that for a reference, which gives none.
pub struct Of<T>(pub PhantomData<T>);

/// The type of the body with which a handler answers.
pub fn of<Args, H: Returns<Args, Answer: Answer>>(_: &H) -> Of<<H::Answer as Answer>::Body> {
    Of(PhantomData)
}

impl<T: ToSchema> Of<Vec<T>> {
    pub fn describe(self) -> Option<Describe> {
        Some(list::<T>)
    }
}

impl<T: ToSchema> Of<Option<Vec<T>>> {
    pub fn describe(self) -> Option<Describe> {
        Some(|shared| {
            let kinds = SchemaType::from_iter([Type::Array, Type::Null]);
            ArrayBuilder::new().schema_type(kinds).items(schema::<T>(shared)).into()
        })
    }
}

/// See [`Of`].
pub trait Plain {
    fn describe(self) -> Option<Describe>;
}

impl<T: ToSchema> Plain for Of<T> {
    fn describe(self) -> Option<Describe> {
        Some(schema::<T>)
    }
}

impl<T> Plain for &Of<T> {
    fn describe(self) -> Option<Describe> {
        None
    }
}

/// The schema of a list.
pub fn list<T: ToSchema>(shared: &mut Shared) -> Schema {
    ArrayBuilder::new().items(schema::<T>(shared)).into()
}

/// A reference for a type of ours, and the schema itself for one like `bool`.
pub fn schema<T: ToSchema>(shared: &mut Shared) -> Schema {
    T::schemas(shared);
    share(std::any::type_name::<T>(), &T::name(), T::schema(), shared)
}

fn share(path: &str, name: &str, schema: Schema, shared: &mut Shared) -> Schema {
    if !path.starts_with("quorate") {
        return schema;
    }
    shared.push((name.to_owned(), schema));
    Ref::from_schema_name(name).into()
}
