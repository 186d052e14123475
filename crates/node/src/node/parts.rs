//! The parts of a running node.

use super::*;

impl Node {
    /// The purpose of the node.
    pub fn kind(&self) -> NodeKind {
        self.inner.kind
    }

    /// How long the node has run.
    pub fn uptime(&self) -> Duration {
        self.inner.started.elapsed()
    }

    /// The settings.
    pub fn config(&self) -> &NodeConfig {
        &self.inner.config
    }

    /// The peer-to-peer network.
    pub fn network(&self) -> &Network {
        &self.inner.network
    }

    /// The access tokens.
    pub fn tokens(&self) -> &Tokens {
        &self.inner.tokens
    }

    /// The key by which peers know the node.
    pub fn identity(&self) -> &MemberKey {
        &self.inner.identity
    }

    /// The keys.
    pub fn keystore(&self) -> &Arc<Keystore> {
        &self.inner.keystore
    }

    /// Announces each block that a group has committed.
    pub fn events(&self) -> &broadcast::Sender<Committed> {
        &self.inner.events
    }

    /// Announces each trx that a group has dropped.
    pub fn drops(&self) -> &Drops {
        &self.inner.drops
    }

    /// Holds the reason once the node has to end.
    pub fn stop(&self) -> &watch::Sender<Option<ExitReason>> {
        &self.inner.stop
    }

    /// The parallel chains that the node follows.
    pub fn parallel(&self) -> &Arc<Followers> {
        &self.inner.parallel
    }

    /// The archive of ledgers.
    pub fn archive(&self) -> &Arc<Archive> {
        &self.inner.archive
    }

    /// The ring that records the turns of groups.
    pub fn incidents(&self) -> &Ring {
        &self.inner.incidents
    }

    /// The groups whose heads the node records in other groups.
    pub fn witnesses(&self) -> &Witnesses {
        &self.inner.witnesses
    }

    /// The proofs of forks that the node has found.
    pub fn forks(&self) -> &Forks {
        &self.inner.forks
    }

    /// Warns before the disk is full.
    pub fn disk(&self) -> &DiskMonitor {
        &self.inner.disk
    }
}
