//! Forged streams of blocks.

use prost::Message as _;
use serde_json::{Value, json};

use super::encoded;
use crate::chain::seed::Seed;
use crate::chain::test_support::{GroupFixture, member};
use crate::encoding::format::Format;
use crate::encoding::proto::TrxType;
use crate::state::WriteSet;

/// For the first and the newest format: the block that ends view 0, a further block of that view, and a view chain
/// that conceals the end.
pub fn ended() -> Value {
    let stream = |format| {
        let mut group = GroupFixture::owned_by(member(1), Some(format));
        let (owner, next) = (group.owner.clone(), group.view().clone());
        let req = group.request(&[member(2)], 1);
        let result = group.answers(&req, &[member(2)]).0.encode_to_vec();
        let change = group.trx(&owner, TrxType::Consensus, &result);
        let post = group.trx(&owner, TrxType::Post, b"{}");
        let blocks = [group.block_before(vec![change], Some(&next)), group.block(vec![post])];
        let blocks = blocks.map(|(block, certificate)| {
            json!({
                "block": encoded(&block),
                "certificate": encoded(&certificate),
                "writes": encoded(&WriteSet::new()),
            })
        });
        json!({
            "group_id": group.group,
            "seed": Seed::new(group.descriptor(), Vec::new(), Some(&owner)).to_url().unwrap(),
            "views": encoded(&group.chain),
            "blocks": blocks,
        })
    };
    json!([Format::FIRST, Format::WITH_REFUSALS].map(stream))
}
