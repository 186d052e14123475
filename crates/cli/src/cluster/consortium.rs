//! Founds a consortium on a cluster, and lets its partners agree.

use std::time::Duration;

use quorate_client::Api;
use quorate_client::answers::consortium::{MemberRole, ProposalStatus, Proposed, Verdict};
use quorate_client::calls::consortium::{ProposalOptions, Until};

use crate::commands::join::invited;
use crate::error::{CliError, Result};
use crate::wait::{look, until};

/// A consortium, and the nodes of its partners.
#[derive(Debug)]
pub struct Consortium {
    /// The group's id.
    pub id: String,
    /// Its seed URL.
    pub seed: String,
    /// The founder's node comes first, and makes all proposals.
    pub partners: Vec<Api>,
}

impl Consortium {
    /// How long a request waits for a block.
    pub const LIMIT: Duration = Duration::from_secs(25);

    /// Founds the group `name`, whose only partner is `firm`.
    pub async fn found(node: &Api, name: &str, firm: &str) -> Result<Self> {
        let created = node.create_consortium(name, "quorate_dev", firm).await?.answer;
        Ok(Self { id: created.group_id, seed: created.seed, partners: vec![node.clone()] })
    }

    /// Makes a node's member a partner.
    pub async fn admit(&mut self, node: &Api, firm: &str) -> Result<()> {
        self.admit_as(MemberRole::Partner, node, firm).await?;
        self.partners.push(node.clone());
        Ok(())
    }

    /// As [`Self::admit`], in any role. The node does not vote on later proposals.
    pub async fn admit_as(&self, role: MemberRole, node: &Api, firm: &str) -> Result<()> {
        let (founder, options) = (&self.partners[0], ProposalOptions::default());
        let made = founder.invite(&self.id, firm, role, None, &options).await?.answer;
        let joined = node.join_group(&made.invitation, false).await?;
        self.approve(&Self::id_of(made.act.proposed)?, Some(&joined.user_pubkey)).await?;
        invited::wait(node, &joined, Some(4 * Self::LIMIT), |_| ()).await.map(drop)
    }

    /// The id of the proposal that an act of the founder has made.
    pub fn id_of(proposed: Proposed) -> Result<String> {
        let alone = || CliError::failed("the founder has acted without a proposal");
        proposed.proposal_id.ok_or_else(alone)
    }

    /// Lets a majority approve a proposal of the founder, and waits until all nodes have its effect.
    /// The approval of an invitation can name the `newcomer`'s key.
    pub async fn approve(&self, id: &str, newcomer: Option<&str>) -> Result<()> {
        let known = async |node: &Api| {
            let proposal = async || look(node.proposal(&self.id, id).await.map(Some));
            until("the proposal", Self::LIMIT, proposal).await
        };
        for node in self.partners.iter().skip(1).take(self.partners.len() / 2) {
            known(node).await?;
            match newcomer {
                Some(key) => node.approve_key(&self.id, id, key).await?,
                None => node.vote(&self.id, id, Verdict::Approve).await?,
            };
        }
        for node in &self.partners {
            known(node).await?;
            let ended = node.wait_for_proposal(&self.id, id, Until::Ended, Self::LIMIT).await?;
            if ended.status != ProposalStatus::Done {
                return Err(CliError::failed(format!("proposal {id} is {}", ended.status.name())));
            }
        }
        Ok(())
    }
}
