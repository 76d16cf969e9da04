//! Hashes, lists, sets, sorted sets and streams, with nodes of their real size.

mod costs;

use bytes::Bytes;
use torc_redis::{Job, Memory, RedisJob, Reply, number, pin_job, pinned, wait_of};
use torc_txn::{Done, Ending};

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| word.to_owned().into()).collect()
}

fn call(memory: &mut Memory, line: &str) -> Done {
    memory.call(&Job::of(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()))
}

fn run(memory: &mut Memory, line: &str) -> String {
    shown(&memory.run(&words(line)))
}

/// A reply on one line, with the signs that RESP3 has for its types.
fn shown(reply: &Reply) -> String {
    let list = |items: &[Reply]| items.iter().map(shown).collect::<Vec<_>>().join(" ");
    let pair = |(key, value): &(Reply, Reply)| vec![key.clone(), value.clone()];
    match reply {
        Reply::Nil | Reply::NilArray => "_".into(),
        Reply::Status(text) => format!("+{}", String::from_utf8_lossy(text)),
        Reply::Error(text) => format!("-{}", String::from_utf8_lossy(text)),
        Reply::Bulk(text) => String::from_utf8_lossy(text).into(),
        Reply::Integer(integer) => format!(":{integer}"),
        Reply::Double(double) => format!(",{}", number::double_text(*double)),
        Reply::Array(items) => format!("[{}]", list(items)),
        Reply::Set(items) => format!("~[{}]", list(items)),
        Reply::Map(pairs) | Reply::Keyed(pairs) => format!("%[{}]", list(&Vec::from_iter(pairs.iter().flat_map(pair)))),
        Reply::Pairs(pairs) => shown(&Reply::Array(pairs.iter().map(pair).map(Reply::Array).collect())),
        other => panic!("no collection answers {other:?}"),
    }
}

/// The answers in the file are those that Redis 7.0.15 gave.
#[test]
fn commands_answer_as_redis_does() {
    let mut memory = Memory::new(None);
    for line in include_str!("answers.txt").lines().filter(|line| !line.is_empty()) {
        let (command, answer) = line.split_once(" => ").unwrap();
        assert_eq!(run(&mut memory, command), answer, "{command}");
    }
}

#[test]
fn a_command_waits_for_the_signal_that_new_elements_give() {
    for (waiter, giver, answer) in [
        ("blpop a k 1.5", "rpush k x", "[k x]"),
        ("blmove k a left right 1.5", "sort set alpha store k", "x"),
        ("blmpop 1.5 2 a k right", "lpush k x", "[k [x]]"),
        ("bzpopmin k 1.5", "zunionstore k 1 set", "[k x ,1]"),
        (
            "xread block 1500 streams s 1",
            "xadd s maxlen 1 2 f v",
            "%[s [[2-0 [f v]]]]",
        ),
    ] {
        let mut memory = Memory::new(None);
        memory.context.may_wait = true;
        run(&mut memory, "sadd set x");
        run(&mut memory, "xadd s 1 f v");
        assert_eq!(wait_of(&words(waiter)), Some(1500));
        let Ending::Waits(awaited) = call(&mut memory, waiter).ending else {
            panic!("{waiter} did not wait");
        };
        assert!(
            call(&mut memory, giver)
                .signals
                .iter()
                .any(|signal| awaited.contains(signal)),
            "{giver}"
        );
        assert_eq!(run(&mut memory, waiter), answer);
    }
}

#[test]
fn a_reader_of_new_entries_waits_with_the_ids_of_now() {
    let mut memory = Memory::new(None);
    run(&mut memory, "xadd $ 5-1 f v");
    let asked = words("xread block 0 streams a $ b 3 $ $");
    let reply = memory.replies(&pin_job(&asked).unwrap()).remove(0);
    assert_eq!(pinned(&asked, &reply), words("xread block 0 streams a $ b 3 5-1 0"));
    assert_eq!(pin_job(&pinned(&asked, &reply)), None);
}

#[test]
fn a_huge_count_meets_the_limit_of_memory_and_pauses_on_its_way() {
    let mut memory = Memory::new(None);
    run(&mut memory, &format!("sadd k {}", "x".repeat(10_000)));
    assert!(run(&mut memory, "srandmember k -9223372036854775807").contains("bytes of memory"));
    assert!(memory.pauses > 5);
}

#[test]
fn a_command_with_an_element_that_is_too_long_writes_nothing() {
    let mut memory = Memory::new(None);
    memory.context.value_bytes_max = 4;
    for line in [
        "rpush k a 12345",
        "hset k a b c 12345",
        "sadd k a 12345",
        "zadd k 1 a 2 12345",
        "xadd k * a 12345",
    ] {
        assert!(run(&mut memory, line).contains("this bucket takes 4"), "{line}");
        assert_eq!(run(&mut memory, "exists k"), ":0");
    }
}

#[test]
fn a_trim_in_the_command_that_writes_the_first_part_leaves_no_record_behind() {
    let mut memory = Memory::new(None);
    (0..30).for_each(|_| drop(run(&mut memory, "xadd k * f v")));
    let records = memory.records.len();
    run(&mut memory, &format!("xadd k maxlen 1 * f {}", "x".repeat(200)));
    memory.sweep();
    assert_eq!(memory.records.len(), records + 1);
}
