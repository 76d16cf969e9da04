//! Client routing: tells the client registry whether this node is ready and which groups it leads, which decides where
//! clients are sent. The *registry* is what the nodes tell one another about their clients. Sentinel and Cluster
//! clients are sent to one node, the *primary*. If the bucket of Redis database 0 keeps a pipeline's order only for
//! each key, Cluster clients may spread their commands, so each range of slots also has an *owner*: its group's leader.

use std::sync::Arc;

use torc_txn::slots::SlotRange;

use super::Node;
use crate::base::id::{BucketId, GroupId, NodeId};
use crate::base::limits::MEMBER_TEXT_BYTES_MAX;
use crate::base::time::{Now, Time};
use crate::client_registry::{self, Primary, RegistryReplication};
use crate::cluster::Member;
use crate::cluster::handshake::{BASE_PORT_MAX, split_address};
use crate::consistent::pubsub::{self, Publishers};
use crate::model::bucket::{Mode, PipelineOrder};
use crate::protocol::client_registry::{Change, Endpoint, RegistryMessage, Status, Topology, Version};
use crate::protocol::consistent::Publication;
use crate::protocol::effect::{Effect, Outbox};

/// How often a node checks whether it is ready and whether it leads, in milliseconds.
const CHECK_MS: u64 = 100;
/// How often it checks the leaders of database 0's groups, which may be thousands, in milliseconds.
const OWNERS_CHECK_MS: u64 = 500;

/// The state of client routing, which exists from `serve_clients` on.
#[derive(Debug)]
pub(super) struct Clients {
    registry: RegistryReplication,
    publishers: Publishers,
    primary: Primary,
    /// Where to send clients, as this node last reported it to the server that runs it.
    topology: Arc<Topology>,
    is_withdrawn: bool,
    check_at: Time,
    owners_check_at: Time,
}

impl Node {
    /// From now on the node tells its peers that it serves clients at this `host:base_port`.
    pub fn serve_clients(&mut self, now: Now, address: &str, out: &mut Outbox) {
        self.enter(now, out);
        let status = Status {
            address: address.into(),
            is_ready: false,
            leads: None,
        };
        let run = self.site.random.next_u64();
        self.clients = Some(Clients {
            registry: RegistryReplication::new(run, status, &self.site),
            publishers: Publishers::new(run, &mut self.site),
            primary: Primary::default(),
            topology: Arc::default(),
            is_withdrawn: false,
            check_at: now.time,
            owners_check_at: now.time,
        });
        self.end_plain_step(true, out);
    }

    /// Tells the peers that this node publishes nothing more, so that its stop costs them no subscribers.
    pub fn stop_publishing(&mut self, now: Now, out: &mut Outbox) {
        self.enter(now, out);
        if !self.consistent.may_publish_later() {
            pubsub::announce(true, &mut self.site);
        }
        self.end_plain_step(true, out);
    }

    pub(super) fn on_numbered(&mut self, from: NodeId, version: Version, publication: Publication) {
        if let Some(clients) = &mut self.clients {
            clients
                .publishers
                .on_numbered(from, version, publication, &mut self.site);
        }
    }

    pub(super) fn on_last_number(&mut self, from: NodeId, last: Version, is_final: bool) {
        if let Some(clients) = &mut self.clients {
            clients.publishers.on_last_number(from, last, is_final, &mut self.site);
        }
    }

    /// Reports this node as not ready, so that clients turn to another before it stops.
    pub(super) fn withdraw(&mut self) {
        if let Some(clients) = &mut self.clients {
            clients.is_withdrawn = true;
        }
        self.check_clients_now();
    }

    pub(super) fn on_own_registry_changes(&mut self, changes: Vec<Change>) {
        if let Some(clients) = &mut self.clients {
            clients.registry.change(changes, &mut self.site);
        }
    }

    pub(super) fn on_registry_message(&mut self, from: NodeId, message: RegistryMessage) {
        let Some(clients) = &mut self.clients else { return };
        let before = clients.registry.status_of(from).cloned();
        clients.registry.on_message(from, message, &mut self.site);
        if clients.registry.status_of(from) != before.as_ref() {
            self.check_clients_now();
        }
    }

    pub(super) fn check_clients_now(&mut self) {
        if let Some(clients) = &mut self.clients {
            clients.check_at = self.site.now.time;
        }
    }

    /// When `advance_clients` is due.
    pub(super) fn clients_due(&self) -> Time {
        self.clients.as_ref().map_or(Time::NEVER, |clients| clients.check_at)
    }

    pub(super) fn advance_clients(&mut self) {
        let now = self.site.now.time;
        let Some(mut clients) = self.clients.take_if(|clients| clients.check_at <= now) else {
            return;
        };
        clients.check_at = now.plus_ms(CHECK_MS);
        let stops = clients.is_withdrawn.then(|| "the node is stopping".to_owned());
        let waits_for = stops.or_else(|| self.readiness().err()).or_else(|| self.isolation());
        let group = self.followed_group();
        let status = Status {
            address: Arc::clone(&clients.registry.status().address),
            is_ready: waits_for.is_none(),
            leads: group.and_then(|bucket| self.consistent.term_led_in(GroupId::of(bucket))),
        };
        clients.registry.set_status(status, &mut self.site);
        clients.registry.advance(&mut self.site);
        clients.publishers.advance(&mut self.site);
        let statuses = self.statuses(&clients.registry);
        let endpoints = statuses.iter().map(|(id, status)| Endpoint {
            id: *id,
            address: Arc::clone(&status.address),
            is_ready: status.is_ready,
        });
        let endpoints = Vec::from_iter(endpoints);
        let ready = self.rank(&statuses, group);
        // Clients ask right after an error and perhaps never again, so a node that has gone loses its slots at once.
        let owners = if now >= clients.owners_check_at || endpoints != clients.topology.endpoints {
            clients.owners_check_at = now.plus_ms(OWNERS_CHECK_MS);
            self.check_owners(&mut clients.registry, &ready).into()
        } else {
            Arc::clone(&clients.topology.owners)
        };
        let topology = Topology {
            primary: clients.primary.choose(&ready, |node| self.is_leaver(node), now),
            endpoints,
            owners,
            waits_for,
        };
        if topology != *clients.topology {
            clients.topology = Arc::new(topology);
            self.site.out.push(Effect::Topology(Arc::clone(&clients.topology)));
        }
        self.clients = Some(clients);
    }

    /// Tells the peers which groups of database 0 this node leads, and returns the node for each group's slots.
    fn check_owners(&mut self, registry: &mut RegistryReplication, ready: &[NodeId]) -> Vec<(SlotRange, NodeId)> {
        let groups = self.groups_for_cluster_clients();
        let led = groups
            .iter()
            .filter_map(|(id, _)| Some((*id, self.consistent.term_led_in(*id)?)));
        registry.set_led(led.collect(), &mut self.site);
        let ready = ready
            .iter()
            .filter_map(|node| Some((*node, registry.led_by(*node, &self.site)?)));
        client_registry::owners(&groups, &Vec::from_iter(ready), self.ring().cluster())
    }

    /// The serving groups of database 0, if it orders pipelines only by key. Otherwise there are none, since a client
    /// that spreads a pipeline over several nodes would break the order of its connection.
    fn groups_for_cluster_clients(&self) -> Vec<(GroupId, SlotRange)> {
        let catalog = &self.site.catalog;
        let bucket = catalog.database(0).and_then(|name| catalog.named(name));
        let Some(bucket) = bucket.filter(|bucket| bucket.pipeline_order == PipelineOrder::Key) else {
            return Vec::new();
        };
        let serving = self
            .ring()
            .cluster()
            .groups_of(bucket.id)
            .filter(|(_, group)| group.is_serving);
        serving.map(|(id, group)| (id, group.slots)).collect()
    }

    /// The bucket whose leader is the best primary: that of the first consistent database that is in use, or else of
    /// the first consistent one.
    fn followed_group(&self) -> Option<BucketId> {
        let catalog = &self.site.catalog;
        let buckets = catalog.databases().values().filter_map(|name| catalog.named(name));
        let consistent = buckets.filter(|bucket| bucket.mode == Mode::Consistent);
        let is_unused = |id: &BucketId| self.ring().cluster().descriptor(GroupId::of(*id)).is_none();
        consistent.map(|bucket| bucket.id).min_by_key(is_unused)
    }

    /// Why the commands of database 0 would fail at this node for lack of a majority. Readiness does not cover that,
    /// since it counts only the node's own data centre.
    fn isolation(&self) -> Option<String> {
        let catalog = &self.site.catalog;
        let bucket = catalog.named(catalog.database(0)?)?;
        if bucket.mode != Mode::Consistent {
            return None;
        }
        let replicas = self.replicas_of_group(bucket.id);
        let members = self.site.routing.members();
        let replicas_up = replicas.iter().filter(|replica| self.is_reachable(**replica)).count();
        let members_up = members.iter().filter(|member| self.is_reachable(member.id)).count();
        (replicas_up <= replicas.len() / 2 && members_up <= members.len() / 2).then(|| {
            format!(
                "it reaches no majority of the nodes, nor of the replicas of '{}'",
                bucket.name
            )
        })
    }

    fn replicas_of_group(&self, bucket: BucketId) -> &[NodeId] {
        let cluster = self.ring().cluster();
        let part = cluster
            .place_of_group(GroupId::of(bucket))
            .and_then(|place| cluster.part(place));
        part.map_or(&[], |part| &part.replicas)
    }

    /// The statuses of this node and its reachable peers. A peer that has reported none yet is left out.
    fn statuses(&self, registry: &RegistryReplication) -> Vec<(NodeId, Status)> {
        let of_peer = |node| Some((node, registry.status_of(node)?));
        let peers = self.site.peers.up().filter_map(of_peer);
        let all = [(self.site.id, registry.status())]
            .into_iter()
            .chain(peers.filter(|(_, status)| is_address(&status.address)));
        all.map(|(node, status)| (node, status.clone())).collect()
    }

    /// The ready nodes, the best first: the leader, then the group's other replicas, which may lead next. Nodes that
    /// leave come last.
    fn rank(&self, statuses: &[(NodeId, Status)], group: Option<BucketId>) -> Vec<NodeId> {
        let replicas = group.map_or(&[][..], |bucket| self.replicas_of_group(bucket));
        let mut ready: Vec<_> = statuses.iter().filter(|(_, status)| status.is_ready).collect();
        ready.sort_by_cached_key(|(id, status)| {
            let position = replicas.iter().take_while(|replica| *replica != id).count();
            (self.is_leaver(*id), std::cmp::Reverse(status.leads), position, *id)
        });
        ready.into_iter().map(|(id, _)| *id).collect()
    }

    fn is_leaver(&self, node: NodeId) -> bool {
        self.ring().cluster().member(node).is_some_and(Member::is_leaving)
    }
}

/// Addresses are sent to clients in lines of text, so they are checked first.
fn is_address(text: &str) -> bool {
    text.len() <= MEMBER_TEXT_BYTES_MAX && split_address(text).is_some_and(|(_, port)| port <= BASE_PORT_MAX)
}
