//! The value files that are in force at one moment. A reader pins them together with its tables, and none is deleted
//! while it does.

use std::io;
use std::sync::Arc;

use crate::disk::errors::damaged;
use crate::disk::page_cache::Wait;
use crate::values::file::ValueFile;
use crate::values::pointer::Pointer;

/// In order. Their ranges begin at 0, and have no gaps.
#[derive(Clone, Default)]
pub(crate) struct ValueSet(pub Arc<[Arc<ValueFile>]>);

impl ValueSet {
    /// The number of the next value.
    pub(crate) fn end(&self) -> u64 {
        self.0.last().map_or(0, |file| file.name.end)
    }

    /// Decodes what a table holds. Without any value file that is never a pointer.
    pub(crate) fn pointer<'a>(&self, stored: &'a [u8]) -> Option<Pointer<'a>> {
        if self.0.is_empty() {
            None
        } else {
            Pointer::decode(stored)
        }
    }

    pub(crate) fn position_of(&self, number: u64) -> usize {
        self.0.partition_point(|file| file.name.end <= number)
    }

    pub(crate) fn file_of(&self, number: u64) -> Option<&Arc<ValueFile>> {
        self.0.get(self.position_of(number))
    }

    /// Reads the value of a *name* (storage key). It is damaged if the error's kind is `InvalidData`.
    pub(crate) fn read(&self, name: &[u8], pointer: &Pointer<'_>, wait: Wait) -> io::Result<Vec<u8>> {
        wait.allow_value(pointer.bytes)?;
        let file = self.file_of(pointer.number);
        let file = file.ok_or_else(|| damaged("a record points beyond the value files"))?;
        file.read(name, pointer, wait)
    }

    /// Has the kernel fetch a value, without waiting for that.
    pub(crate) fn fetch(&self, pointer: &Pointer<'_>) {
        if let Some(file) = self.file_of(pointer.number) {
            file.fetch(pointer.number);
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.iter().map(|file| file.bytes).sum()
    }

    pub(crate) fn garbage_bytes(&self) -> u64 {
        self.0.iter().map(|file| file.garbage_bytes()).sum()
    }
}
