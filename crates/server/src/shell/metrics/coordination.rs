//! Metrics of the requests that the core coordinates, and of the node as a whole.
//!
//! To *stamp* a write is to give it its version; the metric calls a second stamping a `remint`. A *context* is a key's
//! version vector. Its entries name a node and an *actor epoch*, the identity under which that node writes between two
//! crashes.

use torc_core::node::Node;

use crate::shell::measures::exposition::Exposition;

pub(super) fn coordination(node: &Node, exposition: &mut Exposition) {
    operations(node, exposition);
    contexts(node, exposition);
    standing(node, exposition);
}

fn operations(node: &Node, exposition: &mut Exposition) {
    let stats = node.stats();
    for (name, help, value) in [
        ("torc_core_requests", "Requests that the core began", stats.requests),
        (
            "torc_busy",
            "Requests turned away because too many were in flight",
            stats.busy,
        ),
        ("torc_commits", "Commits asked of the store", stats.commits),
        (
            "torc_read_repairs",
            "Stale replicas that read repair has updated",
            stats.read_repairs,
        ),
        (
            "torc_batched_reads_restarted",
            "Always 0, since no read is batched in a way that can make it start over",
            0,
        ),
        (
            "torc_write_backs",
            "Strict reads that wrote back before they answered",
            stats.write_backs,
        ),
        (
            "torc_remints",
            "Writes stamped anew above a timestamp that they had not seen",
            stats.restamps,
        ),
        (
            "torc_updates_carried",
            "Updates that shared the read and the sync of another of the same key",
            stats.updates_carried,
        ),
        (
            "torc_stale_reads",
            "Stale reads of consistent buckets that this node has answered as a follower",
            stats.stale_reads,
        ),
        (
            "torc_expired_keys",
            "Keys of consistent buckets that this node has deleted as leader because their ttl had ended",
            stats.expired_keys,
        ),
        (
            "torc_evicted_keys",
            "Keys that this node has deleted as leader because their bucket was above its size",
            stats.evicted_keys,
        ),
        ("torc_forwards", "Commands forwarded to a replica", stats.forwards),
        (
            "torc_merges_refused",
            "Writes of other replicas and repairs that were refused because too much waited for the disk",
            stats.merges_refused,
        ),
    ] {
        exposition.counter(name, help, value);
    }
    exposition.gauge(
        "torc_operations_in_flight",
        "Operations that this node coordinates",
        node.operations_in_flight() as f64,
    );
    exposition.gauge(
        "torc_backlog_bytes",
        "Memory of unfinished work and hints in available buckets",
        node.backlog_bytes() as f64,
    );
}

fn contexts(node: &Node, exposition: &mut Exposition) {
    let stats = node.stats();
    for (name, help, value) in [
        (
            "torc_context_entries_pruned",
            "Entries dropped from contexts that had grown too long: what they had replaced may come back",
            stats.context_entries_pruned,
        ),
        (
            "torc_folded_contexts",
            "Contexts pruned of the entries of ended actor epochs, after all replicas had agreed",
            stats.folded_contexts,
        ),
        (
            "torc_folded_counters",
            "Times that this node folded the old shares of a counter into one",
            stats.folded_counters,
        ),
        (
            "torc_contexts_over_limit",
            "Puts that left a context above its bound",
            stats.contexts_over_limit,
        ),
    ] {
        exposition.counter(name, help, value);
    }
    exposition.gauge(
        "torc_context_entries_max",
        "The largest context that a put left",
        stats.context_entries_max as f64,
    );
}

/// This node's relations with its peers.
fn standing(node: &Node, exposition: &mut Exposition) {
    let stats = node.stats();
    for (name, help, value) in [
        (
            "torc_refused_messages",
            "Messages of peers that were refused",
            stats.refusals,
        ),
        (
            "torc_wrong_epoch_messages",
            "Messages of peers whose ring differs",
            stats.wrong_epoch,
        ),
    ] {
        exposition.counter(name, help, value);
    }
    for (name, help, value) in [
        (
            "torc_ready",
            "1 if this node can be relied on",
            f64::from(u8::from(node.readiness().is_ok())),
        ),
        (
            "torc_clock_skew_seconds",
            "This node's clock against the median of its peers",
            node.clock_skew_ms() as f64 / 1e3,
        ),
    ] {
        exposition.gauge(name, help, value);
    }
}
