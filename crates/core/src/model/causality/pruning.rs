//! Bounds on version vectors. Folding removes the entries of actors that will never stamp again, once it is proven that
//! nothing older is left anywhere. Pruning is the last resort, and only client puts do it: it drops the entries that
//! grew longest ago, so versions that they had replaced may come back. Folding needs every replica, so only pruning
//! bounds a context while one is down. Neither touches an actor with a live sibling.
//!
//! An *actor* is the author of writes (it *stamps* them): a node during one *actor epoch*, which ends when it crashes.
//! A record's *context* is its version vector, and its *siblings* are its current, concurrent versions.

use crate::base::id::{ActorEpoch, ActorId, NodeId};
use crate::base::limits::{
    CONTEXT_ENTRIES_FOLDED_FROM, CONTEXT_ENTRIES_MAX, CONTEXT_ENTRIES_SPARE, CONTEXT_ENTRIES_TIMED_FROM,
};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::model::causality::{Context, SiblingsRecord};

/// The bounds on a context's entries. They are the same on every node; only tests change them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ContextLimits {
    /// Entries past which a client put prunes.
    pub entries_max: usize,
    /// Entries that a pruned context may have beside those of live siblings.
    pub spare: usize,
    /// With more entries than this a context records when each last grew.
    pub timed_from: usize,
    /// A context with more entries than this is folded. A shorter one is not worth asking all replicas.
    pub folded_from: usize,
}

impl Default for ContextLimits {
    fn default() -> Self {
        Self {
            entries_max: CONTEXT_ENTRIES_MAX,
            spare: CONTEXT_ENTRIES_SPARE,
            timed_from: CONTEXT_ENTRIES_TIMED_FROM,
            folded_from: CONTEXT_ENTRIES_FOLDED_FROM,
        }
    }
}

/// The current actor epoch of each node that reported one, by node.
pub(crate) type ActorEpochs = Vec<(NodeId, ActorEpoch)>;

impl SiblingsRecord {
    /// Records `at` as the growth time of every entry that is new or higher than in `before`. Entries without a time
    /// get it too, since they grew no later.
    pub(crate) fn record_growth(&mut self, before: &Context, at: Wall) {
        for actor in actors_of(&self.seen) {
            if self.growth.of(actor).is_none() || self.seen.highest(actor) > before.highest(actor) {
                self.growth.record(actor, at);
            }
        }
    }

    /// The actors whose entries have grown since the context was `before`.
    #[must_use]
    pub(crate) fn grown_since(&self, before: &Context) -> Vec<ActorId> {
        let mut actors = actors_of(&self.seen);
        actors.retain(|&actor| self.seen.highest(actor) > before.highest(actor));
        actors
    }

    /// Drops the oldest entries of a context that is too long; gives their actors. Entries of live siblings stay, and
    /// so do `fresh` ones: those of siblings that were just replaced, which other replicas still hold until they hear
    /// of it, and those that this replica had not heard of, which may be of siblings elsewhere. So the rest may stay
    /// longer than the limit says.
    pub(crate) fn prune(&mut self, limits: &ContextLimits, fresh: &[ActorId]) -> Vec<ActorId> {
        if self.seen.entries() <= limits.entries_max {
            return Vec::new();
        }
        let mut idle = if active(Mutant::PruneLiveActor) {
            actors_of(&self.seen)
        } else {
            self.idle_actors()
        };
        idle.retain(|actor| !fresh.contains(actor));
        let idle_entries: usize = idle.iter().map(|&actor| self.seen.entries_of(actor)).sum();
        let live_entries = self.seen.entries() - idle_entries;
        let most = limits.entries_max.max(live_entries + limits.spare);
        idle.sort_by_key(|&actor| (self.growth.of(actor), actor));
        let mut dropped = Vec::new();
        for actor in idle {
            if self.seen.entries() <= most {
                break;
            }
            self.forget(actor);
            dropped.push(actor);
        }
        dropped
    }

    /// Actors in the context that stamped none of the siblings.
    #[must_use]
    pub(crate) fn idle_actors(&self) -> Vec<ActorId> {
        let is_live = |actor: &ActorId| self.siblings.iter().any(|sibling| sibling.0.actor == *actor);
        let mut actors = actors_of(&self.seen);
        actors.retain(|actor| !is_live(actor));
        actors
    }

    /// This record without the entries of ended actor epochs; `None` if there are none. The result is the same on every
    /// replica, since it depends only on the record and `actor_epochs`.
    #[must_use]
    pub fn folded(&self, actor_epochs: &[(NodeId, ActorEpoch)], limits: &ContextLimits) -> Option<Self> {
        let mut dead = self.idle_actors();
        dead.retain(|actor| is_over(*actor, actor_epochs));
        if dead.is_empty() {
            return None;
        }
        let mut folded = self.clone();
        for actor in dead {
            folded.forget(actor);
        }
        if folded.seen.entries() <= limits.timed_from {
            folded.growth = Default::default();
        }
        Some(folded)
    }

    fn forget(&mut self, actor: ActorId) {
        self.seen.forget(actor);
        self.growth.forget(actor);
    }
}

/// True if the actor's node has reported another actor epoch.
#[must_use]
pub(crate) fn is_over(actor: ActorId, actor_epochs: &[(NodeId, ActorEpoch)]) -> bool {
    actor_epochs
        .iter()
        .any(|&(node, actor_epoch)| node == actor.node && actor_epoch != actor.actor_epoch)
}

/// Every actor of a context, sorted, once.
fn actors_of(context: &Context) -> Vec<ActorId> {
    let vector = context.vector().iter().map(|entry| entry.0);
    let mut actors: Vec<ActorId> = vector.chain(context.dots().iter().map(|dot| dot.actor)).collect();
    actors.sort_unstable();
    actors.dedup();
    actors
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::base::time::Hlc;
    use crate::model::causality::{Dot, Payload, Value, Version};

    const LIMITS: ContextLimits = ContextLimits {
        entries_max: 4,
        spare: 1,
        timed_from: 0,
        folded_from: 0,
    };

    fn actor(node: u32, actor_epoch: u64) -> ActorId {
        ActorId {
            node: NodeId(node),
            actor_epoch: ActorEpoch(actor_epoch),
            key_epoch: 1,
        }
    }

    fn dot(actor: ActorId, counter: u64) -> Dot {
        Dot { actor, counter }
    }

    fn version() -> Version {
        Version {
            payload: Payload::Value(Value::plain(Bytes::from_static(b"v"))),
            written_at: Hlc(1),
            expires_at: None,
        }
    }

    /// A put of an actor that has seen everything, or nothing.
    fn put(record: &mut SiblingsRecord, actor: ActorId, counter: u64, has_seen: bool, at: u64) {
        let before = record.seen.clone();
        let context = if has_seen { before.clone() } else { Context::new() };
        record.put(&context, dot(actor, counter), version());
        record.record_growth(&before, Wall(at));
    }

    #[test]
    fn the_entries_that_have_not_grown_for_longest_are_dropped() {
        let mut record = SiblingsRecord::default();
        for node in 1..=5 {
            put(&mut record, actor(node, 1), 1, true, u64::from(node) * 10);
        }
        put(&mut record, actor(1, 1), 2, true, 60);
        put(&mut record, actor(6, 1), 1, true, 70);
        assert_eq!(record.prune(&LIMITS, &[]), [actor(2, 1), actor(3, 1)]);
        assert_eq!(record.seen.entries(), 4);
        assert_eq!(
            record.growth.as_slice(),
            [
                (actor(1, 1), Wall(60)),
                (actor(4, 1), Wall(40)),
                (actor(5, 1), Wall(50)),
                (actor(6, 1), Wall(70))
            ]
        );
        assert_eq!(record.prune(&LIMITS, &[]), [], "once is enough");
    }

    #[test]
    fn an_actor_with_a_live_sibling_is_never_dropped() {
        let mut record = SiblingsRecord::default();
        for node in 1..=6 {
            put(&mut record, actor(node, 1), 1, false, u64::from(node));
        }
        assert_eq!(record.prune(&LIMITS, &[]), [], "six siblings have six entries");
        put(&mut record, actor(7, 1), 1, true, 7);
        let replaced: Vec<ActorId> = (1..=6).map(|node| actor(node, 1)).collect();
        let mut just_replaced = record.clone();
        assert_eq!(just_replaced.prune(&LIMITS, &replaced), [], "others hold them still");
        assert_eq!(record.prune(&LIMITS, &[]), [actor(1, 1), actor(2, 1), actor(3, 1)]);
        assert!(record.seen.covers(dot(actor(7, 1), 1)));
    }

    #[test]
    fn what_grew_before_moments_were_written_down_goes_first() {
        let mut record = SiblingsRecord::default();
        put(&mut record, actor(9, 1), 1, true, 5);
        let unknown = (1..=4).map(|node| dot(actor(node, 1), 1));
        record.seen.merge(&Context::from_parts([], unknown));
        let before = record.seen.clone();
        record.put(&before, dot(actor(8, 1), 1), version());
        record.growth.record(actor(8, 1), Wall(6));
        assert_eq!(record.prune(&LIMITS, &[]), [actor(1, 1), actor(2, 1)]);
    }

    #[test]
    fn single_dots_of_an_idle_actor_go_with_it() {
        let mut record = SiblingsRecord::default();
        let gaps = [dot(actor(1, 1), 3), dot(actor(1, 1), 5), dot(actor(1, 1), 7)];
        record.put(&Context::from_parts([], gaps), dot(actor(2, 1), 1), version());
        record.put(&Context::new(), dot(actor(3, 1), 1), version());
        assert_eq!(record.prune(&LIMITS, &[]), [actor(1, 1)]);
        assert_eq!(record.seen.entries(), 2);
    }

    #[test]
    fn folding_takes_actor_epochs_that_are_over_and_no_others() {
        let mut record = SiblingsRecord::default();
        put(&mut record, actor(1, 1), 1, true, 1);
        put(&mut record, actor(1, 2), 1, true, 2);
        put(&mut record, actor(2, 1), 1, true, 3);
        put(&mut record, actor(3, 1), 1, true, 4);
        put(&mut record, actor(1, 3), 1, true, 5);
        let actor_epochs = [(NodeId(1), ActorEpoch(3)), (NodeId(2), ActorEpoch(1))];
        let folded = record
            .folded(&actor_epochs, &LIMITS)
            .expect("two epochs of node 1 have ended");
        // Node 3 has reported no actor epoch.
        let kept = [actor(1, 3), actor(2, 1), actor(3, 1)];
        assert_eq!(actors_of(&folded.seen), kept);
        assert_eq!(folded.siblings, record.siblings);
        assert_eq!(folded.folded(&actor_epochs, &LIMITS), None, "nothing is left to fold");
        // An ended actor epoch stays if it has a live sibling.
        let over = [(NodeId(1), ActorEpoch(4))];
        let folded = record.folded(&over, &LIMITS).expect("two epochs without a sibling");
        assert!(folded.seen.covers(dot(actor(1, 3), 1)));
    }

    #[test]
    fn merging_a_folded_record_with_one_that_missed_it_gives_the_latter() {
        let mut record = SiblingsRecord::default();
        put(&mut record, actor(1, 1), 1, true, 1);
        put(&mut record, actor(1, 2), 1, true, 2);
        let folded = record
            .folded(&[(NodeId(1), ActorEpoch(2))], &LIMITS)
            .expect("an epoch has ended");
        let mut merged = folded.clone();
        merged.merge(&record);
        assert_eq!(merged, record);
        let mut reversed = record.clone();
        reversed.merge(&folded);
        assert_eq!(reversed, record);
    }

    #[test]
    fn a_context_that_folding_made_short_forgets_when_it_grew() {
        let mut record = SiblingsRecord::default();
        put(&mut record, actor(1, 1), 1, true, 1);
        put(&mut record, actor(1, 2), 1, true, 2);
        let limits = ContextLimits {
            timed_from: 1,
            ..LIMITS
        };
        let folded = record
            .folded(&[(NodeId(1), ActorEpoch(2))], &limits)
            .expect("an epoch has ended");
        assert!(folded.growth.is_empty() && !record.growth.is_empty());
    }
}
