//! Feed space checker. A consistent bucket keeps its recent changes in a *feed*, for watchers and backups. A leader
//! drops records of the feed before their retention ends only if no majority had room, that is, if at least half of its
//! group's voters have had a full disk.

use std::collections::BTreeMap;

use torc_core::base::id::NodeId;
use torc_core::cluster::group_view::GroupView;

use crate::checkers::Violation;
use crate::consistent::views::views;
use crate::excuses::Excuse;
use crate::world::World;

#[derive(Default)]
pub(crate) struct FeedSpaceChecker {
    /// How many records each boot of each host has dropped.
    dropped: BTreeMap<(usize, u32), u64>,
}

impl FeedSpaceChecker {
    /// Judges the last step of a host.
    pub(crate) fn check(&mut self, host: usize, world: &mut World) -> Result<(), Violation> {
        let this = &world.hosts[host];
        let dropped = this.node.as_ref().map_or(0, |node| node.stats().dropped_changes);
        if dropped == 0 || self.dropped.insert((host, this.boot), dropped) == Some(dropped) {
            return Ok(());
        }
        let lacked_room = |view: &GroupView| view.copy.is_some() && !has_majority_had_room(&view.voters, world);
        if !this.was_full || !views(host, world).iter().any(lacked_room) {
            return Violation::new("feed", format!("host {host} drops it although a majority has room"));
        }
        world.coverage.excuse(Excuse::FeedDroppedForSpace);
        world.has_dropped_changes = true;
        Ok(())
    }
}

/// True if most of these voters have never had a full disk.
pub(crate) fn has_majority_had_room(voters: &[NodeId], world: &World) -> bool {
    let with_room = voters
        .iter()
        .filter(|voter| !world.hosts[world.index_of(**voter)].was_full);
    2 * with_room.count() > voters.len()
}
