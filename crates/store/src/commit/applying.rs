//! Applies committed Raft entries. An entry that lies in the segment being written gets an apply marker. The records of
//! any other are logged again, so that every segment can be flushed and released by itself.

use std::collections::BTreeMap;

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use torc_core::base::id::GroupId;
use torc_core::consistent::records::{self, Change};
use torc_core::model::causality::codec;
use torc_core::model::storage::Apply;

use crate::wal::format::{Batch, Position};
use crate::wal::markers::add_marker;

/// What precedes the data of an entry: its term and its kind.
const FRONT_BYTES: usize = 9;

/// Where the entries that are not applied yet lie in the segment being written.
#[derive(Debug, Default)]
pub(crate) struct RecentEntries {
    segment: u32,
    /// By group and index.
    entries: BTreeMap<(GroupId, u64), Recent>,
}

#[derive(Debug)]
struct Recent {
    /// Where the entry's data begin.
    at: Position,
    bytes: usize,
    front: [u8; FRONT_BYTES],
    /// The CRC32C of front and data.
    sum: u32,
}

impl RecentEntries {
    /// An entry with this checksum was added to a batch at `at`. It replaces any earlier one of its index.
    pub(crate) fn on_stored(&mut self, group: GroupId, index: u64, entry: &[u8], at: Position, sum: u32) {
        if std::mem::replace(&mut self.segment, at.segment()) != at.segment() {
            self.entries.clear();
        }
        if let Some((&front, data)) = entry.split_first_chunk() {
            let (at, bytes) = (at.plus(FRONT_BYTES), data.len());
            self.entries.insert((group, index), Recent { at, bytes, front, sum });
        }
    }

    /// Adds to the batch what applies the entries: markers if `may_mark` and where they can be used, else records.
    pub(crate) fn apply(&mut self, apply: &Apply, may_mark: bool, batch: &mut Batch) {
        for (index, data) in &apply.entries {
            let recent = self.entries.remove(&(apply.group, *index));
            match recent.filter(|recent| may_mark && recent.at.segment() == batch.at.segment() && recent.holds(data)) {
                Some(recent) => add_marker(batch, apply.bucket, recent.at, data),
                None => add_records(batch, apply, data),
            }
        }
    }
}

impl Recent {
    /// True if the log has these data here. A marker for any others would silently give records wrong values, so the
    /// store does not rely on the index alone.
    fn holds(&self, data: &[u8]) -> bool {
        let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
        digest.update(&self.front);
        digest.update(data);
        data.len() == self.bytes && digest.finalize() == u64::from(self.sum)
    }
}

fn add_records(batch: &mut Batch, apply: &Apply, data: &Bytes) {
    for Change { name, value } in records::changes_in(data) {
        let key = records::key_of(apply.bucket, name);
        match value {
            Some(value) => batch.store(key.as_bytes(), |stored| codec::encode_plain_into(&data[value], stored)),
            None => batch.remove(key.as_bytes()),
        };
    }
}
