//! Server-sent events of a node.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::http::innermost;
use crate::limits::MAX_EVENT;
use crate::{Api, ApiError};

/// Idle timeout of a stream: three times the 10 s between the node's keep-alive messages.
const SILENCE: Duration = Duration::from_secs(30);

/// An event of a stream.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StreamEvent {
    /// The offset from which a client resumes after this event, if the event has one.
    pub offset: Option<String>,
    /// The hash of the offset's block, if the request has asked for hashes and the node has the block.
    pub hash: Option<String>,
    /// Its kind.
    pub kind: String,
    /// A JSON object.
    pub data: String,
}

impl StreamEvent {
    /// Parses the data; `None` if they are not an object. The field `content` is returned
    /// separately as text, because a [`Value`] may be unable to represent it.
    #[must_use]
    pub fn fields(&self) -> Option<(Value, Option<&str>)> {
        let mut raw: BTreeMap<String, &RawValue> = serde_json::from_str(&self.data).ok()?;
        let content = raw.remove("content").map(RawValue::get);
        Some((serde_json::to_value(raw).ok()?, content))
    }

    /// A number in the data; 0 if there is none.
    #[must_use]
    pub fn number(&self, name: &str) -> u64 {
        self.fields().and_then(|(data, _)| data[name].as_u64()).unwrap_or_default()
    }

    /// Whether the data are one JSON object, and the other parts single words. Commands copy all parts into JSON
    /// lines, subjects and headers, where other text could pose as further fields.
    fn is_well_formed(&self) -> bool {
        let is_word = |text: &String| {
            text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_:-".contains(&byte))
        };
        let data = serde_json::from_str::<&RawValue>(&self.data);
        data.is_ok_and(|data| data.get().starts_with('{'))
            && [&self.kind].into_iter().chain(&self.offset).chain(&self.hash).all(is_word)
    }

    /// The event as a JSON object with `offset`, `event` and `data`. The data are copied verbatim.
    #[must_use]
    pub fn to_json(&self) -> String {
        let (offset, kind) = (json!(self.offset), json!(self.kind));
        format!(r#"{{"offset":{offset},"event":{kind},"data":{}}}"#, self.data)
    }
}

/// An open stream.
pub struct Events {
    response: reqwest::Response,
    read: Vec<u8>,
    base: String,
}

impl Api {
    /// Opens a stream of events.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn events(&self, path: &str) -> Result<Events, ApiError> {
        let base = self.url().to_owned();
        match tokio::time::timeout(SILENCE, self.download(path, Duration::MAX)).await {
            Ok(response) => Ok(Events { response: response?, read: Vec::new(), base }),
            Err(_) => Err(ApiError::Unreachable { url: base, reason: "it is silent".to_owned() }),
        }
    }
}

impl Events {
    /// The next event; `None` at the end.
    ///
    /// # Errors
    /// [`ApiError::Unreachable`] if the connection is lost, [`ApiError::Unexpected`] if an event is malformed.
    pub async fn next(&mut self) -> Result<Option<StreamEvent>, ApiError> {
        let mut looked: usize = 0;
        loop {
            let from = looked.saturating_sub(1);
            if let Some(end) = self.read[from..].windows(2).position(|two| two == b"\n\n") {
                let event: Vec<u8> = self.read.drain(..from + end + 2).collect();
                looked = 0;
                match parse(&event) {
                    Some(event) if event.is_well_formed() => return Ok(Some(event)),
                    Some(_) => {
                        let reason = "an event of its stream is malformed".to_owned();
                        return Err(ApiError::Unexpected { path: self.base.clone(), reason });
                    }
                    None => continue,
                }
            }
            looked = self.read.len();
            let lost = |reason: String| ApiError::Unreachable { url: self.base.clone(), reason };
            if looked > MAX_EVENT {
                return Err(lost("an event is too long".to_owned()));
            }
            match tokio::time::timeout(SILENCE, self.response.chunk()).await {
                Ok(Ok(Some(bytes))) => self.read.extend_from_slice(&bytes),
                Ok(Ok(None)) => return Ok(None),
                Ok(Err(error)) => return Err(lost(innermost(&error))),
                Err(_) => return Err(lost("the node has fallen silent".to_owned())),
            }
        }
    }
}

/// Parses an event without its terminating blank line; `None` for a comment.
pub fn parse(text: &[u8]) -> Option<StreamEvent> {
    let text = String::from_utf8_lossy(text);
    let mut event = StreamEvent::default();
    for line in text.lines() {
        if let Some(id) = line.strip_prefix("id: ") {
            event.offset = Some(id.to_owned());
        } else if let Some(hash) = line.strip_prefix("hash: ") {
            event.hash = Some(hash.to_owned());
        } else if let Some(kind) = line.strip_prefix("event: ") {
            kind.clone_into(&mut event.kind);
        } else if let Some(data) = line.strip_prefix("data: ") {
            event.data.push_str(data);
        }
    }
    (!event.kind.is_empty()).then_some(event)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_read_and_comments_passed_over() {
        let event = parse(b"id: 3:1\nevent: write\ndata: {\"map\":\"m\"}\n\n").expect("an event");
        assert_eq!(event.offset.as_deref(), Some("3:1"));
        assert_eq!((event.kind.as_str(), event.data.as_str()), ("write", r#"{"map":"m"}"#));
        assert_eq!(parse(b": quorate\n\n"), None);
    }

    #[test]
    fn no_part_of_an_event_can_pose_as_another() {
        let is_well_formed =
            |text: &str| parse(text.as_bytes()).expect("an event").is_well_formed();
        assert!(is_well_formed("id: 3:1-2\nhash: 0f\nevent: state_end\ndata: {\"\\ud83d\":1e999}"));
        for text in [
            "event: missing\ndata: {},\"event\":\"write\"",
            "event: write\ndata: 1",
            "event: write",
            "event: write other.subject\ndata: {}",
            "id: 1\r2\nevent: write\ndata: {}",
            "hash: a b\nevent: write\ndata: {}",
        ] {
            assert!(!is_well_formed(text), "{text}");
        }
    }
}
