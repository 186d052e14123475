//! Asks a node for an export, which [`crate::export`] checks and saves.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::time::Duration;

use quorate_ledger::chain::anchor::Anchor;
use tokio::runtime::Handle;

use super::kv::escape;
use crate::{Api, ApiError};

/// How long the node may take to begin its answer. It exceeds the node's own timeout, so that its error arrives first.
const BEGINNING: Duration = Duration::from_secs(60);

/// The body of an answer, for a thread that may block.
struct Body {
    api: Api,
    runtime: Handle,
    response: reqwest::Response,
    part: Cursor<Vec<u8>>,
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.part.fill_buf()?.is_empty() {
            let part = self.runtime.block_on(self.api.backup_part(&mut self.response));
            let Some(part) = part.map_err(io::Error::other)? else { return Ok(0) };
            self.part = Cursor::new(part);
        }
        self.part.read(buffer)
    }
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
        let mut query = Vec::from_iter(maps.iter().map(|map| format!("map={}", escape(map))));
        query.extend(anchor.map(|anchor| format!("anchor={anchor}")));
        self.export_with(group, &query.join("&")).await
    }

    /// As [`Self::export`], for the written detached values that the node holds and its state lacks.
    pub async fn export_unproved(&self, group: &str) -> Result<Box<dyn BufRead + Send>, ApiError> {
        self.export_with(group, "unproved=true").await
    }

    async fn export_with(
        &self,
        group: &str,
        query: &str,
    ) -> Result<Box<dyn BufRead + Send>, ApiError> {
        let path = format!("/api/v1/group/{group}/export?{query}");
        let response = self.download(&path, BEGINNING).await?;
        let body = Body {
            api: self.clone(),
            runtime: Handle::current(),
            response,
            part: Cursor::default(),
        };
        Ok(Box::new(BufReader::new(body)))
    }
}
