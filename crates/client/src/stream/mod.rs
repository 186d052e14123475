//! The streams of a node.

mod sse;

pub use sse::{Events, StreamEvent, parse};
