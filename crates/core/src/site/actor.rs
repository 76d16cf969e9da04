//! This node's life: who stamps its dots. A life continues after a restart only if it was stopped cleanly and more than half of
//! the peers confirm that nothing happened since; a failed commit or damage on the disk ends it. What contexts say never does:
//! they come from clients.

use crate::base::id::{ActorEpoch, ActorId, NodeId};
use crate::base::limits::CONTEXT_ENTRIES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::numbers::Numbers;
use crate::base::time::{Hlc, HlcClock, Wall};
use crate::model::causality::{Context, Dot, Record, Timestamp};
use crate::model::storage::CleanMarker;

/// Ranges of key epochs that are remembered as collected; with more a new life begins, of which none was.
const COLLECTED_RANGES_MAX: usize = 100_000;

/// An actor that would have to count further stamps no more. No node stamps a key this often: a context that says so was forged,
/// and one more would be too much for a counter.
const COUNTER_MAX: u64 = 1 << 62;

/// Leads from a random life to one that is as good as random.
const SUCCESSOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// Which actor the next dot of a key continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lineage {
    /// This node is a replica: its record names all that it ever stamped for the key.
    Record,
    /// This node keeps the key for a replica, and remembers this dot as the last that it stamped for it. What it stamped may have been
    /// handed over and forgotten here, and come back in part with what others keep: nothing but the dot tells.
    Kept(Option<Dot>),
}

/// Stamps dots and timestamps.
#[derive(Debug)]
pub struct Stamper {
    node: NodeId,
    actor_epoch: ActorEpoch,
    key_epoch: u64,
    /// Counter of timestamps, which have no record of their own to count in.
    timestamps: u64,
    has_stamped: bool,
    /// Key epochs of this life whose record was collected, or whose entry was pruned: none of them stamps again.
    collected: Numbers,
    /// Key epochs that stamped for other replicas: what they stamped may be known here in part. If this node becomes a replica itself, it does not
    /// go on with them.
    stood_in: Numbers,
    /// It has stamped a record that no stop leaves: of a memory bucket.
    stamps_in_memory: bool,
    /// The life before the clean stop may still go on in place of this one.
    may_resume: bool,
}

impl Stamper {
    /// A new life.
    #[must_use]
    pub fn new(node: NodeId, actor_epoch: ActorEpoch) -> Self {
        Self {
            node,
            actor_epoch,
            key_epoch: 0,
            timestamps: 0,
            has_stamped: false,
            collected: Numbers::default(),
            stood_in: Numbers::default(),
            stamps_in_memory: false,
            may_resume: false,
        }
    }

    /// The current life.
    #[must_use]
    pub fn actor_epoch(&self) -> ActorEpoch {
        self.actor_epoch
    }

    /// The current life, if no other life of this node can stamp any more.
    #[must_use]
    pub fn settled_actor_epoch(&self) -> Option<ActorEpoch> {
        let may_change = self.may_resume && !self.has_stamped;
        (!may_change).then_some(self.actor_epoch)
    }

    /// Peers may confirm that the life before the clean stop goes on.
    pub fn await_resumption(&mut self) {
        self.may_resume = true;
    }

    /// Ends the current life. Whoever has stamped since its start goes back to none before it, whatever peers may confirm
    /// yet: it may have said that they are over.
    pub fn begin(&mut self, actor_epoch: ActorEpoch) {
        *self = Self {
            may_resume: self.may_resume,
            has_stamped: self.has_stamped,
            ..Self::new(self.node, actor_epoch)
        };
    }

    /// Goes on with the life that was stopped cleanly, unless something was stamped under the new one already.
    /// Says whether it does.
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

    /// What a clean stop writes.
    #[must_use]
    pub fn marker(&self, hlc: Hlc, incarnation: u64) -> CleanMarker {
        // Which key epochs were collected is not kept, and records in memory are not either: a client's context may bring back a part
        // of what these actors had stamped. The next boot goes on with a life of which nothing is gone.
        let is_whole = self.collected.is_empty() && self.stood_in.is_empty() && !self.stamps_in_memory;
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

    /// The next dot for a key of which `seen` is all that this replica knows. An actor continues only on a record that
    /// holds an entry of it: otherwise an older, handed-off dot of our own could be covered by the new one (riak_kv #679).
    /// One that was collected or pruned never does: a client's context may bring back a part of what it had stamped, and the next
    /// number after that part was used.
    pub fn next_dot(&mut self, seen: &Context, lineage: Lineage) -> Dot {
        self.has_stamped = true;
        let mine = |actor: &ActorId| {
            let is_of_this_actor_epoch = actor.node == self.node && actor.actor_epoch == self.actor_epoch;
            // Behind a forged gap each new dot is one more entry. Pruning takes them out once another actor has replaced them.
            let is_sound = || seen.highest(*actor) < COUNTER_MAX && seen.entries_of(*actor) < CONTEXT_ENTRIES_MAX;
            is_of_this_actor_epoch && !self.collected.contains(actor.key_epoch) && is_sound()
        };
        let continued = match lineage {
            Lineage::Kept(last) => last.map(|dot| dot.actor).filter(mine),
            Lineage::Record => {
                let from_vector = seen.vector().iter().map(|entry| entry.0);
                from_vector
                    .chain(seen.dots().iter().map(|dot| dot.actor))
                    .filter(mine)
                    .filter(|actor| !self.stood_in.contains(actor.key_epoch) || active(Mutant::OwnDotAgain))
                    .max()
            }
        };
        let actor = continued.unwrap_or_else(|| self.new_actor(seen));
        if lineage != Lineage::Record {
            self.stood_in.insert(actor.key_epoch);
        }
        let last = match lineage {
            Lineage::Kept(Some(last)) if last.actor == actor => last.counter,
            Lineage::Kept(_) | Lineage::Record => 0,
        };
        Dot {
            actor,
            counter: seen.highest(actor).max(last) + 1,
        }
    }

    /// An actor that the context does not name yet: one that it names before its key epoch was made up, and what it stamps would count as
    /// replaced.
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
    pub fn next_timestamp(&mut self, clock: &mut HlcClock, wall: Wall, floor: Hlc) -> Timestamp {
        self.timestamp_at(clock.stamp(wall, floor))
    }

    /// A timestamp of a reading that was stamped for it.
    pub fn timestamp_at(&mut self, hlc: Hlc) -> Timestamp {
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

    /// The dot that was stamped last is of a record in memory.
    pub fn note_stamped_in_memory(&mut self) {
        self.stamps_in_memory = true;
    }

    /// True if a record may hold a dot of this life.
    #[must_use]
    pub fn has_stamped_dots(&self) -> bool {
        self.key_epoch > 0
    }

    /// A record was collected: the actors that stamped it stamp no more.
    pub fn note_collected(&mut self, record: &Record) {
        let Record::Siblings(record) = record else { return };
        let actors = record.seen.vector().iter().map(|entry| entry.0);
        for actor in actors.chain(record.seen.dots().iter().map(|dot| dot.actor)) {
            self.note_gone(actor);
        }
    }

    /// An actor's entry is gone from a record that goes on: it stamps no more.
    pub fn note_gone(&mut self, actor: ActorId) {
        if actor.node != self.node {
            return;
        }
        if actor.actor_epoch == self.actor_epoch {
            self.collected.insert(actor.key_epoch);
        } else if self.may_resume {
            // The life before the stop would go on without knowing: it is over.
            self.has_stamped = true;
        }
    }

    /// True if too many key epochs of this life were collected to go on remembering them: a new one is due.
    #[must_use]
    pub fn is_worn(&self) -> bool {
        self.collected.ranges() + self.stood_in.ranges() > COLLECTED_RANGES_MAX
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

    /// It had stamped for a replica that was away, handed that over, and then got the partition itself, from a replica that knew a part of it.
    #[test]
    fn who_becomes_a_replica_does_not_go_on_where_it_stood_in() {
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
    fn a_actor_epoch_resumes_only_before_anything_was_stamped() {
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
    }

    /// Collected after two writes; then a client that had read between them put with its old context at another replica. The
    /// actor went on from there: its second dot named two writes, and a context that had seen the first covered the second.
    #[test]
    fn an_actor_whose_record_was_collected_never_stamps_again() {
        let mut stamper = stamper();
        let mut record = SiblingsRecord::default();
        let first = stamper.next_dot(&record.seen, Lineage::Record);
        record.seen.insert(first);
        let after_first = record.seen.clone();
        record.seen.insert(stamper.next_dot(&record.seen, Lineage::Record));
        stamper.note_collected(&Record::Siblings(record));
        assert_ne!(stamper.next_dot(&after_first, Lineage::Record).actor, first.actor);
    }

    /// The stop lost the record; a client put with an old context of it, and the actor went on from there.
    #[test]
    fn a_actor_epoch_that_stamped_in_memory_does_not_go_on_after_a_stop() {
        let mut stamper = stamper();
        stamper.next_dot(&Context::new(), Lineage::Record);
        assert_eq!(stamper.marker(Hlc::ZERO, 1).actor_epoch, ActorEpoch(7));
        stamper.note_stamped_in_memory();
        assert_ne!(stamper.marker(Hlc::ZERO, 1).actor_epoch, ActorEpoch(7));
        stamper.begin(ActorEpoch(8));
        assert_eq!(
            stamper.marker(Hlc::ZERO, 1).actor_epoch,
            ActorEpoch(8),
            "which has stamped nothing yet"
        );
    }

    #[test]
    fn a_actor_epoch_is_settled_once_no_earlier_one_can_go_on() {
        let mut stamper = stamper();
        assert_eq!(stamper.settled_actor_epoch(), Some(ActorEpoch(7)));
        stamper.await_resumption();
        stamper.begin(ActorEpoch(8));
        assert_eq!(stamper.settled_actor_epoch(), None, "the one before the stop may go on");
        stamper.next_dot(&Context::new(), Lineage::Record);
        assert_eq!(stamper.settled_actor_epoch(), Some(ActorEpoch(8)));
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

    /// A client's context had named the last counter there is: the next dot had no number, and the key could not be written.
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
