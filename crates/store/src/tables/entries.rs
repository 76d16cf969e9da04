//! The entries of a scan, with the long values that their tables point to. A damaged one comes as [`NO_RECORD`], and
//! the scan goes on.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;

use lsm_tree::{InternalValue, Slice};
use torc_core::model::outline::{Depth, Outline};

use crate::disk::page_cache::{Allowance, Wait};
use crate::tables::blob_files::{BlobFiles, Unread};
use crate::tables::blob_pointer;
use crate::tables::runs::TreeSnapshot;
use crate::values::pointer::Pointer;
use crate::values::set::ValueSet;
use crate::wal::format::NO_RECORD;

/// A scan that waits for a value has the kernel fetch those of the next entries: twice as many each time, up to this.
const AHEAD_ENTRIES_MAX: usize = 64;

/// What a scan finds under a name. It keeps its whole block in memory.
pub(crate) enum Found {
    Whole(Slice),
    /// A pointer with an outline.
    Outlined(Slice),
}

/// A record, or the outline that stands for it.
#[derive(Clone, Copy)]
pub(crate) enum Stored<'a> {
    Whole(&'a [u8]),
    Outline(Outline<'a>),
}

pub(super) struct Entries<I> {
    entries: I,
    /// Entries whose values are being fetched.
    ahead: VecDeque<lsm_tree::Result<InternalValue>>,
    ahead_max: usize,
    depth: Depth,
    allowance: Allowance,
    blobs: Arc<BlobFiles>,
    values: ValueSet,
}

impl Found {
    pub(crate) fn stored(&self) -> Stored<'_> {
        match self {
            Self::Whole(stored) => Stored::Whole(stored),
            Self::Outlined(pointer) => {
                let outline = Pointer::decode(pointer).and_then(|pointer| pointer.outline);
                Stored::Outline(outline.expect("it was decoded before"))
            }
        }
    }
}

impl<'a> Stored<'a> {
    /// The length of the whole record.
    pub(crate) fn bytes(self) -> usize {
        match self {
            Self::Whole(stored) => stored.len(),
            Self::Outline(outline) => outline.bytes,
        }
    }

    /// The stored form of the record, or of its outline.
    pub(crate) fn form(self) -> &'a [u8] {
        match self {
            Self::Whole(stored) => stored,
            Self::Outline(outline) => outline.form,
        }
    }
}

impl<I: Iterator<Item = lsm_tree::Result<InternalValue>>> Entries<I> {
    /// `entries` are those of `snapshot`.
    pub(super) fn new(entries: I, snapshot: &TreeSnapshot, depth: Depth, allowance: Allowance) -> Self {
        Self {
            entries,
            ahead: VecDeque::new(),
            ahead_max: 1,
            depth,
            allowance,
            blobs: Arc::clone(&snapshot.blobs),
            values: snapshot.values.clone(),
        }
    }

    /// `None` is a tombstone.
    fn resolve(&mut self, entry: &InternalValue) -> lsm_tree::Result<Option<Found>> {
        let name = &entry.key.user_key;
        let stored = if let Some(pointer) = self.values.pointer_of(entry) {
            if self.depth == Depth::Outline && self.values.sound_outline(&pointer).is_some() {
                return Ok(Some(Found::Outlined(entry.value.clone())));
            }
            self.allowance.take(pointer.bytes.into())?;
            match self.read(name, &pointer) {
                Err(error) if error.kind() == ErrorKind::InvalidData => NO_RECORD.into(),
                stored => stored?.into(),
            }
        } else if let Some(pointer) = blob_pointer::pointer_of(entry) {
            self.allowance.take(pointer.value_bytes)?;
            match self.blobs.read(name, &pointer) {
                Ok(stored) => stored.into(),
                Err(Unread::Corrupt(_) | Unread::Unreachable(_)) => NO_RECORD.into(),
                Err(Unread::Transient(error)) => return Err(error.into()),
            }
        } else if entry.is_tombstone() {
            return Ok(None);
        } else {
            self.allowance.take(entry.value.len() as u64)?;
            entry.value.clone()
        };
        Ok(Some(Found::Whole(stored)))
    }

    fn read(&mut self, name: &[u8], pointer: &Pointer<'_>) -> std::io::Result<Vec<u8>> {
        if self.ahead.is_empty() && self.depth == Depth::Whole {
            match self.values.read(name, pointer, Wait::IfUnknown) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.fetch_ahead(),
                read => return read,
            }
        }
        self.values.read(name, pointer, Wait::Always)
    }

    fn fetch_ahead(&mut self) {
        self.ahead_max = AHEAD_ENTRIES_MAX.min(2 * self.ahead_max);
        while self.ahead.len() < self.ahead_max
            && self.ahead.back().is_none_or(Result::is_ok)
            && let Some(entry) = self.entries.next()
        {
            if let Some(pointer) = entry.as_ref().ok().and_then(|entry| self.values.pointer_of(entry)) {
                self.values.fetch(&pointer);
            }
            self.ahead.push_back(entry);
        }
    }
}

impl<I: Iterator<Item = lsm_tree::Result<InternalValue>>> Iterator for Entries<I> {
    type Item = lsm_tree::Result<(Slice, Option<Found>)>;

    fn next(&mut self) -> Option<Self::Item> {
        let entry = self.ahead.pop_front().or_else(|| self.entries.next())?;
        Some(entry.and_then(|entry| self.resolve(&entry).map(|found| (entry.key.user_key, found))))
    }
}
