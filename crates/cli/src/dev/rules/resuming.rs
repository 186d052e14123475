//! A later start of a network: the same nodes on the same ports.

use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use quorate_client::Api;

use super::state::{Kept, KeptFirm};
use crate::cluster::{Cluster, Listen, NodeProcess, Role};
use crate::dev::Steps;
use crate::dev::directory::{Directory, STATE_FILE, node_name};
use crate::error::{CliError, Result};
use crate::output::inline;
use crate::wait::{Polled, until};

/// How long the nodes may take to open their ledgers, find each other and catch up.
const RESUME_LIMIT: Duration = Duration::from_secs(120);

/// Checks that every node can start, so that the user gets one clear error and not a node's log.
async fn check(kept: &Kept, dir: &Directory) -> Result<()> {
    for (index, firm) in kept.firms.iter().enumerate() {
        let (data, name) = (dir.path().join(node_name(index)), inline(&firm.name));
        // The node would create new keys, and start as a stranger to the group.
        if !data.join("keystore").exists() {
            let message = format!("the data of {name} is missing from {}", data.display());
            return Err(CliError::usage(message)
                .hint("restore that directory, or pass a new directory to --keep"));
        }
        NodeProcess::wait_for_orphan(&data).await?;
        for (field, port) in [("api_port", firm.api_port), ("peer_port", firm.peer_port)] {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| {
                CliError::failed(format!("the node of {name} cannot use its port {port}: {error}"))
                    .hint(format!(
                        "stop the program that uses the port, or change this `{field}` in {}",
                        dir.path().join(STATE_FILE).display()
                    ))
            })?;
        }
    }
    Ok(())
}

fn peer_address(firm: &KeptFirm) -> String {
    format!("/ip4/127.0.0.1/tcp/{}", firm.peer_port)
}

/// Runs the steps that start the nodes and wait until the group accepts writes.
pub async fn resume(
    kept: &Kept,
    dir: &Directory,
    cluster: &mut Cluster,
    steps: &mut Steps,
) -> Result<()> {
    check(kept, dir).await?;
    cluster.set_password(&kept.password);
    let start = async |cluster: &mut Cluster| {
        let mut peers = Vec::new();
        for (index, firm) in kept.firms.iter().enumerate() {
            let api = format!("127.0.0.1:{}", firm.api_port);
            let listen = Listen { api, peers: peer_address(firm) };
            cluster.spawn_at(&node_name(index), Role::Producer, listen, peers.clone())?;
            cluster.ready().await?;
            peers.push(format!("{}/p2p/{}", peer_address(firm), firm.peer_id));
        }
        Ok(((), "a node for each firm, with its data and its ports".to_owned()))
    };
    steps.start(cluster, start).await?;
    let nodes = Vec::from_iter(cluster.members().map(NodeProcess::api));
    let resuming = async {
        let head = heads(&nodes, &kept.group_id, 0).await?;
        // A node that was killed may lack a block that another one has acknowledged.
        heads(&nodes, &kept.group_id, head).await?;
        Ok(((), format!("the group continues after block {head}")))
    };
    steps.run("resume", resuming).await
}

/// Waits until the group works on every node and has at least `least` blocks there. Returns the highest block.
async fn heads(nodes: &[Api], group: &str, least: u64) -> Result<u64> {
    let mut highest = least;
    for node in nodes {
        let head = async || match node.status(group).await {
            Ok(status) if !status.health.works || !status.health.ready => {
                Polled::NotYet(format!("the group {}", inline(&status.health.summary)))
            }
            Ok(status) if status.ready && !status.syncing && status.head >= least => {
                Polled::Done(status.head)
            }
            Ok(_) => Polled::NotYet(format!("{} is catching up", node.url())),
            Err(error) => Polled::NotYet(error.to_string()),
        };
        highest = highest.max(until("the restart of the group", RESUME_LIMIT, head).await?);
    }
    Ok(highest)
}
