//! Hands the lead of groups over before the node stops, so that the other members need not wait for a timeout.

use std::time::Duration;

use quorate_consensus::committee::Committee;
use quorate_p2p::Network;
use quorate_replica::cft::api::Command;

use crate::groups::Hosted;
use crate::limits::MAX_RESIGNATION_WAIT;

/// How often the node checks whether another member leads.
const POLL: Duration = Duration::from_millis(5);

/// The fewest peers that can go on without this node in a `cft` group.
const CFT_PEERS: usize = 2;

/// Resigns in all groups at once, and waits for the successors for [`MAX_RESIGNATION_WAIT`] at most.
pub(super) async fn resign_all(groups: &[Hosted], network: &Network) {
    let all = futures::future::join_all(groups.iter().map(|group| resign(group, network)));
    if tokio::time::timeout(MAX_RESIGNATION_WAIT, all).await.is_err() {
        tracing::info!("no other member has taken the lead of a group in time");
    }
}

async fn resign(group: &Hosted, network: &Network) {
    // The peers may be stopping, too.
    let can_hand_over = || leads_and_is_spare(group, network.group_peers(group.id()).len());
    if !can_hand_over() {
        return;
    }
    let has_resigned = match group {
        Hosted::Group(group) => group.resign().await.is_ok(),
        Hosted::Cft(cft) => cft.command(Command::Nominate).await.is_ok(),
    };
    while has_resigned && can_hand_over() {
        tokio::time::sleep(POLL).await;
    }
}

/// Whether this node leads a group that so many connected peers could continue without it.
fn leads_and_is_spare(group: &Hosted, peers: usize) -> bool {
    match group {
        Hosted::Cft(cft) => cft.live().leads() && peers >= CFT_PEERS,
        Hosted::Group(group) => {
            let context = group.port().context();
            let leadership = group.live().status.leadership;
            context.views.last().zip(leadership).is_some_and(|(view, led)| {
                let committee = Committee::new(view.producers.len());
                view.index_of(&group.keys().member.public()) == Some(led.leader)
                    && committee.faulty() > 0
                    && peers >= committee.correct()
            })
        }
    }
}
