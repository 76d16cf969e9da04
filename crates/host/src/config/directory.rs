//! The data directory: the options that open it, and the problems that prevent that.

use std::time::Duration;

use torc_store::{OpenError, StoreOptions};

use super::problem::Problem;
use super::{Config, home};

impl Config {
    /// Replaces a leading `~` of `dir`.
    pub(super) fn resolve_dir(&mut self, problems: &mut Vec<Problem>) {
        match home::resolve(&self.dir) {
            Ok(dir) => self.dir = dir,
            Err(why) => problems.push(Problem::new(
                format!("`dir` is {}", self.dir.display()),
                why,
                "write the whole path",
            )),
        }
    }

    /// What to say if the data lie in a folder that is really named `~`.
    pub fn tilde_warning(&self) -> Option<String> {
        let dir = self.dir.display();
        self.dir.starts_with("~").then(|| {
            format!(
                "`dir` is {dir}, and this node's data lie in ./{dir}, below a folder named `~`, so it goes on there. \
                 To use the home directory, stop the node and move them there; to keep them where they are, write \
                 their whole path"
            )
        })
    }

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

    /// What keeps the data directory from being opened under this configuration. Changes nothing, and may be asked
    /// while a node runs on it.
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
