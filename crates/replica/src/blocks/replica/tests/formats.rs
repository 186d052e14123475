//! A change of the consensus that raises the format of blocks.

use quorate_ledger::encoding::format::Format;

use super::*;

/// A trx that writes a value, and expects that there is none yet.
fn create(net: &mut Net, index: usize, key: &str) -> TrxId {
    let (map, value) = ("m".to_owned(), b"1".to_vec());
    let write = MapWrite { map, key: key.into(), op: 2, value, expected: None };
    let payload = MapWriteBatch { entries: vec![write] }.encode_to_vec();
    net.submit(index, TrxType::MapWrite, payload).expect("accepted")
}

#[test]
fn a_change_raises_the_format_and_everything_still_verifies() {
    let mut net = Net::with_format(Format::FIRST, 5, 12).with_producers(4);
    let mut results = Vec::new();
    for expected in [TrxResult::Done, TrxResult::ConditionFailed { write: 0 }] {
        let trx = create(&mut net, 4, "k");
        ordered(&mut net, &[trx]);
        results.push((trx, expected));
    }
    // A node that was down, and a node that joins later, receive blocks of both formats.
    net.restart(3);
    net.join();
    ordered(&mut net, &results.iter().map(|(trx, _)| *trx).collect::<Vec<_>>());
    let formats: Vec<_> =
        net.nodes[5].committed.iter().map(|(_, block)| block.header.format()).collect();
    assert!(formats.is_sorted(), "{formats:?}");
    assert_eq!((formats.first(), formats.last()), (Some(&Format(1)), Some(&Format::WITH_REFUSALS)));
    for node in &net.nodes {
        let views = node.proven_views();
        assert_eq!(views.iter().map(|view| view.format.0).collect::<Vec<_>>(), [1, 4]);
        for (trx, expected) in &results {
            let receipt = node.ledger().receipt(*trx).expect("readable");
            assert_eq!(receipt.verify_among(&views), Ok(()));
            assert_eq!(receipt.result.map(|proven| proven.result), Some(*expected));
        }
    }
}

#[test]
fn a_group_can_have_format_4_from_its_first_block_on() {
    let mut net = Net::with_format(Format::WITH_REFUSALS, 2, 13);
    let posts = net.order_posts(0, 0..1);
    let ledger = net.nodes[1].ledger();
    let views = ledger.view_chain().expect("readable").verify::<BlsGeneration>().expect("holds");
    assert_eq!(views.iter().map(|view| view.format).collect::<Vec<_>>(), [Format::WITH_REFUSALS]);
    assert_eq!(ledger.receipt(posts[0]).expect("readable").verify_among(&views), Ok(()));
}
