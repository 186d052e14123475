//! The maps of the state in which the system stores its facts, and functions that read them.
//!
//! | map | key | value |
//! |---|---|---|
//! | `quorate.announced.producers` | member key (33) | [`AnnounceItem`], protobuf |
//! | `quorate.announced.users` | member key (33) | [`AnnounceItem`], protobuf |
//! | `quorate.users` | member key (33) | [`UserItem`], protobuf |
//! | `quorate.chain.modes` | trx type (4) | mode (1) |
//! | `quorate.chain.allow`, `quorate.chain.deny` | Ethereum address, lower case | the owner's [`ChainConfigItem`], protobuf |
//! | `quorate.app` | name | [`AppConfigItem`], protobuf |
//! | `quorate.proofs` | nonce (8) | id text of the CONSENSUS trx, then the [`ChangeConsensusResultBundle`], protobuf |
//! | `quorate.requests` | request id text | nonce (8) |
//! | `quorate.committee` | `roster` | who can be chosen to order, and the next committee ([`super::committee::Roster`]) |
//! | `quorate.successions` | view number (8) | the view that the committee before it chose ([`quorate_ledger::chain::view::View`]) |
//! | `quorate.parallel` | title | a parallel chain ([`super::parallel::Founded`]) |
//! | `quorate.parallel.commits` | title, 0, height (8), member (33) | what a member has committed for a height ([`quorate_ledger::parallel::Outcome`]) |
//! | `quorate.parallel.final` | title, 0, height (8) | a final outcome ([`super::parallel::Final`]) |
//! | `quorate.parallel.proposals` | title, 0, trx id (16) | a change of the members that waits for votes ([`super::parallel::Proposal`]) |
//! | `quorate.views` | view number (8) | id of the block that ended the view before (8), nonce (8), id text of the CONSENSUS trx |
//!
//! [`maps`] has those about owners and members. Numbers are big-endian. Names that begin with `quorate.` are reserved: MAP_WRITE trxs write to
//! other maps. Entries of the permission lists are stored by address, because a member may sign
//! with its key or with its address.

use prost::Message as _;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::{BlockId, ViewNumber};
use quorate_ledger::encoding::proto::{
    AnnounceItem, AnnounceType, AppConfigItem, ChainConfigItem, ChainSendTrxRuleListItem,
    ChangeConsensusResultBundle, TrxAuthMode, TrxType, UserItem,
};
pub use quorate_ledger::governance::maps::{ALLOW, APP, DENY, MODES, USERS, list_key};
use quorate_ledger::governance::{self, maps};
use quorate_ledger::state::{Maps, State, Value};

/// Announced producers.
pub const ANNOUNCED_PRODUCERS: &str = "quorate.announced.producers";
/// Announced users.
pub const ANNOUNCED_USERS: &str = "quorate.announced.users";
/// Results of consensus changes.
pub const PROOFS: &str = "quorate.proofs";
/// Known requests.
pub const REQUESTS: &str = "quorate.requests";
/// Views.
pub const VIEWS: &str = "quorate.views";
/// The next committee of a `bft` group.
pub const COMMITTEE: &str = "quorate.committee";
/// Parallel chains.
pub const PARALLEL: &str = "quorate.parallel";
/// What the members of parallel chains have committed.
pub const PARALLEL_COMMITS: &str = "quorate.parallel.commits";
/// Final outcomes of parallel chains.
pub const PARALLEL_FINAL: &str = quorate_ledger::parallel::FINAL_MAP;
/// Changes of the members of parallel chains that wait for votes.
pub const PARALLEL_PROPOSALS: &str = "quorate.parallel.proposals";
/// Views that a committee has chosen.
pub const SUCCESSIONS: &str = "quorate.successions";

/// The map with the announcements of this kind.
#[must_use]
pub const fn announced_map(kind: AnnounceType) -> &'static str {
    match kind {
        AnnounceType::AsUser => ANNOUNCED_USERS,
        AnnounceType::AsProducer => ANNOUNCED_PRODUCERS,
    }
}

fn decode<M: prost::Message + Default>(value: &Value) -> M {
    M::decode(&**value).expect("the executor writes what it can read")
}

/// A member's announcement as producer, if there is one.
#[must_use]
pub fn announced_producer(state: &State, member: &MemberPublicKey) -> Option<AnnounceItem> {
    state.get(ANNOUNCED_PRODUCERS, member.as_bytes()).as_ref().map(decode)
}

/// A member's announcement as user, if there is one.
#[must_use]
pub fn announced_user(state: &State, member: &MemberPublicKey) -> Option<AnnounceItem> {
    state.get(ANNOUNCED_USERS, member.as_bytes()).as_ref().map(decode)
}

/// All announcements of a kind, in key order.
pub fn announced(state: &State, kind: AnnounceType) -> impl Iterator<Item = AnnounceItem> {
    state.iter(announced_map(kind)).map(|(_, value)| decode(&value))
}

/// Approved users of a private group, in key order.
pub fn users(state: &State) -> impl Iterator<Item = UserItem> {
    state.iter(USERS).map(|(_, value)| decode(&value))
}

/// Application settings, in name order.
pub fn app_config(state: &State) -> impl Iterator<Item = AppConfigItem> {
    state.iter(APP).map(|(_, value)| decode(&value))
}

/// Highest nonce of a consensus change that has a result on the ledger; 0 is the genesis proof.
#[must_use]
pub fn last_nonce(state: &State) -> u64 {
    let last = state.iter(PROOFS).next_back().and_then(|(key, _)| number(&key));
    last.unwrap_or_default()
}

/// Whether a consensus change with this nonce has a result on the ledger.
#[must_use]
pub fn known_nonce(state: &State, nonce: u64) -> bool {
    state.get(PROOFS, &nonce.to_be_bytes()).is_some()
}

/// Whether a request with this id has a result on the ledger.
#[must_use]
pub fn known_request(state: &State, req_id: &str) -> bool {
    state.get(REQUESTS, req_id.as_bytes()).is_some()
}

/// One result of a consensus change.
#[derive(Clone, PartialEq, Debug)]
pub struct Proof {
    /// The CONSENSUS trx that contained it. Empty for the genesis proof.
    pub trx_id: String,
    /// The result.
    pub bundle: ChangeConsensusResultBundle,
}

impl Proof {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![u8::try_from(self.trx_id.len()).expect("an id text is short")];
        bytes.extend_from_slice(self.trx_id.as_bytes());
        bytes.extend_from_slice(&self.bundle.encode_to_vec());
        bytes
    }

    fn decode(value: &Value) -> Option<Self> {
        let (length, rest) = value.split_first()?;
        let (id, bundle) = rest.split_at_checked(usize::from(*length))?;
        let trx_id = String::from_utf8(id.to_vec()).ok()?;
        Some(Self { trx_id, bundle: ChangeConsensusResultBundle::decode(bundle).ok()? })
    }
}

/// All results of consensus changes, in nonce order, the genesis proof first.
///
/// # Panics
/// If the state has something that the executor cannot have written. That would be a mistake in
/// this program.
pub fn proofs(state: &State) -> impl DoubleEndedIterator<Item = (u64, Proof)> {
    state.iter(PROOFS).map(|(key, value)| {
        let nonce = number(&key).expect("the executor writes nonces of 8 bytes");
        (nonce, Proof::decode(&value).expect("the executor writes what it can read"))
    })
}

/// The result of the consensus change with this nonce.
#[must_use]
pub fn proof(state: &State, nonce: u64) -> Option<Proof> {
    state.get(PROOFS, &nonce.to_be_bytes()).as_ref().and_then(Proof::decode)
}

/// Where a view comes from: the block and the request that made it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ViewEntry {
    /// Its number.
    pub number: ViewNumber,
    /// The block that ended the view before; 0 for the genesis view.
    pub block: BlockId,
    /// Nonce of the request that made it.
    pub nonce: u64,
    /// The CONSENSUS trx; empty for the genesis view.
    pub trx_id: String,
}

impl ViewEntry {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = self.block.0.to_be_bytes().to_vec();
        bytes.extend_from_slice(&self.nonce.to_be_bytes());
        bytes.extend_from_slice(self.trx_id.as_bytes());
        bytes
    }
}

/// All views, in order.
///
/// # Panics
/// If the state has something that the executor cannot have written. That would be a mistake in
/// this program.
pub fn views(state: &State) -> impl DoubleEndedIterator<Item = ViewEntry> {
    state.iter(VIEWS).map(|(key, value)| read_view_entry(&key, &value))
}

/// The entry of one view.
#[must_use]
pub fn view_entry(state: &State, view: ViewNumber) -> Option<ViewEntry> {
    let key = view.0.to_be_bytes();
    state.get(VIEWS, &key).map(|value| read_view_entry(&key, &value))
}

fn read_view_entry(key: &[u8], value: &[u8]) -> ViewEntry {
    let parse = || {
        Some(ViewEntry {
            number: ViewNumber(number(key)?),
            block: BlockId(number(value.get(..8)?)?),
            nonce: number(value.get(8..16)?)?,
            trx_id: String::from_utf8(value.get(16..)?.to_vec()).ok()?,
        })
    };
    parse().expect("the executor writes what it can read")
}

fn number(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_be_bytes)
}

/// A member's entry in a permission list.
#[derive(Clone, PartialEq, Debug)]
pub struct ListEntry {
    /// The member and the trx types to which the entry applies.
    pub rule: ChainSendTrxRuleListItem,
    /// The owner's signed item.
    pub item: ChainConfigItem,
}

fn list_entry(value: &Value) -> ListEntry {
    let item: ChainConfigItem = decode(value);
    let rule = ChainSendTrxRuleListItem::decode(&*item.data);
    ListEntry { rule: rule.expect("the executor writes what it can read"), item }
}

/// The permissions that the owner has configured.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ChainConfig {
    /// The modes that the owner has set, by trx type. All other types follow the deny list.
    pub modes: Vec<(TrxType, TrxAuthMode)>,
    /// Members that may send certain trx types.
    pub allow: Vec<ListEntry>,
    /// Members that may not send certain trx types.
    pub deny: Vec<ListEntry>,
}

impl ChainConfig {
    /// The mode of a trx type.
    #[must_use]
    pub fn mode(&self, kind: TrxType) -> TrxAuthMode {
        let set = self.modes.iter().find(|(of, _)| *of == kind);
        set.map_or(TrxAuthMode::FollowDnyList, |(_, mode)| *mode)
    }
}

/// The permissions in force.
#[must_use]
pub fn chain_config(state: &State) -> ChainConfig {
    let list = |map| state.iter(map).map(|(_, value)| list_entry(&value)).collect();
    let modes = state.iter(MODES).filter_map(|(key, value)| {
        let kind = i32::from_be_bytes(key[..].try_into().ok()?);
        let mode = i32::from(*value.first()?);
        Some((TrxType::try_from(kind).ok()?, TrxAuthMode::try_from(mode).ok()?))
    });
    ChainConfig { modes: modes.collect(), allow: list(ALLOW), deny: list(DENY) }
}

/// Whether the allow list names a sender for a trx type.
#[must_use]
pub fn allowed(state: &State, sender: &Sender, kind: TrxType) -> bool {
    listed(state, ALLOW, sender, kind)
}

fn listed(state: &dyn Maps, map: &str, sender: &Sender, kind: TrxType) -> bool {
    // Finding an entry costs a hash of the sender's key, and most groups have empty lists.
    state.has_rows(map)
        && state
            .get(map, &list_key(sender))
            .is_some_and(|value| list_entry(&value).rule.r#type.contains(&(kind as i32)))
}

/// The permission rule. A sender in the allow list may send the trx type. Otherwise a sender in the
/// deny list may not. For all others the mode of the type decides. The rule applies to the owner,
/// too. An application also needs its sponsor's permission, or else a new key would undo the deny list.
#[must_use]
pub fn permitted(state: &dyn Maps, sender: &Sender, kind: TrxType) -> bool {
    let sponsor = || {
        // Without entries in the lists, the mode decides alike for both.
        ((state.has_rows(ALLOW) || state.has_rows(DENY)) && state.has_rows(maps::MEMBERS))
            .then_some(())?;
        let sponsor = governance::standing(state, &governance::address_of(sender))?.sponsor?;
        Some(Sender::Address(format!(
            "0x{}",
            hex::encode(governance::present_address(state, &sponsor))
        )))
    };
    lists_permit(state, sender, kind) && sponsor().is_none_or(|it| lists_permit(state, &it, kind))
}

fn lists_permit(state: &dyn Maps, sender: &Sender, kind: TrxType) -> bool {
    if listed(state, ALLOW, sender, kind) {
        return true;
    }
    if listed(state, DENY, sender, kind) {
        return false;
    }
    !follows_allow_list(state, kind)
}

/// Whether TRX-4 or TRX-5 reads this map.
#[must_use]
pub fn holds_permissions(map: &str) -> bool {
    [MODES, ALLOW, DENY, maps::MEMBERS, maps::GROUP].contains(&map)
}

/// Whether the lists or the mode of a trx type exclude anybody.
#[must_use]
pub fn excludes_some(state: &State, kind: TrxType) -> bool {
    let denies = |(_, value): (_, Value)| list_entry(&value).rule.r#type.contains(&(kind as i32));
    follows_allow_list(state, kind) || state.iter(DENY).any(denies)
}

fn follows_allow_list(state: &dyn Maps, kind: TrxType) -> bool {
    let mode = state.get(MODES, &(kind as i32).to_be_bytes());
    mode.is_some_and(|value| *value == [TrxAuthMode::FollowAlwList as u8])
}
