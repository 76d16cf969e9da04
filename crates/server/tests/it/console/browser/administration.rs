//! Users and backups, and what the screens let a user do who may only read.

use super::{at, create_orders, look_at, put};
use crate::console::{Gateway, WAIT, small};
use crate::harness::browser::ENTER;
use crate::harness::{Browser, Cluster, Reply, Settings, eventually};

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_user_is_created_gets_and_loses_grants_and_keys_and_is_dropped() {
    let cluster = Cluster::secured(&small(1));
    let browser = Browser::start();
    let gateway = Gateway::of_user(&cluster, &cluster.create_user("ana", &["admin"]));
    let status = |key: &str, method: &str| cluster[0].ask_as(key, method, "/v1/kv/redis/k", b"").status;
    browser.open(&gateway.url.0);
    browser.click("Users");
    browser.fill("Name", "shop");
    browser.fill("Grants", &format!("read:redis{ENTER}"));
    browser.sees(".notice", "The new key of shop");
    let key = browser.text(".notice code");
    assert_eq!([status(&key, "GET"), status(&key, "PUT")], [404, 403]);
    browser.fill("Another grant", &format!("write:redis{ENTER}"));
    browser.sees("[aria-label=Grants]", "write:redis");
    assert_eq!(status(&key, "PUT"), 204);
    look_at(&browser, "user");

    browser.click_within("//tr[contains(., 'write:redis')]", "Remove");
    browser.click("Yes, remove");
    browser.sees("main", "Done.");
    assert_eq!(status(&key, "PUT"), 403);
    browser.click("Revoke");
    browser.click("Yes, revoke");
    browser.sees(".user", "has no keys");
    assert_eq!(status(&key, "GET"), 401);
    browser.click("Add a key");
    browser.until("another key is shown", || browser.text(".notice code") != key);
    let key = browser.text(".notice code");
    assert_eq!(status(&key, "GET"), 200);

    browser.click("Overview");
    browser.sees("h1", "Overview");
    browser.value("history.back()");
    browser.click("Drop");
    assert!(!browser.text("body").contains(&key));
    browser.click("Yes, drop");
    browser.sees("main", "Done.");
    browser.until("the form of a new user has the focus", || {
        browser.count(".user") == 0 && browser.count("main input:focus") == 1
    });
    assert_eq!(status(&key, "GET"), 401);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_reader_sees_collections_and_items_and_is_offered_no_change() {
    let cluster = Cluster::secured(&small(1));
    let browser = Browser::start();
    let mut redis = cluster[0].database(1);
    redis.call("HSET user name Ana");
    create_orders(&cluster[0], "total");
    let reader = cluster.create_user("reader", &["read:strong", "read:ddb.Orders"]);
    let gateway = Gateway::of_user(&cluster, &reader);
    browser.open(&gateway.url.0);
    browser.click("user");
    browser.sees(".key .tools", "write:strong");
    browser.click("name");
    browser.sees(".panel pre", "Ana");
    look_at(&browser, "reader");
    let offers_no_change = || {
        let buttons = browser.text("main button");
        for label in ["Add field", "Delete", "Edit", "New", "Rename", "Set expiry", "Write"] {
            assert!(!buttons.contains(label), "{label} in {buttons}");
        }
    };
    offers_no_change();
    assert_eq!(browser.text("nav a"), "Buckets\nKeys\nTables\nCommands");
    browser.fill("Prefix or pattern", &format!("none{ENTER}"));
    browser.sees("main", "No key matches.");
    browser.fill("Prefix or pattern", &format!("u*{ENTER}"));
    browser.sees(".keys", "user");
    browser.fill("Open a key", &format!("absent{ENTER}"));
    browser.sees(".key", "This key has no value.");
    offers_no_change();
    browser.click("Commands");
    browser.fill("Command", "hs");
    browser.sees("main", "Commands that write are not listed.");
    browser.sees(".help", "HSCAN");
    assert!(!browser.text(".help").contains("HSET"));
    browser.fill("Command", &format!("HSET user name Bo{ENTER}"));
    browser.sees(".transcript", "NOPERM");
    assert_eq!(redis.call("HGET user name"), Reply::Bulk("Ana".into()));
    browser.click("Tables");
    browser.click("S order-17");
    browser.sees(".item pre", "order-17");
    browser.sees("main", "write:ddb.Orders");
    offers_no_change();
    browser.value("location.hash = '#/users'");
    browser.sees("main", "'admin'");
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_writer_is_offered_changes_only_in_its_own_bucket_and_finding_that_out_frees_no_lock() {
    let cluster = Cluster::secured(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    let take_lock = || node.ask("POST", "/v1/locks/strong/console?owner=a&ttl_ms=600000", &[], b"");
    let token = take_lock().expect(200).json()["token"].take();
    create_orders(node, "total");
    let grants = ["write:strong", "write:ddb.Orders", "read:redis", "monitor"];
    let gateway = Gateway::of_user(&cluster, &cluster.create_user("shop", &grants));
    browser.open(&gateway.url.0);
    browser.click("Tables");
    browser.sees("main button", "New item");
    browser.click("Backups");
    browser.sees("h1", "Backups");
    assert!(!browser.text("button, nav").contains("Back up now"));
    assert!(!browser.text("nav").contains("Users"));
    for (bucket, offered) in [("redis", "Read-only"), ("strong", "Write a value")] {
        browser.value(&format!("location.hash = '#/keys?bucket={bucket}&key=new'"));
        browser.sees(".key .tools", offered);
    }
    let renewal = format!("/v1/locks/strong/console?token={token}&ttl_ms=600000");
    node.ask("PUT", &renewal, &[], b"").expect(204);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_bucket_is_backed_up_verified_and_restored_beside_itself_and_a_job_is_cancelled() {
    let target = tempfile::tempdir().expect("a directory");
    let top = format!("partitions = 16\nbackup.to = {:?}", target.path());
    let settings = Settings { top: &top, ..small(1) };
    let cluster = Cluster::start(&settings);
    let browser = Browser::start();
    let node = &cluster[0];
    put(node, "strong/k", "text/plain", b"then");
    create_orders(node, "total");
    browser.open(&at(node, "buckets?name=strong"));
    browser.click("Back it up");
    browser.click("Verify");
    browser.sees("[aria-label=Jobs] tr:first-child", "Verification");
    put(node, "strong/k", "text/plain", b"now");
    browser.click("Restore");
    browser.emulate(375, "light");
    let last_button = r#"document.querySelector('[aria-label="At the target"] tbody button:last-child')"#;
    let fits = browser.value(&format!("{last_button}.getBoundingClientRect().left < 375"));
    assert_eq!(fits, true, "a phone shows Restore without scrolling");
    browser.emulate(1440, "light");
    browser.click("Plan the restore");
    browser.sees("[role=alertdialog]", "as strong-restored?");
    look_at(&browser, "restore");
    browser.click("Yes, restore");
    eventually("the bucket is restored", WAIT, || {
        let job = node.json("/v1/backup")["jobs"][0].take();
        job["kind"] == "restore" && job["state"] == "done"
    });
    let values = ["strong", "strong-restored"].map(|bucket| node.get(&format!("/v1/kv/{bucket}/k")).text());
    assert_eq!(values, ["now", "then"]);

    browser.click("Restore");
    browser.choose("Bucket or table", "ddb.Orders");
    browser.click("Plan the restore");
    browser.click("Yes, restore");
    eventually("the table is restored", WAIT, || {
        let scan = node.ask("POST", "/v1/dynamodb/Scan", &[], br#"{"TableName":"Orders-restored"}"#);
        scan.json()["Count"] == 1 && node.json("/v1/backup")["jobs"][0]["state"] == "done"
    });

    // At a byte a second, this backup lasts until it is cancelled.
    put(node, "strong/large", "text/plain", &[b'v'; 1 << 20]);
    let slow = br#"{"full":true,"bytes_per_second":1}"#;
    node.ask("POST", "/v1/backup", &[], slow).expect(202);
    browser.click("Cancel the backup");
    assert_eq!(browser.count("[aria-label=Jobs] progress"), 1);
    browser.click("Yes, cancel it");
    browser.sees("[role=alert]", "cancel");
    browser.until("the focus is back", || browser.count("[aria-label=Jobs]:focus") == 1);
    assert_eq!(node.json("/v1/backup")["jobs"][0]["state"], "failed");
}
