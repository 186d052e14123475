//! Decides which trxs may be in a block, and reads their payloads.
//!
//! | rule | text |
//! |---|---|
//! | TRX-1 | version, group, id, type, sizes, sender and signature are right ([`trx::check`]); a batch signature needs block format 4 |
//! | TRX-2 | it has not expired at the block's timestamp (0: never expires) |
//! | TRX-3 | no trx of this id is on the ledger |
//! | TRX-4 | the permission rule allows its sender this type |
//! | TRX-5 | only the owner sends CONSENSUS, USER, CHAIN_CONFIG, APP_CONFIG |
//! | TRX-6 | its payload opens with the generation of the group's key that is in force, decodes in its canonical form and is of this group. A post of a private group is an age file instead |
//! | TRX-7 | the signatures inside it are right: an ANNOUNCE by its announcer, who is the sender; settings by the owner; a CONSENSUS result by all who took part |
//! | TRX-8 | from format 4 on: its id, if [dated](TrxId::dated), has not expired on the day of the block's timestamp |
//!
//! All rules are applied to the state at the parent of the block. So no trx of a block influences
//! whether another one is allowed, and every node decides alike.

use std::sync::Arc;

use quorate_crypto::hash::{Digest, sha256_concat};
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_crypto::recipient::is_age_file;
use quorate_ledger::codec::decode_message;
use quorate_ledger::format::Format;
use quorate_ledger::group::{Encryption, GroupDescriptor};
use quorate_ledger::ids::{Day, GroupId, TrxId};
use quorate_ledger::keyring::{Generation, Generations};
use quorate_ledger::proto::{
    ActionType, AnnounceItem, AppConfigItem, AppConfigType, ChainConfigItem, ChainConfigType,
    ChainSendTrxRuleListItem, ChangeConsensusResultBundle, CommitteeItem, MapWriteBatch,
    SetTrxAuthModeItem, Trx, TrxAuthMode, TrxType, UpdGroupUserItem, WritersItem,
};
use quorate_ledger::result::Reason;
use quorate_ledger::state::{MAX_KEY, SYSTEM, State};
use quorate_ledger::trx::{self, Sender, TrxError};
use quorate_ledger::{announce, parallel};

use super::{layout, users, writers};
use crate::executor::CheckedTrx;

/// Why a trx may not be in a block.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// TRX-1.
    #[error(transparent)]
    Trx(#[from] TrxError),
    /// The bytes are not the canonical encoding of a trx.
    #[error("trx is malformed")]
    Malformed,
    /// TRX-2 and TRX-8.
    #[error("trx has expired")]
    Expired,
    /// TRX-3.
    #[error("trx is on the ledger already")]
    Duplicate,
    /// TRX-4.
    #[error("{0} trxs are not allowed for this key")]
    Forbidden(&'static str),
    /// TRX-5.
    #[error("Only group owner can do this")]
    NotOwner,
    /// TRX-6 and TRX-7.
    #[error("wrong {kind} payload: {why}")]
    Payload {
        /// The trx type.
        kind: &'static str,
        /// Detail.
        why: String,
    },
    /// TRX-6, where the group has had several keys. The sender may have known only an earlier one.
    #[error(
        "trx is not encrypted with generation {0} of the group's key, which is in force; encrypt it with that, and \
         send it again under the same id"
    )]
    OtherKey(Generation),
    /// This node cannot judge the trx yet. It executes no block meanwhile.
    #[error("this node lacks generation {0} of the group's key, and asks other members for it")]
    NoKey(Generation),
    /// The committee does not allow this now, but may have allowed it when the trx was made.
    #[error("{0}")]
    Committee(Reason),
    /// The state of a parallel chain does not allow this now, but may have allowed it when the trx
    /// was made. The text has names and amounts.
    #[error("{1}")]
    Parallel(Reason, String),
    /// The rules about writers, or about encrypted values, do not allow this now. The text names the rule.
    #[error("{1}")]
    Writers(Reason, String),
    /// The ledger has a result of this consensus change or of a later one.
    #[error("consensus change refused: {0}")]
    Change(String),
}

impl Refusal {
    /// Whether no correct producer would have proposed the trx, whatever it knew of the ledger.
    #[must_use]
    pub const fn is_fault(&self) -> bool {
        matches!(self, Self::Trx(_) | Self::Malformed | Self::NotOwner | Self::Payload { .. })
    }

    /// The reason with which a block of this format holds the trx (EXE-9); `None` if no block may hold it.
    ///
    /// A sender without permission must not be able to fill the ledger, and clients take a CONSENSUS trx in a block
    /// for a success. So blocks hold neither.
    #[must_use]
    pub fn recorded_in(&self, format: Format) -> Option<Reason> {
        match self {
            Self::Committee(reason) | Self::Parallel(reason, _) | Self::Writers(reason, _) => {
                (format >= Format::WITH_REFUSALS).then_some(*reason)
            }
            _ => None,
        }
    }

    /// Keeps this refusal only if it keeps the trx out of blocks of this format.
    pub(crate) fn unless_recorded_in(self, format: Format) -> Result<(), Self> {
        self.recorded_in(format).map(drop).ok_or(self)
    }
}

/// What the rules read besides the trx.
#[derive(Clone, Copy, Debug)]
pub struct RuleContext<'a> {
    /// The group.
    pub descriptor: &'a GroupDescriptor,
    /// Certified state at the parent.
    pub state: &'a State,
    /// The group's keys, as that state has them in force.
    pub keys: &'a dyn Generations,
}

impl RuleContext<'_> {
    /// The group's id.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.descriptor.id
    }

    fn is_owner(&self, sender: &Sender) -> bool {
        sender.is(&self.descriptor.owner)
    }

    pub(super) fn private(&self) -> bool {
        self.descriptor.encryption == Encryption::Private
    }
}

/// The decoded payload of a trx.
#[derive(Clone, PartialEq, Debug)]
pub enum Payload {
    /// Content, which the rules do not read.
    Post,
    /// An announcement.
    Announce(Box<AnnounceItem>),
    /// A result of a consensus change.
    Consensus(Box<ChangeConsensusResultBundle>),
    /// A user of a private group.
    User(UpdGroupUserItem),
    /// Permission mode of a type.
    Mode {
        /// The mode that it sets.
        mode: SetTrxAuthModeItem,
        /// The owner's signed item.
        item: Box<ChainConfigItem>,
    },
    /// A permission list entry.
    List {
        /// Whether the entry belongs to the allow list. Otherwise it belongs to the deny list.
        allow: bool,
        /// The entry.
        rule: ChainSendTrxRuleListItem,
        /// The owner's signed item.
        item: Box<ChainConfigItem>,
    },
    /// An application setting.
    App(Box<AppConfigItem>),
    /// Map writes.
    Maps(MapWriteBatch),
    /// A change of the writers of a map, or a vote for it.
    Writers(Box<WritersItem>),
    /// An action that concerns the committee of a `bft` group.
    Committee(Box<CommitteeItem>),
    /// An action that concerns parallel chains.
    Parallel(Box<parallel::Item>),
}

impl Payload {
    /// Largest number of writes that the payload can cause in a block of this format.
    #[must_use]
    pub fn writes(&self, format: Format) -> usize {
        match self {
            Self::Post => 0,
            Self::Consensus(_) => 3,
            // Each write may also supersede pending ones (PAR-9).
            Self::Maps(batch) if format >= Format::WITH_REFUSALS => 2 * batch.entries.len(),
            Self::Maps(batch) => batch.entries.len(),
            Self::Parallel(item) => super::parallel::writes(item, format),
            Self::Writers(_) => writers::WRITES,
            _ => 1,
        }
    }

    /// Whether the trx ends the view.
    #[must_use]
    pub fn ends_view(&self) -> bool {
        matches!(self, Self::Consensus(bundle) if bundle.is_success())
    }
}

/// A trx that passed the rules.
#[derive(Clone, PartialEq, Debug)]
pub struct Admitted {
    /// Its id.
    pub id: TrxId,
    /// Its sender.
    pub sender: Sender,
    /// The decoded payload.
    pub payload: Payload,
}

/// Applies TRX-2 and TRX-4 to TRX-7. TRX-3 needs the index of the ledger, so the caller applies it.
pub fn admit(
    ground: &RuleContext<'_>,
    trx: &CheckedTrx,
    timestamp: i64,
) -> Result<Arc<Admitted>, Refusal> {
    if trx.trx.is_expired(timestamp) {
        return Err(Refusal::Expired);
    }
    permit(ground, &trx.sender, trx.kind)?;
    trx.open(ground.descriptor, ground.keys)
}

/// TRX-6 and TRX-7, which read no state.
pub(crate) fn open(
    descriptor: &GroupDescriptor,
    keys: &dyn Generations,
    trx: &CheckedTrx,
) -> Result<Admitted, Refusal> {
    let ground = &RuleContext { descriptor, state: &State::new(), keys };
    let payload = read_payload(ground, &trx.trx, trx.kind)?;
    verify_payload(ground, &trx.sender, &payload)?;
    Ok(Admitted { id: trx.id, sender: trx.sender.clone(), payload })
}

/// The part of TRX-1 that depends on the format of the block.
pub(crate) fn admit_signature(trx: &Trx, format: Format) -> Result<(), TrxError> {
    if trx.is_batched() && format < Format::WITH_REFUSALS {
        Err(TrxError::Signature)
    } else {
        Ok(())
    }
}

/// TRX-8, for a block of this format and timestamp (nanoseconds).
///
/// # Errors
/// [`Refusal::Expired`].
pub fn admit_id(format: Format, id: &TrxId, timestamp: i64) -> Result<(), Refusal> {
    let expired = format.expires_ids() && id.is_expired(Day::of(timestamp));
    if expired { Err(Refusal::Expired) } else { Ok(()) }
}

/// TRX-4 and TRX-5.
///
/// # Errors
/// [`Refusal::NotOwner`], [`Refusal::Forbidden`].
pub fn permit(ground: &RuleContext<'_>, sender: &Sender, kind: TrxType) -> Result<(), Refusal> {
    let owner_only = matches!(
        kind,
        TrxType::Consensus | TrxType::User | TrxType::ChainConfig | TrxType::AppConfig
    );
    if owner_only && !ground.is_owner(sender) {
        return Err(Refusal::NotOwner);
    }
    if !layout::permitted(ground.state, sender, kind) {
        return Err(Refusal::Forbidden(kind.as_str_name()));
    }
    Ok(())
}

fn wrong(kind: TrxType, why: impl Into<String>) -> Refusal {
    Refusal::Payload { kind: kind.as_str_name(), why: why.into() }
}

/// TRX-6: decrypts and decodes.
///
/// # Errors
/// [`Refusal::Payload`], [`Refusal::OtherKey`], [`Refusal::NoKey`].
pub fn read_payload(
    ground: &RuleContext<'_>,
    trx: &Trx,
    kind: TrxType,
) -> Result<Payload, Refusal> {
    if kind == TrxType::Post && ground.private() {
        // The post is encrypted to users and not to the group's key, so the rules cannot read it.
        // They can keep clients from writing plain text, or what everybody with the seed can read.
        return if is_age_file(&trx.data) {
            Ok(Payload::Post)
        } else {
            Err(wrong(kind, "posts of a private group are encrypted with age to its users"))
        };
    }
    let generation = ground.keys.in_force();
    let key = ground.keys.key_in_force().ok_or(Refusal::NoKey(generation))?;
    let plain = trx::decrypt_payload(key, &trx.data).map_err(|_| match generation {
        Generation::SEED => wrong(kind, "it does not open with the group's key"),
        later => Refusal::OtherKey(later),
    })?;
    let max = plain.len();
    let bad = |_| wrong(kind, "it does not decode");
    Ok(match kind {
        TrxType::Post => Payload::Post,
        TrxType::Announce => {
            Payload::Announce(Box::new(decode_message("item", &plain, max).map_err(bad)?))
        }
        TrxType::Consensus => {
            let bundle = ChangeConsensusResultBundle::read(&plain)
                .map_err(|e| wrong(kind, e.to_string()))?;
            Payload::Consensus(Box::new(bundle))
        }
        TrxType::User => Payload::User(decode_message("item", &plain, max).map_err(bad)?),
        TrxType::ChainConfig => chain_config(decode_message("item", &plain, max).map_err(bad)?)?,
        TrxType::AppConfig => {
            Payload::App(Box::new(decode_message("item", &plain, max).map_err(bad)?))
        }
        TrxType::MapWrite => {
            let batch = trx::read_map_writes(&plain).map_err(|e| wrong(kind, e.to_string()))?;
            if batch.entries.iter().any(|write| write.map.starts_with(SYSTEM)) {
                return Err(wrong(kind, "maps of the system are not written directly"));
            }
            Payload::Maps(batch)
        }
        TrxType::Writers => {
            Payload::Writers(Box::new(decode_message("item", &plain, max).map_err(bad)?))
        }
        TrxType::Committee => {
            Payload::Committee(Box::new(decode_message("item", &plain, max).map_err(bad)?))
        }
        TrxType::Parallel => {
            let group = ground.group().to_string();
            let item =
                parallel::read_item(&plain, &group).map_err(|e| wrong(kind, e.to_string()))?;
            Payload::Parallel(Box::new(item))
        }
        TrxType::ReqBlock | TrxType::ReqBlockResp | TrxType::Govern => {
            return Err(Refusal::Trx(TrxError::Type(trx.r#type)));
        }
    })
}

fn chain_config(item: ChainConfigItem) -> Result<Payload, Refusal> {
    let kind = TrxType::ChainConfig;
    let bad = |_| wrong(kind, "its data does not decode");
    let unfit = || wrong(kind, "this trx type can not be configured");
    let max = item.data.len();
    let allow = match ChainConfigType::try_from(item.r#type) {
        Ok(ChainConfigType::SetTrxAuthMode) => {
            let mode: SetTrxAuthModeItem = decode_message("mode", &item.data, max).map_err(bad)?;
            if TrxAuthMode::try_from(mode.mode).is_err() || !configurable(mode.r#type) {
                return Err(unfit());
            }
            return Ok(Payload::Mode { mode, item: Box::new(item) });
        }
        Ok(ChainConfigType::UpdAlwList) => true,
        Ok(ChainConfigType::UpdDnyList) => false,
        Err(_) => return Err(wrong(kind, "unknown type")),
    };
    let rule: ChainSendTrxRuleListItem = decode_message("rule", &item.data, max).map_err(bad)?;
    if ActionType::try_from(rule.action).is_err() || !rule.r#type.iter().all(|k| configurable(*k)) {
        return Err(unfit());
    }
    if Sender::parse(&rule.pubkey).is_none() {
        return Err(wrong(kind, "it names no key"));
    }
    Ok(Payload::List { allow, rule, item: Box::new(item) })
}

/// Whether the owner can configure who may send this trx type. These are the types that every
/// member may send by default.
#[must_use]
pub fn configurable(kind: i32) -> bool {
    matches!(
        TrxType::try_from(kind),
        Ok(TrxType::Post
            | TrxType::Announce
            | TrxType::ReqBlock
            | TrxType::MapWrite
            | TrxType::Committee
            | TrxType::Parallel)
    )
}

/// TRX-7, except for results of consensus changes ([`super::change`]), and for items about the
/// committee ([`super::committee`]) and parallel chains ([`super::parallel`]).
fn verify_payload(
    ground: &RuleContext<'_>,
    sender: &Sender,
    payload: &Payload,
) -> Result<(), Refusal> {
    let group = ground.group().to_string();
    let owner = &ground.descriptor.owner;
    match payload {
        Payload::Post
        | Payload::Maps(_)
        | Payload::Consensus(_)
        | Payload::Committee(_)
        | Payload::Parallel(_) => Ok(()),
        Payload::Announce(item) => {
            let kind = TrxType::Announce;
            let announced = announce::verify(item, ground.group())
                .map_err(|error| wrong(kind, error.to_string()))?;
            if !sender.is(&announced.member) {
                return Err(wrong(kind, "a member announces itself only"));
            }
            Ok(())
        }
        Payload::Writers(item) => writers::check(item),
        Payload::User(item) => verify_user(ground, item),
        Payload::Mode { item, .. } | Payload::List { item, .. } => {
            let kind = TrxType::ChainConfig;
            if item.group_id != group || item.owner_pubkey != owner.to_string() {
                return Err(wrong(kind, "it is of another group or owner"));
            }
            verify_owner(owner, &chain_config_digests(item, owner), &item.owner_signature)
                .ok_or_else(|| wrong(kind, "the owner's signature does not verify"))
        }
        Payload::App(item) => {
            let kind = TrxType::AppConfig;
            if item.group_id != group || item.owner_pubkey != owner.to_string() {
                return Err(wrong(kind, "it is of another group or owner"));
            }
            if item.name.is_empty() || item.name.len() > MAX_KEY {
                return Err(wrong(kind, "its name is empty or too long"));
            }
            let digest = app_config_digest(item, owner)
                .ok_or_else(|| wrong(kind, "unknown action or type"))?;
            verify_owner(owner, &[digest], &item.owner_sign)
                .ok_or_else(|| wrong(kind, "the owner's signature does not verify"))
        }
    }
}

fn verify_user(ground: &RuleContext<'_>, item: &UpdGroupUserItem) -> Result<(), Refusal> {
    let kind = TrxType::User;
    if !ground.private() {
        return Err(wrong(kind, "Group is not private"));
    }
    if item.group_id != ground.group().to_string() {
        return Err(wrong(kind, "it is of another group"));
    }
    users::member(&ground.descriptor.owner, &item.user_pubkey)
        .map_err(|error| wrong(kind, error.to_string()))?;
    ActionType::try_from(item.action).map_err(|_| wrong(kind, "unknown action")).map(drop)
}

fn verify_owner(owner: &MemberPublicKey, digests: &[Digest], signature: &str) -> Option<()> {
    let mut bytes = [0; 65];
    hex::decode_to_slice(signature, &mut bytes).ok()?;
    digests.iter().any(|digest| owner.verify(digest, &bytes)).then_some(())
}

/// The digests that an owner may have signed for a permission setting. Some programs sign before
/// they set time and memo, so the form without them counts, too.
fn chain_config_digests(item: &ChainConfigItem, owner: &MemberPublicKey) -> [Digest; 2] {
    let kind = ChainConfigType::try_from(item.r#type).map_or("", ChainConfigType::as_str_name);
    [(0, ""), (item.time_stamp, item.memo.as_str())].map(|(time, memo)| {
        sha256_concat(&[
            item.group_id.as_bytes(),
            kind.as_bytes(),
            &item.data,
            owner.as_bytes(),
            &time.to_be_bytes(),
            memo.as_bytes(),
        ])
    })
}

fn app_config_digest(item: &AppConfigItem, owner: &MemberPublicKey) -> Option<Digest> {
    Some(sha256_concat(&[
        item.group_id.as_bytes(),
        ActionType::try_from(item.action).ok()?.as_str_name().as_bytes(),
        item.name.as_bytes(),
        AppConfigType::try_from(item.r#type).ok()?.as_str_name().as_bytes(),
        item.value.as_bytes(),
        item.memo.as_bytes(),
        owner.as_bytes(),
    ]))
}

/// Signs a permission setting, and sets its owner and signature. The signature covers time and
/// memo.
pub fn sign_chain_config(owner: &MemberKey, item: &mut ChainConfigItem) {
    item.owner_pubkey = owner.public().to_string();
    let [_, digest] = chain_config_digests(item, &owner.public());
    item.owner_signature = hex::encode(owner.sign(&digest).0);
}

/// Signs an application setting, and sets its owner and signature. If the setting's action or type
/// is unknown, returns `false` and changes nothing.
pub fn sign_app_config(owner: &MemberKey, item: &mut AppConfigItem) -> bool {
    let Some(digest) = app_config_digest(item, &owner.public()) else { return false };
    item.owner_pubkey = owner.public().to_string();
    item.owner_sign = hex::encode(owner.sign(&digest).0);
    true
}
