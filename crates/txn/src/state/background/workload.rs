//! Where in the slots a leader's work lies, by a sample of its jobs. It decides whether a split would pay, and where.

use std::collections::{BTreeMap, VecDeque};

use crate::model::limits::SAMPLED_JOBS;
use crate::model::slots::{SLOTS, SlotRange, halving_slot};

const SAMPLES_MAX: usize = 1_024;
/// A split is declined if more of the work than this would need both groups.
const CROSSING_PERCENT_MAX: u64 = 5;
/// The work is judged after every so many samples.
const JUDGED_SAMPLES: u64 = 64;
/// Older samples are dropped, so that a bulk load does not decide for ever in a bucket that is little used.
const KEPT_MS: u64 = 3_600_000;

#[derive(Debug, Default)]
pub struct Workload {
    samples: VecDeque<Sample>,
    /// About how many jobs have used a key in this term.
    pub jobs: u64,
    /// Their [work](crate::Tx::work).
    pub work: u64,
    /// The value of `jobs` at the last verdict.
    judged_jobs: u64,
}

#[derive(Debug)]
struct Sample {
    /// The smallest range that has all slots of the job.
    slots: SlotRange,
    work: u64,
    at_ms: u64,
}

impl Workload {
    pub(crate) fn record(&mut self, slots: SlotRange, work: usize, at_ms: u64) {
        let work = work.max(1) as u64;
        self.jobs += SAMPLED_JOBS;
        self.work += SAMPLED_JOBS * work;
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { slots, work, at_ms });
    }

    pub(crate) fn forget_old(&mut self, now_ms: u64) {
        while (self.samples.pop_front_if(|oldest| oldest.at_ms + KEPT_MS < now_ms)).is_some() {}
    }

    /// True if too much of the work within `own` would need both groups, were the slots from `cut` on split off.
    pub fn crosses(&self, own: SlotRange, cut: u16) -> bool {
        let crosses = |sample: &&Sample| sample.slots.first < cut && cut < sample.slots.end;
        let crossing: u64 = self.within(own).filter(crosses).map(|sample| sample.work).sum();
        100 * crossing > CROSSING_PERCENT_MAX * self.within(own).map(|sample| sample.work).sum::<u64>()
    }

    /// Whether the work crosses the middle of all slots, if there are new samples. Only a full set can show that it
    /// does not.
    pub(crate) fn take_verdict(&mut self) -> Option<bool> {
        if self.jobs < self.judged_jobs + JUDGED_SAMPLES * SAMPLED_JOBS {
            return None;
        }
        self.judged_jobs = self.jobs;
        let crosses = self.crosses(SlotRange::ALL, SLOTS / 2);
        (crosses || self.samples.len() == SAMPLES_MAX).then_some(crosses)
    }

    /// The slot that halves the work within `own`. If one side would have less than a quarter, the error has the
    /// busiest slot.
    pub fn halving_cut(&self, own: SlotRange) -> Result<u16, u16> {
        let mut by_slot = BTreeMap::<u16, u64>::new();
        for sample in self.within(own) {
            *by_slot
                .entry(sample.slots.first.midpoint(sample.slots.end - 1))
                .or_default() += sample.work;
        }
        let busiest = by_slot.iter().max_by_key(|(_, work)| **work);
        halving_slot(&by_slot, 4).ok_or(busiest.map_or(own.first, |(slot, _)| *slot))
    }

    fn within(&self, own: SlotRange) -> impl Iterator<Item = &Sample> {
        self.samples.iter().filter(move |sample| own.covers(sample.slots))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(jobs: &[(u16, u16, usize)]) -> Workload {
        let mut workload = Workload::default();
        for &(first, last, work) in jobs {
            workload.record(SlotRange { first, end: last + 1 }, work, 0);
        }
        workload
    }

    #[test]
    fn a_job_crosses_the_cuts_between_its_slots_with_all_its_work() {
        let mut workload = of(&[(10, 20, 6), (5, 5, 47), (30, 30, 47)]);
        let verdicts = [10, 11, 20, 21].map(|cut| workload.crosses(SlotRange::ALL, cut));
        assert_eq!(verdicts, [false, true, true, false]);
        assert!(!of(&[(10, 20, 5), (5, 5, 95)]).crosses(SlotRange::ALL, 11));
        workload.forget_old(KEPT_MS);
        assert!(workload.crosses(SlotRange::ALL, 11));
        workload.forget_old(KEPT_MS + 1);
        assert!(!workload.crosses(SlotRange::ALL, 11));
    }

    #[test]
    fn few_samples_show_crossing_work_and_only_many_its_end() {
        let verdict = |last, count| of(&vec![(0, last, 1); count]).take_verdict();
        assert_eq!([63, 64].map(|count| verdict(SLOTS - 1, count)), [None, Some(true)]);
        assert_eq!([1_023, 1_024].map(|count| verdict(0, count)), [None, Some(false)]);
    }

    #[test]
    fn each_side_of_a_cut_has_a_quarter_of_the_work() {
        assert_eq!(of(&[(5, 5, 75), (30, 30, 25)]).halving_cut(SlotRange::ALL), Ok(30));
        assert_eq!(of(&[(5, 5, 76), (30, 30, 24)]).halving_cut(SlotRange::ALL), Err(5));
    }
}
