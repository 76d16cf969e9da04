//! Tests of counters and sets in a merging bucket.

use proptest::prelude::*;
use torc_core::base::limits::SORT_KEY_BYTES_MAX;
use torc_core::model::bucket::{Bucket, Conflict, Mode};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};

use crate::resp::tests::node::{Client, World};

const WRONG_TYPE: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";

/// A client whose database 0 merges.
pub(super) fn merging(ttl_seconds: Option<u64>) -> Client {
    let mut buckets = Bucket::initial();
    for bucket in buckets.iter_mut().filter(|bucket| bucket.mode == Mode::Available) {
        bucket.conflict = Conflict::Merge;
        bucket.ttl_seconds = ttl_seconds;
    }
    Client::of(World::of(buckets))
}

/// The replies to lines that are all sent before the first is run.
fn pipelined(client: &mut Client, lines: &[&str]) -> String {
    client.ask(&lines.join("\r\n"))
}

#[test]
fn increments_answer_the_total_and_a_counter_is_a_string() {
    merging(None).script(
        "INCR n => :1
         INCRBY n 41 => :42
         DECR n => :41
         DECRBY n -9 => :50
         GET n => $2|50
         TYPE n => +string
         OBJECT ENCODING n => $3|int
         APPEND n 0 => :3
         DECR n => :499
         GET n => $3|499
         HINCRBY h f -3 => :-3
         HSET h g 4 t text => :2
         HINCRBY h g 1 => :5
         HMGET h f g => *2|$2|-3|$1|5
         HINCRBY h t 1 => -ERR hash value is not an integer
         HINCRBY h f x => -ERR value is not an integer or out of range
         INCRBY n 1.5 => -ERR value is not an integer or out of range
         DECRBY n -9223372036854775808 => -ERR decrement would overflow
         INCRBY n 9223372036854775807 => -ERR increment or decrement would overflow
         SET n text => +OK
         INCR n => -ERR value is not an integer or out of range
         MULTI => +OK
         INCR m => +QUEUED
         INCR m => +QUEUED
         INCR m => +QUEUED
         SADD s a => +QUEUED
         EXEC => *4|:1|:2|:3|:1",
    );
}

#[test]
fn only_the_increment_that_creates_a_counter_gives_it_the_buckets_ttl() {
    let mut client = merging(Some(100));
    client.script("INCR n => :1\n TTL n => :100");
    client.world.pass_ms(10_000);
    client.script("INCR n => :2\n TTL n => :90");
}

#[test]
fn sets_answer_as_in_redis() {
    merging(None).script(
        "SADD s 1 2 1 => :2
         OBJECT ENCODING s => $6|intset
         SADD s a => :1
         SADD s a => :0
         OBJECT ENCODING s => $9|hashtable
         SREM s 1 x => :1
         SREM s 2 => :1
         SCARD s => :1
         SISMEMBER s a => :1
         SISMEMBER s 2 => :0
         SMISMEMBER s 2 a => *2|:0|:1
         SMISMEMBER none a => *1|:0
         SMEMBERS s => *1|$1|a
         SRANDMEMBER s => $1|a
         SRANDMEMBER s 5 => *1|$1|a
         SRANDMEMBER s -2 => *2|$1|a|$1|a
         SRANDMEMBER none => $-1
         SRANDMEMBER s 1 WITHVALUES => -ERR syntax error
         SSCAN s 0 => *2|$1|0|*1|$1|a
         SSCAN s 0 MATCH b* => *2|$1|0|*0
         TYPE s => +set
         EXISTS s => :1
         HSET h f v => :1
         SCAN 0 TYPE set COUNT 1000 => *2|$1|0|*1|$1|s
         EXPIRE s 100 => :1
         TTL s => :100",
    );
}

#[test]
fn resp3_has_members_as_a_set() {
    let mut client = merging(None);
    client.ask("HELLO 3");
    client.script("SMEMBERS s => ~0\n SADD s a b => :2\n SMEMBERS s => ~2|$1|a|$1|b");
    assert!(client.ask("MEMORY USAGE s").starts_with(':'));
}

#[test]
fn a_key_has_its_type_until_its_last_element_is_gone() {
    let of_hashes = "HGET k a,HGET k x,HEXISTS k x,HMGET k x y,HLEN k,HGETALL k,HSCAN k 0,HRANDFIELD k,HDEL k a";
    let of_sets = "SISMEMBER k a,SISMEMBER k x,SMISMEMBER k x y,SCARD k,SMEMBERS k,SSCAN k 0,SRANDMEMBER k,SREM k a";
    for (fill, empty, reads, write) in [
        ("SADD k a", "SREM k a", of_hashes, "HINCRBY k a 1"),
        ("SADD k a", "SREM k a", "GET k,STRLEN k", "INCR k"),
        ("HSET k a 1", "HDEL k a", of_sets, "SADD k a"),
        ("INCR k", "DEL k", of_sets, "SADD k a"),
    ] {
        let mut client = merging(None);
        let reads = Vec::from_iter(reads.split(','));
        let when_absent = pipelined(&mut client, &reads);
        client.ask(fill);
        for line in reads.iter().chain([&write]) {
            assert_eq!(client.ask(line), WRONG_TYPE, "{line} after {fill}");
        }
        client.ask(empty);
        assert_eq!(pipelined(&mut client, &reads), when_absent, "after {empty}");
        assert_eq!(client.ask(write), ":1\r\n");
    }
}

#[test]
fn a_large_set_is_written_and_read_in_parts() {
    let mut client = merging(None);
    let members = Vec::from_iter((0..1_300).map(|at| format!("m{at:04}")));
    let all = members.join(" ");
    client.script(&format!("SADD s {all} => :1300"));
    assert_eq!(client.world.submitted.len(), 3);
    client.script(&format!(
        "SCARD s => :1300\n SMISMEMBER s {all} x => *1301{}|:0",
        "|:1".repeat(1_300)
    ));
    let mut cursor = "0".to_owned();
    let mut seen = Vec::new();
    let mut pages = 0;
    while pages == 0 || cursor != "0" {
        let page = client.ask(&format!("SSCAN s {cursor} COUNT 100"));
        cursor = page.lines().nth(2).expect("a cursor").to_owned();
        seen.extend(page.lines().skip(5).step_by(2).map(str::to_owned));
        pages += 1;
    }
    assert_eq!((seen, pages), (members, 13));
    // The only member that is left lies beyond the first part.
    client.script(&format!("SADD s z => :1\n SREM s {all} => :1300"));
    assert_eq!(client.ask("HLEN s"), WRONG_TYPE);
    client.script("SREM s z => :1\n OBJECT ENCODING s => $-1\n SADD s 7 => :1\n OBJECT ENCODING s => $6|intset");
}

#[test]
fn a_member_that_is_too_long_is_named_and_nothing_is_added() {
    let longest = "m".repeat(SORT_KEY_BYTES_MAX);
    merging(None).script(&format!(
        "SADD s a {longest}m => -TOOLARGE the member has 1025 bytes; a merging bucket allows 1024
         SADD s {longest} => :1
         SISMEMBER s {longest}m => :0
         SREM s {longest}m => :0
         SCARD s => :1"
    ));
}

#[test]
fn a_field_that_is_too_long_is_named_and_nothing_is_set() {
    let longest = "f".repeat(SORT_KEY_BYTES_MAX);
    let refusal = "-TOOLARGE the field has 1025 bytes; an available bucket allows 1024";
    merging(None).script(&format!(
        "HSET h {longest}f 1 => {refusal}
         HSET h a 1 {longest}f 1 => {refusal}
         HINCRBY h {longest}f 1 => {refusal}
         HINCRBY h {longest} 1 => :1
         HLEN h => :1"
    ));
}

#[test]
fn other_buckets_refuse_counters_and_sets_and_name_the_merging_kind() {
    let mut client = Client::new();
    for bucket in ["redis", "default"] {
        client.ask(&format!("TORC.USE {bucket}"));
        for line in [
            "INCR k",
            "DECRBY k x",
            "HINCRBY k f 1",
            "SADD k a",
            "SCARD k",
            "SSCAN k 0",
        ] {
            let reply = client.ask(line);
            assert!(
                reply.starts_with("-WRONGMODE") && reply.contains("--conflict merge"),
                "{reply}"
            );
        }
    }
    assert!(client.world.submitted.is_empty());
}

#[test]
fn a_merging_bucket_refuses_what_needs_agreement() {
    let mut client = merging(None);
    for line in [
        "SPOP k",
        "SET k v NX",
        "INCRBYFLOAT k 1",
        "EVAL x 0",
        "ZADD k 1 a",
        "SMOVE k l a",
    ] {
        let reply = client.ask(line);
        assert!(reply.starts_with("-WRONGMODE") && reply.contains("SELECT 1"), "{reply}");
        assert!(!reply.contains("--conflict merge"), "{reply}");
    }
}

#[test]
fn commands_that_arrive_together_for_one_key_run_as_one_update() {
    for (lines, replies) in [
        (["INCR n", "INCR n", "INCRBY n 5", "INCR n"], [1, 2, 7, 8]),
        (["INCR n", "DECR n", "DECRBY n 5", "DECR n"], [1, 0, -5, -6]),
        (["HINCRBY h f 2"; 4], [2, 4, 6, 8]),
        (["SADD s a", "SADD s b", "SADD s a", "SADD s b"], [1, 1, 0, 0]),
    ] {
        let mut client = merging(None);
        let expected = replies.map(|reply| format!(":{reply}\r\n")).concat();
        assert_eq!(pipelined(&mut client, &lines), expected);
        assert_eq!(client.world.submitted.len(), 1, "{lines:?}");
        assert_eq!(client.connection.held_bytes(), 0);
    }
}

#[test]
fn increments_that_may_have_counted_do_not_run_again() {
    let mut client = merging(None);
    client.give(b"INCR n\r\nINCR n\r\nINCR n\r\n");
    let (ticket, _) = client.world.run_one().unwrap();
    let cause = Cause::NoMemory;
    let certainty = Certainty::Unknown;
    let outcome = Outcome::Failed(Failure { cause, certainty });
    client.connection.on_outcome(ticket, outcome, &mut client.world);
    assert_eq!(client.taken().matches("-UNKNOWN").count(), 3);
    client.script("GET n => $1|3");
}

/// Commands on one key, with steps that reach both ends of the integers.
fn line() -> impl Strategy<Value = String> {
    let step = || prop::sample::select(vec![0, 1, 2, -1, -2, i64::MAX, i64::MAX - 2, i64::MIN, i64::MIN + 2]);
    prop_oneof![
        6 => step().prop_map(|step| format!("INCRBY n {step}")),
        4 => ("[ab]", step()).prop_map(|(field, step)| format!("HINCRBY n {field} {step}")),
        4 => "SADD n [abc]",
        1 => "SET n [1x]",
        3 => "DEL n|SREM n [abc]|HDEL n [ab]|HSET n [ab] [1x]|SISMEMBER n a|HGET n a|SCARD n|HLEN n|TYPE n|GET n",
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn a_pipeline_answers_as_a_consistent_bucket_does(runs in prop::collection::vec((line(), 1..4_usize), 1..30)) {
        let lines = Vec::from_iter(runs.iter().flat_map(|(line, times)| vec![line.as_str(); *times]));
        let mut client = merging(None);
        let replies = pipelined(&mut client, &lines);
        client.ask("SELECT 1");
        prop_assert_eq!(replies, pipelined(&mut client, &lines));
    }
}
