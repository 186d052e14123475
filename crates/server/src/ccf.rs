//! CCF's paths for `cft` groups. They share their form, and the group that they address, with [`crate::kv`].

pub mod files;
pub mod members;
pub mod state;
pub mod tx;

/// An answer in JSON, or a refusal in CCF's form.
type Typed<T> = Result<axum::Json<T>, crate::kv::Refusal>;
