//! The data directory's ownership: a lock, and an identity file whose format, cluster and node must all match.
//!
//! ```text
//! DIR/lock      held while the store is open; names the process
//! DIR/identity  lines: torc-store / format / cluster / node / the log's salt / CRC32C of all before, both in hex
//! DIR/store/    log/ and tables/
//! ```

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::Access;

use crate::api::error::OpenError;
use crate::api::options::StoreOptions;
use crate::disk::errors::is_absent;
use crate::disk::files::{is_displaced, is_shared, open, sync_ancestors, sync_parent};
use crate::disk::missing::Missing;
use crate::disk::replace::{move_aside, replace};
use crate::values::file_name::FileName;
use crate::wal::format::Salt;
use crate::wal::recovery::is_named_as_segment;
use crate::wal::reserve;

/// The version of the on-disk format that this release writes. Opening a directory raises it to this. A start replays
/// the cluster group's log, so new rules of that group need a new format too.
pub const FORMAT: u32 = 9;
/// The first format with value files.
const VALUE_FILES_FORMAT: u32 = 9;
/// The oldest format that a store opens.
const FIRST_FORMAT: u32 = 7;
/// The folder in which format 1 kept its data, with another storage engine.
const OLD_ENGINE: &str = "engine";
pub(crate) const IDENTITY: &str = "identity";
const BEGINNING: &str = "torc-store\nformat ";
/// The identity file's name while a store is being created. A start that finds it creates the store again.
const UNFINISHED: &str = "identity.new";
pub(crate) const LOCK: &str = "lock";
pub(crate) const STORE: &str = "store";
/// The folders of the two LSM trees, within that of the tables.
pub(crate) const TREES: [&str; 2] = ["records", "facts"];
/// The folder of the value files, within that of the records. `lsm-tree` deletes names there that begin with `v`.
pub(crate) const VALUES: &str = "long-values";
/// The folders in which a salvage keeps its copies of the trees, within that of the tables.
const SALVAGED_TREES: [&str; 3] = [
    "salvage.complete",
    "salvage.unfinished/records",
    "salvage.unfinished/facts",
];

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
    lock: Lock,
    /// The lines of the identity file between the format and the checksum.
    owner: String,
    /// The format that the store writes.
    format: u32,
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
        let lock = lock(&dir)?;
        let format = if options.writes_format_8 { 8 } else { FORMAT };
        let (salt, is_new) = match salt_if_ours(options)? {
            Some(salt) => (salt, false),
            None => {
                let leftovers = own_files(&dir)?;
                let salt = create_identity(options, format, &leftovers);
                (salt.map_err(OpenError::io(&dir))?, true)
            }
        };
        Ok(Self {
            dir,
            lock,
            owner: owner_lines(options, salt),
            format,
            is_new,
            salt,
        })
    }

    /// Marks the new store as complete and durable: from now on it must exist.
    pub(crate) fn complete(&self) -> io::Result<()> {
        if self.is_new {
            sync_ancestors(&self.dir)?;
            File::open(tables_dir(&self.dir))?.sync_all()?;
            File::open(self.dir.join(STORE))?.sync_all()?;
            std::fs::rename(self.dir.join(UNFINISHED), self.dir.join(IDENTITY))?;
            File::open(&self.dir)?.sync_all()?;
        }
        Ok(())
    }

    /// True if the identity file names a format that has a folder of value files.
    pub(crate) fn needs_value_files(&self) -> bool {
        format_of(&self.dir) >= Some(VALUE_FILES_FORMAT)
    }

    /// Durably raises an older format, so that the releases that can't read what the store writes refuse the directory.
    /// The folder of value files must be durable already.
    pub(crate) fn raise_format(&self) -> io::Result<()> {
        if !self.is_new && format_of(&self.dir) < Some(self.format) {
            return write_identity(&self.dir.join(IDENTITY), self.format, &self.owner);
        }
        // A process that was killed may have replaced the identity file without making that durable.
        File::open(&self.dir)?.sync_all()
    }

    /// The directory and the folders down to the log and the trees, each before those within it.
    pub(crate) fn folders(&self) -> [PathBuf; 4] {
        let dir = &self.dir;
        [dir.clone(), dir.join(STORE), log_dir(dir), tables_dir(dir)]
    }

    /// The lock and the identity file, if another program has deleted or changed them.
    pub(crate) fn missing(&self) -> Vec<Missing> {
        let lock = self.lacks_lock().then_some(LOCK);
        let names = lock.into_iter().chain(self.lacks_identity().then_some(IDENTITY));
        names.map(|name| Missing::savable(self.dir.join(name))).collect()
    }

    /// Fails if the directory's path now leads to another store or another disk, where nothing may be saved.
    pub(crate) fn ensure_same_place(&self) -> io::Result<()> {
        let identity = std::fs::read_to_string(self.dir.join(IDENTITY)).unwrap_or_default();
        if self.lacks_lock() && without_sum(&identity).is_some_and(|whole| !whole.ends_with(&self.owner)) {
            return Err(io::Error::other("another store is in the directory's place"));
        }
        let nearest = self.dir.ancestors().find_map(|part| part.metadata().ok());
        let lock = self.lock.0.metadata()?;
        if self.lacks_lock() && lock.nlink() > 0 && nearest.is_some_and(|nearest| nearest.dev() != lock.dev()) {
            return Err(io::Error::other("the directory's disk is no longer mounted there"));
        }
        Ok(())
    }

    /// Puts back what is [missing](Self::missing). Fails if another process has locked the directory meanwhile.
    pub(crate) fn save(&mut self) -> io::Result<()> {
        if self.lacks_lock() {
            self.lock = lock(&self.dir).map_err(io::Error::other)?;
        }
        if self.lacks_identity() {
            let path = self.dir.join(IDENTITY);
            move_aside(&path)?;
            write_identity(&path, self.format, &self.owner)?;
        }
        Ok(())
    }

    fn lacks_lock(&self) -> bool {
        is_displaced(&self.lock.0, &self.dir.join(LOCK))
    }

    fn lacks_identity(&self) -> bool {
        match std::fs::read(self.dir.join(IDENTITY)) {
            Ok(found) => found != identity_text(self.format, &self.owner).as_bytes(),
            Err(error) => is_absent(&error) || error.kind() == ErrorKind::IsADirectory,
        }
    }

    /// Undoes [`Self::complete`]: the next start creates a new store, for any cluster and node.
    pub(crate) fn disown(&self) -> io::Result<()> {
        std::fs::rename(self.dir.join(IDENTITY), self.dir.join(UNFINISHED))?;
        File::open(&self.dir)?.sync_all()
    }
}

/// Replaces an identity file atomically and durably. `rest` is the lines between the format and the checksum.
fn write_identity(path: &Path, format: u32, rest: &str) -> io::Result<()> {
    let text = identity_text(format, rest);
    replace(path, |file| file.write_all_at(text.as_bytes(), 0)).map(drop)
}

fn identity_text(format: u32, rest: &str) -> String {
    with_sum(&format!("{BEGINNING}{format}\n{rest}"))
}

fn owner_lines(options: &StoreOptions, salt: Salt) -> String {
    format!("{}\n{}\n{salt:016x}", options.cluster, options.node)
}

/// Removes what an interrupted start has left, and writes a new identity file under its temporary name.
fn create_identity(options: &StoreOptions, format: u32, leftovers: &[PathBuf]) -> io::Result<Salt> {
    let dir = &options.dir;
    for left in leftovers {
        std::fs::remove_file(left)?;
        sync_parent(left)?;
    }
    let salt = getrandom::u64()?;
    // A loss of power may bring back a leftover that a killed start has deleted. Without an unfinished identity that
    // would count as damage, so the earlier identity is replaced atomically.
    write_identity(&dir.join(UNFINISHED), format, &owner_lines(options, salt))?;
    Ok(salt)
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

/// The salt of the log, whichever node's it is; `None` if the identity can't be read.
pub(crate) fn salt_of(dir: &Path) -> Option<Salt> {
    let identity = std::fs::read_to_string(dir.join(IDENTITY)).ok()?;
    let (_, salt) = without_sum(&identity)?.rsplit_once('\n')?;
    Salt::from_str_radix(salt, 16).ok()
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
        // node's. A stray unfinished identity would have them deleted, so it goes even earlier.
        for name in [UNFINISHED, IDENTITY, STORE, OLD_ENGINE] {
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

/// Frees a part of the space that the store in `dir` holds for a start on a full disk. False if none is left.
#[must_use]
pub fn spend_reserve(dir: &Path) -> bool {
    let Some(piece) = reserve::piece(&log_dir(dir)) else {
        return false;
    };
    let is_spent = std::fs::remove_file(&piece).is_ok();
    // Some file systems give the space out only once the deletion is durable.
    let _ = sync_parent(&piece);
    is_spent
}

pub(crate) fn next_aside(dir: &Path) -> PathBuf {
    let mut places = (1_u32..).map(|number| dir.join(format!("damaged-{number}")));
    places
        .find(|aside| aside.symlink_metadata().is_err())
        .expect("not all numbers are taken")
}

pub(crate) fn lock(dir: &Path) -> Result<Lock, OpenError> {
    let path = dir.join(LOCK);
    let file = open(&path).map_err(OpenError::io(&path))?;
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => {
            let holder = io::read_to_string(&file).unwrap_or_default();
            let holder = holder.lines().next().unwrap_or("another process");
            let why = format!("is in use by {holder}: stop that process, or choose another directory");
            OpenError::NotOurs(dir.into(), why)
        }
        TryLockError::Error(error) => OpenError::io(&path)(error),
    })?;
    let mut lock = Lock(file);
    if is_displaced(&lock.0, &path) {
        return Err(OpenError::NotOurs(
            dir.into(),
            "is being opened by another process".into(),
        ));
    }
    if is_shared(&path) {
        // A copy of hard links gets the old file to itself, so that it can be opened beside this directory.
        lock = Lock(replace(&path, |own| Ok(own.try_lock()?)).map_err(OpenError::io(&path))?);
    }
    // The name only serves the message above, and a full disk may have no room for it.
    let _ = lock
        .0
        .set_len(0)
        .and_then(|()| writeln!(lock.0, "process {}", std::process::id()));
    Ok(lock)
}

/// True if the store in `dir` was never completed, so that it may be deleted. Its unfinished identity was durable
/// before anything else was written, and it has never flushed a record.
fn is_unfinished(dir: &Path, own_files: &[PathBuf]) -> bool {
    let identity = std::fs::read_to_string(dir.join(UNFINISHED)).unwrap_or_default();
    let flushed = tables_dir(dir).join("records/tables");
    without_sum(&identity).is_some() && !own_files.iter().any(|file| file.starts_with(&flushed))
}

/// The salt if the directory holds this node's data, `None` if it holds none.
pub(crate) fn salt_if_ours(options: &StoreOptions) -> Result<Option<Salt>, OpenError> {
    let dir = &options.dir;
    let file = dir.join(IDENTITY);
    match std::fs::read(&file) {
        Ok(found) => compare(&found, options).map(Some),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(OpenError::io(file)(error)),
        Err(_) if has_data(dir)? => Err(OpenError::damaged(file, "there are data, but nothing says whose")),
        Err(_) => Ok(None),
    }
}

/// True if a directory without an identity holds what may be a store's data. Folders alone are none, since an operator
/// may have prepared them as mount points.
fn has_data(dir: &Path) -> Result<bool, OpenError> {
    let is_of_old_engine = |path: &Path| {
        matches!(name_of(path), "version" | "keyspaces") || path.extension().is_some_and(|it| it == "jnl")
    };
    if !paths_in(&dir.join(OLD_ENGINE), is_of_old_engine)?.is_empty() {
        return Ok(true);
    }
    let own_files = own_files(dir)?;
    Ok(!own_files.is_empty() && !is_unfinished(dir, &own_files))
}

/// The files that are named and placed as the store's segments, manifests, tables and value files are.
fn own_files(dir: &Path) -> Result<Vec<PathBuf>, OpenError> {
    let is_of_manifest =
        |path: &Path| matches!(name_of(path), "current" | "before" | "next") || is_named_as_manifest(path);
    let mut files = paths_in(&log_dir(dir), is_named_as_segment)?;
    for tree in TREES.into_iter().chain(SALVAGED_TREES) {
        let tree = tables_dir(dir).join(tree);
        files.extend(paths_in(&tree, is_of_manifest)?);
        files.extend(paths_in(&tree.join(VALUES), |path| {
            FileName::parse(name_of(path)).is_some()
        })?);
        for folder in ["tables", "blobs"] {
            files.extend(paths_in(&tree.join(folder), |path| is_number(name_of(path)))?);
        }
    }
    files.retain(|file| !file.is_dir());
    Ok(files)
}

/// The wanted entries of a folder. A missing folder has none, but one that can't be read may hold anything.
fn paths_in(folder: &Path, is_wanted: impl Fn(&Path) -> bool) -> Result<Vec<PathBuf>, OpenError> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(Vec::new()),
        entries => entries.map_err(OpenError::io(folder))?,
    };
    let paths: io::Result<Vec<PathBuf>> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths.map_err(OpenError::io(folder))?;
    paths.retain(|path| is_wanted(path));
    Ok(paths)
}

/// True for a name such as `v7`.
pub(crate) fn is_named_as_manifest(path: &Path) -> bool {
    name_of(path).strip_prefix('v').is_some_and(is_number)
}

/// True for a number as the store writes it: `007` is none.
fn is_number(name: &str) -> bool {
    name.parse::<u64>().is_ok_and(|number| number.to_string() == name)
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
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
