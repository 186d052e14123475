//! What every handler has access to.

use std::sync::{Arc, OnceLock};

use quorate_ledger::ids::GroupId;
use quorate_node::groups::Hosted;
use quorate_node::groups::blocks::Group;
use quorate_node::node::Node;
use quorate_node::stream::tail::Tails;
use serde_json::Value;

use crate::http::connections::Connections;
use crate::http::openapi;
use crate::limits::Limits;
use crate::quorum::feed::Feed;
use crate::quorum::groups;
use crate::quorum::pubqueue::Acknowledged;
use crate::quorum::search::Searches;
use crate::{ApiError, routes};

/// The node, and what its API keeps between requests.
#[derive(Clone)]
pub struct Context {
    pub node: Node,
    pub connections: Arc<Connections>,
    pub feed: Arc<Feed>,
    pub tails: Arc<Tails>,
    pub searches: Arc<Searches>,
    pub acknowledged: Arc<Acknowledged>,
    openapi: Arc<OnceLock<Value>>,
}

impl Context {
    pub fn new(node: Node, limits: Limits) -> Self {
        let budget = node.network().budget();
        Self {
            connections: Arc::new(Connections::new(limits, budget.clone())),
            tails: Arc::new(Tails::new(budget.clone(), node.events().clone())),
            feed: Arc::new(Feed::new(budget, node.config().cores())),
            searches: Arc::new(Searches::new()),
            acknowledged: Arc::default(),
            openapi: Arc::default(),
            node,
        }
    }

    /// The description of the API. Most nodes are never asked for it, so the first request makes it.
    pub fn openapi(&self) -> &Value {
        self.openapi.get_or_init(|| openapi::document(&routes::endpoints(self.node.kind())))
    }

    /// A group of any kind by the text of its id.
    pub fn hosted(&self, id: &str) -> Result<Hosted, ApiError> {
        let id: GroupId = id.parse().map_err(|_| ApiError::no_group())?;
        self.node.group(id).ok_or_else(|| groups::not_there(&self.node, id))
    }

    /// A group with blocks, by the text of its id.
    pub fn group(&self, id: &str) -> Result<Arc<Group>, ApiError> {
        self.group_of(id.parse().map_err(|_| ApiError::no_group())?)
    }

    /// A group with blocks, by its id.
    pub fn group_of(&self, id: GroupId) -> Result<Arc<Group>, ApiError> {
        match self.node.group(id).ok_or_else(|| groups::not_there(&self.node, id))? {
            Hosted::Group(group) => Ok(group),
            Hosted::Cft(_) => Err(ApiError::wrong_protocol()),
        }
    }
}
