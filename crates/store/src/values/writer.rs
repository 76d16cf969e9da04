//! Writes one value file, under a temporary name until it is complete and synced.

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use zstd::bulk::Compressor;

use crate::disk::files::create;
use crate::disk::page_cache;
use crate::disk::replace::unfinished_path;
use crate::values::file::{Common, ValueFile};
use crate::values::file_name::FileName;
use crate::values::frame::{self, Frame, Kind};
use crate::values::index::{Directory, PAGE_VALUES_MAX, Slot, encode_page};

/// A file is synced in steps, since a sync of all of it would hold up the WAL's.
const STEP_BYTES: usize = 2 << 20;
const ZSTD_LEVEL: i32 = 1;

pub(crate) struct ValueWriter<'a> {
    common: &'a Arc<Common>,
    /// The bytes of all files that are being written.
    unfinished_bytes: &'a AtomicU64,
    path: PathBuf,
    file: File,
    written_bytes: u64,
    buffer: Vec<u8>,
    /// The values since the last page of the index.
    group: Vec<Slot>,
    directory: Directory,
    compressor: Compressor<'static>,
    compressed: Vec<u8>,
}

impl<'a> ValueWriter<'a> {
    /// `first` is the first number of the file's range. No other writer may have the same.
    pub(super) fn new(first: u64, common: &'a Arc<Common>, unfinished_bytes: &'a AtomicU64) -> io::Result<Self> {
        let compressor = Compressor::new(ZSTD_LEVEL)?;
        let path = unfinished_path(&common.dir.join(format!("{first:x}")));
        Ok(Self {
            common,
            unfinished_bytes,
            file: create(&path)?,
            path,
            written_bytes: 0,
            buffer: Vec::new(),
            group: Vec::new(),
            directory: Directory::default(),
            compressor,
            compressed: Vec::new(),
        })
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.written_bytes + self.buffer.len() as u64
    }

    /// Adds a value with a higher number than those before, and returns the length of its frame.
    pub(crate) fn add(&mut self, number: u64, name: &[u8], value: &[u8]) -> io::Result<u32> {
        self.compressed.clear();
        self.compressed.reserve(zstd::zstd_safe::compress_bound(value.len()));
        self.compressor.compress_to_buffer(value, &mut self.compressed)?;
        let start = self.bytes();
        if self.compressed.len() < value.len() {
            frame::encode(number, Kind::Zstd, name, &self.compressed, &mut self.buffer);
        } else {
            frame::encode(number, Kind::Plain, name, value, &mut self.buffer);
        }
        let frame_bytes = (self.bytes() - start) as u32;
        self.added(number, start).map(|()| frame_bytes)
    }

    /// Adds a value of another file, with its old checksum.
    pub(crate) fn copy(&mut self, frame: &Frame<'_>) -> io::Result<()> {
        let start = self.bytes();
        self.buffer.extend_from_slice(frame.whole);
        self.added(frame.number, start)?;
        if self.buffer.is_empty() {
            // Old values must not push the tables out of the page cache.
            page_cache::evict(&self.file);
        }
        Ok(())
    }

    /// Syncs the file, and gives it its name. The caller syncs the folder.
    pub(super) fn finish(mut self, name: FileName) -> io::Result<Arc<ValueFile>> {
        self.end_group();
        self.directory.encode(name, self.bytes(), &mut self.buffer);
        self.write_buffer()?;
        let handle = self.file.try_clone()?;
        let file = ValueFile::new(name, self.written_bytes, self.common);
        std::fs::rename(&self.path, &file.path)?;
        file.hold(handle);
        file.set_directory(std::mem::take(&mut self.directory));
        Ok(file)
    }

    fn added(&mut self, number: u64, start: u64) -> io::Result<()> {
        let place = start..self.bytes();
        self.group.push(Slot { number, place });
        if self.group.len() == PAGE_VALUES_MAX {
            self.end_group();
        }
        if self.buffer.len() >= STEP_BYTES {
            self.write_buffer()?;
        }
        Ok(())
    }

    fn end_group(&mut self) {
        let Some(&Slot { number, .. }) = self.group.first() else {
            return;
        };
        let start = self.bytes();
        encode_page(&self.group, &mut self.buffer);
        let place = start..self.bytes();
        self.directory.0.push(Slot { number, place });
        self.group.clear();
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        self.file.write_all(&self.buffer)?;
        self.written_bytes += self.buffer.len() as u64;
        self.unfinished_bytes.fetch_add(self.buffer.len() as u64, Relaxed);
        self.buffer.clear();
        self.file.sync_data()
    }
}

impl Drop for ValueWriter<'_> {
    fn drop(&mut self) {
        // A finished file has another name. An unfinished one that stays is deleted by the next start.
        let _ = std::fs::remove_file(&self.path);
        self.unfinished_bytes.fetch_sub(self.written_bytes, Relaxed);
    }
}
