//! The editors write only what the user has changed.

use super::{at, put};
use crate::console::small;
use crate::harness::{Browser, Cluster, Node, Reply};

const TTL: &str = "Seconds to live, or never";

fn open(browser: &Browser, node: &Node, bucket: &str, key: &str) {
    browser.open(&at(node, "overview"));
    browser.sees("h1", "Overview");
    browser.open(&at(node, &format!("keys?bucket={bucket}&key={key}")));
    browser.sees(".key .tools", "Delete");
}

fn save(browser: &Browser) {
    browser.click("Save");
    browser.sees("main", "Saved.");
}

/// The editor of a value that is too long for it starts empty, which is no wish for an empty value.
#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_value_that_is_too_long_to_edit_stays_unless_another_is_entered() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let long = b"line\r\n".repeat(12_000);
    for bucket in ["strong", "redis", "default"] {
        put(node, &format!("{bucket}/page"), "text/html", &long);
        open(&browser, node, bucket, "page");
        browser.click("Replace");
        browser.fill(TTL, "3600");
        save(&browser);
        let found = node.get(&format!("/v1/kv/{bucket}/page")).expect(200);
        assert!(found.body == long && found.header("torc-expires").is_some(), "{bucket}");
        assert_eq!(found.header("content-type"), Some("text/html"));
    }
    let mut redis = node.database(1);
    redis.insist(&[b"HSET", b"pages", b"home", &long]);
    open(&browser, node, "strong", "pages");
    browser.click("home");
    browser.click("Replace");
    save(&browser);
    assert_eq!(redis.call("HSTRLEN pages home"), Reply::Integer(72_000));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_new_value_keeps_the_type_and_the_exact_expiry_even_beyond_ten_years_or_against_the_buckets() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let mut redis = cluster[0].resp();
    cluster.make_bucket("brief", r#"{"mode":"consistent","ttl":3600}"#);
    for bucket in ["strong", "redis", "brief"] {
        redis.call(&format!("TORC.USE {bucket}"));
        for (key, content_type) in [("typed", "text/html"), ("untyped", "application/octet-stream")] {
            put(node, &format!("{bucket}/{key}"), content_type, b"old");
            let set = match bucket {
                "brief" => redis.call(&format!("PERSIST {key}")),
                _ => redis.call(&format!("EXPIRE {key} 700000000")),
            };
            assert_eq!(set, Reply::Integer(1));
            let expiry = redis.call(&format!("PEXPIRETIME {key}"));
            open(&browser, node, bucket, key);
            browser.click("Edit");
            browser.fill("New value", "new");
            save(&browser);
            let found = node.get(&format!("/v1/kv/{bucket}/{key}")).expect(200);
            assert_eq!(found.text(), "new");
            assert_eq!(found.header("content-type"), Some(content_type));
            assert_eq!(redis.call(&format!("PEXPIRETIME {key}")), expiry, "{bucket}/{key}");
        }
    }
}

/// A new revision would take a lock from its holder.
#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn an_unchanged_draft_writes_nothing_even_over_a_newer_value() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"SET", b"job", b"ana", b"EX", b"600"]);
    open(&browser, &cluster[0], "strong", "job");
    browser.click("Edit");
    redis.insist(&[b"SET", b"job", b"bob", b"EX", b"600"]);
    let revision = redis.call("TORC.REVISION job");
    browser.click("Read again");
    browser.sees(".sibling", "bob");
    save(&browser);
    assert_eq!(redis.call("TORC.REVISION job"), revision);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_typed_backslash_is_stored_or_refused() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let typed = r#"say \"hi\" in C:\\new"#;
    for (key, old, told, stored) in [
        ("emoji", "👩\u{200d}💻", "Saved.", typed),
        ("lines", "a\r\n", "is no escape", "a\r\n"),
    ] {
        put(node, &format!("strong/{key}"), "text/plain", old.as_bytes());
        open(&browser, node, "strong", key);
        browser.click("Edit");
        browser.fill("New value", typed);
        browser.click("Save");
        browser.sees("main", told);
        assert_eq!(node.get(&format!("/v1/kv/strong/{key}")).text(), stored);
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_time_to_live_is_typed_with_units() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    redis.call("SET session a");
    for refused in ["0h", "1h30", "1.5h", "500ms", "9999w"] {
        open(&browser, &cluster[0], "strong", "session");
        browser.click("Edit");
        browser.fill(TTL, refused);
        browser.click("Save");
        browser.sees("[role=alert]", "a duration such as");
        browser.click("Cancel");
    }
    assert_eq!(redis.call("TTL session"), Reply::Integer(-1));
    browser.click("Edit");
    browser.fill(TTL, "1d 1h30m");
    save(&browser);
    assert!(matches!(redis.call("TTL session"), Reply::Integer(91_600..=91_800)));
}
