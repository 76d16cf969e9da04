//! The steps in which a node may use what its store has *cached*, that is in memory, without asking and waiting for an
//! answer. Each gives the same results as its [`Input`](crate::protocol::effect::Input) does in [`Node::step`].
//!
//! Such steps form a *burst*. Its short messages and its writes are collected, and leave together when it ends: with
//! [`Node::end_burst`], with a tick, which is due at once, or with any [`Node::step`].

use crate::base::id::{NodeId, Token};
use crate::base::limits::{TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX};
use crate::base::time::{Now, Time};
use crate::model::command::{Command, Request};
use crate::model::storage::{CachedRecords, StoreReply};
use crate::node::Node;
use crate::protocol::effect::Outbox;
use crate::protocol::message::{Envelope, Message};
use crate::site::local::Origin;

impl Node {
    /// A step with `Input::Request`, except that a command on one key may wait for the end of the burst. Timers are
    /// left to ticks.
    pub fn request(&mut self, now: Now, request: Request, storage: &mut impl CachedRecords, out: &mut Outbox) {
        self.enter(now, out);
        if let Some(Request { id, command }) = self.admit(request) {
            let deadline = self.deadline_of(&command);
            if self.begin_or_keep(Origin::Client(id), command, deadline) {
                if !self.is_turn_full() {
                    return self.hand_out(out);
                }
                self.run_turn(storage);
            }
        }
        self.finish_step(storage);
        self.hand_out(out);
    }

    /// A step with `Input::Message`. One for the commands of clients leaves the timers to ticks.
    pub fn message(
        &mut self,
        now: Now,
        from: NodeId,
        envelope: Envelope,
        storage: &mut impl CachedRecords,
        out: &mut Outbox,
    ) {
        self.enter(now, out);
        let is_of_clients = is_of_clients(&envelope.message);
        self.on_message(from, envelope, storage);
        if !is_of_clients {
            self.run_timers();
        }
        self.finish_step(storage);
        self.hand_out(out);
    }

    /// A step with `Input::Stored`, which may let a job read further records. One for the writes of clients leaves
    /// the timers to ticks.
    pub fn stored(
        &mut self,
        now: Now,
        token: Token,
        reply: StoreReply,
        storage: &mut impl CachedRecords,
        out: &mut Outbox,
    ) {
        self.enter(now, out);
        let is_of_clients = self.local_replica.is_commit_of_clients(token);
        self.on_stored(token, reply, Some(storage));
        if !is_of_clients {
            self.run_timers();
        }
        self.finish_step(storage);
        self.hand_out(out);
    }

    /// A step with `Input::Tick`, which ends the burst, and in which the jobs of consistent buckets run.
    pub fn tick(&mut self, now: Now, storage: &mut impl CachedRecords, out: &mut Outbox) {
        self.enter(now, out);
        self.consistent.share_cache(storage);
        self.timed_at = Time(0);
        self.run_turn(storage);
        self.consistent.end_turn(Some(storage), &mut self.site);
        self.run_timers();
        self.finish_step(storage);
        self.flush();
        self.hand_out(out);
    }

    /// Ends the burst. This costs less than a tick, since it runs no timers.
    pub fn end_burst(&mut self, now: Now, storage: &mut impl CachedRecords, out: &mut Outbox) {
        if !self.is_in_burst() {
            return;
        }
        self.enter(now, out);
        self.run_turn(storage);
        self.finish_step(storage);
        self.flush();
        self.hand_out(out);
    }

    /// Changes how many commands begin, and how many records are committed, without waiting for the end of the burst: a
    /// simulated burst has only a few.
    pub fn set_full_batch_writes(&mut self, writes: usize) {
        self.site.commit_writes_max = writes;
    }

    /// Changes how many reads of each second ask all near replicas: a simulated node makes only a few.
    pub fn set_wide_reads_per_second(&mut self, reads: u32) {
        self.site.wide_reads.per_second = reads;
    }

    /// When a client gives its command up. A batch has the timeout of its first command.
    pub(super) fn deadline_of(&self, command: &Command) -> Time {
        let first = match command {
            Command::Batch(batch) => batch.commands.first().unwrap_or(command),
            _ => command,
        };
        let asked = first.options().and_then(|options| options.timeout_ms);
        let timeout_ms = asked.unwrap_or(TIMEOUT_MS_DEFAULT).min(TIMEOUT_MS_MAX);
        self.site.now.time.plus_ms(u64::from(timeout_ms))
    }
}

fn is_of_clients(message: &Message) -> bool {
    matches!(
        message,
        Message::Bundle(_) | Message::Compare(_) | Message::CompareReply(_)
    )
}
