//! Why a witness lacks a group's head, for the API, the log and the metrics.

use quorate_client::answers::own::WitnessFailure;
use quorate_ledger::encoding::ids::GroupId;

/// The kinds of failure.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Reason {
    /// One of the two groups is not open on this node.
    NotOpen,
    /// The head of the witnessed group cannot be read.
    Unreadable,
    /// The witness refuses the record or the checkpoint.
    Refused,
    /// The witness has accepted the record, and has not made it final.
    NotFinal,
    /// The server does not answer.
    Unreachable,
    /// The server has cosigned more blocks than this node has.
    Ahead,
    /// The server has cosigned other blocks than this node has.
    OtherHistory,
}

impl Reason {
    /// How a witness that is a group can fail.
    pub(super) const OF_GROUPS: &[Self] =
        &[Self::NotOpen, Self::Unreadable, Self::Refused, Self::NotFinal];
    /// How a server can fail.
    pub(super) const OF_SERVERS: &[Self] = &[
        Self::NotOpen,
        Self::Unreadable,
        Self::Refused,
        Self::Unreachable,
        Self::Ahead,
        Self::OtherHistory,
    ];

    /// Its name in the API and in metrics.
    const fn name(self) -> &'static str {
        match self {
            Self::NotOpen => "not_open",
            Self::Unreadable => "unreadable",
            Self::Refused => "refused",
            Self::NotFinal => "not_final",
            Self::Unreachable => "unreachable",
            Self::Ahead => "ahead",
            Self::OtherHistory => "other_history",
        }
    }
}

/// Why the last round has recorded nothing.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub reason: Reason,
    pub message: String,
}

impl Failure {
    pub(super) fn not_open(group: GroupId) -> Self {
        let message =
            format!("group {group} is not open on this node; join it, or remove the witness");
        Self { reason: Reason::NotOpen, message }
    }

    pub(super) fn unreadable(error: impl std::fmt::Display) -> Self {
        let message = format!("the head of the group cannot be read: {error}");
        Self { reason: Reason::Unreadable, message }
    }

    pub(super) fn shown(&self) -> WitnessFailure {
        WitnessFailure { reason: self.reason.name().to_owned(), message: self.message.clone() }
    }
}

/// Logs that a witness has begun to fail, fails for another reason, or works again.
pub(super) fn log_change(
    (group, witness): (GroupId, &dyn std::fmt::Display),
    before: Option<&Failure>,
    now: Option<&Failure>,
) {
    match (before, now) {
        (Some(_), None) => tracing::info!(%group, %witness, "the group is witnessed again"),
        (_, Some(now)) if before.map(|old| old.reason) != Some(now.reason) => {
            tracing::warn!(%group, %witness, why = now.message, "the head cannot be recorded");
        }
        _ => {}
    }
}

/// Sets the metrics of a witness. An age of `None` shows as NaN, which no alert compares.
pub(super) fn publish(
    (group, witness): (GroupId, &dyn std::fmt::Display),
    reasons: &[Reason],
    age_seconds: Option<u64>,
    failure: Option<&Failure>,
) {
    let labels = [("group", group.to_string()), ("witness", witness.to_string())];
    let age = age_seconds.map_or(f64::NAN, |seconds| seconds as f64);
    metrics::gauge!("quorate_witness_age_seconds", &labels).set(age);
    for reason in reasons {
        let labels = [labels[0].clone(), labels[1].clone(), ("reason", reason.name().to_owned())];
        let fails = failure.is_some_and(|failure| failure.reason == *reason);
        metrics::gauge!("quorate_witness_failing", &labels).set(f64::from(fails));
    }
}
