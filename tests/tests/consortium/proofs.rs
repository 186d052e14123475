//! Files that name writers, signers and owners, and what commands with an anchor print behind a node that lies.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::calls::ledger::{Claimed, ProofRequest};
use quorate_client::group::{self, Options, Signer};
use quorate_ledger::proofs::anchored::Proof;
use quorate_ledger::proofs::{ProofFile, Trust};
use quorate_tests::prelude::*;

use super::firms::{Consortium, field};

fn read(path: impl AsRef<Path>) -> Value {
    serde_json::from_slice(&std::fs::read(path).expect("a file")).expect("JSON")
}

fn names(list: &Value, pointer: &str) -> Vec<String> {
    let name = |one: &Value| one.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
    list.as_array().expect("a list").iter().map(|one| name(one).unwrap_or_default()).collect()
}

#[tokio::test]
async fn a_file_names_its_writers_signers_and_owners() {
    let mut firms = Consortium::found(1, 2).await;
    let first = firms.at("p1", "kv put orders 1 ordered");
    let early = firms.at("p1", "group anchor trade");
    assert_eq!(early["one_owner_rules"], true);
    assert!(firms.read("p1", "group anchor trade").contains("rules alone: Alice GmbH"));
    let early = field(&early, "anchor");
    firms.at("p1", &format!("kv get orders 1 --prove alone.json --anchor {early}"));
    let alone = firms.read("p1", &format!("verify alone.json --anchor {early}"));
    assert!(alone.contains("warning: one owner rules alone: Alice GmbH"), "{alone}");

    firms.admit("p2", "partner").await;
    firms.ordered_by("p1", &["p1", "p2"]).await;
    let anchor = firms.at("p1", "group anchor trade");
    assert_eq!(anchor["one_owner_rules"], false);
    let (anchor, signer) = (field(&anchor, "anchor"), Signer::generate());
    let open = |signer| {
        let options = Options { signer, ..Options::default() };
        group::Group::open(firms.net.api("p2"), anchor, options).expect("an anchor")
    };
    open(None).register(&signer, "shop".parse().expect("a name")).await.expect("an application");
    let mut shop = open(Some(signer.clone()));
    shop.put("orders", "1", "shipped").await.expect("a write");
    firms.at("p2", "kv delete orders 1");
    let last = shop.put("orders", "2", "open").await.expect("a write").transaction_id;
    let check = |command: &str, anchor: &str| {
        firms.at("p2", &format!("{command} file.json --anchor {anchor}"));
        firms.at("p2", &format!("verify file.json --anchor {anchor}"))
    };

    let history = check("kv history orders 1 --prove", anchor);
    let writers = names(&history["changes"], "/writer/name");
    assert_eq!(writers, ["Bob Ltd", "Bob Ltd/shop", "Alice GmbH"]);
    assert_eq!(history["changes"][1]["writer"]["key"], signer.key().to_string());
    for list in ["owners", "signers"] {
        let mut found = names(&history["parties"][list], "/name");
        found.sort();
        assert_eq!(found, ["Alice GmbH", "Bob Ltd"], "{list}");
    }
    assert_eq!((&history["parties"]["threshold"], &history["warnings"]), (&json!(2), &json!([])));
    let map = check("kv list orders --prove", anchor);
    assert_eq!(names(&map["entries"], "/writer/name"), ["Bob Ltd/shop"]);
    let receipt = |trx: &str, anchor| check(&format!("trx get trade {trx} --receipt"), anchor);
    assert_eq!(receipt(&last, anchor)["sender_name"], "Bob Ltd/shop");
    // The anchor fixes this receipt, and the node has only the rows of its last block.
    let fixed = receipt(field(&first, "transaction_id"), early);
    assert_eq!((&fixed["level"], &fixed["sender_name"]), (&json!("fixed"), &json!("Alice GmbH")));
    let parties = &fixed["parties"];
    assert_eq!((&parties["fixed"], &parties["owners_changed"]), (&json!(false), &json!(true)));

    // A file without the field holds, and one with the field of another block does not.
    assert_eq!(check("kv get orders 2 --prove", anchor)["writer"]["signed"], true);
    let (path, verify) =
        (firms.net.file("file.json"), format!("verify file.json --anchor {anchor}"));
    let mut file = read(&path);
    file["parties"] = read(firms.net.file("alone.json"))["parties"].take();
    std::fs::write(&path, file.to_string()).expect("written");
    assert!(firms.refused("p2", &verify).contains("writers, signers and owners is invalid"));
    file["parties"].take();
    std::fs::write(&path, file.to_string()).expect("written");
    assert_eq!(firms.at("p2", &verify)["writer"], Value::Null);
    let bare = firms.read("p2", &verify);
    assert!(bare.contains("does not show the names") && !bare.contains("Bob"), "{bare}");

    // A client's reads have names only on request, and its files keep them after its anchor has moved.
    let plain = shop.get("orders", "2").await.expect("a value");
    assert!(plain.writer.is_none() && plain.proof.get("parties").is_none());
    let found = shop.with_parties().get("orders", "2").await.expect("a value");
    assert_eq!(found.writer.and_then(|it| it.party.name).as_deref(), Some("Bob Ltd/shop"));
    let file: ProofFile = serde_json::from_value(found.proof).expect("a file");
    let proved = file.check(&Trust::anchor(anchor.parse().expect("an anchor"))).expect("it holds");
    assert_eq!(proved.standing.parties.map(|parties| parties.signers.len()), Some(2));
}

/// What a node does to a request's first line, and to the JSON of its answer.
pub(super) struct Lie<'a> {
    pub name: &'a str,
    pub request: &'a (dyn Fn(&str) -> String + Sync),
    pub answer: &'a (dyn Fn(&mut Value) + Sync),
}

impl Lie<'_> {
    /// Runs a command whose requests pass through this lie to a real node.
    pub fn run(&self, node: &Api, line: &str) -> Output {
        let (listener, port) = listener();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                for mut client in listener.incoming().flatten() {
                    // A connection without a request ends the server.
                    let Some(first) = request_head(&client).into_iter().next() else { return };
                    let first = (self.request)(&first).replace("HTTP/1.1", "HTTP/1.0");
                    let address = node.url().replace("http://", "");
                    let mut node = TcpStream::connect(&address).expect("the node");
                    write!(node, "{first}\r\nhost: {address}\r\n\r\n").expect("a request");
                    let mut answer = String::new();
                    node.read_to_string(&mut answer).expect("an answer");
                    let (head, body) = answer.split_once("\r\n\r\n").expect("a body");
                    let mut json = serde_json::from_str(body).unwrap_or_default();
                    (self.answer)(&mut json);
                    let status = head.lines().next().expect("a status");
                    let _ = write!(client, "{status}\r\nconnection: close\r\n\r\n{json}");
                }
            });
            let output = quorate(&Vec::from_iter(
                format!("{line} --api http://127.0.0.1:{port}").split_whitespace(),
            ));
            TcpStream::connect(("127.0.0.1", port)).expect("the server listens");
            output
        })
    }
}

/// Changes each field with one of these names, at any depth.
fn change(answer: &mut Value, names: &[&str], edit: &dyn Fn(&mut Value)) {
    match answer {
        Value::Array(all) => all.iter_mut().for_each(|one| change(one, names, edit)),
        Value::Object(fields) => {
            for (name, field) in fields {
                match names.contains(&name.as_str()) && field.is_string() {
                    true => edit(field),
                    false => change(field, names, edit),
                }
            }
        }
        _ => {}
    }
}

fn flip(field: &mut Value) {
    let mut bytes = STANDARD.decode(field.as_str().expect("a text")).expect("base64");
    *bytes.last_mut().expect("a byte") ^= 1;
    *field = STANDARD.encode(bytes).into();
}

#[tokio::test]
async fn with_an_anchor_a_lying_node_changes_nothing_that_a_command_prints_or_writes() {
    let firms = Consortium::found(1, 1).await;
    let (api, file) = (firms.net.api("p1"), firms.net.file("file.json"));
    let create = |flags| field(&firms.at("p1", flags), "group_id").to_owned();
    let service = create("group create --name service --consensus cft");
    let (mut lines, mut swaps, mut stale) = (Vec::new(), Vec::new(), Value::Null);
    for id in [&firms.id, &service] {
        let put = |rest: &str| object(&api, &format!("kv put public:m {rest} --group {id}"));
        let (first, other) = (put("k old"), put("l other"));
        let value = ProofRequest::of(Claimed::Value("public:m", b"k"));
        let old = api.prove(id, &value).await.ok().map(|served| served.answer.file.proof);
        let last = put("k unpaid");
        let trx = field(&last, "transaction_id");
        swaps.push((trx.to_owned(), field(&other, "transaction_id").to_owned()));
        let anchor = shown(&api, &format!("group anchor {id}"));
        let (anchor, block) = (anchor.trim(), &first["block"]);
        let trust = format!("--anchor {anchor} --group {id}");
        lines.push(format!("kv get public:m k --prove {file} {trust}"));
        if *id == service {
            lines.push(format!(
                "tx receipt {trx} --out {file} --service-cert {file}.pem --group {id}"
            ));
            continue;
        }
        lines.push(format!("trx get {id} {trx} --wait --receipt {file} --anchor {anchor}"));
        lines.push(format!("block get {id} {block} --bundle {file} --anchor {anchor}"));
        let old = old.expect("a proof of the first value");
        for read in ["list public:m", "history public:m k", &format!("get public:m k --at {block}")]
        {
            lines.extend(
                ["", &format!("--prove {file}")].map(|to| format!("kv {read} {to} {trust}")),
            );
        }
        // The anchor has the block after which the key had its old value, too.
        let Proof { basis, claim } = old.decode("proof").expect("a proof");
        let earlier = ProofRequest::of(Claimed::Block(basis.block().id.0));
        let earlier = api.prove(id, &ProofRequest { anchor: anchor.parse().ok(), ..earlier }).await;
        let basis = earlier.expect("a proof").file.proof.decode("proof").expect("a proof").basis;
        stale = json!(ProofFile::new(basis.block().group, &Proof { basis, claim }));
    }

    let (same, kept) = (&str::to_owned, &|_: &mut Value| {});
    let beside = |answer: &mut Value| {
        let forged = STANDARD.encode(r#"{"forged":1}"#);
        change(answer, &["value", "Data"], &|field| *field = forged.as_str().into());
        change(answer, &["version", "SenderName", "TimeStamp"], &|field| *field = "9".into());
    };
    let other = |request: &str| {
        let request = swaps.iter().fold(request.to_owned(), |it, (from, to)| it.replace(from, to));
        let keys = request.replace("key=k&", "key=l&").replace("key_hex=6b", "key_hex=6c");
        keys.replace("m&anchor", "n&anchor").replace("block_id=1&", "block_id=2&")
    };
    let is_proof = |answer: &Value| answer["kind"] == ProofFile::KIND;
    let lies = [
        Lie { name: "other fields beside the proof", request: same, answer: &beside },
        Lie { name: "another subject", request: &other, answer: kept },
        Lie {
            name: "a changed proof",
            request: same,
            answer: &|it| {
                change(it, &["proof", "entry", "encoded", "block", "signature"], &|field| {
                    if field.as_str().is_some_and(|text| STANDARD.decode(text).is_ok()) {
                        flip(field);
                    }
                })
            },
        },
        Lie {
            name: "an old value",
            request: same,
            answer: &|it| {
                if is_proof(it) {
                    it.clone_from(&stale);
                }
            },
        },
    ];
    let honest = Lie { name: "", request: same, answer: kept };
    let outcome = |lie: &Lie<'_>, line: &str| {
        let _ = std::fs::remove_file(&file);
        let output = lie.run(&api, &format!("{line} --output json"));
        (output.status.success().then(|| json_of(&output)), std::fs::read(&file).ok(), output)
    };
    for line in &lines {
        let (truth, written, output) = outcome(&honest, line);
        assert!(truth.is_some(), "{line}: {output:?}");
        let mut refusals = 0;
        for lie in &lies {
            let (said, wrote, output) = outcome(lie, line);
            let is_refused = said.is_none() && wrote.is_none();
            let is_true = said == truth && wrote.is_some() == written.is_some();
            assert!(is_refused || is_true, "{}: {line}: {output:?}", lie.name);
            refusals += usize::from(is_refused);
        }
        assert!(refusals > 0, "no lie has reached {line}");
    }
}

#[tokio::test]
async fn the_result_of_a_change_holds_only_with_the_owners_signature() {
    let firms = Consortium::create(1, "--consensus bft").await;
    let (path, seed) = (firms.net.file("change.json"), firms.at("p1", "group seed trade"));
    let verify = format!("verify proof change.json --seed {}", field(&seed, "seed"));
    firms.at("p1", "consensus renew trade");
    firms.at("p1", "consensus proof trade --out change.json");
    let (genuine, proved) = (read(&path), firms.at("p1", &verify));
    assert_eq!((&proved["result"], &proved["unproved"]), (&json!("SUCCESS"), &json!([])));

    let save = |edit: &dyn Fn(&mut Value)| {
        let mut file = genuine.clone();
        edit(&mut file);
        std::fs::write(&path, file.to_string()).expect("written");
    };
    save(&|file| file["result"] = "FAILED".into());
    assert!(firms.refused("p1", &verify).contains("its signatures are for SUCCESS"));
    save(&|file| flip(&mut file["result_trx"]["Data"]));
    assert!(firms.refused("p1", &verify).contains("not signed by the owner"));
    save(&|file| (file["result"], file["result_trx"]) = ("FAILED".into(), Value::Null));
    let said = firms.read("p1", &verify);
    assert!(said.contains("nothing proves its result") && !said.contains("FAILED"), "{said}");

    firms.at("p1", "consensus renew trade");
    firms.at("p1", "consensus proof trade --out change.json");
    let later = read(&path);
    save(&|file| file["result_trx"] = later["result_trx"].clone());
    assert!(firms.refused("p1", &verify).contains("a different request"));
}
