//! Long strings, of which a command reads and writes only the chunks that it touches.

use proptest::prelude::{ProptestConfig, any, proptest};
use torc_redis::{Memory, Reply};
use torc_txn::Done;
use torc_txn::feed::Call;

use crate::lines::{ask, pipeline, records_in, tell, transaction};
use crate::sizes::{counted, stored};

fn written_bytes(memory: &mut Memory, commands: &str) -> usize {
    bytes_of(memory.call(&pipeline(commands)))
}

fn bytes_of(done: Done) -> usize {
    done.writes
        .iter()
        .flat_map(|(_, record)| record)
        .map(|it| it.len())
        .sum()
}

fn with_a_megabyte() -> Memory {
    let mut memory = Memory::new(None);
    ask(&mut memory, &format!("SET a {} EX 99", "x".repeat(1_000_000)));
    memory
}

#[test]
fn after_the_first_a_small_change_writes_and_reads_little() {
    let changes = "SETBIT a 7 1; APPEND a y; SETRANGE a 3999 yy; BITFIELD a INCRBY u8 80000 1; EXPIRE a 9";
    for first in changes.split("; ") {
        let mut memory = with_a_megabyte();
        assert!(written_bytes(&mut memory, first) > 1_000_000);
        for change in changes.split("; ").chain(["PERSIST a"]) {
            assert!(written_bytes(&mut memory, change) < 9_000, "{change} after {first}");
        }
        memory.reads = 0;
        ask(&mut memory, "GETBIT a 99999; GETRANGE a 500000 500009; STRLEN a; TTL a");
        assert!(memory.reads <= 3, "{} reads", memory.reads);
    }
}

#[test]
fn a_first_expiry_a_copy_and_a_loop_write_a_string_once() {
    let mut memory = with_a_megabyte();
    let rounds = "BITOP NOT b a; SETBIT b 7 1; EXPIRE b 9; ".repeat(5);
    assert_eq!(
        bytes_of(memory.call(&transaction(&(rounds + "PERSIST b")))) / 100_000,
        10
    );
    ask(&mut memory, "EXPIRE b 9");
    assert_eq!(records_in(&memory, b'E'), 0);
    ask(&mut memory, "APPEND a y");
    memory.call(&Call::Mark { kept_ms: 1_000 }.job());
    assert!(
        written_bytes(&mut memory, "COPY a c") < 2_100_000,
        "in the head and in the feed"
    );
}

#[test]
fn watchers_get_whole_strings() {
    for change in ["APPEND a y", "EXPIRE a 99999", "RENAME a b"] {
        let mut watched = with_a_megabyte();
        ask(&mut watched, "APPEND a y");
        watched.call(&Call::Mark { kept_ms: 1_000 }.job());
        assert!(written_bytes(&mut watched, change) > 1_000_000, "{change}");
        watched.sweep();
        assert_eq!(records_in(&watched, b'E'), 0, "{change}");
    }
}

#[test]
fn a_missing_chunk_is_an_error_and_never_a_shorter_string() {
    let mut memory = with_a_megabyte();
    ask(&mut memory, "APPEND a y");
    let chunk = memory.records.keys().filter(|name| name[2] == b'E').nth(7).cloned();
    memory.records.remove(&chunk.expect("chunks"));
    memory.change_leader();
    assert!(matches!(memory.run(&["GET", "a"]), Reply::Error(_)));
    tell(&mut memory, "GETRANGE a 0 2; SET a new; GET a -> xxx OK new");
}

fn command_of(numbers: [u16; 12]) -> String {
    let mut numbers = numbers.into_iter();
    let mut below = |end: u64| u64::from(numbers.next().expect("enough")) % end;
    let [key, other] = [below(3), below(3)];
    // The edges of chunks are likelier than other places.
    let at = (below(9) * 4_000 + [0, 1, 3_999, below(4_000)][below(4) as usize]) as i64;
    let text = below(1_000).to_string().repeat([1, 1, 1_500, 7_000][below(4) as usize]);
    let end = at + below(9_000) as i64 - if below(4) == 0 { 40_000 } else { 0 };
    match below(24) {
        0 => format!("SET {key} {text} GET KEEPTTL"),
        1 | 2 => format!("APPEND {key} {text}"),
        3..6 => format!("SETRANGE {key} {at} {text}"),
        6 => format!("SETBIT {key} {} 1; GETBIT {other} {}", at * 8, at * 8),
        7 => format!(
            "BITFIELD {key} INCRBY i33 {0} 7 GET u40 {0} SET u9 {1} 5",
            at * 8 + 3,
            end.abs() * 8
        ),
        8 => format!("GETRANGE {key} {at} {end}; STRLEN {key}"),
        9 => format!("BITCOUNT {key} {at} {end}; BITPOS {key} 0 {at}; BITPOS {key} 1 {at} {end} BIT"),
        10 => format!("BITOP XOR {key} {key} {other}"),
        11 => format!("PEXPIRE {key} {}; PTTL {key}", 1 + below(40)),
        12 => format!("PERSIST {key}; GETEX {other} PX 30"),
        13 => format!("RENAME {key} {other}"),
        14 => format!("COPY {key} {other} REPLACE"),
        15 => format!("GETDEL {key}"),
        16 => format!("GETSET {key} {text}; INCR {other}"),
        17 => format!("MGET {key} {other}; DUMP {key}"),
        18 => format!("SADD set {key}; SORT set BY * ALPHA GET *"),
        19 => format!("PFADD {key} {text}; PFCOUNT {other}"),
        20 => format!("SCAN 0 TYPE string; KEYS {key}*; DBSIZE"),
        _ => format!("GET {key}"),
    }
}

fn compare(steps: Vec<[u16; 12]>) {
    let mut both = [true, false].map(|is_watched| {
        let mut memory = Memory::new(None);
        memory.context.size.bytes_max = 1 << 30;
        memory.page_records_max = 3;
        memory.sweep();
        // Strings stay whole while the feed is on.
        if is_watched {
            memory.call(&Call::Mark { kept_ms: 1_000 }.job());
        }
        memory
    });
    for (step, commands) in steps.into_iter().map(command_of).enumerate() {
        let [whole, chunked] = both.each_mut().map(|memory| {
            memory.pass(1);
            match step % 40 {
                13 => memory.change_leader(),
                27 => memory.sweep(),
                39 if step > 150 => drop(memory.call(&Call::Mark { kept_ms: 1_000 }.job())),
                _ => {}
            }
            memory.replies(&pipeline(&commands))
        });
        assert!(whole == chunked, "step {step}: {commands:.60}");
    }
    let [_, mut memory] = both;
    memory.sweep();
    assert_eq!(counted(&mut memory), Some(Reply::Integer(stored(&memory) as i64)));
    ask(&mut memory, "DEL 0 1 2 set");
    memory.sweep();
    assert_eq!((stored(&memory), counted(&mut memory)), (0, Some(Reply::Integer(0))));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "takes seconds: cargo xtask ci tests"]
    fn strings_in_chunks_answer_as_whole_ones_do_and_leave_nothing_behind(
        steps in proptest::collection::vec(any::<[u16; 12]>(), 200),
    ) {
        compare(steps);
    }
}
