//! The size of a record that stays in memory in decoded form.

use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;

use crate::base::allocation::allocated_bytes;

/// What an entry costs beside its key's and record's own bytes: its place in a map, and two allocations.
const ENTRY_BYTES: u64 = 120;
/// The memory that a record takes beyond `Record::weight`.
const RECORD_BYTES: usize = 104;

/// What a key and its record occupy, in bytes.
pub(super) fn weight_of(key: &RecordKey, record: &Record) -> u64 {
    ENTRY_BYTES + (allocated_bytes(key.as_bytes().len()) + RECORD_BYTES + allocated_bytes(record.weight())) as u64
}
