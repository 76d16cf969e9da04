//! Feed space checker. A consistent bucket keeps its recent changes in a *feed*, for watchers and backups. A leader
//! drops records of the feed before their retention ends only if no majority had room, that is, if at least half of its
//! group's voters have had a full disk.

use std::collections::BTreeMap;

use torc_core::cluster::group_view::GroupView;

use crate::checkers::Violation;
use crate::consistent::views::views;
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
        let lacked_room = |view: &GroupView| {
            let voters = view.voters.iter();
            let with_room = voters.filter(|voter| !world.hosts[world.index_of(**voter)].was_full);
            view.copy.is_some() && 2 * with_room.count() <= view.voters.len()
        };
        if !this.was_full || !views(host, world).iter().any(lacked_room) {
            return Violation::new("feed", format!("host {host} drops it although a majority has room"));
        }
        world.has_dropped_changes = true;
        Ok(())
    }
}
