//! Opens a member: a new one, one that resumes from its log, or one that recovers a service.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Env, Time};
use quorate_consensus::raft::durable::{Log, Recovered};
use quorate_consensus::raft::{
    Config as RaftConfig, EntryKind, Event, NewEntry, NodeId, PersistedState, Raft,
};
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::service::ccf::maps::{
    self, ENDORSED_CERTIFICATES, GENESIS, NodeInfo, NodeStatus, SERVICE_ENDORSEMENTS,
    SERVICE_HANDOVERS, SERVICE_INFO, SINGLE, ServiceInfo, ServiceStatus, read_row,
};
use quorate_ledger::service::ccf::{LedgerSecret, TxId};
use quorate_ledger::state::WriteSet;
use rand_core::Rng as _;

use super::log_state::replay::Start;
use super::log_state::{LogState, Touched};
use super::reads::Reads;
use super::replies::Replies;
use super::{Member, MemberStep, me, row_key};
use crate::cft::api::{Begin, Config, Output, PeerRef};
use crate::cft::driver::OpenError;
use crate::cft::forward::Forwards;
use crate::cft::history::History;
use crate::cft::keys::Keys;
use crate::cft::nodes::{MEMBER_CHANGE, digest, peer_text};
use crate::cft::waits::Waits;
use crate::cft::{parallel, revision};

/// The view that the first node of a service leads, and the place of its first entry (RAFT-37).
const FIRST: TxId = TxId::new(2, 1);

impl<K: Keys> Member<K> {
    /// Opens a member that needs nobody's admission. Returns the step of its first turn, too.
    pub fn open<L: Log>(
        env: &mut Env,
        config: Config,
        begin: Begin,
        keys: K,
        recovered: &Recovered,
        log: &L,
    ) -> Result<(Self, MemberStep), OpenError>
    where
        L::Error: Display,
    {
        let fits = match &begin {
            Begin::Create { .. } => recovered.last_idx == 0,
            Begin::Resume { .. } | Begin::Recover { .. } => recovered.last_idx > 0,
            Begin::Join { .. } => false,
        };
        if !fits {
            return Err(OpenError::Begin(
                "the log on disk does not match the start mode (create, resume, recover \
                or join)",
            ));
        }
        match begin {
            Begin::Create { genesis, revision, secret } => {
                if let Some((view, seqno)) = recovered.beyond {
                    let (last, copy) = (TxId::default(), TxId::new(view, seqno));
                    return Err(OpenError::OldCopy { last, copy });
                }
                let mut member = Self::empty(env, config, keys, secret);
                member.log.set_files(log.files());
                let mut writes = member.first_entry(env, &genesis).map_err(too_large)?;
                revision::record(&mut writes, revision).map_err(too_large)?;
                member.start(env, writes, FIRST)?;
                Ok(member.opened(env))
            }
            Begin::Resume { secret } => {
                Self::resume(env, config, keys, secret, recovered, log, Vec::new())
                    .map_err(|(error, _)| error)
            }
            Begin::Recover { secret, endorsement, handover } => {
                let mut member = Self::recover(env, config, keys, secret, recovered, log)?;
                let writes = member.recovery_entry(env, &endorsement, handover.as_deref());
                let view = member.raft.view();
                let id = TxId::new(view, member.raft.last_idx() + 1);
                member.start(env, writes.map_err(too_large)?, id)?;
                Ok(member.opened(env))
            }
            Begin::Join { .. } => Err(OpenError::Begin("a joiner is not a member yet")),
        }
    }

    fn empty(env: &mut Env, config: Config, keys: K, secret: LedgerSecret) -> Self {
        let id = me(&keys);
        let raft = Raft::new(raft_config(&config, id));
        let probe = NewEntry { kind: EntryKind::Raw, bytes: Arc::default(), weight: 0, user: true };
        Self {
            log: LogState::new(&config, secret),
            config,
            keys,
            raft,
            acquaintances: super::Contacts::default(),
            applicants: super::Applicants::new(env.now),
            behind: super::Behind::default(),
            waits: Waits::default(),
            queued: std::collections::VecDeque::new(),
            forwards: Forwards::new(env.rng.next_u64()),
            replies: Replies::default(),
            reads: Reads::default(),
            snapshots: super::Snapshots::new(env.now),
            known: super::VerifiedRange::default(),
            caught_up: std::collections::BTreeSet::new(),
            clean_up: false,
            step: MemberStep::new(),
            raft_wake: None,
            known_leader: None,
            touched: Touched { nodes: true, parallel: false },
            role_changed: true,
            stopped: None,
            handed_over: None,
            telling: super::AddressReport::default(),
            now: env.now,
            ages: super::keyed::Ages::default(),
            watch: super::waiting::Watch::new(env.now),
            probe,
            effort: super::Effort::default(),
            links: Vec::new(),
        }
    }

    /// Continues from what the log has. A joiner also has `told`, the peers that it has learned
    /// with its admission.
    ///
    /// # Errors
    /// [`OpenError`] if the log contradicts itself or cannot be read. The keys are returned with
    /// it, so that the caller can try again.
    #[expect(clippy::too_many_arguments, reason = "what a member is made of")]
    pub fn resume<L: Log>(
        env: &mut Env,
        config: Config,
        mut keys: K,
        secret: LedgerSecret,
        recovered: &Recovered,
        log: &L,
        told: Vec<(NodeId, PeerRef)>,
    ) -> Result<(Self, MemberStep), (OpenError, K)>
    where
        L::Error: Display,
    {
        let latest = recovered.later.as_ref().or(recovered.snapshot.as_ref());
        let from = |kept| Recovered { kept, snapshot: latest.cloned(), ..recovered.clone() };
        let by_file = recovered.kept.clone().map(|kept| from(Some(kept)));
        for from in by_file.into_iter().chain(recovered.later.as_ref().map(|_| from(None))) {
            let mut member = Self::empty(env, config.clone(), keys, secret.clone());
            match member.go_on(env, &from, log) {
                // Only the entries themselves tell a retired node how far its retirement has come.
                Ok(Start { is_member: false, .. }) => {}
                Ok(Start { root, .. }) => {
                    let (before, last) = (recovered.snapshot.clone(), member.raft.startup_seqno());
                    let unread = member.take_as_latest(from.snapshot, from.kept.is_none());
                    let tail = from.kept.map(|kept| kept.chunk).unwrap_or_default();
                    let history = History { before, last, tail, root, unread };
                    member.begins_after_snapshot(Some(&history));
                    member.step.output(Output::Examine(Box::new(history)));
                    member.log.tell(told);
                    return Ok(member.opened(env));
                }
                Err(error @ OpenError::Log(_)) if from.kept.is_none() => {
                    return Err((error, member.keys));
                }
                Err(error) => {
                    tracing::warn!(%error, "a stored state is unusable, so the node executes more of the log");
                }
            }
            keys = member.keys;
        }
        let recovered = &Recovered { kept: None, ..recovered.clone() };
        let mut member = Self::empty(env, config, keys, secret);
        if let Err(error) = member.go_on(env, recovered, log) {
            return Err((error, member.keys));
        }
        member.begins_after_snapshot(None);
        member.log.tell(told);
        Ok(member.opened(env))
    }

    /// Executes the log.
    fn go_on<L: Log>(
        &mut self,
        env: &mut Env,
        recovered: &Recovered,
        log: &L,
    ) -> Result<Start, OpenError>
    where
        L::Error: Display,
    {
        let (kept, start) = self.replay(recovered, log)?;
        let (raft, step) = Raft::resume(self.raft_config(), env, kept)?;
        self.raft = raft;
        self.check_copy(recovered)?;
        self.raft_wake = step.wake();
        self.step.extend(step.adopt(|message| message).0);
        self.commit_known().map_err(|what| OpenError::Entry(recovered.commit_idx, what))?;
        Ok(start)
    }

    /// Refuses a log that is older than a copy of its files if this node is the only member. With other
    /// members, it fetches the missing transactions from them. Alone, it would write different transactions
    /// under the numbers of those in the copy.
    fn check_copy(&self, recovered: &Recovered) -> Result<(), OpenError> {
        let Some((view, seqno)) = recovered.beyond else { return Ok(()) };
        let (last, copy) = (self.last_tx(), TxId::new(view, seqno));
        let me = self.raft.me();
        let alone = match self.raft.configurations() {
            // A joiner has no log yet.
            [] => false,
            all => all.iter().flat_map(|c| &c.nodes).all(|node| *node == me),
        };
        if alone && (last.view, last.seqno) < (view, seqno) {
            return Err(OpenError::OldCopy { last, copy });
        }
        Ok(())
    }

    /// Takes the log up to its last signature as committed, and prepares the protocol to begin
    /// again from there.
    fn recover<L: Log>(
        env: &mut Env,
        config: Config,
        keys: K,
        secret: LedgerSecret,
        recovered: &Recovered,
        log: &L,
    ) -> Result<Self, OpenError>
    where
        L::Error: Display,
    {
        let mut member = Self::empty(env, config, keys, secret);
        let (kept, _) = member.replay(&Recovered { kept: None, ..recovered.clone() }, log)?;
        let (raft, step) = Raft::recover(member.raft_config(), env, kept)?;
        let signed = raft.commit_idx();
        member.raft = raft;
        member.step.extend(step.adopt(|message| message).0);
        let wrong = |what| OpenError::Entry(signed, what);
        member.touched |= member.log.roll_back(env.now, signed).map_err(wrong)?;
        member.commit_known().map_err(wrong)?;
        member.begins_after_snapshot(None);
        member.role_changed = true;
        Ok(member)
    }

    fn raft_config(&self) -> RaftConfig {
        raft_config(&self.config, me(&self.keys))
    }

    /// Applies the commits that the protocol knows of after a log was replayed.
    fn commit_known(&mut self) -> Result<(), String> {
        self.log.commit(self.raft.commit_idx().max(self.raft.startup_seqno()))
    }

    fn opened(mut self, env: &mut Env) -> (Self, MemberStep) {
        self.end_turn(env);
        let step = std::mem::take(&mut self.step);
        (self, step)
    }

    fn replay<L: Log<Error: Display>>(
        &mut self,
        recovered: &Recovered,
        log: &L,
    ) -> Result<(PersistedState, Start), OpenError> {
        let replayed = self.log.replay(self.now, &self.config, &self.keys, recovered, log)?;
        self.snapshots.begin_after(recovered.snapshot.as_ref().map_or(0, |file| file.seqno));
        self.touched.parallel = parallel::exists(self.log.store());
        Ok(replayed)
    }

    /// Appends the first entry of a service, or of a recovered one, and the entry that opens the
    /// service.
    fn start(&mut self, env: &mut Env, writes: WriteSet, id: TxId) -> Result<(), OpenError> {
        let wrong = |what: String| OpenError::Entry(id.seqno, what);
        let kind = self.log.nodes().kind_of(&writes, false).map_err(|e| wrong(e.to_string()))?;
        assert_eq!(kind, EntryKind::Configuration([me(&self.keys)].into()), "this node alone");
        let encoded = self.log.chain().encode(id, writes, Digest::default());
        let (bytes, writes) = encoded.map_err(|e| wrong(e.to_string()))?;
        let weight = bytes.len() as u64;
        self.feed_entry(env, Event::Start { bytes, weight }, writes);
        let mut service =
            self.log.service().cloned().unwrap_or_else(|| unreachable!("just written"));
        service.status = ServiceStatus::Open;
        let mut writes = WriteSet::new();
        maps::put_service(&mut writes, &service).map_err(too_large)?;
        self.append(env, writes).map_err(|error| wrong(error.to_string()))?;
        match &self.stopped {
            Some(reason) => Err(wrong(reason.clone())),
            None => Ok(()),
        }
    }

    fn own_row(&self) -> NodeInfo {
        NodeInfo {
            peer: peer_text(&self.config.peer),
            rpc_address: self.config.rpc_address.clone(),
            public_key: base64_of(&self.keys.public_key()),
            ..NodeInfo::new(NodeStatus::Trusted)
        }
    }

    fn first_entry(
        &self,
        env: &Env,
        genesis: &BTreeMap<Vec<u8>, Vec<u8>>,
    ) -> Result<WriteSet, WriteError> {
        let mut writes = WriteSet::new();
        self.put_self(&mut writes, 0, FIRST, env.now)?;
        for (key, value) in genesis {
            writes.put(GENESIS, key.as_slice(), value.as_slice())?;
        }
        Ok(writes)
    }

    fn put_self(
        &self,
        writes: &mut WriteSet,
        recovery_count: u64,
        id: TxId,
        _now: Time,
    ) -> Result<(), WriteError> {
        let me = me(&self.keys);
        let service = ServiceInfo {
            cert: self.keys.service_certificate().to_owned(),
            status: ServiceStatus::Opening,
            recovery_count,
            current_service_create_txid: Some(id),
        };
        maps::put_service(writes, &service)?;
        maps::put_node(writes, &digest(&me), &self.own_row())?;
        writes.put(ENDORSED_CERTIFICATES, row_key(&me), self.keys.certificate().as_bytes())
    }

    /// The first entry after a recovery. It retires all other nodes. The service gets a new
    /// identity, which certifies the old one. When this entry is committed, another one states as
    /// usual that the retirement of the former members is complete. Nodes that join later and read
    /// the log learn from that entry that they need not send anything to the former members.
    fn recovery_entry(
        &self,
        env: &Env,
        endorsement: &str,
        handover: Option<&[u8]>,
    ) -> Result<WriteSet, WriteError> {
        let mut writes = WriteSet::new();
        for (node, row) in &self.log.nodes().head {
            let retired_committed = row.retired_committed || row.status == NodeStatus::Pending;
            let gone = NodeInfo { status: NodeStatus::Retired, retired_committed, ..row.clone() };
            maps::put_node(&mut writes, &digest(node), &gone)?;
        }
        let before = self.log.store().head(SERVICE_INFO, &SINGLE);
        let before = before.and_then(|row| read_row::<ServiceInfo>(SERVICE_INFO, &row).ok());
        let count = before.map_or(0, |service| service.recovery_count) + 1;
        let id = TxId::new(self.raft.view(), self.raft.last_idx() + 1);
        self.put_self(&mut writes, count, id, env.now)?;
        let key = id.seqno.to_be_bytes();
        writes.put(SERVICE_ENDORSEMENTS, key, endorsement.as_bytes())?;
        if let Some(handover) = handover {
            writes.put(SERVICE_HANDOVERS, key, handover)?;
        }
        if self.log.store().head(MEMBER_CHANGE, &SINGLE).is_some() {
            writes.delete(MEMBER_CHANGE, SINGLE)?;
        }
        Ok(writes)
    }
}

/// Derives the protocol's settings from those of the member.
fn raft_config(config: &Config, me: NodeId) -> RaftConfig {
    RaftConfig {
        message_timeout_ms: config.settings.message_timeout_ms,
        election_timeout_ms: config.settings.election_timeout_ms,
        jitter_ms: config.settings.election_timeout_ms / 2,
        max_uncommitted: config.settings.max_uncommitted_tx_count,
        window: 64,
        trace: config.trace,
        ..RaftConfig::new(me)
    }
}

fn too_large(error: WriteError) -> OpenError {
    OpenError::Entry(0, error.to_string())
}

/// The Base64 text of a public key, as rows have it.
pub(super) fn base64_of(bytes: &[u8]) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

/// The public key in a row.
pub(super) fn base64_to(text: &str) -> Option<Vec<u8>> {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.decode(text).ok()
}
