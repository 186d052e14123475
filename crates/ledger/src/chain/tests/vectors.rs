//! Fixed bytes. A separate program has computed each digest from docs/spec/ledger.md.

use quorate_crypto::cipher::{SymmetricKey, commit};
use quorate_crypto::hash::{Digest, sha256};
use quorate_crypto::member::{MemberPublicKey, MemberSignature};
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::{ViewKey, ViewPublicKey};

use crate::chain::block::{Block, BlockSecret, Draft, Salting};
use crate::chain::certificate::{Owners, Takeover};
use crate::chain::genesis::GenesisBlock;
use crate::chain::group::{Charter, Encryption};
use crate::chain::header::HEADER_BYTES;
use crate::chain::heads::{HEAD_DOMAIN, SignedHead};
use crate::chain::history::Frontier;
use crate::chain::result::TrxResult;
use crate::chain::summary::Summary;
use crate::chain::view::{Producer, Protocol};
use crate::encoding::codec::Canonical as _;
use crate::encoding::ids::{BlockId, Epoch, GroupId, ViewNumber};
use crate::encoding::proto::Trx;

const GROUP: GroupId = GroupId(uuid::Uuid::from_bytes([0x11; 16]));
const KEY: SymmetricKey = SymmetricKey([9; 32]);

const fn filled(byte: u8) -> Digest {
    Digest([byte; 32])
}

/// The generator of secp256k1.
fn founder() -> MemberPublicKey {
    let point = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
    MemberPublicKey::from_bytes(&hex::decode(point).unwrap()).unwrap()
}

#[test]
fn a_block_has_fixed_bytes() {
    let trxs = ["a", "b", "c", "d"].map(|id| Trx { trx_id: id.to_owned(), ..Trx::default() });
    let secret = BlockSecret::derive(&KEY, &filled(1), 77, trxs.iter().map(Trx::digest));
    let contents = (0..4).map(|place| secret.content(place, b"text")).collect();
    let mut results = vec![TrxResult::Done; 4];
    results[2] = TrxResult::ConditionFailed { write: 7 };
    let draft = Draft {
        group: GROUP,
        id: BlockId(7),
        epoch: Epoch(8),
        view: ViewNumber(3),
        previous: filled(1),
        timestamp: 77,
        history: Frontier::from_iter((0..7).map(filled)).root(),
        draw: filled(0),
        write_root: filled(2),
        writes: 5,
        state_root: filled(3),
        next_view: None,
        owners: Owners::founder(founder()).digest(),
        last_view_change: BlockId(6),
        last_takeover: BlockId(2),
    };
    let block = Block::salted(&draft, trxs.into(), results, Salting { secret, contents });
    assert_eq!(block.header.to_bare_bytes().len(), HEADER_BYTES);
    assert_eq!(
        block.hash().to_string(),
        "2701d4067d016680c67a2a9e94f43d625986bc999676ed61519ddece93d57ea7"
    );
    assert_eq!(
        sha256(&block.to_bytes()).to_string(),
        "74b79a197f6375ac0920713f83ed80af35f7affbb15a864271b1b3c9947a486c"
    );
}

#[test]
fn what_is_signed_has_fixed_bytes() {
    let summary = Summary {
        group: GROUP,
        number: ViewNumber(3),
        protocol: Protocol::Bft,
        producers: vec![Producer { member: founder(), view_key: ViewPublicKey([4; 32]) }],
        parent: (BlockId(6), filled(5)),
        details: filled(6),
    };
    assert_eq!(
        summary.digest().to_string(),
        "43f2438dcb2521c34043fab998273a778b109f0204bcf64640daf75e21fc8759"
    );
    let sign = MemberSignature([7; 65]);
    let charter = Charter {
        genesis: GenesisBlock { group: GROUP, owner: founder(), timestamp: 77, sign },
        protocol: Protocol::Bft,
        encryption: Encryption::Private,
        key_commitment: commit(&KEY),
        first_view: filled(8),
        signature: sign,
    };
    assert_eq!(
        charter.digest().to_string(),
        "9e2a79bf87a306bcff38d33a466c3cc7de3fc49150c28387ad883618b9d3c953"
    );
    assert_eq!(
        Takeover::digest(&filled(1), &filled(2)).to_string(),
        "58b4bb389be939455820ae02630db52c61e576052c3f1088a9c93a99300cb125"
    );
    let key = ViewKey::from_seed(&[1; 32]);
    let head = SignedHead::sign(&summary, (NodeIndex(0), &key), &[7; 32], BlockId(9), 77);
    let signed = "e2b6fcaeefae03e295b8a1456d9992bc1cdf9ea032cf70ef612ac055adff021a";
    assert!(key.public().verify(HEAD_DOMAIN, &signed.parse().unwrap(), &head.signature));
}
