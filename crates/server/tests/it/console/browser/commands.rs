//! The command box.

use super::{MARKUP, at, look_at};
use crate::console::small;
use crate::harness::browser::{ARROW_UP, ENTER};
use crate::harness::{Browser, Cluster, Reply};

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn commands_run_with_help_and_a_history_without_secrets_and_destroy_only_when_confirmed() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let mut redis = cluster[0].database(1);
    browser.open(&at(node, "commands?bucket=strong"));
    browser.fill("Command", "hincr");
    browser.sees(".help", "HINCRBYFLOAT");
    browser.sees(".help", "hash · 3 arguments · write");
    let run = |line: &str, reply: &str| {
        browser.fill("Command", &format!("{line}{ENTER}"));
        browser.sees(".transcript li:first-child pre", reply);
    };
    run(&format!(r#"RPUSH list "a\xff b" '{MARKUP}'"#), "(integer) 2");
    assert_eq!(redis.call("LINDEX list 0"), Reply::Bulk(b"a\xff b".into()));
    run("LRANGE list 0 -1", "1) \"a\\xff b\"\n2) \"<img");
    run("INCRBY n 9223372036854775807", "(integer) 9223372036854775807");
    run("config set requirepass sesame", "(error)");
    look_at(&browser, "commands");
    let kept = browser.value("JSON.stringify([{ ...sessionStorage }, { ...localStorage }, document.body.innerText])");
    assert!(!kept.to_string().contains("sesame"));

    browser.value("location.reload()");
    browser.until("the page is new", || browser.count(".transcript:empty") == 1);
    browser.fill("Command", &format!("x{ARROW_UP}"));
    browser.until("the last command is back", || {
        browser.value("document.querySelector('textarea').value") == "INCRBY n 9223372036854775807"
    });
    browser.fill("Command", &format!("BLPOP list 0{ENTER}"));
    browser.sees("[role=alert]", "may block");
    browser.fill("Command", &format!("flushdb{ENTER}"));
    browser.sees("[role=alertdialog]", "FLUSHDB in the bucket strong");
    assert_eq!(redis.call("DBSIZE"), Reply::Integer(2));
    browser.click("Yes, run it");
    browser.sees(".transcript", "OK");
    assert_eq!(redis.call("DBSIZE"), Reply::Integer(0));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn scripts_pops_and_commands_that_replace_a_key_ask_first_and_a_question_goes_with_its_input() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    redis.call("RPUSH list 1");
    browser.open(&at(&cluster[0], "commands?bucket=strong"));
    for line in [
        "EVAL_RO 'return 1' 0",
        "SET other store",
        "SORT list",
        "COPY list other",
        "EXPIRE other 600",
    ] {
        browser.fill("Command", &format!("{line}{ENTER}"));
        browser.sees(".transcript li:first-child", line);
    }
    for (name, arguments) in [
        ("EVAL", "'return 1' 0"),
        ("EVALSHA", "00 0"),
        ("FCALL", "f 0"),
        ("LPOP", "list"),
        ("ZMPOP", "1 scores MIN"),
        ("SUNIONSTORE", "list none"),
        ("SORT", "none LIMIT 0 1 store list"),
        ("BITOP", "NOT list other"),
        ("COPY", "other list REPLACE"),
        ("RESTORE", "list 0 'a b' REPLACE"),
        ("EXPIRE", "list 0"),
        ("PEXPIREAT", "list 9999999999"),
    ] {
        browser.fill("Command", &format!("{name} {arguments}{ENTER}"));
        browser.sees("[role=alertdialog]", &format!("Run {name} in the bucket strong?"));
    }
    browser.click("Earlier");
    browser.until("the question is gone", || browser.count("[role=alertdialog]") == 0);
    assert_eq!(redis.call("LLEN list"), Reply::Integer(1));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn the_help_shows_the_syntax_of_the_command_that_is_being_typed() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    browser.open(&at(&cluster[0], "commands?bucket=strong"));
    for (typed, syntax) in [
        ("hse", "HSET key field value [field value ...]"),
        ("linsert list ", "LINSERT key <BEFORE | AFTER> "),
        ("xinfo cons", "XINFO CONSUMERS key group"),
        ("set k", "SET key value [NX | XX"),
    ] {
        browser.fill("Command", typed);
        browser.sees(".help", syntax);
    }
    assert_eq!(browser.count(".help li"), 1);
    look_at(&browser, "syntax");
}
