//! What a proposal does.

use prost::Message as _;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;

use super::{Coverage, Invitation, Member, Owners, rule};
use crate::chain::consensus_change::Contract;
use crate::chain::keyring::WRAP;
use crate::encoding::codec::{Canonical, CodecError, Reader, Writer, decode_message};
use crate::encoding::ids::Address;
use crate::encoding::limits::{
    MAX_COMMITTEE, MAX_GROUP_MEMBERS, MAX_INDEX_NAME, MAX_KEY, MAX_MAP_NAME, MAX_PROPOSAL,
};
use crate::encoding::proto::{
    AppConfigItem, ChainConfigItem, ChangeConsensusReq, CommitteeItem, ParallelItem, TrxType,
    UpdGroupUserItem, WritersItem,
};
use crate::encoding::revision::Revision;
use crate::state::index::Indexed;
use crate::state::ordered::Definition;

/// One generation of the group key, for those who were members when it was made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WrappedKey {
    /// The [commitment](quorate_crypto::cipher::commit) to the key.
    pub commitment: Digest,
    /// The key, sealed to each member. The addresses ascend.
    pub wraps: Vec<(Address, [u8; WRAP])>,
}

impl Canonical for WrappedKey {
    of_format_5!(1 + 32 + 4 + MAX_GROUP_MEMBERS * (20 + WRAP));

    fn write(&self, writer: &mut Writer) {
        self.commitment.write(writer);
        writer.list(&self.wraps, |writer, (address, wrap)| {
            writer.raw(address);
            writer.raw(wrap);
        });
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let commitment = Digest::read(reader)?;
        let wraps: Vec<(Address, _)> = reader
            .list("wraps", MAX_GROUP_MEMBERS, |reader| Ok((reader.array()?, reader.array()?)))?;
        if !wraps.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(CodecError::Invalid("order of wraps"));
        }
        Ok(Self { commitment, wraps })
    }
}

/// The payload of a trx that a sole owner sends directly, without the fields for its key and signature.
#[derive(Clone, PartialEq, Debug)]
pub enum OwnerItem {
    /// USER.
    User(UpdGroupUserItem),
    /// CHAIN_CONFIG.
    ChainConfig(ChainConfigItem),
    /// APP_CONFIG.
    AppConfig(AppConfigItem),
    /// COMMITTEE. It holds in any view.
    Committee(CommitteeItem),
    /// PARALLEL.
    Parallel(ParallelItem),
    /// WRITERS.
    Writers(WritersItem),
}

impl OwnerItem {
    /// Reads the plain payload of a trx, and drops the owner's key and signature from it.
    pub fn of_trx(kind: TrxType, payload: &[u8]) -> Result<Self, CodecError> {
        fn item<M: prost::Message + Default>(payload: &[u8]) -> Result<M, CodecError> {
            decode_message("item of the owner", payload, MAX_PROPOSAL)
        }
        Ok(match kind {
            TrxType::User => Self::User(item(payload)?),
            TrxType::ChainConfig => Self::ChainConfig(ChainConfigItem {
                owner_pubkey: String::new(),
                owner_signature: String::new(),
                ..item(payload)?
            }),
            TrxType::AppConfig => Self::AppConfig(AppConfigItem {
                owner_pubkey: String::new(),
                owner_sign: String::new(),
                ..item(payload)?
            }),
            TrxType::Committee => Self::Committee(item(payload)?),
            TrxType::Parallel => Self::Parallel(item(payload)?),
            TrxType::Writers => Self::Writers(item(payload)?),
            TrxType::Post
            | TrxType::Announce
            | TrxType::Consensus
            | TrxType::ReqBlock
            | TrxType::ReqBlockResp
            | TrxType::MapWrite
            | TrxType::Govern => return Err(CodecError::Invalid("type of an owner's item")),
        })
    }

    /// The type and the plain payload of its trx.
    #[must_use]
    pub fn to_trx(&self) -> (TrxType, Vec<u8>) {
        match self {
            Self::User(item) => (TrxType::User, item.encode_to_vec()),
            Self::ChainConfig(item) => (TrxType::ChainConfig, item.encode_to_vec()),
            Self::AppConfig(item) => (TrxType::AppConfig, item.encode_to_vec()),
            Self::Committee(item) => (TrxType::Committee, item.encode_to_vec()),
            Self::Parallel(item) => (TrxType::Parallel, item.encode_to_vec()),
            Self::Writers(item) => (TrxType::Writers, item.encode_to_vec()),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let wrong = CodecError::Invalid("item of the owner");
        let kind = TrxType::try_from(i32::from(reader.u8()?)).map_err(|_| wrong.clone())?;
        let payload = reader.bytes("item of the owner", MAX_PROPOSAL)?;
        let item = Self::of_trx(kind, payload)?;
        if item.to_trx().1 == payload { Ok(item) } else { Err(wrong) }
    }
}

/// One step of a proposal.
#[derive(Clone, PartialEq, Debug)]
pub enum Act {
    /// 0: does what a sole owner's trx would do.
    Item(Box<OwnerItem>),
    /// 1: lets the signer of this request run its consensus change.
    Change(Box<ChangeConsensusReq>),
    /// 2: sets the owners.
    Owners(Owners),
    /// 3: invites the holder of a secret key. It replaces an open invitation with the same name.
    Invite {
        /// The public half of the invitation's key.
        key: MemberPublicKey,
        /// What the holder may become.
        invitation: Invitation,
    },
    /// 4: admits a known key, or changes the role or the encryption key of a member.
    Admit(Member),
    /// 5: removes a member with its applications, also as owner, user and producer.
    Remove(Address),
    /// 6: makes the next generation of the group key.
    NewKey {
        /// Its number.
        generation: u32,
        /// The key for the members.
        key: WrappedKey,
    },
    /// 7: closes the group to all but its members.
    Close,
    /// 8: sets or deletes a quota.
    Quota {
        /// Whose quota it is; `None` for the default one.
        account: Option<Address>,
        /// The bytes of the state that the account may use; `None` deletes the quota.
        bytes: Option<u64>,
    },
    /// 9: sets or deletes a rule for values.
    Rule {
        /// The keys that it judges.
        coverage: Coverage,
        /// Its expression; `None` deletes the rule.
        expression: Option<String>,
    },
    /// 10: changes the nodes of a `cft` group. With no node at all it gives up the change that is under way.
    Nodes {
        /// The ids of pending nodes that become trusted.
        trust: Vec<Digest>,
        /// The ids of nodes that retire.
        retire: Vec<Digest>,
    },
    /// 11: replaces the key of a member by the one that the approvals name.
    Replace {
        /// The address of its present key.
        member: Address,
        /// The public half of the key with which the new node asks to join.
        invitation: MemberPublicKey,
    },
    /// 13: names the [threshold that the owners choose](super::threshold), where their record cannot show it.
    Threshold(u16),
    /// 14: ends an open invitation.
    Uninvite {
        /// The public half of the invitation's key.
        key: MemberPublicKey,
        /// The name in the invitation, which the approvers read.
        name: super::Name,
    },
    /// 15: whether each invitation must be bound to a key.
    BoundInvitations(bool),
    /// 16: adds or removes an index.
    Index {
        /// Its map and field.
        indexed: Indexed,
        /// `false` removes it.
        adds: bool,
    },
    /// 17: sets or deletes a quota for [detached values](super::detached).
    DetachedQuota {
        /// Whose quota it is; `None` for the default one.
        account: Option<Address>,
        /// The detached bytes that the account may have; `None` deletes the quota.
        bytes: Option<u64>,
    },
    /// 18: adds an ordered index.
    OrderedIndex(Definition),
    /// 19: removes an ordered index.
    RemoveOrderedIndex {
        /// Its map.
        map: String,
        /// Its name.
        name: String,
    },
    /// 20: raises the revision of a `cft` group. Other groups do that in a consensus change.
    Upgrade(Revision),
}

impl Act {
    /// Act 0 for the plain payload of an owner's trx.
    pub fn of_trx(kind: TrxType, payload: &[u8]) -> Result<Self, CodecError> {
        OwnerItem::of_trx(kind, payload).map(|item| Self::Item(Box::new(item)))
    }

    /// The revision that it asks for, if it is an act that can upgrade the group.
    #[must_use]
    pub fn asked_revision(&self) -> Option<Revision> {
        match self {
            Self::Change(request) => Some(Contract::of(request).asked_revision()),
            Self::Upgrade(revision) => Some(*revision),
            _ => None,
        }
    }

    /// Whether it removes or replaces the key with this address.
    #[must_use]
    pub fn retires(&self, address: &Address) -> bool {
        matches!(self, Self::Remove(member) | Self::Replace { member, .. } if member == address)
    }
}

impl Canonical for Act {
    of_format_5!(MAX_PROPOSAL);

    fn write(&self, writer: &mut Writer) {
        match self {
            Self::Item(item) => {
                let (kind, payload) = item.to_trx();
                writer.raw(&[0, kind as u8]);
                writer.bytes(&payload);
            }
            Self::Change(request) => {
                writer.u8(1);
                writer.message(&**request);
            }
            Self::Owners(owners) => {
                writer.u8(2);
                owners.write(writer);
            }
            Self::Invite { key, invitation } => {
                writer.u8(3);
                key.write(writer);
                invitation.write(writer);
            }
            Self::Admit(member) => {
                writer.u8(4);
                member.write_spelled(writer);
            }
            Self::Remove(address) => {
                writer.u8(5);
                writer.raw(address);
            }
            Self::NewKey { generation, key } => {
                writer.u8(6);
                writer.u32(*generation);
                key.write(writer);
            }
            Self::Close => writer.u8(7),
            Self::Upgrade(revision) => writer.raw(&[20, revision.0]),
            Self::Threshold(chosen) => {
                writer.u8(13);
                writer.u16(*chosen);
            }
            Self::Uninvite { key, name } => {
                writer.u8(14);
                key.write(writer);
                name.write(writer);
            }
            Self::BoundInvitations(required) => writer.raw(&[15, u8::from(*required)]),
            Self::Index { indexed, adds } => {
                writer.raw(&[16, u8::from(*adds)]);
                writer.bytes(&indexed.row());
            }
            Self::OrderedIndex(definition) => {
                writer.u8(18);
                definition.write(writer);
            }
            Self::RemoveOrderedIndex { map, name } => {
                writer.u8(19);
                writer.bytes(map.as_bytes());
                writer.bytes(name.as_bytes());
            }
            Self::Quota { account, bytes } | Self::DetachedQuota { account, bytes } => {
                writer.u8(if matches!(self, Self::Quota { .. }) { 8 } else { 17 });
                writer.option(account.as_ref(), |writer, account| writer.raw(account));
                writer.option(*bytes, Writer::u64);
            }
            Self::Rule { coverage, expression } => {
                writer.u8(9);
                rule::write(writer, coverage, expression.as_deref());
            }
            Self::Nodes { trust, retire } => {
                writer.u8(10);
                writer.list(trust, |writer, node| node.write(writer));
                writer.list(retire, |writer, node| node.write(writer));
            }
            Self::Replace { member, invitation } => {
                writer.u8(11);
                writer.raw(member);
                invitation.write(writer);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(match reader.u8()? {
            0 => Self::Item(Box::new(OwnerItem::read(reader)?)),
            1 => Self::Change(Box::new(reader.message("request", MAX_PROPOSAL)?)),
            2 => Self::Owners(Owners::read(reader)?),
            3 => Self::Invite {
                key: MemberPublicKey::read(reader)?,
                invitation: Invitation::read(reader)?,
            },
            4 => {
                let member = Some(Member::read_spelled(reader)?).filter(Member::holds_keys);
                Self::Admit(member.ok_or(CodecError::Invalid("member to admit"))?)
            }
            5 => Self::Remove(reader.array()?),
            6 => Self::NewKey { generation: reader.u32()?, key: WrappedKey::read(reader)? },
            7 => Self::Close,
            8 => Self::Quota {
                account: reader.option(Reader::array)?,
                bytes: reader.option(Reader::u64)?,
            },
            9 => {
                let (coverage, expression) = rule::read(reader)?;
                Self::Rule { coverage, expression }
            }
            10 => Self::Nodes {
                trust: reader.list("nodes", MAX_COMMITTEE, Digest::read)?,
                retire: reader.list("nodes", MAX_COMMITTEE, Digest::read)?,
            },
            11 => Self::Replace {
                member: reader.array()?,
                invitation: MemberPublicKey::read(reader)?,
            },
            13 => Self::Threshold(reader.u16()?),
            14 => Self::Uninvite {
                key: MemberPublicKey::read(reader)?,
                name: super::Name::read(reader)?,
            },
            15 => match reader.u8()? {
                required @ (0 | 1) => Self::BoundInvitations(required == 1),
                _ => return Err(CodecError::Invalid("setting of invitations")),
            },
            16 => {
                let (adds, indexed) =
                    (reader.bool()?, Indexed::of_row(reader.bytes("index", MAX_KEY)?));
                Self::Index { indexed: indexed.ok_or(CodecError::Invalid("index"))?, adds }
            }
            17 => Self::DetachedQuota {
                account: reader.option(Reader::array)?,
                bytes: reader.option(Reader::u64)?,
            },
            18 => Self::OrderedIndex(Definition::read(reader)?),
            19 => Self::RemoveOrderedIndex {
                map: reader.text("map name", MAX_MAP_NAME)?,
                name: reader.text("index name", MAX_INDEX_NAME)?,
            },
            20 => Self::Upgrade(Revision(reader.u8()?)),
            _ => return Err(CodecError::Invalid("act")),
        })
    }
}
