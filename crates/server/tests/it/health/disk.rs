//! Findings about a node's disk and what lies on it. Those about corruption are provoked in `damage.rs`.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;

use rustix::fs::OFlags;
use torc_core::base::id::{ActorEpoch, ActorId, NodeId};
use torc_core::base::random::Random;
use torc_core::model::causality::{ClientContext, Context, token};
use torc_core::model::seal::Seals;
use torc_frontends::findings::table;

use super::{WAIT, come, come_while, restart_with, small};
use crate::harness::{Cluster, command, done, eventually, make_fifo, torc};

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_disk_is_found_low_then_full_and_a_store_out_of_service() {
    let mut cluster = Cluster::start(&small(1));
    let node = &mut cluster[0];
    node.faults(r#"{"free_bytes":400000000}"#);
    let low = come(node, &[&table::DISK_LOW]);
    let faults = come(node, &[&table::FAULTS_INJECTED]);
    node.faults(r#"{"free_bytes":1000000}"#);
    let full = come(node, &[&table::DISK_FULL]);
    let failing = come_while(node, &[&table::REQUESTS_FAIL], || {
        drop(node.database(1).call("SET k v"))
    });
    node.faults("{}");
    [low, faults, full, failing].into_iter().for_each(|seen| seen.go(node));

    node.faults(r#"{"fsync":"fail"}"#);
    let failed = come_while(node, &[&table::STORE_OUT_OF_SERVICE], || {
        drop(node.resp().call("SET k v"))
    });
    node.kill();
    node.start();
    node.await_ready();
    failed.go(node);
}

/// Each flush replaces all values, and so adds more garbage than the cleaner allows.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn writes_that_outrun_the_store_are_slowed_and_the_status_says_why() {
    let cluster = Cluster::start(&small(1));
    let mut random = Random::new(1);
    let value = Vec::from_iter((0..100_000).flat_map(|_| random.next_u64().to_le_bytes()));
    let mut redis = cluster[0].resp();
    let slowed = come_while(&cluster[0], &[&table::WRITES_SLOWED], || {
        for key in 0..100 {
            redis.insist(&[b"SET", &[key], &value]);
        }
    });
    assert!(slowed.cause(0).starts_with("writes are slowed until"));
    slowed.go(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_change_feed_that_a_full_disk_has_cost_is_found() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    let mut watcher = node.http();
    watcher
        .send("GET", "/v1/watch/strong", &[], b"")
        .expect("an answer")
        .expect(200);
    node.database(1).insist(&[b"SET", b"k", b"v"]);
    node.faults(r#"{"free_bytes":0}"#);
    come(node, &[&table::HISTORY_DROPPED]).go_in_time(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn slow_syncs_are_found_at_their_node_and_at_its_peers() {
    let cluster = Cluster::start(&small(3));
    cluster[1].faults(r#"{"fsync":"slow","fsync_ms":700}"#);
    let write = || drop(cluster[0].ask("PUT", "/v1/kv/redis/k?w=3", &[], b"v"));
    let slow = come_while(&cluster[1], &[&table::DISK_SLOW], write);
    let avoided = come_while(&cluster[0], &[&table::PEER_AVOIDED], write);
    cluster[1].faults("{}");
    slow.go(&cluster[1]);
    avoided.go(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_scrub_is_overdue_until_one_has_finished() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    node.faults(r#"{"age_seconds":300000}"#);
    let overdue = come(node, &[&table::SCRUB_OVERDUE]);
    node.admin("scrub", r#"{"run_now":true}"#);
    overdue.go(node);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_backlog_is_found_growing_until_it_is_worked_off() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    node.admin("reaping", r#"{"paused":true}"#);
    node.faults(r#"{"age_seconds":7200,"reap_age_ms":100}"#);
    let mut client = node.resp();
    let mut keys = 0..;
    let mut write = |count| {
        let set = |key: u32| command(&[b"SET", key.to_string().as_bytes(), b"v", b"PX", b"1"]);
        let pipeline = Vec::from_iter(keys.by_ref().take(count).flat_map(set));
        client.send_raw(&pipeline).expect("sent");
        (0..count).for_each(|_| drop(client.reply().expect("a reply")));
    };
    let backlog = || node.json("/v1/status")["background"][3]["backlog"].as_u64();
    eventually("a backlog is seen, though nothing was ever scanned", WAIT, || {
        write(1);
        backlog() > Some(0)
    });
    (0..30).for_each(|_| write(1_000));
    let grows = come(node, &[&table::BACKLOG_GROWS]);
    assert_eq!(grows.findings[0]["subject"]["work"], "reaping");
    assert!(backlog() >= Some(10_000));
    let told = done(&torc(&cluster, &["admin", "reaping"]));
    assert!(told.starts_with("paused, without a ceiling; backlog: "), "{told}");
    node.admin("reaping", r#"{"paused":false,"run_now":true}"#);
    grows.go(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn contexts_are_found_too_long_and_pruned() {
    let mut cluster = Cluster::start(&small(1));
    let node = &mut cluster[0];
    let mut round = 0;
    let seen = come_while(node, &[&table::CONTEXT_TOO_LONG, &table::CONTEXT_PRUNED], || {
        round += 1;
        let actor = |key_epoch| ActorId {
            node: NodeId(9),
            actor_epoch: ActorEpoch(round),
            key_epoch,
        };
        let context = ClientContext::Dots(Context::from_parts((0..30).map(|at| (actor(at), 1)), []));
        let sealed = token::encode(&context, &Seals::public().of_key("default", b"k").over(b""));
        node.ask("PUT", "/v1/kv/default/k", &[("torc-context", &sealed)], b"v");
    });
    assert!(
        seen.cause(0).contains("key 'k' of bucket 'default'"),
        "{}",
        seen.cause(0)
    );
    restart_with(node, &[]);
    seen.go(node);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_log_that_nobody_reads_is_found_to_drop_lines() {
    let mut cluster = Cluster::configure(&small(1));
    let node = &mut cluster[0];
    let log = node.config.with_extension("log");
    make_fifo(&log);
    let mut options = File::options();
    let pipe = options
        .read(true)
        .write(true)
        .custom_flags(OFlags::NONBLOCK.bits() as i32)
        .open(&log);
    let mut pipe = pipe.expect("both ends");
    while pipe.write(&[b'x'; 512]).is_ok() {}
    node.start();
    // Whoever reads the log from here on must not wait for the pipe.
    std::fs::remove_file(&log).expect("a pipe");
    node.await_ready();
    let mut http = node.http();
    let dropping = come_while(node, &[&table::LOG_DROPS_LINES], || {
        (0..1_000).for_each(|_| drop(http.send("POST", "/v1/faults", &[], b"{}")));
    });
    std::thread::spawn(move || {
        rustix::fs::fcntl_setfl(&pipe, OFlags::empty()).expect("a pipe");
        std::io::copy(&mut pipe, &mut std::io::sink())
    });
    dropping.go_in_time(node);
}
