//! Corruption checker: a node reports damage, or a disk that has gone back in time, only if a fault has caused that. A
//! read that failed for another reason may succeed the next time, so its record is neither given up nor rewritten.

use torc_core::protocol::effect::Notice;

use crate::checkers::Violation;
use crate::world::World;

/// Checks a host's notice to its operator.
pub(crate) fn check(host: usize, notice: &Notice, world: &World) -> Result<(), Violation> {
    if *notice == Notice::Regressed && !world.has_lost_disk {
        return Violation::new(
            "damage",
            format!("host {host} takes its disk for an old one, and no disk was ever lost"),
        );
    }
    if matches!(notice, Notice::Diverged { .. }) && !world.hosts.iter().any(|host| host.has_old_disk) {
        return Violation::new(
            "damage",
            format!("host {host} says {notice:?}, and no disk has gone back in time"),
        );
    }
    let has_cause = match notice {
        Notice::DamagedRecord { .. } | Notice::LostRecord { .. } | Notice::Corruption { .. } => {
            world.hosts[host].disk.was_damaged
        }
        // A lost range goes with the partition to its later replicas.
        Notice::LostRange { .. } => world.has_lost_disk || world.hosts.iter().any(|host| host.disk.was_damaged),
        _ => true,
    };
    if has_cause {
        return Ok(());
    }
    Violation::new(
        "damage",
        format!("host {host} says {notice:?}, and nothing on its disk was ever damaged"),
    )
}
