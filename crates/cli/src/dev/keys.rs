//! The step of `quorate dev` in which two members write keys by turns.

use std::time::Duration;

use quorate_client::KvApi;
use quorate_client::answers::kv::TxStatus;
use quorate_client::calls::kv::WriteOptions;

use crate::cluster::Group;
use crate::error::{CliError, Result};

/// How long the node waits until a write is final.
const LIMIT: Duration = Duration::from_secs(25);

/// A map, a key and a value.
type Entry = (&'static str, &'static str, &'static str);

/// What the user node writes.
const ORDERED: [Entry; 3] = [
    ("orders", "berlin/1001", r#"{"state":"ordered","item":"coffee","kg":40}"#),
    ("orders", "berlin/1002", r#"{"state":"ordered","item":"tea","kg":15}"#),
    ("orders", "lisbon/1003", r#"{"state":"ordered","item":"cocoa","kg":25}"#),
];

/// What the owner writes afterwards.
const SHIPPED: [Entry; 3] = [
    ("orders", "berlin/1001", r#"{"state":"shipped","item":"coffee","kg":40}"#),
    ("public:prices", "coffee", "12.50"),
    ("public:prices", "tea", "9.20"),
];

/// Writes the entries, and waits until they are final.
pub(super) async fn write(group: &Group) -> Result<((), String)> {
    let options = WriteOptions { wait: Some(LIMIT), ..WriteOptions::default() };
    for (member, entries) in [(group.member("u1"), ORDERED), (group.owner(), SHIPPED)] {
        let maps = KvApi::new(member.api.clone(), Some(&group.id));
        let [a, b, c] = entries.map(|(map, key, value)| maps.put(map, key, value.into(), &options));
        let answers: [_; 3] = tokio::try_join!(a, b, c)?.into();
        if answers.iter().any(|written| written.status != TxStatus::Committed) {
            return Err(CliError::failed(format!("a write of {} is not final", member.name)));
        }
    }
    Ok(((), "two members have written the maps orders and public:prices".to_owned()))
}
