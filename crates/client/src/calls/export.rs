//! Asks a node for an export, which [`crate::export`] checks and saves, and resumes it after a broken connection.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::time::Duration;

use bytes::Bytes;
use quorate_ledger::chain::anchor::Anchor;
use quorate_ledger::governance::detached::PIECE;
use tokio::runtime::Handle;

use super::kv::escape;
use crate::export::{Place, Record};
use crate::limits::MAX_EXPORT_RECORD;
use crate::{Api, ApiError};

/// How long the node may send nothing, as while it passes over the rows of other maps. It keeps an interrupted export
/// for longer than this.
const SILENCE: Duration = Duration::from_secs(120);
/// A line that announces a piece or ends the export has fewer bytes. Longer lines need not be parsed here.
const SHORT_LINE: usize = 64;

/// One response of the node.
struct Answer {
    response: reqwest::Response,
    rest: Bytes,
}

impl Answer {
    async fn open(api: &Api, path: &str) -> Result<Self, ApiError> {
        Ok(Self { response: api.download(path, SILENCE).await?, rest: Bytes::new() })
    }

    /// Extends `out` to `length` bytes, or up to and including the byte `last`.
    async fn read(
        &mut self,
        api: &Api,
        out: &mut Vec<u8>,
        length: usize,
        last: Option<u8>,
    ) -> Result<(), ApiError> {
        while out.len() < length && last.is_none_or(|last| out.last() != Some(&last)) {
            if self.rest.is_empty() {
                self.rest = api.expected_part(&mut self.response, SILENCE).await?;
            }
            let found = last.and_then(|last| self.rest.iter().position(|byte| *byte == last));
            let taken = found.map_or(self.rest.len(), |at| at + 1).min(length - out.len());
            out.extend_from_slice(&self.rest.split_to(taken));
        }
        Ok(())
    }
}

/// The records of an export, across any number of responses. It gives out only whole records, because the node resumes
/// at the beginning of one.
struct Records {
    api: Api,
    /// The path of the first request, which has the export's ticket.
    path: String,
    answer: Option<Answer>,
    place: Place,
    has_ended: bool,
}

impl Records {
    /// The next line, with the piece that it announces; empty after the last.
    async fn next(&mut self) -> Result<Vec<u8>, ApiError> {
        let mut retry = self.api.retry();
        while !self.has_ended {
            match self.receive().await {
                Err(error) => retry.after(error).await?,
                record => return record,
            }
        }
        Ok(Vec::new())
    }

    /// An error closes the response.
    async fn receive(&mut self) -> Result<Vec<u8>, ApiError> {
        let Place { records, pieces } = self.place;
        let mut answer = if let Some(answer) = self.answer.take() {
            answer
        } else {
            let path = format!("{}&records={records}&pieces={pieces}", self.path);
            Answer::open(&self.api, &path).await?
        };
        let mut bytes = Vec::new();
        answer.read(&self.api, &mut bytes, MAX_EXPORT_RECORD as usize, Some(b'\n')).await?;
        // The check of the export refuses whatever is malformed.
        match (bytes.len() < SHORT_LINE).then(|| serde_json::from_slice(&bytes)) {
            Some(Ok(Record::Piece(length))) if length <= PIECE => {
                let length = bytes.len() + length;
                answer.read(&self.api, &mut bytes, length, None).await?;
                self.place.pieces += 1;
            }
            Some(Ok(Record::End { .. })) => {
                self.has_ended = true;
                // The node logs an export as unfinished if its reader goes before the body's end.
                drop(self.api.within(SILENCE, answer.response.chunk()).await);
            }
            _ => self.place = Place { records: records + 1, pieces: 0 },
        }
        self.answer = Some(answer);
        Ok(bytes)
    }
}

/// The records as bytes, for a thread that may block.
struct Body {
    runtime: Handle,
    records: Records,
    record: Cursor<Vec<u8>>,
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.record.fill_buf()?.is_empty() {
            let record = self.runtime.block_on(self.records.next());
            self.record = Cursor::new(record.map_err(io::Error::other)?);
        }
        self.record.read(buffer)
    }
}

fn selection(maps: &[String], anchor: Option<Anchor>) -> Vec<String> {
    let maps = maps.iter().map(|map| format!("map={}", escape(map)));
    maps.chain(anchor.map(|anchor| format!("anchor={anchor}"))).collect()
}

impl Api {
    /// Begins an export of these maps, or of all maps if the list is empty. Reading the answer blocks, so call
    /// [`save`](crate::export::save) in [`tokio::task::spawn_blocking`].
    pub async fn export(
        &self,
        group: &str,
        maps: &[String],
        anchor: Option<Anchor>,
    ) -> Result<Box<dyn BufRead + Send>, ApiError> {
        self.export_with(group, selection(maps, anchor)).await
    }

    /// As [`Self::export`], with the node's [report](crate::export::NodeReport). `holder` selects one of the members
    /// that the node has been, by name.
    pub async fn export_with_report(
        &self,
        group: &str,
        maps: &[String],
        anchor: Option<Anchor>,
        holder: Option<&str>,
    ) -> Result<Box<dyn BufRead + Send>, ApiError> {
        let mut query = selection(maps, anchor);
        query.extend(holder.map(|holder| format!("holder={}", escape(holder))));
        query.push("report=true".to_owned());
        self.export_with(group, query).await
    }

    /// As [`Self::export`], for the written detached values that the node holds and its state lacks.
    pub async fn export_unproved(&self, group: &str) -> Result<Box<dyn BufRead + Send>, ApiError> {
        self.export_with(group, vec!["unproved=true".to_owned()]).await
    }

    async fn export_with(
        &self,
        group: &str,
        mut query: Vec<String>,
    ) -> Result<Box<dyn BufRead + Send>, ApiError> {
        query.push(format!("ticket={}", rand::random::<u32>()));
        let path = format!("/api/v1/group/{group}/export?{}", query.join("&"));
        let answer = Some(Answer::open(self, &path).await?);
        let api = self.in_transfer();
        let records = Records { api, path, answer, place: Place::default(), has_ended: false };
        let body = Body { runtime: Handle::current(), records, record: Cursor::default() };
        Ok(Box::new(BufReader::new(body)))
    }
}
