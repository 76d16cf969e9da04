//! Operator actions on the test cluster.

use std::sync::Arc;

use torc_core::base::features;
use torc_core::base::id::NodeId;
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{Arrival, Command, Conditions, Member, RingPlan};
use torc_core::node::Node;
use torc_core::protocol::effect::Input;

use crate::cluster::Cluster;

impl Cluster {
    /// A node that acts on the newest ring.
    pub fn newest(&self) -> &Node {
        let rank = |node: &&Node| (node.ring().epoch().number, !self.down.contains(&node.id()));
        self.nodes.values().max_by_key(rank).expect("a node")
    }

    pub fn ring(&self) -> &Arc<Ring> {
        self.newest().ring()
    }

    /// Proposes the command that is made for the newest epoch, until something has changed.
    pub fn decide(&mut self, command: impl FnOnce(u64) -> Command) {
        let before = self.ring().epoch().number;
        let command = command(before);
        for _ in 0..500 {
            self.step(self.newest().id(), Input::Propose(Box::new(command.clone())));
            self.run_for_ms(20);
            if self.ring().epoch().number > before {
                return;
            }
        }
        panic!("nothing came of {command:?}");
    }

    /// One more node joins.
    pub fn join(&mut self) -> NodeId {
        let member = Member {
            features: features::ALL,
            ..Member::named(&format!("n{}", self.names.len() + 1))
        };
        let Arrival::New(command) = self.ring().cluster().admit(&member) else {
            panic!("it is new")
        };
        self.decide(|_| command);
        let id = self.ring().cluster().named(&member.name).expect("a member");
        self.start(id, &self.newest().snapshot().log_of(id, 1));
        self.names.push(id);
        self.bring_back(id);
        id
    }

    /// Sets the goals that the members and buckets call for; false if there are none.
    pub fn plan(&mut self) -> bool {
        let RingPlan { goals, .. } =
            RingPlan::new(self.ring().cluster(), &Conditions::default()).expect("there is room");
        let has_goals = !goals.is_empty();
        if has_goals {
            self.decide(|expected| Command::Plan { expected, goals });
        }
        has_goals
    }

    pub fn come_to_rest(&mut self) {
        self.run_until(|cluster| cluster.ring().cluster().is_at_rest());
    }

    /// Plans until everything is where it belongs.
    pub fn rebalance(&mut self) {
        while self.plan() {
            self.come_to_rest();
        }
    }
}
