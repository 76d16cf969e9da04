//! A client that moves a lease between its two keys with Redis's `RENAME`. The holders of the lease must not notice.

use torc_core::base::id::{GroupId, RequestId};
use torc_core::model::outcome::Outcome;
use torc_txn::slots::slot_of;

use super::commands::{reply_in, send};
use super::language::MOVING_LEASE_KEYS;
use crate::checkers::Violation;
use crate::consistent::BUCKET;
use crate::consistent::plan::GroupPlan;
use crate::coverage::Situation;
use crate::rng::Rng;
use crate::world::{Alarm, Event, World};

/// Its number in alarms.
pub(super) const RENAMER: usize = usize::MAX - 7;
const STREAM: u64 = 4_049;

pub(super) struct Renames {
    pub is_calling: bool,
    /// The bucket's first group is hours older than those of later splits.
    is_aged: bool,
    rng: Rng,
    /// With its host.
    request: Option<(RequestId, usize)>,
}

impl Renames {
    /// It calls only in runs with faults: each move lets the lease end a little later.
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let (mut rng, is_aged) = (Rng::new(world.setup.seed, STREAM), plan.idle_us > 0);
        let is_calling = !world.setup.faults.is_empty() && !world.setup.has_rescue() && (is_aged || rng.percent(25));
        if is_calling {
            world.schedule(plan.first_call_us, Event::Outside(Alarm::Client(RENAMER, 0)));
        }
        Self {
            is_calling,
            is_aged,
            rng,
            request: None,
        }
    }

    pub(super) fn go_on(&mut self, world: &mut World) {
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        let (host, from) = (self.rng.index(world.hosts.len()), self.rng.index(2));
        let command = format!("RENAME {} {}", MOVING_LEASE_KEYS[from], MOVING_LEASE_KEYS[1 - from]);
        self.request = send(host, &command, 0, world).map(|request| (request, host));
        if self.request.is_none() {
            self.rest(world);
        }
    }

    fn rest(&mut self, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(10_000, 500_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(RENAMER, 0)));
    }

    /// False if the request is another client's.
    pub(super) fn end(
        &mut self,
        id: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<bool, Violation> {
        let Some((_, host)) = self.request.take_if(|(request, _)| *request == id) else {
            return Ok(false);
        };
        self.rest(world);
        let first = world.ring.cluster().slot_group(GroupId::of(BUCKET));
        let is_in_first = |key: &str| first.is_some_and(|first| first.slots.contains(slot_of(key.as_bytes())));
        let [one, other] = MOVING_LEASE_KEYS.map(is_in_first);
        if reply_in(outcome, host, world)?.is_some() && self.is_aged && one != other {
            world.coverage.met.insert(Situation::RenameAcrossHours);
        }
        Ok(true)
    }
}
