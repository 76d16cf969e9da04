//! What a flush does with long values of records: it writes them to value files, and gives the tables pointers. It
//! also estimates the garbage that it makes in older value files, from a sample of its *names* (storage keys).

use std::io;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use torc_core::model::outline::{LONG_BYTES, Outliner};

use crate::disk::page_cache::Wait;
use crate::tables::error::guard;
use crate::tables::tree::Tree;
use crate::values::folder::ValueFolder;
use crate::values::pointer::{MARK, Pointer};
use crate::values::writer::ValueWriter;

/// A sample has between half as many names and this many.
const SAMPLE_NAMES_MAX: usize = 2_048;
/// One sampled value condemns at most this part of its file. What else it stands for lies in other files.
const SAMPLED_PART_MAX: u64 = 8;

pub(super) struct Separation<'a> {
    folder: &'a ValueFolder,
    /// The file that is being written, and its first number.
    open: Option<(ValueWriter<'a>, u64)>,
    next_number: u64,
    outliner: Outliner,
    /// One name in every `stride`.
    sample: Vec<Bytes>,
    stride: u64,
    names: u64,
    /// The numbers of the values that the sample replaces, and their bytes.
    replaced: Vec<(u64, u64)>,
}

impl<'a> Separation<'a> {
    /// `None` unless the tree uses value files. Only one may exist at a time.
    pub(super) fn begin(tree: &'a Tree) -> Option<Self> {
        if tree.writes_blob_files {
            return None;
        }
        let folder = tree.values.as_deref()?;
        Some(Self {
            folder,
            open: None,
            next_number: folder.files().end(),
            outliner: Outliner::default(),
            sample: Vec::new(),
            stride: 1,
            names: 0,
            replaced: Vec::new(),
        })
    }

    /// Takes the next name of the flush, and returns what the table is to hold for it.
    pub(super) fn take(&mut self, name: &Bytes, stored: Option<Bytes>) -> io::Result<Option<Bytes>> {
        self.sample(name);
        let Some(value) = stored
            .as_ref()
            .filter(|it| it.len() >= LONG_BYTES || it.starts_with(&[MARK]))
        else {
            return Ok(stored);
        };
        let number = self.next_number;
        let (writer, _) = match &mut self.open {
            Some(open) => open,
            None => self.open.insert((self.folder.writer(number)?, number)),
        };
        let pointer = Pointer {
            number,
            bytes: value.len() as u32,
            frame_bytes: writer.add(number, name, value)?,
            outline: self.outliner.outline(name, value),
        };
        let mut encoded = Vec::new();
        pointer.encode(&mut encoded);
        self.next_number += 1;
        if writer.bytes() >= self.folder.file_bytes_max() {
            self.end_file()?;
        }
        Ok(Some(encoded.into()))
    }

    /// Makes the values durable. The tables that point to them may come into force only afterwards.
    pub(super) fn make_durable(&mut self, tree: &Tree) -> io::Result<()> {
        self.end_file()?;
        if tree.read().values.end() == 0 {
            return Ok(());
        }
        for name in &self.sample {
            // A look-up that would wait still starts its read, so the disk does them at once.
            let _ = guard(|| tree.read().find(0, name, Wait::IfUnknown));
        }
        for name in std::mem::take(&mut self.sample) {
            let current = tree.read();
            // A look-up that fails counts as no garbage. The cleaner measures each file again now and then.
            let found = guard(|| current.find(0, &name, Wait::Always)).ok().flatten();
            if let Some(pointer) = found.as_ref().and_then(|found| current.values.pointer_of(found)) {
                self.replaced.push((pointer.number, pointer.frame_bytes.into()));
            }
        }
        Ok(())
    }

    /// The tables of the flush are in force.
    pub(super) fn end(self) {
        let files = self.folder.files();
        let mut elsewhere_bytes = 0;
        for &(number, bytes) in &self.replaced {
            if let Some(file) = files.file_of(number) {
                let own_bytes = (self.stride * bytes).min(bytes.max(file.bytes / SAMPLED_PART_MAX));
                file.garbage.fetch_add(own_bytes, Relaxed);
                elsewhere_bytes += self.stride * bytes - own_bytes;
            }
        }
        if elsewhere_bytes > 0 {
            let share = elsewhere_bytes as f64 / files.bytes().max(1) as f64;
            for file in files.0.iter() {
                file.garbage.fetch_add((file.bytes as f64 * share) as u64, Relaxed);
            }
        }
        self.folder.on_flushed();
    }

    fn end_file(&mut self) -> io::Result<()> {
        let Some((writer, first)) = self.open.take() else {
            return Ok(());
        };
        self.folder.append(writer, first..self.next_number)
    }

    fn sample(&mut self, name: &Bytes) {
        if self.names.is_multiple_of(self.stride) {
            self.sample.push(name.clone());
        }
        self.names += 1;
        if self.sample.len() > SAMPLE_NAMES_MAX {
            self.sample = self.sample.iter().step_by(2).cloned().collect();
            self.stride *= 2;
        }
    }
}
