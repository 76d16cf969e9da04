//! Single-replica fast path for writes: a plain put whose only replica is this node gets its timestamp and is committed
//! at once, from what the store has *at hand* (in memory), without a store read or a quorum. Anything else takes the
//! normal path of `Input::Request`, which gives the same answer. The same goes for the puts of a batch, most of which
//! start when the store has answered an earlier one.

use std::sync::Arc;

use crate::available::coordinator::Operation;
use crate::available::coordinator::put_alone::{self, PutAlone};
use crate::available::eligibility::can_stamp_promptly;
use crate::base::id::Token;
use crate::base::limits::{OPERATIONS_MAX, TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX};
use crate::base::time::{Now, Time};
use crate::model::command::{self, Command, Request};
use crate::model::storage::{AtHand, StoreReply};
use crate::node::Node;
use crate::node::fast_reads::alone_at;
use crate::protocol::effect::Outbox;
use crate::site::local::{Origin, RunsAt};

impl Node {
    /// A step with `Input::Request`, whose records `storage` may have at hand.
    pub fn request(&mut self, now: Now, request: Request, storage: &mut impl AtHand, out: &mut Outbox) {
        self.enter(now, out);
        if let Some(Request { id, command }) = self.admit(request) {
            let deadline = self.deadline_of(&command);
            self.begin_at_hand(Origin::Client(id), command, deadline, storage);
        }
        self.leave(Some(storage), out);
    }

    /// A step with `Input::Stored`, which may begin further puts of a batch, or let a job read further records.
    pub fn stored(&mut self, now: Now, token: Token, reply: StoreReply, storage: &mut impl AtHand, out: &mut Outbox) {
        self.enter(now, out);
        self.on_stored(token, reply, Some(storage));
        self.leave(Some(storage), out);
    }

    /// A step with `Input::Tick`, in which the jobs of consistent buckets run.
    pub fn tick(&mut self, now: Now, storage: &mut impl AtHand, out: &mut Outbox) {
        self.enter(now, out);
        self.consistent.share_cache(storage);
        self.on_tick(Some(storage));
        self.leave(Some(storage), out);
    }

    pub(super) fn begin_at_hand(&mut self, origin: Origin, command: Command, deadline: Time, storage: &mut dyn AtHand) {
        let is_begun = if let Command::Put(put) = &command
            && !self.waits_for_ring(&command)
            && can_stamp_promptly(&command, &self.site)
        {
            self.put_alone(origin, put, deadline, storage).is_some()
        } else {
            false
        };
        if !is_begun {
            self.begin(origin, command, deadline, RunsAt::Anywhere);
        }
    }

    /// Gives a put its timestamp and commits it on the fast path. `None`: nothing was done, it needs the normal path.
    fn put_alone(
        &mut self,
        origin: Origin,
        command: &command::Put,
        deadline: Time,
        storage: &mut dyn AtHand,
    ) -> Option<()> {
        let site = &mut self.site;
        let (bucket, key) = alone_at(&command.target, command.options.write, |bucket| bucket.w, site)?;
        let put = put_alone::plain(command, bucket, site)?;
        let bucket = Arc::clone(bucket);
        let id = self.operations.reserve(OPERATIONS_MAX)?;
        let Some(timestamp) = self
            .local_replica
            .stamp_at_hand(id, &key, put, &bucket, &mut self.site, storage)
        else {
            self.operations.remove(id);
            return None;
        };
        let stamped = timestamp.hlc;
        self.operations
            .insert(id, Operation::PutAlone(PutAlone { origin, stamped }));
        self.site.deadlines.insert(deadline, id);
        Some(())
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
