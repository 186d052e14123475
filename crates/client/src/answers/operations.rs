//! Answers for operators: node, network, peers, tokens, audit and archive.

#![allow(missing_docs, reason = "a field has a comment where its name and type do not say it all")]

mod peers;

pub use self::peers::*;
