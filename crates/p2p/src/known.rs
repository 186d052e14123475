//! Reads lists of addresses from other nodes and from earlier runs. A later release may write
//! addresses that this one does not know, for example of another transport. The other addresses in
//! the list can still be used.

use libp2p::Multiaddr;
use serde::{Deserialize as _, Deserializer};
use serde_json::Value;

/// Reads a JSON list of addresses without those that this release does not know.
pub fn addresses<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Multiaddr>, D::Error> {
    let texts = Vec::<Value>::deserialize(from)?;
    Ok(texts.into_iter().filter_map(|text| serde_json::from_value(text).ok()).collect())
}
