//! Check for CLIENT TRACKING in a bucket with one Raft group. The *tracker* does what a node does for clients that
//! cache: it keeps asking which keys have changed. It must hear of each change, or that it has missed some.
//!
//! Each of its calls also reads the *revisions* (versions) of all keys, so the changes between two answers are known.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_redis::operations::{Changes, Output};
use torc_redis::{JobBuilder, RedisReplies, Reply};

use crate::checkers::Violation;
use crate::consistent::history::redis_model::{KEY_TYPES, KeyType};
use crate::consistent::run::workload::TRACKER;
use crate::rng::Rng;
use crate::setup::consistent::BUCKET;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_042;

pub(super) struct Tracker {
    pub request: Option<RequestId>,
    rng: Rng,
    keys: Vec<Bytes>,
    /// The last answer, with the cursor for the next call.
    last: Option<Changes>,
    /// Each key's revision in the last answer; nil if it was absent.
    revisions: BTreeMap<Bytes, Reply>,
    /// Keys that were gone in the last answer, but not named as changed. That call's own read may have found them
    /// expired, too late for its list of changes, so the next answer must name them.
    owed: Vec<Bytes>,
}

impl Tracker {
    /// Schedules the tracker, in one run of five.
    pub(super) fn new(first_call_us: u64, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        if rng.percent(20) {
            world.schedule(first_call_us, Event::Outside(Alarm::Client(TRACKER, 0)));
        }
        let keys = (0..world.setup.load.keys)
            .flat_map(|number| KEY_TYPES.map(|KeyType { prefix, .. }| format!("{prefix}{number}").into()));
        Self {
            request: None,
            rng,
            keys: keys.collect(),
            last: None,
            revisions: BTreeMap::new(),
            owed: Vec::new(),
        }
    }

    pub(super) fn send_next(&mut self, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        let mut job = JobBuilder::transaction(&[]);
        let cursor = self.last.as_ref().map(|last| last.next).unwrap_or_default();
        self.keys.iter().for_each(|key| job.push([&b"TORC.REVISION"[..], key]));
        job.push([
            "TORC.CHANGED",
            "any",
            &cursor.list.to_string(),
            &cursor.number.to_string(),
        ]);
        let options = Options {
            timeout_ms: Some(5_000),
            ..Options::default()
        };
        let call = Call {
            bucket: BUCKET,
            job: job.finish(),
            wait_ms: self.rng.pick(&[0, 500]),
            options,
        };
        self.request = world.request(self.rng.index(world.hosts.len()), Command::Call(call));
        if self.request.is_none() {
            self.rest(world);
        }
    }

    fn rest(&mut self, world: &mut World) {
        world.schedule(
            world.now_us + self.rng.log_between(1_000, 500_000),
            Event::Outside(Alarm::Client(TRACKER, 0)),
        );
    }

    pub(super) fn end(&mut self, outcome: &Outcome, world: &mut World) -> Result<(), Violation> {
        self.request = None;
        self.rest(world);
        let Outcome::Replies(replies, _) = outcome else {
            return Ok(());
        };
        let Some(Reply::Array(mut replies)) = replies.decode().and_then(|mut replies| replies.pop()) else {
            return Ok(());
        };
        let changes = replies
            .pop()
            .and_then(Changes::of_reply)
            .expect("the changes come last");
        let owed = std::mem::take(&mut self.owed);
        for (key, revision) in self.keys.iter().zip(replies) {
            let before = self.revisions.insert(key.clone(), revision.clone());
            if changes.keys.as_ref().is_none_or(|keys| keys.contains(key)) {
                continue;
            }
            // The answer does not name this key. That is right only if the key is unchanged and not owed, or has just
            // gone.
            match before.filter(|before| *before != revision) {
                None if !owed.contains(key) => {}
                Some(_) if revision == Reply::Nil => self.owed.push(key.clone()),
                before => {
                    return Violation::new(
                        "tracking",
                        format!("{key:?} went from {before:?} to {revision:?}, and is not in {changes:?}"),
                    );
                }
            }
        }
        self.last = Some(changes);
        Ok(())
    }
}
