//! What memcached's commands store. `xtask/frameworks/like_memcached.py` compares their answers with memcached's.

use proptest::prelude::proptest;
use torc_redis::memcached::{Answer, PLAIN_GET, writes};
use torc_redis::{Memory, Reply};

use crate::lines::{ask, shown};

fn say(memory: &mut Memory, line: &str, data: &str) -> String {
    let reply = memory.run(&[
        if writes(line.as_bytes()) {
            "TORC.MCWRITE"
        } else {
            "TORC.MCREAD"
        },
        line,
        data,
    ]);
    match Answer::read(&reply) {
        Some((bytes, _)) => String::from_utf8_lossy(bytes).replace("\r\n", "|"),
        None => shown(&[reply]),
    }
}

#[test]
fn an_item_is_a_string_whose_content_type_has_these_words_for_ever() {
    let mut memory = Memory::new(None);
    assert_eq!(say(&mut memory, "set k 5 0 1", "7"), "STORED|");
    assert_eq!(
        ask(&mut memory, "INCR k; TORC.KVGET k"),
        "8 [2 0 application/x-memcached; flags=5 8]"
    );
    assert_eq!(
        say(&mut memory, "md k I E99", "") + &say(&mut memory, "mg k c f", ""),
        "HD|HD c99 f5 X W|"
    );
    assert_eq!(
        ask(&mut memory, "TORC.KVGET k"),
        "[3 0 application/x-memcached; flags=5; cas=99; revision=3; stale=1; claimed=1 8]"
    );
    ask(&mut memory, "APPEND k 0; RPUSH l a");
    assert_eq!(
        say(&mut memory, "cas k 0 0 1 99", "x"),
        "EXISTS|",
        "a write of any port changes the CAS value"
    );
    assert_eq!(say(&mut memory, "get l k", ""), "VALUE k 5 2|80|END|");
    assert_eq!(
        say(&mut memory, "add l 0 0 1", "x") + &say(&mut memory, "incr l 1 noreply", ""),
        "NOT_STORED|"
    );
    assert_eq!(memory.run(&["TORC.MCREAD", "delete k", ""]), Reply::error("ERROR"));
}

#[test]
fn times_are_seconds_up_to_thirty_days_and_dates_beyond() {
    let mut memory = Memory::new(None);
    for (time, answer) in [
        ("0", "HD t-1|"),
        ("2592000", "HD t2592000|"),
        ("1700000009", "HD t9|"),
        ("2592001", "EN|"),
        ("-1", "EN|"),
    ] {
        say(&mut memory, &format!("set k 0 {time} 1"), "v");
        assert_eq!(say(&mut memory, "mg k t", ""), answer, "{time}");
    }
}

/// The answers are those of memcached 1.6.18.
#[test]
fn corners_of_the_protocols_are_answered_as_by_memcached() {
    let mut memory = Memory::new(None);
    for (line, answer) in [
        ("set k 0 0 1", "STORED|"),
        ("ms k 1 ME c", "NS c0|"),
        ("ma k q v", ""),
        ("ma k v C0", "VA 1|3|"),
        ("ma k t T90", "HD t-1|"),
        ("mg k t T60", "HD t90|"),
        ("mg k R30 T10 t", "HD t10|"),
        ("mg k T60 R30 t", "HD t60|"),
        ("mg k T10 R30 t", "HD t10 W|"),
        ("gat 10", "END|"),
        ("flush_all -1", "OK|"),
        ("get k", "END|"),
    ] {
        assert_eq!(say(&mut memory, line, "1"), answer, "{line}");
    }
}

#[test]
fn a_plain_get_leaves_a_stale_item_for_a_client_that_can_recompute_it() {
    let mut memory = Memory::new(None);
    let lines = ["ms k 1", "md k I", &format!("mg k {PLAIN_GET}"), "mg k"];
    assert_eq!(
        lines.map(|line| say(&mut memory, line, "1")).concat(),
        "HD|HD|HD X|HD X W|"
    );
}

#[test]
fn meta_commands_treat_a_key_of_another_type_as_text_commands_do() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "RPUSH l a");
    let lines = ["ma l", "ma l N0", "md l I", "md l", "md l"];
    assert_eq!(lines.map(|line| say(&mut memory, line, "")).concat(), "NF|NS|NF|HD|NF|");
}

const LINE: &str =
    "(m[gsdae]|gats?|set|cas|incr|touch|delete)( [k1]| -?[0-9]{1,20}| [a-zA-Z](-?[0-9]{0,19}|[AEP])| noreply){0,6}";

proptest! {
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn no_line_panics(lines in proptest::collection::vec(LINE, 1..20)) {
        let mut memory = Memory::new(None);
        for line in lines {
            say(&mut memory, &line, "1");
        }
    }
}

#[test]
fn a_delayed_flush_outlasts_its_leader_and_comes_once() {
    let mut memory = Memory::new(None);
    let keys_after = |memory: &mut Memory, ms: u64| {
        say(memory, &format!("set k{} 0 0 1", memory.context.time_ms), "x");
        memory.pass(ms);
        memory.sweep();
        ask(memory, "DBSIZE")
    };
    memory.sweep();
    assert_eq!(say(&mut memory, "flush_all 5", ""), "OK|");
    assert_eq!(keys_after(&mut memory, 4_000), "1");
    memory.change_leader();
    assert_eq!(keys_after(&mut memory, 1_000), "0");
    assert_eq!(keys_after(&mut memory, 5_000), "1");

    // A later flush replaces it, and a restore cancels it.
    say(&mut memory, "flush_all 5", "");
    say(&mut memory, "flush_all", "");
    assert_eq!(keys_after(&mut memory, 6_000), "1");
    say(&mut memory, "flush_all 5", "");
    memory.context.revision_min += 1 << 40;
    assert_eq!(keys_after(&mut memory, 6_000), "2");
}

#[test]
fn a_read_only_bucket_puts_a_delayed_flush_off_and_lets_nobody_claim_a_stale_item() {
    let mut memory = Memory::new(None);
    say(&mut memory, "set k 0 0 1", "x");
    say(&mut memory, "md k I", "");
    say(&mut memory, "flush_all 5", "");
    memory.context.fence = torc_txn::WriteFence(1);
    memory.pass(6_000);
    memory.sweep();
    assert_eq!(say(&mut memory, "mg k", ""), "HD X|");
    memory.context.fence = torc_txn::WriteFence(2);
    memory.sweep();
    assert_eq!(ask(&mut memory, "DBSIZE"), "0");
}

/// The group's clock stands still in an outage whose length is unknown.
#[test]
fn a_flush_that_fell_due_in_an_outage_spares_the_first_write_after_it() {
    let mut memory = Memory::new(None);
    say(&mut memory, "set old 0 0 1", "x");
    say(&mut memory, "flush_all 5", "");
    memory.context.wall_ms += 6_000;
    say(&mut memory, "set new 0 0 1", "x");
    memory.pass(6_000);
    memory.sweep();
    assert_eq!(say(&mut memory, "get old new", ""), "VALUE new 0 1|x|END|");
}

#[test]
fn a_quiet_delete_with_a_time_deletes_and_says_nothing() {
    let mut memory = Memory::new(None);
    say(&mut memory, "set k 0 0 1", "x");
    assert!(say(&mut memory, "delete k 10", "").starts_with("CLIENT_ERROR"));
    assert_eq!(say(&mut memory, "delete k 10 noreply", ""), "");
    assert_eq!(say(&mut memory, "get k", ""), "END|");
}

#[test]
fn a_set_into_a_full_bucket_deletes_the_outdated_item_but_no_key_of_another_type() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "MSET set old added old; HSET hash f v");
    memory.context.is_full = true;
    for line in ["set set 0 0 3", "add added 0 0 3", "set hash 0 0 3"] {
        let answer = say(&mut memory, line, "new");
        assert!(answer.starts_with("DISKFULL"), "{answer}");
    }
    assert_eq!(ask(&mut memory, "MGET set added; HLEN hash"), "[nil old] 1");
}
