//! Clusters for measuring what a rebalancing plan costs.

use torc_core::base::features;
use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Command, Conditions, Member, RingPlan};
use torc_core::model::bucket::{Bucket, Conflict};

/// What is to change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeRequest {
    /// One node more.
    OneJoins,
    /// One node is removed, and the others take its replicas.
    OneIsLost,
    /// Twice as many nodes.
    AsManyJoin,
}

impl ChangeRequest {
    /// Its name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OneJoins => "one node joins",
            Self::OneIsLost => "one node is lost",
            Self::AsManyJoin => "as many nodes join",
        }
    }
}

/// A cluster with nodes in two data centres of ten racks each, and a bucket of three replicas.
pub struct PlannedCluster {
    cluster: Cluster,
    nodes: u32,
}

impl PlannedCluster {
    /// Founds a cluster of this size.
    ///
    /// # Panics
    /// If the cluster refuses it.
    #[must_use]
    pub fn new(nodes: u32, partitions: u16) -> Self {
        let mut planned = Self {
            cluster: Cluster::new(partitions),
            nodes: 0,
        };
        planned.join(nodes);
        let bucket = Bucket::available(BucketId(0), "carts", Conflict::Siblings);
        planned.say(planned.cluster.to_create(bucket, Wanted::Copies(3)));
        planned
    }

    fn say(&mut self, command: Command) {
        let index = self.cluster.epoch() + 1;
        self.cluster.apply(index, command).expect("a valid command");
    }

    fn join(&mut self, count: u32) {
        for node in self.nodes..self.nodes + count {
            let member = Member {
                name: format!("n{node}").into(),
                address: "127.0.0.1:7011".into(),
                dc: format!("dc{}", node % 2).into(),
                rack: format!("rack{}", node / 2 % 10).into(),
                machine: None,
                capacity: 1 + node % 3,
                features: features::ALL,
                is_gone: false,
            };
            self.say(Command::Join(NodeId(node + 1), member));
        }
        self.nodes += count;
    }

    /// This cluster with the change request.
    ///
    /// # Panics
    /// If the cluster refuses it.
    #[must_use]
    pub fn with(&self, change_request: ChangeRequest) -> Self {
        let mut planned = Self {
            cluster: self.cluster.clone(),
            nodes: self.nodes,
        };
        match change_request {
            ChangeRequest::OneJoins => planned.join(1),
            ChangeRequest::OneIsLost => planned.say(Command::Remove(NodeId(1))),
            ChangeRequest::AsManyJoin => planned.join(self.nodes),
        }
        planned
    }

    /// How many replicas a plan moves.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn moves(&self) -> usize {
        let plan = RingPlan::new(&self.cluster, &Conditions::default()).expect("there is room");
        plan.moves.iter().filter(|next| next.target.is_some()).count()
    }
}
