//! Which routes the access log records, and what their requests concern.

use std::borrow::Cow;
use std::collections::BTreeSet;

use axum::http::Uri;
use percent_encoding::percent_decode_str;
use quorate_ledger::encoding::ids::GroupId;
use quorate_node::audit::{Category, Object};
use quorate_node::config::text;
use serde_json::Value;

use crate::http::access::Access;
use crate::http::route::{Endpoint, Field, Kind, Manner, Recorded};
use crate::http::terms::pairs;

/// The query parameters that a record repeats, if its route declares them. None of them holds a secret or a value.
const OF_QUERY: [&str; 18] = [
    "all",
    "chain",
    "commitment",
    "detached",
    "dropped",
    "force",
    "from_commitment",
    "from_key",
    "from_map",
    "from_writer",
    "holder",
    "id",
    "ledgers",
    "only_writer",
    "reader",
    "unproved",
    "version",
    "writer",
];

/// What the access log needs to know about a route.
#[derive(Clone)]
pub struct Subject {
    pub(super) route: Cow<'static, str>,
    recorded: Option<Recorded>,
    parameters: &'static [Field],
    /// Whether its handler decodes the names of parameters. The handlers of maps ignore an encoded name.
    decodes_names: bool,
    /// Whether it admits callers without a token.
    pub(super) is_open: bool,
}

/// The category and the name of an action.
pub(super) type Action = (Category, &'static str);

impl Subject {
    pub fn of(endpoint: &Endpoint) -> Self {
        Self {
            route: endpoint.path.clone(),
            recorded: endpoint.recorded,
            parameters: endpoint.query,
            decodes_names: endpoint.manner != Manner::Kv,
            is_open: endpoint.access == Access::Everybody,
        }
    }

    /// A route that bypasses the router.
    pub const fn of_fast_path(route: &'static str) -> Self {
        Self {
            route: Cow::Borrowed(route),
            recorded: None,
            parameters: &[],
            decodes_names: false,
            is_open: false,
        }
    }

    /// What a request does, if that is recorded.
    pub(super) fn action(&self, uri: &Uri) -> Option<Action> {
        match self.recorded? {
            Recorded::Act(name) => Some((Category::Admin, name)),
            Recorded::Download(name) => Some((Category::Download, name)),
            Recorded::Erasure => Some(super::ERASURE),
            Recorded::Refresh => Some((Category::Refresh, "refresh token")),
            Recorded::Sharing => pairs(uri.query().unwrap_or_default())
                .any(|(name, _)| name.starts_with("from_"))
                .then_some(super::SHARING),
        }
    }

    /// What a request concerns, according to its path and query.
    pub(super) fn object(&self, uri: &Uri) -> Object {
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let mut object = Object::default();
        for (pattern, given) in self.route.split('/').zip(uri.path().split('/')) {
            match pattern {
                "{gid}" => object.group = group_of(&decode(given)),
                "{map}" => object.map = Some(decode(given)),
                "{key}" if object.map.is_some() => object.key = Some(decode(given)),
                "{name}" | "{node}" | "{proposal_id}" if self.recorded.is_some() => {
                    let name = pattern.trim_matches(['{', '}']);
                    object.details.insert(name.to_owned(), decode(given).into());
                }
                _ => {}
            }
        }
        for field in self.parameters {
            let given = pairs(uri.query().unwrap_or_default()).filter(|(name, _)| {
                *name == field.name || (self.decodes_names && decode(name) == field.name)
            });
            let mut values = Vec::from_iter(given.map(|it| decode(&it.1.replace('+', " "))));
            if matches!(field.kind, Kind::Texts) {
                // Repetitions must not push other entries beyond the limit of the details.
                let mut seen = BTreeSet::new();
                values.retain(|value| seen.insert(value.clone()));
            } else {
                // Handlers use the last value of a parameter, or refuse two different ones.
                values = Vec::from_iter(values.pop());
            }
            let detail: Value = match (field.name, values.len()) {
                (_, 0) => continue,
                // An export selects several maps.
                ("map", 2..) if matches!(self.recorded, Some(Recorded::Act(_))) => values.into(),
                ("map", _) => {
                    object.map = values.pop();
                    continue;
                }
                ("key", _) => {
                    object.key = values.pop();
                    continue;
                }
                (name, _) if self.recorded.is_none() || !OF_QUERY.contains(&name) => continue,
                (_, 1) if matches!(field.kind, Kind::Boolean) => text::boolean(&values[0]).into(),
                (_, 1) => values.pop().into(),
                _ => values.into(),
            };
            object.details.insert(field.name.to_owned(), detail);
        }
        object
    }
}

/// Any other text in this place is a mistake, and may be a seed or an invitation.
pub(super) fn group_of(text: &str) -> Option<String> {
    text.parse::<GroupId>().ok().map(|id| id.to_string())
}
