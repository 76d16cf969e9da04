//! A local or mounted folder as the *target*, the place where backups are kept. All calls block.
//!
//! Writing a file never creates a folder: after an unmount, that would put the rest of a backup on the node's own disk.
//! What is created is closed to other accounts, whatever the umask. Only if the target folder is group-writable does
//! its group get access, so that nodes with different uids can share it.

use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use rustix::fs::{Mode, OFlags};
use rustix::process::{getegid, geteuid, getgroups};

use crate::format::names::{self, number_in};
use crate::format::sealing::{FILE_BYTES_MAX, random};
use crate::targets::request::{Entries, Entry, RequestError, RequestResult};

const GROUP_WRITES: u32 = 0o020;

pub(crate) struct Folder {
    root: PathBuf,
    /// The gid of the target folder, if that is group-writable.
    group: Option<u32>,
}

impl Folder {
    pub(crate) fn open(root: &Path) -> RequestResult<Self> {
        let mut folder = Self {
            root: root.to_owned(),
            group: None,
        };
        match fs::metadata(root) {
            Ok(found) if found.is_dir() => folder.group = (found.mode() & GROUP_WRITES != 0).then(|| found.gid()),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(folder.failure(root, &error)),
            Ok(_) | Err(_) => return Err(RequestError::Missing),
        }
        Ok(folder)
    }

    pub(crate) fn clusters(&self) -> RequestResult<Vec<String>> {
        let mut all = self.names_in("")?;
        all.retain(|name| names::is_cluster(name));
        Ok(all)
    }

    pub(crate) fn files_of(&self, cluster: &str) -> RequestResult<Entries> {
        let mut found = Entries::default();
        for full in self.names_in(cluster)?.iter().filter(|name| names::is_id(name)) {
            let folder = format!("{cluster}/{full}");
            let files = self.names_in(&folder).and_then(|all| {
                let paths = all.iter().map(|name| format!("{folder}/{name}"));
                self.entries(paths.filter(|path| names::backup_of(path).is_some()))
            });
            match files {
                Ok(files) => found.files.extend(files),
                Err(RequestError::Denied(why)) => found.unreadable.push((folder, why)),
                Err(failure) => return Err(failure),
            }
        }
        Ok(found)
    }

    pub(crate) fn probes(&self) -> RequestResult<Vec<Entry>> {
        self.entries(self.names_in("")?.into_iter().filter(|name| names::is_probe(name)))
    }

    pub(crate) fn get(&self, path: &str) -> RequestResult<Bytes> {
        let (file, bytes) = self.open_file(path)?;
        if bytes > FILE_BYTES_MAX as u64 {
            return Err(RequestError::TooLarge);
        }
        let mut content = Vec::with_capacity(bytes as usize);
        let read = file.take(bytes).read_to_end(&mut content);
        read.map_err(|error| self.failure(&self.root.join(path), &error))?;
        Ok(content.into())
    }

    pub(crate) fn peek(&self, path: &str) -> RequestResult<()> {
        self.open_file(path).map(drop)
    }

    pub(crate) fn put(&self, path: &str, bytes: &[u8]) -> RequestResult<()> {
        // Write under a temporary name. No release of Torc takes a name that ends in `#` and digits for a finished
        // file.
        let staged = self.root.join(format!("{path}#{}", u64::from_le_bytes(random())));
        let folder = self.root.join(names::parent(path));
        let write = || {
            let mut file = File::options().write(true).create_new(true).mode(0o600).open(&staged)?;
            self.set_rights(&file, 0o040);
            file.write_all(bytes)?;
            file.sync_all()?;
            drop(file);
            fs::rename(&staged, self.root.join(path))?;
            sync(&folder)
        };
        write().map_err(|error| {
            drop(fs::remove_file(&staged));
            match self.failure(&folder, &error) {
                RequestError::Missing => gone(&folder),
                failure => failure,
            }
        })
    }

    pub(crate) fn delete(&self, path: &str) -> RequestResult<()> {
        let folder = self.root.join(names::parent(path));
        // Sync the deletion of a manifest or marker, so that a crash can't bring it back after its data are gone.
        let make_durable = |()| if path.ends_with(".data") { Ok(()) } else { sync(&folder) };
        let deleted = fs::remove_file(self.root.join(path)).and_then(make_durable);
        deleted.map_err(|error| self.failure(&folder, &error))
    }

    /// Makes a folder and those above it, but never the target itself.
    pub(crate) fn make(&self, path: &str) -> RequestResult<()> {
        let mut parent = self.root.clone();
        for part in path.split('/') {
            let folder = parent.join(part);
            match DirBuilder::new()
                .mode(0o700)
                .create(&folder)
                .and_then(|()| sync(&parent))
            {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(self.failure(&parent, &error)),
                Ok(()) | Err(_) => {}
            }
            // Existing folders get their rights too: they may date from before the target had a group, or from an
            // earlier release. Follow no symbolic link, which would open some other folder to the group.
            let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            if let Ok(opened) = rustix::fs::open(&folder, flags, Mode::empty()) {
                self.set_rights(&opened.into(), 0o070);
            }
            parent = folder;
        }
        Ok(())
    }

    pub(crate) fn remove_empty(&self, cluster: &str, below_number: u64) -> RequestResult<()> {
        for name in self.names_in(cluster)? {
            if names::is_id(&name) && number_in(&name) < below_number {
                // This fails unless the folder is empty.
                drop(fs::remove_dir(self.root.join(cluster).join(name)));
            }
        }
        Ok(())
    }

    /// The names in a folder. There are none if the path is missing or is no folder.
    fn names_in(&self, path: &str) -> RequestResult<Vec<String>> {
        let folder = self.root.join(path);
        let names = fs::read_dir(&folder).and_then(|entries| {
            let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
            names.collect::<io::Result<Vec<_>>>()
        });
        match names.map_err(|error| self.failure(&folder, &error)) {
            Err(RequestError::Missing) => Ok(Vec::new()),
            other => other,
        }
    }

    /// The size and date of each file. Symbolic links are followed. A path that is no regular file, or was deleted
    /// meanwhile, is left out.
    fn entries(&self, paths: impl Iterator<Item = String>) -> RequestResult<Vec<Entry>> {
        let mut entries = Vec::new();
        for path in paths {
            match self.metadata(&path) {
                Ok(found) => entries.push(Entry {
                    path,
                    bytes: found.len(),
                    modified_ms: (found.mtime().max(0) as u64).saturating_mul(1_000),
                }),
                Err(RequestError::Missing) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(entries)
    }

    fn metadata(&self, path: &str) -> RequestResult<Metadata> {
        let path = self.root.join(path);
        let found = fs::metadata(&path).map_err(|error| self.failure(&path, &error))?;
        found.is_file().then_some(found).ok_or(RequestError::Missing)
    }

    /// Opens a file and returns it with its size. It checks the file's type first, since opening a pipe would block for
    /// ever.
    fn open_file(&self, path: &str) -> RequestResult<(File, u64)> {
        self.metadata(path)?;
        let path = self.root.join(path);
        let opened = File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
        let (bytes, file) = opened.map_err(|error| self.failure(&path, &error))?;
        Ok((file, bytes))
    }

    /// Gives the target's group these permission bits, if it has one, and takes all from other accounts. That may fail
    /// on a file system without owners, or if this node is not in the group. Failures are ignored: a node that is
    /// denied access later reports it.
    fn set_rights(&self, file: &File, group_rights: u32) {
        let Ok(found) = file.metadata() else { return };
        // The folder's set-group-ID bit can't be relied on for this: it may be unset, and systemd's `RestrictSUIDSGID`
        // forbids setting it.
        if self.group.is_some_and(|group| group != found.gid()) {
            drop(fchown(file, None, self.group));
        }
        let rights = self.group.map_or(0, |_| group_rights);
        if found.mode() & 0o077 != rights {
            let set = |kept: u32| file.set_permissions(Permissions::from_mode(found.mode() & kept | rights));
            drop(set(0o7700).or_else(|_| set(0o700)));
        }
    }

    /// Classifies an I/O error, and adds the remedy. `path` is the file or folder whose permissions applied.
    fn failure(&self, path: &Path, error: &io::Error) -> RequestError {
        let is_loop = error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error());
        match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory if !self.root.is_dir() => gone(&self.root),
            ErrorKind::NotFound | ErrorKind::NotADirectory => RequestError::Missing,
            _ if is_loop => RequestError::Missing,
            ErrorKind::PermissionDenied => RequestError::Denied(format!("{error}: {}", self.accounts(path))),
            ErrorKind::ReadOnlyFilesystem => RequestError::Other(format!(
                "{error}; mount it for writing. Under systemd it must be in `ReadWritePaths=`, where `torc setup \
                 --backup-to` puts it"
            )),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                RequestError::Other(format!("{error}; make room there, or lower `backup.keep_days`"))
            }
            _ => RequestError::Other(error.to_string()),
        }
    }

    /// Explains a denied access: this node's uid and groups, the owner and mode of `path`, and the remedy.
    fn accounts(&self, path: &Path) -> String {
        let mut groups = getgroups().unwrap_or_default();
        groups.retain(|group| *group != getegid());
        groups.insert(0, getegid());
        let groups = Vec::from_iter(groups.iter().map(|group| group.as_raw().to_string())).join(", ");
        let owner = path.ancestors().find_map(|path| {
            let found = fs::metadata(path).ok()?;
            let uid = found.uid();
            let gid = found.gid();
            let mode = found.mode() & 0o7777;
            Some(format!(
                ", and {} has uid {uid}, gid {gid} and mode {mode:o}",
                path.display()
            ))
        });
        format!(
            "this node's account has uid {} and the groups {groups}{}; give the accounts of all nodes the same uid, or \
             a common group, and run `chgrp -R GROUP {root}; chmod -R g+rwX {root}`",
            geteuid().as_raw(),
            owner.unwrap_or_default(),
            root = self.root.display()
        )
    }
}

fn gone(folder: &Path) -> RequestError {
    RequestError::Other(format!(
        "the folder {} has gone, or is missing at this node; mount the same folder at every node",
        folder.display()
    ))
}

/// Makes a folder's entries durable, where its file system can do that.
fn sync(folder: &Path) -> io::Result<()> {
    match File::open(folder)?.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        other => other,
    }
}
