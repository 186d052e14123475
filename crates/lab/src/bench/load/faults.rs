//! Kills producers under load.

use std::collections::HashSet;
use std::time::Duration;

use quorate_cli::args::LoadArgs;
use quorate_cli::cluster::{Cluster, Group, GroupNode};
use quorate_cli::error::{CliError, Result};
use quorate_client::Api;
use tokio::time::{Instant, sleep};

use super::generator::{SeenBlock, WARM_UP, WATCH_EVERY, load, sign};
use super::report::{AllKilled, Killed, round};

/// How long a killed producer stays down; the same as in `sim plan`.
const DOWN: Duration = Duration::from_secs(3);
/// Duration of the load after the killed producer restarts; much longer than it needs to catch up.
const AFTER_KILL: Duration = Duration::from_secs(15);
/// Timeout for the restarted producer to catch up.
const CATCH_UP: Duration = Duration::from_secs(30);

/// The producer to kill, and the API of another producer if there is one.
pub async fn victim(group: &Group) -> Result<(&GroupNode, &Api)> {
    let last = group.members.last().expect("a group has members");
    let victim = group.leader().await?.unwrap_or(last);
    let mut others = group.members.iter().filter(|member| member.name != victim.name);
    Ok((victim, &others.next().unwrap_or(victim).api))
}

/// Kills a producer under load, the leader if there is one, and starts it again.
pub async fn kill(cluster: &mut Cluster, group: &Group, args: &LoadArgs) -> Result<Killed> {
    let seconds = (DOWN + AFTER_KILL).as_secs();
    let signed = sign(group, &LoadArgs { seconds, ..args.clone() })?;
    let (victim, other) = victim(group).await?;
    let blow = async {
        sleep(WARM_UP).await;
        let node = cluster.node_mut(&victim.name);
        let killed = Instant::now();
        node.kill();
        sleep(DOWN).await;
        let started = Instant::now();
        node.restart().await?;
        let ready = Instant::now();
        let head = other.consensus(&group.id).await?.curr_block_id;
        let level = async {
            // The request fails until the node has opened the group.
            while victim.api.consensus(&group.id).await.map_or(0, |now| now.curr_block_id) < head {
                sleep(WATCH_EVERY).await;
            }
        };
        let late = |_| CliError::failed(format!("{} did not catch up in time", victim.name));
        tokio::time::timeout(CATCH_UP, level).await.map_err(late)?;
        Ok::<_, CliError>((killed, started, ready, Instant::now()))
    };
    let length = DOWN + AFTER_KILL;
    let ((run, _), (killed, started, ready, level)) =
        tokio::try_join!(load(group, signed, args, length), blow)?;
    let after = run.seen.iter().copied().filter(|at| *at > killed);
    let times: Vec<Instant> = std::iter::once(killed).chain(after).collect();
    let gap = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(AFTER_KILL);
    let ms = |time: Duration| round(time.as_secs_f64() * 1e3);
    Ok(Killed { gap_ms: ms(gap), start_ms: ms(ready - started), catch_up_ms: ms(level - ready) })
}

/// Kills all producers at once under load, starts them again, and then looks for every acknowledged
/// post in the ledger.
pub async fn kill_all(cluster: &mut Cluster, group: &Group, args: &LoadArgs) -> Result<AllKilled> {
    let posts = sign(group, &LoadArgs { seconds: DOWN.as_secs(), ..args.clone() })?;
    let api = &group.owner().api;
    let before = api.consensus(&group.id).await?.curr_block_id;
    let restart = async {
        sleep(WARM_UP).await;
        for member in &group.members {
            cluster.node_mut(&member.name).kill();
        }
        for member in &group.members {
            cluster.node_mut(&member.name).start()?;
        }
        cluster.ready().await
    };
    let ((mut run, rest), ()) = tokio::try_join!(load(group, posts, args, DOWN), restart)?;
    rest.wait(&mut run).await?;
    // A block that the generator has seen before the kill may be gone, so it reads all again.
    let mut lost: HashSet<_> = run.acknowledged.iter().copied().collect();
    for block in before + 1..=group.level().await? {
        for id in SeenBlock::read(api, &group.id, block).await?.ids() {
            lost.remove(&id);
        }
    }
    Ok(AllKilled { acknowledged: run.acknowledged.len(), lost: lost.len() })
}
