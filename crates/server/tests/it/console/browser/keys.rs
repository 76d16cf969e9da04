//! The key browser: merging, editing, grants, and data that must stay text.

use super::{MARKUP, RACE, at, create_orders, put};
use crate::console::{Gateway, small};
use crate::harness::browser::ENTER;
use crate::harness::{Browser, Cluster, Reply, percent};

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn siblings_are_merged_and_a_write_never_replaces_what_was_not_seen() {
    let cluster = Cluster::start(&small(3));
    let browser = Browser::start();
    put(&cluster[0], "default/cart?ttl=3600", "text/plain", b"tea");
    put(&cluster[1], "default/cart?ttl=3600", "text/plain", b"jam");
    browser.open(&at(&cluster[2], "keys"));
    browser.click("cart");
    browser.sees("main", "2 siblings");
    browser.until("each replica has two entries in its clock", || {
        browser.count(".replica .clock .dot") == 6
    });
    browser.screenshot("siblings");
    browser.click("Merge");
    browser.fill("New value", "jam, tea");
    browser.click("Save");
    browser.sees("main", "The siblings are merged.");
    let merged = cluster[0].get("/v1/kv/default/cart").expect(200);
    assert!(
        merged.text() == "jam, tea" && merged.header("torc-expires").is_some(),
        "{merged:?}"
    );

    browser.until("the merged value is read", || browser.count(".sibling") == 1);
    put(&cluster[0], "default/cart", "application/x-raw", b"\xff\x00");
    browser.click("Delete");
    browser.click("Yes, delete");
    browser.sees("main", "A write beside a delete");
    browser.click("Keep this one");
    browser.sees("main", "The siblings are merged.");
    let kept = cluster[0].get("/v1/kv/default/cart").expect(200);
    assert_eq!(
        (&kept.body[..], kept.header("content-type")),
        (&b"\xff\x00"[..], Some("application/x-raw"))
    );

    put(&cluster[0], "strong/balance", "text/plain", b"100");
    browser.open(&at(&cluster[2], "keys?bucket=strong&key=balance"));
    browser.sees(".sibling", "100");
    browser.click("Edit");
    browser.fill("New value", "90");
    assert!(!browser.text(".key").contains(RACE));
    put(&cluster[0], "strong/balance", "text/plain", b"50");
    // Coming back reads the key anew, and the draft is still one of the old value.
    browser.click("Overview");
    browser.sees("h1", "Overview");
    browser.value("history.back()");
    browser.sees(".sibling", "50");
    browser.click("Save");
    browser.sees("[role=alert]", "revision");
    assert_eq!(cluster[0].get("/v1/kv/strong/balance").text(), "50");
    browser.sees(".key", "has changed since you began");
    browser.click("Read again");
    browser.until("the draft has a new basis", || {
        !browser.text(".key").contains("has changed")
    });
    browser.click("Save");
    browser.sees("main", "Saved.");
    assert_eq!(cluster[0].get("/v1/kv/strong/balance").text(), "90");
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn an_edit_by_keyboard_keeps_the_expiry_whatever_the_browsers_clock_says() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let mut redis = cluster[0].resp();
    redis.call("SET session a EX 3600");
    browser.open(&at(node, "keys?bucket=redis"));
    browser.sees(".keys", "session");
    browser.value("void (Date.now = ((now) => () => now() + 7_200_000)(Date.now))");
    browser.click("session");
    browser.sees(".tools", "Edit");
    let focused = || browser.value("document.activeElement.innerText || document.activeElement.nodeName");
    browser.tab_to("Edit");
    browser.press(ENTER);
    browser.until("the editor has the focus", || focused() == "TEXTAREA");
    browser.press("b");
    browser.tab_to("Save");
    browser.press(ENTER);
    browser.until("the focus is back", || focused() == "Edit");
    assert_eq!(redis.call("STRLEN session"), Reply::Integer(2));
    assert!(matches!(redis.call("TTL session"), Reply::Integer(3_400..=3_602)));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn an_edit_keeps_an_expiry_that_was_set_meanwhile_and_promises_none_that_the_bucket_would_override() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let mut redis = cluster[0].database(1);
    cluster.make_bucket("brief", r#"{"ttl":3600}"#);
    redis.call("SET session a");
    browser.open(&at(node, "keys?bucket=strong&key=session"));
    browser.sees(".sibling", "no expiry");
    browser.click("Edit");
    redis.call("EXPIRE session 3600");
    browser.click("Read again");
    browser.sees(".sibling", "expires in");
    browser.click("Save");
    browser.sees("main", "Saved.");
    assert!(matches!(redis.call("TTL session"), Reply::Integer(3_400..=3_602)));

    browser.open(&at(node, "keys?bucket=brief&key=note"));
    browser.sees(".tools", "Write a value");
    browser.click("Write a value");
    browser.fill("Seconds to live, or never", "never");
    browser.click("Save");
    browser.sees("[role=alert]", "gives every value a time to live");
    node.get("/v1/kv/brief/note").expect(404);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn json_is_only_shown_formatted_bytes_are_edited_exactly_and_the_last_writer_is_not_overwritten_unseen() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let stored = r#"{"id":12345678901234567890,"2":[1.0,{}],"s":"a, \"b\":"}"#;
    put(node, "redis/order", "application/json", stored.as_bytes());
    browser.open(&at(node, "keys?bucket=redis&key=order"));
    let formatted =
        "{\n  \"id\": 12345678901234567890,\n  \"2\": [\n    1.0,\n    {}\n  ],\n  \"s\": \"a, \\\"b\\\":\"\n}";
    browser.sees(".sibling pre", formatted);
    browser.click("Edit");
    browser.fill("Seconds to live, or never", "500");
    browser.sees(".key", RACE);
    super::look_at(&browser, "string");
    browser.click("Save");
    browser.sees("main", "Saved.");
    assert_eq!(node.get("/v1/kv/redis/order").text(), stored);
    assert!(matches!(node.resp().call("TTL order"), Reply::Integer(300..=501)));

    browser.sees(".sibling", "expires in");
    browser.click("Edit");
    put(node, "redis/order", "text/plain", b"\xff\\\r\n");
    browser.click("Save");
    browser.sees("[role=alert]", "has changed this since you read it");
    browser.click("Cancel");
    browser.click("Read again");
    browser.sees(".sibling", "ff 5c 0d 0a");
    browser.click("Edit");
    browser.until("the editor has the focus", || browser.count("textarea:focus") == 1);
    browser.press("!");
    browser.click("Save");
    browser.sees("main", "Saved.");
    assert_eq!(node.get("/v1/kv/redis/order").body, b"\xff\\\r\n!");
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn keys_are_found_by_prefix_or_pattern_and_shown_as_a_tree() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    let pairs = String::from_iter((0..1_500).map(|at| format!(" user:{at}:cart v")));
    redis.call(&format!("MSET{pairs} job:mail:1 v job:mail:2 v job:sms v"));
    browser.open(&at(&cluster[0], "keys?bucket=strong"));
    browser.sees(".progress", "of 1,000 read");
    browser.sees(".progress", "66%");
    browser.click("Find more");
    browser.sees("main", "1,503 keys in all");
    browser.click("job: 3");
    browser.click("mail: 2");
    browser.click("2");
    browser.sees(".key h2", "job:mail:2");
    super::look_at(&browser, "tree");
    for (text, found) in [
        ("user:149", "11 keys in all"),
        ("*:7?:cart", "10 keys in all"),
        ("x", "No key matches"),
    ] {
        browser.fill("Prefix or pattern", &format!("{text}{ENTER}"));
        browser.sees("main", found);
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_new_bucket_is_offered_while_the_screen_stays_open() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    for screen in ["keys", "commands", "ring"] {
        browser.open(&at(&cluster[0], screen));
        browser.sees(&format!("[data-screen={screen}] option"), "strong");
        let name = format!("new-in-{screen}");
        cluster.make_bucket(&name, "{}");
        browser.sees("main option", &name);
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn markup_controls_and_a_megabyte_of_bytes_stay_text() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let key = format!("{MARKUP}\u{202e}\u{1b}\n");
    let is_unharmed = || {
        let fits = "document.documentElement.scrollWidth <= document.documentElement.clientWidth";
        assert_eq!(
            browser.value(&format!("[window.hit ?? 0, {fits}]")),
            serde_json::json!([0, true])
        );
        assert_eq!(browser.count("main img, main script"), 0);
        assert!(!browser.text("body").contains(['\u{202e}', '\u{1b}']));
    };
    put(
        node,
        &format!("default/{}", percent(key.as_bytes())),
        "text/html;<b>",
        key.as_bytes(),
    );
    put(
        node,
        "default/bytes",
        "image/png",
        &Vec::from_iter((0..1 << 20).map(|at: u32| at as u8)),
    );
    put(node, "default/letters", "text/plain", &[b'w'; 1 << 20]);
    put(node, "default/controls", "text/plain", "a\0".repeat(1 << 19).as_bytes());
    put(
        node,
        &format!("default/{}", percent(&[0xfe; 2_048])),
        "text/plain",
        b"long",
    );
    put(node, "default/.", "text/plain", b"dot");
    create_orders(node, MARKUP);
    browser.open(&at(node, "keys"));
    for (label, shown) in [
        ("bytes", "0000  00 01 02"),
        ("letters", "www"),
        ("controls", "a\\x00a\\x00"),
    ] {
        browser.click(label);
        browser.sees(".sibling", shown);
        browser.click("Show more");
        browser.sees(".sibling", "torc get prints all of it");
        is_unharmed();
    }
    browser.click(&format!("{}…", r"\xfe".repeat(80)));
    browser.sees(".sibling", "long");
    is_unharmed();
    browser.click(".");
    browser.sees("[role=alert]", "drops '.' from a path");
    browser.value("[...document.querySelectorAll('.keys a')].find((it) => it.innerText.includes('img')).click()");
    browser.sees(".sibling pre", &format!("{MARKUP}\\u{{202e}}\\x1b"));
    browser.sees(".replica", "<img src=x");
    browser.screenshot("markup");
    is_unharmed();
    let in_link = percent(MARKUP.as_bytes());
    for (place, shown) in [
        ("activity".to_owned(), "<img src=x"),
        ("keys?bucket=ddb.Orders".to_owned(), MARKUP),
        (format!("ring?bucket={in_link}"), "<img src=x"),
        (
            "keys?bucket=default&key=..%2F..%2Fstatus".to_owned(),
            "This key has no value.",
        ),
    ] {
        browser.open(&at(node, &place));
        browser.sees("main", shown);
        is_unharmed();
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_stored_page_runs_no_script_and_the_console_takes_no_markup() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let page = b"<p>as stored</p><script>document.querySelector('p').textContent = 'it ran'</script>";
    put(&cluster[0], "default/page", "text/html", page);
    browser.open(&format!("http://{}/v1/kv/default/page", cluster[0].http_address()));
    assert_eq!(browser.text("p"), "as stored");
    assert!(
        !browser.take_errors().is_empty(),
        "the browser reports the script that it has blocked"
    );

    browser.open(&at(&cluster[0], "overview"));
    browser.sees("h1", "Overview");
    let written = browser.value(
        "(() => { try { document.body.insertAdjacentHTML('beforeend', '<b>') } catch (e) { return e.name } })()",
    );
    assert_eq!(written, "TypeError");
    assert!(!browser.take_errors().is_empty(), "the browser reports the violation");
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_reader_signs_in_over_tls_and_cannot_write_and_a_gateway_needs_no_sign_in() {
    let cluster = Cluster::secured(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let reader = cluster.create_user("reader", &["read:default"]);
    put(node, "default/cart", "text/plain", b"tea");
    browser.open(&at(node, "overview").replace("http:", "https:"));
    browser.fill("Key", &format!("not the key of anybody{ENTER}"));
    browser.sees("[role=alert]", "unknown or revoked");
    browser.screenshot("sign-in");
    browser.fill("Key", &format!("{reader}{ENTER}"));
    browser.sees("main", "'monitor'");
    browser.click("Buckets");
    browser.sees("main", "1 bucket");
    browser.click("Browse");
    browser.click("cart");
    browser.sees(".key .tools", "write:default");
    assert!(!browser.text(".key button").contains("Edit"));
    let kept = browser.value("JSON.stringify([document.cookie, { ...localStorage }, location.href])");
    assert!(!kept.to_string().contains(&reader));
    browser.click("Sign out");
    browser.sees("h1", "Sign in");

    let gateway = Gateway::of_user(&cluster, &cluster.create_user("ana", &["monitor"]));
    browser.open(&format!("http://{}/", gateway.url.address()));
    browser.sees("h1", "lacks its key");
    browser.open(&gateway.url.0);
    browser.sees(".verdict", "1 of 1 node up");
    assert_eq!(browser.value("location.hash"), "");
}
