//! Restores a bucket from a backup: gathers its pages of records and its change feed into batches of writes, and tracks
//! the *mark*, the point in the bucket's history, that they lead to.
//!
//! A call that has timed out may still run, and two nodes may load one bucket. So each batch has a *stage*, which
//! follows from the copy alone, and the bucket ignores batches below the stage that it has seen. Pages have stage 1,
//! and may be sent side by side. Later batches go one at a time, once all earlier ones are answered.

use bytes::Bytes;

use crate::model::feed::calls::{BackupPoint, Call, Refusal};
use crate::model::feed::entries::{Payload, put_write};
use crate::model::feed::records::Record;
use crate::model::limits::ITEM_BYTES;
use crate::model::names;

/// A batch of pages is full at this size. It is small, because a client's job may have to wait for it.
const PAGES_BYTES: usize = 32 << 10;
/// A batch of the feed is larger, because each takes a round trip of its own.
const FEED_BYTES: usize = 128 << 10;

#[derive(Clone, Debug)]
pub struct Loader {
    /// The feed up to this revision makes the pages consistent, so it is loaded whatever `until_ms` says.
    first: u64,
    until_ms: u64,
    mark: BackupPoint,
    stage: u64,
    is_past_until: bool,
    /// The records come from several groups, so their wall-clock times are not in order. Only those of marks are.
    pub is_split: bool,
    writes: Vec<u8>,
    weight: usize,
}

impl Loader {
    /// `first` is the mark that closed the pages. Jobs after the wall-clock time `until_ms` are left out.
    pub fn new(first: BackupPoint, until_ms: Option<u64>) -> Self {
        Self {
            first: first.revision,
            until_ms: until_ms.unwrap_or(u64::MAX),
            mark: first,
            stage: 1,
            is_past_until: false,
            is_split: false,
            writes: Vec::new(),
            weight: 0,
        }
    }

    /// Adds a record of a page, or a deletion.
    pub fn push(&mut self, name: &[u8], value: Option<&[u8]>) {
        self.weight += ITEM_BYTES + name.len() + value.map_or(0, <[u8]>::len);
        put_write(&mut self.writes, name, value);
    }

    /// Adds the next record of the feed. The last batch of pages must have been taken.
    pub fn push_feed(&mut self, record: &Record) -> Result<(), Refusal> {
        let revision = record.position.revision;
        let is_late = revision > self.first && record.wall_ms > self.until_ms;
        self.is_past_until |= is_late && !self.is_split;
        if self.is_past_until || is_late {
            return Ok(());
        }
        let Payload { entries, root } = Payload::decode(&record.payload).ok_or(Refusal::Malformed)?;
        for (name, value) in
            (entries.iter().flat_map(|entry| &entry.writes)).filter(|(name, _)| !names::is_request(name))
        {
            self.push(name, value.as_deref());
        }
        self.stage += 1;
        if revision > self.first && !root.is_empty() {
            self.mark = BackupPoint {
                revision,
                time_ms: record.time_ms,
                wall_ms: record.wall_ms,
                root,
            };
        }
        Ok(())
    }

    /// Reports that all feed records up to this mark have been pushed.
    pub fn pass(&mut self, mark: &BackupPoint) {
        self.is_past_until |= mark.wall_ms > self.until_ms;
        if !self.is_past_until {
            self.mark = mark.clone();
        }
    }

    /// True if no more feed is needed.
    pub fn is_past_until(&self) -> bool {
        self.is_past_until
    }

    pub fn is_full(&self) -> bool {
        self.weight >= if self.stage == 1 { PAGES_BYTES } else { FEED_BYTES }
    }

    /// Takes the stage and the writes of the batch so far; `None` if it is empty.
    pub fn take(&mut self) -> Option<(u64, Bytes)> {
        self.weight = 0;
        (!self.writes.is_empty()).then(|| (self.stage, std::mem::take(&mut self.writes).into()))
    }

    /// The state of the bucket once all batches so far are loaded.
    pub fn mark(&self) -> &BackupPoint {
        &self.mark
    }

    /// The last call, after all batches. New revisions will lie above `revision` too.
    pub fn finish(&self, revision: u64) -> Call {
        Call::Finish {
            stage: self.stage,
            mark: self.mark.clone(),
            revision,
        }
    }
}
