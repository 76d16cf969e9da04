//! Converts the blob files of format 8 to value files, with the steps that a store takes anyway. The live values of a
//! blob file are flushed again, which hides their old pointers. Merges then drop those, and with the last one the file.
//! So a crash at any moment costs only work. A *name* is a storage key.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::AbstractTree;

use crate::disk::errors::damaged;
use crate::disk::page_cache::Wait;
use crate::tables::blob_files::verify_next;
use crate::tables::blob_pointer;
use crate::tables::checksums::sections_of;
use crate::tables::error::{guard, noted};
use crate::tables::garbage::drop_dead_blob_files;
use crate::tables::trees::{Tables, TreeKind};
use crate::tables::writes::{Item, flush};

impl Tables {
    /// The numbers of the records' blob files, in order.
    pub(crate) fn blob_files(&self) -> Vec<u64> {
        self.records.read().blob_files.iter().map(|file| file.id()).collect()
    }

    /// What the records' blob files take on disk.
    pub(crate) fn blob_bytes(&self) -> u64 {
        self.records.read().tree.current_version().blob_files.on_disk_size()
    }

    pub(crate) fn table_count(&self) -> usize {
        self.records.read().tables().count()
    }

    /// Flushes the live values of a blob file again, unless it is longer than `bytes_max`. Returns its length if it
    /// does. Only the merger calls this.
    pub(crate) fn convert(&self, number: u64, bytes_max: u64) -> io::Result<Option<u64>> {
        let path = self.records.dir.join(format!("blobs/{number}"));
        let noted = |error| noted(&self.read_errors, &path, error);
        let bytes = path.metadata().map_err(noted)?.len();
        if bytes > bytes_max {
            return Ok(None);
        }
        let mut names = names_in(&path).map_err(noted)?;
        // These look-ups wait for the disk, so that those under the lock need not.
        names.retain(|name| !matches!(self.live_in(number, name.clone()), Ok(None)));
        // No flush may come between the look-up of a name and its new entry, which would then hide a newer version.
        let _alone = self.begin_flush();
        let items = names
            .into_iter()
            .filter_map(|name| self.live_in(number, name).transpose());
        flush(&self.records, items).map(|()| Some(bytes))
    }

    fn live_in(&self, number: u64, name: Bytes) -> io::Result<Option<(Bytes, Option<Bytes>)>> {
        let current = self.records.read();
        let found = guard(|| current.find(0, &name, Wait::Always))?;
        let pointer = found.as_ref().and_then(blob_pointer::pointer_of);
        let read = |pointer| -> Item { Ok((name.clone(), Some(current.blobs.read(&name, &pointer)?.into()))) };
        pointer.filter(|pointer| pointer.file == number).map(read).transpose()
    }

    /// Runs a merge that brings new pointers nearer to the old ones that they hide. False if there is none left.
    pub(crate) fn merge_converted(&self, space: u64) -> io::Result<bool> {
        if self.records.is_small() {
            self.compact(TreeKind::Records, space)?;
        } else if self.compact_range(space / 2)? {
            return Ok(true);
        }
        drop_dead_blob_files(&self.records).map(|()| false)
    }
}

/// The distinct names in a blob file, in order.
fn names_in(path: &Path) -> io::Result<Vec<Bytes>> {
    let sections = sections_of(path)?;
    let section = sections
        .toc()
        .section(b"data")
        .ok_or_else(|| damaged("it has no values"))?;
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(section.pos()))?;
    let mut values = BufReader::with_capacity(1 << 20, file).take(section.len());
    let mut names = Vec::new();
    while values.limit() > 0 {
        names.push(Bytes::from(verify_next(&mut values)?.name));
    }
    Ok(names.into_iter().sorted().dedup().collect())
}
