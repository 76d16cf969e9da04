//! Opening and creating files, and telling whether a path still leads to an open one.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::disk::errors::is_absent;

/// Opens a file to read and write it, and makes it if it is not there.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.create(true).truncate(false).read(true).write(true).open(path)
}

/// Creates an empty file. One that has the name is unlinked and not truncated, since it may have a second link.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => File::create_new(path),
    }
}

/// True if the file has a second hard link, as after `cp -al`. Writing into it would change that copy too.
pub(crate) fn is_shared(path: &Path) -> bool {
    let found = path.symlink_metadata();
    found.is_ok_and(|found| found.is_file() && found.nlink() > 1)
}

/// True if `path` leads to nothing, or to another file than `file`. An I/O error proves neither.
pub(crate) fn is_displaced(file: &File, path: &Path) -> bool {
    let inode = |metadata: &Metadata| (metadata.dev(), metadata.ino());
    match path.metadata() {
        Ok(found) => file.metadata().is_ok_and(|own| inode(&own) != inode(&found)),
        Err(error) => is_absent(&error),
    }
}

/// Makes the creation, renaming or deletion of `path` durable.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

/// Makes the path to a folder durable, whichever program has created its parts.
pub(crate) fn sync_ancestors(folder: &Path) -> io::Result<()> {
    let folder = folder.canonicalize()?;
    let device = folder.metadata()?.dev();
    for ancestor in folder.ancestors().skip(1) {
        // The path to a mount point was there before, and its file system may not support syncs.
        if ancestor.metadata()?.dev() != device {
            break;
        }
        match File::open(ancestor) {
            // This account may pass through a folder that it can't read, and so can't sync.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
            opened => opened?.sync_all()?,
        }
    }
    Ok(())
}

/// True unless the file system of this file or folder says that less is free.
pub(crate) fn has_room(file: &File, bytes: u64) -> bool {
    !rustix::fs::fstatvfs(file).is_ok_and(|stat| stat.f_bavail.saturating_mul(stat.f_frsize) < bytes)
}
