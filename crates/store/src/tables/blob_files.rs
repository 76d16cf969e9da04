//! Reads *separated* values: long ones, which lie in blob files. Each has its own checksum, so a bad one harms no
//! other. `lsm-tree` can read a value only by looking its *name* (storage key) up once more, and trusts the lengths in
//! the file, which no checksum covers. This module takes them from the pointer.
//!
//! ```text
//! | BLOB | XXH3-128 of the last two | sequence number u64 | name bytes u16 | bytes u32 | LZ4 bytes u32 | name | LZ4 |
//! ```

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use lsm_tree::{AbstractTree, AnyTree, BlobFile, DescriptorTable, TreeId};
use twox_hash::XxHash3_128;

use crate::disk::errors::damaged;
use crate::disk::read_errors::ReadErrors;
use crate::tables::blob_pointer::BlobPointer;
use crate::tables::error::noted;

const HEADER_BYTES: usize = 38;
/// No name and value together are longer, since they were in one segment of the WAL.
const ENTRY_BYTES_MAX: usize = 64 << 20;

/// Why a value was not read.
pub(super) enum Unread {
    /// Its bytes are wrong.
    Corrupt(io::Error),
    /// Its file is missing or cut, or has lasting I/O errors. The value may come back with the file.
    Unreachable(io::Error),
    /// The next read may succeed.
    Transient(io::Error),
}

impl From<Unread> for io::Error {
    fn from(unread: Unread) -> Self {
        let (Unread::Corrupt(error) | Unread::Unreachable(error) | Unread::Transient(error)) = unread;
        error
    }
}

/// The blob files of a snapshot.
pub(super) struct BlobFiles {
    /// In the order of their numbers. Holding them keeps `lsm-tree` from deleting a replaced one.
    files: Arc<[BlobFile]>,
    dir: PathBuf,
    tree_id: TreeId,
    handles: Arc<DescriptorTable>,
    errors: Arc<ReadErrors>,
}

impl BlobFiles {
    pub(crate) fn new(tree: &AnyTree, files: &Arc<[BlobFile]>, errors: &Arc<ReadErrors>) -> Self {
        let config = tree.tree_config();
        Self {
            files: Arc::clone(files),
            dir: config.path.clone(),
            tree_id: tree.id(),
            handles: config
                .descriptor_table
                .clone()
                .expect("every tree is configured with one"),
            errors: Arc::clone(errors),
        }
    }

    pub(crate) fn read(&self, name: &[u8], pointer: &BlobPointer) -> Result<Vec<u8>, Unread> {
        self.read_verified(name, pointer).map_err(|error| {
            let path = pointer.path(&self.dir);
            let is_corrupt = error.kind() == ErrorKind::InvalidData;
            let error = noted(&self.errors, &path, error);
            match error.kind() {
                _ if is_corrupt => Unread::Corrupt(error),
                ErrorKind::InvalidData => Unread::Unreachable(error),
                // Any other missing file may have been replaced since this snapshot was taken.
                ErrorKind::NotFound if self.errors.bad_files.is_damaged(&path) => Unread::Unreachable(damaged(error)),
                _ => Unread::Transient(error),
            }
        })
    }

    fn read_verified(&self, name: &[u8], pointer: &BlobPointer) -> io::Result<Vec<u8>> {
        let mut entry = vec![0; HEADER_BYTES + name.len() + pointer.bytes as usize];
        self.open(pointer.file)?.read_exact_at(&mut entry, pointer.offset)?;
        let compressed = verified(&entry)?.strip_prefix(name);
        let compressed = compressed.ok_or_else(|| damaged("a value has another name"))?;
        lz4_flex::block::decompress(compressed, pointer.value_bytes as usize).map_err(damaged)
    }

    fn open(&self, number: u64) -> io::Result<Arc<File>> {
        let at = self.files.binary_search_by_key(&number, BlobFile::id);
        let at = at.map_err(|_| damaged("a record points to a file of values that is not in the manifest"))?;
        let id = (self.tree_id, number).into();
        if let Some(file) = self.handles.access_for_blob_file(&id) {
            return Ok(file);
        }
        let file = Arc::new(File::open(self.files[at].path())?);
        self.handles.insert_for_blob_file(id, Arc::clone(&file));
        Ok(file)
    }
}

/// An entry of a blob file that has its checksum.
pub(super) struct VerifiedValue {
    pub name: Vec<u8>,
    pub compressed: Vec<u8>,
    /// The value's length according to its header, which the checksum does not cover.
    stated_bytes: u32,
}

impl VerifiedValue {
    /// The value's length, proven by decompressing it.
    pub(crate) fn bytes(&self) -> io::Result<u64> {
        let bytes_max = ENTRY_BYTES_MAX.min(self.stated_bytes as usize);
        let value = lz4_flex::block::decompress(&self.compressed, bytes_max).map_err(damaged)?;
        Ok(value.len() as u64)
    }
}

/// Verifies the next entry of a blob file.
pub(super) fn verify_next(file: &mut impl Read) -> io::Result<VerifiedValue> {
    let mut header = [0; HEADER_BYTES];
    file.read_exact(&mut header)?;
    let name_bytes = u16::from_le_bytes([header[28], header[29]]);
    let compressed_bytes = u32::from_le_bytes([header[34], header[35], header[36], header[37]]);
    let bytes = usize::from(name_bytes) + compressed_bytes as usize;
    if !header.starts_with(b"BLOB") || bytes > ENTRY_BYTES_MAX {
        return Err(damaged("the header of a value is malformed"));
    }
    let mut entry = header.to_vec();
    file.take(bytes as u64).read_to_end(&mut entry)?;
    let parts = verified(&entry)?.split_at_checked(usize::from(name_bytes));
    let (name, compressed) = parts.ok_or_else(|| damaged("a value is cut"))?;
    Ok(VerifiedValue {
        name: name.to_vec(),
        compressed: compressed.to_vec(),
        stated_bytes: u32::from_le_bytes([header[30], header[31], header[32], header[33]]),
    })
}

/// The name and the compressed value of an entry, if they have their checksum.
fn verified(entry: &[u8]) -> io::Result<&[u8]> {
    let (header, rest) = entry.split_at(HEADER_BYTES);
    let is_valid = header[4..20] == XxHash3_128::oneshot(rest).to_le_bytes();
    is_valid
        .then_some(rest)
        .ok_or_else(|| damaged("a value does not have its checksum"))
}
