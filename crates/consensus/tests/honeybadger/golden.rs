//! One epoch of four members as a reader sees it. After a wanted change of the protocol, replace
//! `golden.txt` by what the failing test prints, and review the difference.

use quorate_crypto::threshold::NodeIndex;
use quorate_testbed::network::Order;

use super::net::Net;

#[test]
fn an_epoch_of_four_reads_as_before() {
    let mut net = Net::of(4, 1, 1);
    net.network.order = Order::Fifo;
    net.network.duplication = 0;
    for (me, length) in net.everybody().into_iter().zip([186, 277, 0, 264]) {
        net.propose_bytes(me, length);
    }
    net.run_and_check();
    let own = net.trace.iter().filter(|(_, me, _)| *me == NodeIndex(0));
    let lines: Vec<String> = own.map(|(_, _, t)| format!("{:<6} {}\n", t.line, t.text)).collect();
    let text = lines.concat();
    assert!(text == include_str!("golden.txt"), "the trace is now\n{text}");
}
