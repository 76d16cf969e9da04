//! The data directory: how it is opened, and what is in the way.

use std::time::Duration;

use torc_store::{OpenError, StoreOptions};

use super::Config;
use super::problem::Problem;

impl Config {
    /// How the store is opened.
    pub fn store_options(&self) -> StoreOptions {
        StoreOptions {
            dir: self.dir.clone(),
            cluster: self.cluster.clone(),
            node: self.name.clone(),
            memory_bytes_max: self.memory_max.0,
            sync_interval: Duration::from_millis(self.sync_interval_ms),
            free_space_bytes_min: self.free_space_min.0,
        }
    }

    /// What keeps the data directory from being opened under this configuration. Changes nothing, and may be asked while a node
    /// runs on it.
    pub fn directory_problem(&self) -> Option<Problem> {
        let options = self.store_options();
        torc_store::check(&options).err().map(|error| why_not_opened(&error))
    }
}

/// Why a data directory is not opened, and what to do.
pub fn why_not_opened(error: &OpenError) -> Problem {
    Problem::new(
        "the data directory can't be opened",
        error.to_string(),
        "its data were left as they are",
    )
}
