//! Backup and restore.

use std::time::Duration;

use serde_json::{Value, json};

use quorate_ledger::parallel::Title;

use super::{Api, ApiError, refusal};

/// Idle timeout of a backup download. The node opens all ledgers before it sends the first part,
/// which takes long on a slow disk.
const BACKUP_SILENCE: Duration = Duration::from_secs(60 * 60);

impl Api {
    /// A backup of the node, to be read part by part.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn backup(&self, ledgers: &str) -> Result<reqwest::Response, ApiError> {
        self.download(format!("/api/v1/backup?ledgers={ledgers}")).await
    }

    /// The recording of a group, to be read as a backup is.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn incident(
        &self,
        group: &str,
        chain: Option<&Title>,
    ) -> Result<reqwest::Response, ApiError> {
        let query = chain.map(|title| format!("?chain={title}")).unwrap_or_default();
        self.download(format!("/api/v1/group/{group}/incident{query}")).await
    }

    async fn download(&self, path: String) -> Result<reqwest::Response, ApiError> {
        let request = self.http.get(format!("{}{path}", self.base)).timeout(Duration::MAX);
        let response = self.within(BACKUP_SILENCE, self.open(request)).await??;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        Err(refusal(&path, status, &self.body(response).await?))
    }

    /// The next part of a backup; `None` at its end.
    ///
    /// # Errors
    /// [`ApiError::Unreachable`].
    pub async fn backup_part(
        &self,
        backup: &mut reqwest::Response,
    ) -> Result<Option<Vec<u8>>, ApiError> {
        let part = self.within(BACKUP_SILENCE, backup.chunk()).await?;
        Ok(part.map_err(|error| self.unreachable(&error))?.map(Vec::from))
    }

    /// The state of each group in the node's archive.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn archive(&self) -> Result<Value, ApiError> {
        self.get("/api/v1/archive").await
    }

    /// Makes the node copy new data to its archive. Returns the number of the run.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn archive_now(&self) -> Result<Value, ApiError> {
        self.post("/api/v1/archive", &json!({})).await
    }

    /// Lets the only producer of a group resume ordering after its data were lost or rolled back.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn resume(&self, group: &str) -> Result<Value, ApiError> {
        self.post(&format!("/api/v1/group/{group}/resume"), &json!({})).await
    }
}
