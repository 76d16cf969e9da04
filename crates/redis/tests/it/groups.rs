//! Consumer groups of streams.

use torc_redis::Memory;
use torc_txn::Ending;

use crate::lines::{ask, pipeline, records_in, tell};

fn with_entries(count: u64, value: &str) -> Memory {
    let mut memory = Memory::new(None);
    for id in 1..=count {
        ask(&mut memory, &format!("XADD s {id} f {value}"));
    }
    tell(&mut memory, "XGROUP CREATE s g 0 -> OK");
    memory
}

#[test]
fn an_entry_is_pending_until_it_is_acknowledged_and_may_be_claimed_meanwhile() {
    let mut memory = with_entries(3, "v");
    ask(&mut memory, "XREADGROUP GROUP g ann COUNT 2 STREAMS s >");
    memory.pass(50);
    memory.change_leader();
    tell(
        &mut memory,
        "XPENDING s g -> [2 1-0 2-0 [[ann 2]]]
        XPENDING s g IDLE 51 - + 9; XPENDING s g IDLE 50 (1 + 9 ann -> [] [[2-0 ann 50 1]]
        XCLAIM s g bob 51 1; XCLAIM s g bob 50 1 3 -> [] [[1-0 [f v]]]
        XPENDING s g - + 9 -> [[1-0 bob 0 2] [2-0 ann 50 1]]
        XDEL s 2; XAUTOCLAIM s g cy 0 - JUSTID -> 1 [0-0 [1-0] [2-0]]
        XINFO GROUPS s -> [name g consumers 3 pending 1 last-delivered-id 2-0 entries-read 2 lag nil]
        XACK s g 1 1 3; XPENDING s g -> 1 [0 nil nil nil]
        XGROUP CREATE s g $ -> BUSYGROUP Consumer Group name already exists
        XPENDING s h -> NOGROUP No such key 's' or consumer group 'h'",
    );
}

#[test]
fn a_consumer_that_waits_is_known_and_writes_nothing_when_it_is_woken_in_vain() {
    let mut memory = Memory::new(None);
    tell(&mut memory, "XGROUP CREATE s g $ MKSTREAM -> OK");
    memory.context.may_wait = true;
    let wait = pipeline("XREADGROUP GROUP g ann BLOCK 0 STREAMS s >");
    let Ending::Waits(signals) = memory.call(&wait).ending else {
        panic!("it has not waited")
    };
    assert_eq!(memory.call(&wait).writes, []);
    tell(
        &mut memory,
        "XINFO CONSUMERS s g -> [name ann pending 0 idle 0 inactive -1]",
    );
    assert_eq!(memory.call(&pipeline("XADD s * f v")).signals, signals);
    assert_eq!(memory.call(&pipeline("XGROUP DESTROY s g")).signals, signals);
}

#[test]
fn groups_outlast_a_trim_that_rebuilds_the_stream_and_leave_no_record_behind() {
    let long = "c".repeat(200);
    let mut memory = with_entries(2_000, &"v".repeat(200));
    ask(&mut memory, &format!("XREADGROUP GROUP g {long} COUNT 30 STREAMS s >"));
    tell(
        &mut memory,
        &format!("XTRIM s MAXLEN 0; XPENDING s g -> 2000 [30 1-0 30-0 [[{long} 30]]]"),
    );
    tell(
        &mut memory,
        "XGROUP CREATE s h $; XPENDING s h; XGROUP DESTROY s g; XLEN s -> OK [0 nil nil nil] 1 0",
    );
    memory.sweep();
    assert_eq!(records_in(&memory, b'E'), 0);
}

#[test]
fn a_deletion_keeps_drops_or_respects_what_groups_refer_to() {
    let mut memory = with_entries(7, "v");
    ask(&mut memory, "XREADGROUP GROUP g ann COUNT 6 STREAMS s >");
    tell(
        &mut memory,
        "XDELEX s ACKED IDS 2 1 7; XDELEX s IDS 2 1 9 -> [2 2] [1 -1]
        XACKDEL s g ACKED IDS 2 3 7; XDELEX s IDS 1 2 DELREF -> [1 -1] [1]
        XPENDING s g -> [4 1-0 6-0 [[ann 4]]]
        XACK s g 5; XTRIM s MAXLEN 0 ACKED; XLEN s -> 1 1 3
        XADD s DELREF MAXLEN 3 8 f v; XPENDING s g -> 8-0 [2 1-0 6-0 [[ann 2]]]
        XDELEX s IDS 2 1 -> ERR The `numids` parameter must match the number of arguments",
    );
}
