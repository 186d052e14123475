//! Real nodes under network faults: machines are cut off without notice, come back under other addresses, and
//! lose the bootstrap node through which they met. After each fault no acknowledged post is missing, and
//! every group orders again within 15 s.
//!
//! Each test prints how long that took. `make test-network` runs the short form, with shorter cuts, less load
//! and no limit of time, for machines of any speed; `QUORATE_TEST_FORM=long` chooses the long one.

mod lab;

use std::collections::BTreeSet;

use quorate_cli::cluster::{GroupNode, PostResults, Poster};
use quorate_tests::prelude::*;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::cft::{Writer, has_all};
use lab::Lab;

/// Time between two posts of the background load.
const POSTS: Duration = Duration::from_millis(50);

/// How much a test does.
struct Form {
    /// How long machines are cut off. In the long form, longer than their connections survive.
    cut: Duration,
    /// Nodes under load.
    nodes: usize,
    /// Posts a second through each of them.
    rate: u32,
    /// How long they are posted.
    load: Duration,
    /// Every group must order again this long after its network is whole.
    again: Duration,
}

impl Form {
    fn chosen() -> Self {
        match std::env::var("QUORATE_TEST_FORM").as_deref() {
            Ok("short") => Self {
                cut: Duration::from_secs(25),
                nodes: 7,
                rate: 20,
                load: Duration::from_secs(10),
                again: LIMIT,
            },
            Ok("long") | Err(_) => Self {
                cut: Duration::from_secs(90),
                nodes: 15,
                rate: 200,
                load: Duration::from_secs(60),
                again: Duration::from_secs(15),
            },
            Ok(other) => panic!("QUORATE_TEST_FORM is short or long, not {other}"),
        }
    }
}

/// Groups under test, with what each has acknowledged.
struct Groups {
    groups: Vec<Group>,
    posters: Vec<Poster>,
}

impl Groups {
    /// A group ordered by `producers` and used by all nodes, for each of these committees. Posts begin
    /// at once, through every node in turn.
    async fn form(lab: &Lab, committees: &[&[&str]]) -> Self {
        let mut all = Self { groups: Vec::new(), posters: Vec::new() };
        for producers in committees {
            let group = form(lab, producers).await;
            let apis = group.members.iter().map(|member| member.api.clone()).collect();
            all.posters.push(Poster::start(apis, &group.id, POSTS));
            all.groups.push(group);
        }
        all
    }

    /// Waits until every group orders a post of every node everywhere, and says how long that took.
    async fn order_again(&self, what: &str) -> Duration {
        let begin = Instant::now();
        let mut posts = JoinSet::new();
        for group in &self.groups {
            for member in &group.members {
                posts.spawn(ordered_everywhere(group.clone(), member.clone()));
            }
        }
        let mut last = String::new();
        while let Some(ended) = posts.join_next().await {
            last = ended.expect("no panic");
        }
        let took = begin.elapsed();
        eprintln!(
            "{what}: after {took:.1?} {last} was the last whose post is in a block everywhere"
        );
        took
    }

    /// Ends the posts. Each acknowledged one is in exactly one block, the same on all nodes.
    async fn lost_nothing(self) {
        for (group, poster) in self.groups.iter().zip(self.posters) {
            let posted = poster.finish().await.expect("posting does not end early");
            assert!(posted.trxs.len() > 50, "the load was real: {}", posted.trxs.len());
            all_there(group, &posted.trxs).await;
        }
    }
}

/// Creates a group on the first of these nodes, lets all nodes join, and lets these order it.
async fn form(lab: &Lab, producers: &[&str]) -> Group {
    let owner = lab.node(producers[0]);
    let mut group = Group::create(owner, "network test").await.expect("a group");
    let others = lab.nodes().iter().filter(|node| node.role() != Role::Bootstrap);
    for node in others.filter(|node| node.name() != owner.name()) {
        group.join(node).await.expect("a node joins");
    }
    if producers.len() > 1 {
        group.produce(producers).await.expect("all of them produce");
    }
    group
}

/// Posts through a member's node and waits until every node has the post in a block; names the member.
async fn ordered_everywhere(group: Group, member: GroupNode) -> String {
    let post = note(&format!("{} is back", member.name));
    let what = format!("{} taking a post", member.name);
    let trx =
        wait(&what, || async { look(member.api.post_content(&group.id, &post).await.map(Some)) })
            .await;
    everywhere(&group, &[trx]).await;
    format!("{} in the group of {}", member.name, group.owner().name)
}

/// Fails if a group took too long. Called last, so that a test reports more important failures first.
fn in_time(took: &[(&str, Duration)]) {
    for (what, duration) in took {
        eprintln!("{what}: every group orders again after {duration:.1?}");
    }
    let again = Form::chosen().again;
    let late: Vec<_> = took.iter().filter(|(_, duration)| *duration > again).collect();
    assert!(late.is_empty(), "later than {again:?}: {late:?}");
}

/// Four producers and a user, who met through a bootstrap node.
async fn five(lab: &mut Lab) {
    lab.start("bootstrap", Role::Bootstrap).await;
    for name in ["p1", "p2", "p3", "p4"] {
        lab.start(name, Role::Producer).await;
    }
    lab.start("u1", Role::User).await;
}

const FOUR: &[&str] = &["p1", "p2", "p3", "p4"];
const ONE: &[&str] = &["p2"];

#[test]
#[ignore = "needs root and network namespaces: make test-network"]
fn nodes_that_were_cut_off_without_a_word_come_back() {
    lab::on(|mut lab| async move {
        let form = Form::chosen();
        five(&mut lab).await;
        let groups = Groups::form(&lab, &[FOUR, ONE]).await;
        let mut took = Vec::new();
        for (what, names) in [
            ("a producer and the user were cut off", vec!["p4", "u1"]),
            ("half of the producers were cut off", vec!["p1", "p2"]),
        ] {
            lab.cut(&names);
            sleep(form.cut).await;
            lab.heal();
            took.push((what, groups.order_again(what).await));
        }
        groups.lost_nothing().await;
        lab.stop().await;
        in_time(&took);
    });
}

#[test]
#[ignore = "needs root and network namespaces: make test-network"]
fn nodes_come_back_under_other_addresses() {
    lab::on(|mut lab| async move {
        let form = Form::chosen();
        five(&mut lab).await;
        let groups = Groups::form(&lab, &[FOUR, ONE]).await;
        let mut took = Vec::new();

        lab.readdress("u1", 1);
        lab.readdress("p2", 2);
        let what = "addresses changed while nodes ran";
        took.push((what, groups.order_again(what).await));

        let away = ["p3", "u1"];
        lab.cut(&away);
        sleep(form.cut).await;
        lab.readdress("p3", 3);
        lab.readdress("u1", 4);
        lab.heal();
        let what = "nodes were cut off and came back under other addresses";
        took.push((what, groups.order_again(what).await));

        // The filter also drops the resets that the operating system sends for a process that is gone.
        lab.cut(&away);
        lab.kill(&away);
        lab.readdress("p3", 5);
        lab.readdress("u1", 6);
        lab.heal();
        lab.restart(&away).await;
        let what = "nodes lost their power and started again under other addresses";
        took.push((what, groups.order_again(what).await));

        groups.lost_nothing().await;
        lab.stop().await;
        in_time(&took);
    });
}

#[test]
#[ignore = "needs root and network namespaces: make test-network"]
fn all_nodes_start_again_without_the_node_through_which_they_met() {
    lab::on(|mut lab| async move {
        five(&mut lab).await;
        let groups = Groups::form(&lab, &[FOUR, ONE]).await;
        sleep(Duration::from_secs(5)).await;
        let members = ["p1", "p2", "p3", "p4", "u1"];
        lab.kill(&["bootstrap"]);
        lab.kill(&members);
        lab.restart(&members).await;
        let what = "all were started again without the bootstrap node";
        let took = groups.order_again(what).await;
        groups.lost_nothing().await;
        lab.stop().await;
        in_time(&[(what, took)]);
    });
}

/// Posts through these members' nodes for a while, at `rate` a second through each, and returns the results.
/// Several posts are under way at a time, so that the rate does not depend on how long one takes.
async fn load(group: &Group, through: &[GroupNode], rate: u32, length: Duration) -> PostResults {
    const LANES: u32 = 8;
    let begin = Instant::now();
    let every = Duration::from_secs(1) * LANES / rate;
    let lanes = through.iter().flat_map(|member| (0..LANES).map(|_| vec![member.api.clone()]));
    let posters: Vec<Poster> = lanes.map(|api| Poster::start(api, &group.id, every)).collect();
    sleep(length).await;
    let mut ends: JoinSet<_> = posters.into_iter().map(Poster::finish).collect();
    let mut all = PostResults::default();
    while let Some(ended) = ends.join_next().await {
        let posted = ended.expect("no panic").expect("posting does not end early");
        all.trxs.extend(posted.trxs);
        all.refused += posted.refused;
        if !posted.trouble.is_empty() {
            all.trouble = posted.trouble;
        }
    }
    eprintln!(
        "through {} nodes: {:.0} of {} posts a second were acknowledged, {} were refused {}",
        through.len(),
        all.trxs.len() as f64 / begin.elapsed().as_secs_f64(),
        rate as usize * through.len(),
        all.refused,
        all.trouble,
    );
    all
}

#[test]
#[ignore = "needs root and network namespaces: make test-network"]
fn nothing_is_lost_under_load_on_many_nodes() {
    lab::on(|mut lab| async move {
        let form = Form::chosen();
        lab.start("bootstrap", Role::Bootstrap).await;
        for n in 1..=form.nodes {
            let role = if n <= 4 { Role::Producer } else { Role::User };
            lab.start(&format!("n{n}"), role).await;
        }
        let group = self::form(&lab, &["n1", "n2", "n3", "n4"]).await;

        let last = &group.members[form.nodes - 1..];
        let one = load(&group, last, form.rate, Duration::from_secs(5)).await;
        all_there(&group, &one.trxs).await;

        let all = load(&group, &group.members, form.rate, form.load).await;
        let begin = Instant::now();
        let owner = &group.owner().api;
        let before = owner.consensus(&group.id).await.expect("an answer").curr_block_id;
        // Producers that have ordered the whole load make no block without a further post. If the node
        // refuses this one, others are still waiting for a block.
        let _ = owner.post_content(&group.id, &note("after the load")).await;
        wait("another block", || async {
            let now = owner.consensus(&group.id).await;
            look(now.map(|now| (now.curr_block_id > before).then_some(())))
        })
        .await;
        let again = begin.elapsed();
        all_there(&group, &all.trxs).await;
        lab.stop().await;
        in_time(&[("after the load", again)]);
    });
}

/// Waits until each of these trxs is in exactly one block, and all nodes have the same blocks.
async fn all_there(group: &Group, posted: &[String]) {
    let begin = Instant::now();
    let mut missing: BTreeSet<&str> = posted.iter().map(String::as_str).collect();
    let mut seen = BTreeSet::new();
    let mut head = 0;
    while !missing.is_empty() {
        assert!(begin.elapsed() < LIMIT, "{} acknowledged posts are lost", missing.len());
        let now = group.level().await.expect("all nodes come to the same height");
        for id in head + 1..=now {
            for trx in trxs_of(group.owner(), &group.id, id).await {
                missing.remove(trx.as_str());
                assert!(seen.insert(trx), "a trx is in two blocks");
            }
        }
        if now == head {
            sleep(Duration::from_millis(100)).await;
        }
        head = now;
    }
    let mut hashes = BTreeSet::new();
    for member in &group.members {
        let block = member.api.block(&group.id, head).await.expect("an answer").expect("a block");
        hashes.insert(block.answer.block.block_hash);
    }
    assert_eq!(hashes.len(), 1, "the hash of a block covers all blocks before it");
    let (count, took) = (posted.len(), begin.elapsed());
    eprintln!("{count} posts were acknowledged; after {took:.1?} each is in one block");
}

async fn trxs_of(member: &GroupNode, group: &str, block: u64) -> Vec<String> {
    let block = member.api.block(group, block).await.expect("an answer");
    let block = block.expect("a node has the blocks up to its head");
    block.answer.block.trxs.into_iter().map(|trx| trx.trx_id).collect()
}

/// Checks that a service of so many nodes goes on after its leader was cut off from the others.
fn service_after_a_cut(nodes: usize) {
    lab::on(|mut lab| async move {
        let form = Form::chosen();
        for n in 1..=nodes {
            lab.start(&format!("p{n}"), Role::Producer).await;
        }
        let group = CftGroup::form(lab.nodes(), "network test").await.expect("a service");
        let mut writer = Writer::start(&group);
        let mut took = Vec::new();
        for what in ["the leader was cut off", "the leader was cut off again"] {
            writer.writes_more(20).await;
            let leader = group.leader().await.expect("a leader").name.clone();
            lab.cut(&[&leader]);
            sleep(form.cut).await;
            lab.heal();
            let begin = Instant::now();
            let names: Vec<&str> = group.nodes.iter().map(|node| node.name.as_str()).collect();
            writer.writes_more(1).await;
            group.level(&names).await.expect("every node commits");
            took.push((what, begin.elapsed()));
        }
        let done = writer.finish().await;
        has_all(&group, &done).await;
        lab.stop().await;
        in_time(&took);
    });
}

#[test]
#[ignore = "needs root and network namespaces: make test-network"]
fn a_service_of_two_goes_on_after_a_cut() {
    service_after_a_cut(2);
}

#[test]
#[ignore = "needs root and network namespaces: make test-network"]
fn a_service_of_three_goes_on_after_a_cut() {
    service_after_a_cut(3);
}

#[test]
#[ignore = "needs root and network namespaces: make test-network"]
fn a_missing_member_that_listened_on_all_interfaces_is_shown_at_its_machines_address() {
    lab::on(|mut lab| async move {
        for name in ["p1", "p2"] {
            lab.start(name, Role::Producer).await;
        }
        let group = form(&lab, &["p1", "p2"]).await;
        lab.kill(&["p2"]);
        let member = |status: &Value| status["waiting_for"]["members"][0].clone();
        let is_named = |status: &Value| member(status)["address"].is_string();
        let status = status_when(&group.owner().api, &group.id, "an address", is_named).await;
        let missing = member(&status);
        assert!(missing["address"].to_string().contains("/ip4/10.77.0.2/"), "{missing}");
        assert_eq!(missing["reason_code"], "refused");
        lab.stop().await;
    });
}
