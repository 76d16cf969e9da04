//! Reloading certificates, tokens and passwords while the node runs. Their files are read again every ten seconds,
//! and a file that has become unusable leaves its old content in force, except for passwords that were taken out.

use std::sync::Arc;
use std::time::Duration;

use torc_host::security::files::Files;

use crate::shell::security::{Security, lock};

/// How often the files are read again.
const RELOAD_EVERY: Duration = Duration::from_secs(10);

impl Security {
    /// Reloads the files periodically, until the node stops. Each new error is logged once.
    pub(super) async fn keep_reloading(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RELOAD_EVERY).await;
            let security = Arc::clone(&self);
            // Reading may block, since a file may lie on a network disk.
            let read = tokio::task::spawn_blocking(move || Files::read(&security.config, &security.peer_trust()));
            let Ok(files) = read.await else { return };
            let errors = self.apply_files(files);
            let told = std::mem::replace(&mut lock(&self.sources).errors, errors.clone());
            for error in errors.iter().filter(|error| !told.contains(*error)) {
                tracing::error!(error, "a file can't be used: what it held before stays in force");
            }
        }
    }

    /// Puts the files that could be read into force, issues a certificate if one is due, and returns the errors of the
    /// other files.
    pub(super) fn apply_files(&self, files: Files) -> Vec<String> {
        if !self.peer_trust().is_like(&files.peers) {
            let tokens = files.peers.fingerprints.join(", ");
            tracing::info!(tokens, "links between nodes are encrypted; the first token issues");
            self.peers.send_replace(Arc::new(files.peers));
        }
        let mut sources = lock(&self.sources);
        let passwords = files.passwords.after(&sources.passwords);
        if passwords != sources.passwords {
            tracing::info!(count = passwords.len(), "the passwords are read");
            sources.passwords = passwords;
            self.publish_keys(&sources);
        }
        if let Some(own) = files.certificate {
            sources.certificate = Some(own);
        }
        if files.client_authorities.is_some() && files.client_authorities != sources.client_authorities {
            sources.client_authorities = files.client_authorities;
            // This has the open streams check their clients again.
            self.publish_keys(&sources);
        }
        sources.names = files.names;
        self.issue_if_due(&mut sources);
        files.errors
    }
}
