//! The genesis documents. The owner's node makes them; all other nodes fetch and verify them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::{Env, Record, Recovered, Topic};
use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::{KeyGeneration, KeygenError};
use quorate_crypto::member::recover_eth_address;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::group::GenesisDocuments;
use quorate_ledger::chain::{announce, consensus_change};
use quorate_ledger::encoding::proto::KeyMaterial;
use rand_core::Rng as _;

use super::fresh_uuid;
use super::opening::OpenError;
use crate::blocks::api::GroupConfig;

/// Makes the documents of a new group, and the owner's keys of view 0. The owner generates the
/// joint key alone.
pub(crate) fn create<G: KeyGeneration>(
    env: &mut Env,
    config: &GroupConfig,
) -> Result<(GenesisDocuments, (ViewKey, G::Keys)), OpenError> {
    let (owner, group) = (&config.member, config.descriptor.id);
    if owner.public() != config.descriptor.owner {
        return Err(OpenError::NotOwner);
    }
    let encrypt_pubkey = config.encrypt.public().to_string();
    let announce = announce::build_owner(owner, group, &encrypt_pubkey);
    let protocol = config.descriptor.consensus;
    let request = consensus_change::genesis_request(
        owner,
        group,
        fresh_uuid(env),
        protocol,
        config.genesis_format,
        config.genesis_revision,
    );
    let verified = consensus_change::verify_request(&request, &owner.public(), group)
        .map_err(|error| OpenError::Documents(error.to_string()))?;
    let view_key = ViewKey::generate(&mut env.rng);
    let mut seed = [0; 32];
    env.rng.fill_bytes(&mut seed);
    let (log, keys) = deal_alone::<G>(&verified.keygen_context(), &view_key, seed)
        .map_err(|error| OpenError::Documents(error.to_string()))?;
    let material = KeyMaterial { view_key: view_key.public().0.to_vec(), dealer_log: log };
    let bundle = consensus_change::genesis_bundle(owner, &request, fresh_uuid(env), material);
    let documents = GenesisDocuments::sign::<G>(owner, &config.descriptor, announce, bundle)
        .map_err(|error| OpenError::Documents(error.to_string()))?;
    Ok((documents, (view_key, keys)))
}

pub(crate) fn deal_alone<G: KeyGeneration>(
    context: &[u8],
    key: &ViewKey,
    seed: [u8; 32],
) -> Result<(Vec<u8>, G::Keys), KeygenError> {
    let me = NodeIndex(0);
    let mut round = G::open(context, &[key.public()], key, seed)?;
    let dealing = round.dealing(me).unwrap_or_default();
    let ack = round.receive_dealing(me, &dealing)?;
    round.receive_ack(me, &ack)?;
    let log = round.log();
    let keys = round.finish(&BTreeMap::from([(me, log.clone())]))?;
    Ok((log, keys))
}

/// Whether the parts that no signature covers are as the owner has made them. They become part of the state, so a node
/// that took another spelling would never reach the root of a block.
pub(crate) fn is_original(documents: &GenesisDocuments) -> bool {
    let GenesisDocuments { genesis, announce: item, bundle, .. } = documents;
    let owner = genesis.owner.eth_address();
    let has_right_v = |digest: Digest, signature: &[u8]| {
        matches!(signature.last(), Some(0 | 1))
            && recover_eth_address(&digest, signature).is_some_and(|signer| signer == owner)
    };
    bundle.epoch == 0
        // A later announcement of the owner has a valid signature, too.
        && item.content.as_ref().is_some_and(|content| content.memo == announce::OWNER_MEMO)
        && has_right_v(item.digest(), &item.signature)
        && bundle.req.iter().all(|req| has_right_v(req.digest(), &req.sender_sign))
        && bundle.resps.iter().all(|resp| has_right_v(resp.digest(), &resp.sender_sign))
}

/// Note of [`Topic::Group`] with the genesis documents.
pub(crate) const GENESIS_NOTE: &[u8] = b"genesis";

/// The journal record of the group's genesis documents, given their canonical encoding.
#[must_use]
pub fn genesis_note(documents: &[u8]) -> Record {
    Record::Note { topic: Topic::Group, key: GENESIS_NOTE.to_vec(), bytes: documents.into() }
}

/// The canonical encoding of the genesis documents, if the journal has them.
#[must_use]
pub fn genesis_of(recovered: &Recovered) -> Option<Arc<[u8]>> {
    let note =
        recovered.notes.iter().find(|(of, key, _)| *of == Topic::Group && key == GENESIS_NOTE);
    note.map(|(_, _, bytes)| Arc::clone(bytes))
}
