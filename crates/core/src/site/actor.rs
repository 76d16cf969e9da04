//! Gives writes their dots and timestamps ("stamps" them), so that no dot is ever issued twice. A dot is a counter and
//! an *actor*: this node, its *actor epoch* (a random id, new after a crash), and a *key epoch* (new whenever the node
//! writes a key whose record has no actor that it may continue). An actor epoch survives a restart only after a clean
//! stop, and if a majority of the peers confirm that nothing happened since. A failed commit or disk corruption ends
//! it. A context from a client never does.
//!
//! The owner of a counter's share is an actor too. Its key epoch counts how often this node has lost steps of its
//! shares in the partition.

use crate::base::id::{ActorEpoch, ActorId, NodeId, Place};
use crate::base::limits::CONTEXT_ENTRIES_MAX;
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::numbers::Numbers;
use crate::base::time::{Hlc, HlcClock, Wall};
use crate::model::causality::{Context, Dot, Record, Timestamp};
use crate::model::storage::CleanMarker;

/// Most ranges of collected key epochs that are remembered. Beyond this a new actor epoch begins, with none collected.
const COLLECTED_RANGES_MAX: usize = 100_000;

/// An actor stops stamping at this counter. No node stamps a key this often, so a context that says so was forged, and
/// must not make the counter overflow.
const COUNTER_MAX: u64 = 1 << 62;

/// An odd multiplier that derives the next actor epoch from a random one, as good as at random.
const SUCCESSOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// Which actor the next dot of a key continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lineage {
    /// This node is a replica: its record names all that it ever stamped for the key.
    Record,
    /// This node is a fallback (it keeps writes as hints for a replica that is down), and this is the last dot that it
    /// remembers stamping for the key. Its hints may have been delivered, deleted, and come back in part through other
    /// nodes' hints, so only this dot can be trusted.
    Kept(Option<Dot>),
}

/// Stamps dots and timestamps.
#[derive(Debug)]
pub struct Stamper {
    node: NodeId,
    actor_epoch: ActorEpoch,
    /// The last key epoch that was issued.
    key_epoch: u64,
    /// Counter of timestamps, which have no record of their own to count in.
    timestamps: u64,
    /// Once true, the actor epoch from before the clean stop can't resume.
    has_stamped: bool,
    /// Key epochs of this actor epoch whose record was collected or whose entry was pruned: none of them stamps again.
    collected: Numbers,
    /// Key epochs used while this node stood in for a replica that was down. Their dots may be only partly known here,
    /// so this node does not continue them if it becomes a replica.
    as_fallback: Numbers,
    /// This actor epoch has stamped a record of a memory bucket, which no restart preserves.
    stamps_in_memory: bool,
    /// The key epoch of this node's shares in each partition where it is not 0.
    share_epochs: FastMap<Place, u64>,
    /// The actor epoch from before the clean stop may still resume in place of this one.
    may_resume: bool,
}

impl Stamper {
    /// Starts a new actor epoch.
    #[must_use]
    pub fn new(node: NodeId, actor_epoch: ActorEpoch) -> Self {
        Self {
            node,
            actor_epoch,
            key_epoch: 0,
            timestamps: 0,
            has_stamped: false,
            collected: Numbers::default(),
            as_fallback: Numbers::default(),
            stamps_in_memory: false,
            share_epochs: FastMap::default(),
            may_resume: false,
        }
    }

    #[must_use]
    pub fn actor_epoch(&self) -> ActorEpoch {
        self.actor_epoch
    }

    /// The current actor epoch, if no other epoch of this node can stamp any more.
    #[must_use]
    pub(crate) fn settled_actor_epoch(&self) -> Option<ActorEpoch> {
        let may_change = self.may_resume && !self.has_stamped;
        (!may_change).then_some(self.actor_epoch)
    }

    /// Peers may yet confirm that the actor epoch from before the clean stop can resume.
    pub(crate) fn await_resumption(&mut self) {
        self.may_resume = true;
    }

    /// Ends the current actor epoch. The one from before the clean stop ends with it, whatever peers confirm later: the
    /// disk may have lost some of its writes too.
    pub fn begin(&mut self, actor_epoch: ActorEpoch) {
        *self = Self {
            has_stamped: true,
            ..Self::new(self.node, actor_epoch)
        };
    }

    /// Resumes the cleanly stopped actor epoch, unless the new one has already stamped something. True if it resumes.
    pub fn resume(&mut self, marker: &CleanMarker) -> bool {
        if self.has_stamped {
            return false;
        }
        self.may_resume = false;
        self.actor_epoch = marker.actor_epoch;
        self.key_epoch = marker.key_epoch;
        self.timestamps = marker.key_epoch;
        true
    }

    /// The state that a clean stop writes to disk, from which `resume` continues after the next start.
    #[must_use]
    pub fn marker(&self, hlc: Hlc, incarnation: u64) -> CleanMarker {
        // Neither the collected key epochs nor records in memory survive a stop, and a client's context may bring back
        // part of what those actors stamped. So the next boot gets an actor epoch that has lost nothing.
        let is_whole = self.collected.is_empty()
            && self.as_fallback.is_empty()
            && self.share_epochs.is_empty()
            && !self.stamps_in_memory;
        let actor_epoch = if is_whole {
            self.actor_epoch
        } else {
            ActorEpoch(self.actor_epoch.0.wrapping_mul(SUCCESSOR) ^ self.key_epoch)
        };
        CleanMarker {
            actor_epoch,
            key_epoch: self.key_epoch.max(self.timestamps),
            hlc,
            incarnation,
        }
    }

    /// The next dot for a key, given all that this replica has `seen` of it. An actor continues only on a record that
    /// has an entry for it; otherwise the new dot could cover an older one of ours that was handed off (riak_kv #679).
    /// A collected or pruned actor never continues: a client's context may bring back part of its dots, and the counter
    /// after that part is already used.
    pub(crate) fn next_dot(&mut self, seen: &Context, lineage: Lineage) -> Dot {
        self.has_stamped = true;
        let mine = |actor: &ActorId| {
            let is_of_this_actor_epoch = actor.node == self.node && actor.actor_epoch == self.actor_epoch;
            // An actor with too many entries stops: after a forged gap in its counters, each new dot is one more entry.
            // Pruning removes them once another actor has replaced them.
            let is_valid = || seen.highest(*actor) < COUNTER_MAX && seen.entries_of(*actor) < CONTEXT_ENTRIES_MAX;
            is_of_this_actor_epoch && !self.collected.contains(actor.key_epoch) && is_valid()
        };
        let continued = match lineage {
            Lineage::Kept(last) => last.map(|dot| dot.actor).filter(mine),
            Lineage::Record => {
                let from_vector = seen.vector().iter().map(|entry| entry.0);
                from_vector
                    .chain(seen.dots().iter().map(|dot| dot.actor))
                    .filter(mine)
                    .filter(|actor| !self.as_fallback.contains(actor.key_epoch) || active(Mutant::OwnDotAgain))
                    .max()
            }
        };
        let actor = continued.unwrap_or_else(|| self.new_actor(seen));
        if lineage != Lineage::Record {
            self.as_fallback.insert(actor.key_epoch);
        }
        let last = match lineage {
            Lineage::Kept(Some(last)) if last.actor == actor => last.counter,
            Lineage::Kept(_) | Lineage::Record => 0,
        };
        let dot = Dot {
            actor,
            counter: seen.highest(actor).max(last) + 1,
        };
        assert!(
            actor.node == self.node && actor.actor_epoch == self.actor_epoch,
            "a node stamps only under its own current actor epoch"
        );
        debug_assert!(
            !seen.covers(dot) || active(Mutant::CoversOffByOne),
            "a new write does not count as replaced already"
        );
        dot
    }

    /// An actor that the context does not name yet. An entry for a key epoch not yet issued is forged, and would make
    /// that actor's writes count as already replaced.
    fn new_actor(&mut self, seen: &Context) -> ActorId {
        loop {
            self.key_epoch += 1;
            let actor = ActorId {
                node: self.node,
                actor_epoch: self.actor_epoch,
                key_epoch: self.key_epoch,
            };
            if seen.highest(actor) == 0 {
                return actor;
            }
        }
    }

    /// The next timestamp: above the wall clock, everything this node has seen, and `floor`.
    pub(crate) fn next_timestamp(&mut self, clock: &mut HlcClock, wall: Wall, floor: Hlc) -> Timestamp {
        self.timestamp_at(clock.stamp(wall, floor))
    }

    /// A timestamp for a clock reading that was taken for it.
    pub(crate) fn timestamp_at(&mut self, hlc: Hlc) -> Timestamp {
        self.has_stamped = true;
        self.timestamps += 1;
        let actor = ActorId {
            node: self.node,
            actor_epoch: self.actor_epoch,
            key_epoch: 0,
        };
        Timestamp {
            hlc,
            dot: Dot {
                actor,
                counter: self.timestamps,
            },
        }
    }

    /// The actor whose shares this node may extend in a partition.
    #[must_use]
    pub(crate) fn share_owner(&self, place: Place) -> ActorId {
        ActorId {
            node: self.node,
            actor_epoch: self.actor_epoch,
            key_epoch: self.share_epochs.get(&place).copied().unwrap_or(0),
        }
    }

    /// A share of this node has come from elsewhere with steps that the local record lacked. Still later steps may
    /// exist, so its owner extends no more shares.
    pub(crate) fn record_share_returned(&mut self, owner: ActorId, place: Place) {
        if owner == self.share_owner(place) {
            self.share_epochs.insert(place, owner.key_epoch + 1);
        } else if self.may_resume && owner.actor_epoch != self.actor_epoch {
            // The actor epoch from before the stop would resume without knowing this, so it ends.
            self.has_stamped = true;
        }
    }

    /// Records that the last dot belongs to a record of a memory bucket.
    pub(crate) fn record_stamped_in_memory(&mut self) {
        self.stamps_in_memory = true;
    }

    /// True if a record may hold a dot of this actor epoch.
    #[must_use]
    pub(crate) fn has_stamped_dots(&self) -> bool {
        self.key_epoch > 0
    }

    /// Records that tombstone GC has removed a record. This node's actors in it must never stamp again.
    pub(crate) fn record_collected(&mut self, record: &Record) {
        let Record::Siblings(record) = record else { return };
        let actors = record.seen.vector().iter().map(|entry| entry.0);
        for actor in actors.chain(record.seen.dots().iter().map(|dot| dot.actor)) {
            self.record_gone(actor);
        }
    }

    /// An actor's entry was dropped from a live record: the actor stamps no more.
    pub(crate) fn record_gone(&mut self, actor: ActorId) {
        if actor.node != self.node {
            return;
        }
        if actor.actor_epoch == self.actor_epoch {
            self.collected.insert(actor.key_epoch);
        } else if self.may_resume {
            // The actor epoch from before the stop would resume without knowing this, so it ends.
            self.has_stamped = true;
        }
    }

    /// True if too many key epochs were collected to keep remembering them: a new actor epoch is due.
    #[must_use]
    pub(crate) fn is_worn(&self) -> bool {
        self.collected.ranges() + self.as_fallback.ranges() > COLLECTED_RANGES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::causality::SiblingsRecord;

    fn stamper() -> Stamper {
        Stamper::new(NodeId(1), ActorEpoch(7))
    }

    #[test]
    fn a_key_without_a_record_gets_an_actor_of_its_own() {
        let mut stamper = stamper();
        let first = stamper.next_dot(&Context::new(), Lineage::Record);
        let second = stamper.next_dot(&Context::new(), Lineage::Record);
        assert_eq!((first.counter, second.counter), (1, 1));
        assert_ne!(first.actor, second.actor);
    }

    #[test]
    fn a_key_with_a_record_of_this_actor_epoch_continues_its_actor() {
        let mut stamper = stamper();
        let first = stamper.next_dot(&Context::new(), Lineage::Record);
        let mut seen = Context::new();
        seen.insert(first);
        assert_eq!(
            stamper.next_dot(&seen, Lineage::Record),
            Dot {
                actor: first.actor,
                counter: 2
            }
        );
    }

    #[test]
    fn a_fallback_continues_only_what_it_stamped_last_on_what_it_still_keeps() {
        let mut stamper = stamper();
        let first = stamper.next_dot(&Context::new(), Lineage::Kept(None));
        let mut seen = Context::new();
        seen.insert(first);
        let second = stamper.next_dot(&seen, Lineage::Kept(Some(first)));
        assert_eq!((second.actor, second.counter), (first.actor, 2));
        // The second was handed over and forgotten here; an older record with the first comes from elsewhere.
        let third = stamper.next_dot(&seen, Lineage::Kept(None));
        assert_ne!(third.actor, first.actor, "or it would be the second again");
    }

    /// The node stamps as a fallback, hands the hint off, then receives the partition from a replica that knows only
    /// part of those dots.
    #[test]
    fn a_fallback_that_becomes_a_replica_does_not_continue_its_key_epochs() {
        let mut stamper = stamper();
        let first = stamper.next_dot(&Context::new(), Lineage::Kept(None));
        let mut seen = Context::new();
        seen.insert(first);
        stamper.next_dot(&seen, Lineage::Kept(Some(first)));
        assert_ne!(stamper.next_dot(&seen, Lineage::Record).actor, first.actor);
    }

    #[test]
    fn a_new_actor_epoch_never_continues_an_old_actor() {
        let mut stamper = stamper();
        let mut seen = Context::new();
        seen.insert(stamper.next_dot(&Context::new(), Lineage::Record));
        stamper.begin(ActorEpoch(8));
        let dot = stamper.next_dot(&seen, Lineage::Record);
        assert_eq!((dot.actor.actor_epoch, dot.counter), (ActorEpoch(8), 1));
    }

    #[test]
    fn an_actor_epoch_resumes_only_before_anything_was_stamped() {
        let marker = CleanMarker {
            actor_epoch: ActorEpoch(3),
            key_epoch: 9,
            hlc: Hlc::ZERO,
            incarnation: 1,
        };
        let mut fresh = stamper();
        assert!(fresh.resume(&marker));
        assert_eq!(
            fresh.next_dot(&Context::new(), Lineage::Record).actor,
            ActorId {
                node: NodeId(1),
                actor_epoch: ActorEpoch(3),
                key_epoch: 10
            }
        );
        let mut used = stamper();
        used.next_dot(&Context::new(), Lineage::Record);
        assert!(!used.resume(&marker));
        let mut damaged = stamper();
        damaged.begin(ActorEpoch(8));
        assert!(!damaged.resume(&marker), "a discarded file may have held its last dots");
    }

    /// The record is collected after two writes; then a client that read between them puts with its old context at
    /// another replica. If the actor continued from there, its second dot would name two writes, and a context that saw
    /// one would cover the other.
    #[test]
    fn an_actor_whose_record_was_collected_never_stamps_again() {
        let mut stamper = stamper();
        let mut record = SiblingsRecord::default();
        let first = stamper.next_dot(&record.seen, Lineage::Record);
        record.seen.insert(first);
        let after_first = record.seen.clone();
        record.seen.insert(stamper.next_dot(&record.seen, Lineage::Record));
        stamper.record_collected(&Record::Siblings(record));
        assert_ne!(stamper.next_dot(&after_first, Lineage::Record).actor, first.actor);
    }

    /// A stop loses the record, and a client then puts with an old context of it: the actor must not continue from
    /// there.
    #[test]
    fn an_actor_epoch_that_stamped_in_memory_does_not_go_on_after_a_stop() {
        let mut stamper = stamper();
        stamper.next_dot(&Context::new(), Lineage::Record);
        assert_eq!(stamper.marker(Hlc::ZERO, 1).actor_epoch, ActorEpoch(7));
        stamper.record_stamped_in_memory();
        assert_ne!(stamper.marker(Hlc::ZERO, 1).actor_epoch, ActorEpoch(7));
        stamper.begin(ActorEpoch(8));
        assert_eq!(
            stamper.marker(Hlc::ZERO, 1).actor_epoch,
            ActorEpoch(8),
            "which has stamped nothing yet"
        );
    }

    #[test]
    fn an_actor_epoch_is_settled_once_no_earlier_one_can_advance() {
        let mut stamper = stamper();
        assert_eq!(stamper.settled_actor_epoch(), Some(ActorEpoch(7)));
        stamper.await_resumption();
        assert_eq!(stamper.settled_actor_epoch(), None, "the one before the stop may go on");
        stamper.next_dot(&Context::new(), Lineage::Record);
        assert_eq!(stamper.settled_actor_epoch(), Some(ActorEpoch(7)));
        stamper.begin(ActorEpoch(9));
        assert_eq!(stamper.settled_actor_epoch(), Some(ActorEpoch(9)));
        let before_the_stop = CleanMarker {
            actor_epoch: ActorEpoch(3),
            key_epoch: 9,
            hlc: Hlc::ZERO,
            incarnation: 1,
        };
        assert!(!stamper.resume(&before_the_stop), "it was said to be over");
    }

    /// A client's context that names the highest possible counter must not make the key unwritable.
    #[test]
    fn a_context_that_says_it_has_seen_all_of_an_actor_does_not_silence_the_node() {
        let mut stamper = stamper();
        let first = stamper.next_dot(&Context::new(), Lineage::Record);
        let coming = ActorId {
            key_epoch: first.actor.key_epoch + 1,
            ..first.actor
        };
        let forged = Context::from_parts([(first.actor, u64::MAX), (coming, 7)], []);
        let dot = stamper.next_dot(&forged, Lineage::Record);
        assert_eq!((dot.actor, dot.counter), (coming, 8), "what is there goes on above it");
        let forged = Context::from_parts([(first.actor, u64::MAX), (coming, u64::MAX)], []);
        let dot = stamper.next_dot(&forged, Lineage::Record);
        assert!(dot.counter == 1 && !forged.covers(dot), "{dot:?}");
        let unborn = ActorId {
            key_epoch: dot.actor.key_epoch + 1,
            ..dot.actor
        };
        let forged = Context::from_parts([(unborn, u64::MAX)], []);
        let dot = stamper.next_dot(&forged, Lineage::Record);
        assert!(dot.counter == 1 && !forged.covers(dot), "{dot:?}");
    }
}
