//! The scrub of a real store keeps to its period, which a fault shortens.

use std::time::Duration;

use torc_core::base::random::Random;
use torc_core::base::time::Wall;

use crate::harness::{Cluster, Node, Settings, eventually, quick_disk};

const PERIOD_MS: u64 = 4_000;
/// In a period, a scrub that is in no hurry reads a third of this.
const STORED_BYTES: usize = 48 << 20;
const VALUE_BYTES: usize = 256 << 10;
const DAY_MS: u64 = 86_400_000;

/// The time of day in `2026-11-23T16:00:00.000Z`.
fn time_of_day(text: &str) -> Wall {
    let number = |from: usize, to: usize| text[from..to].parse::<u64>().expect("digits");
    Wall(((number(11, 13) * 60 + number(14, 16)) * 60 + number(17, 19)) * 1_000 + number(20, 23))
}

/// Writes until a pass has read everything within its period. On a busy machine the first may not.
fn await_pass_in_time(node: &Node) {
    node.faults(&format!(r#"{{"scrub_period_ms":{PERIOD_MS}}}"#));
    let mut client = node.resp();
    eventually("a pass ends in time", Duration::from_secs(180), || {
        client.insist(&[b"SET", b"client", b"v"]);
        let scrub = &node.json("/v1/status")["scrub"];
        if scrub["running"] == true || scrub["bytes"].as_u64() < Some(STORED_BYTES as u64) {
            return false;
        }
        let [began, ended] = ["began_at", "ended_at"].map(|at| time_of_day(scrub[at].as_str().expect("a time")));
        (DAY_MS + ended.0 - began.0) % DAY_MS <= PERIOD_MS
    });
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_pass_ends_within_its_period_beside_a_client_and_after_a_crash() {
    let mut cluster = Cluster::start(&Settings {
        nodes: 1,
        below: quick_disk(),
        ..Settings::default()
    });
    let mut client = cluster[0].resp();
    // The scrub reads values as they are stored, so these must not compress.
    let mut random = Random::new(1);
    let value = Vec::from_iter((0..VALUE_BYTES).map(|_| random.next_u64() as u8));
    for key in 0..STORED_BYTES / VALUE_BYTES {
        client.insist(&[b"SET", key.to_string().as_bytes(), &value]);
    }
    await_pass_in_time(&cluster[0]);
    cluster.kill_all();
    cluster.start_all();
    await_pass_in_time(&cluster[0]);
}
