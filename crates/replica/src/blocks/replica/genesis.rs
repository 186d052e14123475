//! The genesis documents. The owner's node makes them; all other nodes fetch and verify them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::{Core, Env, Record, Recovered, Topic};
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::{KeyGeneration, KeygenError};
use quorate_crypto::member::recover_eth_address;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::group::{DocumentsError, GenesisDocuments};
use quorate_ledger::proto::KeyMaterial;
use quorate_ledger::{announce, change};
use rand_core::Rng as _;

use super::backfill::Backfill;
use super::commands::fresh_uuid;
use super::dropping::Scope;
use super::ledger::Chain;
use super::recovery::OpenError;
use super::sync::Syncer;
use super::{Out, Replica};
use crate::blocks::api::{GroupConfig, Notice, Output};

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
    let request =
        change::genesis_request(owner, group, fresh_uuid(env), protocol, config.genesis_format);
    let verified = change::verify_request(&request, &owner.public(), group)
        .map_err(|error| OpenError::Documents(error.to_string()))?;
    let view_key = ViewKey::generate(&mut env.rng);
    let mut seed = [0; 32];
    env.rng.fill_bytes(&mut seed);
    let (log, keys) = deal_alone::<G>(&verified.keygen_context(), &view_key, seed)
        .map_err(|error| OpenError::Documents(error.to_string()))?;
    let material = KeyMaterial { view_key: view_key.public().0.to_vec(), dealer_log: log };
    let bundle = change::genesis_bundle(owner, &request, fresh_uuid(env), material);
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
fn is_original(documents: &GenesisDocuments) -> bool {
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

impl<C: Core> Replica<C> {
    /// Handles genesis documents of a peer.
    pub(super) fn genesis(&mut self, env: &mut Env, documents: GenesisDocuments, out: &mut Out) {
        if self.ledger.chain().is_some() {
            return;
        }
        if !is_original(&documents) {
            out.trace(Trace::said("GENESIS", "genesis documents of a peer are altered".to_owned()));
            return;
        }
        let keys = self.config.key_ring(self.keeper.stored());
        match Chain::new::<C::Generation>(&self.config.descriptor, keys, documents) {
            Err(error) => {
                let text = format!("genesis documents of a peer are wrong: {error}");
                out.trace(Trace::said("GENESIS", text));
                if let DocumentsError::Charter(error) = error {
                    self.refuse_seed(error);
                }
            }
            Ok(chain) => {
                self.ledger.begin(chain, out);
                self.ready(env, out);
            }
        }
    }

    /// Begins to use the group. At first this member only follows it.
    pub(super) fn ready(&mut self, env: &mut Env, out: &mut Out) {
        self.follow_keys(env, out);
        let step = self.restore_change(env, Vec::new(), &BTreeMap::new());
        let chain = self.ledger.chain().expect("called with a chain");
        self.sync = Syncer::new(env.now, &self.config, Some(chain));
        self.backfill = Backfill::default();
        self.ordering.follow(chain);
        self.pool.judge_later(env.now, chain.head.id, Scope::All);
        let view = Arc::clone(chain.view());
        out.output(Output::Notice(Notice::Ready));
        self.ledger.announce_views(out);
        out.output(Output::Notice(Notice::ViewInstalled(Arc::clone(&view))));
        if !self.regain(env, &view, out) {
            self.without_keys(&view, out);
        }
        self.changed(env, step, out);
    }
}

/// Note of [`Topic::Group`] with the genesis documents.
pub(super) const GENESIS_NOTE: &[u8] = b"genesis";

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
