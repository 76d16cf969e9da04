//! The commands that wait for the end of a burst. They begin together, so that the store fetches their records
//! together, from memory or from the disk. If they are too many for one burst, their buckets take turns.

use crate::base::id::BucketId;
use crate::base::time::Time;
use crate::model::bucket::Mode;
use crate::model::command::{Command, Get, Put, Target, UpdateKey, ViewKey};
use crate::model::keyspace::Want;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::node::prefetch::prefetch_for_questions;
use crate::site::local::{Origin, RunsAt};

/// The records of so many commands are prefetched at a time.
const PREFETCHED_COMMANDS: usize = 32;
/// The end of a burst begins no further command after those that name so many records. That is a few milliseconds of
/// work, so that heartbeats get a turn.
const BURST_RECORDS_MAX: usize = 512;

#[derive(Debug)]
pub(super) struct WaitingCommand {
    pub origin: Origin,
    pub command: Command,
    pub deadline: Time,
}

impl WaitingCommand {
    /// This read, with the values that it could do without.
    pub(super) fn with_values(mut self) -> Self {
        if let Command::Get(Get { options, .. }) | Command::View(ViewKey { options, .. }) = &mut self.command {
            options.needs_no_value = false;
        }
        self
    }
}

impl Node {
    /// Begins a client's command, or keeps it for the end of the burst and returns true.
    #[inline]
    pub(super) fn begin_or_keep(&mut self, origin: Origin, command: Command, deadline: Time) -> bool {
        let waiting = WaitingCommand {
            origin,
            command,
            deadline,
        };
        let Some(target) = target_of(&waiting.command).filter(|target| self.is_in_available_bucket(target)) else {
            self.begin_waiting(waiting);
            return false;
        };
        self.turn.push(target.bucket, waiting);
        true
    }

    fn is_in_available_bucket(&self, target: &Target) -> bool {
        let bucket = self.site.catalog.bucket(target.bucket);
        bucket.is_some_and(|bucket| bucket.mode == Mode::Available)
    }

    pub(super) fn waiting_commands(&self) -> usize {
        self.turn.len()
    }

    /// True if commands, messages or writes wait for the end of the burst.
    pub(super) fn is_in_burst(&self) -> bool {
        self.waiting_commands() > 0 || self.comparisons.are_open() || self.site.has_unflushed()
    }

    /// True if the commands should begin now. Once an `MSET` has passed the count, or a command has several records,
    /// all wait for the end of the burst, which bounds their work.
    #[inline]
    pub(super) fn is_turn_full(&self) -> bool {
        let is_small = |waiting: &WaitingCommand| records_of(&waiting.command) == 1;
        self.turn.len() == self.site.commit_writes_max && self.turn.iter().all(is_small)
    }

    /// The bucket whose turn it is, and how many of its commands begin together, so that they can share a commit. Their
    /// records are deducted from what the burst has left.
    fn next_run(&mut self, records_left: &mut usize, commands_left: usize) -> Option<(BucketId, usize)> {
        let (&bucket, commands) = self.turn.next_turn()?;
        let mut records = 0;
        let fits = |waiting: &&WaitingCommand| {
            let fits = records < *records_left;
            records += if fits { records_of(&waiting.command) } else { 0 };
            fits
        };
        let count = commands
            .iter()
            .take(commands_left.min(PREFETCHED_COMMANDS))
            .take_while(fits)
            .count();
        self.turn.charge(&bucket, records as u64);
        *records_left = records_left.saturating_sub(records);
        (count > 0).then_some((bucket, count))
    }

    /// Begins the commands that have waited. What is too much for one burst waits for the next, which is due at once.
    pub(super) fn run_turn(&mut self, cache: &mut dyn CachedRecords) {
        let mut records_left = BURST_RECORDS_MAX;
        let mut commands_left = self.turn.len();
        while let Some((bucket, count)) = self.next_run(&mut records_left, commands_left) {
            commands_left -= count;
            let commands = self.turn.items_of(&bucket).take(count);
            let mut questions = Vec::with_capacity(count);
            questions.extend(commands.map(|waiting| self.question_of(&waiting.command)));
            let own = questions
                .iter()
                .flatten()
                .filter(|(question, _)| self.site.routing.is_own(&question.key));
            prefetch_for_questions(own.map(|(question, _)| question), cache);
            for question in questions {
                let waiting = self.turn.pop_of(&bucket).expect("they were counted");
                match question {
                    Some(question) => self.begin_read(waiting, question, cache),
                    None => self.begin_waiting(waiting),
                }
            }
            self.prefetch_for_operations(cache);
            self.settle(cache);
        }
    }

    #[inline]
    pub(super) fn begin_waiting(&mut self, waiting: WaitingCommand) {
        self.begin(waiting.origin, waiting.command, waiting.deadline, RunsAt::Anywhere);
    }
}

/// How many records a command names, not counting the head beside fields.
fn records_of(command: &Command) -> usize {
    let fields = match command {
        Command::Update(UpdateKey { update, .. }) => update.fields_named(),
        Command::View(ViewKey {
            want: Want::Fields(names),
            ..
        }) => names.len(),
        _ => 0,
    };
    fields.max(1)
}

/// The key of a command on one key.
fn target_of(command: &Command) -> Option<&Target> {
    match command {
        Command::Get(Get { target, .. })
        | Command::Put(Put { target, .. })
        | Command::Update(UpdateKey { target, .. })
        | Command::View(ViewKey { target, .. }) => Some(target),
        _ => None,
    }
}
