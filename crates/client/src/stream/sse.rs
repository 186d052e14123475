//! Events in the form of server-sent events.

use std::fmt::Write as _;
use std::time::Duration;

use quorate_ledger::encoding::json::RawJson;

use super::{Event, EventKind};
use crate::http::innermost;
use crate::limits::MAX_EVENT;
use crate::{Api, ApiError};

/// Idle timeout of a stream: three times the 10 s between the node's keep-alive messages.
const SILENCE: Duration = Duration::from_secs(30);

impl Event {
    /// Appends the event to the text of a stream.
    pub fn write_to(&self, text: &mut String) {
        // Writing to a string cannot fail.
        if let Some(offset) = self.offset {
            let _ = writeln!(text, "id: {offset}");
            let _ = self.hash.map(|hash| writeln!(text, "hash: {hash}"));
        }
        text.extend(["event: ", self.kind.name(), "\ndata: ", &self.data, "\n\n"]);
    }

    /// Parses one event; `None` unless its kind is a single word and its data are one JSON object. Commands copy
    /// all parts into JSON lines, subjects and headers, where other text could pose as further fields.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (mut offset, mut hash, mut kind, mut data) = (None, None, "", String::new());
        for (name, value) in text.lines().filter_map(|line| line.split_once(": ")) {
            match name {
                "id" => offset = Some(value.parse().ok()?),
                "hash" => hash = Some(value.parse().ok()?),
                "event" => kind = value,
                "data" => data.push_str(value),
                _ => {}
            }
        }
        let is_word =
            kind.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_:-".contains(&byte));
        let is_object = RawJson::parse(data.as_bytes()).ok()?.is_object();
        (is_word && is_object).then(|| Self { offset, hash, kind: EventKind::named(kind), data })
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
    pub async fn events(&self, path: &str) -> Result<Events, ApiError> {
        let base = self.url().to_owned();
        let mut retry = self.retry();
        loop {
            let error =
                match tokio::time::timeout(SILENCE, self.download(path, Duration::MAX)).await {
                    Ok(Ok(response)) => return Ok(Events { response, read: Vec::new(), base }),
                    Ok(Err(error)) => error,
                    Err(_) => ApiError::lost(&base, "it is silent"),
                };
            retry.after(error).await?;
        }
    }
}

impl Events {
    /// The next event; `None` at the end.
    ///
    /// # Errors
    /// [`ApiError::Unreachable`] if the connection is lost, [`ApiError::Unexpected`] if an event is malformed.
    pub async fn next(&mut self) -> Result<Option<Event>, ApiError> {
        let mut looked: usize = 0;
        loop {
            let from = looked.saturating_sub(1);
            if let Some(end) = self.read[from..].windows(2).position(|two| two == b"\n\n") {
                let event: Vec<u8> = self.read.drain(..from + end + 2).collect();
                looked = 0;
                let text = String::from_utf8_lossy(&event);
                // Comments keep the connection open.
                if !text.lines().any(|line| line.starts_with("event: ")) {
                    continue;
                }
                return Event::parse(&text).map(Some).ok_or_else(|| ApiError::Unexpected {
                    path: self.base.clone(),
                    reason: "an event of its stream is malformed".to_owned(),
                });
            }
            looked = self.read.len();
            let lost = |reason: String| ApiError::lost(&self.base, reason);
            if looked > MAX_EVENT {
                return Err(lost("an event is too long".to_owned()));
            }
            match tokio::time::timeout(SILENCE, self.response.chunk()).await {
                Ok(Ok(Some(bytes))) => self.read.extend_from_slice(&bytes),
                Ok(Ok(None)) => return Ok(None),
                Ok(Err(error)) => return Err(lost(innermost(&error))),
                Err(_) => return Err(lost("the node has stopped responding".to_owned())),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_read_as_they_are_written() {
        let hashed =
            format!("id: 3:1-2\nhash: {}\nevent: state_end\ndata: {{}}\n\n", "0f".repeat(32));
        for text in [&hashed, "event: of_a_later_release\ndata: {\"\\ud83d\":1e999}\n\n"] {
            let mut written = String::new();
            Event::parse(&format!(": comment\n{text}")).expect("an event").write_to(&mut written);
            assert_eq!(written, text);
        }
    }

    #[test]
    fn no_part_of_an_event_can_pose_as_another() {
        for text in [
            "event: missing\ndata: {},\"event\":\"write\"",
            "event: write\ndata: 1",
            "event: write",
            "event: write other.subject\ndata: {}",
            "id: 1\r2\nevent: write\ndata: {}",
            "hash: a b\nevent: write\ndata: {}",
        ] {
            assert_eq!(Event::parse(text), None, "{text}");
        }
    }
}
