//! The findings (problems shown to operators, with remedies) about a disk that is full, nearly full or slow.
//!
//! The server does not refuse writes itself. The store compares the free space with `free_space_min`, and reports a
//! [`DiskSpace`]. `Engine::store_health` logs the change and passes it to the core. While space is scarce, the core
//! refuses clients' values but lets deletes and repair pass; once it is gone, nothing is written.

use torc_core::model::storage::DiskSpace;
use torc_frontends::findings::table;
use torc_host::checkup::low_space;
use torc_store::StoreStats;

use super::Report;
use crate::shell::state::Shell;

pub fn check_space(shell: &Shell, store: &StoreStats, report: &mut Report) {
    let health = shell.engine.borrow().health();
    let (free, needed) = (store.free_bytes, store.free_bytes_min);
    if health.slow {
        let cause = "syncs are slow: other replicas stamp this node's writes while they can";
        report.add(table::DISK_SLOW.found(cause));
    }
    let still_passes = match health.space {
        DiskSpace::Enough => return report.extend(low_space(free, needed, store.disk_bytes)),
        DiskSpace::Scarce => "clients' values are refused, deletes and repair pass",
        DiskSpace::Gone => "nothing is written",
    };
    let full = |lacking: &str| table::DISK_FULL.found(format!("{lacking}: {still_passes}"));
    // The disk lacks space, or the store can't write for another reason, or memory buckets have outgrown their share.
    report.add(if free < needed {
        let (free, needed) = (free >> 20, needed >> 20);
        full(&format!("{free} MiB are free on the disk, and {needed} MiB are needed"))
    } else if health.space == DiskSpace::Gone {
        full("the store can't write for now (the log says why)").with_remedy(table::DISK_SLOW.remedy)
    } else {
        let held = store.memory_bytes >> 20;
        full(&format!("memory buckets hold {held} MiB, more than half of memory_max"))
            .with_remedy("Delete keys of memory buckets, raise memory_max, or add nodes.")
    });
}
