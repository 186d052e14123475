//! What a source reads: PostgreSQL's replication stream, and the values of its own maps, which other members may write.

use std::fmt::Debug;

use quorate_connect::audit::records::Record;
use quorate_connect::source::catalog::Described;
use quorate_connect::source::charset::Charset;
use quorate_connect::source::event::{self, Event, TRUNCATE_KEY, row_key};
use quorate_connect::source::pgoutput::{self, Cell, Message};
use quorate_connect::source::record::{About, Gap, Maps, Position, Table};
use quorate_connect::source::replication::{Replication, parse_lsn};
use quorate_connect::source::spelling;
use quorate_ledger::state::{MAX_KEY, MAX_MAP_NAME};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::input::{choose, tagged};

pub fn check(input: &[u8]) {
    choose(
        &[message, value, catalog, super::text::postgres_url, connection, spelled, audit_record],
        input,
    );
}

fn message(bytes: &[u8]) {
    for charset in [Charset::Unchecked, Charset::Table(vec!['é'; 128])] {
        drop(pgoutput::decode(bytes, &charset));
    }
    match pgoutput::decode(bytes, &Charset::Utf8) {
        Ok(Message::Relation { relation, .. }) => {
            assert_eq!(relation.columns.len(), relation.identity.len());
            assert!(Maps("pg").rows(&relation.name).len() <= MAX_MAP_NAME);
        }
        Ok(Message::Row { old, new, .. }) => {
            for cell in old.into_iter().flat_map(|old| old.cells).chain(new.into_iter().flatten()) {
                let Cell::Text(text) = cell else { continue };
                // `boolean`, `bigint` and `text`. An object would pass for a long or unavailable value.
                assert!(
                    [16, 20, 25].iter().all(|oid| !event::value(*oid, text.as_deref()).is_object())
                );
            }
        }
        _ => {}
    }
}

/// Reads a value, and checks that it is read again from what it writes.
fn stable<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let value: T = serde_json::from_slice(bytes).ok()?;
    let written = serde_json::to_vec(&value).expect("it is JSON");
    assert_eq!(serde_json::from_slice::<T>(&written).ok().as_ref(), Some(&value));
    Some(value)
}

fn value(bytes: &[u8]) {
    let _ = (
        stable::<About>(bytes),
        stable::<Position>(bytes),
        stable::<Gap>(bytes),
        stable::<Table>(bytes),
    );
    let Ok(Event { before, after, source, .. }) = serde_json::from_slice(bytes) else { return };
    assert!(Maps("pg").rows(&source.name()).len() <= MAX_MAP_NAME);
    for row in before.iter().chain(&after) {
        let key = row_key(&Vec::from_iter(row.keys().cloned()), row).unwrap_or_default();
        assert!(key.len() <= MAX_KEY && key != TRUNCATE_KEY);
    }
}

fn catalog(bytes: &[u8]) {
    drop(Described::parse(&String::from_utf8_lossy(bytes)));
}

/// The input is all that the server sends: the authentication, the answer to a command, and the stream.
fn connection(bytes: &[u8]) {
    let socket = tokio::io::join(std::io::Cursor::new(bytes.to_vec()), tokio::io::sink());
    let mut server = Replication::on(Box::new(socket));
    futures::executor::block_on(async {
        let config = "password=secret".parse().expect("settings");
        drop(server.authenticate(&config, "user", None).await);
        drop(server.row("IDENTIFY_SYSTEM").await.map(|[lsn]| parse_lsn(&lsn)));
        while let Ok(Some(data)) = server.reader.data() {
            message(&data);
        }
    });
}

fn spelled(bytes: &[u8]) {
    drop(spelling::spellings(&String::from_utf8_lossy(bytes).into()));
}

fn audit_record(bytes: &[u8]) {
    drop(Record::read(bytes).map(|it| (it.salt(), it.event(), it.formerly(), it.row())));
}

pub fn seeds() -> Vec<Vec<u8>> {
    let changes: [&[u8]; 8] = [
        b"B\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x01\0\0\0\x09",
        &[b"C", &[0; 25][..]].concat(),
        b"R\0\0\0\x09s\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
        b"I\0\0\0\x09N\0\x01t\0\0\0\x14-9223372036854775808",
        b"U\0\0\0\x09K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\x012u",
        b"D\0\0\0\x09O\0\x01t\0\0\0\x02\xc3\xa4",
        b"T\0\0\0\x01\0\0\0\0\x09",
        b"M\x01\0\0\0\0\0\0\0\x07p\0\0\0\0\x01x",
    ];
    let messages = changes.map(|change| [b"w", &[0; 24][..], change].concat());
    let messages = messages.into_iter().chain([[b"k", &[0; 17][..]].concat()]);
    let long = "é".repeat(60);
    let values = [
        &format!(
            r#"{{"before":{{"id":"%truncate"}},"after":{{"id":7,"a":"x/y","b":true}},"op":"u","ts_ms":1,"source":{{"schema":"a.b","table":"{long}","txId":7,"lsn":2,"seq":3}}}}"#
        ),
        r#"{"lsn":1,"seq":2,"open":{"lsn":3,"changes":4},"run":"0a.1"}"#,
        r#"{"seq":1,"reason":"slot_lost","table":null,"from_lsn":1,"to_lsn":2,"ts_ms":3}"#,
        r#"{"schema":"s","table":"t","key":["id"],"columns":[{"name":"id","type":23}],"since":1,"state":"left","membership":""}"#,
        r#"{"version":1,"system":"7","timeline":1,"db":"d","slot":"s","publication":"p","owns_publication":true,"hashes":false}"#,
    ];
    let table = r#"{"oid":1,"name":{"schema":"s","table":"t"},"is_partitioned":true,"is_full":true,"is_readable":true,
        "is_root_readable":false,"estimated_rows":0,"file":1,"attributes":2,"root":null,"key":["id"],"defaults":[1],
        "parts":[{"oid":2,"file":2,"attached":3,"born":true}],
        "attrs":[{"name":"id","type":23,"generated":"","missing_text":"7"},{"name":"g","type":16,"generated":"v"}]}"#;
    Described::parse(table).expect("a table");
    let urls = [
        "postgresql://u%40:p@a.invalid:1,[::1]:2/d?sslmode=disable&connect_timeout=3",
        r"host=a.invalid,b.invalid port=1,2 password='a \'b' target_session_attrs=any",
    ];
    let mut seeds = vec![tagged(2, table)];
    seeds.extend(messages.map(|message| tagged(0, message)));
    seeds.extend(values.map(|value| tagged(1, value)));
    seeds.extend(urls.map(|url| tagged(3, url)));
    let begun = b"R\0\0\0\x08\0\0\0\0D\0\0\0\x0f\0\x01\0\0\0\x0516/B3W\0\0\0\x04";
    seeds.push(tagged(4, [&begun[..], b"d\0\0\0\x05kE\0\0\0\x0eC55006\0Mx\0"].concat()));
    seeds.extend(["-1.50", "2030-01-31 00:00:00+00", values[1]].map(|text| tagged(5, text)));
    seeds.push(tagged(6, [&[0; 33], values[0].as_bytes()].concat()));
    seeds
}
