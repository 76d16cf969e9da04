//! Blob pointers: a long value is *separated*, which means that it lies in a blob file and its table only points to
//! it. This decodes such a pointer, since `lsm-tree` keeps the fields private.
//!
//! ```text
//! pointer: | offset | number of the file | bytes on the disk | bytes |     each LEB128
//! ```

use std::path::{Path, PathBuf};

use lsm_tree::{InternalValue, ValueType};
use torc_core::model::storage::take_number;

pub(super) struct BlobPointer {
    pub offset: u64,
    pub file: u64,
    /// The value's length on the disk, compressed.
    pub bytes: u64,
    /// The value's uncompressed length.
    pub value_bytes: u64,
}

impl BlobPointer {
    /// The path of the blob file, for a tree in `dir`.
    pub(crate) fn path(&self, dir: &Path) -> PathBuf {
        dir.join(format!("blobs/{}", self.file))
    }
}

/// Decodes an entry's pointer. `None` if the entry holds its value itself.
pub(super) fn pointer_of(entry: &InternalValue) -> Option<BlobPointer> {
    if entry.key.value_type != ValueType::Indirection {
        return None;
    }
    let mut rest = &entry.value[..];
    let mut numbers = std::iter::from_fn(|| take_number(&mut rest));
    Some(BlobPointer {
        offset: numbers.next()?,
        file: numbers.next()?,
        bytes: numbers.next()?,
        value_bytes: numbers.next()?,
    })
}
