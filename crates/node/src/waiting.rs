//! What a group waits for, in the same form for status, log, metrics and health checks, and for every kind of
//! group.

use std::fmt::Display;
use std::time::{SystemTime, UNIX_EPOCH};

use quorate_consensus::raft::NodeId;
use quorate_ledger::ids::GroupId;
use quorate_p2p::{Network, Reachability};
use quorate_replica::api::{Awaited, MissingMember, WaitingFor};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::node::Hosted;

/// A member whose part is missing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Missing {
    /// Its key; for a node of a `cft` group the node's id.
    pub key: String,
    /// The peer that has the member, if known.
    pub peer: Option<String>,
    /// The address at which this node has tried to reach it, if any.
    pub address: Option<String>,
    /// For a node of a `cft` group: the address of its API, as the ledger has it.
    pub api_address: Option<String>,
    /// When it was last heard, milliseconds since the Unix epoch.
    pub since_ms: u64,
    /// Why it cannot be reached, if known: an identifier for programs, and a text.
    pub reason: Option<(&'static str, String)>,
}

impl Missing {
    fn new(
        key: &impl Display,
        api_address: Option<String>,
        since_ms: u64,
        found: Reachability,
    ) -> Self {
        let silent = || ("connected", "it is connected, but its part does not come".to_owned());
        let reason = found.reason.map(|reason| (reason.code(), reason.to_string()));
        Self {
            key: key.to_string(),
            peer: found.peer.map(|peer| peer.to_string()),
            address: found.address.as_ref().map(ToString::to_string),
            api_address,
            since_ms,
            reason: reason.or_else(|| found.connected.then(silent)),
        }
    }
}

/// What a group waits for while it makes no progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Standstill {
    /// What makes no progress.
    pub what: Awaited,
    /// When this node last saw progress, milliseconds since the Unix epoch.
    pub since_ms: u64,
    /// The missing members; empty if this node cannot tell.
    pub members: Vec<Missing>,
    /// How many members have done their part, if this node can tell.
    pub there: Option<usize>,
    /// How many members have to do their part.
    pub needed: usize,
}

impl Standstill {
    /// What a group waits for; `None` while it makes progress.
    #[must_use]
    pub fn of(group: &Hosted, network: &Network) -> Option<Self> {
        match group {
            Hosted::Group(group) => {
                let live = group.live();
                let waiting = live.status.waiting_for.as_ref()?;
                let missing = |member: &MissingMember| {
                    let found = network.reachability(group.id(), &member.member);
                    Missing::new(&member.member, None, member.since.0, found)
                };
                Some(Self::new(waiting, missing))
            }
            Hosted::Service(service) => {
                let live = service.live();
                let waiting = live.status.waiting_for.as_ref()?;
                let missing = |member: &MissingMember<NodeId>| {
                    let node = live.nodes.iter().find(|node| node.node_id == member.member);
                    let found = node.map(|node| network.reachability_of(&node.peer));
                    let address = node.map(|node| node.rpc_address.clone());
                    let address = address.filter(|address| !address.is_empty());
                    let found = found.unwrap_or_default();
                    Missing::new(&member.member, address, member.since.0, found)
                };
                Some(Self::new(waiting, missing))
            }
        }
    }

    fn new<M>(waiting: &WaitingFor<M>, missing: impl Fn(&MissingMember<M>) -> Missing) -> Self {
        Self {
            what: waiting.what,
            since_ms: waiting.since.0,
            members: waiting.members.iter().map(missing).collect(),
            there: waiting.there,
            needed: waiting.needed,
        }
    }

    /// The JSON that the API shows at `now_ms`.
    #[must_use]
    pub fn to_json(&self, now_ms: u64) -> Value {
        let seconds = |since_ms: u64| now_ms.saturating_sub(since_ms) / 1000;
        let members = self.members.iter().map(|member| {
            json!({
                "key": member.key,
                "peer": member.peer,
                "address": member.address,
                "api_address": member.api_address,
                "since": utc(member.since_ms),
                "seconds": seconds(member.since_ms),
                "reason": member.reason.as_ref().map(|(_, text)| text),
                "reason_code": member.reason.as_ref().map(|(code, _)| code),
            })
        });
        json!({
            "what": self.what.name(),
            "since": utc(self.since_ms),
            "seconds": seconds(self.since_ms),
            "members": members.collect::<Vec<_>>(),
            "there": self.there,
            "needed": self.needed,
        })
    }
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
