//! Resource usage: this node's measurements of itself, which gossip spreads to the others.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use torc_core::gossip::member::Usage;

use crate::shell::engine::Engine;
use crate::shell::state::Shell;

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Rates are averaged over this many measurements.
const WINDOW: usize = 5;

/// Counters at one moment.
#[derive(Clone, Copy)]
struct Reading {
    at: Instant,
    /// How long the node's thread has had work. Unlike CPU time, this counts the wait for a processor too.
    busy: Duration,
    /// Bytes received of partitions that move to this node.
    copied_bytes: u64,
}

/// Measures this node's usage every second, and hands it to the core.
pub(super) async fn measure(shell: Rc<Shell>) {
    let mut readings = VecDeque::new();
    loop {
        let last = Reading {
            at: Instant::now(),
            busy: Handle::current().metrics().worker_total_busy_duration(0),
            copied_bytes: shell.engine.borrow().node().stats().copied_bytes,
        };
        let usage = usage(&shell.engine.borrow(), readings.back().unwrap_or(&last), &last);
        shell.engine.borrow_mut().set_usage(usage);
        shell.publish_store();
        readings.push_front(last);
        readings.truncate(WINDOW);
        tokio::time::sleep(MEASURE_EVERY).await;
    }
}

fn usage(engine: &Engine, first: &Reading, last: &Reading) -> Usage {
    let node = engine.node();
    let store = engine.store().stats();
    let seconds = (last.at - first.at).max(MEASURE_EVERY).as_secs_f64();
    // A store that has not measured its disk yet, or got no answer, must not count as full.
    let free_bytes = match (store.free_bytes, store.free_bytes_min) {
        (0, 0) => u64::MAX,
        (free, kept) => free.saturating_sub(kept),
    };
    let percent = |share: f64| (share * 100.0).round().min(100.0) as u8;
    // A node whose clients queue is as busy as it can be, even if its thread only waits for the disk.
    let busy = if node.admission().is_pressed {
        1.0
    } else {
        last.busy.saturating_sub(first.busy).as_secs_f64() / seconds
    };
    Usage {
        busy_percent: percent(busy),
        disk_percent: percent(store.disk_bytes as f64 / store.disk_bytes.saturating_add(free_bytes).max(1) as f64),
        data_bytes: store.disk_bytes + store.memory_bytes,
        free_bytes,
        copied_bytes_per_second: ((last.copied_bytes - first.copied_bytes) as f64 / seconds) as u64,
        is_ready: node.readiness().is_ok(),
        // The core fills this in.
        transfers_seconds_left: None,
    }
}
