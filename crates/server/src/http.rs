//! What all paths share: connections, access, bodies, errors and the description of the API.

pub mod access;
pub mod acts;
pub mod boxed;
pub mod certificate;
pub mod connections;
pub mod door;
pub mod download;
pub mod error;
pub mod front;
pub mod group;
pub mod input;
pub mod openapi;
pub mod router;
pub mod transport;
pub mod upload;
