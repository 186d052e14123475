//! Opens a group: a new one, or from what the journal has recovered.
//!
//! The ledger files are the source of truth. The state is derived from them: the replica takes the
//! last snapshot, executes every later certified block again, and checks its link and write set. If
//! an uncertified block follows, the replica keeps it and votes for it again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Env, Journal, Recovered, Step, Topic};
use quorate_consensus::trace::Trace;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::view::ViewKey;
use quorate_ledger::block::Block;
use quorate_ledger::codec::{Canonical as _, Reader};
use quorate_ledger::group::{GenesisDocuments, GroupDescriptor};
use quorate_ledger::ids::{BlockId, Epoch, ViewNumber};
use quorate_ledger::state::{State, WriteSet};
use quorate_ledger::trx::TrxType;
use quorate_ledger::view::View;

use super::begun::Begun;
use super::bootstrap::{Before, Bootstrap};
use super::dropping::{Dropping, FLOOR_NOTE, Scope};
use super::ordering::{VIEW_SECRET, view_secret};
use super::producing::{JointKey, Memory};
use super::recall::{self, Past};
use super::{Chain, EPOCH_NOTE, GENESIS_NOTE, Out, Replica, genesis};
use crate::api::{GroupConfig, Notice, Output};
use crate::author::Author;
use crate::block_maker::{Head, Pending, Votes};
use crate::catchup::Catchup;
use crate::change::Change;
use crate::dropped::{self, DropLog};
use crate::executor;
use crate::pool::{self, Pool, PoolLimits};
use crate::wire::Spoken;

type Notes = Vec<(Vec<u8>, Arc<[u8]>)>;

/// Why a group could not be opened.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal could not be read.
    #[error("local data could not be read: {0}")]
    Journal(String),
    /// The recovered data are not a ledger of this group.
    #[error("local data is damaged: {0}")]
    Damaged(String),
    /// The genesis documents could not be made, or do not verify.
    #[error("genesis documents: {0}")]
    Documents(String),
    /// Only the owner's node can create the group.
    #[error("only the owner's key can create the group")]
    NotOwner,
}

/// A view in which a group is opened although nobody has decided on it. Only predictions use this:
/// they ask how a committee orders, not how it is formed. A node never does.
#[derive(Clone, Debug)]
pub struct Assumed<K> {
    /// The view that follows the genesis view. Its parent is set to the genesis block.
    pub view: View,
    /// This member's keys in the view, if it is a producer.
    pub keys: Option<(ViewKey, K)>,
}

fn damaged(what: impl Into<String>) -> OpenError {
    OpenError::Damaged(what.into())
}

/// What the journal has recovered beside the ledger, sorted by the part of the replica that needs
/// it.
#[derive(Default)]
struct Sorted {
    secrets: BTreeMap<String, Vec<u8>>,
    amnesia: bool,
    votes: Notes,
    pool: Notes,
    change: Notes,
    genesis: Option<Arc<[u8]>>,
    epoch: Option<Arc<[u8]>>,
    forgot: Option<Arc<[u8]>>,
    anew: Option<Arc<[u8]>>,
    before: Before,
    dropping: Dropping,
    dropped: DropLog,
    /// Whether the member cannot have sent anything, because the group is being created or its view
    /// is assumed.
    begins: bool,
}

impl Sorted {
    fn new(notes: Vec<(Topic, Vec<u8>, Arc<[u8]>)>) -> Self {
        let mut sorted = Self::default();
        for (topic, key, bytes) in notes {
            match topic {
                Topic::Vote => sorted.votes.push((key, bytes)),
                Topic::Pool => sorted.pool.push((key, bytes)),
                Topic::Change => sorted.change.push((key, bytes)),
                Topic::Group if key == GENESIS_NOTE => sorted.genesis = Some(bytes),
                Topic::Group if key == EPOCH_NOTE => sorted.epoch = Some(bytes),
                Topic::Group if key == recall::FORGOT_NOTE => sorted.forgot = Some(bytes),
                Topic::Group if key == recall::ANEW_NOTE => sorted.anew = Some(bytes),
                Topic::Group if key == FLOOR_NOTE => sorted.dropping.restore(&bytes),
                Topic::Group if key.starts_with(dropped::NOTE) => sorted.dropped.restore(&bytes),
                Topic::Group => sorted.before.read(&key, &bytes),
            }
        }
        sorted
    }

    /// How far this member was in this view, if the note is about it.
    fn epochs(&self, view: ViewNumber) -> Option<Noted> {
        let mut reader = Reader::new(self.epoch.as_deref()?);
        let (of, next, core) = (reader.u64().ok()?, reader.u64().ok()?, reader.u64().ok()?);
        let mut begun = Begun::default();
        // Earlier releases did not note the head.
        begun.note(Epoch(next), BlockId(reader.u64().unwrap_or(0)));
        begun.read(&mut reader);
        (of == view.0).then_some(Noted { core: Epoch(core), begun })
    }

    /// What this member may have sent in a view with `producers` producers.
    fn past(&self, view: ViewNumber, producers: usize) -> Past {
        if let Some(last) = recall::read_forgot(self.forgot.as_deref(), view) {
            return Past::Forgotten(last);
        }
        // A sole producer has no other producer to ask, so it relies on its ledger.
        if self.amnesia && producers > 1 {
            return Past::Forgotten(None);
        }
        if self.begins {
            return Past::Nothing;
        }
        let entered = self.epochs(view).map(|noted| Spoken { epoch: noted.core, words: 0 });
        Past::Noted(entered.max(recall::spoken(&self.votes)).unwrap_or(recall::UNKNOWN))
    }

    /// The first epoch of a view in which this member may take part. It may have sent messages in
    /// earlier ones that its journal no longer holds.
    fn floor(&self, view: ViewNumber) -> Epoch {
        recall::read_anew(self.anew.as_deref(), view).unwrap_or_default()
    }
}

/// What the epoch note holds about a view.
#[derive(Default)]
struct Noted {
    /// The core's epoch.
    core: Epoch,
    begun: Begun,
}

/// What this member has stored of its latest view, while a ledger that has lost its end has only
/// reached an earlier one. The member must lose neither its keys nor its votes until the ledger
/// reaches the view again.
pub(super) struct Unreached {
    view: ViewNumber,
    secret: Vec<u8>,
    votes: Notes,
    noted: Option<Noted>,
    floor: Epoch,
    /// What the member may have sent in that view: first if the view has several producers, then if
    /// it has one.
    past: [Past; 2],
}

impl Unreached {
    /// Finds the latest view after `reached` whose keys the journal has. If `reached` is `None`,
    /// any view counts.
    fn find(sorted: &Sorted, reached: Option<ViewNumber>) -> Option<Self> {
        let number = |name: &str| name.strip_prefix(VIEW_SECRET)?.parse().ok().map(ViewNumber);
        let views = sorted.secrets.iter().filter_map(|(name, bytes)| Some((number(name)?, bytes)));
        let (view, secret) =
            views.max_by_key(|(view, _)| *view).filter(|(view, _)| Some(*view) > reached)?;
        Some(Self {
            view,
            secret: secret.clone(),
            votes: sorted.votes.clone(),
            noted: sorted.epochs(view),
            floor: sorted.floor(view),
            past: [sorted.past(view, 2), sorted.past(view, 1)],
        })
    }
}

impl<C: Core> Replica<C> {
    /// Takes part again in the unreached view, if `view` is that one. Returns whether it is.
    pub(super) fn regain(&mut self, env: &mut Env, view: &View, out: &mut Out) -> bool {
        let Some(unreached) = self.unreached.take_if(|unreached| unreached.view <= view.number)
        else {
            return false;
        };
        let keys = Self::decode_secret(&unreached.secret);
        let (Some(keys), true) = (keys, unreached.view == view.number) else { return false };
        let head = self.chain.as_ref().map_or(BlockId(0), |chain| chain.head.id);
        let Noted { core, begun } = unreached.noted.unwrap_or_default();
        // As in [`Self::resume`]: epochs after the head are not over if their blocks were lost.
        self.next_epoch = self.next_epoch.max(begun.after(head).unwrap_or_default());
        self.begun = begun;
        let epoch = Self::reopen_epoch(self.next_epoch, core).max(unreached.floor);
        let past = unreached.past[usize::from(view.producers.len() == 1)];
        let memory = Memory { epoch, votes: unreached.votes, past };
        out.trace(Trace::said("VIEW", format!("takes part in view {} again", view.number)));
        for decision in self.open_core(env, keys, memory, out) {
            self.decided(decision, out);
        }
        true
    }

    /// Opens a group, in the view that its ledger has reached or in an assumed one. The returned
    /// step repeats what this member has sent before, and must be persisted like every other step.
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn open<J: Journal<Error: Display>>(
        env: &mut Env,
        config: GroupConfig,
        recovered: Recovered,
        journal: &J,
        assumed: Option<Assumed<<C::Generation as KeyGeneration>::Keys>>,
    ) -> Result<(Self, Out), OpenError> {
        let mut out = Step::new();
        let Recovered { snapshot, last_block, last_certificate, notes, secrets, amnesia } =
            recovered;
        let mut sorted = Sorted { secrets, amnesia, ..Sorted::new(notes) };
        let mut created = None;
        let documents = match &sorted.genesis {
            Some(bytes) => Some(
                GenesisDocuments::from_bytes(bytes)
                    .map_err(|error| damaged(format!("genesis documents: {error}")))?,
            ),
            None if config.create => {
                let (documents, (key, joint)) = genesis::create::<C::Generation>(env, &config)?;
                created = Some((key, Some(joint)));
                Some(documents)
            }
            None => None,
        };
        let mut this = Self::blank(env, config);
        this.before = std::mem::take(&mut sorted.before);
        this.dropping = std::mem::take(&mut sorted.dropping);
        this.dropped = std::mem::take(&mut sorted.dropped);
        let Some(documents) = documents else {
            // If there are blocks, damage has destroyed the note with the documents. Then the node
            // fetches the documents from peers like a new node, and also the blocks; the journal
            // skips those that it has. It may still have the keys of a view, which came from a
            // backup.
            this.unreached = Unreached::find(&sorted, None);
            this.genesis_at = Some(env.now);
            this.fetch_genesis(env.now, &mut out);
            return Ok((this, out));
        };
        let documents = Self::begin(&this.config.descriptor, documents)
            .map_err(|error| OpenError::Documents(error.to_string()))?;
        let mut chain = this.replay_chain(journal, documents, snapshot, last_certificate)?;
        let assumes = assumed.is_some();
        if let Some(Assumed { view, keys }) = assumed {
            let parent = (BlockId(0), this.config.descriptor.genesis.hash());
            let secret = keys.map(|(key, joint)| {
                (view_secret(view.number), Self::encode_secret(&(key, Some(joint))))
            });
            chain.views.push(Arc::new(View { parent, ..view }));
            sorted.secrets.extend(secret);
        }
        sorted.begins = created.is_some() || assumes;
        let genesis = Arc::clone(&chain.views[0]);
        this.bootstrap = this.begins_late(&chain).then(|| Bootstrap::new(env.now, genesis));
        this.chain = Some(chain);
        this.recover_pending(journal, last_block, last_certificate)?;
        if let Some(keys) = created {
            let chain = this.chain.as_ref().expect("just set");
            out.record(genesis::note(&chain.documents));
            out.record(Self::keep_keys(chain.view(), &keys));
            sorted.secrets.insert(view_secret(chain.view().number), Self::encode_secret(&keys));
        }
        this.resume(env, journal, sorted, &mut out)?;
        this.author.note_block(this.block_time());
        Ok((this, out))
    }

    fn blank(env: &Env, config: GroupConfig) -> Self {
        let author = Arc::new(Author::new(&config));
        Self {
            config,
            chain: None,
            producing: None,
            unreached: None,
            bootstrap: None,
            bootstrap_at: None,
            before: Before::default(),
            change: None,
            change_wake: None,
            succession: super::succession::Succession::default(),
            pool: Pool::new(PoolLimits::default()),
            dropping: Dropping::default(),
            dropped: DropLog::default(),
            catchup: Catchup::new(env.now),
            pending: None,
            votes: Votes::default(),
            queue: BTreeMap::new(),
            next_epoch: Epoch(0),
            begun: Begun::default(),
            noted: (Epoch(u64::MAX), Epoch(u64::MAX)),
            gossip: Vec::new(),
            resent: Vec::new(),
            fresh: BTreeSet::new(),
            durable: BlockId(0),
            reread_at: None,
            genesis_at: None,
            author,
            now: env.now,
            watch: super::waiting::Watch::new(env.now),
        }
    }

    fn read_block<J: Journal<Error: Display>>(
        journal: &J,
        id: BlockId,
    ) -> Result<Block, OpenError> {
        let bytes = journal.block(id).map_err(|error| OpenError::Journal(error.to_string()))?;
        let bytes = bytes.ok_or_else(|| damaged(format!("block {id} is missing")))?;
        let block =
            Block::from_bytes(&bytes).map_err(|error| damaged(format!("block {id}: {error}")))?;
        if block.header.id != id {
            return Err(damaged(format!("block {id} is another block")));
        }
        Ok(block)
    }

    /// Derives the state from the snapshot and every later certified block.
    fn replay_chain<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        mut chain: Chain,
        snapshot: Option<(BlockId, Arc<[u8]>)>,
        last: BlockId,
    ) -> Result<Chain, OpenError> {
        // A snapshot is derived data, so a damaged one, or one ahead of the ledger, is ignored.
        if let Some((id, bytes)) = snapshot
            && id > BlockId(0)
            && id <= last
            && let Ok(state) = State::from_bytes(&bytes)
        {
            self.jump(journal, &mut chain, id, state)?;
        } else if self.before.first > BlockId(1) {
            return Err(damaged(format!(
                "no good state is stored, and this node has no blocks before {}: leave the group, clear its \
                 data, and join it again",
                self.before.first
            )));
        }
        while chain.head.id < last {
            let block = Self::read_block(journal, chain.head.id.next())?;
            Self::replay_block(&self.config.descriptor, &mut chain, &block)?;
        }
        Ok(chain)
    }

    /// Extends the chain by a block of this member's ledger. Returns what the block writes.
    pub(super) fn replay_block(
        descriptor: &GroupDescriptor,
        chain: &mut Chain,
        block: &Block,
    ) -> Result<WriteSet, OpenError> {
        let (writes, next_view) = Self::redo(descriptor, chain, block)?;
        let hash = block.hash();
        chain.state.apply(&writes);
        chain.head = Head::after(&block.header, hash, next_view.is_some());
        if let Some(view) = next_view {
            chain.views.push(Arc::new(View { parent: (block.header.id, hash), ..view }));
        }
        Ok(writes)
    }

    /// Executes a block of this member's ledger again.
    fn redo(
        descriptor: &GroupDescriptor,
        chain: &Chain,
        block: &Block,
    ) -> Result<(WriteSet, Option<View>), OpenError> {
        let id = block.header.id;
        if block.header.previous != chain.head.hash || id != chain.head.id.next() {
            return Err(damaged(format!("block {id} does not follow the one before it")));
        }
        let ground = executor::Ground { descriptor, state: &chain.state };
        let writes = executor::redo(&ground, chain.view(), block)
            .map_err(|error| damaged(format!("block {id}: {error}")))?;
        let made = writes.iter().any(|(map, _, _)| map == executor::VIEWS);
        if !made {
            return Ok((writes, None));
        }
        let mut state = chain.state.clone();
        state.apply(&writes);
        let entry = executor::views(&state).next_back();
        let entry = entry.ok_or_else(|| damaged(format!("block {id} makes no view")))?;
        let view = Self::derive(descriptor, &state, chain.view(), &entry)?;
        Ok((writes, Some(view)))
    }

    /// The view that an entry of the state and its proof describe, still without the hash of its
    /// parent.
    fn derive(
        descriptor: &GroupDescriptor,
        state: &State,
        previous: &View,
        entry: &executor::ViewEntry,
    ) -> Result<View, OpenError> {
        let number = entry.number;
        if let Some(view) = executor::committee::succession(state, number) {
            return Ok(view);
        }
        let wrong = |why: String| damaged(format!("view {number}: {why}"));
        let proof = executor::proof(state, entry.nonce)
            .ok_or_else(|| wrong("its proof is missing".to_owned()))?;
        let ground = executor::Ground { descriptor, state };
        let bundle = &proof.bundle;
        let view = executor::next_view::<C::Generation>(&ground, previous, bundle, &entry.trx_id)
            .map_err(|error| wrong(error.to_string()))?;
        view.filter(|view| view.number == number)
            .ok_or_else(|| wrong("its proof makes no view".to_owned()))
    }

    /// Takes the state after block `id` from a snapshot, and derives the views from it.
    fn jump<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        chain: &mut Chain,
        id: BlockId,
        state: State,
    ) -> Result<(), OpenError> {
        let block = Self::read_block(journal, id)?;
        let mut views = vec![Arc::clone(&chain.views[0])];
        for entry in executor::views(&state).skip(1) {
            let previous = views.last().expect("there is the genesis view");
            let view = Self::derive(&self.config.descriptor, &state, previous, &entry)?;
            let hash = match self.before.link(entry.number) {
                Some(link) => link.header().hash(),
                None => Self::read_block(journal, entry.block)?.hash(),
            };
            let parent = (entry.block, hash);
            views.push(Arc::new(View { parent, ..view }));
        }
        let ends_view = views.last().is_some_and(|view| view.parent.0 == id);
        chain.head = Head::after(&block.header, block.hash(), ends_view);
        chain.views = views;
        chain.state = state;
        Ok(())
    }

    /// Reads the block after the last certified one, if there is one.
    fn recover_pending<J: Journal<Error: Display>>(
        &mut self,
        journal: &J,
        last_block: BlockId,
        last_certificate: BlockId,
    ) -> Result<(), OpenError> {
        if last_block == last_certificate {
            return Ok(());
        }
        if last_block < last_certificate {
            let text = format!("blocks up to {last_block}, certificates up to {last_certificate}");
            return Err(damaged(text));
        }
        // Damage can have destroyed certificates. They come back one by one, with blocks that the
        // journal already has.
        let block = Self::read_block(journal, last_certificate.next())?;
        let chain = self.chain.as_ref().expect("blocks follow a chain");
        let (writes, next_view) = Self::redo(&self.config.descriptor, chain, &block)?;
        self.pending = Some(Pending::new(block, writes, next_view));
        Ok(())
    }

    /// Encodes the view key, then the share of the joint key if there is one.
    pub(super) fn encode_secret((key, joint): &(ViewKey, JointKey<C>)) -> Vec<u8> {
        let mut bytes = key.to_bytes().to_vec();
        bytes.extend(joint.iter().flat_map(C::Generation::encode_keys));
        bytes
    }

    fn decode_secret(bytes: &[u8]) -> Option<(ViewKey, JointKey<C>)> {
        let (seed, joint) = bytes.split_first_chunk::<32>()?;
        let key = ViewKey::from_seed(seed);
        if joint.is_empty() {
            return Some((key, None));
        }
        Some((key, Some(C::Generation::decode_keys(joint)?)))
    }

    /// Restores pool, consensus change and core on the recovered ledger.
    fn resume<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        sorted: Sorted,
        out: &mut Out,
    ) -> Result<(), OpenError> {
        let chain = self.chain.as_ref().expect("called with a chain");
        let (head, view) = (chain.head, Arc::clone(chain.view()));
        self.durable = head.id;
        self.next_epoch = chain.next_epoch();
        let noted = sorted.epochs(view.number);
        let Noted { core, begun } =
            noted.unwrap_or_else(|| Noted { core: self.next_epoch, begun: Begun::default() });
        // The group decides blocks again that damage has destroyed, or this node fetches them. So
        // the epochs after the head are not over.
        let over = begun.after(head.id).unwrap_or_default();
        self.begun = begun;
        let pending_epoch = self.pending.as_ref().map(|p| p.block.header.epoch);
        self.next_epoch = pending_epoch.unwrap_or(self.next_epoch.max(over));
        self.unreached = Unreached::find(&sorted, Some(view.number));
        let epoch = Self::reopen_epoch(self.next_epoch, core).max(sorted.floor(view.number));
        let past = sorted.past(view.number, view.producers.len());
        out.output(Output::Notice(Notice::Ready));
        self.announce_views(out);
        self.succession = super::succession::Succession::restore(&sorted.secrets);
        self.restore_pool(env, journal, sorted.pool, out)?;
        let chain = self.chain.as_ref().expect("called with a chain");
        let ctx = Self::change_context(&self.config, chain);
        let (change, step) = Change::restore(env, &ctx, sorted.change, &sorted.secrets);
        self.change = Some(change);
        self.changed(env, step, out);
        self.dropping.note(env.now, head.id, Scope::All);
        let keys = match sorted.secrets.get(&view_secret(view.number)) {
            Some(bytes) => Self::decode_secret(bytes),
            None => {
                let taken = self.take_keys(&view, out);
                if let Some(keys) = &taken {
                    out.record(Self::keep_keys(&view, keys));
                    self.wake_change(env, out);
                }
                taken
            }
        };
        match keys {
            Some(keys) => {
                let memory = Memory { epoch, votes: sorted.votes, past };
                for decision in self.open_core(env, keys, memory, out) {
                    self.decided(decision, out);
                }
                self.vote_for_pending(out);
            }
            None => self.without_keys(&view, out),
        }
        self.advance_chain(env, journal, out);
        let text = format!("opened at block {}, view {}", head.id, view.number);
        out.trace(Trace::said("OPEN", text));
        self.drive(env, journal, out);
        Ok(())
    }

    /// Puts the own trxs that still wait into the pool. If a crash between two records left a trx
    /// there that is already certified, its note is removed.
    fn restore_pool<J: Journal<Error: Display>>(
        &mut self,
        env: &Env,
        journal: &J,
        notes: Notes,
        out: &mut Out,
    ) -> Result<(), OpenError> {
        let head = self.chain.as_ref().map_or(BlockId(0), |chain| chain.head.id);
        for (key, bytes) in notes {
            let Some((id, trx)) = pool::read_note(&key, &bytes) else {
                return Err(damaged("a waiting trx does not decode"));
            };
            let packaged = self
                .packaged(journal, &id, head.next())
                .map_err(|error| OpenError::Journal(error.to_string()))?;
            if packaged {
                out.record(Self::note_trx(&id, Arc::from([])));
            } else {
                if trx.trx.trx_type() == Some(TrxType::Committee) {
                    self.succession.sent(id);
                }
                self.pool.restore(env.now, id, trx);
            }
        }
        Ok(())
    }
}
