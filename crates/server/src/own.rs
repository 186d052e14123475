//! Our further paths under `/api/v1`.

pub mod backup;
pub mod checkpoint;
pub mod committee;
pub mod export;
pub mod govern;
pub mod health;
pub mod incident;
pub mod inventory;
pub mod keys;
pub mod ledger;
pub mod parallel;
pub mod peers;
pub mod posts;
pub mod proofs;
pub mod resume;
pub mod sign_on;
pub mod status;
pub mod stream;
pub mod tlog;
pub mod tokens;
pub mod users;
pub mod witnesses;
pub mod writers;

/// Keys, ids or addresses as answers have them.
pub fn strings(items: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}
