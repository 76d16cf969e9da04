//! Wakes blocked jobs, which the leader has parked: those that wait for an element (such as BLPOP), or for a lock. A
//! *call* asks a group to run a *job*, a batch of commands.
//!
//! A job that adds elements raises a *signal*, the type and key of the collection that it has added to. The jobs that
//! wait for that signal run before any other, the longest wait first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use torc_txn::Kind;

use crate::base::time::Time;
use crate::consistent::budget::BudgetShare;
use crate::consistent::leader::queued_call::{QueuedCall, Rank, weight};

/// A waiter above this size is large: it has more than about a dozen keys. Large ones leave half of the memory budget
/// to the others.
const USUAL_WAITER_BYTES_MAX: usize = 4 << 10;

/// How long a signal is postponed, in milliseconds, when an element was too long for the woken call's limit on reply
/// bytes. In that time its client can retry with a higher limit.
const FETCH_MS: u64 = 20;

/// A parked call.
#[derive(Debug)]
struct Waiter {
    queued: QueuedCall,
    /// Any of these wakes it.
    signals: Vec<Bytes>,
    /// When it is woken without a signal.
    until: Time,
}

/// The parked calls of one group, with the signals that have yet to wake them.
#[derive(Debug, Default)]
pub(crate) struct BlockedJobs {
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

impl BlockedJobs {
    /// True if the memory budget allows parking this call under these signals.
    pub(super) fn has_room_for(&self, queued: &QueuedCall, signals: &[Bytes], share: &BudgetShare) -> bool {
        let bytes = weight(&queued.job, signals);
        let bytes_max = if bytes > USUAL_WAITER_BYTES_MAX {
            share.budget.jobs / 2
        } else {
            share.budget.jobs
        };
        share.others.waiters + (self.waiting_bytes + bytes) as u64 <= bytes_max
    }

    /// Parks a call until one of these signals is raised, or `until` has come.
    pub(super) fn park(&mut self, queued: QueuedCall, signals: Vec<Bytes>, until: Time) {
        self.waiting_bytes += weight(&queued.job, &signals);
        self.by_signal
            .extend(signals.iter().map(|signal| (signal.clone(), queued.rank)));
        self.by_end.insert((until, queued.rank));
        self.waiters.insert(queued.rank, Waiter { queued, signals, until });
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

    /// Raises the postponed signals whose time has come.
    pub(super) fn raise_postponed(&mut self, now: Time) {
        while let Some((_, signal)) = self.postponed.pop_front_if(|first| first.0 <= now) {
            self.signal(vec![signal]);
        }
    }

    /// The next waiter that a signal wakes. Signals that wake nobody are dropped.
    pub(super) fn first_woken(&mut self) -> Option<Rank> {
        while let Some(signal) = self.signals.front() {
            let next = self.by_signal.range(signal..).next();
            if let Some(&(_, rank)) = next.filter(|next| next.0 == signal.0) {
                return Some(rank);
            }
            self.signals.pop_front();
        }
        None
    }

    /// Unparks the next call that a signal wakes.
    pub(super) fn pop_woken(&mut self) -> Option<QueuedCall> {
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

    /// Unparks the next call whose wait has ended.
    pub(super) fn pop_ended(&mut self, now: Time) -> Option<QueuedCall> {
        let &(_, rank) = self.by_end.first().filter(|first| first.0 <= now)?;
        self.end_wait(rank)
    }

    /// A woken call has found no element. The key is empty again, so the signal need not wake further waiters.
    pub(super) fn on_woken_in_vain(&mut self) {
        self.signals.pop_front_if(|(signal, _)| Kind::is_taken_once(signal));
    }

    /// Postpones a signal whose element was too long for the reply of the call that it woke. The same would happen to
    /// the other waiters, which should not all retry for it.
    pub(crate) fn on_no_room(&mut self, queued: &QueuedCall, now: Time) {
        if let Some((signal, _)) = self
            .signals
            .pop_front_if(|(signal, _)| queued.is_woken && Kind::is_taken_once(signal))
        {
            self.postponed.push_back((now.plus_ms(FETCH_MS), signal));
        }
    }

    /// Unparks the call of this rank, if it is parked.
    pub(super) fn end_wait(&mut self, rank: Rank) -> Option<QueuedCall> {
        let Waiter { queued, signals, until } = self.waiters.remove(&rank)?;
        self.waiting_bytes -= weight(&queued.job, &signals);
        self.by_end.remove(&(until, rank));
        for signal in signals {
            self.by_signal.remove(&(signal, rank));
        }
        Some(queued)
    }

    /// When the next wait ends, or a signal is raised again.
    pub(crate) fn due(&self) -> Time {
        let end = self.by_end.first().map_or(Time::NEVER, |first| first.0);
        self.postponed.front().map_or(end, |first| first.0.min(end))
    }

    /// True if a raised signal may still wake a call.
    pub(super) fn has_signals(&self) -> bool {
        !self.signals.is_empty()
    }

    /// The parked calls, the longest wait first.
    pub(super) fn calls(&self) -> impl Iterator<Item = &QueuedCall> {
        self.waiters.values().map(|waiter| &waiter.queued)
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    pub(crate) fn waiters(&self) -> usize {
        self.waiters.len()
    }
}
