//! Connects tombstone GC, quarantine and cleanup to the local replica and the hints. *Quarantine* is the state of a
//! node whose disk was restored from an older copy: it learns how far tombstone GC has come (the *generation*) in each
//! *place*, one partition of one bucket, and sets its outdated records aside. Then it has *settled*.

use std::sync::Arc;

use super::Node;
use crate::available::hinted_handoff::Hints;
use crate::available::replica::LocalReplica;
use crate::available::tombstone_gc::Copies;
use crate::base::id::{NodeId, Place, Token};
use crate::base::time::Hlc;
use crate::model::causality::ActorEpochs;
use crate::model::key::RecordKey;
use crate::model::storage::StoreReply;
use crate::protocol::tombstone_gc::GcMessage;
use crate::site::Site;
use crate::site::change::Change;

/// The local replica and the hints.
struct Held<'a> {
    local_replica: &'a mut LocalReplica,
    hints: &'a Hints,
}

impl Copies for Held<'_> {
    fn is_busy_with(&self, key: &RecordKey) -> bool {
        self.local_replica.is_busy_with(key)
    }

    fn cleared_at(&self, key: &RecordKey) -> Hlc {
        self.local_replica.cleared_at(key)
    }

    fn is_clear_of_hints(&self, place: Place, site: &Site) -> bool {
        self.hints.is_clear(place, site)
    }

    fn fold(&mut self, records: Vec<(RecordKey, u128)>, actor_epochs: &Arc<ActorEpochs>, site: &mut Site) {
        self.local_replica.fold(records, actor_epochs, site);
    }

    fn gc(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site) {
        site.record_collected(&records);
        self.local_replica.gc(records, Change::Gc, site);
    }

    fn collect(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site) {
        site.record_collected(&records);
        self.local_replica.gc(records, Change::Collect, site);
    }

    fn clear_out(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site) {
        self.local_replica.clear_out(records, site);
    }
}

impl Node {
    pub(super) fn advance_gc(&mut self) {
        let mut held = Held {
            local_replica: &mut self.local_replica,
            hints: &self.hints,
        };
        self.tombstone_gc.advance(&mut held, &mut self.site);
    }

    pub(super) fn on_gc_message(&mut self, from: NodeId, message: GcMessage) {
        let mut held = Held {
            local_replica: &mut self.local_replica,
            hints: &self.hints,
        };
        self.tombstone_gc.on_message(from, message, &mut held, &mut self.site);
    }

    /// Handles a store reply, or returns it if it is for neither tombstone GC nor cleanup.
    pub(super) fn on_stored_for_gc(&mut self, token: Token, reply: StoreReply) -> Option<StoreReply> {
        let mut held = Held {
            local_replica: &mut self.local_replica,
            hints: &self.hints,
        };
        let reply = self.tombstone_gc.on_stored(token, reply, &mut held, &mut self.site)?;
        let unclaimed = self.cleanup.on_stored(token, reply, &mut held, &mut self.site);
        if unclaimed.is_none() {
            self.on_cleaned();
        }
        unclaimed
    }

    /// This node's disk is not the one it had, and may hold records that all others have collected since. The node must
    /// find out before it reports that it has settled.
    pub(super) fn begin_settling(&mut self) {
        // A new data directory has no old records, so the node settles at once. It still learns the GC generations, for
        // which other nodes may ask it.
        let is_new = !self.boots.has_a_past();
        let kept = self.hints.old_places(&self.site);
        self.quarantine.open(is_new, kept, &self.site);
        self.site.is_unsettled = !is_new;
        if is_new {
            self.boots.settle(&mut self.site);
            self.boots.ask_generations(true);
        } else {
            self.boots.learn(&mut self.site);
        }
    }

    /// The places whose GC generation this node may not know: all of its own in quarantine, else those being rebuilt.
    pub(super) fn unsure_of(&self) -> Vec<Place> {
        if self.quarantine.is_open() {
            return self.site.routing.own_places();
        }
        self.site.replica_states.rebuilding().collect()
    }

    /// Ends the quarantine of an old disk, once the peers have said what tombstone GC has collected.
    pub(super) fn advance_settling(&mut self) {
        let Some(collected) = self.quarantine.take_known(&self.cleanup, &self.site) else {
            return;
        };
        let was_behind = self.site.is_unsettled;
        if was_behind {
            // Old hints are dropped before the new generations are stored, or after a restart they would pass for
            // current ones.
            let quarantine = &self.quarantine;
            self.hints
                .drop_old(|place| quarantine.is_collected(place), &mut self.site);
        }
        for ((partition, bucket), known) in collected {
            let place = (partition, bucket);
            if known.pinned <= self.site.generation(partition, bucket).pinned {
                continue;
            }
            self.site.keep_generation(partition, bucket, known);
            // Records that arrived before the disk was known to be old were put aside with the rest, so the place is
            // rebuilt.
            if was_behind && self.site.routing.is_replica(self.site.id, place) {
                self.begin_rebuild(place);
            }
        }
        self.boots.ask_generations(false);
        if !was_behind {
            return;
        }
        self.site.is_unsettled = false;
        self.boots.settle(&mut self.site);
    }
}
