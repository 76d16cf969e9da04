//! Large trims: what their replies cost, and what happens until the sweep has done the rest.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use torc_redis::{Memory, Reply};
use torc_txn::feed::{BackupPoint, Call, Watcher};
use torc_txn::{Ending, Eviction, Job, Replies, Size};

use crate::lines::{ask, pipeline, records_in, tell, transaction};
use crate::node_forms::with_old_nodes;

/// Every hundredth has a record of its own.
pub fn member(number: usize) -> String {
    let width = if number.is_multiple_of(100) { 130 } else { 0 };
    format!("m{number:0width$}")
}

/// A command for a sorted set whose members have their numbers as scores.
pub fn zadd(key: &str, numbers: Range<usize>) -> String {
    let pairs = String::from_iter(numbers.map(|number| format!(" {number} {}", member(number))));
    format!("ZADD {key}{pairs}")
}

fn sorted_set(length: usize) -> Memory {
    let mut memory = Memory::new(None);
    for start in (0..length).step_by(1_000) {
        ask(&mut memory, &zadd("k", start..start + 1_000));
    }
    memory
}

fn list(length: usize) -> Memory {
    let mut memory = Memory::new(None);
    for start in (0..length).step_by(1_000) {
        let values = Vec::from_iter((start..start + 1_000).map(member));
        ask(&mut memory, &format!("RPUSH k {}", values.join(" ")));
    }
    memory
}

fn stream(length: usize) -> Memory {
    let mut memory = Memory::new(None);
    for number in 1..=length {
        ask(&mut memory, &format!("XADD k {number} f {}", member(number)));
    }
    memory
}

/// Sweeps, and empties the key by a command that takes a few elements. That deletes only the records that it can reach.
pub fn assert_nothing_is_left(memory: &mut Memory, key: &str, pop: &str) {
    memory.sweep();
    assert_eq!(records_in(memory, b'N'), 0);
    while ask(memory, &format!("EXISTS {key}")) == "1" {
        ask(memory, pop);
    }
    assert_eq!(parts_in(memory), 0);
}

/// The records of collections beside their heads, before any flush.
pub fn parts_in(memory: &Memory) -> usize {
    memory
        .records
        .keys()
        .filter(|name| name.starts_with(b"\0\x01E"))
        .count()
}

fn bytes_of_keys(memory: &Memory) -> u64 {
    let of_keys = memory.records.iter().filter(|(name, _)| b"EH".contains(&name[2]));
    of_keys.map(|(name, record)| (name.len() + record.len()) as u64).sum()
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_trim_touches_only_the_paths_to_its_ends() {
    let length = 10_000;
    let records_max = 15;
    let [low, high] = [length / 5 + 7, length / 5 * 4 + 7];
    let of_sorted_set = [
        (format!("ZREMRANGEBYSCORE k -inf ({high}"), length - high),
        (format!("ZREMRANGEBYRANK k {low} {}", high - 1), length - (high - low)),
        (format!("ZREMRANGEBYRANK k {low} {}", low + 199), length - 200),
        ("ZREMRANGEBYRANK k 0 -101".to_owned(), 100),
    ];
    let of_list = [
        (format!("LTRIM k {low} {}", high - 1), high - low),
        (format!("LTRIM k {low} {}", low + 299), 300),
    ];
    let of_stream = [
        (format!("XTRIM k MAXLEN {low}"), low),
        (format!("XTRIM k MINID {high}"), length - high + 1),
        (format!("XADD k MAXLEN {low} * f v"), low),
    ];
    let cases = [
        (sorted_set(length), "ZCARD k", &of_sorted_set[..]),
        (list(length), "LLEN k", &of_list),
        (stream(length), "XLEN k", &of_stream),
    ];
    for (mut memory, count, trims) in cases {
        let filled = memory.records.clone();
        for (trim, kept) in trims {
            memory.records.clone_from(&filled);
            memory.change_leader();
            memory.reads = 0;
            let writes = memory.call(&pipeline(trim)).writes.len();
            let reads = memory.reads;
            assert_eq!(ask(&mut memory, count), kept.to_string(), "{trim}");
            assert!(
                reads.max(writes) <= records_max,
                "{trim}: {reads} reads, {writes} writes"
            );
            let before = records_in(&memory, b'E');
            let mut swept = 0;
            loop {
                let done = memory.sweep_once();
                assert!(done.writes.len() < 2_000, "{trim}: {} writes", done.writes.len());
                swept += done.writes.len();
                if done.ending != (Ending::Swept { is_more: true }) {
                    break;
                }
            }
            assert!(swept <= 2 * before, "{trim}: {swept} writes for {before} records");
            #[allow(clippy::disallowed_macros, reason = "`docs/internals/counts.md` names this output")]
            {
                println!("{trim}: reads {reads}, writes {writes}; the sweep writes {swept}");
            }
        }
    }
}

#[test]
fn the_sweep_leaves_no_record_behind_whoever_leads_and_whatever_is_aborted() {
    let of_sorted_set = "ZREMRANGEBYRANK k 100 199; ZREMRANGEBYSCORE k 700 2900; ZPOPMAX k 70";
    for (mut memory, trims, pop) in [
        (sorted_set(4_000), of_sorted_set, "ZPOPMIN k 7"),
        (list(9_000), "LTRIM k 4000 -3000; RPOP k 300", "LPOP k 7"),
    ] {
        ask(&mut memory, trims);
        tell(&mut memory, "RENAME k other -> OK");
        for steps in 3..7 {
            memory.abort_after = Some(steps);
            memory.sweep_once();
            memory.change_leader();
            memory.sweep_once();
        }
        memory.sweep();
        tell(&mut memory, "RENAME other k -> OK");
        assert_nothing_is_left(&mut memory, "k", pop);
    }
}

#[test]
fn a_key_that_goes_takes_its_trimmed_records_along() {
    for ending in ["DEL k", "SET k v", "PEXPIRE k 1", "FLUSHDB", "ZREMRANGEBYRANK k 0 -1"] {
        let mut memory = sorted_set(3_000);
        ask(&mut memory, "ZREMRANGEBYRANK k 0 1999");
        memory.change_leader();
        memory.sweep_once();
        assert_eq!(records_in(&memory, b'N'), 1);
        ask(&mut memory, ending);
        memory.pass(2);
        memory.sweep();
        assert_eq!(
            (records_in(&memory, b'E'), records_in(&memory, b'N')),
            (0, 0),
            "{ending}"
        );
    }
}

#[test]
fn a_transaction_that_is_aborted_takes_its_trim_back() {
    let mut memory = sorted_set(3_000);
    let job = transaction("ZREMRANGEBYRANK k 0 1999; ZADD k 1 m1; ZRANGE k 0 -1");
    let elements = |memory: &Memory| {
        let mut records = memory.records.clone();
        records.retain(|name, _| b"EHN".contains(&name[2]));
        records
    };
    let before = elements(&memory);
    memory.abort_after = Some(12);
    assert_eq!(memory.replies(&job), [Memory::aborted()]);
    memory.sweep();
    assert_eq!(elements(&memory), before);
}

#[test]
fn copies_and_dumps_do_not_read_what_was_trimmed() {
    let mut memory = sorted_set(10_000);
    tell(&mut memory, "ZREMRANGEBYRANK k 0 9899 -> 9900");
    let kept = ask(&mut memory, "ZRANGE k 0 -1");
    for command in ["COPY k copy", "DUMP k", "ZSCAN k 0", "ZRANDMEMBER k 100", "ZUNION 1 k"] {
        memory.reads = 0;
        ask(&mut memory, command);
        assert!(memory.reads < 20, "{command}: {} reads", memory.reads);
    }
    assert_eq!(ask(&mut memory, "ZRANGE copy 0 -1"), kept);
}

/// Exports all keys, and imports them into a new bucket.
fn exported(memory: &mut Memory) -> Memory {
    let mut imported = Memory::new(None);
    imported.context.value_bytes_max = memory.context.value_bytes_max;
    let mut words = vec![Bytes::from("TORC.EXPORT"), "10".into()];
    loop {
        let Reply::Array(page) = memory.run(&words) else {
            panic!("no page")
        };
        let [next, Reply::Array(found)] = &page[..] else {
            panic!("no page")
        };
        for pair in found {
            let Reply::Array(pair) = pair else { panic!("no pair") };
            let [Reply::Bulk(key), Reply::Bulk(piece)] = &pair[..] else {
                panic!("no pair")
            };
            assert_eq!(imported.run(&[&b"TORC.IMPORT"[..], key, piece]), Reply::Integer(1));
        }
        let Reply::Bulk(next) = next else { return imported };
        words.truncate(2);
        words.push(next.clone());
    }
}

#[test]
fn an_export_has_no_trimmed_member() {
    let mut memory = sorted_set(12_000);
    for kept in [1_500, 100] {
        ask(&mut memory, &format!("ZREMRANGEBYRANK k {kept} -1"));
        assert_eq!(
            ask(&mut exported(&mut memory), "ZRANGE k 0 -1"),
            ask(&mut memory, "ZRANGE k 0 -1")
        );
    }
}

#[test]
fn an_export_whose_first_piece_meets_only_trimmed_members_can_be_imported() {
    let mut memory = sorted_set(3_000);
    memory.context.value_bytes_max = 2 << 20;
    // It is too long to share a piece.
    memory.run(&["ZADD", "k", "-1", &"x".repeat(1 + (1 << 20))]);
    tell(&mut memory, "ZREMRANGEBYRANK k 70 -1 -> 2931");
    (0..69).for_each(|_| drop(ask(&mut memory, "ZPOPMAX k")));
    tell(&mut exported(&mut memory), "ZCARD k; ZCOUNT k -1 -1 -> 1 1");
}

fn answer(memory: &mut Memory, job: &Job) -> Replies {
    let Ending::Answered(replies) = memory.call(job).ending else {
        panic!("no answer")
    };
    replies
}

#[test]
fn nobody_who_watches_the_key_hears_of_the_sweep() {
    let mut memory = sorted_set(3_000);
    let mark = answer(&mut memory, &Call::Watch { kept_ms: 60_000 }.job());
    let mut watcher = Watcher::after(BackupPoint::of(&mark).unwrap().revision);
    ask(&mut memory, "ZREMRANGEBYRANK k 0 1999");
    let head_of = |memory: &Memory| {
        memory
            .records
            .iter()
            .find(|(name, _)| name[2] == b'H')
            .unwrap()
            .1
            .clone()
    };
    let head = head_of(&memory);
    memory.sweep();
    assert_eq!(head_of(&memory), head);
    let mut commits = 0;
    while !watcher.is_current() {
        let replies = answer(&mut memory, &watcher.job());
        commits += watcher.on_replies(&replies).unwrap().len();
    }
    assert_eq!(commits, 1);
}

#[test]
fn a_bucket_at_its_size_sweeps_a_trim_before_it_evicts_or_refuses() {
    for eviction in [Eviction::AllKeysLru, Eviction::Never] {
        let mut memory = list(9_000);
        let bytes_max = bytes_of_keys(&memory) + 100;
        memory.context.size = Size { bytes_max, eviction };
        memory.sweep();
        ask(&mut memory, "LTRIM k 0 999");
        for number in 0..300 {
            tell(&mut memory, &format!("SET {number} {} -> OK", member(0)));
        }
        tell(&mut memory, "DBSIZE; LLEN k -> 301 1000");
        let Reply::Array(counts) = memory.run(&["TORC.KEYSPACE"]) else {
            panic!("no numbers")
        };
        assert_eq!(counts[3], Reply::unsigned(bytes_of_keys(&memory)));
    }
}

#[test]
fn a_cache_keeps_its_size_while_large_writes_outrun_the_sweep_of_a_trim() {
    let mut memory = sorted_set(20_000);
    let value = "v".repeat(200_000);
    (0..20).for_each(|number| drop(memory.run(&["SET", &format!("old{number}"), &value])));
    let bytes_max = bytes_of_keys(&memory);
    let eviction = Eviction::AllKeysLru;
    memory.context.size = Size { bytes_max, eviction };
    memory.sweep();
    ask(&mut memory, "ZREMRANGEBYRANK k 0 14999");
    for number in 0..5 {
        assert_eq!(memory.run(&["SET", &format!("new{number}"), &value]), Reply::OK);
        assert!(bytes_of_keys(&memory) <= bytes_max + 201_000);
    }
}

/// A sorted set with a long sweep before it, and six lists of 300 kB, in a bucket that is full.
fn full_of_collections(eviction: Eviction) -> Memory {
    let mut memory = sorted_set(30_000);
    (0..6).for_each(|number| drop(memory.run(&["RPUSH", &format!("old{number}"), &"v".repeat(300_000)])));
    let bytes_max = bytes_of_keys(&memory) + 1_000;
    memory.context.size = Size { bytes_max, eviction };
    memory.sweep();
    ask(&mut memory, "ZREMRANGEBYRANK k 0 24999");
    memory
}

/// Pushes a value, and checks that the bucket exceeds its size by no more than that.
fn push_within_size(memory: &mut Memory, key: &str, bytes: usize) {
    let reply = memory.run(&["RPUSH", key, &"v".repeat(bytes)]);
    assert!(matches!(reply, Reply::Integer(_)), "{reply:?}");
    let over = bytes_of_keys(memory).saturating_sub(memory.context.size.bytes_max);
    assert!(over <= bytes as u64 + 1_000, "{over} bytes too many");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_full_bucket_of_collections_lets_its_writers_sweep_a_trim_and_loses_no_key() {
    for eviction in [Eviction::AllKeysLru, Eviction::Never] {
        let mut memory = full_of_collections(eviction);
        (0..5).for_each(|_| push_within_size(&mut memory, "old0", 60_000));
        tell(&mut memory, "DBSIZE; ZCARD k -> 7 5000");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_cache_of_collections_evicts_them_for_writes_that_no_sweep_of_a_trim_keeps_up_with() {
    let mut memory = full_of_collections(Eviction::AllKeysLru);
    for number in 0..3 {
        ask(&mut memory, "ZCARD k");
        push_within_size(&mut memory, &format!("new{number}"), 600_000);
    }
    tell(&mut memory, "EXISTS old0; ZCARD k -> 0 5000");
    memory.context.size = Size::default();
    ask(&mut memory, "DEL old1 old2 old3 old4 old5 new0 new1 new2");
    assert_nothing_is_left(&mut memory, "k", "ZPOPMIN k 7");
}

/// The sweep gets one step for each round of the clients.
#[test]
fn the_sweep_keeps_up_with_a_writer_that_trims_as_much_as_it_adds() {
    let mut memory = sorted_set(10_000);
    let mut cleanups_max = 0;
    for start in (10_000..22_000).step_by(400) {
        ask(&mut memory, &zadd("k", start..start + 400));
        tell(&mut memory, "ZREMRANGEBYRANK k 0 399 -> 400");
        memory.sweep_once();
        cleanups_max = cleanups_max.max(records_in(&memory, b'N'));
    }
    assert!(cleanups_max <= 1, "{cleanups_max} trims wait");
}

#[test]
fn a_long_trim_holds_up_no_other_cleanup() {
    let mut memory = sorted_set(10_000);
    ask(&mut memory, &zadd("other", 0..200));
    ask(&mut memory, "ZREMRANGEBYRANK k 0 5999; DEL other");
    let ids = |memory: &Memory| {
        let elements = memory.records.keys().filter(|name| name[2] == b'E');
        BTreeSet::from_iter(elements.map(|name| name.slice(..11))).len()
    };
    memory.change_leader();
    (0..2).for_each(|_| drop(memory.sweep_once()));
    assert_eq!((ids(&memory), records_in(&memory, b'N')), (1, 1));
}

/// Sweeps until no cleanup task is left. Answers how often records were left behind, and how often for a malformed one.
fn unswept_by_sweep(memory: &mut Memory) -> (u32, u32) {
    let mut unswept = 0;
    let mut malformed = 0;
    for _ in 0..1_000 {
        memory.pass(100);
        let deleted = memory.sweep_once().deleted;
        unswept += deleted.unswept_trims;
        malformed += deleted.malformed;
    }
    assert_eq!(records_in(memory, b'N'), 0);
    (unswept, malformed)
}

/// The nodes that hold a member. With a score it stands in one of each tree.
fn leaves_with(memory: &Memory, member: &str) -> Vec<Bytes> {
    let has_member = |record: &Bytes| record.windows(member.len()).any(|bytes| bytes == member.as_bytes());
    let leaves = memory
        .records
        .iter()
        .filter(|(name, record)| name[2] == b'E' && has_member(record));
    leaves.map(|(name, _)| name.clone()).collect()
}

/// The first trim has its members looked up, and the second has the sweep go through all of them.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_damaged_node_of_a_trim_is_reported_and_holds_up_neither_that_trim_nor_the_next() {
    for (last, damage) in [1_499, 2_999]
        .into_iter()
        .flat_map(|last| ["corrupt", "missing", "malformed"].map(|it| (last, it)))
    {
        let mut memory = sorted_set(9_000);
        ask(&mut memory, &format!("ZREMRANGEBYRANK k 1000 {last}"));
        for member in ["m1105", "m1205", "m1305", "m1405"] {
            let neighbour = |name: &Bytes| {
                let number: usize = member[1..].parse().unwrap();
                [number - 1, number + 1]
                    .iter()
                    .any(|it| leaves_with(&memory, &format!("m{it}")).contains(name))
            };
            let leaf = leaves_with(&memory, member).into_iter().find(neighbour).unwrap();
            match damage {
                "corrupt" => drop(memory.corrupt.insert(leaf)),
                "missing" => drop(memory.records.remove(&leaf)),
                _ => drop(memory.records.insert(leaf, Bytes::from_static(b"\xff"))),
            }
        }
        let malformed = if damage == "corrupt" { 0 } else { 4 };
        assert_eq!(unswept_by_sweep(&mut memory), (4, malformed), "{damage}");
        tell(&mut memory, "ZSCORE k m1105; ZREMRANGEBYRANK k 0 4999 -> nil 5000");
        assert_eq!(unswept_by_sweep(&mut memory), (0, 0), "{damage}");
        while ask(&mut memory, "EXISTS k") == "1" {
            ask(&mut memory, "ZPOPMIN k 7");
        }
        // Each of those leaves has named one long member at most.
        assert!(parts_in(&memory) <= 4, "{damage}: {} records", parts_in(&memory));
    }
}

#[test]
fn a_trim_that_a_missing_node_of_its_set_stops_is_reported() {
    let mut memory = sorted_set(3_000);
    ask(&mut memory, "ZREMRANGEBYRANK k 0 1999");
    for leaf in leaves_with(&memory, "m2505") {
        memory.records.remove(&leaf);
    }
    assert_eq!(unswept_by_sweep(&mut memory), (1, 1));
}

#[test]
fn a_trim_that_can_not_be_read_is_given_up_until_the_next_one() {
    let mut memory = sorted_set(3_000);
    ask(&mut memory, "ZREMRANGEBYRANK k 0 1999");
    for _ in 0..3 {
        memory.pass(500);
        memory.abort_after = Some(4);
        memory.sweep_once();
        // The step after an abort runs only the other tasks.
        memory.sweep_once();
    }
    let records = records_in(&memory, b'E');
    assert_eq!(unswept_by_sweep(&mut memory), (1, 0));
    assert_eq!((records_in(&memory, b'E'), records_in(&memory, b'N')), (records, 0));
    tell(&mut memory, "ZSCORE k m5; ZREMRANGEBYRANK k 0 99 -> nil 100");
    assert_nothing_is_left(&mut memory, "k", "ZPOPMIN k 7");
}

#[test]
fn on_a_disk_that_is_too_slow_for_a_whole_step_the_sweep_still_ends() {
    let mut memory = list(9_000);
    ask(&mut memory, "LTRIM k 0 999");
    for _ in 0..200 {
        memory.abort_after = Some(20);
        memory.sweep_once();
    }
    memory.abort_after = None;
    assert_eq!(records_in(&memory, b'N'), 0);
    assert_nothing_is_left(&mut memory, "k", "LPOP k 7");
}

/// Every later release must read `trimmed.bin`, so never change it. It has names and records, each after its length.
/// The sorted set `k` had members 0 to 1,099, lost 500 to 999 and then 0 to 64, and got 7 and 700 again with the score
/// 5000. The list `l` had 0 to 599, and kept 300 on. One step of the sweep has run.
#[test]
fn the_half_swept_trims_of_0_4_are_read() {
    let mut memory = with_old_nodes();
    assert_eq!(records_in(&memory, b'N'), 2);
    for _ in 0..2 {
        let members = [7, 8, 65, 600, 700, 999, 1_001].map(member).join(" ");
        assert_eq!(
            ask(&mut memory, &format!("ZMSCORE k {members}")),
            "[Double(5000.0) nil Double(65.0) nil Double(5000.0) nil Double(1001.0)]"
        );
        tell(&mut memory, "ZCARD k; LLEN l; LINDEX l 1 -> 537 300 m301");
        memory.sweep();
    }
    ask(&mut memory, "DEL l");
    assert_nothing_is_left(&mut memory, "k", "ZPOPMIN k 7");
}
