//! Threshold keys and their generation by keyed hashes, fast enough for thousands of seeds.
//!
//! They follow the rules of the real scheme (thresholds, wrong shares, targets, purposes), but keep
//! nothing secret: the joint secret is a hash of the players' logs. The digests of the simulator's
//! seeds depend on every byte that [`KeyedGeneration`] and [`KeyedKeys`] make.

use std::cell::Cell;
use std::collections::BTreeMap;

use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::cipher::{self, SymmetricKey};
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::keygen::{Dealing, KeyGeneration, KeygenError};
use quorate_crypto::threshold::{
    CombineError, Joint, NodeIndex, OpenError, Purpose, Share, Threshold,
};
use quorate_crypto::view::{ViewKey, ViewPublicKey, ViewSignature};
use rand_core::CryptoRng;

const LOG_DOMAIN: &str = "quorate.simulated-log.v1";

/// Counts the operations, so that capacity planning can charge the cost of the real ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Work {
    /// Shares made.
    pub shares: u64,
    /// Number of times that shares were combined.
    pub combined: u64,
    /// Joint signatures verified.
    pub verified: u64,
    /// Texts sealed.
    pub sealed: u64,
    /// Total size of the sealed texts, in bytes.
    pub sealed_bytes: u64,
    /// Texts opened.
    pub opened: u64,
    /// Total size of the opened texts, in bytes.
    pub opened_bytes: u64,
    /// Signatures of view keys for which [a hash has stood in](crate::signatures::stand_in).
    pub by_views: Signatures,
    /// The same for the keys of members.
    pub by_members: Signatures,
}

/// Counts the signatures of one scheme.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Signatures {
    /// Signatures made.
    pub made: u64,
    /// Signatures checked.
    pub checked: u64,
}

thread_local! {
    static WORK: Cell<Work> = Cell::default();
}

pub(crate) fn work(count: impl FnOnce(&mut Work)) {
    WORK.with(|cell| {
        let mut work = cell.get();
        count(&mut work);
        cell.set(work);
    });
}

/// Returns and resets this thread's counters.
pub fn take_work() -> Work {
    WORK.with(Cell::take)
}

/// Keys of one member (or an observer) of one view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedKeys {
    secret: Digest,
    n: u16,
    me: Option<NodeIndex>,
}

impl KeyedKeys {
    /// The keys of all members of a committee of `n`, without a round of key generation.
    #[must_use]
    pub fn committee(n: usize) -> Vec<Self> {
        let n = n as u16;
        (0..n).map(|me| Self { secret: Digest([1; 32]), n, me: Some(NodeIndex(me)) }).collect()
    }

    fn needed(&self) -> usize {
        let n = usize::from(self.n);
        n - (n - 1) / 3
    }

    fn share_of(&self, member: NodeIndex, purpose: Purpose, target: &[u8]) -> Share {
        tagged("share", &self.secret, purpose, target, u64::from(member.0)).as_bytes().to_vec()
    }

    fn joint(&self, purpose: Purpose, target: &[u8]) -> Digest {
        tagged("joint", &self.secret, purpose, target, 0)
    }
}

fn tagged(tag: &str, secret: &Digest, purpose: Purpose, target: &[u8], extra: u64) -> Digest {
    let purpose = match purpose {
        Purpose::Coin => 1,
        Purpose::Decryption => 2,
    };
    Hasher::new("quorate.simulated-threshold.v1")
        .field(tag.as_bytes())
        .field(secret.as_bytes())
        .u64(purpose)
        .field(target)
        .u64(extra)
        .finish()
}

fn aad(target: &[u8], header: &[u8]) -> Digest {
    Hasher::new("quorate.simulated-seal.v1").field(target).field(header).finish()
}

impl Image for KeyedKeys {
    fn save(&self, to: &mut Saver) {
        to.bytes(&KeyedGeneration::encode_keys(self));
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.decoded(KeyedGeneration::decode_keys)
    }
}

impl Threshold for KeyedKeys {
    fn sign_share(&self, purpose: Purpose, target: &[u8]) -> Option<Share> {
        work(|work| work.shares += 1);
        self.me.map(|me| self.share_of(me, purpose, target))
    }

    fn combine(
        &self,
        purpose: Purpose,
        target: &[u8],
        shares: &BTreeMap<NodeIndex, Share>,
    ) -> Result<Joint, CombineError> {
        let need = self.needed();
        if shares.len() < need {
            return Err(CombineError::TooFew { have: shares.len(), need });
        }
        work(|work| work.combined += 1);
        let bad: Vec<NodeIndex> = shares
            .iter()
            .filter(|(member, share)| **share != self.share_of(**member, purpose, target))
            .map(|(member, _)| *member)
            .collect();
        if !bad.is_empty() {
            return Err(CombineError::BadShares(bad));
        }
        Ok(self.joint(purpose, target).as_bytes().to_vec())
    }

    fn verify(&self, purpose: Purpose, target: &[u8], joint: &Joint) -> bool {
        work(|work| work.verified += 1);
        joint.as_slice() == self.joint(purpose, target).as_bytes()
    }

    fn seal(
        &self,
        rng: &mut impl CryptoRng,
        target: &[u8],
        header: &[u8],
        plaintext: &[u8],
    ) -> Vec<u8> {
        work(|work| {
            work.sealed += 1;
            work.sealed_bytes += plaintext.len() as u64;
        });
        let key = SymmetricKey(*self.joint(Purpose::Decryption, target).as_bytes());
        cipher::seal(&key, rng, aad(target, header).as_bytes(), plaintext)
    }

    fn open(
        &self,
        target: &[u8],
        header: &[u8],
        sealed: &[u8],
        joint: &Joint,
    ) -> Result<Vec<u8>, OpenError> {
        work(|work| {
            work.opened += 1;
            work.opened_bytes += sealed.len() as u64;
        });
        let key: [u8; 32] = joint.as_slice().try_into().map_err(|_| OpenError)?;
        cipher::open(&SymmetricKey(key), aad(target, header).as_bytes(), sealed)
            .map_err(|_| OpenError)
    }
}

/// Key generation whose logs say nothing of acknowledgements, so every player gets its share.
pub type KeyedGeneration = Generation<false>;

/// Key generation with the real scheme's rules for lost dealings. A log reveals the dealings that
/// players have not acknowledged, and is valid with at most `f` of them. A player gets its share
/// only if each dealing has reached it or was revealed.
pub type StrictGeneration = Generation<true>;

/// One player's side of a round of [`KeyedGeneration`] or [`StrictGeneration`].
#[derive(Clone)]
pub struct Generation<const STRICT: bool> {
    context: Vec<u8>,
    players: Vec<ViewPublicKey>,
    me: NodeIndex,
    key: ViewKey,
    seed: [u8; 32],
    dealings: BTreeMap<NodeIndex, Dealing>,
    acks: BTreeMap<NodeIndex, Vec<u8>>,
}

impl<const STRICT: bool> Generation<STRICT> {
    fn commitment(seed: &[u8; 32], context: &[u8]) -> Digest {
        Hasher::new("quorate.simulated-commitment.v1").field(seed).field(context).finish()
    }

    /// A strict acknowledgement is valid only among players that know the same view keys.
    fn ack(&self, commitment: &[u8], from: NodeIndex) -> Vec<u8> {
        let round = Self::log_digest(&self.context, &self.players, commitment);
        Self::evaluation(if STRICT { &round.0 } else { commitment }, from)
    }

    fn evaluation(commitment: &[u8], player: NodeIndex) -> Vec<u8> {
        let hasher = Hasher::new("quorate.simulated-ack.v1");
        hasher.field(commitment).u64(u64::from(player.0)).finish().as_bytes().to_vec()
    }

    /// The digest that a dealer signs. It covers all players' keys, so that logs made for different
    /// keys cannot be combined, as in the real scheme.
    fn log_digest(context: &[u8], players: &[ViewPublicKey], body: &[u8]) -> Digest {
        let hasher = Hasher::new("quorate.simulated-log.v1").field(context);
        let hasher = players.iter().fold(hasher, |hasher, player| hasher.field(&player.0));
        hasher.field(body).finish()
    }
}

impl<const STRICT: bool> KeyGeneration for Generation<STRICT> {
    type Keys = KeyedKeys;

    fn open(
        context: &[u8],
        players: &[ViewPublicKey],
        key: &ViewKey,
        seed: [u8; 32],
    ) -> Result<Self, KeygenError> {
        let me = players
            .iter()
            .position(|p| *p == key.public())
            .ok_or_else(|| KeygenError::Round("own key is not among the players".into()))?;
        Ok(Self {
            context: context.to_vec(),
            players: players.to_vec(),
            me: NodeIndex(me as u16),
            key: key.clone(),
            seed,
            dealings: BTreeMap::new(),
            acks: BTreeMap::new(),
        })
    }

    fn dealing(&self, to: NodeIndex) -> Option<Dealing> {
        (to.get() < self.players.len()).then(|| {
            let commitment = Self::commitment(&self.seed, &self.context).as_bytes().to_vec();
            let evaluation = Self::evaluation(&commitment, to);
            Dealing { commitment, evaluation }
        })
    }

    fn receive_dealing(
        &mut self,
        from: NodeIndex,
        dealing: &Dealing,
    ) -> Result<Vec<u8>, KeygenError> {
        let wrong = |why: &str| KeygenError::Peer { from, what: "dealing", why: why.into() };
        if from.get() >= self.players.len() || dealing.commitment.len() != 32 {
            return Err(wrong("malformed"));
        }
        if dealing.evaluation != Self::evaluation(&dealing.commitment, self.me) {
            return Err(wrong("the evaluation does not fit the commitment"));
        }
        if self.dealings.get(&from).is_some_and(|known| known != dealing) {
            return Err(wrong("a second, different dealing"));
        }
        self.dealings.insert(from, dealing.clone());
        Ok(self.ack(&dealing.commitment, self.me))
    }

    fn receive_ack(&mut self, from: NodeIndex, ack: &[u8]) -> Result<(), KeygenError> {
        let commitment = Self::commitment(&self.seed, &self.context);
        if from.get() >= self.players.len() || ack != self.ack(commitment.as_bytes(), from) {
            let why = "it is for something else".into();
            return Err(KeygenError::Peer { from, what: "acknowledgement", why });
        }
        self.acks.insert(from, ack.to_vec());
        Ok(())
    }

    fn acknowledged_by_all(&self) -> bool {
        self.acks.len() == self.players.len()
    }

    /// The commitment; if strict, a byte for each player, 1 if its dealing is revealed; a signature.
    fn log(&self) -> Vec<u8> {
        let mut body = Self::commitment(&self.seed, &self.context).0.to_vec();
        if STRICT {
            let players = (0..self.players.len() as u16).map(NodeIndex);
            body.extend(players.map(|player| u8::from(!self.acks.contains_key(&player))));
        }
        let digest = Self::log_digest(&self.context, &self.players, &body);
        body.extend(self.key.sign(LOG_DOMAIN, &digest).0);
        body
    }

    fn finish(&self, logs: &BTreeMap<NodeIndex, Vec<u8>>) -> Result<Self::Keys, KeygenError> {
        let observed = Self::observe(&self.context, &self.players, logs)?;
        for (from, log) in logs {
            if STRICT && !self.dealings.contains_key(from) && log[32 + self.me.get()] == 0 {
                return Err(KeygenError::Failed(format!("the dealing of {from} is missing")));
            }
        }
        Ok(KeyedKeys { me: Some(self.me), ..observed })
    }

    fn observe(
        context: &[u8],
        players: &[ViewPublicKey],
        logs: &BTreeMap<NodeIndex, Vec<u8>>,
    ) -> Result<Self::Keys, KeygenError> {
        if STRICT && logs.len() != players.len() {
            return Err(KeygenError::Failed("expected one log for each player".into()));
        }
        let length = 32 + if STRICT { players.len() } else { 0 };
        let mut hasher = Hasher::new("quorate.simulated-secret.v1").field(context);
        for (index, player) in players.iter().enumerate() {
            let from = NodeIndex(index as u16);
            let wrong = |why: &str| KeygenError::Peer { from, what: "log", why: why.into() };
            let log = logs.get(&from).ok_or_else(|| wrong("missing"))?;
            let (body, signature) =
                log.split_at_checked(length).ok_or_else(|| wrong("malformed"))?;
            let signature: [u8; 64] = signature.try_into().map_err(|_| wrong("malformed"))?;
            let digest = Self::log_digest(context, players, body);
            if !player.verify(LOG_DOMAIN, &digest, &ViewSignature(signature)) {
                return Err(wrong("signature"));
            }
            let (commitment, revealed) = body.split_at(32);
            if revealed.iter().filter(|flag| **flag != 0).count() > (players.len() - 1) / 3 {
                return Err(wrong("too few acknowledgements"));
            }
            hasher = hasher.field(commitment);
        }
        let n = u16::try_from(players.len())
            .map_err(|_| KeygenError::Round("too many players".into()))?;
        Ok(KeyedKeys { secret: hasher.finish(), n, me: None })
    }

    fn public(keys: &Self::Keys) -> Vec<u8> {
        keys.secret.as_bytes().to_vec()
    }

    fn encode_keys(keys: &Self::Keys) -> Vec<u8> {
        let me = keys.me.map_or(u16::MAX, |me| me.0);
        [keys.secret.as_bytes().as_slice(), &keys.n.to_be_bytes(), &me.to_be_bytes()].concat()
    }

    fn decode_keys(bytes: &[u8]) -> Option<Self::Keys> {
        let (secret, rest) = bytes.split_at_checked(32)?;
        let (n, me) = rest.split_at_checked(2)?;
        let n = n.try_into().ok().map(u16::from_be_bytes).filter(|n| *n > 0)?;
        let me = u16::from_be_bytes(me.try_into().ok()?);
        Some(KeyedKeys {
            secret: Digest::from_slice(secret)?,
            n,
            me: (me != u16::MAX).then_some(NodeIndex(me)),
        })
    }
}
