//! Clients can't tell that a group is quiescent. Any call would resume it, so these tests sleep. A stalled node may
//! spoil a trial, which is then repeated.

use std::thread::sleep;

use super::*;
use crate::harness::quick_disk;

const TRIALS_TIME: Duration = Duration::from_secs(180);

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_follower_answers_the_first_stale_read_by_itself() {
    let cluster = start(3, 1, "");
    cluster[0].database(1).insist(&[b"SET", b"a", b"1"]);
    eventually("the leader is not asked", TRIALS_TIME, || {
        let follower = &cluster[cluster.roles("strong")[1]];
        let served = || follower.get("/metrics").metric("torc_stale_reads_total");
        let before = served();
        // The group falls silent after 2 s, and its last heartbeat is good for 3 s.
        sleep(Duration::from_secs(6));
        follower.get("/v1/kv/strong/a?stale").text() == "1" && served() > before
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_time_before_a_crash_counts_for_a_ttl() {
    // A node whose syncs are slow saves no time.
    let mut cluster = Cluster::start(&Settings {
        nodes: 1,
        below: quick_disk(),
        ..Settings::default()
    });
    cluster.split_strong(1);
    eventually("the group's time was saved", TRIALS_TIME, || {
        (cluster[0].database(1)).insist(&[b"SET", b"a", b"1", b"PX", b"1000000"]);
        // The time is saved 7.5 to 10 s after the last write.
        sleep(Duration::from_secs(11));
        cluster.kill_all();
        cluster.start_all();
        matches!(cluster[0].database(1).call("PTTL a"), Reply::Integer(1..993_000))
    });
}
