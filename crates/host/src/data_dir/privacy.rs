//! Keeps a node's files from other accounts. They hold users' keys and values, and in a secured cluster its secrets.
//!
//! A data directory that exists keeps its own mode, since it may be a volume's root, or hold the operator's files too.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::Mode;
use rustix::process::umask;

/// What nodes, `torc dev` and `torc-migrate` make in a data directory.
const OWN_NAMES: [&str; 13] = [
    "buckets",
    "format-1",
    "identity",
    "lock",
    "log",
    "losses",
    "migrating",
    "peers",
    "removed",
    "restarts",
    "revisions",
    "stderr",
    "store",
];
/// The folders of data that were set aside. A number follows.
const ASIDE_PREFIXES: [&str; 2] = ["damaged-", "undone-"];

/// Closes all that this process and its children create from now on to other accounts. Only the umask also reaches the
/// files that libraries create.
pub fn create_private_files() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Closes what an earlier release, or a copy, has left open in a node's data directory. Returns what stays open, and
/// why.
pub fn close_own_files(dir: &Path) -> Vec<(PathBuf, io::Error)> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries.flatten(),
        Err(error) => return vec![(dir.to_owned(), error)],
    };
    let own = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_own));
    let failures = own.filter_map(|entry| close(&entry.path()).err().map(|error| (entry.path(), error)));
    failures.collect()
}

fn is_own(name: &str) -> bool {
    let is_aside = |prefix: &&str| {
        name.strip_prefix(prefix)
            .is_some_and(|rest| rest.parse::<u32>().is_ok())
    };
    OWN_NAMES.contains(&name) || ASIDE_PREFIXES.iter().any(is_aside)
}

fn close(path: &Path) -> io::Result<()> {
    let found = fs::metadata(path)?;
    // The log may be a link to a device.
    if found.mode() & 0o077 == 0 || !(found.is_file() || found.is_dir()) {
        return Ok(());
    }
    // If root runs the node, the directory's owner must not be able to aim it at somebody else's file.
    let link_owner = fs::symlink_metadata(path)?.uid();
    if link_owner != found.uid() && link_owner != 0 {
        return Err(io::Error::other("it is a link to a file of another account"));
    }
    fs::set_permissions(path, Permissions::from_mode(found.mode() & 0o700))
}
