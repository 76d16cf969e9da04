//! A client that moves a lease (a key with a ttl and a fencing token) back and forth between two names with Redis's
//! `RENAME`. The holders of the lease must not notice.

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;
use torc_redis::{RedisReplies, Reply};

use crate::checkers::Violation;
use crate::consistent::split::commands::send;
use crate::languages::lists::MOVING_LEASE_KEYS;
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::consistent::GroupPlan;
use crate::setup::kinds::RunKind;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number that identifies this client's timers (`Alarm::Client`).
pub(super) const RENAMER: usize = usize::MAX - 7;
/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_049;

pub(super) struct Renames {
    pub is_calling: bool,
    rng: Rng,
    request: Option<RequestId>,
}

impl Renames {
    /// Schedules the client in some runs with faults. Each rename lets the lease end a little later, which a run
    /// without faults does not allow.
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        let setup = &world.setup;
        let keeps_leases = !setup.kind.has_rescue() && setup.kind != RunKind::Flushes;
        let is_calling = !setup.faults.is_empty() && keeps_leases && (plan.idle_us > 0 || rng.percent(25));
        if is_calling {
            world.schedule(plan.first_call_us, Event::Outside(Alarm::Client(RENAMER, 0)));
        }
        Self {
            is_calling,
            rng,
            request: None,
        }
    }

    pub(super) fn send_next(&mut self, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        let host = self.rng.index(world.hosts.len());
        let from = self.rng.index(2);
        let command = format!("RENAME {} {}", MOVING_LEASE_KEYS[from], MOVING_LEASE_KEYS[1 - from]);
        self.request = send(host, &command, 0, world);
        if self.request.is_none() {
            self.rest(world);
        }
    }

    fn rest(&mut self, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(10_000, 500_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(RENAMER, 0)));
    }

    /// Judges an outcome: only a faulty disk may keep `RENAME` from reading the lease. False if the request is another
    /// client's.
    pub(super) fn end(
        &mut self,
        id: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<bool, Violation> {
        if self.request.take_if(|request| *request == id).is_none() {
            return Ok(false);
        }
        let of_disks = [FaultKind::FailingReads, FaultKind::FailingSync, FaultKind::BitFlip];
        if let Some(Outcome::Replies(replies, _)) = outcome
            && let Some([Reply::Error(error)]) = replies.decode().as_deref()
            && error.starts_with(b"IOERR")
            && !of_disks.iter().any(|fault| world.setup.faults.contains(fault))
        {
            return Violation::new("outcomes", format!("RENAME is answered with {error:?}"));
        }
        self.rest(world);
        Ok(true)
    }
}
