//! A *probe* checks with one small file that the target (the folder or S3 bucket for backups) allows all that backups
//! need: listing, writing, reading and deleting.

use std::sync::{Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use data_encoding::HEXLOWER;

use crate::archive::access::Archive;
use crate::error::{Error, Result};
use crate::format::names::PROBE_PREFIX;
use crate::format::sealing::random;

/// A probe's file that is this old is stale: a process that has ended left it behind, so later probes delete it.
const STALE_MS: u64 = 86_400_000;
/// The most stale files that one probe deletes.
const STALE_DELETED_MAX: usize = 8;

/// The file name of the last probe, if that failed. The next probe reuses it, so that a target that forbids deleting
/// does not fill up.
static LEFT: Mutex<Option<String>> = Mutex::new(None);

impl Archive {
    /// Lists the target, and writes, reads back and deletes a file of its own. Probes may run at the same time.
    ///
    /// # Errors
    /// [`Error::Target`], with the step that has failed.
    pub async fn probe(&self) -> Result<()> {
        let listed = self.client.probes().await;
        let others = listed.map_err(|why| self.failed("list", "its files", &why))?;
        let left = || LEFT.lock().unwrap_or_else(PoisonError::into_inner);
        let name = left().take();
        let name = name.unwrap_or_else(|| format!("{PROBE_PREFIX}{}.tmp", HEXLOWER.encode(&random::<8>())));
        if let Err(error) = self.try_file(&name).await {
            *left() = Some(name);
            return Err(error);
        }
        let now_ms = (SystemTime::now().duration_since(UNIX_EPOCH)).map_or(0, |since| since.as_millis() as u64);
        let stale = others
            .iter()
            .filter(|file| now_ms.saturating_sub(file.modified_ms) > STALE_MS);
        for file in stale.take(STALE_DELETED_MAX) {
            // A failure is ignored: the file may belong to another account, and does no harm.
            drop(self.client.delete(&file.path).await);
        }
        Ok(())
    }

    async fn try_file(&self, name: &str) -> Result<()> {
        let content = format!(
            "Torc has tried its target with this file, {}. It may be deleted.\n",
            HEXLOWER.encode(&random::<8>())
        );
        let content = Bytes::from(content);
        self.put(name, content.clone()).await?;
        let read = self.client.get(name).await;
        let deleted = self.delete(name).await;
        if read.map_err(|why| self.failed("read back", name, &why))? != content {
            let why = "it differs from what was written; take away any cache or filter before the target";
            return Err(Error::Target(format!("can't read back {name} at {}: {why}", self.name)));
        }
        deleted
    }
}
