//! Change requests: an operator's changes to the membership, by node name. Each is first tried on a clone of the
//! cluster state, which shows what it would move and what it could lose before anything is proposed.
//!
//! A member's *capacity* is its share of the data. A node that *leaves* gets the capacity 0 and hands its replicas over
//! first; one that is *removed* is dropped at once. A *plan* gives partitions new replicas as their *goals*. An
//! *awaited* node is announced but has not joined yet, and plans wait for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::id::NodeId;
use crate::base::limits::CLUSTER_MEMBERS_MAX;
use crate::cluster::{Cluster, Command, LivenessView, Member, Obstacle, Part, Phase, Refusal, RingPlan};
use crate::model::bucket::Mode;

/// An operator's changes to the membership. An empty request asks for a plan of what is left to do.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ChangeRequest {
    /// Running nodes that hand over their replicas and go.
    pub leave: Vec<String>,
    /// Lost nodes that go at once.
    pub remove: Vec<String>,
    /// Nodes that leave or, if they are dead, are removed. A successor that is named gets the node's capacity.
    /// Otherwise the successor is a node that is joining, or the next one that joins.
    pub replace: BTreeMap<String, Option<String>>,
    /// New capacities.
    pub capacity: BTreeMap<String, u32>,
    /// Nothing is planned until the cluster has this many nodes.
    pub expect_nodes: u32,
    /// Buckets that name no data centres spread over all. Such a request asks for nothing else.
    pub spread: bool,
    /// The nodes that the operator has agreed to remove at once. If the request would remove other ones, it is refused
    /// as stale: a node may die after the operator saw the preview, which turns its leave into a removal.
    pub removes: Option<BTreeSet<String>>,
}

/// What would come of a change request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Preview {
    /// The command that carries it out. If the request asks for what is under way or done, the command changes nothing:
    /// a new request would restart the planner's plans and waits, and a script that repeats it would keep the change
    /// from ever ending.
    pub command: Command,
    /// The cluster with the goals of the first plan, and with a made-up member for each successor that has yet to join.
    pub after: Cluster,
    /// How many partitions wait for a later plan.
    pub waiting: usize,
    /// How many nodes have to join first.
    pub awaited: u32,
    /// The members that it removes at once.
    pub removed: Vec<NodeId>,
    /// Why some lost replicas can't be replaced yet.
    pub obstacle: Option<Obstacle>,
}

/// Why a change request is not proposed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Objection {
    /// No member has this name.
    NoMember(String),
    /// The request names this member twice.
    NamedTwice(String),
    /// This node is to be removed, but it answers, and could hand over its replicas.
    Running(String),
    /// This node is to leave or to succeed another, but it does not answer.
    Away(String),
    /// This node is to be removed or replaced, and neither answers nor is known to be dead.
    InDoubt(String),
    /// No plan would be possible, for this reason.
    Obstacle(Obstacle),
    /// The cluster group would refuse the command.
    Refused(Refusal),
}

/// What a bucket loses with nodes that are removed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Loss {
    pub bucket: Arc<str>,
    /// The most replicas that one partition loses. A write whose quorum w was no higher may have reached only those,
    /// and is then lost.
    pub copies_max: usize,
    /// Partitions that lose all their replicas.
    pub partitions_lost: usize,
}

/// A change request with names resolved to ids.
#[derive(Default)]
struct Resolved {
    capacities: Vec<(NodeId, u32)>,
    removed: Vec<NodeId>,
    /// Replaced members whose successors have yet to join.
    vacant: Vec<NodeId>,
}

impl ChangeRequest {
    /// Tries the change request. This makes a plan: keep it off the node's thread.
    ///
    /// # Errors
    /// Why it should not be proposed.
    pub fn preview(&self, cluster: &Cluster, liveness: &LivenessView) -> Result<Preview, Objection> {
        let Resolved {
            capacities,
            removed,
            vacant,
        } = self.resolve(cluster, liveness)?;
        let names: BTreeSet<String> = removed.iter().map(|id| cluster.members[id].name.to_string()).collect();
        let is_open = |name: &&String| cluster.removed_named(name).is_none();
        if self
            .removes
            .as_ref()
            .is_some_and(|agreed| !agreed.iter().filter(is_open).eq(&names))
        {
            return Err(Objection::Refused(Refusal::Stale));
        }
        let expected = cluster.epoch;
        let tried = |awaited| {
            let mut after = cluster.clone();
            after
                .change_request(expected, &capacities, &removed, awaited)
                .map(|_| after)
        };
        // Nodes that earlier change requests await are still awaited, unless this request itself says how many to
        // expect, or names no node.
        let is_about_waiting = self.expect_nodes > 0 || self.names_nobody();
        let pending = if is_about_waiting { 0 } else { cluster.nodes_awaited() };
        let to_come = cluster.nodes_to_come(pending, &vacant);
        // If no node is awaited, a removal may cancel the leave of other nodes, so that enough remain. The trial awaits
        // one node, so that leaving nodes don't count as present.
        let present = tried(1).map_or(0, |after| after.holder_count());
        let wanted = (present + to_come.len() as u32).max(self.expect_nodes);
        let awaited = if wanted > present { wanted } else { 0 };
        let mut after = tried(awaited).map_err(Objection::Refused)?;
        to_come.into_iter().for_each(|member| after.add_member(member));
        let mut conditions = liveness.conditions(cluster);
        if self.spread {
            conditions.spread.extend(cluster.placements.keys());
        }
        let (plan, obstacle) = match RingPlan::new(&after, &conditions) {
            Ok(plan @ RingPlan { left_out, .. }) => (plan, left_out),
            // A dead node is lost whether or not its replicas have somewhere else to go.
            Err(obstacle) if capacities.is_empty() && !removed.is_empty() => (RingPlan::default(), Some(obstacle)),
            Err(obstacle) => return Err(Objection::Obstacle(obstacle)),
        };
        let is_repeat = removed.is_empty()
            && capacities.iter().all(|(id, new)| cluster.members[id].capacity == *new)
            && wanted - present == cluster.nodes_awaited()
            && match cluster.phase() {
                Phase::Requested { .. } | Phase::Planned => true,
                Phase::Settled | Phase::Blocked(_) => plan.goals.is_empty(),
                Phase::Aborted => false,
            };
        let spreading = (self.spread && !plan.goals.is_empty()).then(|| plan.goals.clone());
        after.plan(expected, expected, plan.goals).map_err(Objection::Refused)?;
        let command = if let Some(goals) = spreading {
            // The planner would leave the buckets where they are, so this request brings its own first plan.
            Command::Plan { expected, goals }
        } else if is_repeat {
            Command::confirming(expected)
        } else {
            Command::ChangeRequest {
                expected,
                capacities,
                removed: removed.clone(),
                awaited,
            }
        };
        Ok(Preview {
            command,
            after,
            waiting: plan.waiting.len(),
            awaited: wanted - present,
            obstacle,
            removed,
        })
    }

    /// True if no node is to leave, to be removed or replaced, or to get another capacity.
    #[must_use]
    pub fn names_nobody(&self) -> bool {
        self.leave.is_empty() && self.remove.is_empty() && self.replace.is_empty() && self.capacity.is_empty()
    }

    /// A node that is to be removed or replaced, and that is not yet known to be alive or dead.
    #[must_use]
    pub fn in_doubt(&self, cluster: &Cluster, liveness: &LivenessView) -> Option<&String> {
        let mut going = self.remove.iter().chain(self.replace.keys());
        going.find(|name| cluster.named(name).is_some_and(|id| liveness.is_in_doubt(id)))
    }

    fn resolve(&self, cluster: &Cluster, liveness: &LivenessView) -> Result<Resolved, Objection> {
        if let Some(name) = self.in_doubt(cluster, liveness) {
            return Err(Objection::InDoubt(name.clone()));
        }
        let mut named = BTreeSet::new();
        let mut find = |name: &String| match cluster.named(name) {
            Some(id) if named.insert(id) => Ok((id, liveness.away.contains(&id))),
            Some(_) => Err(Objection::NamedTwice(name.clone())),
            None => Err(Objection::NoMember(name.clone())),
        };
        let mut resolved = Resolved::default();
        for name in &self.leave {
            match find(name)? {
                (_, true) => return Err(Objection::Away(name.clone())),
                (id, false) => resolved.capacities.push((id, 0)),
            }
        }
        // A removed member stays listed until its replicas are replaced.
        for name in self.remove.iter().filter(|name| cluster.removed_named(name).is_none()) {
            match find(name)? {
                (id, true) => resolved.removed.push(id),
                (_, false) => return Err(Objection::Running(name.clone())),
            }
        }
        for (name, successor) in &self.replace {
            let old = match cluster.removed_named(name) {
                Some(old) => old,
                None => {
                    let (old, is_away) = find(name)?;
                    if is_away {
                        resolved.removed.push(old);
                    } else {
                        resolved.capacities.push((old, 0));
                    }
                    old
                }
            };
            let Some(name) = successor else {
                resolved.vacant.push(old);
                continue;
            };
            match find(name)? {
                (_, true) => return Err(Objection::Away(name.clone())),
                (new, false) => resolved.capacities.push((new, cluster.capacity_to_inherit(old))),
            }
        }
        for (name, capacity) in &self.capacity {
            resolved.capacities.push((find(name)?.0, *capacity));
        }
        // A joining node that the request does not name can succeed a replaced one, so that no further node is awaited
        // for it. Members that are going already have the first claim on such nodes.
        let is_spare = |id: &&NodeId| cluster.is_joining(**id) && !named.contains(*id) && !liveness.away.contains(*id);
        let going = cluster
            .members()
            .filter(|(id, member)| !member.may_hold() && !named.contains(id) && !resolved.vacant.contains(id))
            .count();
        // If an earlier request has replaced the same node, its successor may be awaited already, and must not be
        // awaited twice.
        let repeated = resolved.vacant.iter().filter(|id| !cluster.members[id].may_hold());
        let repeated = repeated.count();
        let awaited = cluster.nodes_awaited() as usize;
        let joined = cluster.members.keys().filter(is_spare).count();
        let spare = joined
            .saturating_sub(going)
            .max((joined + awaited).saturating_sub(going).min(repeated));
        resolved.vacant.truncate(resolved.vacant.len().saturating_sub(spare));
        Ok(resolved)
    }
}

impl Cluster {
    /// The member of this name that was removed and is still listed, unless another one has the name now.
    fn removed_named(&self, name: &str) -> Option<NodeId> {
        let found = self.members().find(|(_, member)| *member.name == *name);
        if self.named(name).is_none() {
            found.map(|(id, _)| id)
        } else {
            None
        }
    }

    /// A member's capacity. If it is leaving already, the one that it had when the cluster was last settled.
    fn capacity_to_inherit(&self, id: NodeId) -> u32 {
        match self.members[&id].capacity {
            0 => self.course.capacities_before.get(&id).copied().unwrap_or(0).max(1),
            capacity => capacity,
        }
    }

    /// Made-up members for the `pending` nodes that are awaited already, and for the successors of the `vacant` ones.
    /// Each is modelled on a member that goes.
    fn nodes_to_come(&self, pending: u32, vacant: &[NodeId]) -> Vec<Member> {
        let going = self.members.values().filter(|member| !member.may_hold());
        let earlier = going
            .chain(self.members.values().cycle())
            .take((pending as usize).min(CLUSTER_MEMBERS_MAX));
        let models = earlier.chain(vacant.iter().filter_map(|id| self.member(*id)));
        let made_up = |(model, number): (&Member, u32)| Member {
            name: format!("(new node {number})").into(),
            capacity: model.capacity.max(1),
            is_gone: false,
            ..model.clone()
        };
        models.zip(1..).map(made_up).collect()
    }

    /// What the buckets lose if these members are removed, together with removed ones whose replicas are not replaced
    /// yet. The `hollow` members stay, but have yet to copy what the lost ones hold, so their replicas count as lost
    /// too.
    #[must_use]
    pub fn losses(&self, removed: &[NodeId], hollow: &[NodeId]) -> Vec<Loss> {
        let is_lost = |node: &&NodeId| removed.contains(node) || self.was_removed(**node);
        let lost = |part: &Part| match part.readers().iter().filter(is_lost).count() {
            0 => 0,
            lost => lost + part.readers().iter().filter(|node| hollow.contains(node)).count(),
        };
        let available = self.buckets().filter(|(bucket, _)| bucket.mode == Mode::Available);
        let losses = available.filter_map(|(bucket, placement)| {
            let parts = &self.placements.get(placement)?.parts;
            Some(Loss {
                bucket: bucket.label().into(),
                copies_max: parts.iter().map(lost).max().filter(|copies| *copies > 0)?,
                partitions_lost: parts.iter().filter(|part| lost(part) == part.readers().len()).count(),
            })
        });
        losses.collect()
    }
}
