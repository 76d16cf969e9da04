//! The commands that wait for the end of a burst. They begin together, so that the store fetches their records
//! together, from memory or from the disk.

use crate::base::time::Time;
use crate::model::bucket::Mode;
use crate::model::command::{Command, Get, Put, Target, UpdateKey, ViewKey};
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::site::local::{Origin, RunsAt};

/// The records of so many commands are prefetched at a time.
pub(super) const PREFETCHED_COMMANDS: usize = 32;
/// The end of a burst begins no more commands, a few milliseconds of work, so that heartbeats get a turn.
const BURST_COMMANDS_MAX: usize = 1_024;

#[derive(Debug)]
pub(super) struct WaitingCommand {
    pub origin: Origin,
    pub command: Command,
    pub deadline: Time,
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
        match self.lone_write_key(&waiting.command, target) {
            Some(key) => self.lone_writes.push(key, waiting),
            None => self.turn.push_back(waiting),
        }
        true
    }

    fn is_in_available_bucket(&self, target: &Target) -> bool {
        let bucket = self.site.catalog.bucket(target.bucket);
        bucket.is_some_and(|bucket| bucket.mode == Mode::Available)
    }

    pub(super) fn waiting_commands(&self) -> usize {
        self.turn.len() + self.lone_writes.len()
    }

    /// True if commands, messages or writes wait for the end of the burst.
    pub(super) fn is_in_burst(&self) -> bool {
        self.waiting_commands() > 0 || self.site.has_unflushed()
    }

    /// Begins the commands that have waited. What is too much for one burst waits for the next, which is due at once.
    pub(super) fn run_turn(&mut self, cache: &mut dyn CachedRecords) {
        let mut left = self.turn.len().min(BURST_COMMANDS_MAX);
        while left > 0 {
            let count = left.min(PREFETCHED_COMMANDS);
            left -= count;
            for _ in 0..count {
                let waiting = self.turn.pop_front().expect("they were counted");
                self.begin_waiting(waiting);
            }
            self.prefetch_for_operations(cache);
            self.settle(cache);
        }
        self.run_lone_writes(cache);
    }

    #[inline]
    pub(super) fn begin_waiting(&mut self, waiting: WaitingCommand) {
        self.begin(waiting.origin, waiting.command, waiting.deadline, RunsAt::Anywhere);
    }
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
