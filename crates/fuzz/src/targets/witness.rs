//! Witness records and proofs of forks. All signed heads here are of correct groups, and the fuzzer has no key.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::hash::sha256;
use quorate_ledger::chain::block::{Block, BlockInfo};
use quorate_ledger::chain::group::GroupDescriptor;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::chain::view::Protocol;
use quorate_ledger::encoding::codec::Canonical;
use quorate_ledger::proofs::witness::{Head, Record, signers};
use quorate_ledger::proofs::{Fork, ForkError, Trust};
use quorate_ledger::service::ccf::signature::Identities;
use quorate_ledger::service::ccf::{Covering, Notary as _, Transaction};
use quorate_ledger::service::root::{Lineage, PrefixPath, SignedRoot, contradicts};
use quorate_testbed::signatures;
use serde_json::{Value, json};

use super::proofs::BLOCK;
use crate::fixtures::golden;
use crate::fixtures::group::{self, GROUP};
use crate::fixtures::service::{HISTORY, NOTARY};
use crate::input::{choose, tagged};

/// A `bft` group with one of its headers, and a `cft` group with its signatures.
struct Heads {
    bft: GroupDescriptor,
    header: BlockInfo,
    cft: GroupDescriptor,
    lineage: Lineage,
    signatures: Vec<Covering>,
}

static HEADS: LazyLock<Heads> = LazyLock::new(|| {
    let public = HISTORY.entries.iter().filter_map(|entry| Transaction::decode_public(entry).ok());
    let service = NOTARY.service_certificate();
    let vouched = group::member_key(0).sign(&sha256(service.as_bytes()));
    Heads {
        bft: Seed::parse(&golden::proof_text("bft/seed.txt")).expect("a seed").group,
        header: BlockInfo::new(&BLOCK.part::<Block>("block").header, &BLOCK.part("certificate")),
        cft: GroupDescriptor { consensus: Protocol::Cft, ..group::descriptor() },
        lineage: Lineage::new(&vouched.0, vec![service.to_owned()], &[]),
        signatures: public.filter_map(|transaction| Covering::new(&transaction).ok()).collect(),
    }
});

pub fn check(input: &[u8]) {
    choose(&[record, fork, unsigned_roots], input);
}

fn record(bytes: &[u8]) {
    let Some(record) = Record::read(bytes) else { return };
    assert_eq!(Record::read(&record.to_json()).as_ref(), Some(&record));
    match &record.head {
        Head::Blocks(heads) => {
            for head in heads.iter().filter(|head| signers(head, &HEADS.bft, &BLOCK.views).is_ok())
            {
                assert_eq!(head.header, HEADS.header.header);
            }
        }
        Head::Service { root, lineage } => {
            if lineage.verify(&HEADS.cft.owner).is_ok()
                && root.verify(GROUP, lineage.service()).is_ok()
            {
                let mut genuine = HEADS.signatures.iter().map(|it| &it.signature);
                assert!(genuine.any(|it| (it.id, it.root) == (root.transaction_id, root.root)));
            }
        }
    }
}

/// The verifier compares the finding last, so that error, too, would mean that the signatures prove a fork.
fn fork(bytes: &[u8]) {
    let Ok(fork) = Fork::read(bytes) else { return };
    for (group, service) in
        [(&HEADS.bft, None), (&HEADS.cft, None), (&HEADS.cft, Some(HEADS.lineage.service()))]
    {
        let result = fork
            .check(&Trust { service: service.map(str::to_owned), ..Trust::group(group.clone()) });
        assert!(!matches!(result, Ok(_) | Err(ForkError::Finding)), "a correct group is accused");
    }
}

/// The rule that stands behind the signatures does not depend on the order of the roots.
fn unsigned_roots(bytes: &[u8]) {
    let Ok((one, other, path)) =
        serde_json::from_slice::<(SignedRoot, SignedRoot, Option<PrefixPath>)>(bytes)
    else {
        return;
    };
    assert_eq!(contradicts(&one, &other, path.as_ref()), contradicts(&other, &one, path.as_ref()));
    assert!(!contradicts(&one, &one, path.as_ref()));
}

pub fn seeds() -> Vec<Vec<u8>> {
    let Heads { bft, header, lineage, signatures, .. } = &*HEADS;
    let _same_signatures = signatures::repeat();
    let [.., earlier, later] = &signatures[..] else { panic!("the history has two signatures") };
    let by = Identities { node: NOTARY.certificate(), service: NOTARY.service_certificate() };
    let committed = |of: &Covering| {
        let view = of.signature.id.view;
        SignedRoot::committed(GROUP, &of.signature, view, by, |text| NOTARY.key().sign_digest(text))
    };
    let (one, other) =
        (committed(earlier), SignedRoot::appended(&later.signature).expect("a certificate"));
    let (prefix, size) = (one.transaction_id.seqno, other.transaction_id.seqno);
    let siblings =
        later.tree.path(prefix, size).expect("a path").iter().map(|step| step.digest).collect();
    let path = PrefixPath { leaf: later.tree.leaf(prefix).expect("a leaf"), siblings };
    let side = json!({ "height": 1, "view": 1, "hash": header.hash, "signers": [] });
    let claim = |group, evidence: Value| {
        let finding = json!({ "height": 1, "sides": [side, side], "signed_both": [] });
        json!({ "kind": "quorate.fork.v1", "group_id": group, "finding": finding, "evidence": evidence }).to_string()
    };
    let links =
        Vec::from_iter(BLOCK.chain.links.iter().map(|link| STANDARD.encode(link.to_bytes())));
    let genesis = STANDARD.encode(BLOCK.chain.genesis.to_bytes());
    let rival = BlockInfo { hash: sha256(b"rival"), ..header.clone() };
    let service = Head::Service { root: Box::new(one.clone()), lineage: lineage.clone() };
    let mut unsigned = [one.clone(), other.clone()];
    unsigned.iter_mut().for_each(|root| root.certificate.clear());
    vec![
        tagged(0, Record::new(bft.id, false, Head::Blocks(vec![header.clone()])).to_json()),
        tagged(0, Record::new(GROUP, true, service).to_json()),
        tagged(
            1,
            claim(
                bft.id,
                json!({ "blocks": { "heads": [header, rival], "genesis": genesis, "links": links } }),
            ),
        ),
        tagged(
            1,
            claim(
                GROUP,
                json!({ "service": { "roots": [one, other], "path": path, "lineage": lineage } }),
            ),
        ),
        tagged(2, json!([unsigned[0], unsigned[1], path]).to_string()),
    ]
}
