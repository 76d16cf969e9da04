//! A driver that runs reading jobs on the records of a [snapshot](crate::feed::Snapshot), at the time of its moment.

use crate::database::Database;
use crate::database::languages::Languages;
use crate::model::answers::CallId;
use crate::model::context::{JobContext, Split};
use crate::model::feed::moment::Moment;
use crate::model::job::{Job, Replies};
use crate::model::limits::JobLimits;
use crate::model::names;
use crate::model::page::{Page, Range};
use crate::model::root::Root;
use crate::model::slots::{SLOTS, SlotRange};
use crate::model::step::{Ending, Given, Step};

/// A bucket that has only the keys of one group, since those of each expire by its own clocks. The last group also has
/// the records that belong to no key.
#[derive(Debug)]
pub struct FrozenGroup {
    languages: Languages,
    root: Root,
    context: JobContext,
    slots: SlotRange,
}

impl FrozenGroup {
    /// The groups of a snapshot, in the order of their slots.
    pub fn all(moment: &Moment, languages: &Languages) -> Vec<Self> {
        let salt = moment.layout.salt;
        let clocks = &moment.layout.groups;
        // The hold on expiry is by the latest of the groups' times.
        let holds_expiry = clocks.iter().all(|clock| clock.time_ms < moment.expiry_held_until_ms);
        let groups = clocks.iter().map(|clock| {
            let root = Root {
                salt,
                revision: moment.revision,
                // A job counts down for each expired key that it meets.
                keys: u32::MAX.into(),
                flushes: moment.flushes,
                flushes_swept: moment.flushes,
                expiry_held_until_ms: if holds_expiry { moment.expiry_held_until_ms } else { 0 },
                calendar_shift_ms: clock.calendar_shift_ms,
                ..Root::default()
            };
            let slots = SlotRange::ALL;
            let context = JobContext {
                time_ms: clock.time_ms,
                wall_ms: moment.wall_ms,
                limits: JobLimits::LARGE,
                is_unlogged: true,
                split: moment.has_slots.then_some(Split { salt, slots }),
                has_release_0_6: true,
                ..JobContext::default()
            };
            Self {
                languages: languages.clone(),
                root,
                context,
                slots: clock.slots,
            }
        });
        groups.collect()
    }

    /// Runs a job that reads forwards, and drops what it writes. `scan` reads the snapshot's records. `None` if the job
    /// has ended without replies.
    pub fn read<E>(&self, job: &Job, mut scan: impl FnMut(&Range) -> Result<Page, E>) -> Result<Option<Replies>, E> {
        let mut database = Database::new(self.languages.clone());
        database.begin(CallId::default(), job, self.context);
        let mut given = Given::Nothing;
        loop {
            given = match database.advance(given) {
                Step::Get(name) if name == names::ROOT => Given::Record(Some(self.root.encode())),
                Step::Get(name) => {
                    let end = [&name[..], &[0]].concat().into();
                    let mut page = scan(&Range::forwards(name, end, 1))?;
                    Given::Record(page.records.pop().map(|(_, record)| record))
                }
                Step::Scan(range) => Given::Page(scan(&self.narrowed(range))?),
                Step::Pause => Given::Nothing,
                Step::Done(done) => {
                    let Ending::Answered(replies) = done.ending else {
                        return Ok(None);
                    };
                    return Ok(Some(replies));
                }
            };
        }
    }

    /// The part of a range that this group shows.
    fn narrowed(&self, mut range: Range) -> Range {
        let is_last = self.slots.end >= SLOTS;
        if names::is_head(&range.start) {
            if !is_last {
                range.end = range.end.min(names::at_slot(&range.start, self.slots.end));
            }
            range.start = names::at_slot(&range.start, self.slots.first).max(range.start);
        } else if names::generation_of(&range.start) == 0 && !is_last {
            range.end = range.start.clone();
        }
        range
    }
}
