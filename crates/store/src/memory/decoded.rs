//! Records that stay in memory in decoded form: their size, and their copies.

use bytes::Bytes;
use torc_core::model::causality::{Payload, Record};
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

/// A deep copy, which shares no buffer with the original: a slice of a read buffer would pin the whole buffer.
pub(super) fn copy_record(record: &Record) -> Record {
    let mut copy = record.clone();
    match &mut copy {
        Record::Lww(lww) => own(&mut lww.payload),
        Record::Siblings(record) => record
            .siblings
            .iter_mut()
            .for_each(|(_, version)| own(&mut version.payload)),
    }
    copy
}

fn own(payload: &mut Payload) {
    if let Payload::Value(value) = payload {
        value.data = Bytes::copy_from_slice(&value.data);
        value.content_type = Bytes::copy_from_slice(&value.content_type);
    }
}
