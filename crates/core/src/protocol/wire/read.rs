//! Conversion between a read and its prost form in `v1`.

use crate::base::time::{Hlc, Wall};
use crate::model::read::ReadWant;
use crate::model::summary::Detail;
use crate::protocol::message::Read;
use crate::protocol::wire::message::{pack_range, unpack_range};
use crate::protocol::wire::{WireError, lists, v1};

// Values of `detail_code`, one for each variant of `Detail`. 0 asks for records instead of a summary.
const DETAIL_NOTHING: u32 = 1;
const DETAIL_KEYS: u32 = 2;
const DETAIL_COUNT: u32 = 3;
const DETAIL_FIELDS: u32 = 4;
const DETAIL_FIRST_FIELDS: u32 = 5;
const DETAIL_FIRST_FIELDS_DIGEST: u32 = 6;

pub(super) fn pack_read(read: &Read) -> v1::Read {
    let packed = v1::Read {
        op: read.op.0,
        attempt: u32::from(read.attempt),
        epoch: read.epoch.0,
        ..v1::Read::default()
    };
    match &read.want {
        ReadWant::Records { keys, bytes_max } => v1::Read {
            key_list: lists::push_keys(keys),
            bytes_max: *bytes_max,
            ..packed
        },
        ReadWant::Range {
            range,
            records_max,
            bytes_max,
            above,
            summary,
        } => {
            let (detail_code, count_at_ms) = match summary {
                None => (0, 0),
                Some(Detail::Nothing) => (DETAIL_NOTHING, 0),
                Some(Detail::Keys) => (DETAIL_KEYS, 0),
                Some(Detail::Count(wall)) => (DETAIL_COUNT, wall.0),
                Some(Detail::Fields) => (DETAIL_FIELDS, 0),
                Some(Detail::FirstFields) => (DETAIL_FIRST_FIELDS, 0),
                Some(Detail::FirstFieldsDigest) => (DETAIL_FIRST_FIELDS_DIGEST, 0),
            };
            v1::Read {
                range: Some(pack_range(range)),
                records_max: *records_max,
                bytes_max: *bytes_max,
                above: above.0,
                detail_code,
                count_at_ms,
                ..packed
            }
        }
    }
}

pub(super) fn unpack_want(read: v1::Read) -> Result<ReadWant, WireError> {
    Ok(match read.range {
        Some(range) => ReadWant::Range {
            range: unpack_range(range),
            records_max: read.records_max,
            bytes_max: read.bytes_max,
            above: Hlc(read.above),
            summary: match read.detail_code {
                0 => None,
                DETAIL_NOTHING => Some(Detail::Nothing),
                DETAIL_KEYS => Some(Detail::Keys),
                DETAIL_COUNT => Some(Detail::Count(Wall(read.count_at_ms))),
                DETAIL_FIELDS => Some(Detail::Fields),
                DETAIL_FIRST_FIELDS => Some(Detail::FirstFields),
                DETAIL_FIRST_FIELDS_DIGEST => Some(Detail::FirstFieldsDigest),
                _ => return Err(WireError::Malformed),
            },
        },
        None => ReadWant::Records {
            keys: lists::keys(&read.key_list)?,
            // A node of an older version sends no limit.
            bytes_max: if read.bytes_max == 0 { u32::MAX } else { read.bytes_max },
        },
    })
}
