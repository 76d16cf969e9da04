//! The record table against a plain map, and its bounds on memory.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::model::page::Direction;

fn name(number: u64) -> Name {
    Name::copy_from_slice(&number.to_be_bytes())
}

fn get(table: &Table, number: u64) -> Option<Option<Bytes>> {
    let name = name(number);
    table.get(&name, table.hasher().hash(&name), &mut Scratch::default())
}

fn limited(bytes_max: u64) -> TableCache {
    let cache = TableCache::default();
    cache.limit(bytes_max);
    cache
}

#[derive(Clone, Debug)]
enum Action {
    Read(u64),
    Write(u64, Option<usize>),
    Scan(Direction),
    Log,
    Store,
}

fn action() -> impl Strategy<Value = Action> {
    let length = prop_oneof![0..3_usize, Just(300), Just(1_024), Just(1_025)];
    prop_oneof![
        4 => (0..12_u64).prop_map(Action::Read),
        4 => (0..12_u64, proptest::option::of(length)).prop_map(|(number, length)| Action::Write(number, length)),
        1 => Just(Action::Scan(Direction::Forwards)),
        1 => Just(Action::Scan(Direction::Backwards)),
        2 => Just(Action::Log),
        2 => Just(Action::Store),
    ]
}

fn apply(records: &mut BTreeMap<Name, Bytes>, (name, value): Write) {
    match value {
        Some(value) => records.insert(name, value),
        None => records.remove(&name),
    };
}

proptest! {
    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn reads_and_scans_show_the_latest_writes_however_far_the_store_lags(
        actions in vec(action(), 0..200),
        bytes_max in prop_oneof![Just(0_u64), 200..20_000_u64],
    ) {
        let mut table = Table::new(&limited(bytes_max), 7);
        let mut latest = BTreeMap::new();
        let mut store = BTreeMap::new();
        let mut log = Vec::<Vec<Write>>::new();
        let mut stored = 0;
        for (step, action) in actions.into_iter().enumerate() {
            match action {
                Action::Read(number) => {
                    let found = get(&table, number).unwrap_or_else(|| {
                        let found = store.get(&name(number)).cloned();
                        table.fill(&name(number), found.as_deref());
                        found
                    });
                    prop_assert_eq!(found.as_ref(), latest.get(&name(number)));
                }
                Action::Write(number, length) => {
                    let write = (name(number), length.map(|length| Bytes::from(vec![step as u8; length])));
                    let value = write.1.as_deref().map(Bytes::copy_from_slice);
                    table.write(vec![(name(number), value)]);
                    apply(&mut latest, write);
                }
                Action::Scan(direction) => {
                    let range = Range { direction, ..Range::forwards(name(2), name(10), 100) };
                    let page = |records: &BTreeMap<Name, Bytes>| {
                        let within = direction.over(records.range::<Name, _>(range.names()));
                        Page::first(within.map(|(name, value)| (name.clone(), value.clone())), 100, direction)
                    };
                    prop_assert_eq!(table.over(page(&store), &range), page(&latest));
                }
                Action::Log if table.open_bytes() > 0 => {
                    let mut entry = Vec::<Write>::new();
                    table.log(|data| {
                        let mut rest = &data[..];
                        while let Some((name, value)) = take_change(&mut rest) {
                            assert!(entry.iter().all(|(earlier, _)| earlier != name), "a name is logged once");
                            entry.push((Name::copy_from_slice(name), value.map(Bytes::copy_from_slice)));
                        }
                        101 + log.len() as u64
                    });
                    log.push(entry);
                }
                Action::Store if stored < log.len() => {
                    log[stored].iter().for_each(|write| apply(&mut store, write.clone()));
                    stored += 1;
                    table.on_stored(100 + stored as u64);
                }
                Action::Log | Action::Store => {}
            }
        }
    }
}

#[test]
fn a_later_term_sees_nothing_of_an_earlier_one_whose_pins_end_with_it() {
    let cache = limited(1 << 20);
    let mut earlier = Table::new(&cache, 1);
    earlier.write(vec![(name(1), Some("uncommitted".into()))]);
    let later = Table::new(&cache, 2);
    assert_eq!(get(&later, 1), None);
    cache.limit(0);
    assert_eq!(get(&earlier, 1), Some(Some("uncommitted".into())));
    drop(earlier);
    cache.limit(0);
    assert_eq!(cache.usage().records, 0);
}

#[test]
fn the_records_of_an_ended_term_go_although_the_limit_is_not_reached() {
    let cache = limited(1 << 30);
    let mut tables = [Table::new(&cache, 1), Table::new(&cache, 2)];
    for (table, count) in tables.iter_mut().zip([20_000, 10]) {
        table.write(Vec::from_iter(
            (0..count).map(|number| (name(number), Some("value".into()))),
        ));
        table.log(|_| 1);
        table.on_stored(1);
    }
    let [ended, serving] = tables;
    let full = cache.usage();
    drop(ended);
    (0..100).for_each(|_| cache.limit(1 << 30));
    assert_eq!(cache.usage().records, 10);
    assert!(cache.usage().bytes < full.bytes / 100, "{:?}", cache.usage());
    assert_eq!(get(&serving, 9), Some(Some("value".into())));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_limit_holds_for_short_and_long_values_and_for_values_that_grow() {
    const BYTES_MAX: u64 = 4 << 20;
    let cache = limited(BYTES_MAX);
    let mut table = Table::new(&cache, 1);
    let mut index = 0;
    for (count, length) in [(100_000, 1), (2_000, 10_000), (50_000, 100), (100, 200_000)] {
        for number in 0..count {
            table.write(vec![(name(number), Some(vec![1; length].into()))]);
            index += 1;
            table.log(|_| index);
            table.on_stored(index);
            assert!(
                cache.usage().bytes <= BYTES_MAX + BYTES_MAX / 16,
                "{:?} with {length}",
                cache.usage()
            );
        }
        assert!(cache.usage().bytes > BYTES_MAX / 2, "{:?} with {length}", cache.usage());
    }
}

#[test]
fn records_that_are_read_again_outlast_a_stream_of_others() {
    let cache = limited(1 << 20);
    let table = Table::new(&cache, 1);
    let mut misses = 0;
    for step in 0..100_000 {
        table.fill(&name(1_000 + step), Some(&[1; 100]));
        if get(&table, step % 500).is_none() {
            table.fill(&name(step % 500), Some(&[1; 100]));
            misses += 1;
        }
    }
    assert!(misses < 1_000, "{misses} misses of 500 records");
}

#[test]
fn a_head_of_a_hundred_bytes_takes_little_more_than_two_hundred() {
    let cache = limited(u64::MAX);
    let table = Table::new(&cache, 1);
    (0..100_000_u64).for_each(|number| table.fill(format!("{number:024}").as_bytes(), Some(&[1; 104])));
    assert!(cache.usage().bytes < 100_000 * 230, "{:?}", cache.usage());
}

#[test]
fn a_prefetch_tells_which_records_the_table_lacks() {
    let table = Table::new(&limited(1 << 20), 1);
    (0..100).step_by(2).for_each(|number| table.fill(&name(number), None));
    let lacking = table.prefetch((0..100).map(name));
    assert!(lacking.into_iter().eq((1..100).step_by(2)));
}

#[test]
fn a_prefetch_finds_a_head_by_its_key_and_generation() {
    let cache = TableCache::default();
    cache.limit(1 << 20);
    let table = Table::new(&cache, 1);
    table.fill(&crate::model::names::head(1, 77, b"a"), Some(b"value"));
    let keys = || [&b"a"[..], b"b"].into_iter();
    assert_eq!(table.prefetch_heads(1, keys()), [1]);
    assert_eq!(table.prefetch_heads(2, keys()), [0, 1]);
}
