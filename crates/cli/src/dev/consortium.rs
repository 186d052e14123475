//! The steps of `quorate dev` in which firms found a consortium, and none of them can set a rule alone.

use std::time::Duration;

use quorate_client::answers::consortium::{MemberRole, ProposalStatus, Proposed, Verdict};
use quorate_client::answers::error::Cause;
use quorate_client::calls::consortium::{ProposalOptions, Until};
use quorate_client::calls::kv::WriteOptions;
use quorate_client::calls::own::WritersAction;
use quorate_client::{Api, ApiError, KvApi};

use super::Steps;
use crate::cluster::Cluster;
use crate::commands::join::invited;
use crate::error::{CliError, Result};
use crate::wait::{look, until};

/// The group's name.
const GROUP: &str = "trade";
/// The partners, on the first nodes. A network with one producer has room for two.
const FIRMS: [&str; 3] = ["Alice GmbH", "Bob Ltd", "Carol SA"];
/// How long a request waits for a block.
const LIMIT: Duration = Duration::from_secs(25);

/// A consortium, and the nodes of its partners.
struct Consortium {
    id: String,
    partners: Vec<Api>,
}

/// Runs the steps, and returns commands to try on the group.
pub async fn run(cluster: &Cluster, steps: &mut Steps) -> Result<String> {
    let nodes = Vec::from_iter(cluster.members().take(FIRMS.len()).map(|node| node.api()));
    let mut firms = steps.run("found-consortium", found(&nodes[0])).await?;
    steps.run("invite-partners", firms.invite(&nodes[1..])).await?;
    let rule = steps.run("founder-alone", firms.propose_alone()).await?;
    steps.run("approve-proposal", firms.approve_rule(&rule)).await?;
    let open = steps.run("open-proposal", firms.leave_open()).await?;
    let (alice, bob) = (nodes[0].url(), nodes[1].url());
    Ok(format!(
        "\n\nIn the consortium, {} waits for an approval, here or at {bob}/:\n  \
         quorate group members {GROUP} --api {alice}\n  \
         quorate proposal list {GROUP} --api {bob}\n  \
         quorate proposal approve {GROUP} {open} --api {bob}\n  \
         quorate kv history tracking 1001 --group {GROUP} --api {alice}",
        FIRMS[0]
    ))
}

async fn found(founder: &Api) -> Result<(Consortium, String)> {
    let id = founder.create_consortium(GROUP, "quorate_dev", FIRMS[0]).await?.answer.group_id;
    let what = format!("{} founds the closed group {GROUP}, {id}", FIRMS[0]);
    Ok((Consortium { id, partners: vec![founder.clone()] }, what))
}

fn id_of(proposed: Proposed) -> Result<String> {
    proposed.proposal_id.ok_or_else(|| CliError::failed("the founder has acted without a proposal"))
}

impl Consortium {
    async fn invite(&mut self, nodes: &[Api]) -> Result<((), String)> {
        for (node, name) in nodes.iter().zip(&FIRMS[1..]) {
            let options = ProposalOptions::default();
            let invited = self.partners[0]
                .invite(&self.id, name, MemberRole::Partner, None, &options)
                .await?
                .answer;
            let joined = node.join_group(&invited.invitation, false).await?;
            self.approve(&id_of(invited.act.proposed)?, Some(&joined.user_pubkey)).await?;
            invited::wait(node, &joined, Some(4 * LIMIT)).await?;
            self.partners.push(node.clone());
        }
        let owners = self.partners[self.partners.len() - 1].owners(&self.id).await?;
        let (names, needed) = (FIRMS[..self.partners.len()].join(", "), owners.threshold);
        Ok(((), format!("{names} order and own it; {needed} must approve an act")))
    }

    /// Lets the second partner approve a proposal, if there is one, and waits until all nodes have its effect.
    /// The approval of an invitation names the `newcomer`'s key.
    async fn approve(&self, id: &str, newcomer: Option<&str>) -> Result<()> {
        let known = async |node: &Api| {
            until("the proposal", LIMIT, async || look(node.proposal(&self.id, id).await.map(Some)))
                .await
        };
        if let Some(second) = self.partners.get(1) {
            known(second).await?;
            match newcomer {
                Some(key) => second.approve_key(&self.id, id, key).await?,
                None => second.vote(&self.id, id, Verdict::Approve).await?,
            };
        }
        for node in &self.partners {
            known(node).await?;
            let status = node.wait_for_proposal(&self.id, id, Until::Ended, LIMIT).await?.status;
            if status != ProposalStatus::Done {
                return Err(CliError::failed(format!("proposal {id} is {}", status.name())));
            }
        }
        Ok(())
    }

    /// The founder asks for a rule about `tracking`, and waits until its proposal is in a block.
    async fn propose(&self, writer: &str) -> Result<String> {
        let (founder, options) = (&self.partners[0], ProposalOptions::default());
        let action = WritersAction::Set { writers: vec![writer.to_owned()], everyone: false };
        let change = founder.change_writers(&self.id, ("tracking", ""), &action, &options).await?;
        let id = id_of(change.proposed)?;
        let now = founder.wait_for_proposal(&self.id, &id, Until::Stored, LIMIT).await?;
        if !now.stored || now.status != ProposalStatus::Open {
            return Err(CliError::failed(format!(
                "proposal {id} does not wait for approvals in a block"
            )));
        }
        Ok(id)
    }

    async fn propose_alone(&self) -> Result<(String, String)> {
        let id = self.propose(FIRMS[1]).await?;
        if !self.partners[0].writers(&self.id).await?.rules.is_empty() {
            return Err(CliError::failed("the founder has set a rule alone"));
        }
        Ok((id, format!("its rule that only {} writes `tracking` stays a proposal", FIRMS[1])))
    }

    async fn approve_rule(&self, id: &str) -> Result<((), String)> {
        self.approve(id, None).await?;
        let options = WriteOptions { wait: Some(LIMIT), ..WriteOptions::default() };
        let put = async |node: &Api, value: &str| {
            KvApi::new(node.clone(), Some(&self.id))
                .put("tracking", "1001", value.into(), &options)
                .await
        };
        put(&self.partners[1], "delivered").await?;
        match put(&self.partners[0], "lost").await {
            Err(ApiError::Refused { cause: Some(Cause::NotAWriter), .. }) => Ok((
                (),
                format!("{} approves and writes; the founder's write is refused", FIRMS[1]),
            )),
            Err(error) => Err(error.into()),
            Ok(_) => Err(CliError::failed("the founder has written against the rule")),
        }
    }

    async fn leave_open(&self) -> Result<(String, String)> {
        let id = self.propose(FIRMS[0]).await?;
        Ok((
            id,
            "the founder cannot take `tracking` back: that waits for an approval, too".to_owned(),
        ))
    }
}
