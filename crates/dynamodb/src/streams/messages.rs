//! The errors of DynamoDB Streams.

use crate::protocol::error::{Error, ErrorKind};
use crate::protocol::messages::{excerpt, invalid_parameter};

pub(crate) fn no_view() -> Error {
    invalid_parameter("StreamViewType must be specified when StreamEnabled is true")
}

pub(crate) fn already_enabled(table: &str) -> Error {
    Error::validation(format!("Table already has an enabled stream: TableName: {table}"))
}

pub(crate) fn bad_arn() -> Error {
    Error::validation("Invalid StreamArn; DescribeTable gives a table's as LatestStreamArn")
}

pub(crate) fn no_stream(table: &str, label: &str) -> Error {
    let table = excerpt(table);
    let label = excerpt(label);
    let text = format!("Requested resource not found: Stream: table/{table}/stream/{label} not found");
    Error::new(ErrorKind::ResourceNotFound, text)
}

pub(crate) fn no_shard() -> Error {
    let text = "Requested resource not found: Shard does not exist";
    Error::new(ErrorKind::ResourceNotFound, text)
}

pub(crate) fn filter_without_shard() -> Error {
    invalid_parameter("A ShardFilter needs the ShardId of the shard whose children it asks for")
}

pub(crate) fn bad_iterator() -> Error {
    Error::validation("Invalid ShardIterator; use one that GetShardIterator or GetRecords has given")
}

pub(crate) fn expired_iterator() -> Error {
    let text = "Iterator expired: it holds for 15 minutes; call GetShardIterator with the last SequenceNumber";
    Error::new(ErrorKind::ExpiredIterator, text)
}

pub(crate) fn bad_sequence_number() -> Error {
    Error::validation("Invalid SequenceNumber for ShardId; use that of one of the shard's records")
}

/// A member is missing although the type of the iterator needs it, or is given although it has no use for it.
pub(crate) fn member_and_type(kind: &str, member: &str, is_given: bool) -> Error {
    let must = if is_given { "must not" } else { "must" };
    Error::validation(format!("With ShardIteratorType {kind}, a {member} {must} be given"))
}

pub(crate) fn future_timestamp(ahead_ms: u64) -> Error {
    Error::validation(format!(
        "The Timestamp is {ahead_ms} ms in the future; give seconds since 1970, or use ShardIteratorType LATEST"
    ))
}

pub(crate) fn trimmed() -> Error {
    let text = "The operation attempted to read past the oldest stream record in a shard: records are kept for 24 \
        hours, and not on full disks; Scan the table, and go on from LATEST";
    Error::new(ErrorKind::TrimmedDataAccess, text)
}

pub(crate) fn dropped(sequence_number: &str) -> Error {
    let text = format!(
        "Records of the last 24 hours were deleted from this shard, because the disks were full; Scan the table, and \
         go on from LATEST, or read what is left with AFTER_SEQUENCE_NUMBER {sequence_number}"
    );
    Error::new(ErrorKind::TrimmedDataAccess, text)
}
