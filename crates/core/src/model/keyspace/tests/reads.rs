//! Which records of a Redis key are read, and when that is enough.

use super::rules::{NOW, bytes, expiry, field, hash_head, head_key, key, string, timestamp};
use crate::base::id::BucketId;
use crate::model::causality::LwwRecord;
use crate::model::key::RecordKey;
use crate::model::keyspace::{ExpiryChange, Gathered, Position, Update, Want, decides, records_wanted, want_of};
use crate::model::read::ReadWant;

#[test]
fn a_whole_key_is_read_from_its_head_to_the_end_of_its_fields() {
    let ReadWant::Range { range, .. } = records_wanted(&head_key(), &Want::AllFields(Position::default())) else {
        panic!("a whole key is a range");
    };
    let within = |sort_key: &[u8]| {
        let key = head_key().with_sort_key(sort_key);
        key.as_bytes() >= &range.start[..] && key.as_bytes() < &range.end.as_ref().expect("an end")[..]
    };
    assert!(within(b"") && within(b"\x01") && within(b"\x01\xff\xff\xff"));
    assert!(!within(b"\x02"));
    let next = RecordKey::new(BucketId(2), 3, b"key2", b"");
    assert!(next.as_bytes() >= &range.end.expect("an end")[..]);
}

#[test]
fn a_read_goes_on_until_the_key_is_decided() {
    let unfinished = |head: &[LwwRecord], f| Gathered {
        whole: false,
        ..key(head, f)
    };
    let gone = LwwRecord {
        timestamp: timestamp(8),
        ..LwwRecord::default()
    };
    let head = |gathered: &Gathered| decides(gathered, &Want::Head, NOW);
    assert!(head(&unfinished(&[string(5, "s")], None)));
    assert!(head(&unfinished(&[hash_head(5)], Some(field(7, "v")))));
    assert!(
        head(&unfinished(&[hash_head(5), expiry(6, 999)], None)),
        "an expired key is absent"
    );
    assert!(!head(&unfinished(&[hash_head(5)], Some(gone))));
    assert!(!head(&unfinished(&[], None)));
    assert!(head(&key(&[], None)));
    // What was read is a part.
    let all_fields = Want::AllFields(Position::default());
    assert!(decides(&unfinished(&[hash_head(5)], None), &all_fields, NOW));
}

#[test]
fn an_update_that_replaces_whatever_was_there_reads_the_head_alone() {
    let set = |expiry, return_old| {
        want_of(&Update::Set {
            value: bytes("s"),
            expiry,
            return_old,
        })
    };
    assert_eq!(set(ExpiryChange::Clear, false), Want::Fields(Vec::new()));
    assert_eq!(set(ExpiryChange::Clear, true), Want::Head);
    assert_eq!(
        set(ExpiryChange::Keep, false),
        Want::Head,
        "a hash whose fields are gone has no expiry to keep"
    );
}
