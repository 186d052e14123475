//! The ordering protocols on the network of `quorate-testbed`.

mod honeybadger;
mod modsmart;
mod raft;
