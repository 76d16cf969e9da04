//! Which writes of available buckets a node refuses on a full disk. While space is [`DiskSpace::Scarce`] it refuses
//! clients' values, but takes deletes and repairs, through which space comes back. Once space is [`DiskSpace::Gone`] it
//! refuses all. The rule is the same for a replica and for a fallback that keeps hints.
//!
//! To *stamp* a write is to give it its dot or timestamp. A node stamps only what it can store.

use crate::model::causality::Payload;
use crate::model::command::Command;
use crate::model::storage::{DiskSpace, Space};
use crate::protocol::message::Refusal;
use crate::site::Site;
use crate::site::change::PutToStamp;

/// True if this node has no room for a write with this need for space, be it to its replica or as a hint.
#[must_use]
pub(super) fn refuses_write(space: Space, site: &Site) -> bool {
    !site.health.space.takes(space)
}

/// True if this node has no room to coordinate the command. Another replica may have.
#[must_use]
pub(super) fn refuses_command(command: &Command, site: &Site) -> bool {
    refuses_write(Space::of_write(command.frees_space()), site)
}

/// True if this node has no room to stamp the put as a fallback.
#[must_use]
pub(super) fn refuses_fallback_put(put: &PutToStamp, site: &Site) -> bool {
    let is_delete = matches!(put.payload, Payload::Tombstone);
    refuses_write(Space::of_write(is_delete), site)
}

/// True if this node has no room even to remove records.
#[must_use]
pub(super) fn refuses_removals(site: &Site) -> bool {
    refuses_write(Space::NotNeeded, site)
}

/// The reason that this node gives when it can't stamp a command. A full disk is named before any other cause.
#[must_use]
pub(crate) fn refusal_to_stamp(site: &Site) -> Refusal {
    if site.health.space == DiskSpace::Enough {
        Refusal::CannotStamp
    } else {
        Refusal::DiskFull
    }
}
