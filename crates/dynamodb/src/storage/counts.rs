//! The counts of a table's items and bytes, and of those of its indexes. They are a sharded counter: a table may have a
//! record of counts in each slot (range of key hashes), and the totals are the sum of those records, modulo 2^64. So a
//! job (a request that runs at the leader) may add to whichever record it can write without waiting for a lock or
//! another Raft group. An unsplit bucket has one such record for a table. A bucket that is split over several groups
//! has about one in each, since background work (`sweep::counts`) merges the others into the record in the group's
//! first slot.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use torc_txn::{Name, Range};

use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds, Slot, TableNumber};
use crate::storage::schema::{Scope, Table};

/// The estimated cost of asking a group for its counts. It is charged as work, so that a job on many tables can notice
/// the cost and omit their counts.
const GROUP_NS: usize = 500_000;

/// The items and bytes of a table (`None`) and of its indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts(pub BTreeMap<Option<Scope>, Count>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Count {
    pub items: u64,
    pub bytes: u64,
}

/// One of the records whose sum a table's counts are.
pub(crate) struct CountsRecord {
    pub name: Name,
    pub counts: Counts,
}

impl Counts {
    pub(crate) fn decode(record: &[u8]) -> Option<Self> {
        postcard::from_bytes(record).ok()
    }

    /// Counts the replacement of an item or index entry, given its old and new size. `None` means that it is absent.
    pub(crate) fn replace(&mut self, scope: Option<Scope>, old: Option<usize>, new: Option<usize>) {
        let items = u64::from(new.is_some()).wrapping_sub(old.is_some().into());
        let bytes = (new.unwrap_or(0) as u64).wrapping_sub(old.unwrap_or(0) as u64);
        self.add_to(scope, Count { items, bytes });
    }

    pub(crate) fn add(&mut self, other: Self) {
        other.0.into_iter().for_each(|(scope, count)| self.add_to(scope, count));
    }

    fn add_to(&mut self, scope: Option<Scope>, Count { items, bytes }: Count) {
        let count = self.0.entry(scope).or_default();
        count.items = count.items.wrapping_add(items);
        count.bytes = count.bytes.wrapping_add(bytes);
    }

    /// Replaces negative sums, which only damage can cause, with 0.
    pub(crate) fn at_least_zero(mut self) -> Self {
        for Count { items, bytes } in self.0.values_mut() {
            [*items, *bytes] = [*items, *bytes].map(|number| number.cast_signed().max(0).cast_unsigned());
        }
        self
    }
}

impl Bucket {
    /// Sums a table's counts. In a split bucket this reads from every group.
    pub(crate) async fn counts(&self, table: &Table) -> Counts {
        self.sum_counts(table.number, drop).await
    }

    /// Sums a table's counts, and deletes their records.
    pub(crate) async fn take_counts(&self, table: &Table) -> Counts {
        self.sum_counts(table.number, |name| self.tx.delete(name)).await
    }

    async fn sum_counts(&self, table: TableNumber, visit: impl Fn(Name)) -> Counts {
        let Bounds { start, end } = names::bounds(&names::space(table, names::COUNTS));
        let mut sum = Counts::default();
        let mut next = Some(start);
        while let Some(start) = next {
            let page = self.tx.scan(Range::forwards(start, end.clone(), 100)).await;
            for (name, record) in page.records {
                sum.add(Counts::decode(&record).unwrap_or_default());
                visit(name);
            }
            next = page.next;
            self.spent_ns.update(|ns| ns + GROUP_NS * usize::from(next.is_some()));
        }
        sum.at_least_zero()
    }

    /// Reads the record of counts that a job should add to when it writes the record `name`. That is the one in the
    /// group's first slot if the job can write there without waiting for a lock, and otherwise the one in the slot of
    /// `name`.
    pub(crate) async fn counts_near(&self, table: TableNumber, name: &[u8]) -> CountsRecord {
        let first = self.tx.slots().first;
        let name = names::counts(
            table,
            if self.tx.can_reach(first) {
                Slot(first)
            } else {
                Slot::of(name)
            },
        );
        let counts = self.tx.get(&name).await.and_then(|record| Counts::decode(&record));
        CountsRecord {
            name,
            counts: counts.unwrap_or_default(),
        }
    }

    pub(crate) fn put_counts(&self, name: Name, counts: &Counts) {
        let record = postcard::to_vec(counts).expect("its lengths are known");
        self.tx.put(name, record.into());
    }
}
