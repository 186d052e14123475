//! Many posts and writes at once.

use std::collections::BTreeSet;

use futures::future::join_all;
use quorate_client::group::{Error, Options, Signer, Write};
use quorate_ledger::ids::TrxId;
use quorate_tests::prelude::*;

use super::{Lie, World};

#[test]
fn concurrent_calls_share_batches_and_each_has_its_own_proved_outcome() {
    for (format, signer) in [(5, None), (5, Some(Signer::generate())), (4, None)] {
        run(async {
            let world = World::of(peers(1).await, "bft", Some(format)).await;
            let options = Options { signer: signer.clone(), ..Options::default() };
            let group = world.open(&world.groups[0].1, options).shared();
            let posts = join_all((0..5).map(|_| group.post(json!({ "n": 1 })))).await;
            let posts = Vec::from_iter(posts.into_iter().map(|post| post.expect("it is final")));
            let ids = posts
                .iter()
                .map(|post| TrxId::from_canonical(&post.transaction_id).expect("an id"));
            let ids = BTreeSet::from_iter(ids);
            assert!(ids.len() == 5 && ids.iter().all(|id| id.is_reserved() == (format == 5)));
            if let Some(signer) = &signer {
                assert_eq!(posts[4].sender, Some(signer.key()));
            }
            let write = |key, old| vec![Write::put("encrypted", key, "new").expecting(old)];
            let writes = [write("a", None), write("b", Some(b"old".as_slice())), write("c", None)];
            let outcomes = join_all(writes.map(|writes| group.batch(writes))).await;
            assert!(matches!(outcomes[..], [Ok(_), Err(Error::Failed(_)), Ok(_)]), "{outcomes:?}");
            let read = group.lock().await.get("encrypted", "c").await.expect("a proof");
            let version = outcomes[2].clone().expect("it is final").version;
            assert_eq!((read.value, read.version), (Some(b"new".to_vec()), version));
        });
    }
}

#[test]
fn a_node_cannot_pass_off_other_items_as_those_of_a_request() {
    for format in [4, 5] {
        run(async {
            let world = World::of(peers(1).await, "bft", Some(format)).await;
            let (mut group, posts) =
                (world.client(0, None), [json!({ "n": 1 }), json!({ "n": 1 })]);
            let first = group.post_all(&posts, Some("first")).await;
            let ids = Vec::from_iter(
                first.into_iter().map(|post| post.expect("it is final").transaction_id),
            );
            let mut lies = async |lie: Lie, key: &str| {
                world.tell(lie);
                let outcomes = group.post_all(&posts, Some(key)).await;
                Vec::from_iter(outcomes.iter().map(|it| match it {
                    Ok(_) => false,
                    Err(Error::False(_)) => true,
                    Err(other) => panic!("{other}"),
                }))
            };
            let answer = |ids: [&String; 2]| Lie::Answer("/posts", json!({ "trx_ids": ids }));
            assert_eq!(
                lies(answer([&ids[0], &ids[1]]), "second").await,
                [true, true],
                "an earlier request"
            );
            assert_eq!(
                lies(answer([&ids[0], &ids[0]]), "first").await,
                [false, true],
                "one post for two"
            );
            let changed = Lie::Request(r#"{"n":1}"#.to_owned(), r#"{"n":2}"#.to_owned());
            assert_eq!(lies(changed, "third").await, [true, true], "other content");
            // A node of an earlier release lacks the path.
            let missing = Lie::Request("/posts HTTP".to_owned(), "/lost HTTP".to_owned());
            assert_eq!(lies(missing, "fourth").await, [false, false]);
        });
    }
}
