//! Names and values are shown whole, readable and without ambiguity.

use super::collections::{edit, save, text};
use super::{MARKUP, at, look_at, put};
use crate::console::small;
use crate::harness::browser::ENTER;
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

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn lists_and_sorted_sets_open_at_any_index_and_backwards() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    for at in 0..200 {
        redis.call(&format!("RPUSH list v{at}"));
        redis.call(&format!("ZADD scores {at}.5 v{at}"));
    }
    let begins_at = |index: u32| {
        let first = ".key tbody tr:first-child";
        browser.sees(first, &format!("{index}\tv{index}"));
    };
    for key in ["scores", "list"] {
        browser.open(&at(&cluster[0], &format!("keys?bucket=strong&key={key}")));
        begins_at(0);
        browser.click("backwards");
        begins_at(199);
        browser.click("Next");
        begins_at(149);
        browser.fill("From index", &format!("-3{ENTER}"));
        begins_at(197);
        browser.click("Next");
        begins_at(147);
        browser.click("Go");
        begins_at(197);
        browser.fill("From index", &format!("7{ENTER}"));
        browser.until("the page ends at 0", || browser.count(".key tbody tr") == 8);
        browser.click("forwards");
        browser.sees(".key tbody tr:last-child", "v56");
        look_at(&browser, &format!("index-{key}"));
    }
    browser.click("backwards");
    edit(&browser, "2", "Value", "changed");
    save(&browser);
    assert_eq!(redis.call("LINDEX list 2"), text("changed"));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_stream_shows_columns_consumers_and_pending_entries_and_a_hash_its_fields_ttls() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    for at in 1..=30 {
        redis.call(&format!("XADD events {at}-0 user u{at} city Oslo"));
    }
    redis.call("XADD events 31-0 city Rome city Bern");
    redis.call("XGROUP CREATE events mailers 0");
    redis.call("XREADGROUP GROUP mailers worker COUNT 27 STREAMS events >");
    browser.open(&at(&cluster[0], "keys?bucket=strong&key=events"));
    browser.sees("[aria-label=Elements]", "31-0\tRome\t–\t1 more");
    browser.sees("[aria-label=Elements]", "30-0\tOslo\tu30");
    browser.click("31-0");
    browser.sees(".panel pre", "Bern");
    browser.click("mailers");
    browser.sees("[aria-label=Consumers]", "worker\t27");
    browser.click_within("//div[contains(@class, 'group')]", "Next");
    browser.sees("[aria-label='Pending entries'] tbody tr:first-child", "26-0\tworker");
    look_at(&browser, "group");

    redis.call("HSET user name Ana");
    redis.call("HSETEX user EX 36000 FIELDS 1 token t");
    browser.open(&at(&cluster[0], "keys?bucket=strong&key=user"));
    browser.sees(".key table", "token\tt\t10 h");
    browser.sees(".key table", "name\tAna\tnever");
}

/// Has the browser store the gzip of a JavaScript expression.
fn put_gzip(browser: &Browser, key: &str, content: &str) {
    let packed = format!("new Blob([{content}]).stream().pipeThrough(new CompressionStream('gzip'))");
    let store = format!("(body) => fetch('../v1/kv/strong/{key}', {{ method: 'PUT', body }})");
    let stored = browser.value(&format!(
        "new Response({packed}).blob().then({store}).then((it) => it.ok)"
    ));
    assert_eq!(stored, true);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn gzip_and_messagepack_are_decoded_within_bounds_and_never_written_back_decoded() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let binary = "application/octet-stream";
    let packed = b"\x82\xa2id\xcf\xff\xff\xff\xff\xff\xff\xff\xff\x01\x94\xd0\x80\xca\x3f\x80\0\0\xc4\x01\xff\xd4\x05a";
    put(node, "strong/packed", binary, packed);
    put(node, "strong/deep", binary, &[vec![0x91; 100_000], vec![0]].concat());
    put(node, "strong/endless", binary, b"\xdd\xff\xff\xff\xff\x01");
    put(node, "strong/broken", binary, b"\x1f\x8b\x08\xff\xff");
    browser.open(&at(node, "overview"));
    put_gzip(&browser, "json", &format!("JSON.stringify({{ html: {MARKUP:?} }})"));
    put_gzip(&browser, "both", "new Uint8Array([0x91, 0xc3])");
    put_gzip(&browser, "bomb", "'€'.repeat(20_000_000)");
    let unpacked = r#"{
  "id": 18446744073709551615,
  1: [
    -128,
    1.0,
    bin("\xff"),
    ext(5, "a")
  ]
}"#;
    for (key, shown, from) in [
        ("deep", "0000  91 91", None),
        ("endless", "0000  dd ff", None),
        ("broken", "0000  1f 8b", None),
        ("both", "[\n  true\n]", Some("gzip and MessagePack.")),
        ("bomb", "€€€", Some("gzip, up to 1 MiB.")),
        ("json", "{\n  \"html\": \"<img", Some("gzip.")),
        ("packed", unpacked, Some("MessagePack.")),
    ] {
        browser.open(&at(node, &format!("keys?bucket=strong&key={key}")));
        browser.sees(".sibling pre", shown);
        let note = format!("Decoded from {}", from.unwrap_or_default());
        assert_eq!(browser.text(".sibling").contains(&note), from.is_some(), "{key}");
        assert_eq!(browser.count("main img"), 0);
    }
    look_at(&browser, "messagepack");
    browser.click("hex");
    browser.sees(".sibling pre", "0000  82 a2");
    browser.click("decoded");
    browser.click("Edit");
    browser.until("the editor has the focus", || browser.count("textarea:focus") == 1);
    browser.press("!");
    save(&browser);
    assert_eq!(node.get("/v1/kv/strong/packed").body, [&packed[..], b"!"].concat());
}
