//! The id and the body of the request for an event.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_client::at::format_time;
use quorate_client::stream::{Event, EventKind, Offset};
use quorate_crypto::hash::Hasher;
use quorate_ledger::encoding::json::RawJsonBuf;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{Result, lasting};
use crate::position::hash_of;

/// The fields of an event. They are not parsed, because a post can contain JSON that parsers reject.
type Fields = BTreeMap<String, RawJsonBuf>;

/// What stays the same in all attempts to deliver an event.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The header `webhook-id`.
    pub id: String,
    /// The JSON body.
    pub body: String,
    /// When the event occurred, in nanoseconds since the Unix epoch.
    time: i64,
}

impl Message {
    /// The offset and the message of an event.
    pub fn of(group: &str, event: &Event) -> Result<(Offset, Self)> {
        use EventKind::{Block, Post, Proposal, Rewind, Write};
        let kind = event.kind.name();
        let (Post | Write | Proposal | Block | Rewind, Some(offset), Some(mut fields)) =
            (&event.kind, event.offset, event.read::<Fields>())
        else {
            let message = format!("the node has sent an unknown event of the kind {kind}");
            return Err(lasting(message, "update quorate"));
        };
        match event.kind {
            Write => complete_write(&mut fields),
            Post => quote_content(&mut fields),
            _ => {}
        }
        for (name, value) in [
            ("group_id", json!(group)),
            ("offset", json!(offset.to_string())),
            ("block", json!(offset.block)),
            ("block_hash", json!(hash_of(event))),
        ] {
            fields.insert(name.to_owned(), RawJsonBuf::of(&value));
        }
        let time = fields.get("time").and_then(|time| time.get().trim_matches('"').parse().ok());
        let time = time.unwrap_or_else(now);
        let timestamp = format_time(time);
        let data = serde_json::to_string(&fields).expect("the fields are JSON");
        let body =
            format!(r#"{{"type":"quorate.{kind}","timestamp":"{timestamp}","data":{data}}}"#);
        Ok((offset, Self { id: id_of(group, offset, event), body, time }))
    }

    /// The time since the event occurred.
    pub fn age(&self) -> Duration {
        Duration::from_nanos(now().saturating_sub(self.time).try_into().unwrap_or_default())
    }
}

/// Turns a post's content into a string. As embedded JSON, a huge number or a lone surrogate could make the receiver's
/// parser reject the whole body, and so let any member block all later events.
fn quote_content(fields: &mut Fields) {
    let content = RawJsonBuf::of(&fields.get("content").map(|content| content.get()));
    fields.insert("content".to_owned(), content);
}

/// Adds the fields that a stream omits when they are empty, so that every write has the same schema.
fn complete_write(fields: &mut Fields) {
    let is_known = fields.contains_key("before") || fields.contains_key("before_base64");
    fields.remove("before_unknown");
    fields.insert("before_known".to_owned(), RawJsonBuf::of(&is_known));
    fields.entry("deleted".to_owned()).or_insert_with(|| RawJsonBuf::of(&false));
    for name in ["key", "value", "before", "trx_id", "sender", "sender_name", "time"] {
        fields.entry(name.to_owned()).or_insert_with(|| RawJsonBuf::of(&Value::Null));
    }
}

/// Receivers store ids, so their derivation must not change.
///
/// The block's hash stands for the content. The event's data would not do, because nodes differ in what they can
/// decrypt and in which earlier values they know. They are used only if the node sends no hashes.
fn id_of(group: &str, offset: Offset, event: &Event) -> String {
    let bytes: [u8; 16] = if event.kind == EventKind::Rewind {
        // The same rewind can occur twice. The position file stores the id until the receiver has accepted it.
        rand::random()
    } else {
        let content = event.hash.as_ref().map_or(event.data.as_bytes(), |hash| hash.as_bytes());
        let digest = Hasher::new("quorate.webhook-id.v1")
            .field(group.as_bytes())
            .field(offset.to_string().as_bytes())
            .field(event.kind.name().as_bytes())
            .field(content)
            .finish();
        std::array::from_fn(|index| digest.0[index])
    };
    format!("evt_{}", hex::encode(bytes))
}

fn now() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since_epoch.as_nanos().try_into().unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use quorate_crypto::hash::Digest;

    use super::*;

    fn message(kind: EventKind, data: &str) -> Result<Message> {
        let (offset, hash) = (Some(Offset::new(12, 3)), Some(Digest([7; 32])));
        Ok(Message::of("g", &Event { offset, hash, kind, data: data.to_owned() })?.1)
    }

    #[test]
    fn an_id_does_not_depend_on_the_release_or_on_what_the_node_knows() {
        for data in [r#"{"value":"1","before":null}"#, r#"{"unreadable":true}"#] {
            assert_eq!(
                message(EventKind::Write, data).expect("a write").id,
                "evt_e900e94a20f0eca7da6b16385fd10f85"
            );
        }
    }

    #[test]
    fn a_post_keeps_its_text_and_unknown_kinds_are_refused() {
        let content = r#"{"n":12345678901234567890123,"s":"\ud800","o":{"$serde_json::private::RawValue":1}}"#;
        let data = format!(r#"{{"content":{content},"time":"1500000000"}}"#);
        let body = message(EventKind::Post, &data).expect("a post").body;
        assert!(body.starts_with(r#"{"type":"quorate.post","timestamp":"1970-01-01T00:00:01.5Z""#));
        let body: Value = serde_json::from_str(&body).expect("JSON");
        assert_eq!(body["data"]["content"], content);
        assert!(message(EventKind::named("novel"), "{}").is_err());
    }
}
