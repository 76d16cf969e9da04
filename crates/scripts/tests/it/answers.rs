//! The language and its libraries, held to what a real Redis has answered.

use crate::{bucket, eval, run, sha};

/// Each script with its answer.
pub fn recorded() -> Vec<(String, &'static str)> {
    let lines = include_str!("../answers.txt").lines();
    let lines: Vec<_> = lines
        .filter(|line| !line.is_empty() && !line.starts_with("--"))
        .collect();
    let answer = |line: &'static str| line.strip_prefix("  => ").expect("record.py has run");
    lines
        .chunks(2)
        .map(|pair| (pair[0].replace('¶', "\n"), answer(pair[1])))
        .collect()
}

#[test]
fn scripts_answer_as_they_do_in_redis() {
    let mut bucket = bucket();
    let mut differences = String::new();
    for (script, expected) in recorded() {
        bucket.run(&["FLUSHDB"]);
        let answer = run(&mut bucket, &["EVAL", &script, "1", "key", "one", "2"]).replace(&sha(&script), "SHA");
        if answer != expected {
            differences += &format!("{script}\n  Redis: {expected}\n  Torc:  {answer}\n");
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn a_script_can_answer_with_the_types_of_resp3() {
    let script = "redis.setresp(3) return {false, {double = 0.5}, {map = {a = 1}}, {set = {b = 1}}, \
                  {big_number = '1\\n2'}, {verbatim_string = {format = 'md', string = 'x'}}}";
    let expected = r#"[Bool(false), Double(0.5), Map([(Bulk(b"a"), Integer(1))]), Set([Bulk(b"b")]), "#.to_owned()
        + r#"BigNumber(b"1 2"), Verbatim(b"md :x")]"#;
    assert_eq!(eval(&mut bucket(), script), expected);
}

/// Redis 7.0 passed numbers with 17 digits, so these answers are those of Redis 8.8.
#[test]
fn a_number_reaches_a_command_without_noise_or_a_needless_exponent() {
    let script = "redis.call('set', 'price', 19.99) redis.call('zadd', 'z', 1e17, 'a')
        return {redis.call('get', 'price'), redis.call('incrby', 'n', 1e18), redis.call('incrby', 'zero', -0),
            redis.call('zscore', 'z', 'a'), redis.call('echo', 1e-5), tostring(1e18), cjson.encode(1e-5)}";
    assert_eq!(
        eval(&mut bucket(), script),
        "['19.99', 1000000000000000000, 0, '100000000000000000', '0.00001', '1e+18', '1e-05']"
    );
}
