//! Hashes, lists, sets, sorted sets and streams in the key browser.

use super::{MARKUP, RACE, at, look_at};
use crate::console::small;
use crate::harness::browser::{ENTER, ESCAPE};
use crate::harness::{Browser, Cluster, Reply, done, torc};

pub(super) const CONFLICT: &str = "has changed this since you read it";

pub(super) fn text(text: &str) -> Reply {
    Reply::Bulk(text.into())
}

fn texts(all: &[&str]) -> Reply {
    Reply::Array(all.iter().copied().map(text).collect())
}

/// Opens an element, and types a new value for it.
pub(super) fn edit(browser: &Browser, element: &str, label: &str, value: &str) {
    browser.click_within("//table", element);
    browser.click("Edit");
    browser.fill(label, value);
}

pub(super) fn save(browser: &Browser) {
    browser.click("Save");
    browser.sees(".key [role=status]", "Saved.");
}

pub(super) fn delete(browser: &Browser, element: &str) {
    browser.click_within("//table", element);
    browser.click("Delete");
    browser.click("Yes, delete");
    browser.sees(".key [role=status]", "Deleted.");
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_field_is_changed_only_if_it_is_as_it_was_read_in_both_kinds_of_bucket() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    for (database, bucket) in [(0, "redis"), (1, "strong")] {
        let mut redis = cluster[0].database(database);
        redis.call(r#"HSET user name Ana cart {"tea":2}"#);
        let hostile = format!("{MARKUP}\u{202e}\u{1b}");
        redis.insist(&[
            b"HSET",
            b"user",
            hostile.as_bytes(),
            hostile.as_bytes(),
            b"\xff",
            b"\xfe",
        ]);
        browser.open(&at(&cluster[0], &format!("keys?bucket={bucket}")));
        browser.sees("main", "1 key in all");
        browser.click("user");
        browser.sees(".summary", "4 fields · about");
        browser.click("cart");
        browser.sees(".panel pre", "{\n  \"tea\": 2\n}");
        look_at(&browser, &format!("hash-{bucket}"));

        edit(&browser, "name", "Value", "Bo");
        redis.call("HSET user name Cy");
        browser.click("Save");
        browser.sees("[role=alert]", CONFLICT);
        assert_eq!(redis.call("HGET user name"), text("Cy"));
        browser.click("Read again");
        browser.sees(".key table", "Cy");
        browser.sees(".panel pre", "Cy");
        assert_eq!(browser.text(".panel").contains(RACE), bucket == "redis");
        // A write to another field is no conflict.
        redis.call("HSET user cart none");
        save(&browser);
        assert_eq!(redis.call("HMGET user name cart"), texts(&["Bo", "none"]));

        delete(&browser, r"\xff");
        browser.click("Add field");
        browser.fill("Field", "name");
        browser.click("Save");
        browser.sees("[role=alert]", "exists already");
        browser.fill("Field", "city");
        save(&browser);
        browser.click("Set expiry");
        browser.fill("Seconds to live, or never", &format!("600{ENTER}"));
        browser.sees(".summary", "expires in");
        assert!(matches!(redis.call("TTL user"), Reply::Integer(400..=600)));

        browser.click("Delete key");
        browser.sees("[role=alertdialog]", "with its 4 fields");
        redis.call("HSET user late 1");
        browser.click("Yes, delete");
        browser.sees("[role=alert]", CONFLICT);
        browser.until("the focus is back", || browser.count(".tools button:focus") == 1);
        browser.click("Read again");
        browser.sees(".summary", "5 fields");
        browser.click("Delete key");
        browser.click("Yes, delete");
        browser.sees("main", "The bucket is empty.");
        assert_eq!(redis.call("EXISTS user"), Reply::Integer(0));
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn lists_sets_sorted_sets_and_streams_are_paged_created_changed_and_deleted() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    let open = |key: &str| browser.open(&at(&cluster[0], &format!("keys?bucket=strong&key={key}")));

    redis.call(&format!("RPUSH list{} last", " same".repeat(52)));
    open("list");
    browser.click("Next");
    edit(&browser, "50", "Value", "changed");
    save(&browser);
    delete(&browser, "51");
    assert_eq!(redis.call("LRANGE list 49 -1"), texts(&["same", "changed", "last"]));
    edit(&browser, "50", "Value", "shifted");
    redis.call("LPOP list");
    browser.click("Save");
    browser.sees("[role=alert]", CONFLICT);

    open("set");
    browser.click("New set");
    browser.fill("Member", "red");
    save(&browser);
    redis.call("EXPIRE set 600");
    edit(&browser, "red", "Member", "blue");
    save(&browser);
    assert_eq!(redis.call("SMEMBERS set"), texts(&["blue"]));
    assert!(matches!(redis.call("TTL set"), Reply::Integer(1..)));
    delete(&browser, "blue");
    browser.sees(".key", "This key has no value.");

    let members = String::from_iter((0..600).map(|at| format!(" {at}.5 player{at}")));
    redis.call(&format!("ZADD scores{members}"));
    open("scores");
    browser.sees(".summary", "600 members");
    browser.fill("Find members", &format!("yer599{ENTER}"));
    edit(&browser, "player599", "Score", "many");
    browser.click("Save");
    browser.sees("[role=alert]", "not a valid float.");
    browser.fill("Score", "-1");
    save(&browser);
    assert_eq!(redis.call("ZRANGE scores 0 0"), texts(&["player599"]));

    for at in 1..=51 {
        redis.call(&format!("XADD events {at}-0 n {at}"));
    }
    redis.call("XGROUP CREATE events mailers 0");
    open("events");
    browser.sees(".key", "mailers");
    browser.click("Add entry");
    browser.fill("Fields and values", r#"city "New York""#);
    save(&browser);
    browser.sees(".key table", "New York");
    look_at(&browser, "stream");
    browser.click("Next");
    delete(&browser, "1-0");
    assert_eq!(redis.call("XLEN events"), Reply::Integer(51));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn the_keyboard_changes_a_field_which_keeps_its_expiry_and_enter_alone_deletes_nothing() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    redis.call("HSETEX user EX 600 FIELDS 1 name Ana");
    browser.open(&at(&cluster[0], "keys?bucket=strong&key=user"));
    browser.sees(".summary", "1 field");
    let has_focus = |selector: &str| browser.until(selector, || browser.count(&format!("{selector}:focus")) == 1);
    for key in [ENTER, ESCAPE] {
        browser.tab_to("Delete key");
        browser.press(ENTER);
        has_focus("[role=alertdialog] button");
        browser.press(key);
        has_focus(".tools button");
    }
    browser.tab_to("name");
    browser.press(ENTER);
    has_focus(".panel button");
    browser.press(ENTER);
    has_focus("textarea");
    browser.press("!");
    browser.tab_to("Save");
    browser.press(ENTER);
    browser.sees(".key table", "Ana!");
    let left = redis.call("HTTL user FIELDS 1 name");
    assert!(
        matches!(&left, Reply::Array(all) if matches!(all[..], [Reply::Integer(1..)])),
        "{left:?}"
    );
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn elements_of_a_megabyte_in_a_split_bucket_come_in_shorter_pages_and_are_deleted() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    done(&torc(
        &cluster,
        &["bucket", "create", "split", "--mode", "consistent", "--groups", "2"],
    ));
    let mut redis = cluster[0].resp();
    redis.call("TORC.USE split");
    for letter in b'a'..=b't' {
        redis.insist(&[b"RPUSH", b"list", &vec![letter; 1 << 20]]);
    }
    browser.open(&at(&cluster[0], "keys?bucket=split&key=list"));
    browser.sees(".summary", "20 elements");
    assert!(browser.count(".key tbody tr") < 20);
    delete(&browser, "0");
    browser.sees(".summary", "19 elements");
    assert!(redis.call("LINDEX list 0") == Reply::Bulk(vec![b'b'; 1 << 20]));
}
