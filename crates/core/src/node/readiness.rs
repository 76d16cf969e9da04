//! Readiness: whether this node can serve clients, and if not, what it waits for. `/readyz` and `TORC.READY` say this.

use std::collections::BTreeMap;

use super::Node;
use crate::base::id::NodeId;
use crate::cluster::Member;
use crate::gossip::liveness::Liveness;

impl Node {
    /// Whether this node can be relied on.
    ///
    /// # Errors
    /// A description of what it waits for.
    pub fn readiness(&self) -> Result<(), String> {
        if self.site.out_of_service {
            return Err("the store is out of service: restart the node".into());
        }
        if !self.site.is_clock_healthy() {
            return Err(format!(
                "the clock is {} ms off its peers'",
                self.site.peers.skews_of_judges(self.site.now).median_ms()
            ));
        }
        if self.boots.is_waiting(&self.site) {
            return Err("the other nodes have not confirmed yet that they know this node's last boot".into());
        }
        if self.site.is_unsettled {
            let waits_for = self.quarantine.waits_for();
            let names: Vec<&str> = waits_for.iter().map(|&node| self.name_of(node)).collect();
            return Err(format!(
                "this node's disk is older than what the others know of it: it puts aside what was deleted since (yet \
                 to say what that is: {})",
                names.join(", ")
            ));
        }
        if let Some(bucket) = self.site.replica_states.buckets_rebuilding().next() {
            let name = self
                .site
                .catalog
                .bucket(bucket)
                .map_or_else(String::new, |bucket| bucket.name.to_string());
            let percent = self.rebuild.progress(bucket) * 100.0;
            let mut told = format!("bucket '{name}' is being rebuilt from the other nodes: {percent:.0} %");
            for (node, lack) in self.rebuild.waits_for(bucket, &self.site) {
                told.push_str(&format!("; it waits for '{}', {}", self.name_of(node), lack.words()));
            }
            return Err(told);
        }
        if let Some(name) = self.group_being_copied() {
            return Err(format!("bucket '{name}' is being copied from its leader"));
        }
        self.majority_nearby()?;
        // A rolling restart stops the next node once this one is ready, and relies on the remaining nodes using one
        // another.
        let is_missed = |peer: NodeId| {
            self.liveness(peer) == Liveness::Alive && !self.is_reachable(peer) && !self.site.peers.has_met_before(peer)
        };
        let mut others = self.site.routing.members().iter();
        if let Some(other) = others.find(|other| is_missed(other.id))
            && self.boots.is_new_here(&self.site)
        {
            return Err(format!("node '{}' lives, and does not use this one yet", other.name));
        }
        Ok(())
    }

    /// Checks that this node reaches a majority. Only its own data centre counts: if another is lost, a load balancer
    /// must still find the nodes of this one. With three or more machines it counts machines instead of nodes, so that
    /// the one with the most nodes may stop.
    fn majority_nearby(&self) -> Result<(), String> {
        let places = &self.site.routing;
        let near = (places.members().iter()).filter(|member| places.dc_of(member.id) == places.own_dc());
        let mut nodes = Vec::new();
        let mut machines = BTreeMap::<_, Vec<bool>>::new();
        for id in near.map(|member| member.id) {
            let machine = self.ring().cluster().member(id).map(Member::machine);
            nodes.push(self.is_reachable(id));
            machines.entry(machine).or_default().push(self.is_reachable(id));
        }
        let count = |all: &[bool]| all.iter().filter(|is_up| **is_up).count();
        let is_majority = |all: &[bool]| count(all) > all.len() / 2;
        let (what, all) = if (3..nodes.len()).contains(&machines.len()) {
            ("machines", machines.values().map(|nodes| is_majority(nodes)).collect())
        } else {
            ("nodes", nodes)
        };
        if is_majority(&all) {
            return Ok(());
        }
        let up = count(&all);
        let all = all.len();
        Err(format!(
            "{up} of {all} {what} of this data centre are connected, which is less than a majority"
        ))
    }

    fn name_of(&self, node: NodeId) -> &str {
        self.site.routing.ring().member(node).map_or("", |member| &member.name)
    }

    /// The name of a consistent bucket whose replica this node has yet to get. A group without a leader does not count:
    /// it must not take this node away from the clients of other buckets.
    fn group_being_copied(&self) -> Option<&str> {
        let cluster = self.ring().cluster();
        let lacking = self.consistent.unhealthy_views(&self.site).find(|group| {
            let part = cluster.place_of_group(group.id).and_then(|place| cluster.part(place));
            let stays =
                part.is_some_and(|part| part.replicas.contains(&self.id())) && group.replicas.contains(&self.id());
            stays && group.leader.is_some()
        })?;
        Some(&self.site.catalog.bucket(lacking.bucket)?.name)
    }
}
