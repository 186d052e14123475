//! The steps of `quorate dev` in which firms found a consortium, and none of them can set a rule alone.

use std::time::Duration;

use quorate_client::answers::consortium::ProposalStatus;
use quorate_client::answers::error::Cause;
use quorate_client::calls::consortium::{ProposalOptions, Until};
use quorate_client::calls::kv::WriteOptions;
use quorate_client::calls::own::WritersAction;
use quorate_client::{Api, ApiError, KvApi};

use super::Steps;
use crate::cluster::{Cluster, Consortium};
use crate::error::{CliError, Result};

/// The group's name.
pub const GROUP: &str = "trade";
/// The partners, on the first nodes. This tour takes three, or two in a network with one producer.
pub const FIRMS: [&str; 4] = ["Alice GmbH", "Bob Ltd", "Carol SA", "Dave Inc"];
const LIMIT: Duration = Consortium::LIMIT;

/// Runs the steps, and returns commands to try on the group.
pub async fn run(cluster: &Cluster, steps: &mut Steps) -> Result<String> {
    let nodes = Vec::from_iter(cluster.members().take(3).map(|node| node.api()));
    let firms = form(&nodes, steps).await?;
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

/// Runs the steps that make a partner of each node.
pub async fn form(nodes: &[Api], steps: &mut Steps) -> Result<Consortium> {
    form_named(nodes, &FIRMS, steps).await
}

/// As [`form`], with a name for each node's firm.
pub async fn form_named(nodes: &[Api], names: &[&str], steps: &mut Steps) -> Result<Consortium> {
    let mut firms = steps.run("found-consortium", found(&nodes[0], names[0])).await?;
    steps.run("invite-partners", firms.invite(nodes, names)).await?;
    Ok(firms)
}

async fn found(founder: &Api, name: &str) -> Result<(Consortium, String)> {
    let firms = Consortium::found(founder, GROUP, name).await?;
    let what = format!("{name} founds the closed group {GROUP}, {}", firms.id);
    Ok((firms, what))
}

impl Consortium {
    async fn invite(&mut self, nodes: &[Api], names: &[&str]) -> Result<((), String)> {
        for (node, name) in nodes.iter().zip(names).skip(1) {
            self.admit(node, name).await?;
        }
        let owners = self.partners[self.partners.len() - 1].owners(&self.id).await?;
        let (names, needed) = (names[..self.partners.len()].join(", "), owners.threshold);
        Ok(((), format!("{names} order and own it; {needed} must approve a proposal")))
    }

    /// The founder asks for a rule about `tracking`, and waits until its proposal is in a block.
    async fn propose(&self, writer: &str) -> Result<String> {
        let (founder, options) = (&self.partners[0], ProposalOptions::default());
        let action = WritersAction::Set { writers: vec![writer.to_owned()], everyone: false };
        let change = founder.change_writers(&self.id, ("tracking", ""), &action, &options).await?;
        let id = Self::id_of(change.proposed)?;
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
        Ok((
            id,
            format!(
                "the founder's rule that only {} writes `tracking` waits for approval",
                FIRMS[1]
            ),
        ))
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
        Ok((id, "the founder cannot take `tracking` back: that also requires approval".to_owned()))
    }
}
