//! Every screen, and what the screens say while the cluster changes or fails.

use super::{at, create_orders, put};
use crate::console::small;
use crate::harness::browser::{ARROW_LEFT, ENTER};
use crate::harness::{Browser, Cluster, Settings, done, torc};

/// A name, its place, and something that it shows only once its data has come.
const SCREENS: [(&str, &str, &str); 14] = [
    ("overview", "overview", "Healthy"),
    ("ring", "ring", "at rest"),
    ("nodes", "nodes", env!("CARGO_PKG_VERSION")),
    ("node", "nodes?name=n2", "Hinted handoff"),
    ("buckets", "buckets", "ddb.Orders"),
    ("bucket", "buckets?name=strong", "Raft group"),
    ("groups", "buckets?name=split", "KiB"),
    ("keys", "keys?bucket=redis", "The bucket is empty."),
    ("key", "keys?bucket=default&key=cart", "up to date"),
    ("items", "tables", "order-17"),
    ("commands", "commands", "sorted-set"),
    ("users", "users", "not secured"),
    ("activity", "activity", "No request has been slow"),
    ("backups", "backups", "verified"),
];

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn every_screen_opens_light_and_dark_on_a_laptop_and_a_phone() {
    let target = tempfile::tempdir().expect("a directory");
    let top = format!("partitions = 64\nslow_ms = 60000\nbackup.to = {:?}", target.path());
    let settings = Settings { top: &top, ..small(3) };
    let cluster = Cluster::start(&settings);
    let browser = Browser::start();
    put(&cluster[0], "default/cart?w=3", "text/plain", b"tea");
    put(&cluster[0], "strong/k", "text/plain", b"1");
    create_orders(&cluster[0], "total");
    let creation = ["bucket", "create", "split", "--mode", "consistent", "--groups", "2"];
    done(&torc(&cluster, &creation));
    put(&cluster[0], "split/k", "text/plain", &[b'v'; 4_096]);
    done(&torc(&cluster, &["backup", "now"]));
    browser.open(&format!("http://{}/", cluster[0].http_address()));
    let mut backgrounds = Vec::new();
    for (width, scheme) in [(1440, "light"), (1440, "dark"), (375, "light"), (375, "dark")] {
        browser.emulate(width, scheme);
        for (name, place, shown) in SCREENS {
            browser.value(&format!("location.hash = '#/{place}'"));
            browser.sees("main", shown);
            let fits = browser.value("document.documentElement.scrollWidth <= document.documentElement.clientWidth");
            assert_eq!(fits, true, "{name} is wider than {width}");
            browser.screenshot(&format!("{name}-{width}-{scheme}"));
        }
        backgrounds.push(browser.value("getComputedStyle(document.body).backgroundColor"));
    }
    assert_ne!(backgrounds[0], backgrounds[1]);
    browser.click("Theme: auto");
    browser.sees(".foot", "Theme: light");
    let background = || browser.value("getComputedStyle(document.body).backgroundColor");
    assert_eq!(background(), backgrounds[0]);
    browser.emulate(375, "light");
    browser.click("Theme: light");
    browser.until("the choice beats the system's", || background() == backgrounds[1]);
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn the_keyboard_reaches_every_screen_and_reads_a_chart() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    browser.open(&at(&cluster[0], "overview"));
    browser.until("requests are counted", || {
        put(&cluster[0], "redis/hot", "text/plain", b"v");
        browser
            .text(".tile strong")
            .lines()
            .next()
            .is_some_and(|rate| rate.parse().is_ok_and(|rate: f64| rate > 0.0))
    });
    browser.tab_to("Requests and errors a second");
    browser.press(ARROW_LEFT);
    browser.until("the legends have values", || browser.count(".legend b") == 4);
    for title in ["Ring", "Nodes", "Buckets", "Keys", "Tables", "Commands", "Activity"] {
        browser.tab_to(title);
        browser.press(ENTER);
        browser.sees("h1", title);
    }
    browser.sees("main", "Asked at");
    browser.tab_to("hot");
    // The page is drawn anew meanwhile, and the focus must stay.
    let requests = browser.text(".meter");
    put(&cluster[0], "redis/hot", "text/plain", b"value");
    browser.until("the count has changed", || browser.text(".meter") != requests);
    browser.press(ENTER);
    browser.sees(".sibling", "value");
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn the_ring_follows_a_join_and_a_leave() {
    let mut cluster = Cluster::start(&small(3));
    let browser = Browser::start();
    browser.open(&at(&cluster[0], "ring"));
    browser.sees("main", "Nothing moves.");
    cluster.add().start();
    browser.sees("[aria-label=Shares] tr:last-child", "n4\t48");
    done(&torc(&cluster, &["cluster", "wait"]));
    let ring = cluster[0].json("/v1/ring?bucket=default&key=a%20b");
    browser.fill("Key", "a b");
    browser.sees(
        ".facts",
        &format!(
            "Partition\n{}\nReplicas\n{}",
            ring["partition"],
            ring["homes"][0].as_str().expect("a name")
        ),
    );

    cluster
        .nodes
        .iter()
        .for_each(|node| node.admin("transfers", r#"{"paused":true}"#));
    cluster[0]
        .ask("POST", "/v1/cluster/changes", &[], br#"{"leave":["n4"]}"#)
        .expect(200);
    browser.sees("[aria-label=Moves] [aria-current]", "copying");
    browser.sees("main", "has 48 of 64");
    browser.screenshot("ring-moving");
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn it_says_what_it_cannot_see_while_a_node_the_majority_or_its_own_node_is_down() {
    let mut cluster = Cluster::start(&small(3));
    let browser = Browser::start();
    put(&cluster[0], "default/cart?w=3", "text/plain", b"tea");
    put(&cluster[0], "strong/k", "text/plain", b"1");
    browser.open(&at(&cluster[0], "overview"));
    browser.sees(".verdict", "Healthy");
    cluster[2].signal(rustix::process::Signal::STOP);
    browser.sees(".verdict", "Node 'n3' is");
    browser.sees(".verdict", "torc cluster remove n3");
    browser.sees("main", "for lack of an answer: n3");
    browser.screenshot("degraded");

    (1..3).for_each(|at| cluster[at].kill());
    browser.sees(".verdict h2", "No majority");
    browser.sees(".verdict", "Bucket 'strong' is stopped");
    browser.screenshot("no-majority");
    browser.open(&at(&cluster[0], "keys?bucket=default&key=cart"));
    browser.sees("[role=alert]", "answers were needed");
    browser.click("one replica");
    browser.sees(".sibling", "tea");
    browser.sees(".replicas", "no answer");

    browser.click("Overview");
    browser.sees(".verdict h2", "No majority");
    cluster[0].kill();
    browser.sees("main", "No news since");
    browser.sees(".verdict h2", "Last known");
    browser.screenshot("silent");
    cluster.start_all();
    browser.until("all is well again", || {
        browser.text(".verdict h2") == "Healthy" && browser.count(".old") == 0
    });
}
