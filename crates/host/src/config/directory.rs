//! The data directory: the options that open it, and the problems that prevent that.

use std::path::PathBuf;
use std::time::Duration;

use rustix::fs::Access;
use rustix::io::Errno;
use torc_store::{OpenError, StoreOptions};

use super::problem::Problem;
use super::{Config, LogTarget, home};
use crate::files::permissions::refusal;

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
            ..StoreOptions::default()
        }
    }

    /// What keeps the data directory from being opened under this configuration. Changes nothing, and may be asked
    /// while a node runs on it.
    pub fn directory_problem(&self) -> Option<Problem> {
        let options = self.store_options();
        let unopened = || torc_store::check(&options).err().map(|error| why_not_opened(&error));
        read_only_path(&self.start_paths()).or_else(unopened)
    }

    /// What a start uses in the data directory, with the access that it needs, each folder before its contents.
    pub(crate) fn start_paths(&self) -> Vec<(PathBuf, Access)> {
        let mut paths = torc_store::start_paths(&self.dir);
        paths.extend((self.log == LogTarget::File).then(|| (self.dir.join("log"), Access::WRITE_OK)));
        paths
    }
}

/// The first of these paths that must be written, and that no account can write.
pub(crate) fn read_only_path(paths: &[(PathBuf, Access)]) -> Option<Problem> {
    let mut written = paths.iter().filter(|(_, access)| access.contains(Access::WRITE_OK));
    written.find_map(|(path, _)| {
        let (state, remedy) = match refusal(path, Access::WRITE_OK)? {
            Errno::ROFS => ("on a read-only file system", "mount that for writing"),
            Errno::PERM => ("immutable", "clear that flag, on Linux with `chattr -i`"),
            _ => return None,
        };
        let what = format!("{} is {state}", path.display());
        Some(Problem::new(what, "the node has to write there", remedy))
    })
}

/// Why a data directory is not opened, and what to do.
pub fn why_not_opened(error: &OpenError) -> Problem {
    Problem::new(
        "the data directory can't be opened",
        error.to_string(),
        "its data were left as they are",
    )
}
