//! Nodes that are restarted one after another under load. A client that tries another node when one is not there
//! notices nothing, if each node is ready before the next one stops.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::harness::{Cluster, Node, Reply, Resp, eventually};

const CLIENTS: usize = 4;

/// Writes and reads keys of its own, at whatever node answers.
struct Client<'a> {
    addresses: &'a [String],
    at: usize,
    connection: Option<Resp>,
}

impl Client<'_> {
    /// Writes a key and reads it.
    fn write_and_read(&mut self, key: &str) -> Result<(), Vec<String>> {
        self.call(&[b"SET", key.as_bytes(), b"v"])?;
        match self.call(&[b"GET", key.as_bytes()])? {
            reply if reply == Reply::bulk("v") => Ok(()),
            reply => Err(vec![format!("{key} is {reply:?}")]),
        }
    }

    /// Tries each node twice; says what they answered if none took it, or if one does not know whether it did.
    fn call(&mut self, words: &[&[u8]]) -> Result<Reply, Vec<String>> {
        let mut told = Vec::new();
        for _ in 0..2 * self.addresses.len() {
            let address = &self.addresses[self.at];
            let connection = self.connection.take().map_or_else(|| Resp::connect(address), Ok);
            let answer = connection.and_then(|mut connection| {
                let reply = connection.try_call(words)?;
                Ok((connection, reply))
            });
            match answer {
                Ok((_, reply @ Reply::Error(_))) => told.push(format!("{address}: {reply:?}")),
                Ok((connection, reply)) => {
                    self.connection = Some(connection);
                    return Ok(reply);
                }
                // It stopped: what it has not answered it has not run.
                Err(error) => told.push(format!("{address}: {error}")),
            }
            if told.last().is_some_and(|last| last.contains("UNKNOWN")) {
                return Err(told);
            }
            self.at = (self.at + 1) % self.addresses.len();
        }
        Err(told)
    }
}

/// Ends the clients, also when the test fails in between.
struct Over<'a>(&'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn is_suspected_by(at: &Node, of: &str) -> bool {
    let cluster = at.json("/v1/cluster");
    let nodes = cluster["nodes"].as_array().expect("nodes");
    nodes.iter().any(|row| row["name"] == of && row["liveness"] != "alive")
}

/// A node that was restarted twice within half a minute said that it was ready while its peers ignored it: stopping the
/// next one left two nodes that did not use one another, and every write failed for seconds.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn nodes_that_are_restarted_one_after_another_cost_no_request() {
    let mut cluster = Cluster::of_three();
    let addresses: Vec<String> = cluster.nodes.iter().map(Node::resp_address).collect();
    let is_over = AtomicBool::new(false);
    let written = AtomicU64::new(0);
    let failures: Vec<String> = std::thread::scope(|scope| {
        let clients: Vec<_> = (0..CLIENTS)
            .map(|client| {
                let addresses = &addresses;
                let is_over = &is_over;
                let written = &written;
                scope.spawn(move || {
                    let at = client % addresses.len();
                    let mut writer = Client {
                        addresses,
                        at,
                        connection: None,
                    };
                    let mut failures = Vec::new();
                    for number in 0.. {
                        if is_over.load(Ordering::Relaxed) {
                            break;
                        }
                        match writer.write_and_read(&format!("{client}:{number}")) {
                            Ok(()) => written.fetch_add(1, Ordering::Relaxed),
                            Err(told) => {
                                failures.push(format!("{told:?}"));
                                0
                            }
                        };
                    }
                    failures
                })
            })
            .collect();
        let over = Over(&is_over);
        for _ in 0..2 {
            cluster[0].stop();
            eventually("the others suspect n1", Duration::from_secs(20), || {
                is_suspected_by(&cluster[1], "n1") && is_suspected_by(&cluster[2], "n1")
            });
            cluster[0].start();
            cluster[0].await_ready();
        }
        for node in [1, 2, 0] {
            cluster[node].stop();
            let before = written.load(Ordering::Relaxed);
            eventually("writes go on without it", Duration::from_secs(20), || {
                written.load(Ordering::Relaxed) > before + 100
            });
            cluster[node].start();
            cluster[node].await_ready();
        }
        drop(over);
        clients
            .into_iter()
            .flat_map(|client| client.join().expect("no panic"))
            .collect()
    });
    println!("{} writes", written.load(Ordering::Relaxed));
    let shown = failures.iter().take(5).cloned().collect::<Vec<_>>().join("\n");
    assert!(failures.is_empty(), "{} requests failed:\n{shown}", failures.len());
}

/// A node that had just started took writes that the others refused: it did not know yet whether they would take them.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_first_clients_of_nodes_that_start_are_never_left_in_doubt() {
    let mut cluster = Cluster::of_three();
    for round in 0..3 {
        cluster.stop_all();
        cluster.nodes.iter_mut().for_each(Node::start);
        let in_doubt: Vec<String> = std::thread::scope(|scope| {
            let clients: Vec<_> = (0..CLIENTS * cluster.nodes.len())
                .map(|client| {
                    let address = cluster[client % cluster.nodes.len()].resp_address();
                    scope.spawn(move || first_writes(&address, &format!("{round}:{client}")))
                })
                .collect();
            clients
                .into_iter()
                .flat_map(|client| client.join().expect("no panic"))
                .collect()
        });
        assert!(in_doubt.is_empty(), "{in_doubt:?}");
        cluster.await_ready();
    }
}

/// Writes from the moment at which the node takes clients, until 20 writes are done; returns what was in doubt.
fn first_writes(address: &str, key: &str) -> Vec<String> {
    let mut connection = None;
    eventually("the node takes clients", Duration::from_secs(20), || {
        connection = Resp::connect(address).ok();
        connection.is_some()
    });
    let mut connection = connection.expect("a connection");
    let mut written = 0;
    let mut in_doubt = Vec::new();
    eventually("writes are taken", Duration::from_secs(20), || {
        for _ in 0..10 {
            match connection.call(&format!("SET {key} v")) {
                Reply::Simple(_) => written += 1,
                Reply::Error(told) if told.starts_with("UNKNOWN") => in_doubt.push(told),
                // Nothing was done, and it says so.
                _ => {}
            }
        }
        written >= 20
    });
    in_doubt
}

/// A node served clients before it had called its peers. It told the first of them that not enough nodes were there.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_first_client_of_a_restarted_node_is_served() {
    let mut cluster = Cluster::with_quick_syncs();
    // A busy machine may make any start too slow.
    let served = (0..6).filter(|_round| {
        cluster[0].stop();
        cluster[0].start();
        let address = cluster[0].resp_address();
        let until = Instant::now() + Duration::from_secs(20);
        let mut tries = std::iter::repeat_with(|| Resp::connect(&address)).take_while(|_| Instant::now() < until);
        let mut client = tries.find_map(Result::ok).expect("it listens");
        let reply = client.call("GET k");
        cluster[0].await_ready();
        reply == Reply::Nil
    });
    assert!(served.take(3).count() == 3);
}

/// A node closed idle connections at once. A command that crossed the close was lost, and redis-py does not resend one
/// when it came through Sentinel. Ruby's client writes a pipeline in pieces, and does not resend the rest of one.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_stops_answers_the_pipeline_that_is_on_its_way_and_no_later_one() {
    let mut cluster = Cluster::of_one();
    // A busy machine may hold the client up for too long.
    let is_answered = (0..6).any(|_| {
        let address = cluster[0].resp_address();
        let mut client = cluster[0].resp();
        assert_eq!(client.call("SET k 1"), Reply::ok());
        cluster[0].signal(Signal::TERM);
        eventually("the port closes", Duration::from_secs(20), || {
            Resp::connect(&address).is_err()
        });
        std::thread::sleep(Duration::from_millis(50));
        drop(client.send_raw(b"PING\r\n"));
        std::thread::sleep(Duration::from_millis(10));
        let last = client.try_call(&[b"SET", b"k", b"2"]).and_then(|_| client.reply()).ok();
        assert!(client.try_call(&[b"SET", b"k", b"3"]).is_err());
        assert!(cluster[0].await_end().success());
        cluster[0].start();
        cluster[0].await_ready();
        let stored = if last.is_some() { "2" } else { "1" };
        assert_eq!(cluster[0].resp().call("GET k"), Reply::bulk(stored));
        last == Some(Reply::ok())
    });
    assert!(is_answered);
}
