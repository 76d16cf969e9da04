//! Tests of look-ups of names (storage keys): filters, the block cache and open files.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::AbstractTree;
use lsm_tree::compaction::PullDown;
use lsm_tree::table::filter::standard_bloom::Builder;

use crate::base::testing::directory;
use crate::disk::page_cache::Wait;
use crate::tables::lookup::SURE_AFTER;
use crate::tables::trees::Tables;
use crate::tables::writes::merge;

const NAMES: u32 = 40_000;

/// Flushes the even numbers as names, with values of a hundred bytes.
fn write(tables: &Tables) {
    let item = |number: u32| Ok((name(2 * number), Some(name(number).repeat(25).into())));
    tables.flush((0..NAMES).map(item)).expect("flushed");
}

fn name(number: u32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

fn cached_bytes(tables: &Tables) -> u64 {
    tables.records.read().tree.tree_config().cache.size()
}

/// Unmerged tables have a resident filter, merged ones one in pieces, and a moved one loses its own at a restart.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn every_name_is_found_and_no_other_whatever_filter_a_table_has() {
    let dir = directory();
    let open = || Tables::open(dir.path(), 1 << 20).expect("sound");
    let check = |tables: &Tables| {
        for number in 0..=2 * NAMES {
            let is_there = number % 2 == 0 && number < 2 * NAMES;
            let expected = is_there.then(|| name(number / 2).repeat(25).into());
            assert_eq!(tables.get(&name(number), Wait::Always), Ok(expected), "{number}");
        }
    };
    let tables = open();
    write(&tables);
    check(&tables);
    assert!(tables.merge().expect("moved"));
    drop(tables);
    let tables = open();
    check(&tables);
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    check(&tables);
    tables.keep_filters_within(0);
    tables.fit_indexes();
    check(&tables);
}

/// Half of the names begin alike, as those of one large collection do.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_resident_filter_knows_every_name_and_needs_no_block_cache_until_its_memory_is_wanted() {
    let dir = directory();
    let tables = Tables::open(dir.path(), 64 << 20).expect("new");
    let name = |number: u32| match number < NAMES {
        true => name(number),
        false => Bytes::from([&[7; 20][..], &name(number)].concat()),
    };
    let items = (0..2 * NAMES)
        .step_by(2)
        .map(|number| Ok((name(number), Some("1".into()))));
    tables.flush(items).expect("flushed");
    assert!(merge(&tables.records, PullDown(0, 5)).expect("merged"));
    assert!(merge(&tables.records, PullDown(5, 6)).expect("merged"));
    let passing = |first| {
        let table = Arc::clone(&tables.records.read().runs[0][0]);
        let names = (first..2 * NAMES).step_by(2).map(name);
        let passes = |name: &Bytes| {
            table
                .may_hold(name, Builder::get_hash(name), Wait::Always)
                .expect("sound")
        };
        names.filter(passes).count() as u32
    };
    let cached = cached_bytes(&tables);
    let pinned = tables.pinned_bytes();
    assert_eq!(passing(0), NAMES);
    assert!(passing(1) < NAMES / 50);
    assert_eq!(cached_bytes(&tables), cached);

    tables.keep_filters_within(0);
    tables.fit_indexes();
    assert!(tables.pinned_bytes() < pinned - u64::from(NAMES));
    assert_eq!(passing(0), NAMES);
    assert!(cached_bytes(&tables) > cached + u64::from(NAMES));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn random_reads_leave_the_block_cache_to_filters_and_indexes_and_reads_in_order_use_it() {
    let dir = directory();
    let tables = Tables::open(dir.path(), 64 << 20).expect("new");
    write(&tables);
    let read = |number| assert!(tables.get(&name(2 * number), Wait::Always).expect("sound").is_some());
    (0..NAMES).for_each(|step| read(step * 7_919 % NAMES));
    assert!(cached_bytes(&tables) < 100_000, "{} of 4 MB", cached_bytes(&tables));
    (0..NAMES).for_each(read);
    assert!(cached_bytes(&tables) > 4_000_000);
}

#[test]
fn a_sample_stands_for_all_entries_though_some_blocks_hold_many_more_than_others() {
    let dir = directory();
    let tables = Tables::open(dir.path(), 1 << 20).expect("new");
    let item = |number: u32| {
        Ok((
            name(number),
            Some(vec![1; if number < NAMES / 2 { 30 } else { 300 }].into()),
        ))
    };
    tables.flush((0..NAMES).map(item)).expect("flushed");
    let sample = tables.records.read().runs[0][0].sample(128, 1_024).expect("sound");
    let (short, long): (Vec<_>, Vec<_>) = sample.iter().partition(|(of, _)| of[..] < name(NAMES / 2)[..]);
    for half in [short, long] {
        let entries: f64 = half.iter().map(|(_, weight)| weight).sum();
        assert!((17_000.0..23_000.0).contains(&entries), "{entries}");
    }
    assert!(sample.len() <= 1_024 + 128);
}

/// Otherwise a salvage would lose the intact records of older tables.
#[test]
fn a_damaged_block_hides_no_name_that_its_filter_rules_out() {
    let dir = directory();
    let tables = Tables::open(dir.path(), 1 << 20).expect("new");
    let older = std::iter::once(Ok((name(1), Some(name(1)))));
    tables.flush(older).expect("flushed");
    write(&tables);
    let file = File::options().write(true).open(&tables.files()[&1].path);
    file.and_then(|file| file.write_all_at(b"damage", 100))
        .expect("writable");
    for number in 1..=SURE_AFTER {
        assert!(
            tables
                .get(&name(1_000 * number), Wait::Always)
                .expect("sound")
                .is_some()
        );
    }
    assert!(tables.get(&name(2), Wait::Always).is_err());
    assert_eq!(tables.get(&name(1), Wait::Always), Ok(Some(name(1))));
}

#[test]
#[ignore = "needs Linux: cargo xtask ci slow-tests"]
fn a_replaced_table_stays_open_no_longer() {
    let dir = directory();
    let tables = Tables::open(dir.path(), 1 << 20).expect("new");
    write(&tables);
    assert!(tables.get(&name(2), Wait::Always).expect("sound").is_some());
    let open_tables = || {
        let handles = std::fs::read_dir("/proc/self/fd").expect("readable").flatten();
        let files = handles.filter_map(|handle| std::fs::read_link(handle.path()).ok());
        files.filter(|file| file.starts_with(dir.path())).count()
    };
    assert_eq!(open_tables(), 2, "one handle for look-ups, and one to save the file");
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    assert_eq!(open_tables(), 1, "only the new table is held");
}
