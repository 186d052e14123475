//! CCF's paths for `cft` groups. They share their form, and the group that they address, with [`crate::kv`].

mod files;
mod members;
pub mod routes;
mod state;
mod target;
mod tx;

/// An answer in JSON, or a refusal in CCF's form.
type Typed<T> = Result<axum::Json<T>, crate::http::refusal::Refusal>;
