//! The commands that wait for the end of a burst. They begin together, so that the store fetches their records
//! together, from memory or from the disk.

use crate::base::time::Time;
use crate::model::command::{Command, Get, Put, UpdateKey, ViewKey};
use crate::model::key::RecordKey;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::node::fast_reads::checked_key;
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
        let Some(key) = self.first_record(&waiting.command) else {
            self.begin_waiting(waiting);
            return false;
        };
        if self.is_lone_write(&waiting.command, &key) {
            self.lone_writes.push(key, waiting);
        } else {
            self.turn.push_back((key, waiting));
        }
        true
    }

    /// The record that a command on one key of an available bucket reads first.
    fn first_record(&self, command: &Command) -> Option<RecordKey> {
        let (Command::Get(Get { target, .. })
        | Command::Put(Put { target, .. })
        | Command::Update(UpdateKey { target, .. })
        | Command::View(ViewKey { target, .. })) = command
        else {
            return None;
        };
        checked_key(target.bucket, &target.key, &target.sort, &self.site).map(|(_, key)| key)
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
            if count > 1 {
                let keys = self.turn.range(..count).map(|(key, _)| key);
                let own = keys.filter(|key| self.site.routing.is_own(key));
                cache.look_ahead(&Vec::from_iter(own.cloned()));
            }
            for _ in 0..count {
                let (_, waiting) = self.turn.pop_front().expect("they were counted");
                self.begin_waiting(waiting);
            }
            self.settle(cache);
        }
        self.run_lone_writes(cache);
    }

    pub(super) fn begin_waiting(&mut self, waiting: WaitingCommand) {
        self.begin(waiting.origin, waiting.command, waiting.deadline, RunsAt::Anywhere);
    }
}
