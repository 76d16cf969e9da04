//! Read errors: tells persistent I/O errors from transient ones. ZFS and Btrfs report a flipped bit as an I/O error, as
//! a disk does a bad sector. But a cable that is loose for a moment causes one too, and then the data are intact.
//!
//! ```text
//! a read fails ──▶ suspect ──the same offset fails for 20 s, while another file can be read────▶ damaged
//!                     └──▶ it can be read to its end, or is gone: forgotten ◀──────────────────────┘
//! ```

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::disk::bad_files::BadFiles;
use crate::disk::direct_io::DiskReader;
use crate::disk::errors::{damaged, is_media_error};

/// An I/O error counts as damage once it has persisted for this long, which is longer than the reset of a controller or
/// a link takes. Meanwhile the other replicas answer.
pub(crate) const PERSISTENT_AFTER: Duration = Duration::from_secs(20);
/// For a file to count as damaged, this many probes (rereads of it) in a row must also fail, however long they take.
const FAILURES_MIN: u32 = 3;
/// The pause between two rounds of probes.
pub(crate) const PROBE_PERIOD: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Default)]
struct Suspect {
    /// The file could be read up to here.
    offset: u64,
    failures: Option<Failures>,
    is_damaged: bool,
}

/// The probes in a row that have failed at one offset.
#[derive(Clone, Copy)]
struct Failures {
    since: Instant,
    count: u32,
}

struct FailedRead {
    offset: u64,
    error: io::Error,
}

/// The files in which reads have met I/O errors.
#[derive(Default)]
pub(crate) struct ReadErrors {
    suspects: Mutex<BTreeMap<PathBuf, Suspect>>,
    /// The number of reads that have failed with a media error, not counting probes.
    pub count: AtomicU64,
    /// The files in which reads have met wrong bytes.
    pub bad_files: BadFiles,
}

impl ReadErrors {
    /// Notes a failed read of the file. Turns the I/O error into damage if the file's errors are known to persist.
    pub(crate) fn record(&self, path: &Path, error: io::Error) -> io::Error {
        if !is_media_error(&error) {
            return error;
        }
        self.count.fetch_add(1, Relaxed);
        self.suspect(path);
        match self.is_damaged(path) {
            true => damaged(format_args!("{} can't be read: {error}", path.display())),
            false => error,
        }
    }

    /// Marks the file as suspect, so that `probe` rereads it until one read reaches its end.
    pub(crate) fn suspect(&self, path: &Path) {
        lock(&self.suspects).entry(path.to_owned()).or_default();
    }

    pub(crate) fn is_damaged(&self, path: &Path) -> bool {
        lock(&self.suspects).get(path).is_some_and(|suspect| suspect.is_damaged)
    }

    /// How many files are suspect or damaged.
    pub(crate) fn files(&self) -> usize {
        lock(&self.suspects).len()
    }

    /// Reads each suspect file again, and returns the damaged ones. `control` is another file on the same disk: if that
    /// fails too, the whole disk is unavailable, which proves nothing about the files.
    pub(crate) fn probe(&self, control: &Path, now: Instant) -> Vec<PathBuf> {
        let suspects = lock(&self.suspects).clone();
        let mut damaged = Vec::new();
        for (path, mut suspect) in suspects {
            match read_on(&path, suspect.offset) {
                Err(FailedRead { offset, error }) if is_media_error(&error) && read_on(control, 0).is_ok() => {
                    let failures = if offset == suspect.offset {
                        suspect.failures
                    } else {
                        None
                    };
                    let Failures { since, count } = failures.unwrap_or(Failures { since: now, count: 0 });
                    suspect.offset = offset;
                    suspect.failures = Some(Failures {
                        since,
                        count: count + 1,
                    });
                    if !suspect.is_damaged && count + 1 >= FAILURES_MIN && now >= since + PERSISTENT_AFTER {
                        tracing::error!(file = %path.display(), offset, %error,
                            "an I/O error lasts: the file is damaged");
                        suspect.is_damaged = true;
                    }
                }
                Err(FailedRead { error, .. }) if error.kind() != ErrorKind::NotFound => suspect.failures = None,
                Ok(()) | Err(_) => {
                    lock(&self.suspects).remove(&path);
                    continue;
                }
            }
            damaged.extend(suspect.is_damaged.then(|| path.clone()));
            lock(&self.suspects).insert(path, suspect);
        }
        damaged
    }
}

/// Reads a file from `offset` to its end, or says where that has failed.
fn read_on(path: &Path, offset: u64) -> Result<(), FailedRead> {
    let mut reader = DiskReader::open(path, offset).map_err(|error| FailedRead { offset, error })?;
    let read = io::copy(&mut reader, &mut io::sink());
    read.map(drop).map_err(|error| FailedRead {
        offset: reader.offset,
        error,
    })
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    /// No process has memory at address 0, so a read of this file fails with EIO.
    const FAILING: &str = "/proc/self/mem";

    #[test]
    #[ignore = "needs Linux: cargo xtask ci slow-tests"]
    fn only_an_error_that_lasts_on_a_disk_that_works_is_damage() -> io::Result<()> {
        let dir = crate::base::testing::directory();
        let file = dir.path().join("table");
        let intact = dir.path().join("sound");
        std::fs::write(&intact, b"1")?;
        let errors = ReadErrors::default();
        let begun = Instant::now();
        let is_damage = |errno: Errno| errors.record(&file, errno.into()).kind() == ErrorKind::InvalidData;
        let probe = |control: &Path, seconds: std::ops::Range<u64>| {
            let probes = seconds.map(|second| errors.probe(control, begun + Duration::from_secs(second)));
            probes.flatten().count()
        };
        let link = |to: &Path| {
            let _ = std::fs::remove_file(&file);
            std::os::unix::fs::symlink(to, &file)
        };
        link(FAILING.as_ref())?;
        assert!(!is_damage(Errno::MFILE) && errors.files() == 0);
        assert!(!is_damage(Errno::IO) && errors.files() == 1);
        assert_eq!(probe(&intact, 0..15), 0);
        link(&intact)?;
        assert_eq!((probe(&intact, 15..16), errors.files()), (0, 0), "it has passed");
        link(FAILING.as_ref())?;
        assert!(!is_damage(Errno::IO));
        assert_eq!(probe(FAILING.as_ref(), 16..100), 0, "the whole disk is away");
        assert_eq!(probe(&intact, 100..120), 0);
        assert_eq!(probe(&intact, 120..121), 1);
        assert!(is_damage(Errno::IO) && !is_damage(Errno::MFILE));
        std::fs::remove_file(&file)?;
        assert_eq!((probe(&intact, 121..122), errors.files()), (0, 0), "it was given up");
        Ok(())
    }
}
