//! The system account `torc`, and the data directory that it owns.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};

use super::layout::{STATE, make_folders};
use super::service::{output, run};

pub(crate) const NAME: &str = "torc";

/// Stands for the account before that is made: neither owns a file.
const NOBODY: Account = Account {
    uid: 65_534,
    gid: 65_534,
};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Account {
    uid: u32,
    /// The id of the group `torc`, in which the unit runs the node.
    gid: u32,
}

impl Account {
    /// `None` unless both the user and the group exist.
    ///
    /// # Errors
    /// The system can't be asked.
    pub(crate) fn find() -> anyhow::Result<Option<Self>> {
        Ok(id("passwd")?.zip(id("group")?).map(|(uid, gid)| Self { uid, gid }))
    }

    /// Creates the group and the user, where they are missing.
    ///
    /// # Errors
    /// What the system's tools say.
    pub(crate) fn make(made: &mut Vec<String>) -> anyhow::Result<Self> {
        if id("group")?.is_none() {
            run("groupadd", &["--system", NAME])?;
            made.push(format!("the group {NAME}"));
        }
        if id("passwd")?.is_none() {
            run(
                "useradd",
                &[
                    "--system",
                    "--gid",
                    NAME,
                    "--home-dir",
                    STATE,
                    "--shell",
                    "/usr/sbin/nologin",
                    NAME,
                ],
            )?;
            made.push(format!("the account {NAME}"));
        }
        Self::find()?.with_context(|| format!("the account {NAME} was made, but `getent passwd {NAME}` lacks it"))
    }

    /// Makes the account the owner of a file, unless it can read the file already.
    ///
    /// # Errors
    /// The file can't be examined, or its owner can't be changed.
    pub(crate) fn let_read(self, path: &Path) -> anyhow::Result<()> {
        let file = fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?;
        let is_readable = file.uid() == self.uid || (file.gid() == self.gid && file.mode() & 0o040 != 0);
        if is_readable { Ok(()) } else { self.own(path) }
    }

    /// Gives a file to the account's group. The owner stays, so the node can't change the file.
    ///
    /// # Errors
    /// The file's group can't be changed.
    pub(crate) fn share(self, path: &Path) -> anyhow::Result<()> {
        chown(path, None, Some(self.gid)).with_context(|| format!("cannot give {} to the group {NAME}", path.display()))
    }

    /// # Errors
    /// The file's owner can't be changed.
    pub(crate) fn own(self, path: &Path) -> anyhow::Result<()> {
        chown(path, Some(self.uid), Some(self.gid)).with_context(|| format!("cannot give {} to {NAME}", path.display()))
    }
}

/// True if the account may not enter this folder, or read this file. A process of the account tries it with each of its
/// groups, so access control lists count. Where no such process can be started, nothing is barred.
pub(crate) fn is_barred(path: &Path, account: Option<Account>) -> bool {
    let Account { uid, gid } = account.unwrap_or(NOBODY);
    let listed = output("id", &["-G", NAME])
        .map(|listed| listed.stdout)
        .unwrap_or_default();
    let listed = String::from_utf8_lossy(&listed);
    let groups = listed.split_whitespace().filter_map(|group| group.parse().ok());
    let right = if path.is_dir() { "-x" } else { "-r" };
    groups.chain([gid]).all(|gid| {
        let tried = Command::new("test").arg(right).arg(path).uid(uid).gid(gid).status();
        tried.is_ok_and(|status| !status.success())
    })
}

/// The third field of `torc` in a database of getent(1).
fn id(database: &str) -> anyhow::Result<Option<u32>> {
    let entry = output("getent", &[database, NAME])?.stdout;
    let entry = String::from_utf8_lossy(&entry);
    Ok(entry.split(':').nth(2).and_then(|id| id.parse().ok()))
}

/// Refuses a data directory that holds files of somebody else.
///
/// # Errors
/// The directory holds such files, or the path is no directory.
pub(crate) fn check_directory(dir: &Path, account: Option<Account>) -> anyhow::Result<()> {
    let Ok(found) = fs::metadata(dir) else { return Ok(()) };
    let shown = dir.display();
    ensure!(
        !has_files(dir)? || account.is_some_and(|account| account.uid == found.uid()),
        "{shown} has files, and does not belong to the account {NAME}; name an empty --dir, or if they are this node's \
         data, run `useradd --system --user-group {NAME}; chown -R {NAME}: {shown}`"
    );
    Ok(())
}

/// True if the data directory exists and holds anything but `lost+found`.
///
/// # Errors
/// It can't be listed.
pub(crate) fn has_files(dir: &Path) -> anyhow::Result<bool> {
    if !dir.exists() {
        return Ok(false);
    }
    let mut entries = fs::read_dir(dir).with_context(|| format!("{} can't be the data directory", dir.display()))?;
    // A fresh file system has `lost+found`.
    Ok(!entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found")))
}

/// Makes a directory for the node alone, or hands an empty one over.
///
/// # Errors
/// The directory can't be created, or given to the account.
pub(crate) fn make_directory(dir: &Path, account: Option<Account>, made: &mut Vec<String>) -> anyhow::Result<()> {
    if !dir.is_dir() {
        let folders = make_folders(dir.parent().unwrap_or(dir));
        let created = folders.and_then(|()| DirBuilder::new().mode(0o700).create(dir));
        created.with_context(|| format!("cannot make {}", dir.display()))?;
        made.push(dir.display().to_string());
    }
    account.map_or(Ok(()), |account| account.own(dir))
}
