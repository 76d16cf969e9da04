//! Version 3 of the record encoding: a record whose request records (the ids that it remembers) need the `whole`
//! form of `requests.rs`. The format is frozen.
//!
//! ```text
//! siblings: form 0 and body as in v1, with whole request records, then moments as in v2, perhaps none
//! lww:      form and body as in v1, with whole request records
//! ```

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::model::causality::Record;
use crate::model::causality::codec::requests::Form;
use crate::model::causality::codec::{v1, v2};

pub(super) fn push(record: &Record, out: &mut Vec<u8>) {
    match record {
        Record::Lww(record) => v1::push_lww(record, Form::Whole, out),
        Record::Siblings(record) => {
            let actors = v1::push_siblings(record, Form::Whole, out);
            v2::push_moments(record, &actors, out);
        }
    }
}

/// Reads form and body; the cursor is at the start of `bytes`, and the version has been checked.
pub(super) fn read(bytes: &Bytes, mut cursor: Cursor<'_>) -> Result<Record, Malformed> {
    let _version = cursor.u8()?;
    let form = cursor.u8()?;
    if form & v1::LWW != 0 {
        return v1::read_lww(bytes, cursor, form, Form::Whole).map(Record::Lww);
    }
    if form != 0 {
        return Err(Malformed);
    }
    let (mut record, mut table) = v1::read_siblings(bytes, &mut cursor, Form::Whole)?;
    v2::read_moments(&mut cursor, &mut record, &mut table)?;
    Ok(Record::Siblings(record))
}
