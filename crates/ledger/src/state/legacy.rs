//! What only the states of formats 1 to 4 need.

mod path;

pub use self::path::{PathEnd, StatePath};
