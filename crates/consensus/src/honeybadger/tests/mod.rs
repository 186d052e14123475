//! Tests that need no network. The others are in `crates/consensus/tests/honeybadger`.

mod codec;
mod future;
