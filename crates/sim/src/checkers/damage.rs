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
    let speaks_of_damage = matches!(
        notice,
        Notice::DamagedRecord { .. } | Notice::LostRecord { .. } | Notice::LostRange { .. } | Notice::Corruption { .. }
    );
    if !speaks_of_damage || world.hosts[host].disk.was_damaged {
        return Ok(());
    }
    Violation::new(
        "damage",
        format!("host {host} says {notice:?}, and nothing on its disk was ever damaged"),
    )
}
