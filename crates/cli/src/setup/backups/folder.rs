//! A folder as the target of backups: it is made if it is missing, and given to the node's account.

use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::PathBuf;

use anyhow::{Context, ensure};
use torc_host::config::home;

use crate::setup::account::{self, Account};
use crate::setup::layout::{Layout, make_folders, without_parents};

#[derive(Debug)]
pub(crate) struct Folder {
    pub path: PathBuf,
}

impl Folder {
    /// # Errors
    /// The path is a file, or neither it nor its parent exists.
    pub(crate) fn plan(to: &str, layout: &Layout) -> anyhow::Result<Self> {
        let path = home::resolve(to).map_err(anyhow::Error::msg).context("--backup-to")?;
        let mut path = without_parents(std::path::absolute(path)?.components().collect());
        if !path.exists() {
            path = layout.path_once(&path);
        }
        let shown = path.display();
        ensure!(
            path.is_dir() || !path.exists(),
            "--backup-to {shown} is a file; name a folder"
        );
        // More than its last part is missing if its file system is not mounted.
        ensure!(
            !layout.is_of_this_machine() || path.parent().is_none_or(|parent| parent.is_dir()),
            "--backup-to {shown} is missing, and so is the folder above it; mount or create that first"
        );
        ensure!(
            !layout.is_of_this_machine() || !path.parent().is_some_and(is_bare_mount_point),
            "--backup-to {shown}: the folder above it is empty, and nothing is mounted there; mount it, or create \
             {shown} yourself"
        );
        Ok(Self { path })
    }

    /// A folder that has files, another owner than root or a group that may write stays as it is: other machines may
    /// use it.
    ///
    /// # Errors
    /// The folder can't be created, or given to the account.
    pub(crate) fn make(&self, account: Option<Account>, made: &mut Vec<String>) -> anyhow::Result<()> {
        let path = &self.path;
        let parent = self.path.parent().unwrap_or(&self.path);
        if !path.exists() {
            let create = || {
                make_folders(parent)?;
                DirBuilder::new().mode(0o700).create(path)?;
                // A parent that passes its group on, and lets that write, is meant to be shared.
                match fs::metadata(parent)?.mode() & 0o2020 {
                    0o2020 => fs::set_permissions(path, Permissions::from_mode(0o2770)),
                    _ => Ok(()),
                }
            };
            create().with_context(|| format!("cannot make {}", path.display()))?;
            made.push(path.display().to_string());
        }
        let is_roots = fs::metadata(path).is_ok_and(|found| found.uid() == 0 && found.mode() & 0o022 == 0);
        match account {
            Some(account) if is_roots && account::has_files(path).is_ok_and(|has| !has) => account.own(path),
            Some(_) | None => Ok(()),
        }
    }
}

/// True of an empty folder on its parent's file system. Backups made below it would land on this machine's own disk.
fn is_bare_mount_point(folder: &std::path::Path) -> bool {
    let device = |path: &std::path::Path| fs::metadata(path).map(|found| found.dev()).ok();
    device(folder) == folder.parent().and_then(device) && fs::read_dir(folder).is_ok_and(|mut all| all.next().is_none())
}
