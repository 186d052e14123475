//! Proofs from the head that a group publishes.

use std::sync::mpsc;
use std::time::Duration;

use quorate_ledger::proofs::Trust;
use quorate_ledger::proofs::anchored::ProofFile;
use quorate_node::groups::Hosted;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Founded, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proof_shows_each_answered_write_while_the_thread_of_the_group_is_busy() {
    let firm = Founded::consortium().await;
    let anchor = text(&firm.made["anchor"]);
    let trust = Trust::anchor(anchor.parse().expect("an anchor"));
    let path = format!("app/kv/orders/1?prove=true&anchor={anchor}");
    // The longer run of writes makes the group withdraw its published head.
    for writes in [1, 8] {
        for _ in 0..writes {
            assert_eq!(firm.write("PUT", "1", "early").await.0, 200);
        }
        assert_eq!(firm.get(&path).await["value"], "ZWFybHk=");
        let (_, written) = firm.write("PUT", "1", "late").await;

        let hosted = firm.host.node.group(firm.id.parse().expect("an id"));
        let Some(Hosted::Group(group)) = hosted else { panic!("no group with blocks") };
        let (hold, is_held) = oneshot::channel();
        let (release, released) = mpsc::channel();
        let busy = group.read(move |_| Ok(hold.send(()).is_ok() && released.recv().is_ok()));
        let prove = async {
            is_held.await.expect("the thread runs the read");
            let proved = timeout(Duration::from_secs(60), firm.get(&path)).await;
            release.send(()).expect("the thread waits");
            proved.expect("the proof needs no turn")
        };
        let (was_busy, proved) = tokio::join!(busy, prove);
        assert!(was_busy.expect("the read ends"));
        assert_eq!(text(&proved["version"]), text(&written["version"]));
        let file: ProofFile = serde_json::from_value(proved["proof"].clone()).expect("a file");
        file.check(&trust).expect("the proof holds");
    }
}
