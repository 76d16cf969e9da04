//! Ends a background task in a bucket that is split over several Raft groups. Each group that has done its part reports
//! its slots (the range of key hashes that it owns) again and again, and the report that covers the last missing slots
//! ends the task in all groups.
//!
//! ```text
//! SYSTEM | 'Y' | prefix 0 | number (2) | kind (1)      the task's id and the ranges of slots that are done, as JSON
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::groups::AccessPlan;
use torc_txn::slots::{SLOTS, SlotRange};

use crate::command::{Command, Mode};
use crate::mutants::{Mutant, active};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names;
use crate::storage::sweeping::peek;
use crate::sweep::tasks::{BackgroundTask, TaskProgress};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CompletionReport {
    pub(super) task: BackgroundTask,
    /// The id of this run of the task. A report for another run is ignored.
    pub(super) id: Option<u64>,
    pub(super) slots: SlotRange,
}

#[derive(Default, Serialize, Deserialize)]
struct Completion {
    id: Option<u64>,
    /// The ranges of slots that are done. They are sorted, and none touches another.
    done: Vec<SlotRange>,
}

impl Completion {
    fn add(&mut self, mut new: SlotRange) {
        for old in self
            .done
            .extract_if(.., move |old| old.first <= new.end && new.first <= old.end)
        {
            new.first = new.first.min(old.first);
            new.end = new.end.max(old.end);
        }
        self.done
            .insert(self.done.partition_point(|old| old.first < new.first), new);
    }
}

impl CompletionReport {
    /// True if this group stores the reports, and has none for these slots. Any other group can't tell.
    pub(super) async fn is_missed(&self, bucket: &Bucket) -> bool {
        let name = self.task.name_in(names::COMPLETIONS);
        if !bucket.tx.may_clean(&name) {
            return false;
        }
        let completion = self.completion_in(peek(bucket, &name).await);
        let covers = |done: &SlotRange| done.first <= self.slots.first && self.slots.end <= done.end;
        !completion.done.iter().any(covers)
    }

    /// What a stored record says of this run of the task.
    fn completion_in(&self, record: Option<Bytes>) -> Completion {
        let stored = record.and_then(|record| serde_json::from_slice::<Completion>(&record).ok());
        stored.filter(|stored| stored.id == self.id).unwrap_or(Completion {
            id: self.id,
            done: Vec::new(),
        })
    }
}

impl Command for CompletionReport {
    /// Only the leader's background work (the sweep) sends this, so it needs no grants.
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn plan(&self, _: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        plan.read(self.task.name_in(names::COMPLETIONS));
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let progress = bucket.tx.get(&self.task.name()).await;
        let progress = progress.and_then(|record| serde_json::from_slice::<TaskProgress>(&record).ok());
        if progress.is_none_or(|progress| progress.id != self.id) || !self.slots.is_valid() {
            return Ok(Reply::new());
        }
        let name = self.task.name_in(names::COMPLETIONS);
        let mut completion = self.completion_in(bucket.tx.get(&name).await);
        completion.add(self.slots);
        if completion.done[0].len() == SLOTS || active(Mutant::FirstShareEndsChore) {
            self.task.end(bucket).await?;
        } else {
            bucket
                .tx
                .put(name, serde_json::to_vec(&completion).expect("it has no maps").into());
        }
        Ok(Reply::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_touch_or_overlap_become_one() {
        let mut completion = Completion::default();
        let range = |first, end| SlotRange { first, end };
        [range(10, 20), range(30, 40), range(0, 5), range(30, 35)]
            .into_iter()
            .for_each(|new| completion.add(new));
        assert_eq!(completion.done, [range(0, 5), range(10, 20), range(30, 40)]);
        completion.add(range(20, 30));
        assert_eq!(completion.done, [range(0, 5), range(10, 40)]);
    }
}
