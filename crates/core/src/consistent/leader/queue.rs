//! The leader's job queue: decides which job runs next, and parks blocking jobs (such as BLPOP) that wait for an
//! element.
//!
//! A job that adds elements raises a signal. The jobs that wait for that signal run before any other, the longest wait
//! first.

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

/// What a job, and each signal that it waits for, take in memory beside their bytes.
const OVERHEAD_BYTES: usize = 256;

/// A waiter above this size is large: it has more than about a dozen keys. Large ones leave half of the memory budget
/// to the others.
const USUAL_WAITER_BYTES_MAX: usize = 4 << 10;

/// Time for a woken client to retry with enough reply budget for a long element, in milliseconds.
const FETCH_MS: u64 = 20;

/// Since when a client waits, in microseconds of this node, and a count of arrivals.
type Rank = (i64, u64);

/// A call at the leader.
#[derive(Debug)]
pub(crate) struct Task {
    pub from: NodeId,
    pub call: CallId,
    pub job: Job,
    pub wait_ends: Time,
    /// Its caller has given up by then.
    deadline: Time,
    rank: Rank,
    /// What it takes of the queue's memory until its turn.
    ready_bytes: usize,
    /// It runs because of the first of the queue's signals.
    is_woken: bool,
    blocking: Blocking,
    since_wall_ms: u64,
}

impl Task {
    pub(crate) fn asker(&self) -> Asker {
        Asker {
            node: self.from.0,
            since_us: if active(Mutant::ClaimsUnranked) { 0 } else { self.rank.0 },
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
    ready: VecDeque<Task>,
    ready_bytes: usize,
    /// Each with its signals, and the end of its wait.
    waiters: BTreeMap<Rank, (Task, Vec<Bytes>, Time)>,
    waiting_bytes: usize,
    by_signal: BTreeSet<(Bytes, Rank)>,
    by_end: BTreeSet<(Time, Rank)>,
    /// Signals that were given, each with the first rank that it has not reached yet.
    signals: VecDeque<(Bytes, Rank)>,
    /// Signals that are given again at these times.
    postponed: VecDeque<(Time, Bytes)>,
}

impl Queue {
    /// Enqueues a call. A full queue drops it, and the caller will resend it. The jobs of this node's clients are in
    /// its memory anyway.
    pub(crate) fn push(&mut self, from: NodeId, ask: CallRequest, share: &Share, site: &Site) {
        let (now, is_own) = (site.now.time, from == site.id);
        if !(is_own || share.for_jobs().admits(self.ready_bytes as u64)) || self.open.contains_key(&ask.call) {
            return;
        }
        self.arrivals += 1;
        let since = (now.0 as i64).saturating_sub_unsigned(ask.waited_ms.saturating_mul(1_000));
        let task = Task {
            from,
            call: ask.call,
            ready_bytes: if is_own { 0 } else { weight(&ask.job, &[]) },
            job: ask.job,
            wait_ends: now.plus_ms(u64::from(ask.wait_ms).min(WAIT_MS_MAX)),
            deadline: now.plus_ms(ask.left_ms.into()),
            rank: (since, self.arrivals),
            is_woken: false,
            since_wall_ms: site.agreed_wall().0.saturating_sub(ask.waited_ms),
            blocking: if ask.wait_ms > 0 { Blocking::Yes } else { Blocking::No },
        };
        self.open.insert(task.call, task.rank);
        self.ready_bytes += task.ready_bytes;
        self.ready.push_back(task);
    }

    /// The task that runs next.
    pub(crate) fn pop(&mut self, now: Time) -> Option<Task> {
        while let Some((_, signal)) = self.postponed.pop_front_if(|first| first.0 <= now) {
            self.signal(vec![signal]);
        }
        loop {
            let task = self.pop_woken().or_else(|| self.pop_ended(now)).or_else(|| {
                let task = self.ready.pop_front()?;
                self.ready_bytes -= task.ready_bytes;
                Some(task)
            })?;
            if self.is_wanted(&task, now) {
                return Some(task);
            }
        }
    }

    /// Like `pop`, but only if that task is read-only. Used while writes are held back.
    pub(crate) fn pop_read(&mut self, now: Time) -> Option<Task> {
        while self.first_woken().is_none() {
            let task = self.ready.pop_front_if(|task| !task.job.may_write())?;
            self.ready_bytes -= task.ready_bytes;
            if self.is_wanted(&task, now) {
                return Some(task);
            }
        }
        None
    }

    /// False if nobody waits for the task any more. It is closed then.
    fn is_wanted(&mut self, task: &Task, now: Time) -> bool {
        if self.is_open(task) && now > task.deadline {
            self.close(task.call);
        }
        self.is_open(task)
    }

    /// True if a call has no answer yet.
    pub(crate) fn has_calls(&self) -> bool {
        !self.open.is_empty()
    }

    /// True if a task may be ready to run.
    pub(crate) fn has_work(&self) -> bool {
        !self.ready.is_empty() || !self.signals.is_empty()
    }

    /// Frees the tasks that nobody waits for any more.
    pub(crate) fn drop_late(&mut self, now: Time) {
        self.ready.retain(|task| {
            let is_open = self.open.get(&task.call) == Some(&task.rank);
            if is_open && now <= task.deadline {
                return true;
            }
            if is_open {
                self.open.remove(&task.call);
            }
            self.ready_bytes -= task.ready_bytes;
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

    fn pop_woken(&mut self) -> Option<Task> {
        let rank = self.first_woken()?;
        self.signals.front_mut()?.1 = (rank.0, rank.1 + 1);
        self.end_wait(rank).map(|task| Task { is_woken: true, ..task })
    }

    fn pop_ended(&mut self, now: Time) -> Option<Task> {
        let &(_, rank) = self.by_end.first().filter(|first| first.0 <= now)?;
        self.end_wait(rank)
    }

    /// False once the task's call has been cancelled or closed.
    pub(crate) fn is_open(&self, task: &Task) -> bool {
        self.open.get(&task.call) == Some(&task.rank)
    }

    /// A task has found nothing, and waits for one of these signals.
    pub(crate) fn wait(&mut self, mut task: Task, signals: Vec<Bytes>, share: &Share) {
        if std::mem::take(&mut task.is_woken) {
            // The key is empty again.
            self.signals.pop_front_if(|(signal, _)| Kind::is_taken_once(signal));
        }
        task.blocking = Blocking::AfterWait;
        let until = task.wait_ends;
        self.park(task, signals, until, share);
    }

    /// A task has met a lock. It waits for this signal for as long as its caller does.
    pub(crate) fn block(&mut self, mut task: Task, signal: Bytes, share: &Share) {
        task.is_woken = false;
        if task.blocking == Blocking::AfterWait {
            task.blocking = Blocking::Yes;
        }
        let until = task.deadline.plus_ms(1);
        self.park(task, vec![signal], until, share);
    }

    fn park(&mut self, task: Task, signals: Vec<Bytes>, until: Time, share: &Share) {
        if !self.is_open(&task) {
            return;
        }
        let bytes = weight(&task.job, &signals);
        let bytes_max = if bytes > USUAL_WAITER_BYTES_MAX {
            share.budget.jobs / 2
        } else {
            share.budget.jobs
        };
        if share.others.waiters + (self.waiting_bytes + bytes) as u64 > bytes_max {
            // It looks for an element each time its caller resends it.
            return self.close(task.call);
        }
        self.waiting_bytes += bytes;
        self.by_signal
            .extend(signals.iter().map(|signal| (signal.clone(), task.rank)));
        self.by_end.insert((until, task.rank));
        self.waiters.insert(task.rank, (task, signals, until));
    }

    /// The element that woke a task exceeded its reply budget. The same holds for the other waiters, which should not
    /// all retry for it.
    pub(crate) fn on_no_room(&mut self, task: &Task, now: Time) {
        if let Some((signal, _)) = self
            .signals
            .pop_front_if(|(signal, _)| task.is_woken && Kind::is_taken_once(signal))
        {
            self.postponed.push_back((now.plus_ms(FETCH_MS), signal));
        }
    }

    fn end_wait(&mut self, rank: Rank) -> Option<Task> {
        let (task, signals, until) = self.waiters.remove(&rank)?;
        self.waiting_bytes -= weight(&task.job, &signals);
        self.by_end.remove(&(until, rank));
        for signal in signals {
            self.by_signal.remove(&(signal, rank));
        }
        Some(task)
    }

    /// A job has added elements.
    pub(crate) fn signal(&mut self, signals: Vec<Bytes>) {
        self.signals
            .extend(signals.into_iter().map(|signal| (signal, (i64::MIN, 0))));
    }

    /// Lets all waiters run again.
    pub(crate) fn signal_all(&mut self) {
        let signals = BTreeSet::from_iter(self.by_signal.iter().map(|(signal, _)| signal.clone()));
        self.signal(signals.into_iter().collect());
    }

    /// A call is answered, or nobody waits for it any more.
    pub(crate) fn close(&mut self, call: CallId) {
        if let Some(rank) = self.open.remove(&call) {
            self.end_wait(rank);
        }
    }

    /// Some nodes may be dead, so their clients must take no elements. One that lives asks again.
    pub(crate) fn drop_calls_of(&mut self, is_away: impl Fn(NodeId) -> bool) {
        let tasks = self.waiters.values().map(|waiter| &waiter.0).chain(&self.ready);
        let calls: Vec<CallId> = tasks.filter(|task| is_away(task.from)).map(|task| task.call).collect();
        calls.into_iter().for_each(|call| self.close(call));
    }

    /// When the next wait ends, or a signal is given again.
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
        self.ready.iter().map(|task| (task.rank.1, &task.job))
    }
}

fn weight(job: &Job, signals: &[Bytes]) -> usize {
    job.as_bytes().len() + OVERHEAD_BYTES * (1 + signals.len())
}
