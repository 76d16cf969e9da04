//! Tests of reading and writing value files, and what the other tests of those share.

use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;
use itertools::Itertools;
use proptest::prelude::*;
use tempfile::TempDir;
use torc_core::base::id::BucketId;
use torc_core::base::random::Random;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::outline::Depth;
use torc_core::model::storage::{Direction, StoreError};

use super::{CACHE_BYTES, new};
use crate::disk::page_cache::{Allowance, Wait};
use crate::tables::entries::Stored;
use crate::tables::trees::Tables;
use crate::values::file_name::FileName;
use crate::values::frame::Frame;
use crate::values::pointer::{MARK, Pointer};
use crate::values::reader::Remains;

pub(super) fn reopened(dir: &TempDir, tables: Tables) -> Tables {
    drop(tables);
    Tables::open(dir.path(), CACHE_BYTES).expect("opened")
}

/// Names are in the order of their numbers.
pub(crate) fn name(number: u64) -> Bytes {
    RecordKey::new(BucketId(2), number, b"k", b"").to_bytes()
}

/// A long record that does not compress.
pub(super) fn stored(number: u64, version: u64) -> Bytes {
    let mut random = Random::new(number << 20 | version);
    let words = Vec::from_iter((0..520).map(|_| random.next_u64().to_le_bytes()));
    codec::encode(&Record::plain(words.into_flattened().into())).into()
}

pub(crate) fn write(tables: &Tables, numbers: impl IntoIterator<Item = u64>, version: u64) {
    let items = (numbers.into_iter()).map(|number| Ok((name(number), Some(stored(number, version)))));
    tables.flush(items).expect("flushed");
}

pub(super) fn read(tables: &Tables, number: u64) -> Result<Option<Bytes>, StoreError> {
    tables.get(&name(number), Wait::Always)
}

pub(crate) fn assert_holds(tables: &Tables, numbers: impl IntoIterator<Item = u64>, version: u64) {
    for number in numbers {
        assert!(read(tables, number) == Ok(Some(stored(number, version))), "{number}");
    }
}

pub(super) fn paths(tables: &Tables) -> Vec<PathBuf> {
    tables.values.files().0.iter().map(|file| file.path.clone()).collect()
}

/// Whether a scan for outlines finds one, for each record.
pub(super) fn are_outlined(tables: &Tables) -> Vec<bool> {
    let entries = tables.scan(
        b"",
        None,
        Direction::Forwards,
        Depth::Outline,
        Allowance::UNLIMITED,
        |_| true,
    );
    let found = entries.filter_map(|entry| entry.expect("readable").1);
    found
        .map(|found| matches!(found.stored(), Stored::Outline(_)))
        .collect()
}

#[test]
fn values_of_all_lengths_come_back_also_after_a_start() {
    let (dir, tables) = new(&[]);
    let lengths = [1, 4_095, 4_096, 16_385, 3 << 20];
    let values = lengths.map(|length| Bytes::from(vec![7; length]));
    // This one looks like a pointer.
    let values = [&values[..], &[Bytes::from_static(&[MARK, 0, 1, 1])]].concat();
    let items = (1_000..)
        .zip(&values)
        .map(|(at, value)| Ok((name(at), Some(value.clone()))));
    tables.flush(items).expect("flushed");
    write(&tables, 0..600, 1);
    assert!(tables.blob_files().is_empty());
    let check = |tables: &Tables| {
        assert_holds(tables, 0..600, 1);
        assert!(
            (1_000..)
                .zip(&values)
                .all(|(at, value)| read(tables, at) == Ok(Some(value.clone())))
        );
        assert!(
            super::records(tables)
                .skip(600)
                .map(|it| it.expect("readable").1)
                .eq(values.clone())
        );
    };
    check(&tables);
    check(&reopened(&dir, tables));
}

#[test]
fn a_scan_for_outlines_reads_no_value_file() {
    let (dir, tables) = new(&[]);
    write(&tables, 0..3, 1);
    let tables = reopened(&dir, tables);
    std::fs::write(&paths(&tables)[0], "").expect("writable");
    for (number, entry) in (0..).zip(tables.scan(
        b"",
        None,
        Direction::Forwards,
        Depth::Outline,
        Allowance::UNLIMITED,
        |_| true,
    )) {
        let found = entry.expect("readable").1.expect("a record");
        let Stored::Outline(outline) = found.stored() else {
            panic!("{number} was read")
        };
        let key = RecordKey::from_bytes(&name(number)).expect("a key");
        let whole = stored(number, 1);
        assert_eq!(Ok(outline.hash), codec::stored_hash(&key, &whole, &mut Vec::new()));
        assert_eq!(outline.bytes, whole.len());
    }
}

#[test]
fn a_value_file_and_a_pointer_have_these_bytes_for_ever() {
    let (_dir, tables) = new(&[]);
    let item = Ok((Bytes::from_static(b"ab"), Some(Bytes::from_static(&[MARK]))));
    tables.flush(std::iter::once(item)).expect("flushed");
    let path = &paths(&tables)[0];
    assert!(path.ends_with("records/long-values/000000000000-000000000001-1"));
    let hex = |bytes: &[u8]| format!("{:02x}", bytes.iter().format(""));
    let frames = [
        "1112b34bd24cc3880000000000000000010200010000006162f0",
        "087bbf9bc81b7c8d000000000000000003000002000000001a",
        "a2398ca926d76e3b00000000000000000400001800000000000000000000001a000000000000003300000000000000",
        "4e61454e69470c2b000000000000000005000020000000\
         0000000000000000010000000000000001000000000000003300000000000000",
    ];
    assert_eq!(hex(&std::fs::read(path).expect("readable")), frames.concat());
    let entry = tables.records.read().find(0, b"ab", Wait::Always).expect("readable");
    assert_eq!(hex(&entry.expect("flushed").value), "f000011a");
}

/// The contents of a file with 300 values, and its name.
fn sample_file() -> &'static (Vec<u8>, FileName) {
    static FILE: std::sync::OnceLock<(Vec<u8>, FileName)> = std::sync::OnceLock::new();
    FILE.get_or_init(|| {
        let (_dir, tables) = new(&[]);
        let items = (0..300).map(|number| Ok((name(number), Some(Bytes::from_static(&[MARK])))));
        tables.flush(items).expect("flushed");
        let file = &tables.values.files().0[0];
        (std::fs::read(&file.path).expect("readable"), file.name)
    })
}

fn spoil(bytes: &mut [u8], Range { start, end }: Range<usize>, with: u8) {
    let end = end.min(bytes.len());
    bytes[start.min(end)..end].fill(with);
}

proptest! {
    #[test]
    fn no_bytes_make_a_decoder_panic(bytes: Vec<u8>) {
        let _ = (Pointer::decode(&[&[MARK], &bytes[..]].concat()), Frame::decode(&bytes));
        prop_assert_eq!(Remains::within(bytes, sample_file().1).frames.iter().count(), 0);
    }

    #[test]
    fn damage_costs_only_the_values_that_it_touches(start in 0..14_000_usize, length in 1..400_usize, with: u8) {
        let (intact, file_name) = sample_file();
        let mut bytes = intact.clone();
        spoil(&mut bytes, start..start + length, with);
        let remains = Remains::within(bytes, *file_name);
        let frame_bytes = remains.frames.iter().next().map_or(1, |frame| frame.whole.len());
        prop_assert!(remains.frames.iter().count() + length / frame_bytes + 2 >= 300);
        prop_assert!(remains.frames.iter().all(|frame| name(frame.number) == frame.name));
    }
}
