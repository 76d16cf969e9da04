//! Routing: which group has which slots, as far as a node knows, and so where a job goes. A map is only a hint. Groups
//! never get slots back, so one that is out of date costs a redirect and no more.

use std::collections::BTreeMap;

use crate::coordinator::routing::directory::Directory;
use crate::database::languages::Languages;
use crate::model::access_plan::AccessPlan;
use crate::model::job::Job;
use crate::model::redirect::Need;
use crate::model::slots::{SLOTS, SlotRange, SlotSet, slot_of};
use crate::mutants::{Mutant, active};
use crate::protocol::locks::{GroupNumber, LockMode};
use crate::protocol::requests::Reads;

/// After this many redirects a job locks the whole bucket, because it keeps finding new keys.
const MISSES_MAX: usize = 3;
/// A run that only reads is worth a transaction from this many cuts on.
const READING_CUTS_MIN: usize = 3;
/// A run that writes is worth one from this many cuts for each of its groups on: it costs each group two commits.
const WRITING_CUTS_PER_GROUP: usize = 3;
/// A run with more cuts than this waits for locks.
const SHORT_RUN_CUTS_MAX: usize = 100;

#[derive(Debug)]
pub struct Map {
    /// Each group with its first slot, in order. The first group has slot 0.
    groups: Vec<MappedGroup>,
    /// Some group is being split.
    pub(crate) is_changing: bool,
    pub(crate) directory: Directory,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MappedGroup {
    first_slot: u16,
    number: GroupNumber,
}

/// What earlier attempts of a job have lacked.
#[derive(Clone, Debug, Default)]
pub struct Needs {
    slots: Vec<u16>,
    ranges: Vec<SlotRange>,
    of_bucket: Option<Need>,
    /// The job has found that it must write, such as to delete an expired key.
    pub(crate) writes: bool,
    /// `Some` if the job is a run.
    pub(crate) run: Option<Run>,
}

/// The operations of a pipeline up to its first barrier, as one transaction. A *cut* is a place at which the run
/// changes its group. If the transaction's only attempt fails, the run is cut there, and takes a round trip for each
/// cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Run {
    /// It gives way if a slot is busy.
    Short,
    /// It waits for busy slots.
    Long,
}

/// How a job is to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// As a plain job at this group's leader, as in an unsplit bucket.
    Group(GroupNumber),
    /// As a plain job in any group that serves: the job names no slot.
    Anywhere,
    /// In [`CoordinatorTask::transaction`](crate::groups::CoordinatorTask::transaction).
    Transaction,
}

/// The operations of a pipeline that are for one group.
#[derive(Debug)]
pub struct GroupJob {
    pub group: GroupNumber,
    pub job: Job,
    /// The index of each operation in the pipeline.
    pub places: Vec<usize>,
}

impl Map {
    pub fn new(groups: impl IntoIterator<Item = (u16, GroupNumber)>, is_changing: bool) -> Self {
        let mapped = |(first_slot, number)| MappedGroup { first_slot, number };
        let mut groups = Vec::from_iter(groups.into_iter().map(mapped));
        groups.sort_unstable();
        assert!(
            groups.first().is_some_and(|first| first.first_slot == 0),
            "every slot has a group"
        );
        Self {
            groups,
            is_changing,
            directory: Directory::new(),
        }
    }

    #[inline]
    pub(crate) fn group_of(&self, slot: u16) -> GroupNumber {
        self.groups[self.groups.partition_point(|group| group.first_slot <= slot) - 1].number
    }

    /// The first group for which `is_up` holds, or else the very first.
    pub fn first_group(&self, is_up: impl Fn(GroupNumber) -> bool) -> GroupNumber {
        let mut groups = self.groups.iter().map(|group| group.number);
        groups.find(|group| is_up(*group)).unwrap_or(self.groups[0].number)
    }

    /// Each group with its slots, in the order of the slots.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (GroupNumber, SlotRange)> {
        let ends = self.groups.iter().skip(1).map(|next| next.first_slot).chain([SLOTS]);
        (self.groups.iter().zip(ends)).map(|(group, end)| {
            let first = group.first_slot;
            (group.number, SlotRange { first, end })
        })
    }

    /// Divides a set of slots among the groups that own them, in order.
    pub(crate) fn share_out(&self, slots: &SlotSet) -> Vec<(GroupNumber, SlotSet)> {
        let bounds = slots.bounds();
        let near = (self.ranges().skip_while(|(_, range)| range.end <= bounds.first))
            .take_while(|(_, range)| range.first < bounds.end);
        let parts = near.map(|(group, range)| (group, slots.within(range)));
        parts.filter(|(_, slots)| !slots.ranges().is_empty()).collect()
    }

    /// Divides a pipeline by group, up to its first barrier: an operation that has no key, has keys in several groups,
    /// or may use keys that it does not name. No two parts share a slot, so they may run side by side even if the map
    /// is out of date. They share the pipeline's limit on replies.
    pub fn divide(&self, languages: &Languages, job: &Job) -> Vec<GroupJob> {
        let Some(language) = languages.find(job.language()) else {
            return Vec::new();
        };
        if job.is_transaction() {
            return Vec::new();
        }
        let mut numbers = BTreeMap::new();
        let mut parts = Vec::<(GroupNumber, Vec<usize>)>::new();
        let mut count = 0;
        let jobs = language.divide(job, &mut |keys| {
            let mut groups = keys.iter().map(|key| self.group_of(slot_of(key)));
            let group = groups.next()?;
            if groups.any(|other| other != group) && !active(Mutant::BarrierPassed) {
                return None;
            }
            let number = *numbers.entry(group).or_insert_with(|| {
                parts.push((group, Vec::new()));
                parts.len() - 1
            });
            parts[number].1.push(count);
            count += 1;
            Some(number)
        });
        let bytes_each = job.replies_bytes_max() / count.max(1);
        let part = |((group, places), mut job): ((GroupNumber, Vec<usize>), Job)| {
            job.limit_replies(bytes_each * places.len());
            GroupJob { group, job, places }
        };
        parts.into_iter().zip(jobs).map(part).collect()
    }

    /// The [`Run`] at the start of a pipeline, if a transaction is cheaper than its cuts. It ends before a group that
    /// is not up.
    pub fn run_in(&self, languages: &Languages, job: &Job, is_up: impl Fn(GroupNumber) -> bool) -> Option<(Job, Run)> {
        if self.groups.len() == 1 || job.requests() == 1 || job.is_transaction() {
            return None;
        }
        let mut groups = Vec::new();
        let mut last = None;
        let mut cuts = 0;
        let mut parts = languages.find(job.language())?.divide(job, &mut |keys| {
            for key in keys {
                let group = self.group_of(slot_of(key));
                if !groups.contains(&group) {
                    groups.push(Some(group).filter(|group| is_up(*group))?);
                }
                cuts += usize::from(last.replace(group).is_some_and(|last| last != group));
            }
            (!keys.is_empty()).then_some(0)
        });
        let mut part = parts.pop()?;
        let cuts_min = if part.may_write() {
            WRITING_CUTS_PER_GROUP * groups.len()
        } else {
            READING_CUTS_MIN
        };
        (cuts >= cuts_min).then(|| {
            part.limit_replies(job.replies_bytes_max());
            (
                part,
                if cuts > SHORT_RUN_CUTS_MAX {
                    Run::Long
                } else {
                    Run::Short
                },
            )
        })
    }

    /// Cuts a pipeline before the first operation for another group, and says how the part before the cut is to run.
    /// The client's connection submits the rest when that part is answered, so a pipeline takes effect in order.
    pub fn route(&self, languages: &Languages, job: &mut Job, needs: &Needs) -> Route {
        let language = languages.find(job.language());
        let plan = match language.filter(|language| language.plans() && self.groups.len() > 1) {
            Some(language) => match self.directory.plan(language, job) {
                Ok(plan) if needs.are_in(&plan) => plan,
                // The coordinator fetches what the directory lacks.
                _ => return Route::Transaction,
            },
            None => AccessPlan::default(),
        };
        let mut groups = needs.slots.iter().chain(&plan.slots).map(|slot| self.group_of(*slot));
        let mut chosen = groups.next();
        let is_wide = needs.of_bucket.is_some() || !needs.ranges.is_empty();
        let mut is_spread = is_wide || groups.any(|group| Some(group) != chosen);
        let mut is_first = true;
        let shorter = language.and_then(|language| {
            language.declare(job, &mut |keys| {
                let mut groups = keys.iter().map(|key| self.group_of(slot_of(key))).peekable();
                let group = chosen.or(groups.peek().copied());
                let fits = !is_spread && groups.all(|other| Some(other) == group);
                if std::mem::take(&mut is_first) {
                    chosen = group;
                    is_spread = !fits;
                    return true;
                }
                chosen = if fits { group } else { chosen };
                fits
            })
        });
        if let Some(shorter) = shorter {
            *job = shorter;
        }
        if is_spread {
            Route::Transaction
        } else {
            chosen.map_or(Route::Anywhere, Route::Group)
        }
    }
}

impl Needs {
    pub fn of_run(run: Run) -> Self {
        Self {
            run: Some(run),
            ..Self::default()
        }
    }

    /// Adds what a redirect has asked for. False if that was already known, so that the map must be out of date.
    pub fn add(&mut self, need: Need) -> bool {
        match need {
            Need::Slot(slot) if self.slots.contains(&slot) => return false,
            Need::Slot(slot) if self.slots.len() < MISSES_MAX => self.slots.push(slot),
            Need::Range(range) if self.ranges.len() < MISSES_MAX => self.ranges.push(range),
            Need::Slot(_) | Need::Range(_) | Need::Bucket => self.of_bucket = Some(Need::Bucket),
            Need::AllGroups => self.of_bucket = self.of_bucket.or(Some(need)),
            Need::Alignment => {
                self.of_bucket = Some(Need::Bucket);
                self.writes = true;
            }
        }
        true
    }

    /// False if the plan has missed a slot.
    pub(crate) fn are_in(&self, plan: &AccessPlan) -> bool {
        self.slots.iter().all(|slot| plan.slots.contains(slot))
    }

    /// The slots that a transaction must lock, and the mode: those of its keys, its plan and its earlier redirects.
    pub(crate) fn locks(&self, job: &Job, reads: &Reads, planned: &[u16]) -> (SlotSet, LockMode) {
        let mode = match self.of_bucket {
            _ if job.may_write() || self.writes => LockMode::Exclusive,
            Some(Need::AllGroups) if !job.is_transaction() => LockMode::Passing,
            _ => LockMode::Shared,
        };
        let named = (reads.keys.iter().map(|key| slot_of(key))).chain(self.slots.iter().chain(planned).copied());
        let slots = match self.of_bucket {
            Some(_) => SlotRange::ALL.into(),
            None => SlotSet::from_iter(named.chain(self.ranges.iter().flat_map(|range| range.first..range.end))),
        };
        (
            if slots.is_valid() {
                slots
            } else {
                SlotSet::from_iter([0])
            },
            mode,
        )
    }
}
