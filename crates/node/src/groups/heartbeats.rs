//! Exchanges the marks of all `poa` groups with other nodes, in one heartbeat for each peer.
//!
//! One task does that for the whole node, so the threads of [resting](quorate_replica::blocks::rest) groups sleep.
//!
//! ```text
//! heartbeat = (group(16) view(8) sender(2) instance(8) number(8))*
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libp2p::PeerId;
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::GroupId;
use quorate_p2p::Network;
use quorate_p2p::limits::MAX_HEARTBEAT;
use quorate_replica::blocks::rest::Mark;
use quorate_replica::limits::HEARTBEAT_MS;
use tokio::time::{MissedTickBehavior, interval};

use super::{Hosted, Registry};

/// Length of a group's id and its mark, in bytes.
const ENTRY: usize = 16 + 8 + 2 + 8 + 8;

/// Runs until the network stops.
pub(crate) async fn exchange_heartbeats(groups: Arc<Registry>, network: Network) {
    let mut beats = interval(Duration::from_millis(HEARTBEAT_MS));
    beats.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            _ = beats.tick() => beat(&groups, &network),
            heartbeat = network.next_heartbeat() => {
                let Some((peer, heartbeat)) = heartbeat else { return };
                if let Err(error) = hear(&groups, &network, peer, &heartbeat) {
                    tracing::debug!(%peer, %error, "heartbeat refused");
                    metrics::counter!("quorate_packets_refused_total", "why" => "malformed").increment(1);
                }
                // Callers of the API share this thread, and any peer can send heartbeats.
                tokio::task::yield_now().await;
            }
        }
    }
}

fn beat(groups: &Registry, network: &Network) {
    let mut heartbeats: BTreeMap<PeerId, Writer> = BTreeMap::new();
    for group in groups.all().iter().filter_map(Hosted::blocks) {
        group.beat(network, |peer, mark| {
            let writer = heartbeats.entry(peer).or_default();
            group.id().write(writer);
            mark.write(writer);
        });
    }
    for (peer, heartbeat) in heartbeats {
        let mut heartbeat = heartbeat.finish();
        // A group whose marks do not fit runs its epochs.
        heartbeat.truncate(MAX_HEARTBEAT / ENTRY * ENTRY);
        network.send_heartbeat(peer, &heartbeat);
    }
}

fn hear(
    groups: &Registry,
    network: &Network,
    peer: PeerId,
    heartbeat: &[u8],
) -> Result<(), CodecError> {
    let mut reader = Reader::new(heartbeat);
    while reader.remaining() > 0 {
        let (group, mark) = (GroupId::read(&mut reader)?, Mark::read(&mut reader)?);
        if let Some(Hosted::Group(group)) = groups.get(group) {
            group.hear_mark(network, peer, mark);
        }
    }
    Ok(())
}
