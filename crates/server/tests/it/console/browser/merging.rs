//! Merging buckets: their rule, counters, counting fields and sets.

use super::collections::{CONFLICT, delete, edit, save, text};
use super::{MARKUP, RACE, at, look_at};
use crate::console::small;
use crate::harness::browser::ENTER;
use crate::harness::{Browser, Cluster, Reply, Resp, done, torc};

const RESET: &str = "Saving resets this counter";

/// Creates the bucket `votes`, and connects to it.
fn votes(cluster: &Cluster) -> Resp {
    cluster.make_bucket("votes", r#"{"conflict":"merge"}"#);
    let mut redis = cluster[0].resp();
    redis.insist(&[b"TORC.USE", b"votes"]);
    redis
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn the_shown_command_creates_a_bucket_whose_rule_and_help_are_its_own() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    browser.open(&at(&cluster[0], "buckets"));
    browser.sees(".commands", "--conflict merge");
    let lines = browser.text(".command code").replace("NAME", "votes");
    let line = lines.lines().find(|line| line.ends_with("merge")).expect("it was seen");
    done(&torc(&cluster, &Vec::from_iter(line.split(' ').skip(1))));
    browser.sees("table", "counters and sets merge");
    browser.click("votes");
    browser.sees(".facts", "counters and sets merge\nOther values\nlast writer wins");
    look_at(&browser, "merging-bucket");

    let run = |line: &str, reply: &str| {
        browser.fill("Command", &format!("{line}{ENTER}"));
        browser.sees(".transcript li:first-child", line);
        browser.sees(".transcript li:first-child pre", reply);
    };
    browser.open(&at(&cluster[0], "commands?bucket=votes"));
    browser.sees(".shell .notice", "increments add up");
    run("INCRBY cats 7", "(integer) 7");
    run("SADD voters ana", "(integer) 1");
    for line in ["SET lock 1 NX", "RPUSH list 1"] {
        run(line, "WRONGMODE");
    }
    browser.fill("Command", "incr");
    look_at(&browser, "merging-commands");
    browser.open(&at(&cluster[0], "commands?bucket=redis"));
    browser.sees(".shell .notice", "refuses INCR");
    run("INCR cats", "WRONGMODE");
    browser.open(&at(&cluster[0], "commands?bucket=strong"));
    browser.until("no note is left", || browser.count(".shell .notice") == 0);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_counter_shows_its_total_and_shares_and_is_reset_only_as_it_was_seen() {
    let cluster = Cluster::start(&small(3));
    let browser = Browser::start();
    let mut redis = votes(&cluster);
    for line in ["SET cats 45", "DECRBY cats 3", "SET name Ana"] {
        redis.call(line);
    }
    browser.open(&at(&cluster[0], "keys?bucket=votes&key=cats"));
    browser.sees(".sibling pre", "42");
    browser.until("all replicas show the shares", || {
        let shown = browser.text(".replica").replace('\n', " ");
        ["up to date 42 total set to 45", "1 step -3"].map(|part| shown.matches(part).count()) == [3, 3]
    });
    browser.click("Edit");
    browser.sees(".key .notice", RESET);
    look_at(&browser, "counter");

    // This extends a share, which leaves the key's context as it was.
    redis.call("INCR cats");
    browser.fill("New value", "0");
    browser.click("Save");
    browser.sees("[role=alert]", CONFLICT);
    assert_eq!(redis.call("GET cats"), text("43"));
    browser.click("Read again");
    browser.sees(".sibling pre", "43");
    save(&browser);
    browser.until("the shares are gone", || !browser.text(".replicas").contains("step"));
    assert_eq!(redis.call("INCR cats"), Reply::Integer(1));

    browser.click("name");
    browser.sees(".sibling pre", "Ana");
    browser.click("Edit");
    browser.sees(".key", RACE);
    assert!(!browser.text(".key").contains(RESET));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_counting_field_shows_its_shares_and_saving_resets_it() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = votes(&cluster);
    redis.call("HSET page title Home");
    redis.call("HINCRBY page views 17");
    browser.open(&at(&cluster[0], "keys?bucket=votes"));
    browser.sees("main", "1 key in all");
    browser.click("page");
    browser.sees(".key table", "17");
    browser.click("views");
    browser.sees(".panel .replica", "+17");
    look_at(&browser, "counting-field");
    edit(&browser, "views", "Value", "100");
    browser.sees(".panel .notice", RESET);
    browser.sees(".panel .notice", "HINCRBY");
    save(&browser);
    assert_eq!(redis.call("HINCRBY page views 1"), Reply::Integer(101));
    edit(&browser, "title", "Value", "Start");
    assert!(!browser.text(".panel").contains(RESET));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_set_is_created_listed_once_paged_changed_and_deleted() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = votes(&cluster);
    browser.open(&at(&cluster[0], "keys?bucket=votes&key=voters"));
    browser.click("New set");
    browser.fill("Member", MARKUP);
    save(&browser);
    let members = String::from_iter((0..70).map(|at| format!(" voter{at:02}")));
    redis.call(&format!("SADD voters{members}"));
    browser.value("location.reload()");
    browser.sees(".summary", "71 members");
    browser.sees("main", "1 key in all");
    look_at(&browser, "merging-set");
    let first = browser.count(".key tbody tr");
    browser.click("Next");
    browser.until("the rest is shown", || browser.count(".key tbody tr") == 71 - first);

    delete(&browser, "voter69");
    edit(&browser, "voter68", "Member", "zoe");
    save(&browser);
    browser.click("Add member");
    browser.fill("Member", &"x".repeat(1025));
    browser.click("Save");
    browser.sees("[role=alert]", "024");
    browser.fill("Member", "ana");
    save(&browser);
    assert_eq!(
        redis.call("SMISMEMBER voters voter69 voter68 zoe ana"),
        Reply::Array([0, 0, 1, 1].map(Reply::Integer).into())
    );
    browser.sees(".summary", "71 members");
    browser.click("Delete key");
    browser.click("Yes, delete");
    browser.sees("main", "The bucket is empty.");
    assert_eq!(redis.call("EXISTS voters"), Reply::Integer(0));
}
