//! The removal of a node that still runs. An order removes only a node that seems dead, so its host is cut off from all
//! peers until an order has built its command. Then the links come back, while the command is being decided.

use torc_core::base::id::NodeId;

use crate::coverage::Situation;
use crate::workloads::member_orders::MemberOrders;
use crate::world::World;

#[derive(Debug)]
pub(crate) struct LiveRemoval {
    /// The host of the node that is to be removed.
    pub host: usize,
    member: NodeId,
    /// They end with the removal: orders go by name, and the host may join again under the same one.
    orders: MemberOrders,
}

/// What has come of a call of [`LiveRemoval::advance`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RemovalProgress {
    Waiting,
    /// An order has built its command, and the links have just come back.
    Reconnected,
    Removed,
}

impl LiveRemoval {
    /// Cuts a member's host off. Only one removal may be under way at a time.
    pub(crate) fn begin(host: usize, world: &mut World) -> Self {
        world.isolate(host);
        Self {
            host,
            member: world.hosts[host].id,
            orders: MemberOrders::default(),
        }
    }

    /// Gives another host the order of `torc cluster remove`. Call [`Self::advance`] next.
    pub(crate) fn order_at(&mut self, host: usize, world: &mut World) {
        if host != self.host && !world.ring.cluster().was_removed(self.member) {
            self.orders.remove(host, self.member, world);
        }
    }

    /// Runs the orders. If all that had a command have ended in vain, the host is cut off again for the next.
    pub(crate) fn advance(&mut self, world: &mut World) -> RemovalProgress {
        if world.ring.cluster().was_removed(self.member) {
            if world.running_id(self.host) == Some(self.member) {
                world.coverage.met.insert(Situation::RunningNodeRemoved);
            }
            world.end_isolation();
            return RemovalProgress::Removed;
        }
        self.orders.advance(world);
        let is_cut_off = world.network.isolated.is_some();
        if is_cut_off && self.orders.is_proposing() {
            world.end_isolation();
            return RemovalProgress::Reconnected;
        }
        if !is_cut_off && !self.orders.is_proposing() {
            world.isolate(self.host);
        }
        RemovalProgress::Waiting
    }
}
