//! Moves: how a partition gets from one replica to the next, as one node sees it. What is decided about it says what the node is to it;
//! once the node has done what that asks for, it proposes the next step. A node that crashes reads in the ring where it was.
//!
//! ```text
//! target: copies, unnoticed ──Join──▶ takes writes, reads what it lacks ──Switch──▶ replica
//! replica: ─────────────────────────────────────────────────Switch──▶ leaves ──Finish──▶ former: clears out ──Clear──▶ nobody
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{NodeId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::role::{Role, role_of};
use crate::cluster::{self, Change, Cluster, Move, Part, Replicas, Stage, Step};
use crate::site::Site;

/// A node looks for ready steps so many milliseconds after the first may be ready. So those that follow share its proposal.
const LOOK_AFTER_MS: u64 = 100;
/// Each entry costs every node two syncs and a new ring. So beside clients, nodes propose when their wall clocks show a multiple of
/// so many milliseconds, and the leader makes one entry of that. Clocks that differ only cost the sharing.
pub const BEAT_MS: u64 = 500;
/// A proposal that is not decided after so many milliseconds counts as lost.
const LOST_MS: u64 = 1_000;

/// True if this replica must read the copy of one that goes without a successor.
#[must_use]
pub fn inherits(node: NodeId, part: &Part) -> bool {
    let shrinks = |change: Change| change.stage == Stage::Joining && change.target.is_none();
    part.change.is_some_and(shrinks) && part.next_replicas().contains(&node) && !part.ready.contains(&node)
}

/// The step that a node proposes once it has done what its role asks for.
#[must_use]
pub fn next_step(node: NodeId, place: cluster::PartId, cluster: &Cluster) -> Option<Step> {
    let part = cluster.part(place)?;
    if part.former.contains(&node) {
        return Some(Step::Clear(node));
    }
    let is_alive = |node: &NodeId| !cluster.was_removed(*node);
    if part.lacks_only_order() {
        return part.replicas.contains(&node).then_some(Step::Switch);
    }
    let is_second = active(Mutant::TwoAtOnce) && role_of(node, part) == Role::Target;
    let Some(change) = part.change.filter(|_| !is_second) else {
        // Replicas go without a successor when all targets have come.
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
    // No node comes, or no living one goes: all that stay must do their share.
    let stayers: Replicas = part.next_replicas().into_iter().filter(is_alive).collect();
    let is_hasty = active(Mutant::StayersNotTold) && step == Step::Finish;
    if is_hasty || stayers.iter().all(|stayer| part.ready.contains(stayer)) {
        return (stayers.is_empty() || stayers.contains(&node) || first == Some(node)).then_some(step);
    }
    (stayers.contains(&node) && !part.ready.contains(&node)).then_some(Step::Ready(node))
}

/// What is under way at this node.
#[derive(Debug, Default)]
pub struct Moves {
    /// Places of which a target has its first copy, or of which a replica has read what it inherits.
    pub copied: BTreeSet<Place>,
    /// The disk does not say yet what is held of these places. No step rests on them until it does.
    saving: BTreeMap<Place, Token>,
    asked: BTreeMap<Token, Place>,
    /// The newest ring that was known when each peer last greeted. What a peer said until then may be of another disk.
    pub greeted_in: BTreeMap<NodeId, u64>,
    /// When steps are proposed next, beside the node's housekeeping.
    pub due: Time,
    /// Steps never wait for the beat.
    pub skips_beat: bool,
    /// The first step of the last proposal, and when that was made.
    proposed: Option<((cluster::PartId, u64, Step), Time)>,
}

impl Moves {
    /// The disk was asked to say what is held of a place.
    pub fn on_asked(&mut self, place: Place, token: Token) {
        self.saving.insert(place, token);
        self.asked.insert(token, place);
    }

    /// Something is durable; gives the place if it was the last word on one.
    pub fn on_stored(&mut self, token: Token) -> Option<Place> {
        let place = self
            .asked
            .remove(&token)
            .filter(|place| self.saving.get(place) == Some(&token))?;
        self.saving.remove(&place).map(|_| place)
    }

    /// True if the disk says what this node holds of a place.
    #[must_use]
    pub fn is_saved(&self, place: Place) -> bool {
        !self.saving.contains_key(&place)
    }

    /// True if these steps are to be proposed now. One proposal is under way at a time: every node works on every entry, so
    /// repeats would make a slow group slower.
    pub fn proposes(&mut self, steps: &[(cluster::PartId, u64, Step)], now: Time) -> bool {
        if self
            .proposed
            .is_some_and(|(step, at)| now < at.plus_ms(LOST_MS) && steps.contains(&step))
        {
            return false;
        }
        self.proposed = steps.first().map(|step| (*step, now));
        self.proposed.is_some()
    }

    /// A step may be ready.
    pub fn look_soon(&mut self, site: &Site) {
        let ms = if self.keeps_beat(site) {
            BEAT_MS - site.now.wall.0 % BEAT_MS
        } else {
            LOOK_AFTER_MS
        };
        self.due = self.due.min(site.now.time.plus_ms(ms));
    }

    /// True if steps wait for the next beat.
    #[must_use]
    pub fn keeps_beat(&self, site: &Site) -> bool {
        site.traffic.has_clients && !self.skips_beat
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> Replicas {
        ids.iter().map(|id| NodeId(*id)).collect()
    }

    /// Nodes repeated their steps ten times a second. On a busy machine that stalled them until requests failed.
    #[test]
    fn steps_wait_until_the_last_proposal_is_decided_or_lost() {
        let (placement, partition) = (cluster::PlacementId(1), crate::base::id::PartitionId(0));
        let [a, b] = [1, 2].map(|epoch| (cluster::PartId { placement, partition }, epoch, Step::Switch));
        let mut moves = Moves::default();
        let looks = [
            (&[a][..], 0),
            (&[a, b], 100),
            (&[b], 200),
            (&[b], 300),
            (&[b], 200 + LOST_MS),
        ];
        let proposed = looks.map(|(steps, ms)| moves.proposes(steps, Time(0).plus_ms(ms)));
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
