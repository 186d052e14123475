//! Reports whether the node and its groups work, for supervisors and load balancers, in the format of etcd
//! and Kubernetes.
//!
//! These paths need no token, so strangers get one line for all groups. Callers that may monitor the node get a line
//! for each, with the first digits of its id. `GET /api/v1/group/:gid/status` names groups and members in full.

use std::fmt::Write as _;

use axum::Extension;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use quorate_client::answers::own::{Finding, Health, Level};
use quorate_ledger::encoding::ids::GroupId;

use crate::Context;
use crate::http::access::{Access, Authorization, allowed};
use crate::http::input::Params;
use crate::http::route::{Endpoint, endpoint, may};

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        endpoint!(GET "/livez", Everybody, live, "Whether the process works; if not, restart it",
            [may("verbose", Text)]; gives(PlainText).statuses(&[200, 503])),
        endpoint!(GET "/readyz", Everybody, ready,
            "Whether the node can be used: its disk, its memory, its network, and each of its groups",
            [may("verbose", Text), may("exclude", Text)];
            gives(PlainText).statuses(&[200, 503]).note("one check per line; 503 if one fails").for_applications()),
    ]
}

/// One check: its name, whether it holds, and the reason or a remark.
struct HealthCheck {
    name: String,
    holds: bool,
    /// Whether the operator should act although the check holds.
    warns: bool,
    says: String,
}

impl HealthCheck {
    fn good(name: impl Into<String>, says: impl Into<String>) -> Self {
        Self { name: name.into(), holds: true, warns: false, says: says.into() }
    }

    fn warning(name: &str, says: &str) -> Self {
        Self { warns: true, ..Self::good(name, format!("warning: {says}")) }
    }

    fn bad(name: impl Into<String>, says: impl Into<String>) -> Self {
        Self { name: name.into(), holds: false, warns: false, says: says.into() }
    }
}

/// `GET /livez`. Reports only faults that a restart repairs, because supervisors restart a node
/// that fails this check. A group that makes no progress is no such fault.
async fn live(uri: Uri) -> Response {
    answer("livez", vec![HealthCheck::good("ping", "ok")], &uri)
}

/// `GET /readyz`
async fn ready(
    State(ctx): State<Context>,
    Extension(pass): Extension<Authorization>,
    parts: Parts,
) -> Response {
    let monitors = allowed(&ctx, Access::Monitor, pass.visit(), None, &parts).is_ok();
    // Before the groups: a list from the middle of the start must not pass as complete.
    let starting = ctx.node.is_starting();
    let network = &ctx.node.network();
    let groups = ctx.node.groups();
    let groups: Vec<_> = groups.iter().map(|one| (one.id(), ctx.node.health().of(one))).collect();
    let mut checks = vec![HealthCheck::good("ping", "ok")];
    if starting {
        checks.push(HealthCheck::bad("start", "the node is opening its groups"));
    }
    let stalled = groups.iter().filter(|(_, of)| of.findings.iter().any(is_stall)).count();
    checks.push(match stalled {
        // The disks of a group's nodes fill together, so a failure would take all of them out of service.
        0 => match ctx.node.disk().warning() {
            Some(warning) if monitors => HealthCheck::warning("disk", &warning),
            Some(_) => HealthCheck::warning("disk", "the disk is nearly full"),
            None => HealthCheck::good("disk", "ok"),
        },
        _ if !monitors => HealthCheck::bad("disk", "cannot be written"),
        count => HealthCheck::bad("disk", format!("cannot be written: {count} groups are stalled")),
    });
    checks.push(match ctx.node.memory().warning() {
        Some(warning) if monitors => HealthCheck::warning("memory", &warning),
        Some(_) => HealthCheck::warning("memory", "memory is low"),
        None => HealthCheck::good("memory", "ok"),
    });
    let peers = network.peers().len();
    let should_listen = !ctx.node.config().network.listen.is_empty();
    checks.push(if should_listen && network.listen_addresses().is_empty() {
        HealthCheck::bad("network", "listens nowhere")
    } else {
        HealthCheck::good("network", format!("ok, peers: {peers}"))
    });
    let mut of_groups: Vec<HealthCheck> =
        groups.iter().map(|(id, health)| check(&name_of(*id), health)).collect();
    let unopened = ctx.node.all_unopened();
    let closed = |id| HealthCheck::bad(name_of(id), "cannot be opened: see the node's log");
    of_groups.extend(unopened.iter().map(|group| closed(group.id)));
    checks.extend(if monitors { of_groups } else { vec![summary(&of_groups, &parts.uri)] });
    answer("readyz", checks, &parts.uri)
}

/// One check in place of those of all groups that the request does not exclude.
fn summary(of_groups: &[HealthCheck], uri: &Uri) -> HealthCheck {
    let excluded = Params::parse(uri.query().unwrap_or_default()).all("exclude");
    if of_groups.iter().all(|check| check.holds || excluded.contains(&check.name)) {
        HealthCheck::good("groups", "ok")
    } else {
        HealthCheck::bad("groups", "do not all work: use a token of the role monitor to see which")
    }
}

fn is_stall(finding: &Finding) -> bool {
    finding.code == "stalled"
}

/// The name of the check for a group.
fn name_of(id: GroupId) -> String {
    let id = id.to_string();
    format!("group-{}", id.split('-').next().unwrap_or(&id))
}

/// The result of the check for a group. It names no member.
fn check(name: &str, health: &Health) -> HealthCheck {
    // The check `disk` reports a stall, so that `exclude=disk` keeps the node in service for reads.
    let mut findings = health.findings.iter().filter(|finding| !is_stall(finding));
    if let Some(finding) = findings.find(|finding| finding.level == Level::Unready) {
        let says = match finding.code.as_str() {
            "stands_still" | "waits_to_join" | "behind" | "takes_state" | "pruned" => {
                finding.message.clone()
            }
            _ => format!("{}: see its status", finding.summary),
        };
        return HealthCheck::bad(name, says);
    }
    if health.works && !health.at_risk {
        let verdict = if health.findings.is_empty() { "ok" } else { "ok; see its status" };
        return HealthCheck::good(name, verdict);
    }
    let voters = health.voters.map_or_else(String::new, |voters| {
        format!(": {} of {} can vote, needed: {}", voters.available, voters.total, voters.needed)
    });
    HealthCheck::warning(name, &format!("{name} {}{voters}", health.summary))
}

/// The answer is `ok`, followed by any warnings. It has a line for each check if one fails or if the caller wants them.
fn answer(name: &str, mut checks: Vec<HealthCheck>, uri: &Uri) -> Response {
    let query = uri.query().unwrap_or_default();
    let params = Params::parse(query);
    let excluded = params.all("exclude");
    checks.retain(|check| !excluded.contains(&check.name));
    let good = checks.iter().all(|check| check.holds);
    // `verbose` usually has no value.
    let bare = query.split('&').any(|part| matches!(part, "verbose" | "verbose="));
    let verbose = bare || params.flag("verbose", false).unwrap_or(true);
    if good && !verbose {
        let warnings = checks.iter().filter(|check| check.warns);
        return warnings
            .fold("ok\n".to_owned(), |text, check| text + &check.says + "\n")
            .into_response();
    }
    let mut text = String::new();
    for HealthCheck { name, holds, says, .. } in &checks {
        let sign = if *holds { '+' } else { '-' };
        writeln!(text, "[{sign}]{name} {says}").expect("a text takes everything");
    }
    let (status, verdict) =
        if good { (StatusCode::OK, "passed") } else { (StatusCode::SERVICE_UNAVAILABLE, "failed") };
    writeln!(text, "{name} check {verdict}").expect("a text takes everything");
    (status, text).into_response()
}
