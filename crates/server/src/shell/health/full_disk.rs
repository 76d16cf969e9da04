//! The findings (problems shown to operators, with remedies) about a disk that is full, nearly full or slow.
//!
//! The server does not refuse writes itself. The store compares the free space with `free_space_min`, and reports a
//! [`DiskSpace`]. `Engine::store_health` logs the change and passes it to the core. While space is scarce, the core
//! refuses clients' values but lets deletes and repair pass; once it is gone, nothing is written.

use std::time::Duration;

use torc_core::model::storage::DiskSpace;
use torc_frontends::findings::table;
use torc_host::checkup::low_space;
use torc_store::{Budget, StoreStats, Upkeep};

use super::Report;
use crate::shell::state::Shell;

/// The store slows writes in bursts, and the finding must not flap.
const SLOWED_FOR: Duration = Duration::from_secs(5);

pub fn check_space(shell: &Shell, store: &StoreStats, report: &mut Report) {
    let health = shell.engine.borrow().health();
    let free = store.free_bytes;
    let needed = store.free_bytes_min;
    if health.slow {
        let cause = "syncs are slow: other replicas stamp this node's writes while they can";
        report.add(table::DISK_SLOW.found(cause));
    }
    if let Some((upkeep, _)) = store.last_stall.filter(|(_, at)| at.elapsed() < SLOWED_FOR) {
        report.add(table::WRITES_SLOWED.found(match upkeep {
            Upkeep::Flushes => "writes are slowed until the write-ahead log is flushed to tables",
            Upkeep::Compactions => "writes are slowed until compactions catch up",
            Upkeep::Cleaning => "writes are slowed until the space of overwritten long values is freed",
        }));
    }
    let still_passes = match health.space {
        DiskSpace::Enough => return report.extend(low_space(free, needed, store.disk_bytes)),
        DiskSpace::Scarce => "clients' values are refused, deletes and repair pass",
        DiskSpace::Gone => "nothing is written",
    };
    let full = |lacking: &str| table::DISK_FULL.found(format!("{lacking}: {still_passes}"));
    // Each cause is tested for itself, since both may hold, or neither. The store ends a shortage only a sixteenth of
    // `free_space_min` above its mark, so that much must be freed.
    let config = &shell.shared.config;
    let needed = needed.saturating_add(config.free_space_min.0 / 16);
    let is_disk_full = free < needed;
    let is_memory_full = store.memory_bytes > Budget::split(config.memory_max.0).record_cache;
    if is_disk_full {
        let free = free >> 20;
        let needed = needed.div_ceil(1 << 20);
        report.add(full(&format!(
            "{free} MiB are free on the disk, and {needed} MiB are needed"
        )));
    } else if health.space == DiskSpace::Gone || !is_memory_full {
        report.add(full("the store can't write for now (the log says why)").with_remedy(table::DISK_SLOW.remedy));
    }
    if is_memory_full {
        let held = store.memory_bytes >> 20;
        let finding = full(&format!("memory buckets hold {held} MiB, more than half of memory_max"));
        report.add(finding.with_remedy("Delete keys of memory buckets, raise memory_max, or add nodes."));
    }
}
