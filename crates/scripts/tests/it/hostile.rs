//! Scripts that try to stall the node, to crash it, or to reach other scripts.

use torc_redis::interpreter::{End, Goal, Interpreter, Stop, Task};
use torc_redis::{Memory, Reply};
use torc_scripts::Lua;

use crate::{bucket, eval, run, shown};

/// Takes all but a MiB, so that the rest of a script soon meets the limit. The stacks are never touched.
const BALLAST: &str = "local ballast = {} for i = 1, 252 do ballast[i] = coroutine.create(function() end) end";
/// A few tables that unfold into 8^15.
const SHARED: &str = "local t = {} for i = 1, 15 do t = {t, t, t, t, t, t, t, t} end";

fn task(script: &str) -> Task {
    Task {
        goal: Goal::Eval,
        text: script.to_owned().into(),
        ..Task::default()
    }
}

#[test]
fn endless_scripts_pause_and_can_be_aborted() {
    let mut bucket = bucket();
    for script in [
        "while true do end",
        "for i = 1, 0, 0 do end",
        "for _ in type, 1 do end",
        "local function f() return f() end f()",
        "local function f() while true do xpcall(f, f) end end f()",
        "while true do coroutine.resume(coroutine.create(function() repeat until false end)) end",
        "string.find(('a'):rep(99), ('a*'):rep(30) .. 'b')",
        "string.find(('('):rep(1e6), '%b()')",
        "table.insert({}, -2^53, 1)",
        "load(function() return ' ' end)",
        "cjson.encode_sparse_array(false, 0) cjson.encode{[2^30] = 1}",
    ] {
        bucket.abort_after = Some(8);
        bucket.pauses = 0;
        assert_eq!(eval(&mut bucket, script), shown(&Memory::aborted()), "{script}");
        assert!(bucket.pauses >= 2, "{script}");
    }
}

/// A count of instructions would see almost nothing of these.
#[test]
fn an_operation_counts_as_the_work_that_it_is() {
    let mut bucket = bucket();
    let mut pauses = |operation: &str| {
        bucket.pauses = 0;
        let start = "local a, b, t = ('1'):rep(1e5), ('1'):rep(1e5), {unpack({}, 1, 7000)} local u = {[a] = 1}";
        assert_eq!(
            eval(
                &mut bucket,
                &format!("{start} for i = 1, 20 do local _ = {operation} end")
            ),
            "nil"
        );
        bucket.pauses
    };
    let of_the_start = pauses("#a");
    for operation in [
        "a == b",
        "a < b",
        "a + 0",
        "a .. 1",
        "u[b]",
        "next(t)",
        "pcall(struct.unpack, 's', a)",
        "a:find('2')",
        "redis.sha1hex(a)",
    ] {
        assert!(pauses(operation) >= of_the_start + 2, "{operation}");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn memory_is_bounded_and_pcall_does_not_help() {
    let mut bucket = bucket();
    let mut attempt = |script| {
        eval(
            &mut bucket,
            &format!("{BALLAST} {SHARED} return {{pcall(function() {script} end)}}"),
        )
    };
    assert_eq!(attempt("for i = 1, 100 do local garbage = {('x'):rep(1e5)} end"), "[1]");
    for script in [
        "string.rep('xy', 2^62)",
        "local s = 'x' for i = 1, 22 do s = s .. s end",
        "for i = 1, 1e5 do t[i] = i end",
        "for i = 1, 1e5 do local f = t t = function() return f end end",
        "for i = 1, 9 do t[i] = coroutine.create(function() end) end",
        "local function f(n, ...) return n > 0 and f(n - 1, ...) end f(99, unpack({}, 1, 7000))",
        "local s = ('x'):rep(2000) s:gsub('.', s)",
        "local s = ('x'):rep(4e5) redis.call('del', s, s, s)",
        "loadstring(('a=1 '):rep(2e4))",
        "ballast.s = ('x'):rep(9e5) return t",
        "local s = ('x'):rep(9e5) cjson.encode(t)",
        "local s = ('x'):rep(9e5) cmsgpack.pack(t)",
    ] {
        assert!(
            attempt(script).starts_with("-ERR a script may use 67108864 bytes"),
            "{script}"
        );
    }
}

/// On the small stack of a coroutine, where a missing check shows soonest.
#[test]
fn depth_and_size_end_in_errors() {
    let mut bucket = bucket();
    for (script, expected) in [
        ("local function f() f() end f()", "stack overflow"),
        (
            "local function f() string.format('%99.99f', 1e308):gsub('.', f) end f()",
            "stack overflow",
        ),
        ("tostring(setmetatable({}, {__tostring = tostring}))", "stack overflow"),
        ("loadstring('return 1' .. ('+1'):rep(5e3))()", "stack overflow"),
        ("loadstring('type' .. ('()'):rep(5e3))()", "stack overflow"),
        ("return loadstring(('('):rep(1e5)) == nil", "[1, 1]"),
        ("string.find('', ('a?'):rep(1e5))", "stack overflow"),
        (
            "cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e5))",
            "stack overflow",
        ),
        (
            "cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)",
            "stack overflow",
        ),
        ("cmsgpack.unpack(('\\145'):rep(1e5))", "stack overflow"),
        ("local t for i = 1, 1e4 do t = {t} end", "[1]"),
        ("local t for i = 1, 1e4 do t = setmetatable({}, t) end", "[1]"),
        (
            "local f for i = 1, 1e4 do local g = f f = function() return g end end",
            "[1]",
        ),
        // These have crashed Redis.
        ("unpack({}, -2^31, 2^31 - 1)", "too many results to unpack"),
        ("return bit.tohex(65535, -2^31)", "[1, '0000FFFF']"),
        ("struct.pack('>I2147483648', 1)", "integral size overflow"),
        ("struct.unpack('b', 'x', 2^63)", "data string too short"),
        (
            "local s = 'return 7' return load(function() collectgarbage() local p = s s = nil return p end)()",
            "[1, 7]",
        ),
    ] {
        let answer = eval(
            &mut bucket,
            &format!("return {{coroutine.resume(coroutine.create(function() {script} end))}}"),
        );
        assert!(answer.contains(expected), "{script}: {answer}");
    }
}

#[test]
fn no_script_changes_what_another_sees() {
    let mut bucket = bucket();
    let attack = "local seen, count = {[KEYS] = 1, [ARGV] = 1}, 0
        local function visit(t)
            if type(t) ~= 'table' or seen[t] then return end
            seen[t], count = 1, count + 1
            assert(not (pcall(rawset, t, 1, 1) or pcall(setmetatable, t, nil) or pcall(table.insert, t, 1)))
            assert(not pcall(function() setmetatable({}, {__newindex = t})[next(t)] = nil end))
            for _, value in pairs(t) do visit(value) end
            visit(getmetatable(t))
        end
        visit(_G) visit(getmetatable(''))
        cjson.encode_number_precision(1) redis.setresp(3) ARGV[1] = 1
        return count";
    assert_eq!(eval(&mut bucket, attack), "13");
    assert_eq!(
        eval(&mut bucket, "return {cjson.encode(0.25), true, #ARGV}"),
        "['0.25', 1, 0]"
    );
    let names = "local names = {} for name in pairs(os) do names[#names + 1] = name end return names";
    assert_eq!(eval(&mut bucket, names), "['clock']");
    for name in [
        "io", "debug", "require", "package", "dofile", "print", "setfenv", "newproxy",
    ] {
        assert!(
            eval(&mut bucket, &format!("return {name}")).contains("nonexistent global"),
            "{name}"
        );
    }
    assert!(run(&mut bucket, &["FUNCTION", "LOAD", "#!lua name=a\nredis.log = nil"]).contains("readonly"));
}

#[test]
fn scripts_that_run_by_turns_have_each_their_own_memory() {
    let lua = Lua::default();
    let mut scripts = [1, 2].map(|number| {
        lua.start(task(&format!("{BALLAST} return redis.call('x') + {number}")))
            .unwrap()
    });
    for script in &mut scripts {
        while matches!(script.advance(None).stop, Stop::Pause) {}
    }
    let ends = scripts.map(|mut script| script.advance(Some(Reply::Integer(10))).stop);
    assert!(
        matches!(
            ends,
            [
                Stop::End(End::Returned(Reply::Integer(11))),
                Stop::End(End::Returned(Reply::Integer(12)))
            ]
        ),
        "{ends:?}"
    );
}

#[test]
fn the_names_of_objects_do_not_depend_on_other_scripts() {
    let script =
        "local t = {} redis.call('get', 'k') assert(t ~= {}) return tostring(t) .. tostring(_G) .. tostring(type)";
    let mut used = bucket();
    let first = eval(&mut used, script);
    assert!(first.starts_with("'table: "), "{first}");
    assert_eq!(eval(&mut used, script), first);
    assert_eq!(eval(&mut bucket(), script), first);
}
