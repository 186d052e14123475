//! Parsers of text: names, ids, seeds, scenarios, command lines, and what the sinks read.

use std::fmt::{Debug, Display};
use std::str::FromStr;

use quorate_client::stream::data::{BlockEnd, Post, Write};
use quorate_client::stream::{Event, Offset};
use quorate_connect::nats::record::PositionRecord;
use quorate_connect::postgres::servers::Servers;
use quorate_connect::postgres::text::Charset;
use quorate_connect::postgres::url;
use quorate_crypto::ethereum::Address;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::recipient::{EncryptKey, EncryptPublicKey};
use quorate_ledger::chain::post;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::encoding::json::from_slice_insensitive;
use quorate_ledger::encoding::proto::Trx;
use quorate_ledger::parallel::Title;
use quorate_ledger::service::ccf::TxId;
use quorate_ledger::service::ccf::files::{ChunkName, SnapshotName};
use quorate_node::config::text;
use quorate_node::tokens;
use quorate_simulator::scenario::{self, Options};
use quorate_simulator::shrink::Reduction;
use quorate_simulator::world::conditions::Conditions;
use serde_json::Value;

use crate::fixtures::{golden, group, rng};
use crate::input::{choose, tagged};

pub fn parse(input: &[u8]) {
    choose(
        &[
            names,
            seed,
            encodings,
            trx_json,
            post_json,
            scenario,
            conditions,
            quorum_arguments,
            postgres_url,
            stream_event,
            sink_position,
        ],
        input,
    );
}

/// What a value prints is read as the same value.
pub(super) fn printed<T: FromStr + Display + PartialEq + Debug>(text: &str) {
    if let Ok(value) = text.parse::<T>() {
        assert_eq!(value.to_string().parse::<T>().ok(), Some(value));
    }
}

fn names(bytes: &[u8]) {
    let text = &*String::from_utf8_lossy(bytes);
    printed::<Digest>(text);
    printed::<MemberPublicKey>(text);
    printed::<EncryptPublicKey>(text);
    printed::<TxId>(text);
    printed::<ChunkName>(text);
    printed::<SnapshotName>(text);
    printed::<Title>(text);
    printed::<Offset>(text);
    printed::<Reduction>(text);
    printed::<quorate_ledger::chain::anchor::Anchor>(text);
    printed::<quorate_ledger::chain::map_write::Version>(text);
    let _ = (text.parse::<Address>(), EncryptKey::from_secret_text(text));
    let _ = tokens::seconds_of(text).map(tokens::text_of);
}

fn seed(bytes: &[u8]) {
    let Ok(seed) = Seed::parse(&String::from_utf8_lossy(bytes)) else { return };
    if let Ok(url) = seed.to_url()
        && url.len() <= quorate_ledger::chain::seed::MAX_SEED
    {
        assert_eq!(Seed::parse(&url).map(|again| again.group), Ok(seed.group));
    }
}

fn encodings(bytes: &[u8]) {
    let _ = text::decode(bytes);
    if let Ok(json) = text::json(bytes) {
        assert!(str::from_utf8(&json).is_ok());
    }
}

fn trx_json(bytes: &[u8]) {
    let Ok(trx) = from_slice_insensitive::<Trx>(bytes) else { return };
    let json = serde_json::to_vec(&trx).expect("a transaction is JSON");
    assert_eq!(from_slice_insensitive::<Trx>(&json).ok(), Some(trx));
}

/// What the PostgreSQL sink makes of a post is JSON without the characters that `jsonb` refuses.
fn post_json(bytes: &[u8]) {
    let Some(post) = post::json(bytes) else { return };
    for is_utf8 in [true, false] {
        let stored = Charset::new(is_utf8).json(post.get()).expect("a post is JSON");
        assert!(post::json(stored.as_bytes()).is_some(), "{stored} is no JSON");
        assert!(!stored.replace("\\\\", "").contains("\\u0000"));
    }
}

fn scenario(bytes: &[u8]) {
    let _ = scenario::run(
        "fuzzed",
        &String::from_utf8_lossy(bytes),
        Options { seed: 0, open_end: true },
    );
}

fn conditions(bytes: &[u8]) {
    if let Ok(conditions) = Conditions::parse(&String::from_utf8_lossy(bytes)) {
        (0..4).for_each(|place| _ = conditions.travel_us(place, place / 2));
    }
}

fn quorum_arguments(bytes: &[u8]) {
    use std::os::unix::ffi::OsStringExt as _;
    let words =
        bytes.split(|byte| *byte == b' ').map(|word| std::ffi::OsString::from_vec(word.to_vec()));
    let _ = quorate_cli::quorum::adapt(std::iter::once("quorate".into()).chain(words).collect());
}

/// This only reads the URL. It connects to nothing.
pub(super) fn postgres_url(bytes: &[u8]) {
    let _ = url::parse(&String::from_utf8_lossy(bytes)).map(|given| Servers::new(&given, None));
}

fn stream_event(bytes: &[u8]) {
    let Some(event) = Event::parse(&String::from_utf8_lossy(bytes)) else { return };
    let _ = (event.read::<Post<'_>>(), event.read::<Write>(), event.read::<BlockEnd>());
    assert!(serde_json::from_str::<serde::de::IgnoredAny>(&event.to_json()).is_ok());
}

fn sink_position(bytes: &[u8]) {
    let Some(record) = PositionRecord::read(bytes) else { return };
    for published in 0..4 {
        let _ =
            record.cursor_at(record.sequence.saturating_add(published)).map(|cursor| cursor.id());
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (member, reader) = (group::member_key(0).public(), EncryptKey::generate(&mut rng(0)));
    let keys = [
        member.to_string(),
        member.eth_address(),
        reader.public().to_string(),
        reader.to_secret_text().to_string(),
        Digest::default().to_string(),
        super::anchored::cases()[0]["anchor"].as_str().expect("an anchor").to_owned(),
    ];
    let names = [
        "2.15",
        "ledger_1-5.committed",
        "snapshot_3_4.committed",
        "side",
        "7:1-2",
        "calm=delay;skip=1-3,5;posts=2",
        "2030-01-02T03:04:05Z",
    ];
    let mut seeds: Vec<_> =
        keys.iter().map(String::as_str).chain(names).map(|name| tagged(0, name)).collect();
    let scenarios = golden::all_in("vectors/raft").into_iter().filter(|file| file.len() < 700);
    seeds.extend(scenarios.map(|file| tagged(5, file)));
    let receipt = golden::decoded(&golden::proof("poa/receipt")["receipt"]);
    let receipt: quorate_ledger::chain::receipt::Receipt =
        quorate_ledger::encoding::codec::Canonical::from_bytes(&receipt).expect("a receipt");
    let trx: Value = serde_json::to_value(receipt.trx).expect("a transaction is JSON");
    seeds.extend([
        tagged(1, golden::proof_text("bft/seed.txt").trim().to_owned() + "&u=http%3A%2F%2Flocalhost%3Fjwt%3Da|b"),
        tagged(2, b"\xff\xfe{\0}\0"),
        tagged(2, b"\xef\xbb\xbf{}"),
        tagged(3, trx.to_string()),
        tagged(4, r#"{"a":["\u0000\ud83d\ude00\ud800 é\\",-1.5e400,{"b":null}]}"#),
        tagged(6, golden::bytes("vectors/wan.toml")),
        tagged(7, "fullnode --peername=a --apiport 8002 -debug true --autoack=false --logfile x"),
        tagged(7, "-bootstrap -listen /ip4/127.0.0.1/tcp/1 -apilisten :8002 -debug=1"),
        tagged(8, "postgres://user:p@ss@localhost:5432,[::1]/db?sslmode=verify-ca&sslrootcert=a&pgbouncer=true"),
        tagged(8, "host=/run hostaddr=127.0.0.1 sslmode='disable' connect_timeout=5"),
        tagged(9, "id: 7:1\nevent: post\ndata: {\"block\":7,\"content\":{\"a\":1}}\n\n"),
        tagged(10, r#"{"version":1,"sequence":5,"id":"7:1/2","hashes":[{"block":6,"hash":"00"}],"selection":null,"next":[["8:0","11"],["3/3",null]]}"#),
    ]);
    seeds
}
