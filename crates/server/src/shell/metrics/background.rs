//! Metrics of the background work that keeps replicas complete and in sync, one function for each kind.
//!
//! A *hint* is a write that this node keeps for a replica that it can't reach. A node *stamps* a write when it gives it
//! its version; as a fallback, one that holds no replica of the key does so. The *scrub* reads and verifies everything
//! on disk, and the *sweep* deletes expired keys of consistent buckets. Metric names are stable, so some use other
//! words than the code: `signed` is stamped, `mended` is repaired, and `reaped` is collected by tombstone GC.

use torc_core::base::time::Time;
use torc_core::node::Node;
use torc_core::protocol::work::Work;
use torc_core::site::background::{Pace, WorkBacklog};

use crate::shell::measures::exposition::Exposition;

pub(super) fn background(node: &Node, now: Time, exposition: &mut Exposition) {
    hints(node, exposition);
    anti_entropy(node, exposition);
    scrub(node, exposition);
    tombstone_gc(node, now, exposition);
    rebuilds(node, exposition);
    paces(node, exposition);
    feedback(node, now, exposition);
    backlogs(node, exposition);
}

fn hints(node: &Node, exposition: &mut Exposition) {
    let stats = node.stats();
    for (name, help, value) in [
        (
            "torc_hints_kept",
            "Hints stored for an unreachable replica",
            stats.hints_kept,
        ),
        (
            "torc_hints_signed",
            "Puts that this node stamped as a fallback, since no replica could",
            stats.hints_stamped,
        ),
        (
            "torc_hints_refused",
            "Hints refused for lack of space",
            stats.hints_refused,
        ),
        (
            "torc_hints_dropped",
            "Hints dropped because they were on an older disk",
            stats.hints_dropped,
        ),
        (
            "torc_hints_delivered",
            "Hints delivered to their replica",
            node.hints().delivered(),
        ),
    ] {
        exposition.counter(name, help, value);
    }
    for (name, help, value) in [
        (
            "torc_hints_pending",
            "Hints not delivered yet",
            node.hints().pending() as f64,
        ),
        (
            "torc_hints_bytes",
            "Bytes of the hints not delivered yet",
            node.hints().bytes() as f64,
        ),
    ] {
        exposition.gauge(name, help, value);
    }
}

fn anti_entropy(node: &Node, exposition: &mut Exposition) {
    let stats = node.stats();
    let anti_entropy = node.anti_entropy();
    for (name, help, value) in [
        (
            "torc_anti_entropy_exchanges",
            "Anti-entropy exchanges with other replicas, completed or broken off",
            stats.entropy_exchanges,
        ),
        (
            "torc_anti_entropy_keys_repaired",
            "Records found to differ and merged, here or at the other replica",
            stats.entropy_keys_repaired,
        ),
        (
            "torc_anti_entropy_bytes",
            "Bytes sent and read by anti-entropy exchanges that this node began",
            stats.entropy_bytes,
        ),
        (
            "torc_anti_entropy_records_counted",
            "Records read to build Merkle trees",
            stats.entropy_records_counted,
        ),
    ] {
        exposition.counter(name, help, value);
    }
    for (name, help, value) in [
        (
            "torc_anti_entropy_dirty_ranges",
            "Partitions known to differ from another replica's",
            anti_entropy.dirty_ranges as f64,
        ),
        (
            "torc_anti_entropy_trees_uncounted",
            "Merkle trees that are being built, and not compared meanwhile",
            (anti_entropy.trees - anti_entropy.trees_counted) as f64,
        ),
    ] {
        exposition.gauge(name, help, value);
    }
}

fn scrub(node: &Node, exposition: &mut Exposition) {
    let stats = node.stats();
    let scrub = node.scrub();
    for (name, help, value) in [
        (
            "torc_damaged_records",
            "Damaged records found, each once until it is repaired",
            stats.damaged_records,
        ),
        (
            "torc_mended_records",
            "Damaged records replaced by what the other replicas hold",
            stats.repaired_records,
        ),
        (
            "torc_lost_records",
            "Damaged records of which no replica had a good copy; a range of unknown records counts as one",
            stats.lost_records,
        ),
        (
            "torc_discarded_files",
            "Damaged files of the store that were given up and rebuilt",
            stats.discarded_files,
        ),
        ("torc_scrubbed_bytes", "Bytes read by scrubs", stats.scrubbed_bytes),
        (
            "torc_scrubbed_records",
            "Records verified by scrubs",
            stats.scrubbed_records,
        ),
        ("torc_scrubs", "Whole scrubs", stats.scrubs),
    ] {
        exposition.counter(name, help, value);
    }
    for (name, help, value) in [
        (
            "torc_damaged_records_unmended",
            "Damaged records that are known and not repaired yet",
            node.damaged_records() as f64,
        ),
        (
            "torc_scrub_running",
            "1 while everything on disk is being read and verified",
            f64::from(u8::from(scrub.is_running)),
        ),
        (
            "torc_scrub_ended_timestamp_seconds",
            "When everything on disk was verified last; 0 if never",
            scrub.ended.map_or(0.0, |ended| ended.0 as f64 / 1e3),
        ),
    ] {
        exposition.gauge(name, help, value);
    }
}

fn tombstone_gc(node: &Node, now: Time, exposition: &mut Exposition) {
    let stats = node.stats();
    let tombstone_gc = node.tombstone_gc();
    let blocked_us = tombstone_gc
        .blocks
        .iter()
        .map(|block| now.0.saturating_sub(block.2.0))
        .max();
    let blocked_s = blocked_us.unwrap_or(0) as f64 / 1e6;
    for (name, help, value) in [
        (
            "torc_reaped_records",
            "Deleted and expired records collected here, after all replicas had agreed",
            stats.collected_records,
        ),
        (
            "torc_quarantined_records",
            "Records removed because this disk was older than what the other replicas had collected",
            stats.quarantined_records,
        ),
    ] {
        exposition.counter(name, help, value);
    }
    for (name, help, value) in [
        (
            "torc_reaping_waiting_records",
            "Dead records that are found and await collection",
            tombstone_gc.records as f64,
        ),
        (
            "torc_reaping_blocked_seconds",
            "The longest that any node has been blocking tombstone GC; 0 if none is",
            blocked_s,
        ),
    ] {
        exposition.gauge(name, help, value);
    }
}

fn rebuilds(node: &Node, exposition: &mut Exposition) {
    let stats = node.stats();
    exposition.counter(
        "torc_rebuilt_records",
        "Records fetched from peers to rebuild a replica",
        stats.rebuilt_records,
    );
    let rebuilding = node.rebuilding().into_iter().map(|(bucket, share)| {
        let bucket = node.catalog().bucket(bucket);
        let name = bucket.map_or_else(String::new, |bucket| bucket.label());
        (vec![("bucket", name)], share)
    });
    exposition.gauges(
        "torc_rebuild_progress_ratio",
        "Share of a bucket's replica that is rebuilt; no series if all are complete",
        rebuilding.collect(),
    );
}

/// The rate limit of each kind of work, and whether it is paused.
fn paces(node: &Node, exposition: &mut Exposition) {
    let works = |value: fn(&Pace) -> f64| {
        let of = move |work: Work| {
            (
                vec![("work", work.name().to_owned())],
                value(node.background().pace(work)),
            )
        };
        Work::ALL.map(of).into_iter().collect::<Vec<_>>()
    };
    exposition.gauges(
        "torc_background_paused",
        "1 if an operator has paused this background work",
        works(|pace| f64::from(u8::from(pace.paused))),
    );
    exposition.gauges(
        "torc_background_limit_bytes_per_second",
        "The ceiling of this background work",
        works(|pace| pace.bytes_per_second as f64),
    );
    exposition.gauges(
        "torc_background_allowed_bytes_per_second",
        "How fast this background work may go now",
        works(|pace| pace.rate() as f64),
    );
}

/// Whether background work slows down for the sake of clients, and the delays that make it do so.
fn feedback(node: &Node, now: Time, exposition: &mut Exposition) {
    let controller = &node.background().controller;
    exposition.gauge(
        "torc_background_yielding",
        "1 while background work slows down because clients wait",
        f64::from(u8::from(controller.is_yielding(now) || node.admission().is_pressed)),
    );
    let delays = controller.delays();
    let series = [("thread", delays.thread_us), ("sync", delays.sync_us)];
    let series = series.map(|(cause, us)| (vec![("cause", cause.to_owned())], us as f64 / 1e6));
    exposition.counters_of(
        "torc_congested_seconds",
        "Time in which a request would have waited unduly for the node's thread or for a sync",
        series.into(),
    );
}

fn backlogs(node: &Node, exposition: &mut Exposition) {
    let works = |value: fn(WorkBacklog) -> Option<f64>| {
        let of = |(work, backlog): (&str, WorkBacklog)| Some((vec![("work", work.to_owned())], value(backlog)?));
        node.backlogs().into_iter().filter_map(of).collect::<Vec<_>>()
    };
    exposition.gauge(
        "torc_sweep_lag_seconds",
        "How long the oldest expiry has been due in the groups that this node leads; 0 below a second",
        node.sweep_backlog().lag_ms as f64 / 1e3,
    );
    exposition.gauges(
        "torc_background_backlog_records",
        "About how many records this background work has left",
        works(|backlog| Some(backlog.records as f64)),
    );
    exposition.gauges(
        "torc_background_backlog_eta_seconds",
        "When this backlog will be gone at its trend; no series unless it shrinks",
        works(|backlog| backlog.seconds_left.map(|seconds| seconds as f64)),
    );
}
