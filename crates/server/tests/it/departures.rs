//! What clients of the other nodes notice when a node stops in order, or stands still: updates, which run at one
//! replica of their key.

use std::io::Write;
use std::net::TcpStream;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::harness::{Cluster, Reply, Resp, Settings, eventually, quick_disk};

const CLIENTS: usize = 16;
/// Keys of each client: a third of them has the third node as its primary replica.
const KEYS: usize = 30;
/// No field is set twice: the answer would be another.
static FIELDS: AtomicUsize = AtomicUsize::new(0);

/// Clients of the first two nodes that set fields of hashes, one after another, while something `happens`: how many
/// were set, and what else was answered.
fn while_updating(cluster: &mut Cluster, happens: impl FnOnce(&mut Cluster, &AtomicUsize)) -> Vec<String> {
    let addresses = [cluster[0].resp_address(), cluster[1].resp_address()];
    let done = AtomicUsize::new(0);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let done = &done;
        let is_over = &is_over;
        let update = move |number: usize, address: &str| {
            let mut client = Resp::connect(address).expect("the node takes clients");
            let mut errors = Vec::new();
            while !is_over.load(Ordering::Relaxed) {
                let at = FIELDS.fetch_add(1, Ordering::Relaxed);
                match client.call(&format!("HSET {number}-{} field-{at} v", at % KEYS)) {
                    Reply::Integer(1) => drop(done.fetch_add(1, Ordering::Relaxed)),
                    other => errors.push(format!("{other:?}")),
                }
            }
            errors
        };
        let clients: Vec<_> = (0..CLIENTS)
            .map(|number| {
                let address = &addresses[number % 2];
                scope.spawn(move || update(number, address))
            })
            .collect();
        eventually("the load runs", Duration::from_secs(30), || {
            done.load(Ordering::Relaxed) > 20 * CLIENTS
        });
        // The clients end even if that fails.
        let happened = catch_unwind(AssertUnwindSafe(|| happens(cluster, done)));
        is_over.store(true, Ordering::Relaxed);
        let errors = clients
            .into_iter()
            .flat_map(|client| client.join().expect("a client"))
            .collect();
        happened.unwrap_or_else(|panic| resume_unwind(panic));
        errors
    })
}

/// The longest time in which nothing was done.
fn longest_gap_within(time: Duration, done: &AtomicUsize) -> Duration {
    let began = Instant::now();
    let mut last = (done.load(Ordering::Relaxed), Instant::now());
    let mut longest = Duration::ZERO;
    while began.elapsed() < time {
        std::thread::sleep(Duration::from_millis(5));
        longest = longest.max(last.1.elapsed());
        let now = done.load(Ordering::Relaxed);
        if now > last.0 {
            last = (now, Instant::now());
        }
    }
    longest
}

/// Stops the third node, which has some client of its own, while clients of the others update: none of them notices,
/// and the node is marked as clean. Says how long it took. On a busy machine a node may stand still by itself, which
/// costs answers too: but not three times in a row.
fn stop_unnoticed<T>(cluster: &mut Cluster, connect: impl Fn(&Cluster) -> T) -> Duration {
    let clean_stops = |cluster: &Cluster| cluster[2].log().matches("stopped cleanly").count();
    let mut errors = Vec::new();
    for stops in 1..=3 {
        let mut took = Duration::ZERO;
        let client = connect(cluster);
        errors = while_updating(cluster, |cluster, done| {
            let began = Instant::now();
            cluster[2].stop();
            took = began.elapsed();
            let before = done.load(Ordering::Relaxed);
            eventually("the others go on", Duration::from_secs(30), || {
                done.load(Ordering::Relaxed) > before + 20 * CLIENTS
            });
        });
        drop(client);
        assert_eq!(clean_stops(cluster), stops, "{}", cluster[2].log());
        if errors.is_empty() {
            return took;
        }
        println!("{errors:?}");
        cluster[2].start();
        cluster.await_ready();
    }
    panic!("a stop costs answers: {errors:?}");
}

/// What it was running, and what was on its way to it, was `UNKNOWN` to clients of the others. Later one client of its
/// own was enough for that: it took all the time that the node has to stop.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_that_stops_in_order_costs_nobody_an_answer() {
    let took = stop_unnoticed(&mut Cluster::of_three(), |cluster| {
        let mut half_sent = TcpStream::connect(cluster[2].http_address()).expect("the node takes clients");
        let half = b"PUT /v1/kv/default/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nfour";
        half_sent.write_all(half).expect("the node reads");
        half_sent
    });
    // A node that waits for a client does so until the sixth second.
    assert!(
        took < Duration::from_secs(6),
        "it waited for the rest of a request: {took:?}"
    );
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn nor_does_it_while_a_client_of_its_own_reads_nothing() {
    stop_unnoticed(&mut Cluster::of_three(), |cluster| {
        // More than the sockets take.
        let mut deaf = cluster[2].resp();
        let value = vec![b'v'; 1 << 20];
        assert_eq!(deaf.try_call(&[b"SET", b"long", &value]).expect("a reply"), Reply::ok());
        deaf.send_raw(&b"GET long\r\n".repeat(30)).expect("the node reads");
        deaf
    });
}

/// The node listened for a tenth of a second to what they had sent before they heard that it stops.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn nor_does_it_cost_those_an_answer_that_are_far_away() {
    stop_unnoticed(&mut Cluster::of_three(), |cluster| {
        (0..3).for_each(|node| cluster[node].faults(r#"{"delay_ms":[75,75]}"#));
    });
}

/// Every client waited five seconds for the first key of that replica that it came upon.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn clients_pass_a_node_that_stands_still_before_it_is_suspected() {
    // On a busy machine the other nodes may stand still too: but not three times in a row.
    assert!((0..3).any(|_| is_passed_in_time()), "it held up its peers' clients");
}

fn is_passed_in_time() -> bool {
    let mut cluster = Cluster::of_three();
    let mut longest_gap = Duration::ZERO;
    let mut log = String::new();
    let errors = while_updating(&mut cluster, |cluster, done| {
        cluster[2].signal(Signal::STOP);
        longest_gap = longest_gap_within(Duration::from_secs(3), done);
        log = cluster[0].log() + &cluster[1].log();
        cluster[2].signal(Signal::CONT);
    });
    let is_in_doubt = |error: &String| error.contains("UNKNOWN");
    assert!(errors.iter().all(is_in_doubt), "{errors:?}");
    let is_suspected = log.contains("a peer is suspect") || log.contains("a peer is dead");
    let in_doubt = errors.len();
    println!("{longest_gap:?} without an update, {in_doubt} in doubt, suspected: {is_suspected}");
    !is_suspected && longest_gap < Duration::from_secs(2) && in_doubt <= 2 * CLIENTS
}

/// It was given up only when the write had ended, and that took until the silence of the peer was 15 seconds long.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_connection_whose_write_is_stuck_is_made_anew_when_that_is_asked_for() {
    let cluster = Cluster::start(&Settings {
        nodes: 2,
        // With slow syncs the first node would give its writes to the one that stands still.
        below: quick_disk(),
        ..Settings::default()
    });
    // The detector sees some intervals first.
    std::thread::sleep(Duration::from_secs(5));
    cluster[1].signal(Signal::STOP);
    let value = vec![b'v'; 1 << 20];
    // More than the sockets take.
    for at in 0..32 {
        let answer = cluster[0].ask("PUT", &format!("/v1/kv/redis/k{at}?w=1"), &[], &value);
        assert_eq!(answer.status, 204, "{}", answer.text());
    }
    let log = || cluster[0].log();
    eventually("the connection ends", Duration::from_secs(40), || {
        log().contains("connection to a peer ended") || log().contains("a peer's connection ended")
    });
    cluster[1].signal(Signal::CONT);
    assert!(log().contains("this node gave it up"), "{}", log());
    eventually("they talk again", Duration::from_secs(20), || {
        let answer = cluster[0].ask("PUT", "/v1/kv/redis/k?w=2&strict=true", &[], b"v");
        answer.status == 204
    });
}
