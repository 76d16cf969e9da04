//! The leader's job queue: decides which job runs next. A *call* asks a group to run a *job*, a batch of commands. New
//! calls run in the order of their arrival, after those that [`BlockedJobs`] has woken. Tables take turns.

use std::sync::Arc;

use bytes::Bytes;
use torc_txn::{Blocking, CallId, Job};

use crate::base::fair_queue::FairQueue;
use crate::base::id::NodeId;
use crate::base::map::FastMap;
use crate::base::time::Time;
use crate::consistent::budget::{BudgetShare, Held};
use crate::consistent::calls::WAIT_MS_MAX;
use crate::consistent::leader::blocked_jobs::BlockedJobs;
use crate::consistent::leader::queued_call::{QueuedCall, Rank, weight};
use crate::protocol::consistent::CallRequest;
use crate::site::Site;

/// The largest job that a full queue takes for a table that has no other.
const LIGHT_JOB_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// All calls from their arrival to their answer. A repeat of one of them is ignored.
    open: FastMap<CallId, Rank>,
    arrivals: u64,
    /// By their tables.
    ready: FairQueue<Option<Arc<str>>, QueuedCall>,
    ready_bytes: usize,
    pub blocked: BlockedJobs,
}

impl Queue {
    /// Enqueues a call. A full queue drops it, and the caller will resend it. Calls of this node's clients are never
    /// dropped, since their jobs are in its memory anyway. Nor is the only call of a table while others fill the queue.
    pub(crate) fn push(
        &mut self,
        from: NodeId,
        request: CallRequest,
        table: Option<Arc<str>>,
        is_confirmed: bool,
        share: &BudgetShare,
        site: &Site,
    ) {
        let now = site.now.time;
        let is_own = from == site.id;
        let is_light = || request.job.as_bytes().len() <= LIGHT_JOB_BYTES_MAX && !self.ready.has(&table);
        let has_room = is_own || share.for_jobs().admits(self.ready_bytes as u64) || (table.is_some() && is_light());
        if !has_room || self.open.contains_key(&request.call) {
            return;
        }
        self.arrivals += 1;
        let since = (now.0 as i64).saturating_sub_unsigned(request.waited_ms.saturating_mul(1_000));
        let queued = QueuedCall {
            from,
            call: request.call,
            ready_bytes: if is_own { 0 } else { weight(&request.job, &[]) },
            job: request.job,
            table: table.clone(),
            is_confirmed,
            wait_ends: now.plus_ms(u64::from(request.wait_ms).min(WAIT_MS_MAX)),
            deadline: now.plus_ms(request.left_ms.into()),
            rank: Rank {
                since_us: since,
                arrival: self.arrivals,
            },
            is_woken: false,
            since_wall_ms: site.cluster_wall().0.saturating_sub(request.waited_ms),
            blocking: if request.wait_ms > 0 {
                Blocking::Yes
            } else {
                Blocking::No
            },
        };
        self.open.insert(queued.call, queued.rank);
        self.ready_bytes += queued.ready_bytes;
        self.ready.push(table, queued);
    }

    /// Counts the steps that a call has taken against the other calls of its table.
    pub(crate) fn charge(&mut self, queued: &QueuedCall, steps: usize) {
        self.ready.charge(&queued.table, steps as u64);
    }

    /// The call that runs next: a woken waiter, else one whose wait has ended, else the oldest new call.
    pub(crate) fn pop(&mut self, now: Time) -> Option<QueuedCall> {
        self.blocked.raise_postponed(now);
        loop {
            let unparked = self.blocked.pop_woken().or_else(|| self.blocked.pop_ended(now));
            let queued = unparked.or_else(|| {
                let queued = self.ready.pop()?;
                self.ready_bytes -= queued.ready_bytes;
                Some(queued)
            })?;
            if self.is_wanted(&queued, now) {
                return Some(queued);
            }
        }
    }

    /// Like `pop`, but only if that call is read-only. Used while writes are held back.
    pub(crate) fn pop_read(&mut self, now: Time) -> Option<QueuedCall> {
        while self.blocked.first_woken().is_none() {
            let queued = self.ready.pop_if(|queued| !queued.job.may_write())?;
            self.ready_bytes -= queued.ready_bytes;
            if self.is_wanted(&queued, now) {
                return Some(queued);
            }
        }
        None
    }

    /// False if nobody waits for the call any more. A call that is past its deadline is closed here.
    fn is_wanted(&mut self, queued: &QueuedCall, now: Time) -> bool {
        if self.is_open(queued) && now > queued.deadline {
            self.close(queued.call);
        }
        self.is_open(queued)
    }

    /// True if a call has no answer yet.
    pub(crate) fn has_calls(&self) -> bool {
        !self.open.is_empty()
    }

    /// True if a call may be ready to run.
    pub(crate) fn has_work(&self) -> bool {
        !self.ready.is_empty() || self.blocked.has_signals()
    }

    /// Frees the new calls that nobody waits for any more.
    pub(crate) fn drop_late(&mut self, now: Time) {
        self.ready.extract(|queued| {
            let is_open = self.open.get(&queued.call) == Some(&queued.rank);
            if is_open && now <= queued.deadline {
                return false;
            }
            if is_open {
                self.open.remove(&queued.call);
            }
            self.ready_bytes -= queued.ready_bytes;
            true
        });
    }

    /// False once the call has been cancelled or closed.
    pub(crate) fn is_open(&self, queued: &QueuedCall) -> bool {
        self.open.get(&queued.call) == Some(&queued.rank)
    }

    /// Parks a blocking call (such as `BLPOP`) that has found no data, until its wait ends or one of these signals is
    /// raised. A signal names what the call waits for, such as a key.
    pub(crate) fn wait(&mut self, mut queued: QueuedCall, signals: Vec<Bytes>, share: &BudgetShare) {
        if std::mem::take(&mut queued.is_woken) {
            self.blocked.on_woken_in_vain();
        }
        queued.blocking = Blocking::AfterWait;
        let until = queued.wait_ends;
        self.park(queued, signals, until, share);
    }

    /// Parks a call that has met a lock, until this signal is raised or its caller's deadline passes.
    pub(crate) fn block(&mut self, mut queued: QueuedCall, signal: Bytes, share: &BudgetShare) {
        queued.is_woken = false;
        if queued.blocking == Blocking::AfterWait {
            queued.blocking = Blocking::Yes;
        }
        let until = queued.deadline.plus_ms(1);
        self.park(queued, vec![signal], until, share);
    }

    fn park(&mut self, mut queued: QueuedCall, signals: Vec<Bytes>, until: Time, share: &BudgetShare) {
        // Another leader may take over while the call waits, and bring what it waits for.
        queued.is_confirmed = false;
        if !self.is_open(&queued) {
            return;
        }
        if !self.blocked.has_room_for(&queued, &signals, share) {
            // There is no memory to park the call. It runs again, and may find an element, each time its caller resends
            // it.
            return self.close(queued.call);
        }
        self.blocked.park(queued, signals, until);
    }

    /// Forgets a call that is answered, or that nobody waits for any more.
    pub(crate) fn close(&mut self, call: CallId) {
        if let Some(rank) = self.open.remove(&call) {
            self.blocked.end_wait(rank);
        }
    }

    /// Drops the calls of nodes that may be dead, so that no element is popped for a client that is gone. A node that
    /// is alive resends its calls.
    pub(crate) fn drop_calls_of(&mut self, is_away: impl Fn(NodeId) -> bool) {
        let all = self.blocked.calls().chain(self.ready.iter());
        let calls: Vec<CallId> = all
            .filter(|queued| is_away(queued.from))
            .map(|queued| queued.call)
            .collect();
        calls.into_iter().for_each(|call| self.close(call));
    }

    pub(crate) fn held(&self) -> Held {
        Held {
            queued: self.ready_bytes as u64,
            waiters: self.blocked.waiting_bytes() as u64,
            ..Held::default()
        }
    }

    /// The next jobs that have not run yet, each with its arrival number.
    pub(crate) fn upcoming(&self) -> impl Iterator<Item = (u64, &Job)> {
        self.ready.iter().map(|queued| (queued.rank.arrival, &queued.job))
    }
}
