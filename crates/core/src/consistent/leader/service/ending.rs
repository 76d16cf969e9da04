//! The end of a job: its writes enter the open entry, and its answer the round.

use torc_txn::{Done, Ending, Given};

use super::{SLICE_WRITES, Service, State};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::budget::BudgetShare;
use crate::consistent::leader::queued_call::QueuedCall;
use crate::protocol::consistent::Answer;
use crate::protocol::effect::Notice;
use crate::site::Site;

impl Service {
    /// True while the open entry has only a part of a job's writes, and so must not be proposed.
    pub(super) fn is_writing(&self) -> bool {
        let state = self.running.as_ref().map(|running| &running.state);
        matches!(state, Some(State::Writing(..))) && !active(Mutant::EntryHasPartOfJob)
    }

    /// Adds the next writes of a large job to the open entry, which ends the turn.
    pub(super) fn write_slice(&mut self, share: &BudgetShare, site: &mut Site) -> bool {
        let Some(running) = &mut self.running else { return false };
        let state = std::mem::replace(&mut running.state, State::Ready(Given::Nothing));
        let State::Writing(done, mut writes) = state else {
            unreachable!("the job is writing")
        };
        self.database
            .table()
            .write(writes.by_ref().take(SLICE_WRITES).collect());
        self.steps_left = 0;
        self.gathering.is_large = !active(Mutant::LargeEntryNotAwaited);
        match writes.len() {
            0 => self.finish(*done, share, site),
            _ => running.state = State::Writing(done, writes),
        }
        true
    }

    #[inline(always)]
    pub(super) fn finish(&mut self, done: Done, share: &BudgetShare, site: &mut Site) {
        let Some(running) = self.running.take() else { return };
        site.stats.expired_keys += u64::from(done.deleted.expired);
        site.stats.evicted_keys += u64::from(done.deleted.evicted);
        site.stats.dropped_changes += u64::from(done.deleted.dropped_changes);
        site.stats.damaged_records += u64::from(done.deleted.malformed);
        if done.deleted.unswept_trims > 0 {
            site.notice(Notice::TrimUnswept { bucket: self.bucket });
        }
        let keys = self.database.take_sampled_keys();
        if !keys.is_empty() && running.queued.is_some() {
            site.census.sample_keys(self.bucket, keys);
        }
        let has_effects = !done.writes.is_empty() || !done.published.is_empty() || !done.jobs.is_empty();
        let is_confirmed_read = running.needs_no_round && !has_effects && self.open_bytes() == 0;
        let is_immediate = done.is_provisional || is_confirmed_read;
        self.end(running.queued, done, is_immediate, share, site.now.time);
        self.gathering.may_end_wide_lock |= running.may_end_wide_lock && !self.gathering.answers.is_empty();
    }

    fn end(&mut self, queued: Option<QueuedCall>, done: Done, is_immediate: bool, share: &BudgetShare, now: Time) {
        let is_dropped = (active(Mutant::RefusalUnlogged) && done.writes.len() == 1)
            || (active(Mutant::ExpiryUnlogged) && queued.as_ref().is_some_and(|queued| !queued.job.may_write()));
        if !is_dropped {
            self.database.table().write(done.writes);
        }
        self.gathering.bytes += done
            .published
            .iter()
            .map(|(channel, message)| channel.len() + message.len())
            .sum::<usize>();
        self.gathering.published.extend(done.published);
        self.gathering.jobs.extend(done.jobs);
        self.queue.blocked.signal(done.signals);
        if done.wakes_all {
            self.queue.blocked.signal_all();
        }
        let Some(queued) = queued else {
            self.is_sweep_due = matches!(done.ending, Ending::Swept { is_more: true });
            self.has_swept = true;
            return;
        };
        self.is_sweep_due |= done.wakes_sweep;
        let answer = match done.ending {
            Ending::Answered(replies) => Answer::Done(replies),
            Ending::TimedOut(replies) => Answer::TimedOut(replies),
            Ending::Waits(signals) => return self.queue.wait(queued, signals, share),
            // The call was cancelled while its job waited for the store. The job has claimed its keys since, so the
            // state machine must be told of the cancellation again.
            Ending::Blocked(_) if !self.queue.is_open(&queued) => {
                self.is_sweep_due |= self.database.on_cancelled(queued.call);
                return;
            }
            Ending::Blocked(signal) => return self.queue.block(queued, signal, share),
            Ending::Redirected(redirect) => Answer::Redirected(redirect),
            Ending::Stale | Ending::Swept { .. } => return self.queue.close(queued.call),
        };
        let round = if is_immediate {
            &mut self.immediate
        } else {
            &mut self.gathering
        };
        if let Answer::Done(replies) | Answer::TimedOut(replies) = &answer {
            if replies.0.is_empty() {
                self.queue.blocked.on_no_room(&queued, now);
            }
            round.bytes += replies.0.len();
        }
        round.answers.push((queued.from, queued.call, answer));
    }
}
