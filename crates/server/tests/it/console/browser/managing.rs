//! The details in the list of keys, and renaming, downloading and deleting keys by pattern.

use serde_json::{Value, json};

use super::collections::text;
use super::{at, look_at, put};
use crate::console::small;
use crate::harness::browser::ENTER;
use crate::harness::{Browser, Cluster, Reply};

/// Presses Download, and returns the file's name and bytes. Nothing is saved.
fn download(browser: &Browser) -> (Value, Vec<u8>) {
    browser.value(
        "(() => {
            window.file = {};
            URL.createObjectURL = (blob) => {
                blob.arrayBuffer().then((bytes) => (window.file.bytes = [...new Uint8Array(bytes)]));
                return '';
            };
            HTMLAnchorElement.prototype.click = function () { window.file.name = this.download };
        })()",
    );
    browser.click("Download");
    browser.until("the file is read", || browser.value("'bytes' in window.file") == true);
    let bytes = serde_json::from_value(browser.value("window.file.bytes")).expect("bytes");
    (browser.value("window.file.name"), bytes)
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn keys_are_listed_with_details_filtered_by_type_and_deleted_only_as_previewed() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    for (database, bucket) in [(0, "redis"), (1, "strong")] {
        let mut redis = cluster[0].database(database);
        redis.call("SET old:text hello EX 36000");
        redis.call("HSET old:hash a 1 b 2");
        redis.insist(&[b"HSET", b"old:\xff", b"a", b"1"]);
        redis.call("HSET kept a 1");
        browser.open(&at(&cluster[0], &format!("keys?bucket={bucket}")));
        browser.sees(".keys", "string · 5 B · ttl 10 h");
        browser.sees(".keys", "hash · 2 fields");
        look_at(&browser, "details");
        browser.choose("Type", "hash");
        browser.sees("main", "3 keys in all");
        browser.fill("Prefix or pattern", &format!("old:*{ENTER}"));
        browser.sees("main", "2 keys in all");
        browser.fill("Prefix or pattern", "old:h*");
        browser.until("a pattern that was not searched deletes nothing", || {
            browser.count("button.danger") == 0
        });
        browser.fill("Prefix or pattern", "old:*");
        browser.click("Delete matching keys…");
        browser.sees(".removal table", r"old:\xff");
        browser.click("Delete 2 keys");
        browser.sees(".removal", "matching “old:*” and the type hash");
        look_at(&browser, "removal");
        redis.call("HSET old:late a 1");
        assert_eq!(redis.call("EXISTS old:hash"), Reply::Integer(1));
        browser.click("Yes, delete");
        browser.sees("main", "Deleted 2 keys.");
        browser.sees(".keys", "old:late");
        assert_eq!(redis.call("EXISTS old:text old:late kept"), Reply::Integer(3));
        assert_eq!(redis.call("DBSIZE"), Reply::Integer(3));
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_key_is_downloaded_exactly_and_renamed_only_to_a_free_name_in_a_consistent_bucket() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let mut redis = node.database(1);
    put(node, "redis/page.html", "text/html", b"\xff\x00\r\n");
    browser.open(&at(node, "keys?bucket=redis&key=page.html"));
    assert_eq!(download(&browser), (json!("page_html.bin"), b"\xff\x00\r\n".to_vec()));
    assert!(!browser.text(".key").contains("Rename"));

    redis.call("SET taken mine");
    redis.insist(&[b"RPUSH", b"list\xff", b"\xfe"]);
    let numbers = String::from_iter((1..1_500).map(|at| format!(" {at}")));
    let mut words = vec![&b"RPUSH"[..], b"list\xff"];
    words.extend(numbers.split_whitespace().map(str::as_bytes));
    redis.insist(&words);
    browser.open(&at(node, "keys?bucket=strong&key=list%25FF"));
    browser.sees(".summary", "1,500 elements");
    let elements: Vec<Value> = serde_json::from_slice(&download(&browser).1).expect("JSON");
    assert_eq!(elements.len(), 1_500);
    assert_eq!(elements[0], json!({ "base64": "/g==" }));
    assert_eq!(elements[1_499], "1499");

    browser.click("Rename");
    browser.fill("New name", &format!("taken{ENTER}"));
    browser.sees("[role=alert]", "exists already");
    assert_eq!(redis.call("GET taken"), text("mine"));
    browser.fill("New name", r"queue\xfe");
    look_at(&browser, "rename");
    browser.click("Rename the key");
    browser.sees(".key h2", r"queue\xfe");
    browser.sees(".keys", r"queue\xfe");
    assert!(!browser.text(".keys").contains(r"list\xff"));
    node.get("/v1/kv/strong/list%FF").expect(404);
    browser.sees(".summary", "1,500 elements");
}
