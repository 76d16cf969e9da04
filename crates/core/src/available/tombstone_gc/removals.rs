//! The last step of tombstone GC: removal of the dead records that all replicas have agreed on. It goes a chunk at a
//! time, since each record is read on the node's thread while clients wait.

use std::collections::VecDeque;

use crate::available::tombstone_gc::batch::AGED_ENTRIES_MAX;
use crate::available::tombstone_gc::local_data::Copies;
use crate::base::id::{Epoch, Place};
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::site::Site;
use crate::site::backlog::Account;

const CHUNK_RECORDS: usize = 128;
/// Most chunks that wait for the store.
const BEGUN_MAX: usize = 4;
/// A chunk counts as done after this long, in milliseconds: its progress is judged by whether its first record is busy,
/// and clients may keep that busy for ever.
const BEGUN_MS_MAX: u64 = 1_000;
/// The time between two chunks on a node that has nothing else to do, in milliseconds.
const GAP_MS: u64 = 1;
/// How soon to look again whether the store has caught up, in milliseconds.
const AGAIN_MS: u64 = 5;

#[derive(Debug)]
struct Chunk {
    place: Place,
    /// An agreement holds for one epoch (version of the partition in the ring) only.
    epoch: Epoch,
    entries: Vec<(RecordKey, u128)>,
}

#[derive(Debug, Default)]
pub(super) struct Removals {
    waiting: VecDeque<Chunk>,
    /// The first record of each chunk that is being removed, and when the chunk counts as done at the latest.
    begun: Vec<(RecordKey, Time)>,
    due: Time,
}

impl Removals {
    pub(super) fn add(&mut self, place: Place, entries: &[(RecordKey, u128)], site: &Site) {
        let epoch = site.routing.epoch_at(place);
        let chunks = entries.chunks(CHUNK_RECORDS).map(<[_]>::to_vec);
        (self.waiting).extend(chunks.map(|entries| Chunk { place, epoch, entries }));
    }

    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// True if so many removals wait that this replica should confirm no further batch. That slows the primary
    /// replicas, which propose the batches, down to its pace.
    pub(super) fn is_behind(&self) -> bool {
        self.waiting.len() * CHUNK_RECORDS > AGED_ENTRIES_MAX
    }

    pub(super) fn due(&self) -> Time {
        if self.is_idle() { Time::NEVER } else { self.due }
    }

    /// Removes one chunk, if the store has room for it.
    pub(super) fn advance(&mut self, copies: &mut impl Copies, site: &mut Site) {
        if self.is_idle() {
            return;
        }
        let now = site.now.time;
        self.begun
            .retain(|(key, until)| now < *until && copies.is_busy_with(key));
        if self.begun.len() >= BEGUN_MAX || site.backlog.is_full(Account::Copied) {
            self.due = now.plus_ms(AGAIN_MS);
            return;
        }
        self.due = now.plus_ms(GAP_MS);
        if let Some(chunk) = self.waiting.pop_front()
            && site.routing.is_in_time(chunk.epoch, chunk.place)
        {
            self.begun.push((chunk.entries[0].0.clone(), now.plus_ms(BEGUN_MS_MAX)));
            copies.collect(chunk.entries, site);
        }
    }
}
