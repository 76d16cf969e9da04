//! Tests that an available bucket reads options as a consistent bucket does.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::Bucket;

use crate::resp::tests::node::{Client, World};

const SYNTAX: &str = "-ERR syntax error";

/// Commands and their replies. Each row starts with a string `k` that expires in 100 s, and a hash `h`.
#[rustfmt::skip]
const CASES: &[&[(&str, &str)]] = &[
    &[("SET k w EX 10 EX 20", "+OK"), ("TTL k", ":20")],
    &[("SET k w PX x px 15000 GET", "$1|v"), ("TTL k", ":15")],
    &[("SET k w EXAT 1 EXAT 1700000200", "+OK"), ("EXPIRETIME k", ":1700000200")],
    &[("SET k w EX 10 EX 0", "-ERR invalid expire time in 'set' command")],
    &[("SET k w EX 10 PX 20", SYNTAX)],
    &[("SET k w NX IFEQ v", SYNTAX)],
    &[("SET k w IFEQ v XX", SYNTAX)],
    &[("SET k w IFEQ v IFNE v", SYNTAX)],
    &[("GETEX k PERSIST PERSIST", "$1|v"), ("TTL k", ":-1")],
    &[("GETEX k EX 10 EX 20", "$1|v"), ("TTL k", ":20")],
    &[("GETEX k EX 10 PERSIST", SYNTAX)],
    &[("GETEX k GET", SYNTAX)],
    &[("HSCAN h 0 NOVALUES", "*2|$1|0|*2|$1|a|$1|b")],
    &[("HSCAN h 0 MATCH b novalues COUNT 5", "*2|$1|0|*1|$1|b")],
    &[("HSCAN h 0 MATCH novalues", "*2|$1|0|*0")],
    &[("HSCAN h 0 TYPE hash", SYNTAX)],
    &[("SCAN 0 NOVALUES", SYNTAX)],
    &[("SCAN 0 COUNT 0", SYNTAX)],
    &[("SCAN 0 TYPE HASH", "*2|$1|0|*1|$1|h")],
    &[(
        "HRANDFIELD h -9223372036854775808",
        "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
    )],
    &[(
        "MEMORY HELP",
        "*1|+MEMORY USAGE key [SAMPLES count]: the bytes of a key; 0 samples measure all elements",
    )],
    &[("OBJECT HELP k", "-ERR wrong number of arguments for 'object|help' command")],
    &[("FLUSHDB SYNC ASYNC", SYNTAX)],
];

fn consistent() -> Client {
    Client::of(World::of(vec![Bucket::consistent(BucketId(2), "redis")]))
}

#[test]
fn both_kinds_of_bucket_take_and_refuse_the_same_options() {
    let mut wrong = Vec::new();
    for case in CASES {
        for (mode, mut client) in [("available", Client::new()), ("consistent", consistent())] {
            client.script("SET k v EX 100 => +OK\nHSET h a 1 b 2 => :2");
            for (command, expected) in *case {
                let reply = client.ask(command).trim_end().replace("\r\n", "|");
                if reply != *expected {
                    wrong.push(format!("{mode}: {command} => {reply}, not {expected}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn each_kind_of_bucket_has_its_own_bounds_and_only_a_consistent_one_reads_the_key_first() {
    Client::new().script(
        "HRANDFIELD none 9223372036854775807 WITHVALUES => *0
         MEMORY USAGE none SAMPLES -1 => $-1
         GETEX none EX 0 => -ERR invalid expire time in 'getex' command
         HSCAN none 0 COUNT 0 => -ERR syntax error",
    );
    consistent().script(
        "HRANDFIELD none 9223372036854775807 WITHVALUES => -ERR value is out of range
         MEMORY USAGE none SAMPLES -1 => -ERR syntax error
         GETEX none EX 0 => $-1
         HSCAN none 0 COUNT 0 => *2|$1|0|*0",
    );
}

#[test]
fn a_consistent_bucket_follows_the_conditions_of_set_and_copy() {
    consistent().script(
        "SET k v XX => $-1
         SET k v NX NX => +OK
         SET k w NX => $-1
         SET k w IFEQ x => $-1
         SET k w IFEQ v GET => $1|v
         SET k x IFNE w => $-1
         SET k x IFDEQ short => -ERR must be exactly 16 hexadecimal characters
         COPY k l => :1
         COPY k l => :0
         COPY k l REPLACE REPLACE => :1
         COPY k k WHAT => -ERR syntax error
         COPY k l DB => -ERR syntax error
         DELEX k IFNE w => :0
         DELEX k IFEQ w => :1",
    );
}

#[test]
fn an_available_bucket_refuses_a_conditional_set() {
    let mut client = Client::new();
    for (options, what) in [
        ("NX NX EX 10 EX 20", "set nx"),
        ("GET XX", "set xx"),
        ("IFDNE x", "set with a condition"),
    ] {
        let reply = client.ask(&format!("SET k v {options}"));
        assert!(reply.starts_with("-WRONGMODE") && reply.contains(what), "{reply}");
    }
}
