//! Images of the types that only `cft` members have.

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::ec::EcKey;
use quorate_crypto::hash::Digest;
use quorate_ledger::service::ccf::maps::{NodeInfo, ServiceInfo, read_row, row};
use quorate_ledger::service::ccf::notary::NodeNotary;
use quorate_ledger::service::ccf::signature::{NotaryError, ServiceSecrets, Signed};
use quorate_ledger::service::ccf::tree::Tree;
use quorate_ledger::service::ccf::{LedgerSecret, Notary as _, TxId};
use quorate_ledger::service::stamp::Caller;
use quorate_ledger::state::blob::{Blob, Source as _};

use super::foreign::{encoded, fields};
use super::{Image, ImageError, Loader, Saver, Shared};
use crate::raft::durable::SnapshotFile;

fields! {
    ServiceSecrets { service_key, service_certificate, node_certificate }
    Signed { node, service }
    TxId { view, seqno }
}

encoded!(NodeInfo, ServiceInfo => |info| row(info), |bytes| read_row("", bytes).ok());
encoded!(EcKey => |key| key.to_pkcs8(), |bytes| Self::from_pkcs8(bytes).ok());
encoded! {
    LedgerSecret => |secret| secret.key().as_bytes(),
    |bytes| SymmetricKey::from_slice(bytes).map(Self::new)
}

impl Image for NotaryError {
    fn save(&self, to: &mut Saver) {
        match self {
            Self::Identity(why) => Some(why.clone()).save(to),
            Self::NoService => None::<String>.save(to),
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        Ok(Option::load(from)?.map_or(Self::NoService, Self::Identity))
    }
}

impl Image for Caller {
    fn save(&self, to: &mut Saver) {
        match self {
            Self::Unknown => to.tag(0),
            Self::Local => to.tag(1),
            Self::Token(name) => {
                to.tag(2);
                name.save(to);
            }
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        match from.tag()? {
            0 => Ok(Self::Unknown),
            1 => Ok(Self::Local),
            2 => Image::load(from).map(Self::Token),
            _ => Err(ImageError::value::<Self>()),
        }
    }
}

impl Image for NodeNotary {
    fn save(&self, to: &mut Saver) {
        self.key().save(to);
        self.secrets().save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let mut notary = Self::new(EcKey::load(from)?);
        if let Some(secrets) = Option::load(from)? {
            notary.enter(&secrets).map_err(|_| ImageError::value::<Self>())?;
        }
        Ok(notary)
    }
}

/// The ledger's encoding of a tree has a limit on its leaves. So only the first leaf is in that encoding, and the
/// others follow it.
impl Image for Tree {
    fn save(&self, to: &mut Saver) {
        let first = self.first();
        to.bytes(&self.serialise(first, first + 1).expect("a tree keeps its last leaf"));
        Vec::from_iter((first + 1..self.size()).filter_map(|seqno| self.leaf(seqno))).save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let mut tree = from.decoded(|bytes| Self::deserialise(bytes).ok())?;
        Vec::<Digest>::load(from)?.into_iter().for_each(|leaf| tree.append(leaf));
        Ok(tree)
    }
}

impl Image for Blob {
    fn save(&self, to: &mut Saver) {
        to.share(self.size(), Shared::Blob(self.clone()));
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.bytes().map(Self::from)
    }
}

impl Image for SnapshotFile {
    fn save(&self, to: &mut Saver) {
        (self.seqno, self.evidence).save(to);
        self.bytes.save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let (seqno, evidence) = Image::load(from)?;
        Ok(Self { seqno, evidence, bytes: Blob::load(from)? })
    }
}
