//! The orders by which an operator changes the members: leaves, removals and new capacities. Each host runs its order
//! as a server does, and builds the command from its own view of the cluster. An order to which the host objects ends
//! without a command.

use std::collections::BTreeMap;

use torc_core::base::id::NodeId;
use torc_core::cluster::{ChangeRequest, Command};
use torc_core::orders::{ChangeEvent, ChangeOrder};

use crate::coverage::Situation;
use crate::workloads::orders::{Progress, Running};
use crate::world::World;

#[derive(Debug, Default)]
pub(crate) struct MemberOrders {
    /// By host.
    open: BTreeMap<usize, Open>,
}

/// An order that a host is working on.
#[derive(Debug)]
struct Open {
    request: ChangeRequest,
    /// The epoch of the cluster by which the operator has judged the request. If it is set, the order ends once the
    /// cluster has decided anything else.
    seen: Option<u64>,
    has_built: bool,
    order: Running<ChangeOrder>,
}

impl MemberOrders {
    /// Gives a host the order of `torc cluster leave`.
    pub(crate) fn leave(&mut self, host: usize, member: NodeId, world: &mut World) {
        let Some(name) = name_of(member, world) else { return };
        let request = ChangeRequest {
            leave: vec![name],
            ..ChangeRequest::default()
        };
        // The operator has judged the leave by the present members, and they may be fewer later.
        self.give(host, request, Some(world.ring.epoch().number), world);
    }

    /// Gives a host the order of `torc cluster remove`.
    pub(crate) fn remove(&mut self, host: usize, member: NodeId, world: &mut World) {
        let Some(name) = name_of(member, world) else { return };
        let request = ChangeRequest {
            remove: vec![name],
            ..ChangeRequest::default()
        };
        self.give(host, request, None, world);
    }

    /// Orders a host to give every member the capacity 1. That takes back all leaves, and asks for a new plan.
    pub(crate) fn reset_capacities(&mut self, host: usize, world: &mut World) {
        let members = world.ring.members().iter();
        let request = ChangeRequest {
            capacity: members.map(|member| (member.name.to_string(), 1)).collect(),
            ..ChangeRequest::default()
        };
        self.give(host, request, Some(world.ring.epoch().number), world);
    }

    /// Runs every order until it waits or ends.
    pub(crate) fn advance(&mut self, world: &mut World) {
        self.open.retain(|_, open| open.advance(world));
    }

    /// True if some order has built a command, and has not ended yet.
    pub(crate) fn is_proposing(&self) -> bool {
        self.open.values().any(|open| open.has_built)
    }

    /// A host that has an order already gets no second one.
    fn give(&mut self, host: usize, request: ChangeRequest, seen: Option<u64>, world: &mut World) {
        if self.open.contains_key(&host) {
            return;
        }
        let mut open = Open {
            order: Running::new(host, ChangeOrder::of_members(request.clone()), world),
            request,
            seen,
            has_built: false,
        };
        if open.advance(world) {
            self.open.insert(host, open);
        }
    }
}

impl Open {
    /// Runs the order until it waits. False once it is over.
    fn advance(&mut self, world: &mut World) -> bool {
        loop {
            let command = match self.order.poll(world) {
                Progress::Waiting => return true,
                Progress::Reported(ChangeEvent::Build) => self.build(world),
                Progress::Reported(ChangeEvent::Ended(Ok(_))) if !self.request.leave.is_empty() => {
                    world.coverage.met.insert(Situation::LeaveDecided);
                    None
                }
                Progress::Reported(ChangeEvent::Ended(_)) | Progress::Died => None,
            };
            let Some(command) = command else {
                return false;
            };
            self.has_built = true;
            self.order.on_built(command, world);
        }
    }

    fn build(&self, world: &World) -> Option<Command> {
        if let Some(seen) = self.seen {
            world.ring.cluster().expect(seen).ok()?;
        }
        let node = world.hosts[self.order.host].node.as_ref()?;
        let preview = self.request.preview(node.ring().cluster(), &node.liveness_view());
        preview.ok().map(|preview| preview.command)
    }
}

fn name_of(member: NodeId, world: &World) -> Option<String> {
    world.ring.cluster().member(member).map(|known| known.name.to_string())
}
