//! The leader's job queue: decides which job runs next, and parks blocking jobs (such as BLPOP) that wait for an
//! element. A *call* asks a group to run a *job*, a batch of commands.
//!
//! A job that adds elements raises a *signal*, a name for what it has added to. The jobs that wait for that signal run
//! before any other, the longest wait first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use torc_txn::{Asker, Blocking, CallId, Job, Kind};

use crate::base::id::NodeId;
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::budget::{Held, Share};
use crate::consistent::calls::WAIT_MS_MAX;
use crate::protocol::consistent::CallRequest;
use crate::site::Site;

/// The memory that a job takes beyond its bytes, and that each signal takes for which it waits.
const OVERHEAD_BYTES: usize = 256;

/// A waiter above this size is large: it has more than about a dozen keys. Large ones leave half of the memory budget
/// to the others.
const USUAL_WAITER_BYTES_MAX: usize = 4 << 10;

/// Time for a woken client to retry with enough reply budget for a long element, in milliseconds.
const FETCH_MS: u64 = 20;

/// The order in which blocked calls are woken: the longest wait first, then by arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Rank {
    /// Since when the client has waited, in microseconds of this node's clock. It is negative if the wait began before
    /// that clock started.
    since_us: i64,
    /// Counts the calls that have arrived at this queue.
    arrival: u64,
}

impl Rank {
    /// No call ranks before this.
    const FIRST: Self = Self {
        since_us: i64::MIN,
        arrival: 0,
    };
}

/// A parked call.
#[derive(Debug)]
struct Waiter {
    queued: QueuedCall,
    /// Any of these wakes it.
    signals: Vec<Bytes>,
    /// When it is woken without a signal.
    until: Time,
}

/// A call at the leader.
#[derive(Debug)]
pub(crate) struct QueuedCall {
    pub from: NodeId,
    pub call: CallId,
    pub job: Job,
    /// A blocking job waits for an element until then.
    pub wait_ends: Time,
    /// The caller has given up by then, so the job must not begin later.
    deadline: Time,
    rank: Rank,
    /// The bytes that the call counts against the queue's budget until it first runs.
    ready_bytes: usize,
    /// The call was woken by the signal at the front of the queue's `signals`.
    is_woken: bool,
    blocking: Blocking,
    since_wall_ms: u64,
}

impl QueuedCall {
    pub(crate) fn asker(&self) -> Asker {
        Asker {
            node: self.from.0,
            since_us: if active(Mutant::ClaimsUnranked) {
                0
            } else {
                self.rank.since_us
            },
            since_wall_ms: self.since_wall_ms,
            blocking: self.blocking,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// All calls from their arrival to their answer. A repeat of one of them is ignored.
    open: FastMap<CallId, Rank>,
    arrivals: u64,
    ready: VecDeque<QueuedCall>,
    ready_bytes: usize,
    waiters: BTreeMap<Rank, Waiter>,
    waiting_bytes: usize,
    /// The waiters under each signal that wakes them, in the order of waking.
    by_signal: BTreeSet<(Bytes, Rank)>,
    /// The waiters by the time at which their wait ends.
    by_end: BTreeSet<(Time, Rank)>,
    /// Raised signals, each with the rank from which it has yet to wake waiters.
    signals: VecDeque<(Bytes, Rank)>,
    /// Signals that are raised again at these times.
    postponed: VecDeque<(Time, Bytes)>,
}

impl Queue {
    /// Enqueues a call. A full queue drops it, and the caller will resend it. Calls of this node's clients are never
    /// dropped, since their jobs are in its memory anyway.
    pub(crate) fn push(&mut self, from: NodeId, request: CallRequest, share: &Share, site: &Site) {
        let (now, is_own) = (site.now.time, from == site.id);
        if !(is_own || share.for_jobs().admits(self.ready_bytes as u64)) || self.open.contains_key(&request.call) {
            return;
        }
        self.arrivals += 1;
        let since = (now.0 as i64).saturating_sub_unsigned(request.waited_ms.saturating_mul(1_000));
        let queued = QueuedCall {
            from,
            call: request.call,
            ready_bytes: if is_own { 0 } else { weight(&request.job, &[]) },
            job: request.job,
            wait_ends: now.plus_ms(u64::from(request.wait_ms).min(WAIT_MS_MAX)),
            deadline: now.plus_ms(request.left_ms.into()),
            rank: Rank {
                since_us: since,
                arrival: self.arrivals,
            },
            is_woken: false,
            since_wall_ms: site.agreed_wall().0.saturating_sub(request.waited_ms),
            blocking: if request.wait_ms > 0 {
                Blocking::Yes
            } else {
                Blocking::No
            },
        };
        self.open.insert(queued.call, queued.rank);
        self.ready_bytes += queued.ready_bytes;
        self.ready.push_back(queued);
    }

    /// The call that runs next: a woken waiter, else one whose wait has ended, else the oldest new call.
    pub(crate) fn pop(&mut self, now: Time) -> Option<QueuedCall> {
        while let Some((_, signal)) = self.postponed.pop_front_if(|first| first.0 <= now) {
            self.signal(vec![signal]);
        }
        loop {
            let queued = self.pop_woken().or_else(|| self.pop_ended(now)).or_else(|| {
                let queued = self.ready.pop_front()?;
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
        while self.first_woken().is_none() {
            let queued = self.ready.pop_front_if(|queued| !queued.job.may_write())?;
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
        !self.ready.is_empty() || !self.signals.is_empty()
    }

    /// Frees the new calls that nobody waits for any more.
    pub(crate) fn drop_late(&mut self, now: Time) {
        self.ready.retain(|queued| {
            let is_open = self.open.get(&queued.call) == Some(&queued.rank);
            if is_open && now <= queued.deadline {
                return true;
            }
            if is_open {
                self.open.remove(&queued.call);
            }
            self.ready_bytes -= queued.ready_bytes;
            false
        });
    }

    /// The next waiter that a signal wakes. Signals that wake nobody are dropped.
    fn first_woken(&mut self) -> Option<Rank> {
        while let Some(signal) = self.signals.front() {
            let next = self.by_signal.range(signal..).next();
            if let Some(&(_, rank)) = next.filter(|next| next.0 == signal.0) {
                return Some(rank);
            }
            self.signals.pop_front();
        }
        None
    }

    fn pop_woken(&mut self) -> Option<QueuedCall> {
        let rank = self.first_woken()?;
        self.signals.front_mut()?.1 = Rank {
            arrival: rank.arrival + 1,
            ..rank
        };
        self.end_wait(rank).map(|queued| QueuedCall {
            is_woken: true,
            ..queued
        })
    }

    fn pop_ended(&mut self, now: Time) -> Option<QueuedCall> {
        let &(_, rank) = self.by_end.first().filter(|first| first.0 <= now)?;
        self.end_wait(rank)
    }

    /// False once the call has been cancelled or closed.
    pub(crate) fn is_open(&self, queued: &QueuedCall) -> bool {
        self.open.get(&queued.call) == Some(&queued.rank)
    }

    /// Parks a blocking call that has found no element, until one of these signals is raised or its wait ends.
    pub(crate) fn wait(&mut self, mut queued: QueuedCall, signals: Vec<Bytes>, share: &Share) {
        if std::mem::take(&mut queued.is_woken) {
            // The key is empty again, so the signal need not wake further waiters.
            self.signals.pop_front_if(|(signal, _)| Kind::is_taken_once(signal));
        }
        queued.blocking = Blocking::AfterWait;
        let until = queued.wait_ends;
        self.park(queued, signals, until, share);
    }

    /// Parks a call that has met a lock, until this signal is raised or its caller's deadline passes.
    pub(crate) fn block(&mut self, mut queued: QueuedCall, signal: Bytes, share: &Share) {
        queued.is_woken = false;
        if queued.blocking == Blocking::AfterWait {
            queued.blocking = Blocking::Yes;
        }
        let until = queued.deadline.plus_ms(1);
        self.park(queued, vec![signal], until, share);
    }

    fn park(&mut self, queued: QueuedCall, signals: Vec<Bytes>, until: Time, share: &Share) {
        if !self.is_open(&queued) {
            return;
        }
        let bytes = weight(&queued.job, &signals);
        let bytes_max = if bytes > USUAL_WAITER_BYTES_MAX {
            share.budget.jobs / 2
        } else {
            share.budget.jobs
        };
        if share.others.waiters + (self.waiting_bytes + bytes) as u64 > bytes_max {
            // There is no memory to park the call. It runs again, and may find an element, each time its caller resends
            // it.
            return self.close(queued.call);
        }
        self.waiting_bytes += bytes;
        self.by_signal
            .extend(signals.iter().map(|signal| (signal.clone(), queued.rank)));
        self.by_end.insert((until, queued.rank));
        self.waiters.insert(queued.rank, Waiter { queued, signals, until });
    }

    /// Postpones a signal whose element exceeded the reply budget of the call that it woke. The same would happen to
    /// the other waiters, which should not all retry for it.
    pub(crate) fn on_no_room(&mut self, queued: &QueuedCall, now: Time) {
        if let Some((signal, _)) = self
            .signals
            .pop_front_if(|(signal, _)| queued.is_woken && Kind::is_taken_once(signal))
        {
            self.postponed.push_back((now.plus_ms(FETCH_MS), signal));
        }
    }

    fn end_wait(&mut self, rank: Rank) -> Option<QueuedCall> {
        let Waiter { queued, signals, until } = self.waiters.remove(&rank)?;
        self.waiting_bytes -= weight(&queued.job, &signals);
        self.by_end.remove(&(until, rank));
        for signal in signals {
            self.by_signal.remove(&(signal, rank));
        }
        Some(queued)
    }

    /// Raises these signals, because a job has added elements.
    pub(crate) fn signal(&mut self, signals: Vec<Bytes>) {
        self.signals
            .extend(signals.into_iter().map(|signal| (signal, Rank::FIRST)));
    }

    /// Lets all waiters run again.
    pub(crate) fn signal_all(&mut self) {
        let signals = BTreeSet::from_iter(self.by_signal.iter().map(|(signal, _)| signal.clone()));
        self.signal(signals.into_iter().collect());
    }

    /// Forgets a call that is answered, or that nobody waits for any more.
    pub(crate) fn close(&mut self, call: CallId) {
        if let Some(rank) = self.open.remove(&call) {
            self.end_wait(rank);
        }
    }

    /// Drops the calls of nodes that may be dead, so that no element is popped for a client that is gone. A node that
    /// is alive resends its calls.
    pub(crate) fn drop_calls_of(&mut self, is_away: impl Fn(NodeId) -> bool) {
        let all = self.waiters.values().map(|waiter| &waiter.queued).chain(&self.ready);
        let calls: Vec<CallId> = all
            .filter(|queued| is_away(queued.from))
            .map(|queued| queued.call)
            .collect();
        calls.into_iter().for_each(|call| self.close(call));
    }

    /// When the next wait ends, or a signal is raised again.
    pub(crate) fn due(&self) -> Time {
        let end = self.by_end.first().map_or(Time::NEVER, |first| first.0);
        self.postponed.front().map_or(end, |first| first.0.min(end))
    }

    pub(crate) fn held(&self) -> Held {
        Held {
            queued: self.ready_bytes as u64,
            waiters: self.waiting_bytes as u64,
            ..Held::default()
        }
    }

    pub(crate) fn waiters(&self) -> usize {
        self.waiters.len()
    }

    /// The next jobs that have not run yet, each with the count of its arrival.
    pub(crate) fn upcoming(&self) -> impl Iterator<Item = (u64, &Job)> {
        self.ready.iter().map(|queued| (queued.rank.arrival, &queued.job))
    }
}

fn weight(job: &Job, signals: &[Bytes]) -> usize {
    job.as_bytes().len() + OVERHEAD_BYTES * (1 + signals.len())
}
