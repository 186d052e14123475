//! Sources: puts the committed transactions of a PostgreSQL database on a ledger.
//!
//! `docs/reference/source-format.md` describes what the ledger then has.

pub mod database;
pub mod event;
pub mod record;
