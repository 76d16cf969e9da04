//! The participant's side of tombstone GC: each replica confirms that it holds exactly the given records, pins them,
//! and removes them once all replicas have pinned. Its GC generations are durable, so a node whose generation is below
//! one under which another replica has collected must be running on an older disk.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::available::tombstone_gc::local_data::Copies;
use crate::base::id::{Epoch, NodeId, OpId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::bucket::StorageClass;
use crate::model::causality::codec::record_hash;
use crate::model::key::{FIELD_PREFIX, RecordKey};
use crate::model::storage::{Direction, Generation, Range, ScanPage, StoreOp, StoreReply};
use crate::protocol::message::Message;
use crate::protocol::tombstone_gc::GcMessage;
use crate::site::Site;

/// Most entries in one request.
pub(crate) const ENTRIES_MAX: usize = 256;
/// Most requests checked at a time; further ones are dropped, and retried.
const CHECKS_MAX: usize = 64;
/// How long a pin lasts, in milliseconds.
const PIN_MS: u64 = 30_000;

/// What becomes of records of which all replicas hold the same.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ending {
    /// They are dead, and are removed.
    Gc,
    /// They are live, and their contexts drop the entries of ended actor epochs.
    Fold,
}

#[derive(Debug)]
struct Check {
    asker: NodeId,
    op: OpId,
    place: Place,
    /// The place's epoch when the request came.
    epoch: Epoch,
    generation: u64,
    entries: Vec<(RecordKey, u128)>,
    waiting: usize,
    differing: BTreeSet<u16>,
}

/// What a read of a check is for: the record itself, or the fields under a head.
#[derive(Clone, Copy, Debug)]
struct Looking {
    check: u64,
    entry: u16,
    is_for_fields: bool,
}

#[derive(Debug)]
struct Pin {
    lead: NodeId,
    /// The place's epoch: an agreement holds for one epoch only.
    epoch: Epoch,
    generation: u64,
    entries: Vec<(RecordKey, u128)>,
    until: Time,
}

#[derive(Debug, Default)]
pub(super) struct ReplicaSide {
    checks: BTreeMap<u64, Check>,
    looking: BTreeMap<Token, Looking>,
    saving: BTreeMap<Token, Check>,
    /// The nodes to tell, once a generation is durable, that there are no hints here.
    clearing: BTreeMap<Token, (NodeId, OpId)>,
    /// Places whose generation is not known to be durable, with the last attempt to make it so.
    unsaved: BTreeMap<Place, Token>,
    pins: BTreeMap<Place, Pin>,
    next: u64,
}

impl ReplicaSide {
    /// Checks a request against the local records, and answers the asker.
    pub(super) fn on_ask(
        &mut self,
        asker: NodeId,
        op: OpId,
        place: Place,
        generation: u64,
        entries: Vec<(RecordKey, u128)>,
        site: &mut Site,
    ) -> Option<GcMessage> {
        let (partition, bucket) = place;
        let is_sound = entries.len() <= ENTRIES_MAX
            && entries.iter().all(|entry| {
                let key = &entry.0;
                site.routing.place_of(key) == place && !key.is_partition_head()
            });
        let found = site.bucket(bucket);
        let is_replica = site.routing.is_replica(site.id, place);
        let is_able = site.replica_states.is_complete(place) && site.routing.is_at_rest(place) && !site.out_of_service;
        let is_new = generation == 0 || generation > site.generation(partition, bucket).pinned;
        if !is_sound || !is_replica || !is_able || !is_new || self.checks.len() >= CHECKS_MAX {
            return Some(unable(op, place, site));
        }
        self.next += 1;
        let class = found.map_or(StorageClass::Disk, |bucket| bucket.storage);
        let mut waiting = 0;
        for (at, (key, _)) in entries.iter().enumerate() {
            let is_head = key.sort_key().is_empty();
            let ranges = [Some((exactly(key), false)), is_head.then(|| (fields_of(key), true))];
            for ((start, end), is_for_fields) in ranges.into_iter().flatten() {
                let range = Range {
                    bucket,
                    start,
                    end: Some(end),
                };
                let token = site.ask_store(StoreOp::Scan {
                    range,
                    direction: Direction::Forwards,
                    class,
                    records_max: 1,
                    bytes_max: 1,
                    is_background: false,
                });
                let looking = Looking {
                    check: self.next,
                    entry: at as u16,
                    is_for_fields,
                };
                self.looking.insert(token, looking);
                waiting += 1;
            }
        }
        let check = Check {
            asker,
            op,
            place,
            epoch: site.routing.epoch_at(place),
            generation,
            entries,
            waiting,
            differing: BTreeSet::new(),
        };
        if waiting == 0 {
            return self.looked(check, site);
        }
        self.checks.insert(self.next, check);
        None
    }

    /// Handles a store reply, or returns it if it is not for this. Also returns an answer that is now due, with its
    /// recipient.
    pub(super) fn on_stored(
        &mut self,
        token: Token,
        reply: StoreReply,
        copies: &impl Copies,
        site: &mut Site,
    ) -> Result<Option<(NodeId, GcMessage)>, StoreReply> {
        if reply == StoreReply::Done {
            // Metadata writes become durable in order, so the last one covers those before it.
            self.unsaved.retain(|_, last| *last != token);
        }
        if let Some((asker, op)) = self.clearing.remove(&token) {
            let is_clear = reply == StoreReply::Done;
            let actor_epoch = site.stamper.settled_actor_epoch();
            return Ok(Some((
                asker,
                GcMessage::Clear {
                    op,
                    is_clear,
                    actor_epoch,
                },
            )));
        }
        if let Some(check) = self.saving.remove(&token) {
            let is_durable = reply == StoreReply::Done;
            return Ok(Some((check.asker, self.pin(check, is_durable, site))));
        }
        let Some(looking) = self.looking.remove(&token) else {
            return Err(reply);
        };
        let Some(check) = self.checks.get_mut(&looking.check) else {
            return Ok(None);
        };
        check.waiting -= 1;
        let (key, hash) = &check.entries[usize::from(looking.entry)];
        let page = match reply {
            StoreReply::Page(page) if page.damaged.is_empty() => Some(page),
            StoreReply::Page(_)
            | StoreReply::Record(_)
            | StoreReply::Done
            | StoreReply::Entries(_)
            | StoreReply::Scrubbed(_)
            | StoreReply::Failed(_) => None,
        };
        // What is being written is not durable, and may be something else in a moment.
        let is_held = page.is_some_and(|page| !copies.is_busy_with(key) && shows(&page, looking, key, *hash));
        if !is_held {
            check.differing.insert(looking.entry);
        }
        if check.waiting > 0 {
            return Ok(None);
        }
        let Some(check) = self.checks.remove(&looking.check) else {
            return Ok(None);
        };
        let asker = check.asker;
        Ok(self.looked(check, site).map(|answer| (asker, answer)))
    }

    /// All records are checked: answers, or first makes the generation durable.
    fn looked(&mut self, check: Check, site: &mut Site) -> Option<GcMessage> {
        let (partition, bucket) = check.place;
        let own = site.generation(partition, bucket);
        if check.generation == 0 {
            return Some(answer_to(&check, false, own.pinned, site));
        }
        if check.generation <= own.pinned || !site.routing.is_in_time(check.epoch, check.place) {
            return Some(answer_to(&check, true, own.pinned, site));
        }
        let pinned = Generation {
            pinned: check.generation,
            ..own
        };
        let token = site.keep_generation(partition, bucket, pinned);
        self.unsaved.insert(check.place, token);
        self.saving.insert(token, check);
        None
    }

    fn pin(&mut self, check: Check, is_durable: bool, site: &Site) -> GcMessage {
        let own = site.generation(check.place.0, check.place.1).pinned;
        if !is_durable || own != check.generation {
            return answer_to(&check, true, own, site);
        }
        let answer = answer_to(&check, false, own, site);
        let pin = Pin {
            lead: check.asker,
            epoch: check.epoch,
            generation: check.generation,
            entries: check.entries,
            until: site.now.time.plus_ms(PIN_MS),
        };
        self.pins.insert(check.place, pin);
        answer
    }

    /// Reports that there are no hints for a place, but only once the generation is durable: a disk without that
    /// generation may hold hints.
    pub(super) fn on_clear(
        &mut self,
        asker: NodeId,
        op: OpId,
        place: Place,
        generation: u64,
        site: &mut Site,
    ) -> Option<GcMessage> {
        let own = site.generation(place.0, place.1);
        if own.pinned >= generation && !self.unsaved.contains_key(&place) {
            let actor_epoch = site.stamper.settled_actor_epoch();
            return Some(GcMessage::Clear {
                op,
                is_clear: true,
                actor_epoch,
            });
        }
        let promised = Generation {
            pinned: generation.max(own.pinned),
            ..own
        };
        let token = site.keep_generation(place.0, place.1, promised);
        self.unsaved.insert(place, token);
        self.clearing.insert(token, (asker, op));
        None
    }

    /// All replicas have pinned: returns what may now be collected or folded. Empty if it is not pinned here.
    pub(super) fn on_agreed(
        &mut self,
        lead: NodeId,
        place: Place,
        generation: u64,
        spared: &[u16],
        site: &mut Site,
    ) -> Vec<(RecordKey, u128)> {
        let is_of_now = |pin: &Pin| site.routing.is_in_time(pin.epoch, place) && pin.until > site.now.time;
        let is_pinned = |pin: &Pin| pin.lead == lead && pin.generation == generation && is_of_now(pin);
        if !self.pins.get(&place).is_some_and(is_pinned) {
            return Vec::new();
        }
        let Some(pin) = self.pins.remove(&place) else {
            return Vec::new();
        };
        let collected = Generation {
            pinned: site.generation(place.0, place.1).pinned,
            collected: generation,
            epoch: site.routing.epoch_at(place),
        };
        // Metadata writes and commits become durable in order, so nothing is removed before the generation is on disk.
        site.keep_generation(place.0, place.1, collected);
        let is_spared = |at: usize| spared.contains(&(at as u16));
        let agreed = pin.entries.into_iter().enumerate().filter(|(at, _)| !is_spared(*at));
        agreed.map(|entry| entry.1).collect()
    }

    /// Drops expired pins.
    pub(super) fn on_tick(&mut self, now: Time) {
        self.pins.retain(|_, pin| pin.until > now);
    }

    /// Requests that are being checked.
    pub(super) fn in_flight(&self) -> usize {
        self.checks.len() + self.saving.len() + self.clearing.len()
    }
}

/// The answer of a replica that can't take part now.
pub(super) fn unable(op: OpId, (partition, bucket): Place, site: &Site) -> GcMessage {
    GcMessage::Answer {
        op,
        differing: Vec::new(),
        unable: true,
        generation: site.generation(partition, bucket).pinned,
        actor_epoch: site.stamper.settled_actor_epoch(),
    }
}

fn answer_to(check: &Check, unable: bool, generation: u64, site: &Site) -> GcMessage {
    GcMessage::Answer {
        op: check.op,
        differing: check.differing.iter().copied().collect(),
        unable,
        generation,
        actor_epoch: site.stamper.settled_actor_epoch(),
    }
}

fn shows(page: &ScanPage, looking: Looking, key: &RecordKey, hash: u128) -> bool {
    if looking.is_for_fields {
        return page.records.is_empty() && page.next.is_none();
    }
    match page.records.first() {
        Some((found, record)) => found == key && record_hash(key, record) == hash,
        None => false,
    }
}

/// The names from this one up to the next.
fn exactly(key: &RecordKey) -> (Bytes, Bytes) {
    let mut after = key.as_bytes().to_vec();
    after.push(0);
    (key.to_bytes(), Bytes::from(after))
}

/// The names of all fields under a head.
fn fields_of(head: &RecordKey) -> (Bytes, Bytes) {
    let start = head.with_sort_key(&[FIELD_PREFIX]);
    (start.to_bytes(), head.with_sort_key(&[FIELD_PREFIX + 1]).to_bytes())
}

/// Sends a message to another node.
pub(super) fn say(to: NodeId, message: GcMessage, site: &mut Site) {
    site.send(&[to], Message::TombstoneGc(message));
}

/// True if a planted bug lets a node collect what has expired by its own clock alone, or fold what it alone holds.
pub(super) fn decides_alone(goal: Ending) -> bool {
    match goal {
        Ending::Gc => active(Mutant::ExpiryDecidedLocally),
        Ending::Fold => active(Mutant::FoldAlone),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::available::tombstone_gc::tests::NoCopies;
    use crate::base::id::{BucketId, PartitionId};
    use crate::protocol::effect::Effect;
    use crate::site::tests::alone;

    fn tokens(site: &mut Site) -> Vec<Token> {
        let effects = std::iter::from_fn(|| site.out.pop());
        let token = |effect| match effect {
            Effect::Store { token, .. } => Some(token),
            _ => None,
        };
        effects.filter_map(token).collect()
    }

    /// A second asker must not be answered while the first one's generation is being synced: a power loss would erase
    /// it.
    #[test]
    fn nothing_is_said_to_be_clear_before_the_generation_is_durable_whoever_asked_for_it() {
        let mut site = alone();
        let mut replica = ReplicaSide::default();
        let place = (PartitionId(3), BucketId(1));
        let (first, second) = ((NodeId(8), OpId(1)), (NodeId(9), OpId(2)));
        for (asker, op) in [first, second] {
            assert_eq!(replica.on_clear(asker, op, place, 5, &mut site), None);
        }
        let tokens = tokens(&mut site);
        assert_eq!(tokens.len(), 2);
        for (token, (asker, op)) in tokens.into_iter().zip([first, second]) {
            let answer = replica.on_stored(token, StoreReply::Done, &NoCopies, &mut site);
            let is_clear =
                |message: &GcMessage| matches!(message, GcMessage::Clear { op: of, is_clear: true, .. } if *of == op);
            assert!(matches!(answer, Ok(Some((to, message))) if to == asker && is_clear(&message)));
        }
        let known = replica.on_clear(NodeId(8), OpId(3), place, 5, &mut site);
        assert!(matches!(known, Some(GcMessage::Clear { is_clear: true, .. })));
    }
}
