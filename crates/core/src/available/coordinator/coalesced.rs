//! Coalesced updates: updates queued on a key join the one that holds its lock (the leader). They share one quorum
//! read, one commit and one replication round, and each is applied to the result of the one before. A hot key thus pays
//! one sync for all of them ([why that is safe](../../../../docs/decisions/0010-waiting-updates-share-a-sync.md)).

use bytes::Bytes;

use crate::base::limits::STEP_RECORDS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::command::{Options, UpdateKey};
use crate::model::keyspace::{self, Update, UpdateReply, Want};
use crate::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
use crate::site::Site;
use crate::site::event::Event;
use crate::site::key_locks::WaitingUpdate;

/// Most updates that join one leader. Bounded because the first is answered no sooner than the last.
const COALESCED_MAX: usize = 256;
/// Most bytes that the updates of a group write, with [`FIELD_BYTES`] for each field.
const WEIGHT_MAX: usize = 64 << 10;
/// Most bytes that a group's updates copy in total: each may copy the key's whole string value.
const COPIED_BYTES_MAX: usize = 4 << 20;
/// What a field counts for beside its payload.
const FIELD_BYTES: usize = 32;
/// By how much an update's deadline may exceed that of the leader, whose deadline it then shares.
const DEADLINE_SLACK_MS: u64 = 1_000;

/// The reply computed for an update, held until the shared commit ends.
#[derive(Debug)]
pub(crate) struct CoalescedFate {
    /// What to answer, or why it is refused.
    reply: Result<UpdateReply, Cause>,
    /// An earlier attempt may have reached some replica, with so many steps.
    steps_tried: usize,
}

impl Default for CoalescedFate {
    fn default() -> Self {
        Self {
            reply: Ok(UpdateReply::Done),
            steps_tried: 0,
        }
    }
}

impl CoalescedFate {
    /// Takes an attempt's reply. A chain must not end earlier than before: its client would send steps again that some
    /// replica holds already.
    pub(crate) fn set(&mut self, reply: Result<UpdateReply, Cause>) {
        let is_cut = reply.as_ref().is_ok_and(|reply| reply.steps().len() < self.steps_tried);
        self.reply = if is_cut && !active(Mutant::ChainShrinks) {
            Err(Cause::Busy { retry_after_ms: 100 })
        } else {
            reply
        };
    }

    #[must_use]
    pub(crate) fn is_tried(&self) -> bool {
        self.steps_tried > 0
    }

    /// The outcome, given that of the commit.
    pub(crate) fn outcome(&mut self, fate: &Result<Answered, Failure>) -> Outcome {
        let is_tried = self.is_tried();
        let unless_tried = |certainty| if is_tried { Certainty::Unknown } else { certainty };
        let reply = std::mem::replace(&mut self.reply, Ok(UpdateReply::Done));
        match (reply, fate) {
            (Ok(reply), Ok(answered)) => Outcome::Updated(reply, *answered),
            (Ok(_), Err(failure)) => Outcome::Failed(Failure {
                cause: failure.cause.clone(),
                certainty: unless_tried(failure.certainty),
            }),
            (Err(cause), _) => Outcome::Failed(Failure {
                cause,
                certainty: unless_tried(Certainty::NotApplied),
            }),
        }
    }

    /// Prepares a retry: what the last attempt wrote remains at some replicas.
    pub(crate) fn try_again(&mut self) {
        let steps = self.reply.as_ref().map_or(0, |reply| reply.steps().len());
        self.steps_tried = self.steps_tried.max(steps);
    }
}

/// An update that has joined a leader.
#[derive(Debug)]
pub(crate) struct CoalescedUpdate {
    pub waiting: WaitingUpdate,
    /// This update's own reply.
    pub share: CoalescedFate,
}

/// The updates that have joined one leader, in order.
#[derive(Debug, Default)]
pub(crate) struct CoalescedUpdates {
    /// Included in the leader's read, but still in the lock's queue.
    chosen: Vec<WaitingUpdate>,
    /// Taken into the leader's commit; they are answered from here.
    coalesced: Vec<CoalescedUpdate>,
    /// Coalescing failed, so the leader goes on alone.
    is_alone: bool,
}

impl CoalescedUpdates {
    /// Chooses, from the front of the queue for `leader`'s key, the updates that may join it.
    pub(crate) fn choose(&mut self, leader: &UpdateKey, deadline: Time, site: &Site, group: &Bytes) {
        if self.is_alone || !self.coalesced.is_empty() {
            return;
        }
        let (mut fields, mut weight) = size_of_update(&leader.update);
        let may_coalesce = |waiting: &&WaitingUpdate| {
            let (more_fields, more_weight) = size_of_update(&waiting.command.update);
            fields += more_fields;
            weight += more_weight;
            fields <= STEP_RECORDS_MAX as usize && weight <= WEIGHT_MAX && suits(leader, deadline, waiting, site)
        };
        let chosen = site.locks.waiting(group).take_while(may_coalesce).take(COALESCED_MAX);
        self.chosen = chosen.cloned().collect();
    }

    /// True if the read or the commit includes other updates.
    #[must_use]
    pub(crate) fn is_company(&self) -> bool {
        !self.chosen.is_empty() || !self.coalesced.is_empty()
    }

    /// Extends `want` to what all the updates need.
    #[must_use]
    pub(crate) fn want(&self, mut want: Want) -> Want {
        let coalesced = self.coalesced.iter().map(|update| &update.waiting);
        for waiting in self.chosen.iter().chain(coalesced) {
            keyspace::add_want(&mut want, &waiting.command.update);
        }
        want
    }

    /// Drops the chosen updates after the shared read has failed, since one of them may be the cause. True if there
    /// were any.
    pub(crate) fn leave_behind(&mut self) -> bool {
        self.is_alone = true;
        !std::mem::take(&mut self.chosen).is_empty()
    }

    /// Takes in the chosen updates that still wait; from now on they share the fate of this commit. Each may copy the
    /// string of `string_bytes` once more, so few join when it is long.
    pub(crate) fn coalesce(&mut self, group: &Bytes, string_bytes: usize, site: &mut Site) -> &mut [CoalescedUpdate] {
        let mut copied_bytes = 0;
        for waiting in std::mem::take(&mut self.chosen) {
            copied_bytes += string_bytes * waiting.command.update.steps().len();
            if copied_bytes > COPIED_BYTES_MAX {
                break;
            }
            if site.locks.coalesce(group, waiting.op) {
                let share = CoalescedFate::default();
                self.coalesced.push(CoalescedUpdate { waiting, share });
                site.stats.updates_carried += 1;
            }
        }
        &mut self.coalesced
    }

    /// True if an earlier attempt of one of them may have reached some replica.
    #[must_use]
    pub(crate) fn are_tried(&self) -> bool {
        self.coalesced.iter().any(|update| update.share.is_tried())
    }

    pub(crate) fn try_again(&mut self) {
        self.coalesced.iter_mut().for_each(|update| update.share.try_again());
    }

    /// Gives each update its outcome. One that was refused because of an earlier one's write fails if that write fails.
    pub(crate) fn tell(&mut self, fate: &Result<Answered, Failure>, site: &mut Site) {
        for mut update in std::mem::take(&mut self.coalesced) {
            if let (Err(failure), Err(cause)) = (fate, &mut update.share.reply) {
                *cause = failure.cause.clone();
            }
            let outcome = update.share.outcome(fate);
            site.notify(update.waiting.op, Event::Coalesced(Some(outcome)));
        }
    }

    /// This node can't give the writes their timestamps and has done nothing: tells each update to look for another
    /// replica.
    pub(crate) fn requeue(&mut self, site: &mut Site) {
        for update in std::mem::take(&mut self.coalesced) {
            site.notify(update.waiting.op, Event::Coalesced(None));
        }
    }

    /// Nothing was done: updates whose deadline has not passed wait in the queue again. True if there were any.
    pub(crate) fn put_back(&mut self, group: &Bytes, site: &mut Site) -> bool {
        let had_any = self.leave_behind() || !self.coalesced.is_empty();
        self.coalesced.clear();
        site.locks.requeue(group);
        had_any
    }

    /// A deliberate bug that the simulator must catch: the updates are answered before their commit is durable
    /// anywhere.
    pub(crate) fn tell_too_early(&mut self, site: &mut Site) {
        if active(Mutant::CoalescedAnsweredEarly) {
            self.tell(&Ok(Answered::default()), site);
        }
    }
}

/// True if `waiting` may join the leader: it can share the read, asks for the same quorums, and has a similar deadline.
fn suits(leader: &UpdateKey, deadline: Time, waiting: &WaitingUpdate, site: &Site) -> bool {
    let own = site.routing.own_dc();
    // A local request and one forwarded within the data centre name the same quorum differently.
    let quorums = |command: &UpdateKey| {
        let bucket = site.bucket(command.target.bucket)?;
        let Options {
            read, write, strict, ..
        } = command.options;
        let sizes = [read.unwrap_or(bucket.r), write.unwrap_or(bucket.w)];
        Some((sizes.map(|size| size.fixed(own)), strict))
    };
    keyspace::may_share(&leader.update, &waiting.command.update)
        && quorums(leader) == quorums(&waiting.command)
        && waiting.deadline <= deadline.plus_ms(DEADLINE_SLACK_MS)
}

/// How many records an update writes, and the bytes that it counts for against `WEIGHT_MAX`.
fn size_of_update(update: &Update) -> (usize, usize) {
    let gap = |step: &Update| match step {
        Update::SetRange { offset, .. } => *offset as usize,
        _ => 0,
    };
    let fields = update.steps().iter().map(|step| step.fields_named().max(1)).sum();
    let gaps: usize = update.steps().iter().map(gap).sum();
    (fields, update.payload_bytes() + fields * FIELD_BYTES + gaps)
}
