//! Dead records, the candidates for tombstone GC: deleted, expired, or hidden by a clear of their key or partition. A
//! Redis key's *head* is its record with the empty sort key; the fields of a hash are further records under it. A
//! *clear* hides everything up to a clock reading: DEL leaves one in the head, and FLUSHDB one for the partition.

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{FieldFilter, LwwRecord, Record};
use crate::model::key::RecordKey;
use crate::site::deaths::EXPIRED_HEAD_MS;

/// True if a record is invisible for good, given its key's head and its partition's clear. A head is dead only if it
/// has no fields, which its replicas check. A record stays while a request that it answered may be retried.
#[must_use]
pub(crate) fn is_dead(key: &RecordKey, record: &Record, head: Option<&LwwRecord>, cleared: Hlc, wall: Wall) -> bool {
    if key.is_partition_head() {
        return false;
    }
    match record {
        Record::Siblings(record) => {
            let is_shown = record.siblings.iter().any(|sibling| sibling.1.is_visible(wall));
            !is_shown && !record.marks.may_be_asked_for(wall)
        }
        Record::Lww(record) => {
            let head = if key.is_field() { head } else { None };
            if key.is_field() && record.observed_writes().next().is_some() {
                let filter = FieldFilter::of(head, cleared, Wall(wall.0.saturating_sub(EXPIRED_HEAD_MS)));
                return filter.shown(record).is_none();
            }
            let cleared = head.map_or(cleared, |head| cleared.max(head.cleared_at));
            let is_hidden = match head.and_then(LwwRecord::expires_at) {
                Some(at) => at.0.saturating_add(EXPIRED_HEAD_MS) <= wall.0,
                None => false,
            };
            (is_hidden || !record.shows_string(cleared, wall)) && !record.marks.may_be_asked_for(wall)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::{ActorEpoch, ActorId, BucketId, NodeId};
    use crate::model::causality::{Dot, Expiry, Payload, Timestamp, Value};
    use crate::model::key::FIELD_PREFIX;

    fn timestamp(hlc: u64) -> Timestamp {
        let actor = ActorId {
            node: NodeId(1),
            actor_epoch: ActorEpoch(1),
            key_epoch: 0,
        };
        Timestamp {
            hlc: Hlc(hlc),
            dot: Dot { actor, counter: 1 },
        }
    }

    fn key(sort: &[u8]) -> RecordKey {
        RecordKey::new(BucketId(2), 7, b"k", sort)
    }

    fn value(hlc: u64) -> LwwRecord {
        LwwRecord {
            timestamp: timestamp(hlc),
            payload: Payload::Value(Value::plain("v".into())),
            ..LwwRecord::default()
        }
    }

    fn deleted(hlc: u64) -> LwwRecord {
        LwwRecord {
            timestamp: timestamp(hlc),
            cleared_at: Hlc(hlc),
            ..LwwRecord::default()
        }
    }

    #[test]
    fn a_deleted_head_is_dead_and_so_are_the_fields_that_it_cleared() {
        let head = deleted(10);
        let dead = |sort: &[u8], record: LwwRecord, head: Option<&LwwRecord>| {
            is_dead(&key(sort), &Record::Lww(record), head, Hlc::ZERO, Wall(1))
        };
        let field = [FIELD_PREFIX, b'f'];
        assert!(dead(b"", head.clone(), None));
        assert!(!dead(b"", value(3), None));
        assert!(dead(&field, value(10), Some(&head)), "cleared with its key");
        assert!(!dead(&field, value(11), Some(&head)), "set again after that");
        assert!(dead(&field, deleted(12), Some(&head)), "deleted itself");
    }

    #[test]
    fn what_a_flush_cleared_is_dead_and_the_flush_itself_is_kept() {
        let flushed = |key: &RecordKey, hlc| is_dead(key, &Record::Lww(value(hlc)), None, Hlc(10), Wall(1));
        assert!(flushed(&key(b""), 10) && !flushed(&key(b""), 11));
        assert!(!flushed(&RecordKey::new(BucketId(2), 0, b"", b""), 5));
    }

    #[test]
    fn fields_of_an_expired_hash_are_dead_once_no_persist_can_come() {
        let mut head = LwwRecord {
            timestamp: timestamp(5),
            payload: Payload::HashHead,
            ..LwwRecord::default()
        };
        head.expiry = Expiry {
            timestamp: timestamp(6),
            at: Some(Wall(1_000)),
        };
        let field = key(&[FIELD_PREFIX, b'f']);
        let at = |wall| is_dead(&field, &Record::Lww(value(5)), Some(&head), Hlc::ZERO, Wall(wall));
        assert!(!at(1_000) && at(1_000 + EXPIRED_HEAD_MS));
    }
}
