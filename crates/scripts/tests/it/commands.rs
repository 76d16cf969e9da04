//! What a bucket keeps of scripts and functions, and of their writes.

use torc_redis::limits::SCRIPTS_KEPT_MAX;
use torc_redis::{Job, Memory, RedisJob, Reply};

use crate::{bucket, eval, run, sha, shown};

const COUNTER: &str = "#!lua name=counter
    local calls = 0
    redis.register_function('Add', function(keys, args) return redis.call('incrby', keys[1], args[1]) end)
    local function count() calls = calls + 1 return calls end
    redis.register_function{function_name = 'calls', flags = {'no-writes'}, callback = count}";

#[test]
fn valkeys_name_of_the_library_and_the_clock_work() {
    let mut bucket = bucket();
    bucket.run(&["FUNCTION", "LOAD", &COUNTER.replace("redis.", "server.")]);
    assert_eq!(run(&mut bucket, &["FCALL", "add", "1", "n", "4"]), "4");
    let waiting = "local turns = 0 while os.clock() < 0.003 do turns = turns + 1 end
        return {turns > 100, redis.REDIS_VERSION}";
    assert_eq!(eval(&mut bucket, waiting), "[1, '7.4.0']");
}

#[test]
fn texts_outlast_a_flush_of_keys_and_a_change_of_leader() {
    let mut bucket = bucket();
    bucket.run(&["SCRIPT", "LOAD", "return 1"]);
    bucket.run(&["EVAL_RO", "return 2", "0"]);
    bucket.run(&["FUNCTION", "LOAD", COUNTER]);
    assert!(eval(&mut bucket, "return #ARGV[1]").starts_with("-ERR"));
    assert!(eval(&mut bucket, "no Lua").starts_with("-ERR"));
    eval(&mut bucket, "redis.call('set', 'n', 1) redis.call('flushall')");
    bucket.sweep();
    bucket.change_leader();
    assert_eq!(
        run(&mut bucket, &["EVALSHA", &sha("return 1").to_uppercase(), "0"]),
        "1"
    );
    assert_eq!(run(&mut bucket, &["EVALSHA_RO", &sha("return 2"), "0"]), "2");
    assert_eq!(run(&mut bucket, &["EVALSHA", &sha("return #ARGV[1]"), "0", "abc"]), "3");
    assert!(run(&mut bucket, &["EVALSHA", &sha("no Lua"), "0"]).starts_with("-NOSCRIPT"));
    bucket.run(&["SCRIPT", "FLUSH"]);
    assert_eq!(
        run(&mut bucket, &["SCRIPT", "EXISTS", &sha("return 1"), &sha("return 2")]),
        "[0, 0]"
    );
    assert_eq!(run(&mut bucket, &["FCALL", "aDD", "1", "n", "4"]), "4");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn many_evaluated_texts_push_out_the_oldest_but_no_loaded_one() {
    let mut bucket = bucket();
    for number in 0..SCRIPTS_KEPT_MAX + 2 {
        eval(&mut bucket, &format!("--{number}"));
        if number == 0 {
            bucket.run(&["SCRIPT", "LOAD", "--0"]);
        }
    }
    assert_eq!(
        run(
            &mut bucket,
            &["SCRIPT", "EXISTS", &sha("--0"), &sha("--1"), &sha("--2")]
        ),
        "[1, 0, 1]"
    );
}

#[test]
fn a_script_that_fails_writes_and_publishes_nothing() {
    for (ending, count) in [
        ("return redis.error_reply('NO luck')", 1),
        ("redis.pcall('lpop', 'a')", 1),
        ("redis.call('lpop', 'a')", 0),
        ("error('no')", 0),
        ("pcall(string.rep, 'x', 2^30)", 0),
        ("local t = {} t[1] = t return t", 0),
        ("return ('x'):rep(25e6)", 0),
        (
            "local s = ('x'):rep(1e6) for i = 1, 25 do redis.pcall('set', i, s) end",
            0,
        ),
    ] {
        let mut bucket = bucket();
        let script = format!("redis.call('set', 'a', 1) redis.call('publish', 'c', 'm') {ending}");
        let done = bucket.call(&Job::of(&[b"EVAL", script.as_bytes(), b"0"]));
        assert_eq!(
            (bucket.run(&["DBSIZE"]), done.published.len()),
            (Reply::count(count), count),
            "{ending}"
        );
    }
}

#[test]
fn a_script_can_be_aborted_at_each_step() {
    let script = "local function add(key) redis.call('incr', key) for i = 1, 3e4 do end end
        pcall(add, 'a') table.sort({1, 2}, function() add('b') end) string.gsub('c', '.', add)
        coroutine.wrap(function() coroutine.resume(coroutine.create(add), 'd') end)()
        return setmetatable({}, {__index = function(_, key) add(key) return 'done' end}).e";
    let mut bucket = bucket();
    let aborted = (3..).take_while(|&steps| {
        assert_eq!(run(&mut bucket, &["DBSIZE"]), "0");
        bucket.abort_after = Some(steps);
        eval(&mut bucket, script) == shown(&Memory::aborted())
    });
    assert!(aborted.count() > 5);
    assert_eq!(
        run(&mut bucket, &["MGET", "a", "b", "c", "d", "e"]),
        "['1', '1', '1', '1', '1']"
    );
}

#[test]
fn read_only_forms_write_nothing() {
    let mut bucket = bucket();
    let script = "return redis.call('incr', 'n')";
    bucket.run(&["FUNCTION", "LOAD", COUNTER]);
    assert!(run(&mut bucket, &["EVAL_RO", script, "0"]).starts_with("-ERR Write commands are not allowed"));
    assert!(run(&mut bucket, &["EVALSHA_RO", &sha(script), "0"]).starts_with("-ERR Write commands are not allowed"));
    assert!(run(&mut bucket, &["FCALL_RO", "add", "1", "n", "1"]).contains("with write flag"));
    assert_eq!(eval(&mut bucket, script), "1");
}

#[test]
fn a_full_disk_lets_scripts_delete_but_not_add() {
    let mut bucket = bucket();
    bucket.run(&["SET", "a", "1"]);
    bucket.context.is_full = true;
    assert!(eval(&mut bucket, "redis.call('set', 'b', 1)").starts_with("-DISKFULL"));
    assert!(run(&mut bucket, &["SCRIPT", "LOAD", "return 1"]).starts_with("-DISKFULL"));
    assert_eq!(eval(&mut bucket, "return redis.call('del', 'a')"), "1");
}

#[test]
fn chance_comes_from_the_seed_of_the_moment() {
    let [first, other, again] = [1, 2, 1].map(|seed| {
        let mut bucket = bucket();
        bucket.context.seed = seed;
        eval(&mut bucket, "return {math.random(1e9), math.randomseed(5)}")
    });
    assert!(first == again && first != other, "{first} {other} {again}");
}

#[test]
fn a_library_is_replaced_as_a_whole_and_keeps_no_state() {
    let mut bucket = bucket();
    let library = |name, function| format!("#!lua name={name}\nredis.register_function('{function}', function() end)");
    assert_eq!(run(&mut bucket, &["FUNCTION", "LOAD", COUNTER]), "'counter'");
    assert_eq!(
        run(&mut bucket, &["FUNCTION", "LOAD", COUNTER]),
        "-ERR Library 'counter' already exists"
    );
    assert_eq!(
        run(&mut bucket, &["FUNCTION", "LOAD", &library("b", "ADD")]),
        "-ERR Function ADD already exists"
    );
    assert_eq!(
        [(); 2].map(|()| run(&mut bucket, &["FCALL_RO", "calls", "0"])),
        ["1", "1"]
    );

    let listed = bucket.run(&["FUNCTION", "LIST", "WITHCODE"]);
    let Reply::Bulk(dump) = bucket.run(&["FUNCTION", "DUMP"]) else {
        panic!("no dump")
    };
    bucket.run(&["FUNCTION", "LOAD", "REPLACE", &library("counter", "other")]);
    assert_eq!(run(&mut bucket, &["FCALL", "calls", "0"]), "-ERR Function not found");
    let mut restore =
        |dump: &[u8], policy: &[u8]| shown(&bucket.run(&[b"FUNCTION".as_slice(), b"RESTORE", dump, policy]));
    assert!((0..dump.len()).all(|length| restore(&dump[..length], b"FLUSH").starts_with("-ERR DUMP payload")));
    assert_eq!(restore(&dump, b"APPEND"), "-ERR Library counter already exists");
    assert_eq!(restore(&dump, b"REPLACE"), "+OK");
    assert_eq!(bucket.run(&["FUNCTION", "LIST", "WITHCODE"]), listed);
}

#[test]
fn errors_keep_their_bytes() {
    for call in ["assert, false", "coroutine.wrap(function(text) error(text, 0) end)"] {
        let script = format!(r"return select(2, pcall({call}, '\255'))");
        assert_eq!(eval(&mut bucket(), &script), r"'\xff'", "{call}");
    }
}

/// The total size of libraries is bounded, so that whatever was loaded can still be listed, dumped and flushed.
#[test]
fn a_bucket_takes_no_more_libraries_than_it_can_list_and_flush() {
    let mut bucket = bucket();
    let mut load = |number: usize| {
        let text = format!(
            "#!lua name=l{number}
             local name, f = 'f{number}_{:0240}', function() end
             for i = 1, 5000 do redis.register_function(name .. i, f) end",
            0
        );
        run(&mut bucket, &["FUNCTION", "LOAD", "REPLACE", &text])
    };
    assert_eq!([0, 1, 1].map(&mut load), ["'l0'", "'l1'", "'l1'"]);
    let refused = load(2);
    assert!(refused.starts_with("-TOOLARGE the libraries"), "{refused}");
    assert!(matches!(bucket.run(&["FUNCTION", "LIST"]), Reply::Array(listed) if listed.len() == 2));
    let Reply::Bulk(dump) = bucket.run(&["FUNCTION", "DUMP"]) else {
        panic!("no dump")
    };
    let restored = bucket.run(&[b"FUNCTION".as_slice(), b"RESTORE", &dump, b"FLUSH"]);
    assert_eq!(shown(&restored), "+OK");
    assert_eq!(run(&mut bucket, &["FUNCTION", "FLUSH"]), "+OK");
}

/// A trip to the store for each key and each short page would take longer, with 200,000 keys, than a script may run.
#[test]
fn a_script_that_scans_and_deletes_reads_long_pages_and_no_key_twice() {
    let sweep = "local cursor, count = '0', 0
        repeat
            local page = redis.call('scan', cursor, 'match', '*0')
            for _, key in ipairs(page[2]) do count = count + redis.call('del', key) + redis.call('del', key) end
            cursor = page[1]
        until cursor == '0'
        return {count, #redis.call('keys', '*'), redis.call('exists', '1', '10', 'none')}";
    for (page_records_max, reads_max) in [(1_000, 30), (7, 2_000)] {
        let mut bucket = bucket();
        eval(&mut bucket, "for key = 1, 3000 do redis.call('set', key, 'v') end");
        bucket.page_records_max = page_records_max;
        bucket.reads = 0;
        assert_eq!(eval(&mut bucket, sweep), "[300, 2700, 1]");
        assert!(bucket.reads < reads_max, "{}", bucket.reads);
    }
}

#[test]
fn a_script_cannot_publish_to_sentinels_channels() {
    let refused = eval(&mut bucket(), "return redis.call('publish', '+switch-master', 'x')");
    assert!(refused.starts_with("-ERR this channel is Sentinel's"), "{refused}");
}
