//! What a group waits for, in the same form for status, log, metrics and health checks, and for every kind of
//! group.

use std::fmt::Display;
use std::time::{SystemTime, UNIX_EPOCH};

use quorate_client::answers::own::{AwaitedMember, Standstill};
use quorate_consensus::raft::NodeId;
use quorate_ledger::ids::GroupId;
use quorate_p2p::{Network, Reachability};
use quorate_replica::api::{Awaited, MissingMember, WaitingFor};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::node::Hosted;

/// What a group waits for; `None` while it makes progress.
#[must_use]
pub fn of(group: &Hosted, network: &Network) -> Option<Standstill> {
    match group {
        Hosted::Group(group) => {
            let find = |member: &_| (network.reachability(group.id(), member), None);
            Some(standstill(group.live().status.waiting_for.as_ref()?, find))
        }
        Hosted::Service(service) => {
            let live = service.live();
            let find = |id: &NodeId| {
                let node = live.nodes.iter().find(|node| node.node_id == *id);
                let found = node.map(|node| network.reachability_of(&node.peer));
                let address = node.map(|node| node.rpc_address.clone());
                (found.unwrap_or_default(), address.filter(|address| !address.is_empty()))
            };
            Some(standstill(live.status.waiting_for.as_ref()?, find))
        }
    }
}

/// `find` gives the way to a member's node, and the address of its API.
fn standstill<M: Display>(
    waiting: &WaitingFor<M>,
    find: impl Fn(&M) -> (Reachability, Option<String>),
) -> Standstill {
    let members = waiting.members.iter().map(|MissingMember { member, since }| {
        let (found, api_address) = find(member);
        let silent = || ("connected", "it is connected, but its part does not come".to_owned());
        let reason = found.reason.map(|reason| (reason.code(), reason.to_string()));
        let (code, reason) = reason.or_else(|| found.connected.then(silent)).unzip();
        AwaitedMember {
            key: member.to_string(),
            peer: found.peer.map(|peer| peer.to_string()),
            address: found.address.as_ref().map(ToString::to_string),
            api_address,
            since: utc(since.0),
            seconds: seconds_since(since.0),
            reason,
            reason_code: code.map(str::to_owned),
        }
    });
    Standstill {
        what: waiting.what.name().to_owned(),
        since: utc(waiting.since.0),
        seconds: seconds_since(waiting.since.0),
        members: members.collect(),
        there: waiting.there,
        needed: waiting.needed,
    }
}

/// The age of a time in milliseconds since the Unix epoch.
#[must_use]
pub fn seconds_since(ms: u64) -> u64 {
    now_ms().saturating_sub(ms) / 1000
}

/// The wall clock, milliseconds since the Unix epoch.
#[must_use]
pub fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// A time as RFC 3339 writes it, to the second.
#[must_use]
pub fn utc(ms: u64) -> String {
    let seconds = i64::try_from(ms / 1000).unwrap_or(i64::MAX);
    let at = OffsetDateTime::from_unix_timestamp(seconds);
    at.ok().and_then(|at| at.format(&Rfc3339).ok()).unwrap_or_default()
}

fn names<M: Display>(waiting: &WaitingFor<M>) -> String {
    let names: Vec<String> =
        waiting.members.iter().map(|missing| missing.member.to_string()).collect();
    if names.is_empty() { "not known here".to_owned() } else { names.join(", ") }
}

/// Sets the metrics of a group that has just been opened, so that they exist before anything is wrong.
pub fn opened(group: GroupId) {
    metrics::gauge!("quorate_members_missing", "group" => group.to_string()).set(0.0);
}

/// Sets a group's gauges to 0 when this node closes the group, so that alerts about it end. `last` is what the
/// group waited for last.
pub fn closed<M>(group: GroupId, last: Option<&WaitingFor<M>>) {
    opened(group);
    let label = || group.to_string();
    metrics::gauge!("quorate_stalled", "group" => label()).set(0.0);
    if let Some(waiting) = last {
        let what = waiting.what.name();
        metrics::gauge!("quorate_waiting", "group" => label(), "what" => what).set(0.0);
    }
}

/// Updates the log and the metrics when a group begins or ceases to wait. Called whenever its status has
/// changed.
pub fn tell<M: Display>(
    group: GroupId,
    before: Option<&WaitingFor<M>>,
    after: Option<&WaitingFor<M>>,
) {
    let (was, is) = (before.map(|waiting| waiting.what), after.map(|waiting| waiting.what));
    let count = |waiting: Option<&WaitingFor<M>>| waiting.map_or(0, |w| w.members.len());
    if (was, count(before)) == (is, count(after)) {
        return;
    }
    let label = || group.to_string();
    metrics::gauge!("quorate_members_missing", "group" => label()).set(count(after) as f64);
    if was == is {
        return;
    }
    let waits = |what: Awaited| metrics::gauge!("quorate_waiting", "group" => label(), "what" => what.name());
    if let Some(what) = was {
        waits(what).set(0.0);
    }
    match (before, after) {
        (_, Some(waiting)) => {
            waits(waiting.what).set(1.0);
            let (what, since) = (waiting.what.name(), utc(waiting.since.0));
            let (missing, needed) = (names(waiting), waiting.needed);
            let there = waiting.there.map_or_else(|| "?".to_owned(), |there| there.to_string());
            let text = match waiting.what {
                Awaited::ConsensusChange => {
                    "a consensus change waits for members; the group goes on"
                }
                Awaited::Join => "this node waits to be let into the group",
                _ => "the group stands still",
            };
            tracing::warn!(%group, what, since, missing, there, needed, "{text}");
        }
        (Some(waited), None) => {
            let (what, since, missing) = (waited.what.name(), utc(waited.since.0), names(waited));
            tracing::info!(%group, what, since, missing, "no longer waits for members");
        }
        (None, None) => {}
    }
}

#[cfg(test)]
mod tests {
    use quorate_consensus::core::Time;
    use quorate_ledger::ids::GroupId;
    use quorate_replica::api::{Awaited, MissingMember, WaitingFor};

    #[test]
    fn nobody_is_warned_of_a_group_that_was_left() {
        let metrics = crate::telemetry::metrics().expect("there is no other recorder");
        let group = GroupId(uuid::Uuid::new_v4());
        let since = Time(0);
        let members = vec![MissingMember { member: "a", since }];
        let waiting =
            WaitingFor { what: Awaited::Epoch, since, members, there: Some(1), needed: 2 };
        let warnings = || {
            let lines = metrics.render();
            let id = group.to_string();
            lines.lines().filter(|line| line.contains(&id) && line.ends_with(" 1")).count()
        };
        super::tell(group, None, Some(&waiting));
        assert_eq!(warnings(), 2);
        super::closed(group, Some(&waiting));
        assert_eq!(warnings(), 0);
    }

    #[test]
    fn times_are_written_as_rfc_3339_wants_them() {
        assert_eq!(super::utc(0), "1970-01-01T00:00:00Z");
        assert_eq!(super::utc(1_709_210_096_999), "2024-02-29T12:34:56Z");
        assert_eq!(super::utc(u64::MAX), "");
    }
}
