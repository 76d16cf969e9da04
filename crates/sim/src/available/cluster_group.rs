//! The workload and the checks of the *cluster group*, the Raft group that decides on members, buckets and the ring.
//! With every fault a change is proposed; most get lost, or come too late. Once faults have stopped, a last change must
//! reach every node, and all must know the same cluster. No node may forget a decision that it has exposed, since it
//! may have acted on it.

use torc_core::cluster::{Cluster, Command, Member};
use torc_core::protocol::effect::Input;

use crate::available::AvailableRun;
use crate::checkers::Violation;
use crate::world::membership::Standing;

/// How long it may take until everybody knows a decision, in microseconds: an election, all voters, and some polls.
const KNOWN_US_MAX: u64 = 60_000_000;
/// The address that the last change gives a member. No earlier change uses it.
const LAST: &str = "last";

impl AvailableRun {
    /// Proposes another address for a random member, and checks that no node has forgotten a decision.
    pub(super) fn decide(&mut self) -> Result<(), Violation> {
        let host = self.decisions_rng.index(self.world.hosts.len());
        let address = self.decisions_rng.between(1, 9).to_string();
        let member = self.decisions_rng.index(self.world.hosts.len());
        // In runs with ring changes, these proposals would make most of the operator's change requests stale.
        if self.world.setup.ring.is_none() {
            self.propose(host, member, &address);
        }
        self.remember()
    }

    /// Notes which decision each running node has reached, and checks that none has gone back, unless a disk was lost.
    fn remember(&mut self) -> Result<(), Violation> {
        for host in 0..self.world.hosts.len() {
            let Some(epoch) = self.world.cluster_at(host).map(Cluster::epoch) else {
                continue;
            };
            let before = std::mem::replace(&mut self.decisions_known[host], epoch);
            if epoch < before && !self.world.has_lost_disk {
                let words = format!("host {host} knew the cluster of entry {before}, and now that of {epoch}");
                return Violation::new("agreement", words);
            }
        }
        Ok(())
    }

    fn propose(&mut self, host: usize, member: usize, address: &str) {
        let Some(known) = self.world.cluster_at(host) else {
            return;
        };
        let Some((id, member)) = known.members().nth(member) else {
            return;
        };
        let member = Member {
            address: address.into(),
            ..member.clone()
        };
        let expected = known.epoch();
        let command = Command::Describe { expected, id, member };
        self.world.step(host, Input::Propose(Box::new(command)));
    }

    /// What each running node knows of the group, as text.
    pub(super) fn groups(&self) -> Vec<String> {
        let nodes = self.world.hosts.iter().filter_map(|host| host.node.as_ref());
        nodes.map(|node| node.group().to_string()).collect()
    }

    /// Proposes a last change until all nodes have it, know the same cluster, and have ended their upgrade. If the
    /// majority was lost, the operator has re-founded the group by now.
    pub(super) fn agree(&mut self) -> Result<(), Violation> {
        let give_up_us = self.world.now_us + KNOWN_US_MAX;
        loop {
            let wanted = Vec::from_iter(self.world.standing(Standing::Wanted));
            let host = self.decisions_rng.pick(&wanted);
            self.propose(host, 0, LAST);
            self.run_for(2_000_000)?;
            let known: Vec<Option<&Cluster>> = self
                .world
                .standing(Standing::Wanted)
                .map(|host| self.world.cluster_at(host))
                .collect();
            let is_decided =
                |cluster: &Cluster| cluster.members().next().is_some_and(|first| *first.1.address == *LAST);
            let are_equal = known.iter().all(|cluster| *cluster == known[0]);
            if are_equal && known[0].is_some_and(is_decided) && !self.world.is_upgrading() {
                return Ok(());
            }
            if self.world.now_us < give_up_us {
                continue;
            }
            let epochs: Vec<Option<u64>> = known.iter().map(|cluster| Some((*cluster)?.epoch())).collect();
            let groups = self.groups();
            let words = format!("in the calm nodes know the cluster of entries {epochs:?}: {groups:#?}");
            return Violation::new("agreement", words);
        }
    }
}
