//! The steps in which a node may use what its store has *cached*, that is in memory, without asking and waiting for an
//! answer. Each gives the same results as its [`Input`](crate::protocol::effect::Input) does in [`Node::step`].

use crate::base::id::{NodeId, Token};
use crate::base::limits::{TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX};
use crate::base::time::{Now, Time};
use crate::model::command::{Command, Request};
use crate::model::storage::{CachedRecords, StoreReply};
use crate::node::Node;
use crate::protocol::effect::Outbox;
use crate::protocol::message::Envelope;
use crate::site::local::Origin;

impl Node {
    /// A step with `Input::Request`, except that a plain write, or a get that needs peers, waits for the next
    /// [`Self::tick`], which is due at once. A full batch of writes runs earlier. Timers are left to ticks.
    pub fn request(&mut self, now: Now, request: Request, storage: &mut impl CachedRecords, out: &mut Outbox) {
        self.enter(now, out);
        if let Some(Request { id, command }) = self.admit(request) {
            let deadline = self.deadline_of(&command);
            if self.begin_or_batch(Origin::Client(id), command, deadline) {
                if !self.turn_writes.is_full_batch() {
                    return std::mem::swap(out, &mut self.site.out);
                }
                self.run_turn_writes(Some(storage));
            }
        }
        self.leave_without_timers(true, out);
    }

    /// A step with `Input::Message`, which may be a batch of reads or writes.
    pub fn message(
        &mut self,
        now: Now,
        from: NodeId,
        envelope: Envelope,
        storage: &mut impl CachedRecords,
        out: &mut Outbox,
    ) {
        self.enter(now, out);
        self.on_message(from, envelope, Some(storage));
        self.leave(true, out);
    }

    /// A step with `Input::Stored`, which may let a job read further records.
    pub fn stored(
        &mut self,
        now: Now,
        token: Token,
        reply: StoreReply,
        storage: &mut impl CachedRecords,
        out: &mut Outbox,
    ) {
        self.enter(now, out);
        self.on_stored(token, reply, Some(storage));
        self.leave(true, out);
    }

    /// A step with `Input::Tick`, in which the turn's batches and the jobs of consistent buckets run.
    pub fn tick(&mut self, now: Now, storage: &mut impl CachedRecords, out: &mut Outbox) {
        self.enter(now, out);
        self.consistent.share_cache(storage);
        self.on_tick(Some(storage));
        self.leave(true, out);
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
