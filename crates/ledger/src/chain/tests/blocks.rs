use proptest::prelude::*;
use prost::Message as _;
use serde_json::json;

use crate::chain::block::{Block, BlockInfo, BlockSecret, Run, Salting, content_hash};
use crate::chain::certificate::Certificate;
use crate::chain::header::HEADER_BYTES;
use crate::chain::receipt::{Receipt, ReceiptError};
use crate::chain::result::{Reason, TrxResult};
use crate::chain::stored;
use crate::chain::summary::Summary;
use crate::chain::test_support::{GroupFixture, NOW, member};
use crate::encoding::codec::{Canonical as _, CodecError};
use crate::encoding::proto::TrxType;
use crate::encoding::test_support::{check_codec, mutations};

const FAILED: TrxResult = TrxResult::ConditionFailed { write: 1 };
const RESULTS: [TrxResult; 4] = [TrxResult::Done, TrxResult::Done, FAILED, TrxResult::Done];

fn posts() -> (GroupFixture, Block, Certificate) {
    let mut group = GroupFixture::with_history(1);
    let trxs = (0..4).map(|_| group.trx(&member(2), TrxType::Post, b"{}")).collect();
    let (block, certificate) = group.block_with(trxs, RESULTS.into(), None);
    (group, block, certificate)
}

#[test]
fn the_hash_covers_every_byte_of_a_block() {
    let (group, block, certificate) = posts();
    check_codec(&block);
    check_codec(&block.header);
    check_codec(&certificate);
    assert!(block.verify_among(&certificate, &group.views).is_ok());
    let bytes = block.to_bytes();
    let encoded: Vec<_> = block.trxs.iter().map(|trx| trx.encode_to_vec()).collect();
    assert_eq!(block.to_bytes_with(&encoded), bytes);
    assert_eq!(Block::peek(&bytes).as_ref(), Ok(&block.header));
    assert_eq!(stored::posts(&bytes).unwrap()[3].trx().as_ref(), Ok(&block.trxs[3]));
    for changed in mutations(&bytes) {
        assert!(!Block::from_bytes(&changed).is_ok_and(|read| read.hash() == block.hash()));
    }
}

#[test]
fn a_block_with_an_unknown_tag_or_a_second_spelling_of_its_results_is_refused() {
    let bytes = posts().1.to_bytes();
    let changed = |at: usize, byte| {
        Block::from_bytes(&[&bytes[..at], &[byte], &bytes[at + 1..]].concat()).unwrap_err()
    };
    let body = 1 + HEADER_BYTES;
    assert_eq!(changed(body + 36, 2), CodecError::Invalid("kind of transaction"));
    let (start, failed) = (&bytes[..bytes.len() - 11], &bytes[bytes.len() - 7..]);
    for second in [failed, &[0, 0, 0, 3, 0], &[0, 0, 0, 4, 1, 0, 1]] {
        let listed = [start, &[0, 0, 0, 2], failed, second].concat();
        assert_eq!(Block::from_bytes(&listed), Err(CodecError::Invalid("block results")));
    }
}

#[test]
fn a_content_is_the_salted_plaintext_except_for_an_age_file() {
    let (group, block, _) = posts();
    let Salting { secret, contents } = block.salting.clone().unwrap();
    assert_eq!(contents[1], content_hash(&secret.content_salt(1), b"{}"));
    assert_ne!(contents[1], contents[0], "equal posts look different");
    let private =
        Salting::derive(&group.cipher, true, (&block.header.previous, NOW), &block.trxs, &[]);
    assert_eq!(private, Salting { secret, contents: vec![Default::default(); 4] });
}

#[test]
fn a_receipt_has_the_result_of_its_own_run() {
    let (group, block, certificate) = posts();
    let receipt =
        |at: usize| Receipt::new(&block, &certificate, block.trxs[at].id().unwrap()).unwrap();
    for (place, result) in RESULTS.into_iter().enumerate() {
        let receipt = receipt(place);
        assert_eq!(receipt.verify_among(&group.views), Ok(()));
        assert_eq!(receipt.result.unwrap().result, result);
    }
    let mut failed = receipt(2);
    check_codec(&failed);
    assert_eq!(serde_json::from_value::<Receipt>(json!(failed)).unwrap(), failed);
    let content = failed.result.unwrap().salted.unwrap().content;
    failed.result = receipt(1).result;
    failed.result.as_mut().unwrap().salted.as_mut().unwrap().content = content;
    assert_eq!(failed.verify_among(&group.views), Err(ReceiptError::Result));
}

#[test]
fn no_field_of_the_json_form_can_change_or_be_missing() {
    let (group, block, certificate) = posts();
    let info = BlockInfo::new(&block.header, &certificate);
    let holds = |value| {
        serde_json::from_value::<BlockInfo>(value)
            .is_ok_and(|read| read.certificate.certifies(&read.header, group.view()).is_ok())
    };
    let good = json!(info);
    assert!(holds(good.clone()));
    let header = good["header"].as_object().unwrap();
    let fields = header.keys().map(|name| ("header", name.as_str()));
    for (part, name) in fields.chain([("certificate", "format")]) {
        let (mut changed, mut missing) = (good.clone(), good.clone());
        changed[part][name] = match good[part][name].as_u64() {
            Some(number) => json!(number + 1),
            None => json!("66".repeat(32)),
        };
        missing[part].as_object_mut().unwrap().remove(name);
        assert!(!holds(changed) && !holds(missing), "{part}.{name}");
    }
}

proptest! {
    #[test]
    fn runs_give_each_item_its_result(kinds in prop::collection::vec(0..4usize, 0..40)) {
        let refused = TrxResult::Refused { reason: Reason::NotAWriter };
        let results: Vec<_> = kinds.iter().map(|kind| [TrxResult::Done, TrxResult::Done, FAILED, refused][*kind]).collect();
        let runs = Run::all(&BlockSecret([1; 32]), &results);
        let items = runs.iter().flat_map(|run| (run.first..=run.last).map(|place| (place, run.result)));
        prop_assert!(items.eq((0..).zip(results)));
        prop_assert!(runs.iter().all(|run| run.result == TrxResult::Done || run.first == run.last));
        prop_assert!(runs.windows(2).all(|pair| pair.iter().any(|run| run.result != TrxResult::Done)));
    }
}

#[test]
fn a_summary_has_the_details_of_its_own_view() {
    let mut view = posts().0.views[0].clone();
    for nonce in [1, 1, 2, 1] {
        view.nonce = nonce;
        assert_eq!(Summary::of(&view).details, view.announcement());
    }
}
