//! Fault injection over HTTP, for tests: network faults between this node and its peers, and disk faults.

use std::time::Duration;

use torc_core::base::limits::{GC_GRACE_MS, SCRUB_PERIOD_MS};
use torc_core::site::admission::AdmissionLimits;
use torc_frontends::http::{FaultSet, FsyncFault, Problem};
use torc_store::FsyncFault as StoreFault;

use crate::shell::links::LinkFaults;
use crate::shell::state::Shell;

/// Replaces all injected faults with these.
///
/// # Errors
/// If a name is not a peer's. The old set stays in force.
pub fn set(shell: &Shell, faults: FaultSet) -> Result<(), Problem> {
    let ring = shell.shared.ring();
    let peer = |name: &str| ring.cluster().named(name).filter(|node| *node != shell.shared.id);
    faults.check_names(|name| peer(name).is_some())?;
    let [least, most] = faults.delay_ms;
    let links = LinkFaults {
        cut: faults.cut.iter().filter_map(|name| peer(name)).collect(),
        one_way: faults.one_way,
        drop: faults.drop,
        delay_ms: (most > 0).then_some((u64::from(least), u64::from(most))),
    };
    let mut engine = shell.engine.borrow_mut();
    let usual = shell.shared.config.admission();
    engine.set_admission(AdmissionLimits {
        running_max: faults.running_max.map_or(usual.running_max, |most| most as usize),
        ..usual
    });
    engine.set_gc_grace_ms(faults.gc_grace_ms.map_or(GC_GRACE_MS, u64::from));
    engine.set_scrub_period_ms(faults.scrub_period_ms.map_or(SCRUB_PERIOD_MS, u64::from));
    engine.links.set_faults(links);
    let mut disk = engine.store().faults();
    disk.fsync = match faults.fsync {
        FsyncFault::Ok => StoreFault::Ok,
        FsyncFault::Fail => StoreFault::Fail,
        FsyncFault::Lie => StoreFault::Lie,
        FsyncFault::Slow => StoreFault::Slow(Duration::from_millis(u64::from(faults.fsync_ms.unwrap_or(0)))),
    };
    disk.free_bytes = faults.free_bytes;
    drop(disk);
    drop(engine);
    tracing::warn!(?faults, "faults in force");
    *shell.faults.borrow_mut() = faults;
    Ok(())
}
