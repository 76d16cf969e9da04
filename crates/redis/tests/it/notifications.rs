//! Keyspace notifications, and the list of changed keys for clients that cache.

use torc_redis::Memory;
use torc_redis::notifications::{events_text, parse_events};
use torc_redis::operations::{self, Changes, Operation};
use torc_txn::{ChangeCursor, Done, Ending, Eviction, Size};

use crate::lines::{ask, pipeline};

fn told(done: &Done) -> String {
    let one = |(channel, message): &(bytes::Bytes, bytes::Bytes)| {
        format!("{} {}", channel.escape_ascii(), message.escape_ascii())
    };
    Vec::from_iter(done.published.iter().map(one))
        .join(", ")
        .replace("__keyevent@3__:", "")
}

fn notifying(letters: &str) -> Memory {
    let mut memory = Memory::new(None);
    memory.context.events = parse_events(letters.as_bytes()).unwrap();
    memory.context.databases = 1 << 3;
    memory
}

#[test]
fn the_letters_have_these_bits_for_ever() {
    assert_eq!(
        ["g", "Ex", "KEA", "nm", "q"].map(|text| parse_events(text.as_bytes())),
        [Some(1), Some(0x1040), Some(0x1bff), Some(0x2400), None]
    );
    assert_eq!([0x1041, 0x1bff].map(events_text), ["gxE", "AKE"]);
}

#[test]
fn commands_publish_the_events_of_redis_and_failed_ones_none() {
    let mut memory = notifying("EA");
    for (commands, events) in [
        (
            "SET k 1 EX 9; INCR k; SET k 2 NX; LPUSH k v",
            "set k, expire k, incrby k",
        ),
        (
            "RPUSH a x; RPUSH a y; LMOVE a b LEFT RIGHT; LPOP a",
            "rpush a, rpush a, rpush b, lpop a, lpop a, del a",
        ),
        (
            "RENAME b k; SADD s 1; SADD s 1; PEXPIRE s -1",
            "rename_from b, rename_to k, sadd s, del s",
        ),
    ] {
        assert_eq!(told(&memory.call(&pipeline(commands))), events);
    }
    assert_eq!(
        told(&notifying("Kln").call(&pipeline("SADD s 1; RPUSH s 1"))),
        "__keyspace@3__:s new"
    );
}

#[test]
fn a_set_with_the_expiry_that_the_key_has_still_tells_of_it() {
    let mut memory = notifying("EA");
    let first = told(&memory.call(&pipeline("SET k 1 EX 9")));
    assert!(first.contains("expire"), "{first}");
    for again in ["SET k 2 EX 9", "SETEX k 9 3"] {
        assert_eq!(told(&memory.call(&pipeline(again))), first);
    }
}

#[test]
fn expiry_and_eviction_are_published_once_whoever_deletes_the_key() {
    let mut memory = notifying("Exeh");
    ask(
        &mut memory,
        "SET a 1 PX 5; SET b 1 PX 5; SET c 1; HSETEX h PX 5 FIELDS 1 f v",
    );
    memory.pass(6);
    assert_eq!(told(&memory.call(&pipeline("RENAME a x; GET a"))), "expired a");
    let done = memory.sweep_once();
    assert_eq!(
        (told(&done).as_str(), done.deleted.expired),
        ("expired b, hexpired h", 1)
    );
    memory.context.size = Size {
        bytes_max: 1,
        eviction: Eviction::AllKeysLru,
    };
    memory.sweep_once();
    let done = memory.sweep_once();
    assert_eq!((told(&done).as_str(), done.deleted.evicted), ("evicted c", 1));
}

#[test]
fn an_expiry_is_published_once_wherever_the_sweep_is_aborted() {
    for steps in 0..10 {
        let mut memory = notifying("Ex");
        ask(&mut memory, "SET a 1 PX 5");
        memory.pass(6);
        memory.abort_after = Some(steps);
        let published = String::from_iter((0..3).map(|_| told(&memory.sweep_once())));
        assert_eq!(published, "expired a", "after {steps} steps");
    }
}

#[test]
fn a_reader_of_changes_gets_each_key_or_is_told_that_it_has_lost_the_thread() {
    let mut memory = Memory::new(None);
    let mut cursor = ChangeCursor::default();
    let mut next = |memory: &mut Memory| {
        let (Ending::Answered(replies) | Ending::TimedOut(replies)) =
            memory.call(&Operation::Changed(0, cursor).job()).ending
        else {
            panic!("no answer")
        };
        let changes: Changes = operations::result(&replies).unwrap().unwrap();
        cursor = changes.next;
        changes.keys.map(|keys| keys.concat())
    };
    assert_eq!(next(&mut memory), None);
    assert_eq!(memory.call(&pipeline("SET a 1 PX 5; GET b")).signals.len(), 1);
    assert_eq!(
        [next(&mut memory), next(&mut memory)],
        [Some(b"a".into()), Some(vec![])]
    );
    memory.pass(6);
    memory.sweep();
    assert_eq!(next(&mut memory), Some(b"a".into()));
    let losses: [fn(&mut Memory); 3] = [
        |memory| memory.change_leader(),
        |memory| drop(ask(memory, "SET b 1; FLUSHDB")),
        |memory| (0..2_100).for_each(|_| drop(ask(memory, &format!("SET {} 1", "k".repeat(2_000))))),
    ];
    for lose in losses {
        lose(&mut memory);
        assert_eq!([next(&mut memory), next(&mut memory)], [None, Some(vec![])]);
    }
}
