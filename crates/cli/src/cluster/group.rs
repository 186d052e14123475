//! Sets up a `poa` or `bft` group on a cluster, and checks that its nodes agree.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::Api;
use quorate_client::answers::quorum::{ChangeProof, ConsensusInfo, ShownBlock};
use quorate_client::calls::quorum::{ChangeOptions, ConsensusChange};
use quorate_ledger::chain::consensus_change::ChangeResult;
use quorate_replica::blocks::change::limits::MAX_ATTEMPT_TICKS;

use super::NodeProcess;
use crate::commands::consensus::result_of;
use crate::error::{CliError, Result};
use crate::wait::{Polled, look, until};

/// Timeout for steps that take a few epochs.
const LIMIT: Duration = Duration::from_secs(60);

impl From<crate::wait::TimedOut> for CliError {
    fn from(late: crate::wait::TimedOut) -> Self {
        Self::failed(late.to_string())
    }
}

/// A node in the group.
#[derive(Clone, Debug)]
pub struct GroupNode {
    /// The node's name.
    pub name: String,
    /// Its API.
    pub api: Api,
    /// Its key in the group.
    pub key: String,
}

/// A group and its nodes, the owner first.
#[derive(Clone, Debug)]
pub struct Group {
    /// Id.
    pub id: String,
    /// Seed URL.
    pub seed: String,
    /// Its nodes.
    pub members: Vec<GroupNode>,
}

/// The result of a consensus change.
#[derive(Clone, Debug)]
pub struct CompletedChange {
    /// Id of the CONSENSUS trx.
    pub trx_id: String,
    /// The configuration it made.
    pub consensus: ConsensusInfo,
}

impl Group {
    /// Creates a `poa` group through a node's API.
    pub async fn create(owner: &NodeProcess, name: &str) -> Result<Self> {
        Self::create_of("poa", owner, name).await
    }

    /// Creates a group with the protocol `poa` or `bft`.
    pub async fn create_of(protocol: &str, owner: &NodeProcess, name: &str) -> Result<Self> {
        let created = owner.api().create_group(name, "quorate_dev", protocol, true).await?;
        Self::of(created.group_id, created.seed, owner).await
    }

    /// A group that this node has already, with the node as its only known member.
    pub async fn of(id: String, seed: String, owner: &NodeProcess) -> Result<Self> {
        let mut group = Self { id, seed, members: Vec::new() };
        group.add(owner).await?;
        Ok(group)
    }

    /// The group's leader according to the owner's node; `None` if there is no leader.
    pub async fn leader(&self) -> Result<Option<&GroupNode>> {
        let leader = self.owner().api.status(&self.id).await?.answer.leader;
        Ok(self.members.iter().find(|member| Some(&member.key) == leader.as_ref()))
    }

    /// Lets a node join, and waits until it has the group's genesis.
    pub async fn join(&mut self, node: &NodeProcess) -> Result<()> {
        node.api().join_group(&self.seed, false).await?;
        self.add(node).await
    }

    async fn add(&mut self, node: &NodeProcess) -> Result<()> {
        let api = node.api();
        let what = format!("{} knowing who orders the group", node.name());
        until(&what, LIMIT, || async {
            look(api.status(&self.id).await.map(|status| status.ready.then_some(())))
        })
        .await?;
        let key = api.group(&self.id).await?.user_pubkey;
        self.members.push(GroupNode { name: node.name().to_owned(), api, key });
        Ok(())
    }

    /// The owner's node.
    pub fn owner(&self) -> &GroupNode {
        self.members.first().expect("a group has its owner's node")
    }

    /// The node with this name.
    ///
    /// # Panics
    /// If it is not in the group.
    pub fn member(&self, name: &str) -> &GroupNode {
        self.members.iter().find(|m| m.name == name).expect("the node is in the group")
    }

    /// Lets these nodes announce themselves as producers, and waits until every node of the group
    /// knows it.
    pub async fn announce(&self, names: &[impl AsRef<str>]) -> Result<()> {
        let mut keys = Vec::new();
        for name in names {
            let member = self.member(name.as_ref());
            member.api.announce(&self.id, "producer", "add", "wants to produce").await?;
            keys.push(member.key.clone());
        }
        for member in &self.members {
            let what = format!("{} knowing all announced producers", member.name);
            until(&what, LIMIT, || async {
                match member.api.announced_producers(&self.id).await {
                    Ok(known) if keys.iter().all(|k| known.contains(k)) => Polled::Done(()),
                    Ok(known) => Polled::NotYet(format!("{} announced", known.len())),
                    Err(error) => Polled::NotYet(error.to_string()),
                }
            })
            .await?;
        }
        Ok(())
    }

    /// The change that makes these nodes the producers, with epochs of 500 ms.
    pub fn committee(&self, names: &[impl AsRef<str>]) -> ConsensusChange {
        ConsensusChange {
            producers: names.iter().map(|name| self.member(name.as_ref()).key.clone()).collect(),
            start_from_epoch: 1,
            epoch_tick: 500,
            agreement_tick: 2000,
            agreement_count: 10,
        }
    }

    /// Announces these nodes and makes them the producers. The first is the owner, which is announced already.
    pub async fn produce(&self, names: &[impl AsRef<str>]) -> Result<CompletedChange> {
        self.announce(&names[1..]).await?;
        self.change(&self.committee(names)).await
    }

    /// Changes the consensus through the owner's node, and waits until every node of the group has
    /// the trx and the new configuration.
    pub async fn change(&self, change: &ConsensusChange) -> Result<CompletedChange> {
        self.change_on(change, &ChangeOptions::default()).await
    }

    /// As [`Self::change`], with a protocol or a block format.
    pub async fn change_on(
        &self,
        change: &ConsensusChange,
        options: &ChangeOptions,
    ) -> Result<CompletedChange> {
        let trx_id = self.owner().api.change_consensus(&self.id, change, options).await?.trx_id;
        let ticks = change.agreement_count * MAX_ATTEMPT_TICKS;
        let limit = LIMIT + Duration::from_millis(change.agreement_tick * ticks);
        let known = self.owner().api.proofs(&self.id).await?.len();
        for member in &self.members {
            let what = format!("the consensus change on {}", member.name);
            let result = until(&what, limit, || result_of(&member.api, &self.id, &trx_id, known));
            if result.await? != ChangeResult::Success.as_str() {
                return Err(CliError::failed("the agreement failed"));
            }
            until(&what, LIMIT, || async {
                match member.api.consensus(&self.id).await {
                    Ok(now) if now.keys() == change.producers => Polled::Done(()),
                    Ok(now) => Polled::NotYet(format!("{} producers", now.producers.len())),
                    Err(error) => Polled::NotYet(error.to_string()),
                }
            })
            .await?;
        }
        let consensus = self.owner().api.consensus(&self.id).await?;
        Ok(CompletedChange { trx_id, consensus })
    }

    /// Waits until a node has all of these trxs in certified blocks.
    pub async fn packaged(&self, api: &Api, trxs: &[String], limit: Duration) -> Result<()> {
        for trx in trxs {
            let what = format!("trx {trx} in a block");
            until(&what, limit, || async { look(api.trx(&self.id, trx).await) }).await?;
        }
        Ok(())
    }

    /// Waits until every node has reached the highest current head, and returns that head.
    pub async fn level(&self) -> Result<u64> {
        let mut head = 0;
        for member in &self.members {
            head = head.max(member.api.consensus(&self.id).await?.curr_block_id);
        }
        for member in &self.members {
            let what = format!("block {head} on {}", member.name);
            until(&what, LIMIT, || async {
                match member.api.consensus(&self.id).await {
                    Ok(now) if now.curr_block_id >= head => Polled::Done(()),
                    Ok(now) => Polled::NotYet(format!("block {}", now.curr_block_id)),
                    Err(error) => Polled::NotYet(error.to_string()),
                }
            })
            .await?;
        }
        Ok(head)
    }

    /// Returns the proof of the last change, after checking that every node has the same.
    pub async fn same_proof(&self) -> Result<ChangeProof> {
        let first = self.owner().api.proof(&self.id, "last").await?;
        for member in &self.members {
            let other = member.api.proof(&self.id, "last").await?;
            if other.json != first.json {
                return Err(CliError::failed(format!(
                    "the last proof on {} differs from the one on {}",
                    member.name,
                    self.owner().name
                )));
            }
        }
        Ok(first.answer)
    }
}

/// Checks that all nodes have the same hash-linked blocks up to `head`, and that no trx is in two
/// blocks. Returns the block number of each trx.
///
/// # Errors
/// The first difference.
pub async fn same_blocks(group: &Group, head: u64) -> Result<BTreeMap<String, u64>> {
    let mut trxs = BTreeMap::new();
    let mut previous = Vec::new();
    for id in 0..=head {
        let first = unsigned_block(group.owner(), &group.id, id).await?;
        for member in &group.members[1..] {
            let other = unsigned_block(member, &group.id, id).await?;
            if other != first {
                let [first, other] = [&first, &other].map(hash_of);
                let (owner, name) = (&group.owner().name, &member.name);
                let differs = format!("block {id} on {owner} is {first}, on {name} {other}");
                return Err(CliError::failed(differs));
            }
        }
        if first.block.prev_hash != previous {
            return Err(CliError::failed(format!("block {id} does not follow block {}", id - 1)));
        }
        previous = first.block.block_hash;
        for trx in first.block.trxs.into_iter().map(|trx| trx.trx_id) {
            if let Some(before) = trxs.insert(trx.clone(), id) {
                let twice = format!("trx {trx} is in block {before} and in block {id}");
                return Err(CliError::failed(twice));
            }
        }
    }
    Ok(trxs)
}

/// The hash of a block as the API writes it.
#[must_use]
pub fn hash_of(shown: &ShownBlock) -> String {
    STANDARD.encode(&shown.block.block_hash)
}

/// A node's block without its signatures. Those may differ between nodes, since any `2f + 1` producers
/// make a certificate.
async fn unsigned_block(member: &GroupNode, group: &str, id: u64) -> Result<ShownBlock> {
    let missing = || CliError::failed(format!("{} has no block {id}", member.name));
    let mut shown = member.api.block(group, id).await?.ok_or_else(missing)?.answer;
    shown.block.producer_pubkey.clear();
    shown.block.producer_sign.clear();
    if let Some(info) = &mut shown.info {
        info.certificate.signatures.clear();
        info.certificate.producer_sign.0.fill(0);
    }
    Ok(shown)
}
