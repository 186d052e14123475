//! Images of the types of the crates `crypto` and `ledger`, by the encodings that they have.

use quorate_crypto::bls::{BlsGeneration, BlsKeys};
use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::{Dealing, KeyGeneration as _};
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_crypto::recipient::{EncryptKey, EncryptPublicKey};
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::{ViewKey, ViewPublicKey, ViewSignature};
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::{BlockVote, Certificate, Takeover};
use quorate_ledger::chain::consensus_change::{Contract, VerifiedRequest};
use quorate_ledger::chain::generation::Generation;
use quorate_ledger::chain::group::{Charter, GenesisDocuments, GroupDescriptor};
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::heads::{Heads, SignedHead};
use quorate_ledger::chain::history::Frontier;
use quorate_ledger::chain::result::{Breach, TrxResult};
use quorate_ledger::chain::summary::Summary;
use quorate_ledger::chain::view::{Protocol, View};
use quorate_ledger::encoding::codec::Canonical;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{BlockId, Day, Epoch, GroupId, TrxId, ViewNumber};
use quorate_ledger::encoding::proto::{
    ActionType, AnnounceType, ChangeConsensusReq, ChangeConsensusResp, ChangeConsensusResultBundle,
    MapWriteBatch, ParallelPart, Trx, TrxType,
};
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::audience::Credential;
use quorate_ledger::governance::{Message, Name, Role, Verdict};
use quorate_ledger::parallel::derive::{ChainTrx, MainBlock, MainTrx, Moved, Rules, Terms, Tip};
use quorate_ledger::parallel::{Outcome, Point, Results, Title};
use quorate_ledger::proofs::checkpoint::CertifiedCheckpoint;
use quorate_ledger::state::checkpoint::{Checkpoint, Segments};
use quorate_ledger::state::{DecoderPosition, Key, MapName, State, StateDecoder, WriteSet};
use uuid::Uuid;

use super::{Image, ImageError, Loader, Saver, Shared};

/// Structs with public fields.
macro_rules! fields {
    ($($type:ident { $($field:tt),* })*) => {$(
        impl Image for $type {
            fn save(&self, to: &mut Saver) {
                $(self.$field.save(to);)*
            }

            fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
                Ok(Self { $($field: Image::load(from)?),* })
            }
        }
    )*};
}

fields! {
    BlockId { 0 } Day { 0 } Digest { 0 } Epoch { 0 } Format { 0 } GroupId { 0 } NodeIndex { 0 }
    Revision { 0 }
    Generation { 0 }
    TrxId { 0 } ViewNumber { 0 } ViewPublicKey { 0 } ViewSignature { 0 }
    Credential { member, has_key }
    StateDecoder { state, position }
    Dealing { commitment, evaluation }
    VerifiedRequest {
        hash, group, owner, req_id, nonce, producers, agreement_tick_length_ms,
        agreement_tick_count, start_epoch, epoch_tick_ms, contract
    }
    MainTrx { id, done, parts, moved }
    Moved { asset, from, to, amount }
    Outcome { height, main, hash, results }
    Point { block, hash } Results { 0 } Rules { title, interval } Terms { rows, senders } Tip { height, main }
}
pub(super) use fields;

/// Types with one function that encodes them and one that decodes them.
macro_rules! encoded {
    ($($type:ty),* => |$value:ident| $encode:expr, |$bytes:ident| $decode:expr) => {$(
        impl Image for $type {
            fn save(&self, to: &mut Saver) {
                let $value = self;
                to.bytes(&$encode[..]);
            }

            fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
                from.decoded(|$bytes| $decode)
            }
        }
    )*};
}

encoded! {
    Block, BlockHeader, BlockVote, Certificate, CertifiedCheckpoint, Charter, Checkpoint, Frontier,
    GenesisDocuments, Heads, SignedHead, Summary, Takeover,
    Message, Name,
    GroupDescriptor, Protocol, Segments, View
    => |value| Canonical::to_bytes(value), |bytes| Canonical::from_bytes(bytes).ok()
}
encoded! {
    ChangeConsensusReq, ChangeConsensusResp, ChangeConsensusResultBundle, MapWriteBatch,
    ParallelPart, Trx
    => |value| prost::Message::encode_to_vec(value), |bytes| prost::Message::decode(bytes).ok()
}
encoded! {
    ActionType, AnnounceType, TrxType
    => |value| i32::from(*value).to_le_bytes(),
    |bytes| Self::try_from(i32::from_le_bytes(bytes.try_into().ok()?)).ok()
}
encoded! {
    MapName, Title => |text| text.as_str().as_bytes(), |bytes| str::from_utf8(bytes).ok()?.parse().ok()
}
encoded!(Role => |role| role.as_str().as_bytes(), |bytes| str::from_utf8(bytes).ok()?.parse().ok());
encoded! {
    Verdict => |verdict| [*verdict as u8],
    |bytes| [Self::Approve, Self::Reject, Self::Withdraw, Self::Accept].into_iter().find(|one| bytes == [*one as u8])
}
encoded!(Key => |key| key, |bytes| Some(bytes.into()));
encoded!(Uuid => |id| id.as_bytes(), |bytes| Self::from_slice(bytes).ok());
encoded!(MemberPublicKey => |key| key.as_bytes(), |bytes| Self::from_bytes(bytes).ok());
encoded!(MemberKey => |key| key.to_bytes(), |bytes| Self::from_bytes(bytes.try_into().ok()?));
encoded!(ViewKey => |key| key.to_bytes(), |bytes| Some(Self::from_seed(bytes.try_into().ok()?)));
encoded!(BlsKeys => |keys| BlsGeneration::encode_keys(keys), |bytes| BlsGeneration::decode_keys(bytes));
encoded! {
    EncryptKey => |key| key.to_secret_text().as_bytes(),
    |bytes| Self::from_secret_text(str::from_utf8(bytes).ok()?).ok()
}
encoded! {
    EncryptPublicKey => |key| key.to_string().as_bytes(),
    |bytes| str::from_utf8(bytes).ok()?.parse().ok()
}

pub(super) use encoded;

/// One byte tells whether a format follows, or first blanked blocks and a revision, so images without these load.
impl Image for Contract {
    fn save(&self, to: &mut Saver) {
        self.protocol.save(to);
        if let Some(revision) = self.revision {
            (3u8, self.blanked, revision).save(to);
        } else if self.blanked != 0 {
            2u8.save(to);
            self.blanked.save(to);
        }
        self.format.save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let protocol = Image::load(from)?;
        let mut revision = None;
        let (blanked, format) = match u8::load(from)? {
            0 => (0, None),
            1 => (0, Some(Format::load(from)?)),
            2 => Image::load(from)?,
            3 => {
                let blanked = u64::load(from)?;
                revision = Some(Revision::load(from)?);
                (blanked, Image::load(from)?)
            }
            _ => return Err(ImageError::value::<Self>()),
        };
        Ok(Self { protocol, format, blanked, revision })
    }
}

encoded! {
    Breach => |breach| TrxResult::RefusedByRule(*breach).to_bytes(),
    |bytes| match TrxResult::from_bytes(bytes) {
        Ok(TrxResult::RefusedByRule(breach)) => Some(breach),
        _ => None,
    }
}

/// As for [`Contract`]: a trx that no rule has refused has no byte for that.
impl Image for ChainTrx {
    fn save(&self, to: &mut Saver) {
        self.id.save(to);
        self.writes.save(to);
        if self.breach.is_some() {
            2u8.save(to);
            self.breach.save(to);
        }
        self.moved.save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let (id, writes) = (Image::load(from)?, Image::load(from)?);
        let (breach, moved) = match u8::load(from)? {
            0 => (None, None),
            1 => (None, Some(Moved::load(from)?)),
            2 => (Image::load(from)?, Image::load(from)?),
            _ => return Err(ImageError::value::<Self>()),
        };
        Ok(Self { id, writes, moved, breach })
    }
}

/// As for [`Contract`]: a block without terms has no byte for them.
impl Image for MainBlock {
    fn save(&self, to: &mut Saver) {
        self.point.save(to);
        self.previous.save(to);
        self.timestamp.save(to);
        if !self.terms.is_empty() {
            2u8.save(to);
            self.terms.save(to);
        }
        self.busy.save(to);
        self.trxs.save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let (point, previous) = (Image::load(from)?, Image::load(from)?);
        let timestamp = Image::load(from)?;
        let (terms, busy) = match u8::load(from)? {
            busy @ (0 | 1) => (Vec::new(), busy == 1),
            2 => (Image::load(from)?, Image::load(from)?),
            _ => return Err(ImageError::value::<Self>()),
        };
        Ok(Self { point, previous, timestamp, busy, trxs: Image::load(from)?, terms })
    }
}

impl Image for WriteSet {
    fn save(&self, to: &mut Saver) {
        to.bytes(&self.to_bytes());
        if self.has_records() {
            self.converted().cloned().save(to);
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let writes = from.decoded(|bytes| Self::from_bytes(bytes).ok())?;
        let converted = if writes.has_records() { Image::load(from)? } else { None };
        Ok(writes.with_converted(converted))
    }
}

impl Image for DecoderPosition {
    fn save(&self, to: &mut Saver) {
        to.bytes(&self.to_bytes());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.decoded(|bytes| Self::from_bytes(bytes).ok())
    }
}

/// A clone of a state shares its entries, so the saving thread does not encode them.
impl Image for State {
    fn save(&self, to: &mut Saver) {
        to.share(self.size(), Shared::State(self.clone()));
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.decoded(|bytes| Self::from_bytes(bytes).ok())
    }
}
