//! No text and no argument makes the interpreter panic. `PROPTEST_CASES=100000` looks harder.

use std::rc::Rc;
use std::sync::LazyLock;

use proptest::collection::vec;
use proptest::prelude::{Strategy, any};
use proptest::sample::{Index, select};
use proptest::{prop_oneof, proptest};
use torc_redis::Memory;
use torc_scripts::Lua;

use crate::answers::recorded;
use crate::shown;

static SCRIPTS: LazyLock<Vec<String>> = LazyLock::new(|| recorded().into_iter().map(|(script, _)| script).collect());

const VALUES: &[&str] = &[
    "nil",
    "true",
    "0",
    "1",
    "-1",
    "2.5",
    "33",
    "2^31",
    "-2^31",
    "2^63",
    "-2^63",
    "1/0",
    "0/0",
    "5e-324",
    "{}",
    "type",
    "{3, 1, nil, 'a'}",
    "{[2^53] = 1, [1e300] = 2}",
    "cjson.null",
    "function(...) return ... end",
];

fn survives(script: &[u8]) -> String {
    let mut bucket = Memory::new(Some(Rc::new(Lua::default())));
    bucket.abort_after = Some(8);
    let answer = shown(&bucket.run(&[b"EVAL", script, b"0"]));
    assert!(!answer.contains("a bug in Torc"), "{}: {answer}", script.escape_ascii());
    answer
}

fn argument() -> impl Strategy<Value = String> {
    let text = prop_oneof![
        vec(any::<u8>(), 0..12),
        vec(select(&b"%%%ab()[]^$*+-?.f1"[..]), 0..9),
        vec(select(&b"%%-#0.19dgexsqc"[..]), 0..6),
        vec(select(&b"<>!iIcsxbd0139"[..]), 0..6),
        vec(select(&b"[]{}\"\"\\:,ud80-ex"[..]), 0..12),
    ];
    let quoted = |bytes: Vec<u8>| {
        bytes
            .iter()
            .fold("'".to_owned(), |text, byte| format!("{text}\\{byte}"))
            + "'"
    };
    prop_oneof![select(VALUES).prop_map(str::to_owned), text.prop_map(quoted)]
}

proptest! {
    #[test]
    fn damaged_scripts_end_in_answers(
        script in select(&SCRIPTS[..]),
        changes in vec(any::<(Index, Index, u8)>(), 1..4),
    ) {
        let mut script = script.into_bytes();
        for (to, from, byte) in changes {
            *to.get_mut(&mut script) = if byte % 5 == 0 { byte } else { *from.get(&script) };
        }
        survives(&script);
    }

    #[test]
    fn every_function_takes_any_arguments(arguments in vec(argument(), 0..5)) {
        let script = format!(
            "for _, library in ipairs{{_G, math, bit, struct, cmsgpack, cjson, redis, coroutine, string, table}} do
                for _, f in pairs(library) do pcall(function() f({})() end) end
            end",
            arguments.join(", ")
        );
        assert!(!survives(script.as_bytes()).contains("user_script"));
    }
}
