//! Membership in the simulated world, with what the server does for it outside the core: it founds and joins, dials
//! members, and exits when its node is removed. A *ring* is one version of the cluster's members and replicas. The
//! world's ring is the newest one that any node has applied.

use std::sync::Arc;

use torc_core::base::id::NodeId;
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{Arrival, Cluster, Member, Snapshot};
use torc_core::protocol::effect::Input;

use crate::excuses::Excuse;
use crate::setup::Setup;
use crate::world::data_centres::dc_of;
use crate::world::events::Event;
use crate::world::lifecycle::Death;
use crate::world::observations::{LossKind, Observation};
use crate::world::{World, handshakes};

/// What the operator intends for a host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Standing {
    /// It has not been started yet.
    Spare,
    /// It is a member, or asks to be one.
    Wanted,
    /// It is taken for lost and will be removed, but may still run.
    GivenUp,
    /// It never runs again.
    Gone,
}

/// The first state of a setup's cluster, as its Raft group begins with it.
pub(super) fn founding(setup: &Setup) -> Snapshot {
    let founder = |host| match setup.access {
        Some(_) => handshakes::member(host, setup.releases.first_features),
        None => member(host, setup),
    };
    let members = (0..setup.nodes).map(founder).collect();
    let cluster = Cluster::found(setup.seed, setup.partitions, members, setup.buckets.clone());
    Snapshot::founding(cluster, NodeId(1), setup.seed)
}

fn member(host: usize, setup: &Setup) -> Member {
    let number = host + 1;
    let dcs = setup.dcs;
    let named = Member {
        features: setup.releases.first_features,
        ..Member::named(&format!("n{number}"))
    };
    if setup.nodes_per_machine > 1 {
        let machine = Some(format!("m{}", host / setup.nodes_per_machine + 1).into());
        return Member { machine, ..named };
    }
    Member {
        dc: format!("dc{}", dc_of(host, dcs) + 1).into(),
        // Consecutive hosts of one data centre are in different racks.
        rack: format!("r{}", number / dcs % 3).into(),
        ..named
    }
}

impl World {
    /// The hosts that have this standing.
    pub(crate) fn standing(&self, standing: Standing) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(move |host| self.hosts[*host].standing == standing)
    }

    /// The hosts on a host's machine, itself included.
    pub(crate) fn hosts_beside(&self, host: usize) -> std::ops::Range<usize> {
        let count = self.setup.nodes_per_machine;
        let first = host / count * count;
        first..self.hosts.len().min(first + count)
    }

    /// True if the cluster has removed a host's node: nothing that it holds counts.
    #[must_use]
    pub(crate) fn is_removed(&self, host: usize) -> bool {
        let id = self.hosts[host].id;
        id != NodeId(0) && self.ring.cluster().was_removed(id)
    }

    /// The cluster as a running host knows it.
    #[must_use]
    pub(crate) fn cluster_at(&self, host: usize) -> Option<&Cluster> {
        Some(self.hosts[host].node.as_ref()?.group().cluster())
    }

    /// True if another wanted host is running and knows the newest ring.
    #[must_use]
    pub(crate) fn is_ring_known_beside(&self, host: usize) -> bool {
        let knows = |other| {
            self.cluster_at(other)
                .is_some_and(|known| known.epoch() >= self.ring.epoch().number)
        };
        self.standing(Standing::Wanted)
            .any(|other| other != host && knows(other))
    }

    /// Starts a spare host.
    pub(crate) fn add(&mut self, host: usize) {
        self.hosts[host].standing = Standing::Wanted;
        self.boot(host);
    }

    /// A host and its disk are gone for good.
    pub(crate) fn destroy(&mut self, host: usize) {
        if self.is_removed(host) {
            let names = self.hosts[host].disk.all_names().into_iter();
            let records = names.filter_map(|name| Some((name.clone(), self.vouched_for(host, &name)?.clone())));
            self.observations.push(Observation::Destroyed(host, records.collect()));
        }
        self.hosts[host].standing = Standing::Gone;
        self.end(host, Death::Wipe);
    }

    /// A host with an empty disk asks a random member to admit it. True if its disk has the cluster's log now.
    pub(super) fn join(&mut self, host: usize) -> bool {
        let asked = self.rng.index(self.hosts.len());
        if self.handshakes.is_some() {
            self.call(host, asked, None);
            return self.hosts[host].disk.has_log();
        }
        let can_ask = !self.hosts[asked].is_paused && !self.network.is_severed(host, asked) && !self.is_removed(host);
        let Some(node) = self.hosts[asked].node.as_ref() else {
            return false;
        };
        if !can_ask {
            return false;
        }
        let snapshot = node.snapshot();
        let id = self.hosts[host].id;
        // As the docs say, an operator starts a wiped member only while a node runs that knows the newest ring.
        let is_moving = self.setup.ring.is_some() && self.now_us < self.setup.hostile_us;
        if is_moving && self.hosts[host].boot > 0 && !self.is_ring_known_beside(host) {
            self.coverage.excuse(Excuse::WipedNodeWaits);
            return false;
        }
        let mut own = snapshot
            .cluster
            .member(id)
            .cloned()
            .unwrap_or_else(|| member(host, &self.setup));
        own.features = self.setup.releases.features_at(self.now_us);
        match snapshot.cluster.admit(&own) {
            Arrival::Known(known) if known == id => {
                let log = snapshot.log_of(id, self.rng.draw());
                self.hosts[host].disk.begin_log(log);
                return true;
            }
            Arrival::New(command) => self.step(asked, Input::Propose(Box::new(command))),
            Arrival::Known(_) | Arrival::Refused(_) => {}
        }
        false
    }

    /// True if a running host takes another for a member.
    pub(super) fn knows(&self, host: usize, peer: usize) -> bool {
        let node = self.hosts[host].node.as_ref();
        node.is_some_and(|node| node.ring().member(self.hosts[peer].id).is_some())
    }

    /// Hosts dial the members to which they have no connection. If only one of two knows the other, they hand over
    /// their snapshots.
    pub(crate) fn dial(&mut self) {
        let count = self.hosts.len();
        for (a, b) in (0..count).flat_map(|a| (a + 1..count).map(move |b| (a, b))) {
            let runs = |host: usize| self.hosts[host].node.is_some() && !self.hosts[host].is_paused;
            if !runs(a) || !runs(b) || self.network.is_severed(a, b) {
                continue;
            }
            if self.knows(a, b) != self.knows(b, a) {
                self.hand_snapshot(a, b);
                self.hand_snapshot(b, a);
            } else if !self.network.end(a, b).is_up || !self.network.end(b, a).is_up {
                self.connect(a, b);
            }
        }
    }

    fn hand_snapshot(&mut self, from: usize, to: usize) {
        if let Some(node) = &self.hosts[from].node {
            self.step(to, Input::Snapshot(Box::new(node.snapshot())));
        }
    }

    /// Called when a node adopts a ring. If the node is no member of that ring, its process ends.
    pub(super) fn on_ring(&mut self, host: usize, ring: &Ring) {
        self.trace
            .event(self.now_us, host, || format!("acts on ring {}", ring.epoch().number));
        self.review_links(host, ring);
        let this = &mut self.hosts[host];
        if (1..=ring.epoch().number).contains(&this.ring_awaited) {
            this.ring_awaited = 0;
            this.is_closed = false;
        }
        if ring.member(self.hosts[host].id).is_none() {
            self.schedule(self.now_us, Event::Dismissed(host));
        }
    }

    /// Makes a host's ring the world's, if it is newer than any before.
    pub(super) fn follow(&mut self, host: usize) {
        let is_newer = |cluster: &&Cluster| cluster.epoch() > self.ring.epoch().number;
        let Some(cluster) = self.cluster_at(host).filter(is_newer).cloned() else {
            return;
        };
        let mut losses = Vec::new();
        for other in 0..self.hosts.len() {
            if let Some(id) = cluster.named(&member(other, &self.setup).name) {
                self.hosts[other].id = id;
                self.index_of.insert(id, other);
            } else if self.ring.member(self.hosts[other].id).is_some() {
                let hints = self.hosts[other]
                    .disk
                    .believed_hints()
                    .keys()
                    .map(|hint| hint.1.clone())
                    .collect();
                let before = self.all_believed(other);
                let loss = LossKind::Known;
                losses.push(Observation::Lost {
                    host: other,
                    before,
                    hints,
                    loss,
                });
            }
        }
        let before = std::mem::replace(&mut self.ring, Arc::new(Ring::of(Arc::new(cluster))));
        self.trace.event(self.now_us, host, || changes(&before, &self.ring));
        self.observations.push(Observation::Moved);
        self.observations.append(&mut losses);
    }
}

/// What is new in a ring, as text.
fn changes(before: &Ring, ring: &Ring) -> String {
    let members: Vec<String> = ring
        .members()
        .iter()
        .map(|member| format!("{}={}", member.name, member.id.0))
        .collect();
    let mut words = format!(
        "applies ring {}: {:?}, {}",
        ring.epoch().number,
        ring.cluster().phase(),
        members.join(" ")
    );
    for place in ring.places() {
        if let Some(part) = ring.part(place).filter(|part| Some(*part) != before.part(place)) {
            words.push_str(&format!("\n    bucket {} partition {}: {part:?}", place.1.0, place.0.0));
        }
    }
    words
}
