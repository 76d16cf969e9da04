//! Buckets with a size: its count, and eviction.

use proptest::prelude::{any, proptest};
use torc_redis::{Memory, Reply};
use torc_txn::{Eviction, Size};

use crate::lines::{ask, shown, tell, transaction};
use crate::trims::zadd;

const VALUE: &str =
    "0123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789";

fn cache(bytes_max: u64, eviction: Eviction) -> Memory {
    let mut memory = Memory::new(None);
    memory.context.size = Size { bytes_max, eviction };
    memory.sweep();
    memory
}

pub fn counted(memory: &mut Memory) -> Option<Reply> {
    let Reply::Array(numbers) = memory.run(&["TORC.KEYSPACE"]) else {
        panic!("no numbers")
    };
    numbers.get(3).cloned()
}

/// True once the sweep has deleted earlier generations.
pub fn stored(memory: &Memory) -> u64 {
    let of_keys = memory.records.iter().filter(|(name, _)| b"EH".contains(&name[2]));
    of_keys.map(|(name, record)| (name.len() + record.len()) as u64).sum()
}

fn present(memory: &mut Memory, prefix: &str, count: usize) -> usize {
    (0..count)
        .filter(|number| ask(memory, &format!("EXISTS {prefix}{number}")) == "1")
        .count()
}

proptest! {
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn the_size_is_that_of_the_records_whatever_happens(
        steps in proptest::collection::vec(any::<(u8, u8, u8)>(), 1..300),
    ) {
        let mut memory = cache(0, Eviction::Never);
        memory.page_records_max = 3;
        for (what, key, length) in steps {
            let text = format!("{key}{}", VALUE.repeat(usize::from(length % 5)));
            let other = key / 3 % 3;
            let key = key % 3;
            let command = match what % 32 {
                0..3 => format!("SET s{key} {text} PX {}", 1 + u32::from(length)),
                3..8 => format!("RPUSH l{key} {text} {text} {text} {text} {length}"),
                8..11 => format!("HSET h{key} {length} {text} {text} {length}"),
                11..14 => format!("ZADD z{key} {length} {text}; XADD x{key} * f {text}"),
                14 => format!("LTRIM l{key} 2 {length}; LPOP l{other} 3"),
                15 => format!("ZPOPMIN z{key}; HDEL h{key} {length}; XTRIM x{key} MAXLEN 1"),
                16 => format!("DEL l{key} h{other}"),
                17 => format!("COPY l{key} h{other} REPLACE; RENAME z{key} z{other}"),
                18 => format!("XGROUP CREATE x{key} g 0; XREADGROUP GROUP g {text} STREAMS x{key} >; \
                               XGROUP DESTROY x{other} g"),
                19 => format!("HPEXPIRE h{key} 9 FIELDS 1 {text}; LREM l{key} 0 {text}; ZUNIONSTORE z{key} 1 z{other}"),
                20 if length < 40 => "FLUSHDB".to_owned(),
                26 => format!("{}; ZREMRANGEBYRANK z{other} 9 {length}", zadd(&format!("z{key}"), 0..length.into())),
                21 => { memory.change_leader(); continue }
                22 => { memory.abort_after = Some(2 + usize::from(length % 8)); continue }
                23..26 => {
                    let eviction = Eviction::ALL[usize::from(length % 8)];
                    memory.context.size = Size { bytes_max: [0, 4_000, 1 << 30][usize::from(key)], eviction };
                    continue;
                }
                _ => { memory.pass(20); memory.sweep_once(); continue }
            };
            ask(&mut memory, &command);
        }
        memory.abort_after = None;
        memory.context.size.bytes_max = 1 << 30;
        // Aborted tasks back off for up to eight seconds.
        memory.pass(8_000);
        memory.sweep();
        assert_eq!(counted(&mut memory), Some(Reply::unsigned(stored(&memory))));
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn the_keys_that_are_read_stay_and_the_size_holds() {
    for (eviction, kept) in [
        (Eviction::AllKeysLru, 20..21),
        (Eviction::AllKeysLfu, 20..21),
        (Eviction::AllKeysRandom, 0..5),
    ] {
        let mut memory = cache(50_000, eviction);
        (0..20).for_each(|number| tell(&mut memory, &format!("SET hot{number} {VALUE} -> OK")));
        for number in 0..5_000 {
            tell(&mut memory, &format!("SET cold{number} {VALUE} -> OK"));
            ask(&mut memory, &format!("GET hot{}", number % 20));
            assert!(number % 100 > 0 || stored(&memory) < 50_200, "{eviction:?}");
        }
        assert!(stored(&memory) > 49_000, "{eviction:?} evicts too much");
        assert!(kept.contains(&present(&mut memory, "hot", 20)), "{eviction:?}");
    }
}

#[test]
fn a_volatile_policy_spares_keys_without_a_ttl_and_then_refuses() {
    for eviction in [
        Eviction::VolatileLru,
        Eviction::VolatileLfu,
        Eviction::VolatileRandom,
        Eviction::VolatileTtl,
    ] {
        let mut memory = cache(50_000, eviction);
        (0..100).for_each(|number| {
            tell(
                &mut memory,
                &format!("SET brief{number} {VALUE} EX {} -> OK", 100 + number),
            )
        });
        let lasting = (0..)
            .take_while(|number| ask(&mut memory, &format!("SET lasting{number} {VALUE}")) == "OK")
            .count();
        assert_eq!(
            (
                present(&mut memory, "lasting", lasting),
                present(&mut memory, "brief", 100)
            ),
            (lasting, 0)
        );
    }
    let mut memory = cache(200, Eviction::VolatileTtl);
    tell(
        &mut memory,
        &format!("SET late {VALUE} EX 9; SET soon {VALUE} EX 8 -> OK OK\nSET k v; EXISTS soon; EXISTS late -> OK 0 1"),
    );
}

#[test]
fn without_eviction_a_full_bucket_takes_only_deletions() {
    let mut memory = cache(200, Eviction::Never);
    ask(&mut memory, &format!("RPUSH l {VALUE} {VALUE} {VALUE}"));
    assert!(ask(&mut memory, "SET k v").starts_with("OOM "));
    assert!(shown(&memory.replies(&transaction("LPOP l; SET k v"))).starts_with("OOM "));
    tell(&mut memory, "LLEN l; DEL l; SET k v -> 3 1 OK");
}

#[test]
fn a_full_bucket_refuses_the_forms_of_a_command_that_add_data_and_runs_the_others() {
    let mut memory = cache(2_000, Eviction::Never);
    tell(&mut memory, "GEOADD g 13 38 a; XGROUP CREATE s old $ MKSTREAM -> 1 OK");
    ask(&mut memory, &format!("SET filler {}", "v".repeat(2_000)));
    for command in [
        "GEORADIUS g 13 38 1 km STORE copy",
        "GEORADIUSBYMEMBER g a 1 km STOREDIST copy",
        "XGROUP CREATE other new $ MKSTREAM",
        "XGROUP CREATECONSUMER s old reader",
    ] {
        let reply = ask(&mut memory, command);
        assert!(reply.starts_with("OOM "), "{command}: {reply}");
    }
    assert!(!ask(&mut memory, "GEORADIUS g 13 38 1 km").starts_with("OOM "));
    tell(&mut memory, "XGROUP DESTROY s old; EXISTS copy other -> 1 0");
}

#[test]
fn a_lowered_size_is_reached_without_writes_and_a_large_key_takes_no_others_along() {
    let mut memory = cache(1 << 30, Eviction::AllKeysLru);
    (0..3_000).for_each(|_| drop(ask(&mut memory, &format!("RPUSH large {VALUE}"))));
    (0..10).for_each(|number| drop(ask(&mut memory, &format!("SET small{number} v"))));
    memory.context.size.bytes_max = 10_000;
    memory.sweep();
    assert_eq!(
        (ask(&mut memory, "DBSIZE"), present(&mut memory, "small", 10)),
        ("10".to_owned(), 10)
    );
    assert_eq!(
        memory.records[&b"\0\0R\0\0\0\0\0"[..]].last_chunk(),
        Some(&[0, 0xb4, 1]),
        "the root ends with the size"
    );
}

#[test]
fn a_search_in_a_list_reads_only_the_long_elements_that_may_match() {
    let element = |number: usize| format!("{number:0200}");
    let mut memory = Memory::new(None);
    ask(
        &mut memory,
        &format!("rpush l {}", Vec::from_iter((0..500).map(element)).join(" ")),
    );
    ask(&mut memory, &format!("lset l 7 {}", element(499)));
    memory.change_leader();
    memory.reads = 0;
    assert_eq!(ask(&mut memory, &format!("lpos l {} count 0", element(499))), "[7 499]");
    assert!((1..30).contains(&memory.reads), "{} reads", memory.reads);
    let removal = format!("lrem l -2 {0}; lpos l {0}; llen l", element(499));
    assert_eq!(ask(&mut memory, &removal), "2 nil 498");
}
