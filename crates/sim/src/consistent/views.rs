//! The Raft groups of the bucket that the run's clients call, as one host sees them.

use torc_core::base::id::GroupId;
use torc_core::cluster::group_view::GroupView;

use crate::world::World;

/// The bucket's groups as a host sees them; none if it is down.
pub(crate) fn views(host: usize, world: &World) -> Vec<GroupView> {
    let views = world.hosts[host].node.iter().flat_map(|node| node.groups());
    views
        .filter(|view| view.bucket == world.setup.called_bucket())
        .collect()
}

pub(crate) fn view(host: usize, group: GroupId, world: &World) -> Option<GroupView> {
    views(host, world).into_iter().find(|view| view.id == group)
}
