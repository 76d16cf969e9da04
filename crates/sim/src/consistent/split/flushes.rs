//! Checker of flushes (FLUSHDB) in a split bucket. Nothing older than an acknowledged flush shows again, and nothing
//! later is lost. A *revision* is the counter that rises with each write to the bucket.
//!
//! Clients append to lists, and a flushing job writes all lists again, so the lists in the end say which flushes ran,
//! and at which revisions. What a flush deletes are the *loose keys*: each is written once, by the call whose number it
//! has, and may lie in any of the bucket's Raft groups.

use std::collections::BTreeSet;

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate};
use crate::consistent::split::history::Versions;
use crate::languages::lists::{Script, Step};

pub(super) struct Flushes<'a> {
    calls: &'a [Call],
    jobs: &'a [Script],
    /// The flushes that ran, each with its revision.
    ran: Vec<(&'a Call, u64)>,
    /// The lowest revision at which the bucket is known to have had a key.
    filled_at: u64,
}

/// The revision with which a call about a loose key was answered.
fn revision_in(call: &Call) -> Option<u64> {
    let CallFate::Ran(_, answers) = &call.fate else {
        return None;
    };
    Some(answers[0][0] as u64)
}

impl<'a> Flushes<'a> {
    pub(super) fn new(calls: &'a [Call], jobs: &'a [Script], versions: &Versions) -> Self {
        let flushes = versions[0].iter().filter(|entry| jobs[entry.call].is_flush());
        let is_loose = |(_, job): &(_, &Script)| matches!(job.steps[0], Step::Put(_) | Step::Get(_));
        let of_loose = (calls.iter().zip(jobs).filter(is_loose)).filter_map(|(call, _)| revision_in(call));
        let of_lists = versions.iter().flatten().map(|entry| entry.revision);
        let written = of_loose.chain(of_lists).filter(|revision| *revision > 0);
        Self {
            filled_at: written.min().unwrap_or(u64::MAX),
            calls,
            jobs,
            ran: flushes.map(|entry| (&calls[entry.call], entry.revision)).collect(),
        }
    }

    pub(super) fn has_any(&self) -> bool {
        !self.ran.is_empty()
    }

    pub(super) fn has_found_bucket_empty(&self) -> bool {
        self.ran.iter().any(|(flush, _)| !self.has_deleted(flush.number))
    }

    /// True if this call is a flush that has found keys. One of an empty bucket changes nothing.
    pub(super) fn has_deleted(&self, number: usize) -> bool {
        (self.ran.iter()).any(|(flush, at)| flush.number == number && *at > self.filled_at)
    }

    /// Judges the writes and reads of loose keys.
    pub(super) fn check_calls(&self) -> Result<(), Violation> {
        for (call, job) in self.calls.iter().zip(self.jobs) {
            match (job.steps[0], &call.fate) {
                (Step::Put(_), CallFate::Ran(_, answers)) => self.check_put(call, answers[0][0] as u64)?,
                (Step::Get(put), CallFate::Ran(_, answers)) => {
                    self.check_get(call, &self.calls[put as usize], answers[0][0] as u64)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that a flush separates the revisions of all groups: earlier puts are below it, and later ones above.
    /// Backups rely on that.
    fn check_put(&self, put: &Call, revision: u64) -> Result<(), Violation> {
        for &(flush, at) in &self.ran {
            let is_too_high = put.ended_us < flush.began_us && revision >= at;
            let is_too_low = flush.ended_us < put.began_us && revision <= at;
            if is_too_high || is_too_low {
                return Violation::new("flush", format!("{put} is on the wrong side of {at}: {flush}"));
            }
        }
        Ok(())
    }

    /// Judges a read of a loose key. `shown` is the key's revision, or 0 if it was absent.
    fn check_get(&self, get: &Call, put: &Call, shown: u64) -> Result<(), Violation> {
        let flushes_after = |revision: u64| self.ran.iter().filter(move |(_, at)| *at > revision);
        let problem = match (shown, revision_in(put)) {
            (0, Some(written)) => {
                let may_be_flushed = flushes_after(written).any(|(flush, _)| flush.began_us <= get.ended_us);
                (put.ended_us < get.began_us && !may_be_flushed).then_some("no flush explains that it misses")
            }
            (0, None) => None,
            _ if put.fate == CallFate::NotApplied => Some("it shows the refused"),
            (_, Some(written)) if written != shown => Some("it shows another run of"),
            _ => {
                let is_flushed = flushes_after(shown).any(|(flush, _)| flush.ended_us < get.began_us);
                is_flushed.then_some("it shows the flushed")
            }
        };
        problem.map_or(Ok(()), |what| Violation::new("flush", format!("{get}: {what} {put}")))
    }

    /// Checks that `left` are the loose keys that the bucket must have at revision `until`, which is not below the last
    /// flush.
    pub(super) fn check_left(&self, left: &BTreeSet<usize>, until: u64) -> Result<(), Violation> {
        let flushed = self.ran.last().map_or(0, |(_, at)| *at);
        let is_put = |call: &&Call| matches!(self.jobs[call.number].steps[0], Step::Put(_));
        for put in self
            .calls
            .iter()
            .filter(is_put)
            .filter(|put| put.fate != CallFate::Unknown)
        {
            let is_due = revision_in(put).is_some_and(|revision| flushed < revision && revision <= until);
            if is_due != left.contains(&put.number) {
                let state = if is_due { "lost" } else { "there" };
                return Violation::new("flush", format!("the last is at {flushed}, and this is {state}: {put}"));
            }
        }
        Ok(())
    }
}
