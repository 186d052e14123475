//! The verifying client, `add` and versions.

use quorate_client::group::{Error, Options, Signer, Write};
use quorate_tests::prelude::*;

use super::{Lie, MAP, World};

#[test]
fn sums_and_versions_are_proved() {
    for (protocol, map, signer) in
        [("bft", "m", None), ("bft", "m", Some(Signer::generate())), ("cft", MAP, None)]
    {
        run(async {
            let mut world = World::new(protocol).await;
            let is_signed = signer.is_some();
            let mut group =
                world.open(&world.groups[0].1, Options { signer, ..Options::default() });
            let (sum, first) = group.add(map, "n", -7, Some("once")).await.expect("a sum");
            assert_eq!((sum, group.add(map, "n", 9, None).await.expect("a sum").0), (-7, 2));
            assert_eq!(group.add(map, "n", -7, Some("once")).await.expect("a repetition").0, -7);
            assert!(
                group.add(map, "n", i64::MAX, None).await.expect_err("overflow").is_not_a_number()
            );
            let guarded = group.batch(&[Write::add(map, "n", 1).expecting(None)], None).await;
            assert!(matches!(guarded, Err(Error::Invalid(_))));

            let version = group.get(map, "n").await.expect("a value").version.expect("a version");
            let set = [Write::put(map, "n", "100").if_version(&version)];
            group.batch(&set, None).await.expect("the version is the present one");
            assert!(
                group.batch(&set, None).await.expect_err("an old version").is_condition_failed()
            );

            if let Some(earlier) = first.version {
                // The node proves an earlier write of the key in place of the next one.
                let (_, last) = group.add(map, "n", 1, Some("last")).await.expect("a sum");
                let asked = format!("version={}", last.version.expect("a version"));
                world.tell(Lie::Request(asked, format!("version={earlier}")));
                assert!(matches!(group.add(map, "n", 1, Some("last")).await, Err(Error::False(_))));
            }
            if !is_signed {
                world.tell(Lie::Request(r#""amount":1"#.into(), r#""amount":2"#.into()));
                assert!(matches!(group.add(map, "n", 1, None).await, Err(Error::False(_))));
            }
            world.cluster.stop().await;
        });
    }
}
