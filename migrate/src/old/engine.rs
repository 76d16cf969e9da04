//! `DIR/engine` of format 1: a fjall database with the keyspaces `records` and `meta`. Opening one changes its files,
//! so a copy is opened. Tables and blob files are never written again: the copy has links to them, and takes little
//! space.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use fjall::{Database, KeyspaceCreateOptions, LsmError};
use torc_core::model::causality::{Record, codec};

use super::{Fact, Name, damaged, facts, journal};

/// Each block is read once.
const CACHE_BYTES: u64 = 8 << 20;
const OPEN_FILES_MAX: usize = 100;
/// No file of the engine has nearly so many sections.
const SECTIONS_MAX: u32 = 1_000;

/// An open copy. What the old node had not written to tables yet is in memory, as it was in that node's.
pub struct Engine(Database);

impl Engine {
    /// Opens that of the data directory `dir`, by way of a new folder `copy`.
    pub fn open(dir: &Path, copy: &Path) -> anyhow::Result<Self> {
        let engine = dir.join("engine");
        let mark = dir.join("damage");
        ensure!(!mark.exists(), damaged(format!("see {}", mark.display())));
        // Without this file the engine would begin anew, empty.
        let version = engine.join("version");
        ensure!(version.exists(), damaged(format!("{} is missing", version.display())));
        copy_folder(&engine, copy)
            .with_context(|| format!("cannot copy {} to {}", engine.display(), copy.display()))?;
        copy_journals(&engine, copy)?;
        let builder = Database::builder(copy).cache_size(CACHE_BYTES);
        // No flush and no compaction.
        let builder = builder
            .max_cached_files(Some(OPEN_FILES_MAX))
            .worker_threads_unchecked(0);
        guarded(|| builder.open()).map(Self)
    }

    /// Visits the newest version of each record.
    pub fn each_record(&self, mut visit: impl FnMut(Name, Record) -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.each("records", |key, value| {
            let read = Name::read(key).zip(codec::read(&Bytes::copy_from_slice(value)).ok());
            let (name, record) = read.with_context(|| damaged(format!("the record {}", key.escape_ascii())))?;
            visit(name, record)
        })
    }

    /// Visits the facts that outlive the conversion.
    pub fn each_fact(&self, mut visit: impl FnMut(Fact) -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.each("meta", |key, value| {
            if facts::is_left_behind(key, value) {
                return Ok(());
            }
            visit(facts::read(key, value).with_context(|| damaged(format!("the fact {}", key.escape_ascii())))?)
        })
    }

    fn each(&self, name: &str, mut visit: impl FnMut(&[u8], &[u8]) -> anyhow::Result<()>) -> anyhow::Result<()> {
        ensure!(
            self.0.keyspace_exists(name),
            damaged(format!("the keyspace `{name}` is missing"))
        );
        let mut entries = guarded(|| Ok(self.0.keyspace(name, KeyspaceCreateOptions::default)?.iter()))?;
        while let Some((key, value)) = guarded(|| entries.next().map(fjall::Guard::into_inner).transpose())? {
            visit(&key, &value)?;
        }
        Ok(())
    }
}

/// The engine meets some kinds of damage with a panic.
fn guarded<T>(call: impl FnOnce() -> fjall::Result<T>) -> anyhow::Result<T> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(result)) => Ok(result),
        Ok(Err(fjall::Error::Io(error) | fjall::Error::Storage(LsmError::Io(error))))
            if !matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::NotFound | ErrorKind::InvalidData
            ) =>
        {
            Err(error).context("cannot read the old data")
        }
        Ok(Err(error)) => Err(anyhow!(damaged(error))),
        Err(_) => Err(anyhow!(damaged("the engine has failed on what it read"))),
    }
}

/// All but the journals.
fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir(to)?;
    let is_immutable = from.ends_with("tables") || from.ends_with("blobs");
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy_folder(&from, &to)?;
        } else if journal_number(&from).is_some() || sections_of(&from) > Some(SECTIONS_MAX) {
            // The engine would allocate for so many sections, and abort. If it needs the file, it says that one is
            // missing.
            continue;
        } else if !(is_immutable && fs::hard_link(&from, &to).is_ok()) {
            fs::copy(&from, &to)?;
        }
    }
    Ok(())
}

/// How many sections a file of the engine says it has; `None` if it has no table of contents.
///
/// ```text
/// | sections | "TOC!" | count u32 LE | entries | "SFA!" | 2 bytes |
/// | checksum u128 | offset of "TOC!" u64 LE | length u64 |
/// ```
fn sections_of(path: &Path) -> Option<u32> {
    let file = fs::File::open(path).ok()?;
    let mut trailer = [0_u8; 38];
    let mut count = [0_u8; 4];
    let trailer_at = file.metadata().ok()?.len().checked_sub(trailer.len() as u64)?;
    file.read_exact_at(&mut trailer, trailer_at).ok()?;
    let offset = u64::from_le_bytes(trailer.strip_prefix(b"SFA!")?[18..26].try_into().ok()?);
    file.read_exact_at(&mut count, offset.checked_add(4)?).ok()?;
    Some(u32::from_le_bytes(count))
}

fn copy_journals(engine: &Path, copy: &Path) -> anyhow::Result<()> {
    let mut journals: Vec<(u64, PathBuf)> = Vec::new();
    for entry in fs::read_dir(engine)? {
        let path = entry?.path();
        journals.extend(journal_number(&path).map(|number| (number, path)));
    }
    let newest = journals.iter().map(|journal| journal.0).max();
    let newest = newest.with_context(|| damaged(format!("{} has no journal", engine.display())))?;
    for (number, path) in journals {
        let shown = path.display();
        let to = copy.join(format!("{number}.jnl"));
        let bytes = fs::read(&path).with_context(|| format!("cannot read {shown}"))?;
        let whole = journal::whole_batches(&bytes, number == newest);
        let whole = whole.map_err(|offset| anyhow!(damaged(format!("{shown}, at byte {offset}"))))?;
        fs::write(&to, whole).with_context(|| format!("cannot write {}", to.display()))?;
    }
    Ok(())
}

fn journal_number(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_suffix(".jnl")?.parse().ok()
}
