//! The participant's side of tombstone GC: each replica confirms that it holds exactly the given records, *pins* them
//! (promises to remove them when told), and removes them once all replicas have pinned. The rounds in a *place* (one
//! partition of one bucket) are numbered by *generations*, which are durable. So a node whose generation is below one
//! under which another replica has collected must have had its disk restored from an older copy.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::available::tombstone_gc::batch::{AGED_BYTES_MAX, AGED_ENTRIES_MAX, ANSWER_MS};
use crate::available::tombstone_gc::check::{Check, Question};
use crate::available::tombstone_gc::local_data::Copies;
use crate::available::tombstone_gc::walk::read_page;
use crate::base::id::{Epoch, NodeId, OpId, Place, Token};
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::model::storage::{Generation, StoreReply};
use crate::protocol::tombstone_gc::GcMessage;
use crate::site::Site;

/// Most bytes of names in a question.
const NAME_BYTES_MAX: usize = 4 * AGED_BYTES_MAX;
/// Most questions that wait for their check; further ones are refused.
const WAITING_MAX: usize = 64;
/// Most checks that read at a time.
const READING_MAX: usize = 4;
/// Most pins. Beyond them the oldest is dropped: its batch has most likely failed at another replica.
const PINS_MAX: usize = 64;
/// How long a pin lasts, in milliseconds.
const PIN_MS: u64 = 30_000;

#[derive(Debug)]
struct Pin {
    /// The primary replica that asked for the pin. Only it may order the removal.
    lead: NodeId,
    /// The place's epoch (its version in the ring): an agreement holds for one epoch only.
    epoch: Epoch,
    generation: u64,
    entries: Vec<(RecordKey, u128)>,
    until: Time,
}

#[derive(Debug, Default)]
pub(super) struct ReplicaSide {
    waiting: VecDeque<Check>,
    reading: BTreeMap<Token, Check>,
    /// Checks whose generation is being made durable, with the entries that differ.
    saving: BTreeMap<Token, (Check, Vec<u16>)>,
    /// The nodes to tell, once a generation is durable, that there are no hints here.
    clearing: BTreeMap<Token, (NodeId, OpId)>,
    /// Places whose generation is not known to be durable, with the last attempt to make it so.
    unsaved: BTreeMap<Place, Token>,
    pins: BTreeMap<Place, Pin>,
}

impl ReplicaSide {
    /// Queues a question for its check, or returns the refusal.
    pub(super) fn on_ask(&mut self, question: Question, site: &Site) -> Option<GcMessage> {
        let place = question.place;
        let entries = &question.entries;
        let names = || entries.iter().map(|entry| &entry.0);
        let is_valid = (1..=AGED_ENTRIES_MAX).contains(&entries.len())
            && names().map(|name| name.as_bytes().len()).sum::<usize>() <= NAME_BYTES_MAX
            && names().is_sorted_by(|before, after| before < after)
            && names().all(|name| site.routing.place_of(name) == place && !name.is_partition_head());
        let is_new = question.generation == 0 || question.generation > site.generation(place.0, place.1).pinned;
        if !is_valid || !is_able(place, site) || !is_new || self.waiting.len() >= WAITING_MAX {
            return Some(unable(question.op, place, site));
        }
        self.waiting.push_back(Check::new(question, site));
        None
    }

    /// Begins the checks that wait, unless their askers have given up.
    pub(super) fn begin_checks(&mut self, site: &mut Site) {
        while self.reading.len() < READING_MAX
            && let Some(check) = self.waiting.pop_front()
        {
            self.read(check, site);
        }
    }

    fn read(&mut self, check: Check, site: &mut Site) {
        if let Some(range) = check.range.clone()
            && site.now.time < check.asked_at.plus_ms(ANSWER_MS)
        {
            self.reading.insert(read_page(range, site), check);
        }
    }

    /// Handles a store reply, or returns it as `Err` if it was not asked for here. Also returns an answer that is now
    /// due, with its recipient.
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
        if let Some((check, differing)) = self.saving.remove(&token) {
            let asker = check.question.asker;
            let is_durable = reply == StoreReply::Done;
            return Ok(Some((asker, self.pin(check, differing, is_durable, site))));
        }
        let Some(mut check) = self.reading.remove(&token) else {
            return Err(reply);
        };
        let Question { asker, op, place, .. } = check.question;
        let StoreReply::Page(page) = reply else {
            return Ok(Some((asker, unable(op, place, site))));
        };
        check.on_page(&page, copies, site.collection_wall());
        if check.range.is_some() {
            self.read(check, site);
            return Ok(None);
        }
        Ok(self.on_checked(check, site).map(|answer| (asker, answer)))
    }

    /// All records are checked: answers, or first makes the generation durable.
    fn on_checked(&mut self, check: Check, site: &mut Site) -> Option<GcMessage> {
        let Question {
            op, place, generation, ..
        } = check.question;
        if !is_able(place, site) || !site.routing.is_in_time(check.epoch, place) {
            return Some(unable(op, place, site));
        }
        let own = site.generation(place.0, place.1);
        let differing = check.differing(site);
        if generation == 0 {
            return Some(answer(op, place, Some(differing), site));
        }
        if generation <= own.pinned {
            return Some(unable(op, place, site));
        }
        let pinned = Generation {
            pinned: generation,
            ..own
        };
        let token = site.keep_generation(place.0, place.1, pinned);
        self.unsaved.insert(place, token);
        self.saving.insert(token, (check, differing));
        None
    }

    fn pin(&mut self, check: Check, differing: Vec<u16>, is_durable: bool, site: &Site) -> GcMessage {
        let Question {
            asker,
            op,
            place,
            generation,
            entries,
            ..
        } = check.question;
        if !is_durable || site.generation(place.0, place.1).pinned != generation {
            return unable(op, place, site);
        }
        let pin = Pin {
            lead: asker,
            epoch: check.epoch,
            generation,
            entries,
            until: site.now.time.plus_ms(PIN_MS),
        };
        self.pins.insert(place, pin);
        if self.pins.len() > PINS_MAX
            && let Some((&oldest, _)) = self.pins.iter().min_by_key(|(_, pin)| pin.until)
        {
            self.pins.remove(&oldest);
        }
        answer(op, place, Some(differing), site)
    }

    /// Reports that there are no hints for a place, but only once the generation is durable: after a restore, a lower
    /// generation then reveals that the disk may hold old hints.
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

    /// All replicas have pinned: returns what may now be collected or folded. `spared` has the indexes of the pinned
    /// records that must stay. Empty if this generation is not pinned here.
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
        let spared = BTreeSet::from_iter(spared);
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
        self.waiting.len() + self.reading.len() + self.saving.len() + self.clearing.len()
    }
}

fn is_able(place: Place, site: &Site) -> bool {
    let is_complete = site.routing.is_replica(site.id, place) && site.replica_states.is_complete(place);
    is_complete && site.routing.is_at_rest(place) && !site.out_of_service
}

/// The answer of a replica that can't take part now.
pub(super) fn unable(op: OpId, place: Place, site: &Site) -> GcMessage {
    answer(op, place, None, site)
}

fn answer(op: OpId, (partition, bucket): Place, differing: Option<Vec<u16>>, site: &Site) -> GcMessage {
    GcMessage::Answer {
        op,
        unable: differing.is_none(),
        differing: differing.unwrap_or_default(),
        generation: site.generation(partition, bucket).pinned,
        actor_epoch: site.stamper.settled_actor_epoch(),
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
        let first = (NodeId(8), OpId(1));
        let second = (NodeId(9), OpId(2));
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
