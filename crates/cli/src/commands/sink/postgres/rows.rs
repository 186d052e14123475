//! The rows of a batch of events, as one array for each column.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::stream::StreamEvent;
use serde_json::Value;
use tokio_postgres::types::Type;

use super::session::Session;
use super::text::Charset;
use crate::commands::sink::position::offset_of;
use crate::commands::sink::trouble::{SinkError, lasting};
use crate::output::text;

/// What a batch adds to the tables.
#[derive(Default)]
pub struct BatchRows {
    posts: Posts,
    writes: Writes,
    blocks: (Vec<i64>, Vec<String>),
    /// The last value of each map and key; `None` for a deletion.
    state: BTreeMap<(String, Vec<u8>), Option<Vec<u8>>>,
}

#[derive(Default)]
struct Posts {
    block: Vec<i64>,
    event: Vec<i32>,
    trx: Vec<String>,
    sender: Vec<String>,
    time: Vec<i64>,
    content: Vec<Option<String>>,
    bytes: Vec<Option<Vec<u8>>>,
}

#[derive(Default)]
struct Writes {
    block: Vec<i64>,
    event: Vec<i32>,
    map: Vec<String>,
    key: Vec<Vec<u8>>,
    value: Vec<Option<Vec<u8>>>,
    step: Vec<i32>,
    trx: Vec<Option<String>>,
    sender: Vec<Option<String>>,
    caller: Vec<Option<String>>,
    time: Vec<Option<i64>>,
    before: Vec<Option<Vec<u8>>>,
    before_known: Vec<bool>,
}

impl Writes {
    /// Adds what a `write` event tells beside its key and value.
    fn add_origin(&mut self, data: &Value, charset: &mut Charset) {
        let mut name = |field: &str| data[field].as_str().map(|text| charset.name(text));
        self.trx.push(name("trx_id"));
        self.sender.push(name("sender"));
        self.caller.push(name("caller"));
        self.time.push(text(data, "time").parse().ok());
        let before = data.get("before").or_else(|| data.get("before_base64"));
        self.before_known.push(before.is_some());
        self.before
            .push(before.filter(|value| !value.is_null()).and_then(|_| bytes(data, "before")));
    }
}

impl BatchRows {
    /// Converts events to rows for a database with this character set.
    pub fn of(events: &[StreamEvent], charset: &mut Charset) -> Result<Self, SinkError> {
        let mut rows = Self::default();
        for event in events {
            rows.add(event, charset).ok_or_else(|| {
                lasting(
                    format!("the node has sent an unknown event of the kind {}", event.kind),
                    "update this program",
                )
            })?;
        }
        Ok(rows)
    }

    fn add(&mut self, event: &StreamEvent, charset: &mut Charset) -> Option<()> {
        let (data, posted) = event.fields()?;
        let offset = offset_of(event).unwrap_or_default();
        let (block, number) = (offset.block.try_into().ok()?, offset.event.try_into().ok());
        match event.kind.as_str() {
            "post" => {
                let content = posted.and_then(|posted| charset.json(posted));
                let posts = &mut self.posts;
                posts.block.push(block);
                posts.event.push(number?);
                posts.trx.push(text(&data, "trx_id").to_owned());
                posts.sender.push(charset.name(text(&data, "sender")));
                posts.time.push(text(&data, "time").parse().unwrap_or_default());
                posts.bytes.push(match posted {
                    Some(posted) => (content.as_deref() != Some(posted)).then(|| posted.into()),
                    None => bytes(&data, "content").filter(|bytes| !bytes.is_empty()),
                });
                posts.content.push(content);
            }
            "write" | "state" => {
                let (map, key) = (charset.name(text(&data, "map")), bytes(&data, "key")?);
                let value = if data["deleted"] == true { None } else { bytes(&data, "value") };
                if event.kind == "write" {
                    self.writes.block.push(block);
                    self.writes.event.push(number?);
                    self.writes.map.push(map.clone());
                    self.writes.key.push(key.clone());
                    self.writes.value.push(value.clone());
                    self.writes.step.push(offset.step);
                    self.writes.add_origin(&data, charset);
                }
                self.state.insert((map, key), value);
            }
            "block" => {
                self.blocks.0.push(block);
                self.blocks.1.push(event.data.clone());
            }
            "missing" | "state_end" | "heartbeat" => {}
            _ => return None,
        }
        Some(())
    }

    /// Writes the rows of a group in the open transaction. Without `has_changes` the table `writes` takes
    /// only key and value, and only the last write of a block to each key.
    pub async fn write(
        self,
        session: &Session,
        group: &str,
        has_changes: bool,
    ) -> Result<(), SinkError> {
        let Self { posts, writes, blocks, state } = self;
        if !posts.block.is_empty() {
            let sql = "insert into SCHEMA.posts select $1::uuid, block, event, trx::uuid, sender, \
                       timestamptz 'epoch' + ns / 1000 * interval '1 microsecond', content::json, bytes \
                       from unnest($2, $3, $4, $5, $6, $7, $8) as new(block, event, trx, sender, ns, content, bytes)";
            session
                .query(
                    sql,
                    &[
                        (&group, Type::TEXT),
                        (&posts.block, Type::INT8_ARRAY),
                        (&posts.event, Type::INT4_ARRAY),
                        (&posts.trx, Type::TEXT_ARRAY),
                        (&posts.sender, Type::TEXT_ARRAY),
                        (&posts.time, Type::INT8_ARRAY),
                        (&posts.content, Type::TEXT_ARRAY),
                        (&posts.bytes, Type::BYTEA_ARRAY),
                    ],
                )
                .await?;
        }
        if !writes.block.is_empty() {
            let (columns, values, filter) = if has_changes {
                (
                    ", step, trx_id, sender, caller, time, before, before_known",
                    ", step, trx, sender, caller, timestamptz 'epoch' + ns / 1000 * interval '1 microsecond', before, known",
                    "",
                )
            } else {
                ("", "", "where step = 0")
            };
            let sql = format!(
                "insert into SCHEMA.writes (group_id, block, event, map, key, value{columns}) \
                 select $1::uuid, block, event, map, key, value{values} \
                 from unnest($2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13) \
                 as new(block, event, map, key, value, step, trx, sender, caller, ns, before, known) {filter}"
            );
            session
                .query(
                    &sql,
                    &[
                        (&group, Type::TEXT),
                        (&writes.block, Type::INT8_ARRAY),
                        (&writes.event, Type::INT4_ARRAY),
                        (&writes.map, Type::TEXT_ARRAY),
                        (&writes.key, Type::BYTEA_ARRAY),
                        (&writes.value, Type::BYTEA_ARRAY),
                        (&writes.step, Type::INT4_ARRAY),
                        (&writes.trx, Type::TEXT_ARRAY),
                        (&writes.sender, Type::TEXT_ARRAY),
                        (&writes.caller, Type::TEXT_ARRAY),
                        (&writes.time, Type::INT8_ARRAY),
                        (&writes.before, Type::BYTEA_ARRAY),
                        (&writes.before_known, Type::BOOL_ARRAY),
                    ],
                )
                .await?;
        }
        if !blocks.0.is_empty() {
            let sql = "insert into SCHEMA.blocks select $1::uuid, block, data::json \
                       from unnest($2, $3) as new(block, data)";
            session
                .query(
                    sql,
                    &[
                        (&group, Type::TEXT),
                        (&blocks.0, Type::INT8_ARRAY),
                        (&blocks.1, Type::TEXT_ARRAY),
                    ],
                )
                .await?;
        }
        let (set, deleted): (Vec<_>, Vec<_>) =
            state.into_iter().partition(|(_, value)| value.is_some());
        let upsert = "insert into SCHEMA.state select $1::uuid, * from unnest($2, $3, $4) \
                      on conflict (group_id, map, key) do update set value = excluded.value";
        let delete = "delete from SCHEMA.state using unnest($2, $3, $4) as gone(map, key, value) \
                      where group_id = $1::uuid and state.map = gone.map and state.key = gone.key";
        for (sql, rows) in [(upsert, set), (delete, deleted)] {
            let ((maps, keys), values): ((Vec<_>, Vec<_>), Vec<_>) = rows.into_iter().unzip();
            if !maps.is_empty() {
                session
                    .query(
                        sql,
                        &[
                            (&group, Type::TEXT),
                            (&maps, Type::TEXT_ARRAY),
                            (&keys, Type::BYTEA_ARRAY),
                            (&values, Type::BYTEA_ARRAY),
                        ],
                    )
                    .await?;
            }
        }
        Ok(())
    }
}

/// The bytes of the text field `name`, or else of the field `<name>_base64`.
fn bytes(data: &Value, name: &str) -> Option<Vec<u8>> {
    match &data[name] {
        Value::String(text) => Some(text.as_bytes().to_vec()),
        _ => STANDARD.decode(text(data, &format!("{name}_base64"))).ok(),
    }
}
