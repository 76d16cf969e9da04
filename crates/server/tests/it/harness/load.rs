//! Clients that write, delete and read with strict quorums while a test does something to the cluster. Each key has one
//! client, so every read has one right answer. Any other answer, and any failure, fails the test.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use super::{Answer, Http, Node, eventually};

/// Each client keeps changing so many keys. Every other write goes to a new key, which no later write can repair.
const HOT_KEYS: u64 = 16;
/// Tests don't judge speed.
const STRICT: &str = "strict=true&timeout_ms=20000";

/// What each path must hold; `None` if it was deleted.
#[derive(Default)]
pub struct Written(BTreeMap<String, Option<String>>);

impl Written {
    /// Reads all of it at a node, with these parameters.
    pub fn check(&self, node: &Node, query: &str) {
        let mut http = node.http();
        for path in self.0.keys() {
            self.read(&mut http, path, query);
        }
    }

    fn read(&self, http: &mut Http, path: &str, query: &str) -> Answer {
        let answer = http
            .send("GET", &format!("{path}?{query}"), &[], b"")
            .expect("an answer");
        match self.0.get(path).and_then(Option::as_ref) {
            Some(value) => assert_eq!((answer.status, &answer.text()), (200, value), "{path}"),
            None => assert_eq!(answer.status, 404, "{path}: {}", answer.text()),
        }
        answer
    }
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    writes: AtomicU64,
}

pub struct Load {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<Written>>,
}

impl Load {
    /// Two clients: each writes at one of the nodes and reads at the other. Returns once they have written something.
    pub fn start(bucket: &str, nodes: [&Node; 2]) -> Self {
        let shared = Arc::new(Shared::default());
        let clients = [0, 1].map(|at| {
            let writer = nodes[at].http();
            let reader = nodes[1 - at].http();
            let shared = Arc::clone(&shared);
            let prefix = format!("/v1/kv/{bucket}/c{at}");
            std::thread::spawn(move || run(&prefix, writer, reader, &shared))
        });
        let load = Self {
            shared,
            clients: clients.into(),
        };
        load.await_writes(150);
        load
    }

    /// Waits for so many more writes.
    pub fn await_writes(&self, count: u64) {
        let writes = || self.shared.writes.load(Ordering::Relaxed);
        let goal = writes() + count;
        eventually("clients are served", Duration::from_secs(60), || {
            assert!(!self.clients.iter().any(JoinHandle::is_finished), "a client has failed");
            writes() >= goal
        });
    }

    pub fn finish(mut self) -> Written {
        self.shared.is_over.store(true, Ordering::Relaxed);
        let all = self
            .clients
            .drain(..)
            .flat_map(|client| client.join().expect("no client fails").0);
        Written(all.collect())
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
    }
}

fn run(prefix: &str, mut writer: Http, mut reader: Http, shared: &Shared) -> Written {
    let mut written = Written::default();
    for turn in (0_u64..).take_while(|_| !shared.is_over.load(Ordering::Relaxed)) {
        let path = format!("{prefix}-{}", if turn % 2 == 0 { turn % (2 * HOT_KEYS) } else { turn });
        let before = written.read(&mut reader, &path, STRICT);
        let mut headers = Vec::from_iter(before.header("torc-context").map(|context| ("torc-context", context)));
        // On a starved machine a replica may fall silent. With an id the next replica takes the write; without, it ends
        // `unknown`.
        let id = turn.to_string();
        headers.push(("torc-request-id", &id));
        let value = (before.status == 404 || turn % 7 > 0).then(|| turn.to_string());
        let (method, body) = value.as_deref().map_or(("DELETE", ""), |value| ("PUT", value));
        let answer = writer.send(method, &format!("{path}?{STRICT}"), &headers, body.as_bytes());
        answer.expect("an answer").expect(204);
        written.0.insert(path, value);
        shared.writes.fetch_add(1, Ordering::Relaxed);
        std::thread::sleep(Duration::from_millis(5));
    }
    written
}

/// Calls `write` 1,000 times, one after the other, so that each makes one entry of a consistent bucket's logs. Returns
/// each node's share of these entries as their leader, in percent.
pub fn shares_of_writes(mut nodes: Vec<Http>, bucket: &str, write: impl FnMut(u64)) -> Vec<u64> {
    let series = format!("torc_raft_proposals_total{{bucket=\"{bucket}\"");
    let proposals = |http: &mut Http| -> u64 {
        let metrics = http.send("GET", "/metrics", &[], b"").expect("an answer").text();
        let lines = metrics.lines().filter(|line| line.starts_with(&series));
        lines
            .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
            .sum()
    };
    let before = Vec::from_iter(nodes.iter_mut().map(proposals));
    (0..1_000).for_each(write);
    let added = |(http, before)| proposals(http).saturating_sub(before) / 10;
    nodes.iter_mut().zip(before).map(added).collect()
}

/// Sets the flag that ends a test's clients when it is dropped, also by a panic.
pub struct Ending<'a>(pub &'a AtomicBool);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
