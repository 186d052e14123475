//! What the handlers of several folders do alike.

pub mod events;
pub mod missing;
pub mod posts;
