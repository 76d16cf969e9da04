//! Quarantine of a restored (*regressed*) disk. It may hold records that were since deleted and collected everywhere,
//! and merging them would resurrect them. So before it deals with any peer, the node learns the other replicas'
//! *generations* (numbered rounds of tombstone GC), and finds every *place* (one partition of one bucket) whose
//! generation it had not reached. A replica on disk is then marked as outdated, and any other copy is removed.
//!
//! ```text
//! regressed ──for every place, a complete replica reported its generation──▶ known ──cleanup is done──▶ settled
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::available::cleanup::Cleanup;
use crate::base::id::{Epoch, NodeId, Place};
use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::Ring;
use crate::model::bucket::{Conflict, Mode, StorageClass};
use crate::model::storage::Generation;
use crate::protocol::message::Generations;
use crate::site::Site;

#[derive(Debug, Default)]
pub(crate) struct Quarantine {
    /// The quarantine is in progress.
    is_open: bool,
    /// The data directory is new, so it holds no obsolete records and nothing is removed.
    is_new: bool,
    /// Places for which no complete replica has reported, each with the replicas that have not answered at all.
    unknown: BTreeMap<Place, BTreeSet<NodeId>>,
    /// Places for which another replica has reported a generation.
    heard: BTreeSet<Place>,
    /// Places whose records here are older than what was collected, with the generation to take over.
    behind: BTreeMap<Place, Generation>,
    /// Places for which this node had hints when it started.
    kept: BTreeSet<Place>,
}

impl Quarantine {
    /// Starts the quarantine: every shared place is in doubt, and so are the hints of the places in `kept`.
    pub(crate) fn open(&mut self, is_new: bool, kept: BTreeSet<Place>, site: &Site) {
        self.is_open = true;
        self.is_new = is_new;
        self.kept = kept;
        self.ask_about(|_| true, site);
    }

    /// The disk's ring was outdated too: asks the current replicas about the places that have changed.
    pub(crate) fn on_ring(&mut self, before: &Ring, site: &Site) {
        if self.is_open {
            let has_changed = |place| before.epoch_of(place) != site.routing.ring().epoch_of(place);
            self.unknown.retain(|place, replicas| {
                replicas.retain(|replica| site.peers.is_known(*replica));
                !has_changed(*place) && !replicas.is_empty()
            });
            self.ask_about(has_changed, site);
        }
    }

    fn ask_about(&mut self, is_asked: impl Fn(Place) -> bool, site: &Site) {
        for bucket in site.catalog.iter() {
            if bucket.mode != Mode::Available
                || (active(Mutant::OldMemoryHintKept) && bucket.storage == StorageClass::Memory)
            {
                continue;
            }
            for partition in site.routing.partitions().all() {
                let place = (partition, bucket.id);
                let replicas = site.routing.replicas(place);
                let others = replicas
                    .iter()
                    .map(|replica| replica.node)
                    .filter(|&node| site.peers.is_known(node));
                let others: BTreeSet<NodeId> = others.collect();
                // Memory buckets are in doubt too: this node may have delivered an old hint from its disk to itself.
                let is_concerned = site.routing.is_to_hold(place) || self.kept.contains(&place);
                if is_concerned && is_asked(place) && !others.is_empty() {
                    self.unknown.insert(place, others);
                }
            }
        }
    }

    /// True while this node does not know what was collected.
    #[must_use]
    pub(crate) fn is_open(&self) -> bool {
        self.is_open
    }

    /// Replicas whose report is still needed.
    #[must_use]
    pub(crate) fn waits_for(&self) -> BTreeSet<NodeId> {
        self.unknown.values().flatten().copied().collect()
    }

    /// Handles another replica's report of what was collected. Returns the places that it shows to be outdated.
    pub(crate) fn on_generations(&mut self, from: NodeId, collected: &Generations, site: &Site) -> Vec<Place> {
        let mut outdated = Vec::new();
        // Ignore a peer with a newer ring. It is asked again once this node knows the current replicas.
        let theirs = site.peers.ring_number_of(from);
        if !self.is_open || theirs > site.routing.ring_epoch().number {
            return outdated;
        }
        let epochs: BTreeMap<Place, Epoch> = collected
            .epochs
            .iter()
            .map(|&(p, b, epoch)| ((p, b), Epoch(epoch)))
            .collect();
        for &(partition, bucket, generation) in &collected.known {
            let place = (partition, bucket);
            // Only the report of a current replica counts.
            if !site.routing.is_replica(from, place) {
                continue;
            }
            self.heard.insert(place);
            let known = self.behind.get(&place).copied();
            let known = known.unwrap_or(site.generation(partition, bucket)).pinned;
            if generation > known && is_concerned(place, site) {
                let epoch = epochs.get(&place).copied().unwrap_or_default();
                let pinned = generation;
                let collected = generation;
                self.behind.insert(
                    place,
                    Generation {
                        pinned,
                        collected,
                        epoch,
                    },
                );
                let is_lww = || site.bucket(bucket).is_some_and(|it| it.conflict == Conflict::Lww);
                let is_in_memory = || site.class_of(bucket) == StorageClass::Memory;
                let is_spared = active(Mutant::NoQuarantine)
                    || (active(Mutant::OldRecordsStayInMemory) && is_in_memory())
                    || (active(Mutant::OldLwwRecordsStay) && is_lww());
                if !self.is_new && !is_spared {
                    outdated.push(place);
                }
            }
        }
        let rebuilding: BTreeSet<Place> = collected.rebuilding.iter().copied().collect();
        self.unknown.retain(|place, replicas| {
            let was_there = theirs >= site.routing.epoch_at(*place).0 && replicas.remove(&from);
            let is_known = was_there && !rebuilding.contains(place);
            !is_known && !replicas.is_empty()
        });
        outdated
    }

    /// True if another replica has reported a generation of the place, so records of it may have been collected.
    #[must_use]
    pub(crate) fn is_collected(&self, place: Place) -> bool {
        self.heard.contains(&place)
    }

    /// Once nothing is left to learn or remove: the generations to take over.
    pub(crate) fn take_known(&mut self, cleanup: &Cleanup, site: &Site) -> Option<BTreeMap<Place, Generation>> {
        // Wait while any member has a newer ring, even one whose connection has broken since: its ring may name
        // replicas that this node has not asked.
        let members = site.routing.members().iter().map(|member| member.id);
        let mut members = members.filter(|peer| !active(Mutant::SettlesOnOldRing) || site.peers.is_up(*peer));
        let is_ahead = |peer| site.peers.ring_number_of(peer) > site.routing.ring_epoch().number;
        let is_clear = self.behind.keys().all(|place| cleanup.is_clear(*place));
        if !self.is_open || !self.unknown.is_empty() || !is_clear || members.any(is_ahead) {
            return None;
        }
        self.is_open = false;
        Some(std::mem::take(&mut self.behind))
    }
}

/// True if this node holds a place or may have hints for it, so that tombstone GC waits for it there.
fn is_concerned(place: Place, site: &Site) -> bool {
    site.routing.part(place).is_some_and(|part| part.names(site.id))
}
