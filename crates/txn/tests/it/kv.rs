//! The typed operations.

use torc_txn::limits::{ANSWER_KEPT_MS, LABEL_BYTES_MAX};

use crate::lines::{ask, memory};

#[test]
fn a_write_is_done_only_if_its_conditions_hold() {
    let mut memory = memory();
    for (line, reply) in [
        ("put a 1 if=*", "false@0"),
        ("put a 1 unless=*", "true@1"),
        ("put a 2 unless=*", "false@1"),
        ("put a 2 if=01,11,", "false@1"),
        ("put a 2 if=7,1,", "true@2"),
        ("delete a if=* unless=2,", "false@2"),
        ("get a; delete a if=2,; get a", "2; true@3; none"),
    ] {
        assert_eq!(ask(&mut memory, line), reply, "{line}");
    }
}

#[test]
fn a_request_gets_its_first_result_for_an_hour() {
    let mut memory = memory();
    let lines = "put a 1 unless=* id=x; put a 1 unless=* id=y; delete a";
    assert_eq!(ask(&mut memory, lines), "true@1; false@1; true@2");
    memory.change_leader();
    assert_eq!(ask(&mut memory, lines), "true@1; false@1; true@3");
    assert_eq!(ask(&mut memory, "put a 2 unless=* id=x"), "RequestIdReused");
    memory.pass(ANSWER_KEPT_MS + 1);
    memory.sweep();
    assert_eq!(ask(&mut memory, "put a 2 unless=* id=x"), "true@4");
}

#[test]
fn what_is_too_long_is_refused() {
    let mut memory = memory();
    memory.context.value_bytes_max = 1;
    let lines = format!("put a 12; put a 1 id={}; get a", "x".repeat(LABEL_BYTES_MAX + 1));
    assert_eq!(
        ask(&mut memory, &lines),
        "ValueTooLong { bytes: 2, bytes_max: 1 }; Malformed; none"
    );
}

#[test]
fn pages_name_each_live_key_once() {
    let mut memory = memory();
    ask(&mut memory, "put a 1; put b 1; put c 1 ttl=1; put d 1; put e 1");
    memory.pass(2);
    let mut keys = Vec::new();
    let mut line = "list 2".to_owned();
    for _ in 0..3 {
        let reply = ask(&mut memory, &line);
        let (page, next) = reply.split_once('>').unwrap();
        keys.extend(page.bytes());
        line = format!("list 2 {next}");
    }
    keys.sort_unstable();
    assert_eq!((&keys[..], &line[..]), (&b"abde"[..], "list 2 "));
}

#[test]
fn only_the_last_token_holds_a_lock() {
    let mut memory = memory();
    assert_eq!(
        ask(&mut memory, "lock l me; lock l you; lock l me"),
        "Some(1); None; Some(2)"
    );
    memory.pass(10);
    assert_eq!(
        ask(&mut memory, "unlock l 1; renew l 1; renew l 2"),
        "false; false; true"
    );
    memory.pass(10);
    assert_eq!(
        ask(&mut memory, "lock l you; unlock l 2; lock l you"),
        "None; true; Some(5)"
    );
    memory.pass(11);
    assert_eq!(ask(&mut memory, "renew l 5"), "false");
}
