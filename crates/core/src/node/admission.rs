//! Admission control of client requests: they start, queue, or are shed. Messages between nodes bypass it, so gossip,
//! boot handshakes and acknowledgements never wait behind client work.

use super::Node;
use crate::base::id::{BucketId, RequestId};
use crate::base::time::Time;
use crate::model::command::{Command, Request};
use crate::model::outcome::{Cause, Failure, Outcome};
use crate::model::storage::CachedRecords;
use crate::site::admission::AdmissionLimits;
use crate::site::local::Origin;
use crate::site::write_windows::{Entered, Entry, LONG_WRITE_BYTES};

/// A request that waits to begin.
#[derive(Debug)]
pub(super) struct WaitingRequest {
    id: RequestId,
    command: Command,
    deadline: Time,
}

#[inline]
fn bucket_of(command: &Command) -> BucketId {
    let first = command.items().first();
    first.and_then(Command::bucket).unwrap_or(BucketId(0))
}

impl Node {
    /// Changes how many client requests run at a time, and how long others may wait. Holds from the next step on.
    pub fn set_admission(&mut self, limits: AdmissionLimits) {
        self.admission.set_limits(limits);
    }

    /// Changes the memory budget for read replies, from the next step on.
    pub fn set_read_budget(&mut self, bytes_max: usize) {
        self.site.memory_budget.set_bytes_max(bytes_max);
    }

    /// Says whether the server's memory limit for clients is reached. Then no read with long answers begins, even if it
    /// is the only one.
    pub fn set_memory_spent(&mut self, is_spent: bool) {
        self.site.memory_budget.is_spent = is_spent;
    }

    /// The bytes of the memory budget for read replies that reads have reserved.
    #[must_use]
    pub fn read_budget_taken(&self) -> usize {
        self.site.memory_budget.taken()
    }

    /// Hands a request back if it may begin now; keeps it if it has to wait.
    #[inline(always)]
    pub(super) fn admit(&mut self, request: Request) -> Option<Request> {
        let is_bulk = super::bulk::is_bulk(&request.command);
        self.site.stats.requests += u64::from(!is_bulk);
        // Any client can ask for the lowest urgency, but only imports and restores are exempt from quotas.
        if self.quotas.are_set()
            && !(is_bulk && matches!(request.command, Command::Import(_) | Command::Call(_)))
            && let Err(cause) = self.quotas.admit(&request.command, self.site.now.time)
        {
            self.reply(request.id, Outcome::Failed(Failure::refused(cause)));
            return None;
        }
        if is_bulk {
            self.queue_bulk(request);
            return None;
        }
        let now = self.site.now.time;
        // Calls to consistent buckets bypass admission control: they have bounds of their own.
        if let Command::Call(call) = &request.command {
            if call.job.requests() > 0 {
                self.write_windows.on_use(call.bucket, now);
            }
            return Some(request);
        }
        self.write_windows.on_use(bucket_of(&request.command), now);
        let mut bytes: usize = request.command.items().iter().map(Command::payload_bytes).sum();
        if self.write_windows.counts_short_writes(self.admission.running(), now) && request.command.may_write() {
            bytes = bytes.max(LONG_WRITE_BYTES);
        }
        if bytes < LONG_WRITE_BYTES && self.write_windows.is_idle() && self.admission.enter() {
            return Some(request);
        }
        self.admit_or_hold(request, bytes)
    }

    fn admit_or_hold(&mut self, Request { id, command }: Request, bytes: usize) -> Option<Request> {
        let deadline = self.deadline_of(&command);
        let request = WaitingRequest { id, command, deadline };
        let bucket = bucket_of(&request.command);
        let entry = Entry {
            id,
            bytes,
            deadline,
            request,
        };
        match self.write_windows.enter(bucket, entry, self.site.now.time) {
            Entered::Begins(request) => {
                return self.take_slot(request).map(|it| Request {
                    id,
                    command: it.command,
                });
            }
            Entered::Held => {}
            Entered::Refused(request) => self.turn_away(&request),
        }
        None
    }

    /// Hands a request back if it has got a slot; queues it otherwise.
    fn take_slot(&mut self, request: WaitingRequest) -> Option<WaitingRequest> {
        let bucket = bucket_of(&request.command);
        if self.admission.enter() || self.admission.enter_beside(bucket) {
            return Some(request);
        }
        let deadline = request.deadline;
        if let Some(oldest) = self.admission.wait_in(bucket, request, deadline, self.site.now.time) {
            self.turn_away(&oldest);
        }
        None
    }

    /// Starts queued requests while the limits allow.
    pub(super) fn let_in(&mut self, cache: &mut dyn CachedRecords) {
        while let Some(WaitingRequest { id, command, deadline }) = self.next_waiting() {
            self.begin_or_keep(Origin::Client(id), command, deadline);
            self.settle(cache);
        }
    }

    #[inline]
    fn next_waiting(&mut self) -> Option<WaitingRequest> {
        let now = self.site.now.time;
        loop {
            let queued = self.admission.next(now);
            if queued.is_some() || self.write_windows.is_idle() {
                return queued;
            }
            let held = self.write_windows.next(now)?;
            if let Some(request) = self.take_slot(held) {
                return Some(request);
            }
        }
    }

    /// Frees what an answered request has taken.
    #[inline]
    pub(super) fn leave_admission(&mut self, id: RequestId) {
        self.admission.leave();
        if !self.write_windows.is_idle() {
            self.write_windows.leave(id);
        }
    }

    /// Sheds the requests that have waited too long.
    pub(super) fn turn_away_late(&mut self) {
        for late in self.admission.shed(self.site.now.time) {
            self.turn_away(&late);
        }
        for late in self.write_windows.advance(self.site.now.time) {
            self.turn_away(&late);
        }
    }

    fn turn_away(&mut self, waiting: &WaitingRequest) {
        self.write_windows.leave(waiting.id);
        self.site.stats.busy += 1;
        let retry_after_ms = self.admission.retry_after_ms(self.site.now.time);
        let failure = Failure::refused(Cause::Busy { retry_after_ms });
        self.reply(waiting.id, Outcome::Failed(failure));
    }
}
