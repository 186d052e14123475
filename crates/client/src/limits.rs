//! Bounds on what a client accepts from a node.

/// Maximum size of an event, in bytes: enough for a block's content and writes in base64.
pub const MAX_EVENT: usize = 256 * 1024 * 1024;
