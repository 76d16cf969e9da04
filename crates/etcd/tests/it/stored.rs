//! The stored form, which later releases must read.

use torc_etcd::InMemory;
use torc_etcd::protocol::messages::lease::{LeaseGrantRequest, LeaseResponse};
use torc_etcd::protocol::methods::Method;

use crate::bucket::Requests;
use crate::deletions;
use crate::leases::attach;

#[test]
fn the_records_have_these_bytes_for_ever() {
    let mut bucket = InMemory::default();
    bucket.0.context.time_ms = 9;
    (bucket.ask::<LeaseResponse>(Method::LeaseGrant, &LeaseGrantRequest { ttl: 2, id: 7 })).unwrap();
    bucket.put("k", "old");
    bucket.delete_prefix("k").unwrap();
    attach(&mut bucket, "k", 7).unwrap();
    let records = bucket.0.records.iter().filter(|(name, _)| name.starts_with(&[0, 1]));
    let records = Vec::from_iter(records.map(|(name, record)| (name[2], &name[8..], &record[..])));
    let expected: [(u8, &[u8], &[u8]); 11] = [
        (b'A', b"\0\0\0\0\0\0\0\x07k", b""),
        (b'D', b"\0\0\0\0\0\0\x07\xda\0\0\0\0\0\0\0\x07", b""),
        (b'K', b"k", b"\x04\0\x04\x01\x07\x01\x01"),
        (b'L', b"\0\0\0\0\0\0\0\x07", b"\x02\xda\x0f\xda\x0f\xc4\x02"),
        (b'S', b"", b"\x01\x04\0\0\0\x01\x07\0"),
        (b'V', b"k\0\0\0\0\0\0\0\0\x02\0\0\0\0", b"\x02\x01\0old"),
        (b'V', b"k\0\0\0\0\0\0\0\0\x03\0\0\0\0", b"\x02\0\0"),
        (b'V', b"k\0\0\0\0\0\0\0\0\x04\0\0\0\0", b"\x04\x01\x07v"),
        (b'W', b"\0\0\0\0\0\0\0\x02\0\0\0\0", b"\x09\0\0\0\0k"),
        (b'W', b"\0\0\0\0\0\0\0\x03\0\0\0\0", b"\x09\x01\x02\0\x03k"),
        (b'W', b"\0\0\0\0\0\0\0\x04\0\0\0\0", b"\x09\0\0\0\0k"),
    ];
    assert_eq!(records, expected);
}

#[test]
fn a_deletion_under_way_has_these_bytes_for_ever() {
    let mut bucket = InMemory::default();
    bucket.put("k1", "");
    bucket.put("k2", "");
    deletions::begin(&mut bucket, 1);
    let record = |space: u8| &bucket.0.records[&[0, 1, space, 0, 0, 0, 0, 0][..]][..];
    assert_eq!(record(b'S'), b"\x01\x03\0\0\0\x02\x06\x02");
    assert_eq!(record(b'X'), b"\x04\x01\x02k2l");
}
