//! The simulator's driver of operators' orders. An *order* is a state machine of the core that carries out one request,
//! such as the removal of a node. This module runs it as a server does. An order dies with its node, and stands still
//! while that is paused.

use torc_core::cluster::Command;
use torc_core::orders::{Action, ChangeOrder, Order, OrderContext, Step};
use torc_core::protocol::effect::Input;

use crate::world::World;

/// An order that runs at a host, until that host's process ends.
#[derive(Debug)]
pub(crate) struct Running<O> {
    pub host: usize,
    boot: u32,
    /// How many of the host's verdicts (results of commands to the cluster's Raft group) have been handed to the order,
    /// or came before it began.
    verdicts_seen: usize,
    order: O,
}

/// How far an order has come.
#[derive(Debug)]
pub(crate) enum Progress<T> {
    Waiting,
    Reported(T),
    /// The order's node has ended.
    Died,
}

impl<O: Order> Running<O> {
    /// Gives a host an order. Nothing happens before the first poll.
    pub(crate) fn new(host: usize, order: O, world: &World) -> Self {
        Self {
            host,
            boot: world.hosts[host].boot,
            verdicts_seen: world.hosts[host].verdicts.len(),
            order,
        }
    }

    /// Runs the order until it waits or reports.
    pub(crate) fn poll(&mut self, world: &mut World) -> Progress<O::Event> {
        loop {
            let host = &world.hosts[self.host];
            let Some(node) = host.node.as_ref() else {
                return Progress::Died;
            };
            if host.boot != self.boot {
                return Progress::Died;
            }
            if host.is_paused {
                return Progress::Waiting;
            }
            for (command, verdict) in &host.verdicts[self.verdicts_seen..] {
                self.order.on_decided(command, *verdict);
            }
            self.verdicts_seen = host.verdicts.len();
            let context = OrderContext {
                now: host.clock.now(world.now_us).time,
                node,
                is_draining: host.is_closed,
            };
            let input = match self.order.advance(context) {
                Step::Wait => return Progress::Waiting,
                Step::Report(event) => return Progress::Reported(event),
                Step::Act(Action::Propose(command)) => Input::Propose(Box::new(command)),
                Step::Act(Action::PollGroups) => Input::PollGroups,
                Step::Act(Action::PollWrites(bucket)) => Input::PollWrites(bucket),
                Step::Act(Action::Rescue(lost)) => Input::Rescue(lost),
            };
            world.step(self.host, input);
        }
    }
}

impl Running<ChangeOrder> {
    /// Hands the order the command that it has asked for. The next poll proposes it.
    pub(crate) fn on_built(&mut self, command: Command, world: &World) {
        let now = world.hosts[self.host].clock.now(world.now_us);
        self.order.on_built(command, now.time);
    }
}
