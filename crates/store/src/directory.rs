//! The data directory's ownership: a lock, and an identity file whose format, cluster and node must all match.
//!
//! ```text
//! DIR/lock      held while the store is open; names the process
//! DIR/identity  lines: torc-store / format / cluster / node / the log's salt / CRC32C of all before, both in hex
//! DIR/store/    log/ and tables/
//! ```

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::Access;

use crate::api::error::OpenError;
use crate::api::options::StoreOptions;
use crate::disk::files::open;
use crate::wal::format::Salt;

/// The newest version of the on-disk format that this release reads and writes. A start replays the cluster group's
/// log, so new rules of that group need a new format too, to which a directory must rise before it logs by them.
pub const FORMAT: u32 = 8;
/// The format without apply markers. A directory begins with it, and keeps it as long as its node may have to go back
/// to a release that knows no later one.
const FIRST_FORMAT: u32 = 7;
/// The folder in which format 1 kept its data, with another storage engine.
const OLD_ENGINE: &str = "engine";
const IDENTITY: &str = "identity";
const BEGINNING: &str = "torc-store\nformat ";
/// The identity file's name while a store is being created. A start that finds it creates the store again.
const UNFINISHED: &str = "identity.new";
/// The name of a changed identity file until it replaces the old one.
const RAISED: &str = "identity.raised";
const STORE: &str = "store";

pub(crate) fn log_dir(dir: &Path) -> PathBuf {
    dir.join(STORE).join("log")
}

pub(crate) fn tables_dir(dir: &Path) -> PathBuf {
    dir.join(STORE).join("tables")
}

/// A locked directory that belongs to this node.
#[derive(Debug)]
pub(crate) struct Directory {
    dir: PathBuf,
    _lock: Lock,
    /// The directory held no store, so one is being created.
    pub is_new: bool,
    pub salt: Salt,
}

/// The locked file.
#[derive(Debug)]
pub(crate) struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing is not enough: a child that was just forked may still have the file open.
        let _ = self.0.unlock();
    }
}

impl Directory {
    /// Locks the directory and checks that it is this node's.
    pub(crate) fn claim(options: &StoreOptions) -> Result<Self, OpenError> {
        let dir = options.dir.clone();
        std::fs::create_dir_all(&dir).map_err(OpenError::io(&dir))?;
        // Refuse another release's directory before taking the lock, which would write to a file in it.
        if format_of(&dir).is_some_and(|format| !(FIRST_FORMAT..=FORMAT).contains(&format)) {
            salt_if_ours(options)?;
        }
        let _lock = lock(&dir)?;
        let (salt, is_new) = match salt_if_ours(options)? {
            Some(salt) => (salt, false),
            None => (create_identity(options).map_err(OpenError::io(&dir))?, true),
        };
        Ok(Self {
            dir,
            _lock,
            is_new,
            salt,
        })
    }

    /// Marks the new store as complete and durable: from now on it must exist.
    pub(crate) fn complete(&self) -> io::Result<()> {
        if self.is_new {
            File::open(tables_dir(&self.dir))?.sync_all()?;
            File::open(self.dir.join(STORE))?.sync_all()?;
            std::fs::rename(self.dir.join(UNFINISHED), self.dir.join(IDENTITY))?;
            File::open(&self.dir)?.sync_all()?;
        }
        Ok(())
    }

    pub(crate) fn format(&self) -> io::Result<Format> {
        // A process that was killed may have replaced the identity file without making that durable.
        File::open(&self.dir)?.sync_all()?;
        Ok(Format::new(&self.dir, format_of(&self.dir).unwrap_or(FIRST_FORMAT)))
    }

    /// Undoes [`Self::complete`]: the next start creates a new store, for any cluster and node.
    pub(crate) fn disown(&self) -> io::Result<()> {
        std::fs::rename(self.dir.join(IDENTITY), self.dir.join(UNFINISHED))?;
        File::open(&self.dir)?.sync_all()
    }
}

/// The format of an open directory. The node's thread asks for the newest, and the log's writer raises it.
#[derive(Debug)]
pub(crate) struct Format {
    dir: PathBuf,
    is_wanted: AtomicBool,
    is_raised: AtomicBool,
}

impl Format {
    pub(crate) fn new(dir: &Path, found: u32) -> Self {
        Self {
            dir: dir.to_owned(),
            is_wanted: AtomicBool::new(false),
            is_raised: AtomicBool::new(found == FORMAT),
        }
    }

    /// Asks for [`FORMAT`]. True once the identity file durably names it, so that older releases refuse the directory.
    pub(crate) fn ask_for_newest(&self) -> bool {
        self.is_wanted.store(true, Ordering::Relaxed);
        self.is_raised.load(Ordering::Acquire)
    }

    pub(crate) fn is_due(&self) -> bool {
        self.is_wanted.load(Ordering::Relaxed) && !self.is_raised.load(Ordering::Acquire)
    }

    /// Replaces the identity file atomically.
    pub(crate) fn raise(&self) -> io::Result<()> {
        let text = std::fs::read_to_string(self.dir.join(IDENTITY))?;
        let rest = without_sum(&text).and_then(|whole| whole.strip_prefix(BEGINNING)?.split_once('\n'));
        let (_, rest) = rest.ok_or_else(|| io::Error::other("the identity file is damaged"))?;
        write_identity(&self.dir.join(RAISED), FORMAT, rest)?;
        std::fs::rename(self.dir.join(RAISED), self.dir.join(IDENTITY))?;
        File::open(&self.dir)?.sync_all()?;
        self.is_raised.store(true, Ordering::Release);
        Ok(())
    }
}

/// `rest` is the lines between the format and the checksum.
fn write_identity(path: &Path, format: u32, rest: &str) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(with_sum(&format!("{BEGINNING}{format}\n{rest}")).as_bytes())?;
    file.sync_all()
}

/// Removes what an interrupted start has left, and writes a new identity file under its temporary name.
fn create_identity(options: &StoreOptions) -> io::Result<Salt> {
    let StoreOptions { dir, cluster, node, .. } = options;
    if dir.join(STORE).exists() {
        std::fs::remove_dir_all(dir.join(STORE))?;
    }
    let salt = getrandom::u64()?;
    write_identity(
        &dir.join(UNFINISHED),
        FIRST_FORMAT,
        &format!("{cluster}\n{node}\n{salt:016x}"),
    )?;
    File::open(dir)?.sync_all().map(|()| salt)
}

/// Checks whether a store can be opened in `options.dir`. It only reads and takes no lock, so another process may have
/// the store open.
///
/// # Errors
/// Those of [`crate::Store::open`], except for damaged files.
pub fn check(options: &StoreOptions) -> Result<(), OpenError> {
    let dir = &options.dir;
    salt_if_ours(options)?;
    // A missing directory will be created in its nearest existing ancestor, so that must be writable.
    let nearest = dir.ancestors().find(|part| part.exists()).unwrap_or(Path::new("."));
    rustix::fs::access(nearest, Access::WRITE_OK | Access::EXEC_OK)
        .map_err(|error| OpenError::io(nearest)(error.into()))
}

/// The format that a directory says it has; `None` if it says none.
#[must_use]
pub fn format_of(dir: &Path) -> Option<u32> {
    let identity = std::fs::read_to_string(dir.join(IDENTITY)).ok()?;
    identity.strip_prefix(BEGINNING)?.lines().next()?.parse().ok()
}

/// Moves a data directory's contents into a new subdirectory, `damaged-1` and so on, and deletes nothing. The next
/// start finds the directory empty, and fetches this node's replicas from the others. Returns the subdirectory.
///
/// # Errors
/// `NotOurs` while a process has it open, or the file system's error.
pub fn set_aside(dir: &Path) -> Result<PathBuf, OpenError> {
    let _lock = lock(dir)?;
    let aside = next_aside(dir);
    let work = || -> io::Result<()> {
        std::fs::create_dir(&aside)?;
        // The identity moves first: after a crash, data without an identity are refused, and never taken for another
        // node's.
        for name in [IDENTITY, STORE, OLD_ENGINE] {
            match std::fs::rename(dir.join(name), aside.join(name)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        File::open(&aside)?.sync_all()?;
        File::open(dir)?.sync_all()
    };
    work().map_err(OpenError::io(&aside))?;
    Ok(aside)
}

pub(crate) fn next_aside(dir: &Path) -> PathBuf {
    let mut places = (1_u32..).map(|number| dir.join(format!("damaged-{number}")));
    places.find(|aside| !aside.exists()).expect("not all numbers are taken")
}

pub(crate) fn lock(dir: &Path) -> Result<Lock, OpenError> {
    let path = dir.join("lock");
    let mut file = open(&path).map_err(OpenError::io(&path))?;
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => {
            let holder = io::read_to_string(&file).unwrap_or_default();
            let holder = holder.lines().next().unwrap_or("another process");
            let why = format!("is in use by {holder}: stop that process, or choose another directory");
            OpenError::NotOurs(dir.into(), why)
        }
        TryLockError::Error(error) => OpenError::io(&path)(error),
    })?;
    let named = file
        .set_len(0)
        .and_then(|()| writeln!(file, "process {}", std::process::id()));
    named.map_err(OpenError::io(path)).map(|()| Lock(file))
}

/// The salt if the directory holds this node's data, `None` if it holds none.
fn salt_if_ours(options: &StoreOptions) -> Result<Option<Salt>, OpenError> {
    let has = |name| options.dir.join(name).exists();
    let file = options.dir.join(IDENTITY);
    match std::fs::read(&file) {
        Ok(found) => compare(&found, options).map(Some),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(OpenError::io(file)(error)),
        Err(_) if has(UNFINISHED) || !has(STORE) && !has(OLD_ENGINE) => Ok(None),
        Err(_) => Err(OpenError::damaged(file, "there are data, but nothing says whose")),
    }
}

fn with_sum(text: &str) -> String {
    format!("{text}\n{:08x}\n", crc_fast::crc32_iscsi(text.as_bytes()))
}

/// The inverse of [`with_sum`]; `None` if the checksum does not match.
fn without_sum(text: &str) -> Option<&str> {
    let (whole, _) = text.trim_end().rsplit_once('\n')?;
    (with_sum(whole) == text).then_some(whole)
}

fn compare(found: &[u8], options: &StoreOptions) -> Result<Salt, OpenError> {
    let dir = &options.dir;
    let damaged = |what: &str| OpenError::damaged(dir.join(IDENTITY), what);
    let text = std::str::from_utf8(found).map_err(|_| damaged("not text"))?;
    let mut lines = text.strip_prefix(BEGINNING).unwrap_or_default().split('\n');
    let mut next = || lines.next().unwrap_or_default();
    // The format comes first: a newer one may have other lines and another checksum.
    let found = next().parse().map_err(|_| damaged("no format"))?;
    if found == 1 {
        return Err(OpenError::Unmigrated(dir.into()));
    }
    if found < FIRST_FORMAT {
        return Err(OpenError::UnreleasedFormat(dir.into(), found));
    }
    if found > FORMAT {
        let why = format!("has format {found}, and this version of Torc reads formats up to {FORMAT}");
        return Err(OpenError::NotOurs(dir.into(), why + ": install a newer one"));
    }
    if without_sum(text).is_none() {
        return Err(damaged("its checksum does not match"));
    }
    for (kind, expected) in [("cluster", &options.cluster), ("node", &options.node)] {
        let found = next();
        if found != expected {
            let what = format!("holds the data of {kind} `{found}`, not of `{expected}`");
            let why = format!("{what}: choose another directory, or correct the configuration");
            return Err(OpenError::NotOurs(dir.into(), why));
        }
    }
    Salt::from_str_radix(next(), 16).map_err(|_| damaged("no salt"))
}
