//! The write of a put or an update: the local replica *stamps* and commits the changes, and their records are
//! [replicated](super::replicate) during its sync. Each attempt is one round. The caller computes the changes, and
//! begins another attempt if this one is *superseded*: a replica holds a greater timestamp that had not seen it.

use std::sync::Arc;

use crate::available::coordinator::replicate::{Replication, ReplicationState, StampedBy, Write};
use crate::available::coordinator::validate::CheckedTarget;
use crate::base::limits::RESTAMPS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::outcome::{Answered, Cause, Failure};
use crate::protocol::message::{Attempt, Records, Refusal, WriteResult};
use crate::site::Site;
use crate::site::change::{Changed, Stamped};
use crate::site::event::Event;

/// The failure of a write that waited too long for the disk's backlog. The retry delay is long, since such a disk needs
/// more than a moment.
const DISK_IS_BEHIND: Cause = Cause::Busy { retry_after_ms: 1_000 };

#[derive(Debug)]
pub(crate) enum WriteState {
    Pending,
    /// w replicas hold the write.
    Reached(Answered),
    /// The write is to be stamped again, above this clock.
    Superseded(Hlc),
    /// Nothing was stamped: the key was written at this clock after the put's request id had been looked up.
    Passed(Hlc),
    /// Nothing was stamped: the ring has changed.
    WrongRing,
    /// Nothing was stamped: the local record is unreadable, or the clock is unhealthy.
    NotHere,
    /// Its certainty is that of this attempt alone.
    Failed(Failure),
}

#[derive(Debug)]
pub(crate) struct WriteRound {
    pub write: Write,
    /// The write may be stamped again. Otherwise it is one of several concurrent writes, and may lose.
    pub is_repeatable: bool,
    /// The write follows a change of the ring only if its primary replica stays, so that no other has run an update.
    pub needs_primary: bool,
    /// The number of the last attempt, from 1 on.
    pub attempt: u16,
    /// The dot or timestamp of the last attempt.
    pub stamped: Stamped,
    /// `None` until the attempt is stamped.
    replication: Option<Replication>,
}

impl WriteRound {
    pub(crate) fn new(write: Write) -> Self {
        Self {
            write,
            is_repeatable: true,
            needs_primary: false,
            attempt: 0,
            stamped: Stamped::Nothing,
            replication: None,
        }
    }

    /// Begins an attempt, whose changes the caller hands to the local replica.
    pub(crate) fn begin(&mut self, plan: &CheckedTarget) -> Attempt {
        self.replication = None;
        self.attempt += 1;
        plan.attempt(self.write.meta.id, self.attempt)
    }

    /// The records that the last attempt has sent.
    pub(crate) fn records(&self) -> &[(RecordKey, Arc<Record>)] {
        self.replication.as_ref().map_or(&[], |sent| &sent.records)
    }

    pub(crate) fn on(&mut self, event: Event, plan: &CheckedTarget, site: &mut Site) -> WriteState {
        if let Some(replication) = &mut self.replication {
            let state = replication.on(event, site);
            return self.on_spread(state, plan, site);
        }
        match event {
            Event::Changed(changes) => self.on_stamped(changes, plan, site),
            Event::Wrote(from, number, _) | Event::Refused(from, number, _)
                if (from, number) != (site.id, self.attempt) =>
            {
                WriteState::Pending
            }
            Event::Wrote(_, _, WriteResult::DiskFull) => refused(Cause::DiskFull),
            Event::Wrote(_, _, WriteResult::Failed) => out_of_service(),
            Event::Refused(_, _, Refusal::WrongEpoch) => WriteState::WrongRing,
            Event::Refused(_, _, Refusal::Busy) => refused(DISK_IS_BEHIND),
            // The local replica may still stamp it.
            Event::Deadline => WriteState::Failed(Failure::unknown(plan.deadline(self.write.size, site))),
            _ => WriteState::Pending,
        }
    }

    fn on_stamped(&mut self, changes: Vec<(RecordKey, Changed)>, plan: &CheckedTarget, site: &mut Site) -> WriteState {
        let is_single = changes.len() == 1;
        let mut records = Records::with_capacity(changes.len());
        for (key, changed) in changes {
            match changed {
                Changed::New { record, stamped }
                | Changed::Unchanged {
                    record: Some(record),
                    stamped,
                } => {
                    records.push((key, as_sent(record, &stamped)));
                    self.stamped = stamped;
                }
                Changed::Unchanged { record: None, .. } | Changed::Removed => {}
                Changed::Refused(failure) if is_single => return refused(failure.cause),
                Changed::Refused(failure) => return WriteState::Failed(Failure::unknown(failure.cause)),
                Changed::Passed(_) if self.attempt > RESTAMPS_MAX => {
                    return refused(Cause::Busy { retry_after_ms: 100 });
                }
                Changed::Passed(highest) => return WriteState::Passed(highest),
                Changed::NotHere => return WriteState::NotHere,
            }
        }
        if records.is_empty() {
            return out_of_service();
        }
        let replication = Replication::start(self.write, self.attempt, &plan.replicas, records, site);
        let state = self.replication.insert(replication).state();
        self.on_spread(state, plan, site)
    }

    fn on_spread(&mut self, state: ReplicationState, plan: &CheckedTarget, site: &mut Site) -> WriteState {
        let may_retry = self.attempt <= RESTAMPS_MAX;
        let follows_ring = state == ReplicationState::Outdated && may_retry && self.may_follow_ring(plan, site);
        let replication = self.replication.as_mut().expect("the attempt is stamped");
        let state = match state {
            ReplicationState::Pending => return WriteState::Pending,
            ReplicationState::Reached(answered) => return WriteState::Reached(answered),
            ReplicationState::Failed(cause) => return WriteState::Failed(Failure::unknown(cause)),
            ReplicationState::Superseded(timestamp) if self.is_repeatable && may_retry => {
                site.stats.restamps += 1;
                return WriteState::Superseded(timestamp.hlc);
            }
            ReplicationState::Superseded(_) => {
                replication.yields = true;
                replication.state()
            }
            ReplicationState::Outdated if follows_ring => {
                self.attempt += 1;
                replication.restart(self.attempt, site)
            }
            ReplicationState::Outdated => return WriteState::Failed(Failure::unknown(ring_changed())),
        };
        self.on_spread(state, plan, site)
    }

    fn may_follow_ring(&self, plan: &CheckedTarget, site: &Site) -> bool {
        let part = site.routing.part(site.routing.place_of(&plan.key));
        let is_same_primary = part.is_some_and(|part| part.first_since <= plan.replicas.epoch.0);
        let is_replica = matches!(self.write.stamped_by, StampedBy::Replica { .. });
        is_replica && (is_same_primary || !self.needs_primary || active(Mutant::ReadOfOldRing))
    }
}

/// The whole record; the simulator's deliberate bug sends only the new version.
fn as_sent(record: Arc<Record>, stamped: &Stamped) -> Arc<Record> {
    if active(Mutant::OnlyNewVersionSent)
        && let (Record::Siblings(whole), Stamped::Dot(dot, _)) = (&*record, stamped)
    {
        let mut alone = whole.clone();
        alone.siblings.retain(|sibling| sibling.0 == *dot);
        return Arc::new(Record::Siblings(alone));
    }
    record
}

fn refused(cause: Cause) -> WriteState {
    WriteState::Failed(Failure::refused(cause))
}

fn out_of_service() -> WriteState {
    refused(Cause::Unavailable("this node's store is out of service".into()))
}

/// The failure of a write that was interrupted by a ring change, and that some replica may hold.
pub(crate) fn ring_changed() -> Cause {
    Cause::Unavailable("the key's replicas have changed while the write was under way".into())
}

/// Why a write that has begun can't be stamped here, if no other replica can take it over.
pub(crate) fn cannot_stamp(site: &Site) -> Cause {
    let why = if site.is_clock_healthy() {
        "this node's copy of the record can't be read"
    } else {
        "this node's clock is too far off its peers'"
    };
    Cause::Unavailable(format!("{why}; another replica must run the write"))
}
