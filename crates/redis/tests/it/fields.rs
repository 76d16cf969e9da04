//! The expiry of single fields, and holding a bucket's expiry.

use torc_redis::Memory;

use crate::lines::{ask, records_in, tell};

#[test]
fn a_field_goes_after_its_last_millisecond_and_the_key_with_its_last_field() {
    let mut memory = Memory::new(None);
    tell(
        &mut memory,
        "HSET h a 1 b 2 c 3 d 4; HPEXPIRE h 10 FIELDS 5 a b c d e -> 4 [1 1 1 1 -2]
        HSET h a 5; HINCRBY h b 1; HPERSIST h FIELDS 2 c c; HPTTL h FIELDS 3 a b c -> 0 3 [1 -1] [-1 10 -1]",
    );
    memory.pass(10);
    tell(&mut memory, "HLEN h -> 4");
    memory.pass(1);
    tell(&mut memory, "HKEYS h; HPEXPIRE h 5 FIELDS 2 a c -> [a c] [1 1]");
    memory.pass(6);
    tell(&mut memory, "HSETNX h a 9; HTTL h FIELDS 2 a c -> 1 [-1 -2]");
    assert_eq!(records_in(&memory, b'L'), 0);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn the_sweep_removes_any_number_of_fields_that_nobody_asks_for_whatever_became_of_their_key() {
    let mut memory = Memory::new(None);
    for field in 0..5_000 {
        ask(
            &mut memory,
            &format!("HSETEX h PX {} FIELDS 1 {field} v", 100 + field % 2),
        );
    }
    memory.sweep();
    tell(
        &mut memory,
        "COPY h copy; COPY h gone; SET gone text; RENAME h moved -> 1 1 OK OK",
    );
    memory.pass(102);
    memory.change_leader();
    memory.sweep();
    tell(&mut memory, "KEYS * -> [gone]");
    assert_eq!((records_in(&memory, b'L'), records_in(&memory, b'E')), (0, 0));
    let reads = memory.reads;
    memory.sweep();
    assert_eq!(memory.reads, reads, "nothing is due");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_command_finds_its_own_field_gone_however_many_others_are_due() {
    let mut memory = Memory::new(None);
    for field in 0..7_000 {
        ask(&mut memory, &format!("HSETEX h PX 10 FIELDS 1 {field} v"));
    }
    tell(&mut memory, "HSETEX h PX 11 FIELDS 2 count 5 lock old -> 1");
    memory.pass(12);
    tell(&mut memory, "HINCRBY h count 1 -> 1");
    tell(&mut memory, "HSETNX h lock new -> 1");
    memory.sweep();
    tell(&mut memory, "HLEN h; HMGET h count lock -> 2 [1 new]");
}

/// A command removes 2,000 expired fields at most, and once showed the others.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn no_command_shows_an_expired_field_however_many_are_due() {
    for line in [
        "HLEN h -> 1",
        "HKEYS h -> [kept]",
        "HVALS h -> [v]",
        "HRANDFIELD h -3 -> [kept kept kept]",
        "HSCAN h 0 NOVALUES -> [0 [kept]]",
        "HEXISTS h last -> 0",
        "HDEL h last -> 0",
        "HSET h last new; HSET h last newer -> 1 0",
        "RPUSH l h; SORT l BY nosort GET *->last -> 1 [nil]",
    ] {
        let mut memory = Memory::new(None);
        let fields = String::from_iter((0..2_100).map(|field| format!(" {field} old")));
        ask(&mut memory, &format!("HSETEX h PX 10 FIELDS 2100{fields}"));
        ask(
            &mut memory,
            "HSETEX h PX 11 FIELDS 1 last old; HSETEX h PX 12 FIELDS 1 kept v",
        );
        memory.pass(12);
        tell(&mut memory, line);
    }
}

#[test]
fn nothing_expires_while_expiry_is_held() {
    let mut memory = Memory::new(None);
    tell(
        &mut memory,
        "SET a 1 PX 5; HSETEX h PX 5 FIELDS 1 f v; TORC.HOLDEXPIRY 100; SET b 1 PXAT 1 -> OK 1 OK OK",
    );
    memory.pass(99);
    memory.change_leader();
    memory.sweep();
    tell(&mut memory, "INCR b; HLEN h; PERSIST a -> 2 1 1");
    memory.pass(1);
    memory.sweep();
    tell(&mut memory, "DBSIZE; GET a -> 1 1");
}
