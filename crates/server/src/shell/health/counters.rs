//! The task that reads the node's counters every second. Some findings (problems shown to operators) are derived from
//! how they rise: failing requests, shed load, damage, dropped log lines.

use std::rc::Rc;
use std::time::Duration;

use torc_frontends::requests::{Operation, Verdict};

use super::now;
use crate::shell::measures::requests::{DIVERGED, LATENCY_BOUNDS_US, SOURCES_INCOMPLETE};
use crate::shell::measures::trends::Reading;
use crate::shell::state::Shell;

const READ_EVERY: Duration = Duration::from_secs(1);
/// A request that takes longer counts as slow.
const SLOW_US: u64 = 100_000;
/// The operations that count for the finding about slow requests. The duration of the others grows with their data.
const TIMED: [Operation; 6] = [
    Operation::Get,
    Operation::View,
    Operation::Put,
    Operation::Delete,
    Operation::Update,
    Operation::Call,
];

/// Reads the counters every second, until the node stops.
pub(super) async fn watch(shell: Rc<Shell>) {
    loop {
        let reading = read(&shell);
        let now = now(&shell).time;
        shell.health.borrow_mut().counters.add(now, reading);
        tokio::time::sleep(READ_EVERY).await;
    }
}

fn read(shell: &Shell) -> Reading {
    let engine = shell.engine.borrow();
    let shared = &shell.shared;
    let node = engine.node();
    let store = engine.store().stats();
    let stats = node.stats();
    let verdicts = engine.measures.total(shared.requests()).verdicts;
    let fast_buckets = LATENCY_BOUNDS_US.partition_point(|bound| *bound <= SLOW_US);
    let timed_from = |bucket: usize| {
        TIMED
            .iter()
            .flat_map(|it| &engine.measures.latency(*it).counts[bucket..])
            .sum()
    };
    let over_budget = shared.clients.memory_budget.refused() + stats.over_budget;
    let diverged = engine.measures.notices().find(|(name, _)| *name == DIVERGED);
    let incomplete = engine.measures.notices().find(|(name, _)| *name == SOURCES_INCOMPLETE);
    Reading {
        requests: verdicts.iter().sum(),
        failed: verdicts[Verdict::Failed as usize] + verdicts[Verdict::Unknown as usize],
        timed: timed_from(0),
        slow: timed_from(fast_buckets),
        shed: node.admission().stats.shed.iter().sum::<u64>() + over_budget,
        connections_refused: shared.clients.refused(),
        access_refused: shared.security.audit.refusals().map(|(_, count)| count).sum(),
        disk_errors: store.read_errors + store.damaged_segments,
        damaged: stats.damaged_records + store.damaged_files,
        diverged: diverged.map_or(0, |(_, count)| count),
        sources_incomplete: incomplete.map_or(0, |(_, count)| count),
        context_entries_pruned: stats.context_entries_pruned,
        changes_dropped: stats.dropped_changes,
        log_lines_dropped: crate::logging::dropped_lines(),
        handshakes_refused: shared.security.refusals_in_a_row(),
        doubts_itself: node.timeout_factor() > 1.0,
    }
}
