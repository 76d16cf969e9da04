//! An export's destination. A file replaces an older one only when it is complete and synced: until then, and if the
//! export fails, the older one is untouched. A name that ends in `.gz` gets gzip.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use tempfile::NamedTempFile;

use crate::input::gzip;

/// The endings of compressed files and archives that Torc does not write.
const FOREIGN_ENDINGS: [&str; 13] = [
    "7z", "br", "bz2", "lz", "lz4", "lzma", "tar", "tgz", "xz", "z", "zip", "zst", "zstd",
];

pub(crate) struct Output {
    sink: Sink,
    /// Compresses into a buffer, which each write empties into the sink.
    encoder: Option<GzEncoder<Vec<u8>>>,
}

enum Sink {
    /// Standard output, a pipe, a device: written as it comes.
    Stream(Box<dyn Write>),
    /// A temporary file beside the one that it will replace; removed if dropped before that.
    File(NamedTempFile, PathBuf),
}

impl Output {
    /// Standard output.
    pub(crate) fn stdout() -> Self {
        Self {
            sink: Sink::Stream(Box::new(io::stdout())),
            encoder: None,
        }
    }

    /// The file at `path`, whether there is one or not.
    ///
    /// # Errors
    /// The file system's error, with the path.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let sink = Sink::create(path)?;
        let is_gzip = gzip::has_ending(path) || sink.path().is_some_and(gzip::has_ending);
        let encoder = is_gzip.then(|| GzEncoder::new(Vec::new(), Compression::fast()));
        Ok(Self { sink, encoder })
    }

    /// The file that it will replace, however its name was spelt.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.sink.path()
    }

    /// Writes all of it.
    ///
    /// # Errors
    /// If the write fails.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(encoder) = &mut self.encoder else {
            return self.sink.write(bytes);
        };
        encoder.write_all(bytes)?;
        // Without the flush, a full disk might show only in `finish`, when a table's other file is in place already.
        encoder.flush()?;
        self.sink.write(&std::mem::take(encoder.get_mut()))
    }

    /// Renames the finished file into place.
    ///
    /// # Errors
    /// If the file system fails. The older file is still there.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        if let Some(encoder) = self.encoder.take() {
            self.sink.write(&encoder.finish()?)?;
        }
        self.sink.finish()
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Self::write(self, bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The warning for a name that promises a format which the file will not have.
pub(crate) fn misleading_name(path: &Path) -> Option<String> {
    has_foreign_ending(path).then(|| {
        format!(
            "{} gets plain text despite its name; only a name in .gz is compressed",
            path.display()
        )
    })
}

/// The warning for a directory of `--all` whose name promises a compressed file or an archive.
pub(crate) fn misleading_directory(path: &Path) -> Option<String> {
    let misleads = has_foreign_ending(path) || gzip::has_ending(path);
    misleads.then(|| {
        format!(
            "{} is a directory of plain files despite its name; compress them with `gzip -r`",
            path.display()
        )
    })
}

fn has_foreign_ending(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default();
    FOREIGN_ENDINGS
        .iter()
        .any(|foreign| ending.eq_ignore_ascii_case(foreign))
}

impl Sink {
    fn create(path: &Path) -> io::Result<Self> {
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
            .permissions(Permissions::from_mode(0o600))
            .tempfile_in(folder_of(&path))?;
        if let Some(old) = old {
            // Only root may give a file away. The owner of the older file could otherwise lose access to its export.
            let _ = fchown(file.as_file(), Some(old.uid()), Some(old.gid()));
            // The older file's rights stay if somebody has chosen them, as for a group. Those for everybody come from a
            // umask.
            if old.mode() & 0o007 == 0 {
                file.as_file().set_permissions(old.permissions())?;
            }
        }
        Ok(Self::File(file, folder_of(&path).canonicalize()?.join(name)))
    }

    fn path(&self) -> Option<&Path> {
        match self {
            Self::Stream(_) => None,
            Self::File(_, path) => Some(path),
        }
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Stream(stream) => stream.write_all(bytes),
            Self::File(file, _) => file.write_all(bytes),
        }
    }

    fn finish(self) -> io::Result<()> {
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
