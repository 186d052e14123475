//! A client that verifies many items by their block, at a node that changes the block.

use quorate_client::answers::ledger::CertifiedBlock;
use quorate_client::group::{Error, Write};
use quorate_ledger::chain::block::{Block, Run};
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::proofs::Encoded;
use quorate_tests::prelude::*;

use super::{Lie, MAP, World};

/// Says that all items have taken effect, under a header that fits.
fn without_failures(mut block: Block) -> Block {
    block.results.fill(TrxResult::Done);
    let runs = Run::all(&block.salting.as_ref().expect("format 5").secret, &block.results);
    let roots = block.header.roots.as_mut().expect("format 5");
    roots.result_root = Run::tree(&runs).root();
    roots.commitments.as_mut().expect("format 5").runs = 1;
    assert!(block.body_fits());
    block
}

#[tokio::test]
async fn a_node_can_change_no_item_or_result_of_a_block_whose_header_it_has_proved() {
    let mut world = World::new("bft").await;
    let mut group = world.client(0, None);
    let put = |key| Write::put(MAP, key, "paid");
    let writes = [put("a"), put("b").expecting(Some(b"open")), put("c")].map(|write| vec![write]);
    let outcomes = group.write_all(&writes, Some("once")).await;
    let [Ok(first), Err(Error::Failed(_)), Ok(last)] = &outcomes[..] else {
        panic!("{outcomes:?}")
    };
    assert_eq!(last.version, Some(format!("{}.2", first.position.block)));

    let (api, number) = (world.cluster.api("p1"), first.position.block);
    let CertifiedBlock { block, certificate } =
        api.certified(&world.groups[0].0, number).await.expect("the block");
    let block: Block = block.decode("block").expect("it decodes");
    let consistent = without_failures(block.clone());
    let other_results = Block { header: block.header.clone(), ..consistent.clone() };
    let mut other_item = block;
    *other_item.trxs[0].data.last_mut().expect("an item") ^= 1;
    let path: &str = format!("/certified/{number}").leak();
    for forged in [consistent, other_results, other_item] {
        let (block, certificate) = (Encoded::new(&forged), certificate.clone());
        world.tell(Lie::Answer(path, json!(CertifiedBlock { block, certificate })));
        for outcome in group.write_all(&writes, Some("once")).await {
            assert!(matches!(outcome, Err(Error::False(_) | Error::Proof(_))), "{outcome:?}");
        }
    }
    world.cluster.stop().await;
}
