//! Partition moves (rebalancing), as one node sees them. The ring gives the node a role in each move; once it has done
//! that role's work, it proposes the next step to the cluster group. After a crash it resumes from what the ring says.
//! A *place* is one partition of one bucket.
//!
//! ```text
//! target:  copies ──Join──▶ takes writes, catches up ──Switch──▶ replica
//! replica: ────────────────────────────────────────────Switch──▶ leaves ──Finish──▶ cleans up ──Clear──▶ no role
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{NodeId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::role::{Role, role_of};
use crate::cluster::{self, Change, Cluster, Move, Part, Replicas, Stage, Step};
use crate::model::storage::ReplicaState;
use crate::site::Site;

/// The delay before looking for ready steps, in milliseconds, so that those ready soon after share one proposal.
const CHECK_AFTER_MS: u64 = 100;
/// Each log entry costs every node two syncs and a new ring. So under client traffic, nodes propose when their wall
/// clocks show a multiple of this many milliseconds, and the leader batches the proposals into one entry. Clock skew
/// only costs the batching.
pub(crate) const PROPOSAL_INTERVAL_MS: u64 = 500;
/// The interval once no more steps are coming that could share the entry, in milliseconds. The last partitions of a
/// move still have six steps to go.
const LAST_STEPS_INTERVAL_MS: u64 = 50;
/// The node counts as having client traffic if it takes part in at least this many requests between two housekeepings,
/// half a second apart.
const BUSY_REQUESTS_MIN: u64 = 25;
/// A proposal that is not decided after this many milliseconds counts as lost.
const LOST_MS: u64 = 1_000;

/// True if this replica must read the data of a replica that leaves without being replaced.
#[must_use]
pub(crate) fn inherits(node: NodeId, part: &Part) -> bool {
    let shrinks = |change: Change| change.stage == Stage::Joining && change.target.is_none();
    part.change.is_some_and(shrinks) && part.next_replicas().contains(&node) && !part.ready.contains(&node)
}

/// True if a node other than this one makes a first copy of the partition.
#[must_use]
pub(crate) fn is_copied_by_other(node: NodeId, part: &Part) -> bool {
    let mut others = part.goal.iter().flatten().filter(|other| **other != node);
    others.any(|other| role_of(*other, part) == Role::Target)
}

/// The step that a node proposes once it has done what its role asks for.
#[must_use]
pub(crate) fn next_step(node: NodeId, place: cluster::PartId, cluster: &Cluster) -> Option<Step> {
    let part = cluster.part(place)?;
    if part.former.contains(&node) {
        return Some(Step::Clear(node));
    }
    let is_alive = |node: &NodeId| !cluster.was_removed(*node);
    if part.lacks_only_order() {
        return part.replicas.contains(&node).then_some(Step::Switch);
    }
    let is_second = active(Mutant::TwoAtOnce) && role_of(node, part) == Role::Target;
    let change = if is_second { None } else { part.change };
    let Some(change) = change else {
        // A replica that is not replaced leaves only after all new replicas have joined.
        let is_own = |(at, next): &(usize, Move)| next.target == Some(node) || (*at == 0 && next.target.is_none());
        part.goal.as_ref().filter(|goal| goal.contains(&node))?;
        let (_, Move { source, target, .. }) = cluster.moves(place).into_iter().enumerate().find(is_own)?;
        return Some(Step::Join { source, target });
    };
    let (speaker, step) = match change.stage {
        Stage::Joining => (change.target, Step::Switch),
        Stage::Leaving if active(Mutant::LeaverNotTold) => return Some(Step::Finish),
        Stage::Leaving => (change.source.filter(is_alive), Step::Finish),
    };
    let first = part.outgoing_first().filter(is_alive);
    if let Some(speaker) = speaker {
        if first.is_some() && !part.ready.contains(&speaker) {
            return (speaker == node).then_some(Step::Ready(node));
        }
        return (speaker == node || first == Some(node)).then_some(step);
    }
    // No node joins, or no live one leaves: all that stay must do their share.
    let stayers: Replicas = part.next_replicas().into_iter().filter(is_alive).collect();
    let is_hasty = active(Mutant::StayersNotTold) && step == Step::Finish;
    if is_hasty || stayers.iter().all(|stayer| part.ready.contains(stayer)) {
        return (stayers.is_empty() || stayers.contains(&node) || first == Some(node)).then_some(step);
    }
    (stayers.contains(&node) && !part.ready.contains(&node)).then_some(Step::Ready(node))
}

/// The moves in progress at this node.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// Places of which a target has its first copy, or of which a replica has read what it inherits.
    pub copied: BTreeSet<Place>,
    /// The stored states of places whose buckets this node's cluster state has yet to reach.
    pub early: BTreeMap<Place, ReplicaState>,
    /// Places whose replica state is not durable yet. No step rests on them until it is.
    saving: BTreeMap<Place, Token>,
    asked: BTreeMap<Token, Place>,
    /// The newest ring that was known when each peer last sent its boot greeting. What a peer reported until then may
    /// have been true of another disk.
    pub greeted_in: BTreeMap<NodeId, u64>,
    /// When steps are proposed next, beside the node's housekeeping.
    pub due: Time,
    /// Steps never wait for the proposal interval.
    pub skips_batching: bool,
    /// The rebalancing nears its end: partitions move, but no other node still has to make a first copy.
    pub is_ending: bool,
    /// The requests that this node had taken part in at the last housekeeping.
    requests: u64,
    has_traffic: bool,
    /// The first step of the last proposal, and when that was made.
    proposed: Option<((cluster::PartId, u64, Step), Time)>,
}

impl Moves {
    /// Records that a place's replica state is being written.
    pub(crate) fn on_asked(&mut self, place: Place, token: Token) {
        self.saving.insert(place, token);
        self.asked.insert(token, place);
    }

    /// Handles a durable write; returns the place if it was that place's latest replica state.
    pub(crate) fn on_stored(&mut self, token: Token) -> Option<Place> {
        let place = self
            .asked
            .remove(&token)
            .filter(|place| self.saving.get(place) == Some(&token))?;
        self.saving.remove(&place).map(|_| place)
    }

    /// True if the replica state of a place is durable.
    #[must_use]
    pub(crate) fn is_saved(&self, place: Place) -> bool {
        !self.saving.contains_key(&place)
    }

    /// True if these steps are to be proposed now. One proposal is under way at a time: every node works on every
    /// entry, so repeats would make a slow group slower.
    pub(crate) fn proposes(&mut self, steps: &[(cluster::PartId, u64, Step)], now: Time) -> bool {
        if self
            .proposed
            .is_some_and(|(step, at)| now < at.plus_ms(LOST_MS) && steps.contains(&step))
        {
            return false;
        }
        self.proposed = steps.first().map(|step| (*step, now));
        self.proposed.is_some()
    }

    /// Schedules a check for steps that are ready. `is_working` says that this node pulls or cleans up, and so will
    /// have further steps.
    pub(crate) fn check_soon(&mut self, is_working: bool, site: &Site) {
        let ms = if self.batches_proposals() {
            let are_more_coming = is_working || !self.is_ending;
            let interval_ms = if are_more_coming {
                PROPOSAL_INTERVAL_MS
            } else {
                LAST_STEPS_INTERVAL_MS
            };
            interval_ms - site.now.wall.0 % interval_ms
        } else {
            CHECK_AFTER_MS
        };
        self.due = self.due.min(site.now.time.plus_ms(ms));
    }

    /// Takes the total of requests that this node has taken part in, at each housekeeping.
    pub(crate) fn record_requests(&mut self, requests: u64) {
        self.has_traffic = requests >= std::mem::replace(&mut self.requests, requests) + BUSY_REQUESTS_MIN;
    }

    /// True if steps wait for the next proposal interval.
    #[must_use]
    pub(crate) fn batches_proposals(&self) -> bool {
        self.has_traffic && !self.skips_batching
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> Replicas {
        ids.iter().map(|id| NodeId(*id)).collect()
    }

    /// Repeating steps ten times a second would stall a busy machine until requests fail.
    #[test]
    fn steps_wait_until_the_last_proposal_is_decided_or_lost() {
        let placement = cluster::PlacementId(1);
        let partition = crate::base::id::PartitionId(0);
        let [a, b] = [1, 2].map(|epoch| (cluster::PartId { placement, partition }, epoch, Step::Switch));
        let mut moves = Moves::default();
        let checks = [
            (&[a][..], 0),
            (&[a, b], 100),
            (&[b], 200),
            (&[b], 300),
            (&[b], 200 + LOST_MS),
        ];
        let proposed = checks.map(|(steps, ms)| moves.proposes(steps, Time(0).plus_ms(ms)));
        assert_eq!(proposed, [true, false, true, false, true]);
    }

    #[test]
    fn a_change_gives_everybody_a_role() {
        let at = |stage| Part {
            replicas: nodes(&[1, 2]),
            change: Some(Change {
                source: Some(NodeId(1)),
                target: Some(NodeId(3)),
                stage,
            }),
            former: nodes(&[4]),
            ..Part::default()
        };
        let roles = |stage| [1, 2, 3, 4, 5].map(|id| role_of(NodeId(id), &at(stage)));
        use Role::{Former, Joining, Leaving, Nobody, Replica};
        assert_eq!(roles(Stage::Joining), [Replica, Replica, Joining, Former, Nobody]);
        assert_eq!(roles(Stage::Leaving), [Leaving, Replica, Replica, Former, Nobody]);
    }
}
