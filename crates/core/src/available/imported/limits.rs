//! Checks of an imported record, which is untrusted input. Merged with the existing one, it may not exceed the limits
//! of a put.

use crate::base::limits::{
    CONTEXT_ENTRIES_MAX, CONTEXT_TOKEN_CHARS_MAX, IMPORT_BYTES_MAX, REQUEST_RECORDS_MAX, SHARES_MAX,
};
use crate::model::bucket::{Bucket, Conflict};
use crate::model::causality::{LwwRecord, Payload, Record, SiblingsRecord, Value, token};
use crate::model::outcome::{Cause, Failure};

/// The record is of the bucket's kind, and within its limits.
pub(crate) fn fits(
    bucket: &Bucket,
    record: &Record,
    check_value: impl Fn(&Value, &Bucket) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let check = |payload: &Payload| match payload {
        Payload::Value(value) => check_value(value, bucket),
        _ => Ok(()),
    };
    match (bucket.conflict, record) {
        (Conflict::Siblings, Record::Lww(_)) => return Err(other_kind(bucket, "keeps siblings", "last-writer-wins")),
        (Conflict::Lww | Conflict::Merge, Record::Siblings(_)) => {
            return Err(other_kind(bucket, "is last-writer-wins", "siblings"));
        }
        (Conflict::Lww, Record::Lww(record)) if record.needs_merging() => {
            return Err(other_kind(bucket, "has no counters or sets", "merging"));
        }
        _ if bucket.is_hidden => return Ok(()),
        (Conflict::Siblings, Record::Siblings(record)) => {
            record
                .siblings
                .iter()
                .try_for_each(|(_, version)| check(&version.payload))?;
        }
        (Conflict::Lww | Conflict::Merge, Record::Lww(record)) => check(&record.payload)?,
    }
    check_limits(bucket, record, None)
}

/// Checks that the merged record is within the limits of a put, unless the existing one exceeds them as much.
pub(super) fn check_limits(bucket: &Bucket, merged: &Record, held: Option<&Record>) -> Result<(), Failure> {
    let too_much = |what: String| {
        let text = format!("the key would {what}; write it anew where it comes from, and export it again");
        Err(bad_request(text))
    };
    // A record has a request record for each request id that it remembers. A sibling may have two, if two replicas
    // coordinated its request.
    let most = REQUEST_RECORDS_MAX + 2 * bucket.siblings_max as usize;
    let marks = merged.marks().as_slice().len();
    if marks > most.max(held.map_or(0, |held| held.marks().as_slice().len())) {
        return too_much(format!("remember {marks} requests, and can remember {most}"));
    }
    let shares_of = |record: &LwwRecord| record.shares.as_slice().len() + record.observed_items();
    let shares_in = |record: &Record| record.as_lww().map_or(0, shares_of);
    let most = 2 * SHARES_MAX;
    let shares = shares_in(merged);
    if shares > most.max(held.map_or(0, shares_in)) {
        return too_much(format!("have {shares} shares, and can have {most}"));
    }
    let Some(merged) = merged.as_siblings() else {
        return Ok(());
    };
    let nothing = SiblingsRecord::default();
    let held = held.and_then(Record::as_siblings).unwrap_or(&nothing);
    let limit = bucket.siblings_max;
    let actual = merged.siblings.len() as u32;
    if actual > limit && merged.siblings.len() > held.siblings.len() {
        return Err(Failure::refused(Cause::TooManySiblings { limit, actual }));
    }
    // More than a put may leave: concurrent puts at different replicas add up, and their backup must still be
    // restorable.
    let most = IMPORT_BYTES_MAX as u64;
    let bytes = merged.value_bytes();
    if bytes > most.max(held.value_bytes()) {
        return too_much(format!("have siblings of {bytes} bytes, and can have {most}"));
    }
    let most = CONTEXT_ENTRIES_MAX + limit as usize;
    let entries = merged.seen.entries();
    if entries > most.max(held.seen.entries()) {
        return too_much(format!("have a context of {entries} entries, and can have {most}"));
    }
    if merged.seen != held.seen && !token::fits(&merged.seen) {
        return too_much(format!(
            "have a context that does not fit into {CONTEXT_TOKEN_CHARS_MAX} characters"
        ));
    }
    Ok(())
}

fn other_kind(bucket: &Bucket, is: &str, other: &str) -> Failure {
    let text = format!(
        "bucket '{}' {is}, and the record comes from a {other} bucket; import it into one of its own kind",
        bucket.name
    );
    bad_request(text)
}

fn bad_request(text: String) -> Failure {
    Failure::refused(Cause::BadRequest(text))
}
