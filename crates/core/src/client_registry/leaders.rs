//! The leaders of the Raft groups of Redis database 0, for Redis Cluster clients. Each node lists the groups that it
//! leads in its table of the client registry (soft state that its peers copy), so nodes that have no replica of a group
//! know its leader too, and forget one that they can't reach. An entry, shown below, has a tag and the group as its
//! key. Its value is a format version, the *era* (which founding of the group it is) and the Raft term.
//!
//! ```text
//! 0xff | group → 1 | era | term
//! ```

use std::collections::BTreeMap;

use torc_txn::slots::SlotRange;

use crate::base::id::{GroupId, NodeId};
use crate::base::limits::GROUPS_MAX;
use crate::base::packed::{from_bytes, to_bytes};
use crate::cluster::Cluster;
use crate::protocol::client_registry::Change;

/// The first byte of these keys. The server around this crate keeps its own keys in the same table, with tags from 0
/// up, and ignores this tag.
const TAG: u8 = 0xff;
const VALUE_VERSION: u8 = 1;

/// The groups that one node leads, each with its era and term.
#[derive(Debug, Default)]
pub(crate) struct Led(BTreeMap<GroupId, (u64, u64)>);

impl Led {
    /// Replaces the groups, and returns the changes of the node's table.
    pub(super) fn replace(&mut self, groups: BTreeMap<GroupId, (u64, u64)>) -> Vec<Change> {
        let lost = self.0.keys().filter(|group| !groups.contains_key(group));
        let mut changes = Vec::from_iter(lost.map(|group| (to_bytes(TAG, group), None)));
        for (group, term) in &groups {
            if self.0.get(group) != Some(term) {
                changes.push((to_bytes(TAG, group), Some(to_bytes(VALUE_VERSION, term))));
            }
        }
        self.0 = groups;
        changes
    }

    /// Applies changes of a peer's table.
    pub(super) fn follow(&mut self, changes: &[Change]) {
        for (key, value) in changes {
            let Some(group) = from_bytes(TAG, key) else { continue };
            self.0.remove(&group);
            if let Some(term) = value.as_ref().and_then(|value| from_bytes(VALUE_VERSION, value))
                && self.0.len() < GROUPS_MAX.into()
            {
                self.0.insert(group, term);
            }
        }
    }
}

/// The node that clients should use for each of these groups, in the order of their slots. `ready` has the nodes that
/// clients may be sent to, the best first; without any, there are no owners.
///
/// A group without a ready leader gets a replica, which may lead next, or else any node: every node accepts any
/// command.
pub(crate) fn owners(
    groups: &[(GroupId, SlotRange)],
    ready: &[(NodeId, &Led)],
    cluster: &Cluster,
) -> Vec<(SlotRange, NodeId)> {
    let mut leaders = BTreeMap::new();
    for (node, led) in ready {
        for (group, term) in &led.0 {
            let latest = leaders.entry(*group).or_insert((*term, *node));
            *latest = (*term, *node).max(*latest);
        }
    }
    let replica_of = |group| {
        let mut replicas = cluster.part(cluster.place_of_group(group)?)?.replicas.iter().copied();
        replicas.find(|replica| ready.iter().any(|(node, _)| node == replica))
    };
    let owner = |&(group, slots): &(GroupId, SlotRange)| {
        let leader = leaders.get(&group).map(|(_, node)| *node);
        Some((
            slots,
            leader
                .or_else(|| replica_of(group))
                .or(ready.first().map(|(node, _)| *node))?,
        ))
    };
    let mut owners = Vec::from_iter(groups.iter().filter_map(owner));
    owners.sort_unstable_by_key(|(slots, _)| slots.first);
    owners
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Member;
    use crate::model::bucket::Bucket;

    const STRONG: GroupId = GroupId(3);

    #[test]
    fn entries_have_these_bytes_for_ever_and_a_peer_follows_them() {
        let mut own = Led::default();
        let mut copy = Led::default();
        let first = own.replace([(GroupId(7), (2, 5))].into());
        assert_eq!(first, [(b"\xff\x07"[..].into(), Some(b"\x01\x02\x05"[..].into()))]);
        assert_eq!(own.replace([(GroupId(7), (2, 5))].into()), []);
        copy.follow(&first);
        copy.follow(&own.replace([(GroupId(8), (2, 1))].into()));
        copy.follow(&[("\0channel".into(), Some("1".into()))]);
        assert_eq!(copy.0, [(GroupId(8), (2, 1))].into());
    }

    #[test]
    fn slots_go_to_the_latest_ready_leader_or_else_to_a_replica_or_else_to_any_node() {
        let cluster = Cluster::found(
            1,
            16,
            ["n1", "n2", "n3", "n4"].map(Member::named).into(),
            Bucket::initial(),
        );
        let place = cluster.place_of_group(STRONG).expect("it is placed");
        let replicas = &cluster.part(place).expect("a partition").replicas;
        let other = (1..=4)
            .map(NodeId)
            .find(|node| !replicas.contains(node))
            .expect("one has no replica");
        let owner = |ready: &[(NodeId, &Led)]| {
            owners(&[(STRONG, SlotRange::ALL)], ready, &cluster)
                .pop()
                .map(|it| it.1)
        };
        let none = Led::default();
        let [deposed, latest] = [(1, 9), (2, 1)].map(|term| Led([(STRONG, term)].into()));
        let ready = [
            (other, &none),
            (replicas[1], &deposed),
            (replicas[2], &latest),
            (replicas[0], &deposed),
        ];
        assert_eq!(owner(&ready), Some(replicas[2]));
        assert_eq!(owner(&[(other, &none), (replicas[1], &none)]), Some(replicas[1]));
        assert_eq!(owner(&[(other, &none)]), Some(other));
        assert_eq!(owner(&[]), None);
    }
}
