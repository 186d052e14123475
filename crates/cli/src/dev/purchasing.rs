//! `quorate dev --consortium`: four firms share their purchase orders.
//!
//! After the founding, the firms use the commands of the manual, so each step shows what a user would get.

use quorate_client::answers::error::Cause;
use quorate_client::calls::kv::WriteOptions;
use quorate_client::{ApiError, KvApi};
use serde::Serialize;

use super::Steps;
use super::consortium::{self, FIRMS, GROUP};
use crate::args::DevArgs;
use crate::cluster::{Cluster, Consortium, Desk};
use crate::error::{CliError, Result};
use crate::wait::{look, until};

const RULES: &[u8] = include_bytes!("purchasing/rules.toml");
const INVOICE: &[u8] = include_bytes!("purchasing/invoice.pdf");

/// The places of the firms in [`FIRMS`].
const ALICE: usize = 0;
const BOB: usize = 1;
const CAROL: usize = 2;
const DAVE: usize = 3;

/// Key, buyer, seller, item and quantity.
type Order = (&'static str, usize, usize, &'static str, u32);

const ORDERS: [Order; 6] = [
    ("1001", ALICE, BOB, "steel bolts", 500),
    ("1002", CAROL, DAVE, "pallets", 40),
    ("1003", ALICE, CAROL, "copper wire", 120),
    ("1004", DAVE, BOB, "hinges", 800),
    ("1005", BOB, ALICE, "gear boxes", 12),
    ("1006", ALICE, DAVE, "cartons", 2000),
];

#[derive(Serialize)]
struct OrderValue<'a> {
    item: &'a str,
    quantity: u32,
    buyer: &'a str,
    seller: &'a str,
    state: &'a str,
}

/// What the scene leaves for its user.
#[derive(Default, Serialize)]
pub struct Scene {
    group_id: String,
    /// The auditor's anchor, from before the first order.
    anchor: String,
    /// The proposal that waits for Bob's vote.
    proposal_id: String,
    /// Signs a browser in at Bob's node.
    link: String,
}

impl Scene {
    /// What the user can try on the running network.
    pub fn next_commands(&self, cluster: &Cluster) -> String {
        let Self { anchor, link, .. } = self;
        let (api, dir) = (&cluster.nodes()[BOB].info().api, cluster.dir().display());
        format!(
            "\nTry this as {bob}:\n  \
             export QUORATE_API={api} ANCHOR={anchor}\n  \
             quorate kv list orders --where state=open --anchor $ANCHOR\n  \
             quorate kv history orders 1001\n  \
             quorate kv copies invoices 1001\n  \
             quorate verify {dir}/invoice.json --file {dir}/invoice.pdf --anchor $ANCHOR\n\n\
             A proposal waits for the vote of {bob}. This link signs one browser in:\n  {link}",
            bob = FIRMS[BOB]
        )
    }
}

/// Runs the steps.
pub async fn run(
    _: &DevArgs,
    cluster: &mut Cluster,
    steps: &mut Steps,
    scene: &mut Scene,
) -> Result<()> {
    let start = async |cluster: &mut Cluster| {
        cluster.start_peers(FIRMS.len()).await?;
        Ok(((), "a node for each of four firms".to_owned()))
    };
    steps.start(cluster, start).await?;
    let nodes = Vec::from_iter(cluster.members().map(|node| node.api()));
    let group = consortium::form(&nodes, steps).await?;
    let firms = Firms { group, desk: Desk::new(cluster.dir(), nodes)? };
    scene.group_id.clone_from(&firms.group.id);
    scene.anchor = firms.desk.text(ALICE, &["group", "anchor", GROUP]).await?;

    steps.run("agree-on-rules", firms.agree_on_rules()).await?;
    steps.run("write-orders", firms.order()).await?;
    steps.run("rule-refuses", firms.cheat()).await?;
    steps.run("proved-query", firms.query(&scene.anchor)).await?;
    steps.run("attach-invoice", firms.attach()).await?;
    steps.run("erase-contact", firms.erase()).await?;
    steps.run("kill-partner", firms.lose_partner(cluster)).await?;
    steps.run("restart-partner", firms.regain_partner(cluster)).await?;
    steps.run("verify-offline", firms.audit(&scene.anchor)).await?;
    scene.proposal_id = steps.run("open-proposal", firms.leave_vote()).await?;
    let link =
        ["token", "create", "--name=manager", "--role=govern", "--for-group", GROUP, "--link"];
    scene.link = firms.desk.text(BOB, &link).await?;
    Ok(())
}

struct Firms {
    group: Consortium,
    desk: Desk,
}

impl Firms {
    /// Lets a firm write an order in a state.
    async fn write(
        &self,
        firm: usize,
        order: Order,
        state: &str,
    ) -> std::result::Result<(), ApiError> {
        let (key, buyer, seller, item, quantity) = order;
        let value =
            OrderValue { item, quantity, buyer: FIRMS[buyer], seller: FIRMS[seller], state };
        let options = WriteOptions { wait: Some(4 * Consortium::LIMIT), ..WriteOptions::default() };
        let maps = KvApi::new(self.group.partners[firm].clone(), Some(&self.group.id));
        maps.put("orders", key, serde_json::to_vec(&value).expect("an order is JSON"), &options)
            .await
            .map(drop)
    }

    /// The latest value of a key, as a firm's node gives it.
    async fn read(&self, firm: usize, map: &str, key: &str) -> Result<Vec<u8>> {
        self.desk.run(firm, &["kv", "get", map, key, "--consistency=linearizable"], None).await
    }

    /// Repeats a command until it succeeds.
    async fn awaits(&self, what: &str, firm: usize, words: &[&str]) -> Result<String> {
        let attempt = async || look(self.desk.text(firm, words).await.map(Some));
        Ok(until(what, 4 * Consortium::LIMIT, attempt).await?)
    }

    /// Lets Alice run a command that makes a proposal, and returns its id.
    async fn propose(&self, words: &[&str]) -> Result<String> {
        self.desk.text(ALICE, words).await?;
        self.desk.text(ALICE, &["proposal", "list", GROUP, "--ids"]).await
    }

    async fn agree_on_rules(&self) -> Result<((), String)> {
        self.desk.save("rules.toml", RULES)?;
        let id = self.propose(&["kv", "rules", "apply", "rules.toml"]).await?;
        self.group.approve(&id, None).await?;
        Ok((
            (),
            "the buyer orders and pays, the seller ships; three firms have approved that"
                .to_owned(),
        ))
    }

    async fn order(&self) -> Result<((), String)> {
        for order in ORDERS {
            self.write(order.1, order, "open").await?;
        }
        self.write(BOB, ORDERS[0], "shipped").await?;
        self.write(DAVE, ORDERS[1], "shipped").await?;
        Ok(((), format!("the firms place {} orders, and two are shipped", ORDERS.len())))
    }

    async fn cheat(&self) -> Result<((), String)> {
        let (key, buyer, seller, item, quantity) = ORDERS[3];
        match self.write(seller, (key, buyer, seller, item, 2 * quantity), "shipped").await {
            Err(ApiError::Refused { cause: Some(Cause::RefusedByRule), .. }) => {
                Ok(((), format!("{} cannot double the quantity of order {key}", FIRMS[seller])))
            }
            Err(error) => Err(error.into()),
            Ok(()) => Err(CliError::failed("the seller has changed an order against the rule")),
        }
    }

    async fn query(&self, anchor: &str) -> Result<((), String)> {
        self.read(ALICE, "orders", "1001").await?;
        let own = format!("--where=buyer={}", FIRMS[ALICE]);
        let words = ["kv", "list", "orders", "--where=state=open", &own, "--anchor", anchor];
        let list = self.awaits("the index", ALICE, &words).await?;
        let is_listed = |key: &&str| list.split_whitespace().any(|word| word == *key);
        let keys = Vec::from_iter(ORDERS.iter().map(|order| order.0).filter(is_listed));
        if keys != ["1003", "1006"] {
            return Err(CliError::failed(format!("the list has other orders:\n{list}")));
        }
        Ok((
            (),
            format!(
                "the open orders of {} are {}, and none is left out",
                FIRMS[ALICE],
                keys.join(" and ")
            ),
        ))
    }

    async fn attach(&self) -> Result<((), String)> {
        self.desk.save("invoice.pdf", INVOICE)?;
        let put = ["kv", "put", "invoices", "1001", "-", "--detached", "--reader", FIRMS[ALICE]];
        self.desk.run(BOB, &put, Some("invoice.pdf")).await?;
        if self.read(ALICE, "invoices", "1001").await? != INVOICE {
            return Err(CliError::failed("the buyer gets another invoice"));
        }
        if self.read(CAROL, "invoices", "1001").await.is_ok() {
            return Err(CliError::failed("a third firm gets the invoice"));
        }
        let [alice, bob, carol, _] = FIRMS;
        Ok(((), format!("{bob} attaches a PDF; {alice} reads it, and {carol} cannot")))
    }

    async fn erase(&self) -> Result<((), String)> {
        self.desk
            .text(ALICE, &["kv", "put", "contacts", "1001", "alice@example.com", "--detached"])
            .await?;
        self.desk.text(ALICE, &["kv", "erase", "contacts", "1001"]).await?;
        self.awaits("the confirmations", ALICE, &["kv", "copies", "contacts", "1001", "--strict"])
            .await?;
        Ok(((), "a contact person is erased, and all four nodes confirm that".to_owned()))
    }

    async fn lose_partner(&self, cluster: &mut Cluster) -> Result<((), String)> {
        self.awaits("a whole committee", DAVE, &["group", "status", GROUP, "--strict"]).await?;
        cluster.nodes_mut()[DAVE].kill();
        self.write(ALICE, ORDERS[0], "paid").await?;
        self.write(CAROL, ORDERS[2], "shipped").await?;
        Ok(((), format!("the node of {} is killed, and the others pay and ship", FIRMS[DAVE])))
    }

    async fn regain_partner(&self, cluster: &mut Cluster) -> Result<((), String)> {
        cluster.nodes_mut()[DAVE].restart().await?;
        self.awaits("the node to catch up", DAVE, &["group", "status", GROUP, "--strict"]).await?;
        if self.read(DAVE, "orders", "1001").await? != self.read(ALICE, "orders", "1001").await? {
            return Err(CliError::failed("the restarted node lacks the payment"));
        }
        Ok(((), "it starts again, and has what it has missed".to_owned()))
    }

    async fn audit(&self, anchor: &str) -> Result<((), String)> {
        let prove = ["kv", "get", "invoices", "1001", "--prove=invoice.json", "--anchor", anchor];
        self.desk.run(ALICE, &prove, None).await?;
        self.desk.save("forged.pdf", &[INVOICE, b" "].concat())?;
        let verify = |file| ["verify", "invoice.json", "--anchor", anchor, "--file", file];
        self.desk.text(ALICE, &verify("invoice.pdf")).await?;
        if self.desk.text(ALICE, &verify("forged.pdf")).await.is_ok() {
            return Err(CliError::failed("the proof fits a changed invoice"));
        }
        Ok((
            (),
            "with a proof and the first anchor, an auditor accepts the PDF and no other".to_owned(),
        ))
    }

    async fn leave_vote(&self) -> Result<(String, String)> {
        let id =
            self.propose(&["kv", "rules", "set", "stock", "type(new) == int && new >= 0"]).await?;
        self.awaits("the proposal", CAROL, &["proposal", "show", GROUP, &id]).await?;
        self.desk.text(CAROL, &["proposal", "approve", GROUP, &id]).await?;
        Ok((id, "a further rule has two approvals, and needs a third".to_owned()))
    }
}
