//! Names and values are shown whole, readable and without ambiguity.

use super::{MARKUP, at, look_at};
use crate::console::small;
use crate::harness::{Browser, Cluster};

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_long_member_is_shown_whole_and_a_binary_key_keeps_its_text() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    let job = serde_json::json!({ "class": "Job".repeat(100), "error": "card declined", "html": MARKUP }).to_string();
    redis.insist(&[b"ZADD", b"retry", b"1", job.as_bytes()]);
    redis.insist(&[b"SET", b"\xac\xed\x00\x05t\x00\x0dsession-alice", b"1"]);
    redis.insist(&[b"MSET", b"a\xff", b"the byte", br"a\xff", b"the letters"]);
    browser.open(&at(&cluster[0], "keys?bucket=strong"));
    browser.sees(".keys", r"\xac\xed\x00\x05t\x00\x0dsession-alice");
    for (label, value) in [(r"a\xff", "the byte"), (r"a\\xff", "the letters")] {
        browser.click(label);
        browser.sees(".sibling pre", value);
    }
    browser.click("retry");
    browser.click(&format!("{}…", &job[..80]));
    browser.sees(".panel pre", r#""error": "card declined""#);
    look_at(&browser, "long-member");
}
