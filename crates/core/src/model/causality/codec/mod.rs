//! The record encoding, used on disk, between nodes and in Merkle hashes. It is canonical: equal records have equal
//! bytes, and any other encoding of a record is rejected.
//! ```text
//! | version u8 | form u8 | body (v1, v2) | CRC32C u32 LE of everything before |
//! ```
//!
//! Version 2 adds when each entry of the version vector last grew, 3 more room for request ids, 4 counters and sets,
//! and 5 observed removes.

use bytes::Bytes;
use twox_hash::XxHash3_128;

use crate::base::cursor::{Cursor, Malformed, crc32c};
#[cfg(doc)]
use crate::model::causality::SiblingsRecord;
use crate::model::causality::codec::long_form::LongForm;
use crate::model::causality::codec::requests::Form;
use crate::model::causality::{LwwRecord, Payload, Record};
use crate::model::key::RecordKey;

mod long_form;
mod requests;
pub(crate) mod v1;
mod v2;
mod v3;
mod v4;
mod v5;

/// The version of a record without growth times.
pub const VERSION: u8 = 1;
/// The version of a record with growth times.
pub(crate) const VERSION_TIMED: u8 = 2;
/// The version of a record that remembers many requests, or has a request record with a nonzero `ahead_ms`.
pub(crate) const VERSION_MARKED: u8 = 3;
/// The version of a record that only a merging bucket can hold.
pub(crate) const VERSION_MERGING: u8 = 4;
/// The version of a record with observed removes.
pub(crate) const VERSION_OBSERVED: u8 = 5;
const CHECKSUM_BYTES: usize = 4;
/// What a store keeps in place of a lost record. Its checksum is wrong, so every release takes it for damaged.
pub const LOST: &[u8] = b"\x01lost\0\0\0\0";

/// Why bytes are no record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CodecError {
    /// The checksum does not match: the bytes are not what was written.
    #[error("the record's checksum does not match")]
    BadChecksum,
    /// Written by a version of Torc that this one does not know.
    #[error("the record has version {0}, which this node does not know")]
    BadVersion(u8),
    /// The checksum matches, but this is not the form of a record: whoever wrote it has a bug.
    #[error("the record is malformed")]
    Malformed,
}

impl From<Malformed> for CodecError {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

/// The stored form of `record`.
#[must_use]
pub fn encode(record: &Record) -> Vec<u8> {
    let mut out = Vec::with_capacity(v1::bytes_expected(record));
    append(record, &mut out);
    out
}

/// Appends the stored form of `record` to `out`.
pub fn encode_into(record: &Record, out: &mut Vec<u8>) {
    out.reserve(v1::bytes_expected(record));
    append(record, out);
}

/// Appends the length of the stored form of `record` as a little-endian `u32`, and then that form.
pub(crate) fn encode_with_length(record: &Record, out: &mut Vec<u8>) {
    let length_at = out.len();
    out.extend_from_slice(&[0; 4]);
    encode_into(record, out);
    let length = (out.len() - length_at - 4) as u32;
    out[length_at..length_at + 4].copy_from_slice(&length.to_le_bytes());
}

/// Appends the stored form of [`Record::plain`] with this value to `out`.
pub fn encode_plain_into(value: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.push(VERSION);
    // The value comes last.
    v1::push(&Record::plain(Bytes::new()), out);
    out.extend_from_slice(value);
    let checksum = crc32c(&out[start..]);
    out.extend_from_slice(&checksum.to_le_bytes());
}

/// Reads a stored form. Values are slices of `bytes` and keep all of it in memory: a caller that keeps a record for
/// long copies them first.
///
/// # Errors
/// [`CodecError`]: the record is unknown, which is not the same as absent.
pub fn decode(bytes: &Bytes) -> Result<Record, CodecError> {
    decode_within(bytes, bytes, usize::MAX)
}

/// [`decode`] in bounded memory: each list of the record, such as its siblings, may have `items_max` items.
///
/// # Errors
/// As [`decode`]; a longer list is malformed.
pub fn decode_bounded(bytes: &Bytes, items_max: usize) -> Result<Record, CodecError> {
    decode_within(bytes, bytes, items_max)
}

/// Values are sliced from `values`, which is either `bytes` or empty.
fn decode_within(bytes: &[u8], values: &Bytes, items_max: usize) -> Result<Record, CodecError> {
    let body = verified(bytes)?;
    Ok(read_body(body[0], values, Cursor::within(body, items_max))?)
}

/// A stored form without its checksum, if that and the version are right.
#[inline]
fn verified(bytes: &[u8]) -> Result<&[u8], CodecError> {
    let version = *bytes.first().ok_or(CodecError::Malformed)?;
    if !(VERSION..=VERSION_OBSERVED).contains(&version) {
        return Err(CodecError::BadVersion(version));
    }
    let end = bytes
        .len()
        .checked_sub(CHECKSUM_BYTES)
        .filter(|&end| end >= 2)
        .ok_or(CodecError::Malformed)?;
    if crc32c(&bytes[..end]).to_le_bytes() != bytes[end..] {
        return Err(CodecError::BadChecksum);
    }
    Ok(&bytes[..end])
}

/// [`decode`] without the checksum, for a stored form that this process has encoded and kept in memory. Values are
/// copied. `None` if it is malformed.
#[must_use]
#[inline]
pub fn decode_kept(bytes: &[u8]) -> Option<Record> {
    if bytes.get(1)? & v1::LWW_CONTENT_TYPE == 0
        && let Some((mut record, data)) = lend_kept(bytes)
    {
        match &mut record.payload {
            Payload::Value(value) => value.data = Bytes::copy_from_slice(data),
            _ if data.is_empty() => {}
            _ => return None,
        }
        return Some(Record::Lww(record));
    }
    let (body, _) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
    read_body(*body.first()?, &Bytes::copy_from_slice(body), Cursor::new(body)).ok()
}

/// Like [`decode_kept`], but the record's value and content type are left empty, and the value's bytes are lent beside
/// it. `None` unless it is a last-writer-wins record of version 1.
#[inline]
pub(crate) fn lend_kept(bytes: &[u8]) -> Option<(LwwRecord, &[u8])> {
    let (body, _) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
    let mut cursor = Cursor::new(body);
    let version = cursor.u8().ok()?;
    let form = cursor.u8().ok()?;
    if version != VERSION || form & v1::LWW == 0 {
        return None;
    }
    let record = v1::read_lww_up_to_value(&Bytes::new(), &mut cursor, form, Form::Plain).ok()?;
    Some((record, &body[cursor.at()..]))
}

#[inline]
fn read_body(version: u8, values: &Bytes, cursor: Cursor<'_>) -> Result<Record, Malformed> {
    Ok(match version {
        VERSION_OBSERVED => Record::Lww(v5::read(values, cursor)?),
        VERSION_MERGING => Record::Lww(v4::read(values, cursor)?),
        VERSION_MARKED => v3::read(values, cursor)?,
        VERSION_TIMED => Record::Siblings(v2::read(values, cursor)?),
        _ => v1::read(values, cursor)?,
    })
}

/// [`decode`] for a record that a node will work with, whatever its source. States that no write can produce or
/// overwrite are repaired ([`LwwRecord::healed`], [`SiblingsRecord::healed`]).
///
/// # Errors
/// As [`decode`].
pub fn read(bytes: &Bytes) -> Result<Record, CodecError> {
    read_within(bytes, usize::MAX)
}

/// [`read`] of a record from a client. The work grows with the square of its siblings, entries and request records, so
/// each of these lists may have `items_max` items.
///
/// # Errors
/// As [`decode`]; a longer list is malformed.
pub fn read_within(bytes: &Bytes, items_max: usize) -> Result<Record, CodecError> {
    decode_within(bytes, bytes, items_max).map(healed)
}

/// [`read`] that copies the values, and so keeps nothing of `bytes` in memory. `None` for any [`CodecError`].
#[inline]
pub(crate) fn read_copying(bytes: &[u8]) -> Option<Record> {
    verified(bytes).ok()?;
    decode_kept(bytes).map(healed)
}

/// [`read`] that leaves all values and content types empty, and so borrows nothing. The checksum still covers them.
///
/// # Errors
/// As [`decode`].
pub fn read_without_values(bytes: &[u8]) -> Result<Record, CodecError> {
    decode_within(bytes, &Bytes::new(), usize::MAX).map(healed)
}

fn healed(record: Record) -> Record {
    match record {
        Record::Lww(record) => Record::Lww(record.healed()),
        Record::Siblings(record) => Record::Siblings(record.healed()),
    }
}

/// What a Merkle leaf XORs: XXH3-128 of `bucket id u32 LE ‖ length of the name u32 LE ‖ name ‖ stored form`.
/// Frozen for ever: two nodes that hashed differently would repair one another without end.
#[must_use]
pub fn record_hash(key: &RecordKey, record: &Record) -> u128 {
    if let Some(long) = LongForm::of(record) {
        let mut name = Vec::with_capacity(8 + key.as_bytes().len());
        append_hashed_name(key, &mut name);
        return long.hash_after(&name);
    }
    let mut bytes = Vec::with_capacity(8 + key.as_bytes().len() + v1::bytes_expected(record));
    append_hashed_name(key, &mut bytes);
    append(record, &mut bytes);
    XxHash3_128::oneshot(&bytes)
}

/// XXH3-128 of the stored form of `record`. A long value counts only by its length: its timestamp identifies it.
pub(crate) fn seeded_hash(seed: u64, record: &Record) -> u128 {
    match LongForm::of(record) {
        Some(long) => long.hash_without_value(seed),
        None => XxHash3_128::oneshot_with_seed(seed, &encode(record)),
    }
}

/// The [`record_hash`] of what [`read`] makes of a stored form. `buffer` is overwritten, and saves an allocation.
///
/// # Errors
/// As [`decode`].
pub fn stored_hash(key: &RecordKey, stored: &[u8], buffer: &mut Vec<u8>) -> Result<u128, CodecError> {
    let record = decode_within(stored, &Bytes::new(), usize::MAX)?;
    if healed(record.clone()) != record {
        return Ok(record_hash(key, &read(&Bytes::copy_from_slice(stored))?));
    }
    Ok(kept_hash(key, stored, buffer))
}

/// The [`record_hash`] of the record that [`encode`] has made `stored` of. `buffer` is overwritten.
pub(crate) fn kept_hash(key: &RecordKey, stored: &[u8], buffer: &mut Vec<u8>) -> u128 {
    buffer.clear();
    buffer.reserve(8 + key.as_bytes().len() + stored.len());
    append_hashed_name(key, buffer);
    buffer.extend_from_slice(stored);
    XxHash3_128::oneshot(buffer)
}

fn append_hashed_name(key: &RecordKey, out: &mut Vec<u8>) {
    out.extend_from_slice(&key.bucket().0.to_le_bytes());
    out.extend_from_slice(&(key.as_bytes().len() as u32).to_le_bytes());
    out.extend_from_slice(key.as_bytes());
}

fn append(record: &Record, out: &mut Vec<u8>) {
    let start = out.len();
    match record {
        Record::Lww(record) if let Some(observed) = &record.observed => {
            out.push(VERSION_OBSERVED);
            v5::push(record, observed, out);
        }
        Record::Lww(record) if record.needs_merging() => {
            out.push(VERSION_MERGING);
            v4::push(record, out);
        }
        _ if requests::form_of(record.marks()) == Form::Whole => {
            out.push(VERSION_MARKED);
            v3::push(record, out);
        }
        Record::Siblings(timed) if !timed.growth.is_empty() => {
            out.push(VERSION_TIMED);
            v2::push(timed, out);
        }
        Record::Siblings(_) | Record::Lww(_) => {
            out.push(VERSION);
            v1::push(record, out);
        }
    }
    let checksum = crc32c(&out[start..]);
    out.extend_from_slice(&checksum.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::id::{ActorEpoch, ActorId, BucketId, ClientRequestId, NodeId};
    use crate::base::time::{Hlc, Wall};
    use crate::model::causality::arbitrary::{record, record_key};
    use crate::model::causality::request_records::ReplacedRequest;
    use crate::model::causality::{
        Context, Dot, Expiry, LwwRecord, Payload, RequestRecord, RequestRecords, SiblingsRecord, Timestamp, Value,
        Version,
    };

    fn actor(node: u32) -> ActorId {
        ActorId {
            node: NodeId(node),
            actor_epoch: ActorEpoch(0x1112_1314_1516_1718),
            key_epoch: 300,
        }
    }

    fn mark(node: u32) -> RequestRecord {
        let id = ClientRequestId::parse("req-1").expect("legal");
        RequestRecord {
            order: Hlc(0x10),
            ahead_ms: 0,
            id,
            body: 0x2122_2324_2526_2728,
            dot: Dot {
                actor: actor(node),
                counter: 1,
            },
        }
    }

    fn lww(data: &'static [u8]) -> LwwRecord {
        let timestamp = Timestamp {
            hlc: Hlc(0x0102_0304_0506_0708),
            dot: Dot {
                actor: actor(1),
                counter: 5,
            },
        };
        LwwRecord {
            timestamp,
            payload: Payload::Value(Value::plain(Bytes::from_static(data))),
            ..LwwRecord::default()
        }
    }

    fn full_lww() -> Record {
        let mut record = lww(b"v");
        record.payload = Payload::Value(Value {
            data: "v".into(),
            content_type: "text/plain".into(),
        });
        record.cleared_at = Hlc(3);
        record.expiry = Expiry {
            timestamp: Timestamp {
                hlc: Hlc(4),
                dot: Dot {
                    actor: actor(2),
                    counter: 6,
                },
            },
            at: Some(Wall(1_000)),
        };
        record.mark(mark(1));
        Record::Lww(record)
    }

    fn full_siblings() -> Record {
        let mut record = SiblingsRecord::default();
        let version = |payload, expires_at| Version {
            payload,
            written_at: Hlc(0x55),
            expires_at,
        };
        let value = Payload::Value(Value {
            data: "red".into(),
            content_type: "text/plain".into(),
        });
        record.put(
            &Context::new(),
            Dot {
                actor: actor(1),
                counter: 1,
            },
            version(value, Some(Wall(1_000))),
        );
        record.put(
            &Context::new(),
            Dot {
                actor: actor(2),
                counter: 7,
            },
            version(Payload::Tombstone, None),
        );
        record.mark(mark(1));
        Record::Siblings(record)
    }

    fn timed_siblings() -> SiblingsRecord {
        let Record::Siblings(mut record) = full_siblings() else {
            panic!("another kind")
        };
        record.growth.record(actor(1), Wall(1_000));
        record.growth.record(actor(2), Wall(300));
        record
    }

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn records_have_these_bytes_for_ever() {
        assert_eq!(
            hex(&encode(&Record::Lww(lww(b"hello")))),
            "01050807060504030201010000001817161514131211ac02050068656c6c6f1c0468d9"
        );
        assert_eq!(
            hex(&encode(&full_lww())),
            "01bd0807060504030201010000001817161514131211ac0205030000000000000004000000000000000200000018171615141312\
             11ac0206e807011000000000000000057265712d312827262524232221010000001817161514131211ac02010a746578742f706c\
             61696e76fbdca04a"
        );
        assert_eq!(
            hex(&encode(&full_siblings())),
            "010002010000001817161514131211ac0201020000001817161514131211ac02000101070200010e5500000000000000e8070a74\
             6578742f706c61696e037265640107005500000000000000011000000000000000057265712d3128272625242322210001e5d32931"
        );
    }

    #[test]
    fn a_record_that_says_when_it_grew_has_these_bytes_for_ever() {
        assert_eq!(
            hex(&encode(&Record::Siblings(timed_siblings()))),
            "020002010000001817161514131211ac0201020000001817161514131211ac02000101070200010e5500000000000000e8070a74\
             6578742f706c61696e037265640107005500000000000000011000000000000000057265712d31282726252423222100010200e8\
             0701ac0224ad01c5"
        );
    }

    #[test]
    fn a_record_that_remembers_many_requests_has_these_bytes_for_ever() {
        let ahead = RequestRecord {
            ahead_ms: 300,
            ..mark(1)
        };
        let replaced = [300, 1_000].map(|order| ReplacedRequest {
            order: Hlc(order),
            ahead_ms: 7,
            hash: 0x3132_3334_3536_3738,
        });
        let marks = RequestRecords::from_sorted(vec![ahead], replaced.to_vec()).expect("sorted");
        let mut siblings = timed_siblings();
        siblings.marks = marks.clone();
        let lww = LwwRecord { marks, ..lww(b"hello") };
        assert_eq!(
            hex(&encode(&Record::Siblings(siblings))),
            "030002010000001817161514131211ac0201020000001817161514131211ac02000101070200010e5500000000000000e8070a74\
             6578742f706c61696e037265640107005500000000000000011000000000000000ac02057265712d312827262524232221000102\
             ac02073837363534333231bc050738373635343332310200e80701ac021e77ef74"
        );
        assert_eq!(
            hex(&encode(&Record::Lww(lww))),
            "03050807060504030201010000001817161514131211ac0205011000000000000000ac02057265712d3128272625242322210100\
             00001817161514131211ac020102ac02073837363534333231bc0507383736353433323168656c6c6f35d9bfba"
        );
    }

    #[test]
    fn a_record_with_observed_removes_has_these_bytes_for_ever() {
        use crate::model::causality::{Fold, Lifetime, Step, Writes};
        let step = |clock, count, sum| Step {
            clock: Hlc(clock),
            count,
            sum,
        };
        let lifetime = Lifetime {
            set_at: Hlc(7),
            ends_at: Wall(1_000),
        };
        let share = Writes {
            taken: step(8, 1, 5),
            ..Writes::under(lifetime, step(9, 2, -3))
        };
        let mut record = lww(b"1");
        let began = record.timestamp;
        record.change_observed(|observed| {
            observed.floor = Hlc(2);
            observed.fold = Some(Fold { into: began, sum: 40 });
            observed.lifetime = Some(lifetime);
            observed.merge_share(began, &share);
            observed.merge_writer(NodeId(3), &Writes::under(Lifetime::UNSET, Step::at(Hlc(6))));
        });
        assert_eq!(
            hex(&encode(&Record::Lww(record))),
            "0503020807060504030201010000001817161514131211ac0205500007e9070108070605040302010100000018171615141312\
             11ac0205090205000208010a00000107e907010103060000000000010000010000050807060504030201010000001817161514\
             131211ac02050031330027e4"
        );
    }

    #[test]
    fn moments_of_growth_are_of_the_context_and_there_is_one() {
        let good = encode(&Record::Siblings(timed_siblings()));
        let body = |bytes: &[u8]| bytes[..bytes.len() - CHECKSUM_BYTES].to_vec();
        let untimed = encode(&full_siblings());
        let mut empty = body(&untimed);
        empty[0] = VERSION_TIMED;
        empty.push(0);
        assert_eq!(decode(&sealed(empty)), Err(CodecError::Malformed), "no moment");
        let mut twice = body(&good);
        let last = twice.len() - 1;
        // The second growth time names the first actor too.
        twice[last - 2] = 0;
        assert_eq!(decode(&sealed(twice)), Err(CodecError::Malformed), "not sorted");
        let mut unknown_actor = timed_siblings();
        unknown_actor.mark(mark(3));
        unknown_actor.growth.record(actor(3), Wall(5));
        let bytes = Bytes::from(encode(&Record::Siblings(unknown_actor)));
        assert_eq!(
            decode(&bytes),
            Err(CodecError::Malformed),
            "of an actor that the context does not name"
        );
    }

    #[test]
    fn a_merkle_hash_is_the_same_for_ever() {
        let key = RecordKey::new(BucketId(7), 9, b"key", b"sort");
        assert_eq!(
            format!("{:032x}", record_hash(&key, &full_siblings())),
            "a9bff62eb193a3d82636702a3b506991"
        );
    }

    #[test]
    fn a_small_value_costs_less_than_forty_bytes_of_overhead() {
        let data = &[7_u8; 100];
        let mut record = lww(data);
        assert!(encode(&Record::Lww(record.clone())).len() - data.len() < 40);
        record.expiry = Expiry {
            timestamp: record.timestamp,
            at: Some(Wall(1_800_000_000_000)),
        };
        assert!(encode(&Record::Lww(record)).len() - data.len() < 40);
    }

    #[test]
    fn bytes_are_refused_by_cause() {
        let good = encode(&full_siblings());
        let mut flipped = good.clone();
        flipped[20] ^= 1;
        assert_eq!(decode(&Bytes::from(flipped)), Err(CodecError::BadChecksum));
        let mut newer = good.clone();
        newer[0] = 6;
        assert_eq!(decode(&Bytes::from(newer)), Err(CodecError::BadVersion(6)));
        assert_eq!(decode(&Bytes::new()), Err(CodecError::Malformed));
        let mut longer = good[..good.len() - 4].to_vec();
        longer.push(0);
        assert_eq!(decode(&sealed(longer)), Err(CodecError::Malformed));
    }

    #[test]
    fn values_are_slices_of_the_input() {
        let bytes = Bytes::from(encode(&Record::Lww(lww(b"some value"))));
        let Record::Lww(record) = decode(&bytes).expect("just encoded") else {
            panic!("another kind")
        };
        let Payload::Value(value) = record.payload else {
            panic!("another payload")
        };
        assert!(bytes.as_ptr_range().contains(&value.data.as_ptr()));
    }

    fn sealed(mut bytes: Vec<u8>) -> Bytes {
        bytes.extend_from_slice(&crc32c(&bytes).to_le_bytes());
        Bytes::from(bytes)
    }

    proptest! {
        #[test]
        fn a_record_gives_itself_back(record in record()) {
            prop_assert_eq!(decode(&Bytes::from(encode(&record))), Ok(record));
        }

        #[test]
        fn a_kept_record_gives_itself_back_and_lends_its_value(record in record()) {
            let stored = Bytes::from(encode(&record));
            prop_assert_eq!(decode_kept(&stored), Some(record.clone()));
            prop_assert_eq!(read_copying(&stored), read(&stored).ok());
            let plain = if stored[0] == VERSION { record.as_lww() } else { None };
            let expected = plain.map(|record| match &record.payload {
                Payload::Value(value) => {
                    let payload = Payload::Value(Value::plain(Bytes::new()));
                    (LwwRecord { payload, ..record.clone() }, &value.data[..])
                }
                _ => (record.clone(), &[][..]),
            });
            prop_assert_eq!(lend_kept(&stored), expected);
        }

        #[test]
        fn encoding_into_a_buffer_appends_the_same_bytes(record in record()) {
            let mut out = b"before".to_vec();
            encode_into(&record, &mut out);
            prop_assert_eq!(&out[6..], &encode(&record)[..]);
        }

        #[test]
        fn a_plain_value_is_encoded_like_its_record(value: Vec<u8>) {
            let mut out = b"before".to_vec();
            encode_plain_into(&value, &mut out);
            prop_assert_eq!(&out[6..], &encode(&Record::plain(value.into()))[..]);
        }

        #[test]
        fn one_flipped_bit_is_noticed(record in record(), at: prop::sample::Index, bit in 0_u8..8) {
            let mut bytes = encode(&record);
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
            prop_assert!(decode(&Bytes::from(bytes)).is_err());
        }

        /// Altered bytes with a valid checksum may decode only if they are the canonical form of a record.
        #[test]
        fn altered_bytes_are_refused_or_canonical(
            record in record(),
            at: prop::sample::Index,
            to in prop_oneof![0_u8..8, any::<u8>()],
            how in 0..3,
        ) {
            let mut bytes = encode(&record);
            bytes.truncate(bytes.len() - CHECKSUM_BYTES);
            let at = 1 + at.index(bytes.len() - 1);
            match how {
                0 => bytes[at] = to,
                1 => bytes.insert(at, to),
                _ => bytes.truncate(at),
            }
            let bytes = sealed(bytes);
            if let Ok(record) = decode(&bytes) {
                prop_assert_eq!(encode(&record), bytes);
            }
        }

        #[test]
        fn no_sealed_bytes_panic(
            version in VERSION..=VERSION_OBSERVED,
            form in prop_oneof![Just(0_u8), any::<u8>()],
            rest in prop::collection::vec(prop_oneof![0_u8..4, any::<u8>()], 0..200),
        ) {
            let mut bytes = vec![version, form];
            bytes.extend_from_slice(&rest);
            let bytes = sealed(bytes);
            if let Ok(record) = decode(&bytes) {
                prop_assert_eq!(encode(&record), bytes);
            }
        }

        #[test]
        fn different_records_hash_differently(a in record(), b in record(), key in record_key()) {
            prop_assert_eq!(a == b, record_hash(&key, &a) == record_hash(&key, &b));
        }
    }
}
