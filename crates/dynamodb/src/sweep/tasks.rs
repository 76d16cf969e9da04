//! Background tasks: long work on the records of one table or global index, or of the whole bucket. Each task has a
//! record with its cursor, which changes atomically with the work, so any leader continues where the last one stopped.
//! If the bucket is split over several Raft groups, each has the record, with a cursor of its own.
//!
//! ```text
//! SYSTEM | 'W' | prefix 0 | number (2) | kind (1)      JSON
//! ```

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::{JobContext, Name};

use crate::limits::PAGE_WORK_MAX;
use crate::mutants::{Mutant, active};
use crate::protocol::error::Result;
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds, HashPrefix, TableNumber};
use crate::storage::schema::{Scope, Table};
use crate::storage::sweeping::{page, table_of};

/// The most groups to check for whether a table is empty. With more groups, even an empty table gets a backfill.
const GROUPS_LOOKED_AT: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[repr(u8)]
pub(super) enum TaskKind {
    /// Deletes all records of a dropped table or global index.
    Clear = b'C',
    /// Gives a table's items their entries in a global index.
    Index = b'I',
    /// Gives a table's items the expiry records that its schema calls for, and no others.
    Expiries = b'X',
    /// After a rescue (the forced restart of a group that lost its majority, which may lose writes), brings all records
    /// of the bucket in line with the schemas, and the indexes with their tables.
    Repair = b'R',
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct BackgroundTask {
    /// The id of the table or global index that the task works on; `SYSTEM` for a repair.
    pub number: TableNumber,
    pub kind: TaskKind,
}

/// The record of a background task. If it is damaged, the task begins again, unless the bucket is split.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct TaskProgress {
    /// The cursor: all records with lower names are done.
    pub from: Vec<u8>,
    /// For a dropped table, the attributes for which its items may have expiry records.
    pub ttl_attributes: Vec<String>,
    /// In a split bucket, an id that tells this task from an earlier one of the same name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// In a split bucket, true once this group has done all its records.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_through: bool,
}

/// How a page of work has ended.
pub(super) enum StepOutcome {
    Done,
    /// The task continues at this name.
    More(Name),
    /// The task waits for the repair of the record of this name. Without a name, the damage is in the table's metadata
    /// or in the task's own record.
    Damaged(Option<Name>),
    /// The task waits for a lock, or for the delivery of queued index entries.
    Waits,
    /// This group has reported to the first group that its part is done.
    Reported {
        /// True if no earlier report is stored, as far as this group can see.
        is_missed: bool,
    },
}

/// The background tasks that the leader knows of, and when each is due. It may list a task whose creation was rolled
/// back, which only costs a read.
#[derive(Default)]
pub(super) struct TaskSchedule {
    pub tasks: BTreeMap<BackgroundTask, Delay>,
    /// The task that had the last slice.
    pub last: Option<BackgroundTask>,
    /// The name at which a new leader's search for tasks continues; empty at first.
    pub search_from: Name,
    /// True once that search has found all tasks.
    pub is_complete: bool,
}

/// When a task is next worked on.
#[derive(Clone, Copy, Default)]
pub(super) struct Delay {
    pub due_ms: u64,
    /// Since when the task has waited for the repair of a damaged record.
    pub damaged_since_ms: Option<u64>,
    /// The pause after this group's last report that its part is done. It doubles with each repeat, up to a limit.
    pub report_ms: u64,
}

impl TaskProgress {
    fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("it has no maps").into()
    }
}

impl BackgroundTask {
    const REPAIR: Self = Self::new(names::SYSTEM, TaskKind::Repair);

    const fn new(number: TableNumber, kind: TaskKind) -> Self {
        Self { number, kind }
    }

    pub(super) fn name(self) -> Name {
        self.name_in(names::TASKS)
    }

    pub(super) fn name_in(self, space: u8) -> Name {
        let [high, low] = self.number.0.to_be_bytes();
        names::at(
            names::SYSTEM,
            space,
            HashPrefix::default(),
            &[high, low, self.kind as u8],
        )
    }

    pub(super) fn of(name: &[u8]) -> Option<Self> {
        if name == Self::REPAIR.name() {
            return Some(Self::REPAIR);
        }
        let &[high, low, letter] = names::rest(name) else {
            return None;
        };
        let mut kinds = [TaskKind::Clear, TaskKind::Index, TaskKind::Expiries].into_iter();
        let number = TableNumber::of(&[high, low])?;
        Some(Self::new(number, kinds.find(|kind| *kind as u8 == letter)?))
    }

    fn begin(self, bucket: &Bucket, progress: TaskProgress) {
        let id = bucket.tx.is_split().then(|| bucket.tx.random());
        self.store(bucket, &TaskProgress { id, ..progress });
        on_record(bucket, &self.name());
    }

    fn delete(self, bucket: &Bucket) {
        bucket.tx.delete(self.name());
        if bucket.tx.is_split() {
            bucket.tx.delete(self.name_in(names::COMPLETIONS));
        }
    }

    /// Finishes the task once all records are done: it updates the schema or frees the number, and deletes the task. An
    /// error means that a record is damaged.
    pub(super) async fn end(self, bucket: &Bucket) -> Result<()> {
        let Self { number, kind } = self;
        if kind == TaskKind::Clear {
            if !is_live(bucket, number).await {
                bucket.free_number(number);
            }
        } else if let Some(old) = table_of(bucket, number).await? {
            let mut table = Table::clone(&old);
            for index in &mut table.indexes {
                index.is_backfilling &= index.scope != Scope::Global(number);
            }
            if table.number == number {
                table.former_ttls.clear();
            }
            if table != *old {
                bucket.put_schema(&table);
            }
        }
        self.delete(bucket);
        Ok(())
    }

    pub(super) fn store(self, bucket: &Bucket, progress: &TaskProgress) {
        bucket.tx.put(self.name(), progress.encode());
    }
}

impl TaskSchedule {
    /// The next task that is due, in round-robin order. All but deletions add data, so they wait while the disk is
    /// full.
    pub(super) fn next(&self, context: &JobContext) -> Option<(BackgroundTask, Delay)> {
        let start = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rotated = self.tasks.range((start, Bound::Unbounded)).chain(&self.tasks);
        let found = rotated.find(|(task, delay)| {
            delay.due_ms <= context.time_ms && (task.kind == TaskKind::Clear || !context.is_full)
        });
        found.map(|(task, delay)| (*task, *delay))
    }
}

/// Records that a job has begun the task with this record name.
pub(super) fn on_record(bucket: &Bucket, name: &[u8]) {
    let schedule = bucket.tx.memo::<RefCell<TaskSchedule>>();
    (schedule.borrow_mut().tasks).extend(BackgroundTask::of(name).map(|task| (task, Delay::default())));
}

/// Implements [`Language::on_rescue`](torc_txn::Language::on_rescue): adds the repair task, and restarts every task
/// under a new id, so that earlier reports of completion don't count. `shared` holds records of which every group is
/// about to get a copy. A task's cursor is valid for only one group, and a group that has reported may have lost its
/// work.
pub(crate) fn on_rescue(shared: &mut BTreeMap<Name, Bytes>, id: u64) {
    shared.insert(BackgroundTask::REPAIR.name(), Bytes::new());
    let Bounds { start, end } = names::bounds(&names::space(names::SYSTEM, names::TASKS));
    for (_, record) in shared.range_mut(start..end) {
        if active(Mutant::RescueKeepsCursors) && !record.is_empty() {
            continue;
        }
        let old = serde_json::from_slice::<TaskProgress>(record).unwrap_or_default();
        let new = TaskProgress {
            ttl_attributes: old.ttl_attributes,
            id: Some(id),
            ..TaskProgress::default()
        };
        *record = new.encode();
    }
}

/// True if a table uses the number. When the groups' shared records are merged after a rescue, a schema may come from
/// one group, and the task that clears its table from another. The table is then kept.
pub(super) async fn is_live(bucket: &Bucket, number: TableNumber) -> bool {
    matches!(table_of(bucket, number).await, Ok(Some(table)) if table.uses(number))
}

/// True from when a number is dropped until it is free.
pub(crate) async fn is_clearing(bucket: &Bucket, number: TableNumber) -> bool {
    bucket
        .tx
        .get(&BackgroundTask::new(number, TaskKind::Clear).name())
        .await
        .is_some()
}

/// Begins deleting the records of a dropped table or index, and cancels its other tasks.
pub(crate) fn clear(bucket: &Bucket, number: TableNumber, ttl_attributes: Vec<String>) {
    BackgroundTask::new(number, TaskKind::Index).delete(bucket);
    BackgroundTask::new(number, TaskKind::Expiries).delete(bucket);
    BackgroundTask::new(number, TaskKind::Clear).begin(
        bucket,
        TaskProgress {
            ttl_attributes,
            ..TaskProgress::default()
        },
    );
}

/// Begins the backfill of a new global index. Returns false if the table is empty and needs none.
pub(crate) async fn backfill_index(bucket: &Bucket, table: &Table, index: TableNumber) -> bool {
    let is_needed = !is_empty(bucket, table).await;
    if is_needed {
        BackgroundTask::new(index, TaskKind::Index).begin(bucket, TaskProgress::default());
    }
    is_needed
}

/// Begins updating the expiry records of a table whose TTL attribute has just changed. The caller stores the schema.
pub(crate) async fn backfill_expiries(bucket: &Bucket, table: &mut Table) {
    if is_empty(bucket, table).await {
        table.former_ttls.clear();
    } else {
        BackgroundTask::new(table.number, TaskKind::Expiries).begin(bucket, TaskProgress::default());
    }
}

/// True if a short check proves that the table is empty. The count is checked first, since reading a damaged item would
/// fail the request.
async fn is_empty(bucket: &Bucket, table: &Table) -> bool {
    if bucket.work() > PAGE_WORK_MAX
        || bucket
            .counts(table)
            .await
            .0
            .get(&None)
            .is_some_and(|count| count.items > 0)
    {
        return false;
    }
    let Bounds { start, end } = names::bounds(&table.space(None));
    let mut rest = Some(start);
    // A scan stops at the end of its group, so each group takes one.
    for _ in 0..if bucket.tx.is_split() { GROUPS_LOOKED_AT } else { 1 } {
        let Some(start) = rest else { break };
        let page = page(bucket, start, end.clone(), 1).await;
        if !page.records.is_empty() {
            return false;
        }
        rest = page.next;
    }
    rest.is_none()
}
