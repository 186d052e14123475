//! The vectors of a group that makes blocks.
//!
//! | view | made by | blocks |
//! |---|---|---|
//! | 0 | the genesis proof | 1 |
//! | 1 | the owner's change | 2 |
//! | 2 | view 1 | 3 to 5; the genuine files are of block 4 |
//! | 3 | view 2 | from 6 on |

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use quorate_crypto::hash::sha256;
use quorate_crypto::member::MemberKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use serde_json::{Value, json};

use super::fields::Forge;
use super::{Vector, encoded};
use crate::chain::block::{Block, BlockInfo};
use crate::chain::certificate::{BlockVote, Certificate};
use crate::chain::header::BlockHeader;
use crate::chain::legacy::{result_tree, trx_tree};
use crate::chain::receipt::Receipt;
use crate::chain::result::TrxResult;
use crate::chain::seed::Seed;
use crate::chain::test_support::{GroupFixture, member};
use crate::chain::trx::{self, shared_signature};
use crate::chain::view::{Producer, Protocol, View};
use crate::chain::view_chain::{Link, Succession, ViewChain};
use crate::encoding::codec::Canonical as _;
use crate::encoding::format::Format;
use crate::encoding::ids::{BlockId, GroupId, ViewNumber};
use crate::encoding::proto::{MapWrite, MapWriteBatch, MapWriteOp, Trx, TrxType};
use crate::parallel::{FINAL_MAP, Final, Outcome, Point, Results, key};
use crate::proofs::checkpoint::{CertifiedCheckpoint, StateProof};
use crate::proofs::legacy::ValueProof;
use crate::proofs::write_set::Written;
use crate::proofs::{Fork, ValueFile};
use crate::state::checkpoint::Segments;
use crate::state::legacy::PathEnd;
use crate::state::{Leaf, State, StateTree, WriteSet, sealed};

type Committee = Vec<(MemberKey, ViewKey)>;

/// A header, and all that a file has to certify it.
#[derive(Clone)]
struct Certified {
    header: BlockHeader,
    certificate: Certificate,
    chain: ViewChain,
}

struct World {
    group: GroupFixture,
    /// The keys of each view.
    committees: Vec<Committee>,
    block: Block,
    writes: WriteSet,
    state: State,
}

/// The places in block 4 of a post with a batch signature, and of two trxs that race for a seat.
const POST: usize = 1;
const WINNER: usize = 2;
const LOSER: usize = 3;

fn sign(committee: &Committee, header: &BlockHeader) -> Certificate {
    let keys = committee.iter().zip(0..);
    let votes: Vec<_> =
        keys.map(|((member, key), i)| BlockVote::sign(header, NodeIndex(i), key, member)).collect();
    Certificate::assemble(&votes, committee.len(), Format::WITH_REFUSALS).unwrap()
}

/// Lets the committee hand over to four new members.
fn hand_over(group: &mut GroupFixture, first_seed: u8) {
    let keys = |seed: u8| (member(seed.into()), ViewKey::from_seed(&[seed; 32]));
    let committee: Committee = (first_seed..first_seed + 4).map(keys).collect();
    let producer = |(member, key): &(MemberKey, ViewKey)| Producer {
        member: member.public(),
        view_key: key.public(),
    };
    let next = View {
        number: group.view().number.next(),
        producers: committee.iter().map(producer).collect(),
        key_material: Vec::new(),
        ..group.view().clone()
    };
    let post = group.trx(&member(7), TrxType::Post, b"{}");
    let (block, certificate) = group.block_before(vec![post], Some(&next));
    let view = View { parent: group.head, ..next };
    group.views.push(view.clone());
    let link = Succession { header: block.header, certificate, view };
    group.chain.links.push(Link::Succession(Box::new(link)));
    group.committee = committee;
}

/// The key and the record of height 2 of the parallel chain `store`.
pub fn final_row() -> (Vec<u8>, Final) {
    let outcome = Outcome {
        height: 2,
        main: Point { block: 3, hash: sha256(b"a main block") },
        hash: sha256(b"a block of the chain"),
        results: Results(vec![true]),
    };
    let members = |count: usize| (20..24).take(count).map(|seed| member(seed).public()).collect();
    let settled = Final { outcome, block: BlockId(4), agreed: members(3), members: members(4) };
    (key(&"store".parse().unwrap(), &2u64.to_be_bytes()), settled)
}

/// The trxs of block 4, and what they write together.
fn trxs(group: &mut GroupFixture) -> (Vec<Trx>, WriteSet) {
    let mut trxs = Vec::from_iter(
        [br#"{"n":1}"#, br#"{"n":2}"#].map(|post| group.trx(&member(7), TrxType::Post, post)),
    );
    shared_signature::sign(&member(7), &mut trxs);
    let write = |op: MapWriteOp, map: &str, key: &str, value: &[u8]| MapWrite {
        map: map.to_owned(),
        key: key.into(),
        op: op as i32,
        value: value.to_vec(),
        expected: None,
    };
    let paid = sealed::seal(&group.cipher, "orders", b"1001", b"paid");
    let seat = write(MapWriteOp::CompareAndSet, "public:seats", "7", b"taken");
    let note = |text: &[u8]| write(MapWriteOp::Put, "public:notes", "last", text);
    let winner = vec![
        seat.clone(),
        write(MapWriteOp::Delete, "public:seats", "6", b""),
        write(MapWriteOp::Put, "orders", "1001", &paid),
        note(b"first"),
        note(b"second"),
    ];
    for (sender, entries) in [(8, winner), (9, vec![seat]), (10, vec![note(b"third")])] {
        let payload = MapWriteBatch { entries }.encode_to_vec();
        trxs.push(group.trx(&member(sender), TrxType::MapWrite, &payload));
    }
    let (mut writes, (row, settled)) = (WriteSet::new(), final_row());
    writes.put("public:seats", "7", *b"taken").unwrap();
    writes.delete("public:seats", "6").unwrap();
    writes.put("orders", "1001", paid).unwrap();
    writes.put("public:notes", "last", *b"third").unwrap();
    writes.put(FINAL_MAP, row, settled.to_bytes()).unwrap();
    (trxs, writes)
}

impl World {
    fn new() -> Self {
        let mut group = GroupFixture::owned_by(member(1), Some(Format::WITH_REFUSALS));
        let mut committees = vec![group.committee.clone()];
        group.contract.protocol = Some(Protocol::Bft);
        group.contract.format = Some(Format::WITH_REFUSALS);
        group.change(&[member(2)]);
        committees.push(group.committee.clone());
        hand_over(&mut group, 20);
        committees.push(group.committee.clone());
        let post = group.trx(&member(7), TrxType::Post, b"{}");
        group.block(vec![post]);

        let (trxs, writes) = trxs(&mut group);
        let (mut block, mut state) = (group.block(trxs).0, State::new());
        state.apply(&writes);
        block.results.fill(TrxResult::Done);
        block.results[LOSER] = TrxResult::ConditionFailed { write: 0 };
        block.header.write_set = writes.digest();
        let roots = block.header.roots.as_mut().unwrap();
        roots.result_root = result_tree(&block.results).root();
        roots.checkpoint_root = StateTree::of(&state).root();
        group.head.1 = block.hash();

        hand_over(&mut group, 30);
        committees.push(group.committee.clone());
        Self { group, committees, block, writes, state }
    }

    fn seed(&self) -> String {
        Seed::new(self.group.descriptor(), Vec::new(), Some(&self.group.owner)).to_url().unwrap()
    }

    /// A header with the signatures of the committee of view `signers`.
    fn signed(&self, header: BlockHeader, signers: usize) -> Certified {
        let certificate = sign(&self.committees[signers], &header);
        Certified { header, certificate, chain: self.group.chain.clone() }
    }

    fn genuine(&self) -> Certified {
        self.signed(self.block.header.clone(), 2)
    }

    /// The contents of block 4 at another height, certified by a view.
    fn moved(&self, id: u64, view: usize) -> Certified {
        let (id, number) = (BlockId(id), ViewNumber(view as u64));
        self.signed(BlockHeader { id, view: number, ..self.block.header.clone() }, view)
    }

    /// The contents of block 4 with valid signatures that must not count.
    fn impostors(&self) -> Vec<(&'static str, Certified)> {
        let header = &self.block.header;
        let mut repeated = self.genuine();
        let first = repeated.certificate.signatures[0];
        repeated.certificate.signatures.fill(first);
        let mut minority = self.genuine();
        minority.certificate.signatures.pop();
        let elsewhere = BlockHeader { group: GroupId::from_random([0x66; 16]), ..header.clone() };

        let stranger = GroupFixture::owned_by(member(66), Some(Format::WITH_REFUSALS));
        let foreign = BlockHeader { view: ViewNumber(0), ..header.clone() };
        let certificate = sign(&stranger.committee, &foreign);
        let foreign = Certified { header: foreign, certificate, chain: stranger.chain };

        // View 2 ends before it has begun, so that view 3 has block 4.
        let mut early = self.moved(4, 3);
        let Some(Link::Succession(link)) = early.chain.links.last_mut() else { unreachable!() };
        link.header.id = BlockId(1);
        link.certificate = sign(&self.committees[2], &link.header);
        link.view.parent = (link.header.id, link.header.hash());

        vec![
            ("a later committee signs an earlier block", self.moved(4, 3)),
            ("a later committee signs the block that made it", self.moved(5, 3)),
            ("a committee hands over before its first block", early),
            ("a former committee signs a later block", self.moved(4, 1)),
            ("a committee signs a block after its last", self.moved(6, 2)),
            ("a committee signs another last block", self.moved(5, 2)),
            ("a committee's first block does not follow its parent", self.moved(3, 2)),
            ("another committee signs under this view's number", self.signed(header.clone(), 3)),
            ("one producer signs three times", repeated),
            ("two of four producers sign", minority),
            ("the committee signs for another group", self.signed(elsewhere, 2)),
            ("another owner's group with the same id", foreign),
        ]
    }

    /// A vector whose file proves something of block 4, with the impostors of that block.
    fn vector(
        &self,
        (name, check): (&'static str, &str),
        unreported: &'static [&'static str],
        facts: Value,
        file: impl Fn(&Certified) -> Value,
    ) -> Vector {
        let head = json!({
            "check": check, "seed": self.seed(), "file": file(&self.genuine()), "facts": facts,
        });
        let mut vector = Vector::new(name, head, unreported);
        for (name, impostor) in self.impostors() {
            vector.add(name, file(&impostor));
        }
        vector
    }

    /// The facts of block 4, and further ones.
    fn facts(&self, mut facts: Value) -> Value {
        let header = &self.block.header;
        facts["group_id"] = json!(header.group);
        facts["block_id"] = json!(header.id);
        facts["block_hash"] = json!(header.hash());
        facts["view"] = json!(header.view);
        facts
    }

    /// Block 4 with a trx in `place` that a corrupt committee has certified.
    fn corrupt(&self, place: usize) -> [(&'static str, Block, Certified); 2] {
        let genuine = &self.block.trxs[place];
        let unsigned = Trx { sender_pubkey: member(66).public().to_string(), ..genuine.clone() };
        let foreign =
            Trx { group_id: GroupId::from_random([0x66; 16]).to_string(), ..genuine.clone() };
        let foreign = trx::renew(&member(66), &foreign, foreign.time_stamp, foreign.expired);
        [
            ("the committee certifies a trx that its sender has not signed", unsigned),
            ("the committee certifies a trx of another group", foreign),
        ]
        .map(|(name, trx)| {
            let (block, by) = self.with_trx(place, trx);
            (name, block, by)
        })
    }

    fn with_trx(&self, place: usize, trx: Trx) -> (Block, Certified) {
        let mut block = self.block.clone();
        block.trxs[place] = trx;
        block.header.trx_root = trx_tree(&block.trxs).root();
        let by = self.signed(block.header.clone(), 2);
        (block, by)
    }

    fn block(&self) -> Vector {
        let file = |block: &Block, by: &Certified| {
            json!({
                "kind": "quorate.block.v1",
                "group_id": self.group.group,
                "block": encoded(&Block { header: by.header.clone(), ..block.clone() }),
                "certificate": encoded(&by.certificate),
                "views": encoded(&by.chain),
            })
        };
        let trxs = self.block.trxs.iter().zip(&self.block.results).map(|(trx, result)| {
            json!({ "trx_id": trx.trx_id, "sender": trx.sender_pubkey, "result": result })
        });
        let facts = self.facts(json!({ "transactions": trxs.collect::<Vec<_>>() }));
        let mut vector =
            self.vector(("block", "block"), &["file/kind"], facts, |by| file(&self.block, by));
        vector.forge_part("block", &self.block);
        vector.forge_part("certificate", &self.genuine().certificate);
        for (name, block, by) in self.corrupt(WINNER) {
            vector.add(name, file(&block, &by));
        }
        vector
    }

    fn written(&self, by: &Certified) -> Written {
        let Certified { header, certificate, .. } = by.clone();
        Written { header, certificate, writes: self.writes.clone() }
    }

    fn receipt_of(block: &Block, place: usize, by: &Certified) -> Receipt {
        let block = Block { header: by.header.clone(), ..block.clone() };
        Receipt::new(&block, &by.certificate, block.trxs[place].id().unwrap()).unwrap()
    }

    fn receipt_file(&self, block: &Block, place: usize, by: &Certified) -> Value {
        json!({
            "kind": "quorate.receipt.v1",
            "group_id": self.group.group,
            "trx_id": block.trxs[place].trx_id,
            "receipt": encoded(&Self::receipt_of(block, place, by)),
            "views": encoded(&by.chain),
            "written": encoded(&self.written(by)),
        })
    }

    /// The vector of one trx's receipt, with a forgery for each field of the receipt.
    fn receipt(&self, name: &'static str, place: usize, claims: Value) -> Vector {
        let trx = &self.block.trxs[place];
        let facts = self.facts(json!({
            "trx_id": trx.trx_id, "sender": trx.sender_pubkey, "result": self.block.results[place],
        }));
        let (unreported, genuine) = (&["file/kind", "file/written"], self.genuine());
        let file = |by: &Certified| self.receipt_file(&self.block, place, by);
        // The impostors do not depend on the trx, so one vector has them for all.
        let mut vector = if place == WINNER {
            self.vector((name, "receipt"), unreported, facts, file)
        } else {
            let (seed, file) = (self.seed(), file(&genuine));
            let head = json!({ "check": "receipt", "seed": seed, "file": file, "facts": facts });
            Vector::new(name, head, unreported)
        };
        vector.head["claims"] = claims;
        vector.forge_part("receipt", &Self::receipt_of(&self.block, place, &genuine));
        vector
    }

    fn receipts(&self) -> [Vector; 3] {
        let seat = |value, holds| claim("public:seats", "7", Some(value), holds);
        let note = |value, holds| claim("public:notes", "last", Some(value), holds);
        let claims = json!([
            seat("taken", true),
            seat("free", false),
            claim("orders", "1001", Some("paid"), true),
            claim("orders", "1001", Some("open"), false),
            claim("public:seats", "6", None, true),
            claim("public:seats", "6", Some(""), false),
            claim("public:seats", "8", None, false),
            note("first", false),
            note("second", true),
            note("third", false),
        ]);
        let mut winner = self.receipt("receipt", WINNER, claims);
        for (name, block, by) in self.corrupt(WINNER) {
            winner.add(name, self.receipt_file(&block, WINNER, &by));
        }
        let others = Self::receipt_of(&self.block, LOSER, &self.genuine());
        winner.replace("the receipt of another trx", "receipt", encoded(&others));

        let nothing = json!([seat("taken", false), claim("public:seats", "7", None, false)]);
        let loser = self.receipt("receipt-failed", LOSER, nothing.clone());
        let mut post = self.receipt("receipt-batch", POST, nothing);
        for (part, at) in [("index", 0), ("count", 1), ("path", 2)] {
            let mut trx = self.block.trxs[POST].clone();
            trx.sender_sign[trx::SIGNATURE + at] ^= 1;
            let (block, by) = self.with_trx(POST, trx);
            let name = format!("the committee certifies a batch signature with another {part}");
            post.add(&name, self.receipt_file(&block, POST, &by));
        }
        [winner, loser, post]
    }

    fn proof(&self, key: &str, by: &Certified) -> ValueProof {
        let Certified { header, certificate, .. } = by.clone();
        let path = StateTree::of(&self.state).path(&self.state, "orders", key.as_bytes());
        ValueProof { header, certificate, map: "orders".to_owned(), key: key.into(), path }
    }

    fn values(&self) -> [Vector; 2] {
        let genuine = self.genuine();
        let vector = |name, key: &str, value: Option<&str>, unreported| {
            let facts = self.facts(
                json!({ "map": "orders", "key": key, "present": value.is_some(), "value": value }),
            );
            let file = |by: &Certified| json!(ValueFile::new(&self.proof(key, by), &by.chain));
            let mut vector = self.vector((name, "value"), unreported, facts, file);
            vector.head["claims"] = json!([
                claim("orders", key, value, true),
                claim("orders", key, Some("open"), false),
                claim("orders", "1", value, false),
                claim("public:orders", key, value, false),
            ]);
            vector
        };
        let mut present = vector("value", "1001", Some("paid"), &["file/kind"]);
        let mut proof = self.proof("1001", &genuine);
        present.forge_part("proof", &proof);
        proof.path.end = PathEnd::Other(Leaf::of("orders", b"1001", proof.value().unwrap()));
        present.replace("the key's own leaf as that of another key", "proof", encoded(&proof));

        // The path of one absent key also proves the absence of keys beside it. Such a file is no forgery.
        let is_forged = |proof: &ValueProof| proof.verify_among(&self.group.views).is_err();
        let key = (2000..).map(|number: u32| number.to_string()).find(|key| {
            let proof = self.proof(key, &genuine);
            matches!(proof.path.end, PathEnd::Other(_))
                && proof.forgeries().iter().all(|(_, proof)| is_forged(proof))
        });
        let key = key.unwrap();
        let mut absent = vector("absence", &key, None, &["file/kind"]);
        let proof = self.proof(&key, &genuine);
        absent.forge_part("proof", &proof);
        let denial = ValueProof { key: b"1001".to_vec(), ..proof };
        absent.replace(
            "the path of an absent key for a key with a value",
            "proof",
            encoded(&denial),
        );
        [present, absent]
    }

    fn settled(&self) -> Vector {
        let file = |by: &Certified| {
            json!({
                "kind": "quorate.final.v1",
                "group_id": self.group.group,
                "title": "store",
                "height": 2,
                "written": encoded(&self.written(by)),
                "views": encoded(&by.chain),
            })
        };
        let facts = json!({
            "group_id": self.group.group, "block_id": 4, "title": "store", "height": 2,
            "hash": final_row().1.outcome.hash, "agreed": 3, "members": 4,
        });
        let mut vector = self.vector(("final", "final"), &["file/kind"], facts, file);
        vector.forge_part("written", &self.written(&self.genuine()));
        vector
    }

    fn state(&self) -> Vector {
        let bytes = self.state.to_bytes();
        let checkpoint = |by: &Certified, bytes: &[u8]| CertifiedCheckpoint {
            header: by.header.clone(),
            certificate: by.certificate.clone(),
            segments: Segments::of(bytes),
        };
        let file = |checkpoint, chain: &ViewChain, bytes: &[u8]| {
            let ViewChain { genesis, links, .. } = chain.clone();
            let head = StateProof { checkpoint, genesis, links }.file_head();
            json!(STANDARD.encode([&head[..], bytes].concat()))
        };
        let facts = self.facts(
            json!({ "entries": self.state.entries(), "state_root": self.block.header.state_root() }),
        );
        let mut vector = self.vector(("state", "state"), &["checkpoint.segments"], facts, |by| {
            file(checkpoint(by, &bytes), &by.chain, &bytes)
        });
        let genuine = self.genuine();
        for (name, forged) in checkpoint(&genuine, &bytes).forgeries() {
            vector.add(&format!("checkpoint{name}"), file(forged, &genuine.chain, &bytes));
        }
        for (name, writes) in self.writes.forgeries() {
            let mut state = State::new();
            state.apply(&writes);
            let bytes = state.to_bytes();
            let forged = file(checkpoint(&genuine, &bytes), &genuine.chain, &bytes);
            vector.add(&format!("state{name}"), forged);
        }
        vector
    }

    fn chain(&self) -> Vector {
        let (group, chain) = (&self.group, &self.group.chain);
        let views = group.views.iter().map(|view| {
            let producers = view.producers.iter().map(|producer| producer.member.to_string());
            json!({
                "view": view.number,
                "protocol": view.protocol,
                "block_format": view.format,
                "parent_block": view.parent.0,
                "producers": producers.collect::<Vec<_>>(),
            })
        });
        let head = json!({
            "check": "chain",
            "seed": self.seed(),
            "file": { "kind": "quorate.views.v1", "group_id": group.group, "views": encoded(chain) },
            "facts": { "group_id": group.group, "views": views.collect::<Vec<_>>() },
        });
        let unreported = &[
            "file/kind",
            "views.genesis.bundle.result",
            "views.genesis.bundle.epoch",
            "views.genesis.bundle.responsed_producers",
        ];
        let mut vector = Vector::new("chain", head, unreported);
        vector.forge_part("views", chain);
        for (name, link) in chain.links[2].forgeries() {
            let mut forged = chain.clone();
            forged.links[2] = link;
            vector.replace(&format!("views.links[2]{name}"), "views", encoded(&forged));
        }
        for (name, by) in self.impostors().into_iter().filter(|(_, by)| by.chain != *chain) {
            vector.replace(name, "views", encoded(&by.chain));
        }
        vector
    }

    fn change(&self) -> Vector {
        let Link::Change(link) = &self.group.chain.links[0] else { unreachable!() };
        let (bundle, req) = (&link.bundle, link.bundle.req.as_ref().unwrap());
        let head = json!({
            "check": "proof",
            "seed": self.seed(),
            "file": {
                "req": req,
                "resps": bundle.resps,
                "result": "SUCCESS",
                "responsed_producer": bundle.responsed_producers,
            },
            "facts": {
                "group_id": req.group_id,
                "req_id": req.req_id,
                "nonce": req.nonce,
                "owner": req.sender_pubkey,
                "producers": req.producer_pubkey_list,
                "answered": bundle.responsed_producers,
            },
        });
        let mut vector = Vector::new("change", head, &["file/result", "file/responsed_producer"]);
        vector.replace("file/result is FAILED", "result", json!("FAILED"));
        vector.replace(
            "a success that a producer has not answered",
            "resps",
            json!(bundle.resps[1..]),
        );
        let mut stranger = GroupFixture::owned_by(member(66), None);
        let (req, mut file) = (stranger.request(&[member(66)], 1), vector.head["file"].clone());
        file["resps"] = json!(stranger.answers(&req, &[member(66)]).0.resps);
        file["req"] = json!(req);
        vector.add("another owner's change", file);
        vector
    }

    fn fork(&self) -> Vector {
        let (group, chain) = (self.group.descriptor(), &self.group.chain);
        let head = |by: &Certified| BlockInfo::new(&by.header, &by.certificate);
        let file = |rival: &Certified, views: &[View]| {
            let heads = [head(&self.genuine()), head(rival)];
            json!(Fork::of_blocks(heads, &group, views, (&chain.genesis, &chain.links)).unwrap())
        };
        let rival = self.signed(BlockHeader { timestamp: 1, ..self.block.header.clone() }, 2);
        let genuine = file(&rival, &self.group.views);
        let facts = json!({ "group_id": group.id, "finding": genuine["finding"] });
        let all = json!({ "check": "fork", "seed": self.seed(), "file": genuine, "facts": facts });
        let mut vector = Vector::new("fork", all, &[]);
        let mut early = self.group.views.clone();
        early[3].parent.0 = BlockId(0);
        vector.add("a later committee signs an earlier block", file(&self.moved(4, 3), &early));
        let mut twice = genuine;
        twice["evidence"]["blocks"]["heads"][1] = json!(head(&self.genuine()));
        twice["finding"]["sides"][1] = twice["finding"]["sides"][0].clone();
        vector.add("the same block twice", twice);
        vector
    }
}

/// What a caller asks of a genuine file.
pub fn claim(map: &str, key: &str, value: Option<&str>, holds: bool) -> Value {
    let mut claim = json!({ "map": map, "key": key, "holds": holds });
    if let Some(value) = value {
        claim["value"] = json!(value);
    }
    claim
}

pub fn vectors() -> Vec<Vector> {
    let world = World::new();
    let mut all = vec![
        world.block(),
        world.settled(),
        world.state(),
        world.chain(),
        world.change(),
        world.fork(),
    ];
    all.extend(world.receipts());
    all.extend(world.values());
    all
}
