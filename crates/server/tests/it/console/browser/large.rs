//! A cluster of 100 nodes, 10,000 buckets and ten million keys. Its API is simulated, from the documents of a real
//! node, and `torc console` serves the pages.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, SystemTime};

use serde_json::{Value, json};

use crate::console::{Gateway, small};
use crate::harness::browser::ENTER;
use crate::harness::{Browser, Cluster, Node};

const NODES: usize = 100;
const BUCKETS: usize = 10_000;
const KEYS: u64 = 10_000_000;

struct Api {
    cluster: String,
    buckets: String,
    partitions: String,
    status: Value,
    stats: Value,
    requests: AtomicU64,
}

fn name(number: usize) -> String {
    format!("n{}", number % NODES + 1)
}

fn copies(of: &Value, count: usize, name: impl Fn(usize) -> String) -> Value {
    let copy = |number| {
        let mut copy = of.clone();
        copy["name"] = name(number).into();
        copy
    };
    (0..count).map(copy).collect()
}

impl Api {
    fn like(node: &Node) -> Self {
        let [mut cluster, buckets, mut status, stats] =
            ["cluster", "buckets", "status", "stats"].map(|route| node.json(&format!("/v1/{route}")));
        cluster["nodes"] = copies(&cluster["nodes"][0], NODES, name);
        cluster["partitions"] = 4_096.into();
        status["warnings"] = json!([]);
        status["findings"] = json!([]);
        let peer =
            |number| json!({ "node": name(number), "up": true, "reachable": true, "read_p95_us": 900, "bytes": 0 });
        status["queues"]["peers"] = (1..NODES).map(peer).collect();
        let partition = |at: usize| json!({ "partition": at, "homes": ([at, at + 7, at + 31].map(name)) });
        Self {
            cluster: cluster.to_string(),
            buckets: json!({ "buckets": copies(&buckets["buckets"][0], BUCKETS, |at| format!("b{at}")) }).to_string(),
            partitions: json!({ "partitions": Vec::from_iter((0..4_096).map(partition)) }).to_string(),
            status,
            stats,
            requests: AtomicU64::new(0),
        }
    }

    fn answer(&self, target: &str) -> String {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let number = |name: &str| {
            query
                .split('&')
                .find_map(|pair| pair.strip_prefix(name)?.parse::<u64>().ok())
        };
        match path {
            "/v1/cluster" => self.cluster.clone(),
            "/v1/buckets" => self.buckets.clone(),
            "/v1/partitions" => self.partitions.clone(),
            "/v1/status" => self.status.to_string(),
            "/v1/top" => json!({ "buckets": [], "clients": [] }).to_string(),
            "/v1/slow" => json!({ "slow_ms": 1_000, "requests": [] }).to_string(),
            "/v1/stats" => {
                let now = SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_secs();
                let latency = [0, 0, 0, 0, 1_000];
                let sample = |at| json!({ "at": at, "requests": 1_000, "failed": 0, "unknown": 0, "latency": latency });
                let mut stats = self.stats.clone();
                stats["samples"] = (now + 1 - number("samples=").unwrap_or(600)..=now)
                    .map(sample)
                    .collect();
                stats.to_string()
            }
            _ => {
                let first = number("start=").unwrap_or(0);
                let end = KEYS.min(first + number("limit=").expect("a page of keys"));
                let matching = if query.contains("match=none") {
                    first..first
                } else {
                    first..end
                };
                let items = Vec::from_iter(matching.map(|at| json!({ "key": format!("key-{at}"), "sort": "" })));
                let next = (end < KEYS).then(|| end.to_string());
                let share = end as f64 / KEYS as f64;
                json!({ "items": items, "next": next, "examined": end - first, "share_done": share }).to_string()
            }
        }
    }

    fn serve(&self, mut stream: &TcpStream) {
        for line in BufReader::new(stream).lines().map_while(Result::ok) {
            if let Some(target) = line.strip_prefix("GET ").and_then(|rest| rest.split(' ').next()) {
                let body = self.answer(target);
                let head = format!(
                    "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}",
                    body.len()
                );
                drop(stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()));
            } else if line.ends_with(" HTTP/1.1") {
                self.requests.fetch_add(1, Ordering::Relaxed);
                drop(stream.write_all(b"HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"));
            }
        }
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_large_cluster_is_shown_in_pages_with_a_bounded_number_of_requests() {
    let api = Arc::new(Api::like(&Cluster::start(&small(1))[0]));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("bound").to_string();
    let served = Arc::clone(&api);
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let api = Arc::clone(&served);
            std::thread::spawn(move || api.serve(&stream));
        }
    });
    let gateway = Gateway::start(&["--addr", &address]);
    let browser = Browser::start();
    let began = Instant::now();
    let is_small = |name: &str| {
        assert!(browser.count("*") < 2_000, "{name} has {} elements", browser.count("*"));
        browser.screenshot(&format!("large-{name}"));
    };
    browser.open(&gateway.url.0);
    browser.sees(".verdict", "100 of 100 nodes up");
    // The sum of all nodes, and the middle of the bin from 500 to 1,000 µs.
    browser.sees(".tiles", "100,000\nMedian latency\n750 µs");
    let requests = api.requests.load(Ordering::Relaxed);
    let seconds = began.elapsed().as_secs() + 2;
    assert!(requests < 20 * seconds, "{requests} requests in {seconds} s");
    is_small("overview");
    browser.click("Nodes");
    browser.click("Next");
    browser.sees(".pager", "26–50 of 100");
    is_small("nodes");
    browser.click("Ring");
    browser.sees(".wheel", "4,096");
    is_small("ring");
    browser.click("Buckets");
    browser.sees(".pager", "1–25 of 10,000");
    is_small("buckets");
    browser.fill("Filter", "b9999");
    browser.sees("[aria-label=Buckets]", "b9999");
    browser.click("Browse");
    browser.sees(".keys", "key-99");
    browser.click("Show more of 1,000");
    browser.sees(".keys", "key-199");
    is_small("keys");

    // Nothing matches, so only Stop ends this search.
    browser.fill("Prefix or pattern", &format!("none{ENTER}"));
    browser.sees(".progress", "0 keys so far");
    browser.until("it gets on", || !browser.text(".progress").contains("of 0 read"));
    browser.click("Stop");
    browser.sees(".progress", "Find more");
    let stopped = browser.text(".progress");
    let asked = api.requests.load(Ordering::Relaxed);
    browser.until("the page has polled on", || {
        api.requests.load(Ordering::Relaxed) > asked + 2
    });
    assert_eq!(browser.text(".progress"), stopped);
}
