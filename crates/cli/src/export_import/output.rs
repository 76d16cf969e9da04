//! An export's destination. A file replaces an older one only when it is complete and synced: until then, and if the
//! export fails, the older one is untouched.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

pub enum Output {
    /// Standard output, a pipe, a device: written as it comes.
    Stream(Box<dyn Write>),
    /// A temporary file beside the one that it will replace; removed if dropped before that.
    File(NamedTempFile, PathBuf),
}

impl Output {
    /// Standard output.
    pub fn stdout() -> Self {
        Self::Stream(Box::new(io::stdout()))
    }

    /// The file at `path`, whether there is one or not.
    ///
    /// # Errors
    /// The file system's error, with the path.
    pub fn create(path: &Path) -> io::Result<Self> {
        // What a link leads to is replaced, not the link.
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let old = fs::metadata(&path).ok();
        if old.as_ref().is_some_and(|old| !old.is_file()) {
            return Ok(Self::Stream(Box::new(File::options().write(true).open(&path)?)));
        }
        let name = path.file_name().ok_or(io::ErrorKind::IsADirectory)?;
        let file = tempfile::Builder::new()
            .prefix(name)
            .suffix(".partial")
            .permissions(Permissions::from_mode(0o666))
            .tempfile_in(folder_of(&path))?;
        if let Some(old) = old {
            // Only root may give a file away. The owner of the older file could otherwise lose access to its export.
            let _ = fchown(file.as_file(), Some(old.uid()), Some(old.gid()));
            file.as_file().set_permissions(old.permissions())?;
        }
        Ok(Self::File(file, folder_of(&path).canonicalize()?.join(name)))
    }

    /// The file that it will replace, however its name was spelt.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Stream(_) => None,
            Self::File(_, path) => Some(path),
        }
    }

    /// Writes all of it.
    ///
    /// # Errors
    /// If the write fails.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Stream(stream) => stream.write_all(bytes),
            Self::File(file, _) => file.write_all(bytes),
        }
    }

    /// Renames the finished file into place.
    ///
    /// # Errors
    /// If the file system fails. The older file is still there.
    pub fn finish(self) -> io::Result<()> {
        match self {
            Self::Stream(mut stream) => stream.flush(),
            Self::File(file, path) => {
                file.as_file().sync_all()?;
                file.persist(&path)?;
                File::open(folder_of(&path))?.sync_all()
            }
        }
    }
}

fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if folder != Path::new("") => folder,
        Some(_) | None => Path::new("."),
    }
}
