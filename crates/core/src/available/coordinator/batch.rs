//! Batches: several commands in one request, with no atomicity. Items on one key run in order, each after the previous
//! one has its outcome. Items on different keys overlap, a few at a time, so that other requests to this node and its
//! peers get a turn between them. A *clear* (FLUSHDB) and an import run as batches too, with items for each partition.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::validate;
use crate::base::id::BucketId;
use crate::base::limits::GATHER_BYTES_MAX;
use crate::base::map::FastMap;
use crate::base::time::Hlc;
use crate::model::causality::ClientContext;
use crate::model::command::{self, Command, Put, PutAction, PutContext, Target};
use crate::model::outcome::{Answered, Cause, Certainty, Failure, Outcome, Written};
use crate::site::Site;
use crate::site::event::Event;
use crate::site::local::Origin;
use crate::site::memory_budget::Reservation;

/// Most items that run at a time: enough for a disk to sync many at once, and about a millisecond of work for each node
/// involved. Other requests queue behind them at every node they pass.
const ITEMS_MAX: usize = 128;
/// Most partitions cleared at a time: the first clear of a partition reads its records at every replica.
const CLEARS_MAX: usize = 8;

/// What the items of a batch are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    /// A client's commands, each with its own outcome.
    Commands,
    /// The partitions of a clear, which has one outcome.
    Clear,
    /// The parts of an import, which has one outcome.
    Import,
}

/// A batch in flight.
#[derive(Debug)]
pub(crate) struct Batching {
    meta: Meta,
    /// Each item's command, until it starts.
    waiting: Vec<Option<Command>>,
    /// For each item, the next one on the same key.
    next_on_key: Vec<Option<usize>>,
    /// Items that are first on their key and have not started yet.
    later: VecDeque<usize>,
    outcomes: Vec<Option<Outcome>>,
    /// For each item, whether it may have written. If so, its outcome is never dropped to free memory.
    may_write: Vec<bool>,
    /// How many items have no outcome yet.
    left: usize,
    /// The bytes that reads have found, which count against the memory budget.
    found_bytes: usize,
    /// The reservation of `found_bytes` in the memory budget.
    share: Option<Reservation>,
    /// Why further reads are refused.
    no_more_reads: Option<Cause>,
    kind: Kind,
}

impl Batching {
    /// Starts the first items.
    pub(crate) fn start(meta: Meta, command: command::CommandBatch, site: &mut Site) -> Started<Self> {
        let is_batch = |item: &Command| matches!(item, Command::Batch(_) | Command::Clear(_));
        if command.commands.iter().any(is_batch) {
            return Err(validate::bad_request(
                "a batch holds gets, puts and deletes, no batches",
            ));
        }
        Ok(Self::run(meta, command.commands, Kind::Commands, site))
    }

    /// Clears every partition of a bucket.
    pub(crate) fn start_clear(meta: Meta, command: command::Clear, site: &mut Site) -> Started<Self> {
        let bucket = validate::bucket(command.bucket, site)?;
        validate::lww_only(&bucket, "clearing a whole bucket")?;
        let puts = site.routing.partitions().all().map(|partition| {
            let key = Bytes::copy_from_slice(&partition.0.to_be_bytes());
            Command::Put(Put {
                target: Target {
                    bucket: command.bucket,
                    key,
                    sort: Bytes::new(),
                },
                action: PutAction::ClearPartition,
                context: PutContext::Blind,
                request: None,
                options: command.options,
            })
        });
        Ok(Self::run(meta, puts.collect(), Kind::Clear, site))
    }

    /// Imports records of several partitions.
    pub(crate) fn start_import(meta: Meta, parts: Vec<command::Import>, site: &mut Site) -> Option<Box<Self>> {
        let commands = parts.into_iter().map(Command::Import).collect();
        Self::run(meta, commands, Kind::Import, site)
    }

    /// Handles a finished item or the deadline.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let is_late = matches!(event, Event::Deadline);
        if let Event::Child(index, outcome) = event
            && self.outcomes.get(index).is_some_and(Option::is_none)
        {
            self.outcomes[index] = Some(if self.may_write[index] && matches!(outcome, Outcome::Replies(..)) {
                outcome
            } else {
                self.keep(outcome, site)
            });
            self.left -= 1;
            if let Some(next) = self.next_on_key[index].or_else(|| self.later.pop_front()) {
                self.begin(next, site);
            }
        }
        if is_late {
            self.give_up_waiting();
        }
        self.finish_if_done(site)
    }

    fn run(meta: Meta, commands: Vec<Command>, kind: Kind, site: &mut Site) -> Option<Box<Self>> {
        let count = commands.len();
        let mut last_on_key: FastMap<(BucketId, Bytes), usize> = FastMap::default();
        let mut next_on_key = vec![None; count];
        let mut first = VecDeque::with_capacity(count);
        for (index, item) in commands.iter().enumerate() {
            let key = item.bucket().zip(item.first_key());
            match key.and_then(|key| last_on_key.insert(key, index)) {
                Some(before) => next_on_key[before] = Some(index),
                None => first.push_back(index),
            }
        }
        let may_write = commands.iter().map(Command::may_write).collect();
        let waiting = commands.into_iter().map(Some).collect();
        let mut batch = Box::new(Self {
            meta,
            waiting,
            next_on_key,
            later: first,
            outcomes: vec![None; count],
            may_write,
            left: count,
            found_bytes: 0,
            share: None,
            no_more_reads: None,
            kind,
        });
        let at_once = if kind == Kind::Clear { CLEARS_MAX } else { ITEMS_MAX };
        for _ in 0..at_once {
            let Some(index) = batch.later.pop_front() else { break };
            batch.begin(index, site);
        }
        batch.finish_if_done(site).keep(batch)
    }

    fn begin(&mut self, index: usize, site: &mut Site) {
        let Some(command) = self.waiting[index].take() else {
            return;
        };
        let origin = Origin::Child(self.meta.id, index);
        match &self.no_more_reads {
            Some(cause) if !command.may_write() => {
                site.finish(origin, Outcome::Failed(Failure::refused(cause.clone())));
            }
            Some(_) | None => site.begin(origin, command, self.meta.deadline),
        }
    }

    /// Holds an item's result in memory until the whole batch is done.
    fn keep(&mut self, outcome: Outcome, site: &Site) -> Outcome {
        let bytes = outcome.found_bytes();
        let is_over_budget = matches!(&outcome, Outcome::Failed(failure) if failure.cause == Cause::NoMemory);
        if is_over_budget || (bytes > 0 && self.no_more_reads == Some(Cause::NoMemory)) {
            return self.release_memory();
        }
        if bytes == 0 {
            return outcome;
        }
        self.found_bytes += bytes;
        if self.found_bytes > GATHER_BYTES_MAX {
            let limit = GATHER_BYTES_MAX as u64;
            let cause = Cause::ResultTooLarge { limit };
            self.no_more_reads = Some(cause.clone());
            return Outcome::Failed(Failure::refused(cause));
        }
        let more = site.memory_budget.hold(bytes);
        match &mut self.share {
            Some(share) => share.join(more),
            none => *none = Some(more),
        }
        outcome
    }

    /// One read did not fit the memory budget, so the other reads of this batch release their shares. If every batch
    /// kept its share and waited for more, they would deadlock.
    fn release_memory(&mut self) -> Outcome {
        let refused = || Outcome::Failed(Failure::refused(Cause::NoMemory));
        self.no_more_reads = Some(Cause::NoMemory);
        self.share = None;
        let found = self
            .outcomes
            .iter_mut()
            .zip(&self.may_write)
            .filter_map(|(outcome, may_write)| if *may_write { None } else { outcome.as_mut() })
            .filter(|outcome| outcome.found_bytes() > 0);
        found.for_each(|outcome| *outcome = refused());
        refused()
    }

    /// Items that have not started by the deadline never start.
    fn give_up_waiting(&mut self) {
        self.later.clear();
        let needed = 1;
        let answered = 0;
        let n = 1;
        for (waiting, outcome) in self.waiting.iter_mut().zip(&mut self.outcomes) {
            if waiting.take().is_some() {
                let cause = Cause::Deadline { needed, answered, n };
                *outcome = Some(Outcome::Failed(Failure::refused(cause)));
                self.left -= 1;
            }
        }
    }

    /// Every item that has begun has the batch's deadline and answers by itself; the batch only gathers.
    fn finish_if_done(&mut self, site: &mut Site) -> OperationProgress {
        if self.left > 0 {
            return OperationProgress::Continue;
        }
        let outcomes: Vec<Outcome> = std::mem::take(&mut self.outcomes).into_iter().flatten().collect();
        let outcome = match self.kind {
            Kind::Commands => Outcome::Batch(outcomes),
            Kind::Clear | Kind::Import => joint_outcome(outcomes),
        };
        self.meta.finish(outcome, site)
    }
}

/// A clear or an import is done once every part is; otherwise the first failure is reported. It is "not applied" only
/// if it was applied nowhere: one part that was or may have been written makes it unknown.
fn joint_outcome(outcomes: Vec<Outcome>) -> Outcome {
    let mut least: Option<Answered> = None;
    let mut failed: Option<Failure> = None;
    let mut certainty = Certainty::NotApplied;
    for outcome in outcomes {
        match outcome {
            Outcome::Failed(failure) => {
                if failure.certainty == Certainty::Unknown {
                    certainty = Certainty::Unknown;
                }
                failed = failed.or(Some(failure));
            }
            Outcome::Written(written) => {
                certainty = Certainty::Unknown;
                let fewer = least.is_none_or(|known| written.answered.answered < known.answered);
                least = if fewer { Some(written.answered) } else { least };
            }
            // A peer ran something other than a put, or nothing: the effect is unknown.
            _ => {
                certainty = Certainty::Unknown;
                let cause = Cause::Unavailable("a peer answered a put with something else".into());
                failed = failed.or(Some(Failure { cause, certainty }));
            }
        }
    }
    match failed {
        Some(failure) => Outcome::Failed(Failure { certainty, ..failure }),
        None => Outcome::Written(Written {
            context: ClientContext::Clock(Hlc::ZERO),
            answered: least.unwrap_or_default(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If one partition was cleared and another refused, the client must not be told that nothing happened.
    #[test]
    fn a_clear_that_some_partition_took_is_not_called_not_applied() {
        let refused = || Outcome::Failed(Failure::refused(Cause::NoSuchBucket));
        let written = Outcome::Written(Written {
            context: ClientContext::Clock(Hlc::ZERO),
            answered: Answered::default(),
        });
        let certainty = |outcomes| match joint_outcome(outcomes) {
            Outcome::Failed(failure) => failure.certainty,
            other => panic!("{other:?}"),
        };
        assert_eq!(certainty(vec![refused(), refused()]), Certainty::NotApplied);
        assert_eq!(certainty(vec![refused(), written.clone()]), Certainty::Unknown);
        assert_eq!(certainty(vec![written, refused()]), Certainty::Unknown);
    }

    /// An unexpected outcome from a peer must not cause a panic.
    #[test]
    fn a_partition_answered_with_something_else_is_not_known_to_be_cleared() {
        let strange = Outcome::Updated(crate::model::keyspace::UpdateReply::Done, Answered::default());
        match joint_outcome(vec![strange]) {
            Outcome::Failed(failure) => assert_eq!(failure.certainty, Certainty::Unknown),
            other => panic!("{other:?}"),
        }
    }
}
