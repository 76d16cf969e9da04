//! Applies committed Raft entries. An entry that lies in the segment being written gets an apply marker. The records of
//! any other are logged again, so that every segment can be flushed and released by itself.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_core::consistent::records::{self, Change};
use torc_core::model::causality::codec;
use torc_core::model::storage::Apply;

use crate::wal::format::{Position, WalBatch};
use crate::wal::markers::add_marker;

/// What precedes the data of an entry: its term and its kind.
const FRONT_BYTES: usize = 9;

/// The entries of the segment being written that are not applied yet.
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
    /// A marker for any other data would silently give records wrong values, so the store does not rely on the index
    /// alone.
    data: Bytes,
}

impl RecentEntries {
    /// An entry with these data was added to a batch at `at`. It replaces any earlier one of its index.
    pub(crate) fn on_stored(&mut self, group: GroupId, index: u64, data: Option<&Bytes>, at: Position) {
        if std::mem::replace(&mut self.segment, at.segment()) != at.segment() {
            self.entries.clear();
        }
        match data.cloned() {
            Some(data) => {
                let at = at.plus(FRONT_BYTES);
                self.entries.insert((group, index), Recent { at, data });
            }
            None => self.on_dropped(group, index),
        }
    }

    /// An entry has left the log. Not every entry is applied before that.
    pub(crate) fn on_dropped(&mut self, group: GroupId, index: u64) {
        self.entries.remove(&(group, index));
    }

    /// Adds to the batch what applies the entries: markers where they can be used, else records.
    pub(crate) fn apply(&mut self, apply: &Apply, batch: &mut WalBatch) {
        for (index, data) in &apply.entries {
            let recent = self.entries.remove(&(apply.group, *index));
            let is_usable = |recent: &Recent| recent.at.segment() == batch.at.segment() && recent.holds(data);
            match recent.filter(is_usable) {
                Some(recent) => add_marker(batch, apply.bucket, recent.at, data),
                None => add_records(batch, apply, data),
            }
        }
    }
}

impl Recent {
    fn holds(&self, data: &Bytes) -> bool {
        std::ptr::eq(&self.data[..], &data[..]) || self.data == data
    }
}

fn add_records(batch: &mut WalBatch, apply: &Apply, data: &Bytes) {
    for Change { name, value } in records::changes_in(data) {
        let key = records::key_of(apply.bucket, name);
        match value {
            Some(value) => batch.store(key.as_bytes(), |stored| codec::encode_plain_into(&data[value], stored)),
            None => batch.remove(key.as_bytes()),
        };
    }
}
