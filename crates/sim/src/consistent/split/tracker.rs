//! Check for CLIENT TRACKING in a split bucket, whose Raft groups each serve a range of hash slots. The *tracker* does
//! what a node does for clients that cache: it keeps asking each group which keys have changed, and finds the next
//! group at the slot where the range in an answer ends.
//!
//! It must hear of each append to a list, or that any key of that group may have changed. After a FLUSHDB that has
//! deleted keys, it must hear that any key may have changed.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::operations::{self, Changes, Operation};
use torc_txn::ChangeCursor;
use torc_txn::slots::{SLOTS, SlotRange, slot_of};

use crate::checkers::Violation;
use crate::consistent::history::call::Call;
use crate::consistent::run::workload::TRACKER;
use crate::consistent::split::clients::TIMEOUT_MS;
use crate::consistent::split::flushes::Flushes;
use crate::consistent::split::history::{Applied, Versions};
use crate::coverage::SplitEvent;
use crate::languages::lists::list_key;
use crate::rng::Rng;
use crate::setup::consistent::BUCKET;
use crate::setup::kinds::RunKind;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_060;

pub(super) struct Tracker {
    rng: Rng,
    /// The cursor of each group, by the group's first slot.
    cursors: BTreeMap<u16, ChangeCursor>,
    /// The requests in flight, each with its group's first slot and the time at which it was sent.
    requests: BTreeMap<RequestId, (u16, u64)>,
    /// All answers, in the order in which they came.
    answers: Vec<Answer>,
}

struct Answer {
    slots: SlotRange,
    sent_us: u64,
    answered_us: u64,
    /// The changed keys; `None` if any key may have changed.
    keys: Option<Vec<Bytes>>,
}

impl Tracker {
    /// Schedules the tracker, in half of the runs about flushes.
    pub(super) fn new(first_call_us: u64, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        if world.setup.kind == RunKind::Flushes && rng.percent(50) {
            world.schedule(first_call_us, Event::Outside(Alarm::Client(TRACKER, 0)));
        }
        Self {
            rng,
            cursors: BTreeMap::from([(0, ChangeCursor::default())]),
            requests: BTreeMap::new(),
            answers: Vec::new(),
        }
    }

    /// Asks the group that begins at this slot.
    pub(super) fn send_next(&mut self, first: u16, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        let call = command::Call {
            bucket: BUCKET,
            job: Operation::Changed(first, self.cursors[&first]).job(),
            wait_ms: self.rng.pick(&[0, 500, 500]),
            options: Options {
                timeout_ms: Some(TIMEOUT_MS),
                ..Options::default()
            },
        };
        match world.request(self.rng.index(world.hosts.len()), Command::Call(call)) {
            Some(request) => drop(self.requests.insert(request, (first, world.now_us))),
            None => self.rest(first, world),
        }
    }

    fn rest(&mut self, first: u16, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(10_000, 500_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(TRACKER, first.into())));
    }

    /// Notes an outcome, which is `None` if the node has died. False if the request is another client's.
    pub(super) fn end(&mut self, id: RequestId, outcome: Option<&Outcome>, world: &mut World) -> bool {
        let Some((first, sent_us)) = self.requests.remove(&id) else {
            return false;
        };
        self.rest(first, world);
        let Some(Outcome::Replies(replies, _)) = outcome else {
            return true;
        };
        let Some(Ok(Changes { keys, next, end })) = operations::result(replies) else {
            return true;
        };
        if keys.as_ref().is_some_and(|keys| !keys.is_empty()) {
            world.split_meets(SplitEvent::Tracking);
        }
        self.cursors.insert(first, next);
        if end < SLOTS && !self.cursors.contains_key(&end) {
            self.cursors.insert(end, ChangeCursor::default());
            self.rest(end, world);
        }
        self.answers.push(Answer {
            slots: SlotRange { first, end },
            sent_us,
            answered_us: world.now_us,
            keys,
        });
        true
    }

    /// Checks that each change is reported after its call has begun, and at the latest to the first request that is
    /// sent once its group has applied it.
    pub(super) fn check(
        &self,
        calls: &[Call],
        flushes: &Flushes,
        versions: &Versions,
        applied: &Applied,
    ) -> Result<(), Violation> {
        for (list, (entries, applied)) in (0..).zip(versions.iter().zip(applied)) {
            let key = Bytes::from(list_key(list));
            let answers = Vec::from_iter((self.answers.iter()).filter(|answer| answer.slots.contains(slot_of(&key))));
            for (entry, &applied_us) in entries.iter().zip(applied) {
                let Some(last) = answers.iter().position(|answer| answer.sent_us > applied_us) else {
                    break;
                };
                let call = &calls[entry.call];
                let is_flush = flushes.has_deleted(entry.call);
                let tells =
                    |answer: &&Answer| (answer.keys.as_ref()).is_none_or(|keys| !is_flush && keys.contains(&key));
                let mut timely = answers[..=last]
                    .iter()
                    .filter(|answer| answer.answered_us >= call.began_us);
                if !timely.any(tells) {
                    let until_us = answers[last].answered_us;
                    return Violation::new("tracking", format!("until {until_us} µs {key:?} is not told of {call}"));
                }
            }
        }
        Ok(())
    }
}
