//! Keeps global indexes up to date in a split bucket. If an entry's slot (range of key hashes) is locked or in another
//! Raft group, a write queues the entry's name in the item's slot. A *delivery* locks both slots, and derives the entry
//! from the item as it is then. So deliveries need no order and can be repeated, and a split moves the queue with the
//! items. `sweep::repair` also queues in the entry's slot, with the two slots swapped in the name.
//!
//! ```text
//! index | 'Q', or 'P' for a backfill | the item's slot, as a prefix | the entry's slot (2) | id (16)      both names
//! ```

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::groups::AccessPlan;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::names::{end_of, is_name};
use torc_txn::{Name, SweepError, SweepProgress, SweepResult};

use crate::command::{Command, Mode};
use crate::indexes::entries::entry;
use crate::mutants::{Mutant, active};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::fingerprint::fingerprint;
use crate::protocol::job_errors::damaged;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::counts::CountsRecord;
use crate::storage::names::{self, BACKFILL_QUEUE, Bounds, Slot, TableNumber, WRITE_QUEUE};
use crate::storage::schema::{Scope, Table};
use crate::storage::sweeping::{RETRY_MS, SLICE_BYTES, page, peek, run_search, table_of};
use crate::value::StoredItem;

/// The most entries in one delivery, which locks two slots for each.
const DELIVERY_ENTRIES: usize = 256;
/// With more entries than this in its queues, a group refuses writes that would add to them.
const QUEUED_MAX: usize = 100_000;
/// The longest wait for a delivery before the next is asked for, in milliseconds.
const PAUSE_MS_MAX: u64 = 2_000;

/// A job that brings queued index entries in line with their items.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Delivery(Vec<Queued>);

/// One queued entry: the record names of its queue record (`name`), of the item, and of the index entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Queued {
    table: String,
    name: Name,
    item: Name,
    entry: Name,
}

/// What a leader knows of its group's queues.
#[derive(Default)]
struct Queues {
    /// The names of the queue records, ordered by the slot of their entry, so that a delivery involves few groups.
    names: BTreeSet<(Slot, Name)>,
    /// How many of those records each index's backfill has queued.
    of_backfills: BTreeMap<TableNumber, usize>,
    /// The position in `names` at which the next delivery begins.
    from: Option<(Slot, Name)>,
    /// While a delivery is under way, the time after which the next begins without waiting for it; otherwise 0.
    busy_until_ms: u64,
    /// How much time the last delivery was given.
    pause_ms: u64,
    /// The indexes whose queues may have records that are not in `names`, each with the name at which its search
    /// continues.
    unsearched: BTreeMap<TableNumber, Name>,
    /// The schema at which a new leader's search for global indexes continues; empty at first.
    schemas_from: Name,
    /// True once that search has read all schemas.
    knows_indexes: bool,
    /// Those of `names` whose last try within this group has failed.
    failed: BTreeSet<Name>,
}

/// What one run of the sweep has made of the queue records that it has read.
#[derive(Default)]
struct Handled {
    /// The table of each index.
    tables: BTreeMap<TableNumber, Result<Option<Rc<Table>>>>,
    /// The entries that need a transaction.
    apart: Vec<Queued>,
    bytes: usize,
}

/// Writes or deletes an index entry of the given item. That happens at once if the job can write in the entry's slot,
/// and otherwise through a queue.
pub(crate) async fn set_or_queue(
    bucket: &Bucket,
    table: &Table,
    item: &Name,
    name: Name,
    entry: Option<StoredItem>,
    queue: u8,
) {
    let index = TableNumber::of(&name).expect("it is an entry's");
    let slot = Slot::of(&name);
    if bucket.tx.can_reach(slot.0) {
        return set(bucket, table, index, name, entry).await;
    }
    enqueue(bucket, item, &name, queue, Slot::of(item), slot);
}

/// Queues an entry in its own slot. This is for a group that has the entry, but can't see whether the item, which may
/// lie in another group, should still have that entry.
pub(crate) fn queue_at_entry(bucket: &Bucket, item: &Name, entry: &Name) {
    enqueue(bucket, item, entry, BACKFILL_QUEUE, Slot::of(entry), Slot::of(item));
}

fn enqueue(bucket: &Bucket, item: &Name, entry: &Name, queue: u8, own: Slot, other: Slot) {
    let index = TableNumber::of(entry).expect("it is an entry's");
    // The record omits the first three bytes of both names, since a restore gives the table and the index other
    // numbers.
    let record = postcard::to_vec(&(&item[3..], &entry[3..])).expect("its lengths are known");
    let rest = [&other.0.to_be_bytes()[..], &fingerprint(&[&record])].concat();
    bucket
        .tx
        .put(names::at(index, queue, own.hash_prefix(), &rest), record.into());
}

async fn set(bucket: &Bucket, table: &Table, index: TableNumber, name: Name, new: Option<StoredItem>) {
    let old = bucket.tx.get(&name).await.map(StoredItem);
    let [old_size, new_size] = [&old, &new].map(|entry| entry.as_ref().map(StoredItem::size));
    if old_size != new_size {
        let CountsRecord { name, mut counts } = bucket.counts_near(table.number, &name).await;
        counts.replace(Some(Scope::Global(index)), old_size, new_size);
        bucket.put_counts(name, &counts);
    }
    match new {
        _ if old == new => {}
        Some(new) => bucket.tx.put(name, new.0),
        None => bucket.tx.delete(name),
    }
}

impl Queued {
    fn of(table: &Table, name: Name, record: &[u8]) -> Option<Self> {
        let (item, entry): (&[u8], &[u8]) = postcard::from_bytes(record).ok()?;
        Some(Self {
            table: table.name.clone(),
            item: [&table.space(None), item].concat().into(),
            entry: [&names::space(TableNumber::of(&name)?, names::ITEMS), entry]
                .concat()
                .into(),
            name,
        })
    }

    /// Brings the entry in line with its item, and deletes the queue record. Returns the bytes of the item.
    async fn deliver(&self, bucket: &Bucket) -> Result<usize> {
        let Self {
            name,
            item,
            entry: entry_name,
            ..
        } = self;
        let table = bucket.find(&self.table).await?;
        let number = TableNumber::of(name);
        let is_queued = is_name(name) && [BACKFILL_QUEUE, WRITE_QUEUE].contains(&name[2]);
        let Some(table) = table.filter(|table| is_queued && is_name(item) && item.starts_with(&table.space(None)))
        else {
            return Ok(0);
        };
        let found = table.global_indexes().find(|(own, _)| Some(*own) == number);
        let is_entry = |index| is_name(entry_name) && entry_name.starts_with(&table.space(Some(index)));
        let Some((number, index)) = found.filter(|(_, index)| is_entry(index)) else {
            return Ok(0);
        };
        let stored = bucket.tx.get(item).await.map(StoredItem);
        // An item that can't be decoded has no entry, as in a backfill.
        let attributes = match &stored {
            Some(stored) => bucket.decode(stored).await.unwrap_or_default(),
            None => Default::default(),
        };
        let due = entry(bucket, &table, index, &attributes, item).await;
        let due = due.filter(|due| due.name == entry_name || active(Mutant::DeliveryIgnoresKeys));
        set(bucket, &table, number, entry_name.clone(), due.map(|due| due.item)).await;
        bucket.tx.delete(name.clone());
        Ok(stored.map_or(0, |stored| stored.0.len()))
    }
}

impl Command for Delivery {
    /// Only the leader's background work (the sweep) sends this, so it needs no grants.
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        for Queued { table, item, entry, .. } in &self.0 {
            // Reading the schema while planning makes the transaction fetch it along with its locks.
            drop(bucket.find(table).await);
            plan.read(item.clone());
            plan.read(entry.clone());
        }
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let mut bytes = 0;
        for queued in self.0.iter().take(DELIVERY_ENTRIES) {
            bytes += queued.deliver(bucket).await?;
            if bytes >= SLICE_BYTES {
                break;
            }
        }
        Ok(Reply::new())
    }
}

impl Queues {
    fn record(&mut self, name: &[u8], is_there: bool) {
        let (Some(index), Some(slot)) = (TableNumber::of(name), names::rest(name).first_chunk()) else {
            return;
        };
        // The name is copied, because it may be a slice that would keep a whole job in memory.
        let key = (Slot(u16::from_be_bytes(*slot)), Bytes::copy_from_slice(name));
        let change = match is_there {
            true if self.names.len() >= 2 * QUEUED_MAX => {
                // No more names are kept in memory. A later search finds this one.
                self.unsearched.insert(index, Name::new());
                return;
            }
            true => isize::from(self.names.insert(key)),
            false => -isize::from(self.names.remove(&key)),
        };
        if !is_there {
            self.failed.remove(name);
        }
        if name[2] == BACKFILL_QUEUE {
            let count = self.of_backfills.entry(index).or_default();
            *count = count.saturating_add_signed(change);
            self.of_backfills.retain(|_, count| *count > 0);
        }
    }

    /// Records the start of a delivery, and returns true if the last one has not ended. The last one may still wait for
    /// locks, for which the new one will compete, so each delivery is given twice as long as the one before.
    fn begin_delivery(&mut self, now_ms: u64) -> bool {
        let has_failed = self.busy_until_ms > 0;
        let last_ms = if has_failed { self.pause_ms } else { 0 };
        self.pause_ms = torc_txn::Backoff::of_ms(RETRY_MS, PAUSE_MS_MAX).after_ms(last_ms);
        self.busy_until_ms = now_ms + self.pause_ms;
        has_failed
    }

    fn next_names(&mut self) -> Vec<Name> {
        let from = self.from.take().unwrap_or((Slot(0), Name::new()));
        let rotated = self.names.range(&from..).chain(self.names.range(..&from));
        let next = Vec::from_iter(rotated.take(DELIVERY_ENTRIES).cloned());
        self.from = next.last().map(|(slot, name)| (*slot, names::after(name)));
        next.into_iter().map(|(_, name)| name).collect()
    }
}

/// Records that a job has written or deleted a queue record. `is_adopted` says that a cross-group transaction or a
/// split made the change. Returns true if the next delivery is due at once.
pub(crate) fn on_record(bucket: &Bucket, name: &[u8], is_there: bool, is_adopted: bool) -> bool {
    let queues = bucket.tx.memo::<RefCell<Queues>>();
    let mut queues = queues.borrow_mut();
    queues.record(name, is_there);
    bucket.tx.set_behind(queues.names.len() > QUEUED_MAX);
    if is_adopted && !is_there {
        queues.busy_until_ms = 0;
    }
    !is_there && (queues.names.len() >= DELIVERY_ENTRIES || name[2] == BACKFILL_QUEUE)
}

/// Schedules a search of the queues of a table whose schema was written, since a restore may have brought queue records
/// with it.
pub(crate) fn on_schema(bucket: &Bucket, name: &[u8], record: &Bytes) {
    let table = str::from_utf8(names::rest(name)).ok();
    if let Some(table) = table.and_then(|table| bucket.decode_schema(table, record).ok()) {
        let queues = bucket.tx.memo::<RefCell<Queues>>();
        (queues.borrow_mut().unsearched).extend(table.global_indexes().map(|(number, _)| (number, Name::new())));
    }
}

pub(crate) fn may_have_entries(bucket: &Bucket) -> bool {
    let queues = bucket.tx.memo::<RefCell<Queues>>();
    let queues = queues.borrow();
    !(queues.knows_indexes && queues.unsearched.is_empty() && queues.names.is_empty())
}

/// How many entries of the index's backfill are queued in this group; `None` if that is not known yet.
pub(crate) fn of_backfill(bucket: &Bucket, index: TableNumber) -> Option<usize> {
    let queues = bucket.tx.memo::<RefCell<Queues>>();
    let queues = queues.borrow();
    let is_known = queues.knows_indexes && !queues.unsearched.contains_key(&index);
    is_known.then(|| queues.of_backfills.get(&index).copied().unwrap_or(0))
}

impl Handled {
    /// Delivers the entry of one queue record, or keeps it for a transaction. Reads that tolerate damage are slower, so
    /// they are used only with `suspects_damage`.
    async fn handle(&mut self, bucket: &Bucket, name: &Name, suspects_damage: bool) -> Result<()> {
        let Some(queued) = self.read(bucket, name, suspects_damage).await? else {
            bucket.tx.memo::<RefCell<Queues>>().borrow_mut().record(name, false);
            return Ok(());
        };
        if suspects_damage && peek(bucket, &queued.item).await.is_some_and(|item| item.is_empty()) {
            return Err(damaged());
        }
        if bucket.tx.may_clean(&queued.item) && bucket.tx.may_clean(&queued.entry) {
            self.bytes += bucket.tx.operation(queued.deliver(bucket)).await?;
        } else {
            self.bytes += queued.item.len() + queued.entry.len();
            self.apart.push(queued);
        }
        Ok(())
    }

    /// Reads a queue record; `None` if nothing can ever be delivered for it.
    async fn read(&mut self, bucket: &Bucket, name: &Name, suspects_damage: bool) -> Result<Option<Queued>> {
        let number = TableNumber::of(name).expect("only the queues of indexes are known");
        if let Entry::Vacant(unread) = self.tables.entry(number) {
            unread.insert(table_of(bucket, number).await);
        }
        let Some(table) = self.tables[&number].clone()? else {
            return Ok(None);
        };
        let is_live = table.global_indexes().any(|(own, _)| own == number);
        if !is_live || !bucket.tx.slots().contains(Slot::of(name).0) {
            return Ok(None);
        }
        let record = if suspects_damage {
            peek(bucket, name).await
        } else {
            bucket.tx.get(name).await
        };
        let Some(record) = record else { return Ok(None) };
        let queued = Queued::of(&table, name.clone(), &record);
        if queued.is_none() {
            bucket.tx.record_malformed();
        }
        Ok(queued)
    }
}

/// Delivers the entries that lie within the group, and submits a transaction for the rest.
pub(crate) async fn sweep(bucket: &Bucket, submit: impl Fn(Delivery)) -> SweepResult {
    let queues = bucket.tx.memo::<RefCell<Queues>>();
    let now_ms = bucket.tx.context().time_ms;
    let progress = SweepProgress::more_if(run_search(bucket, search(bucket, &queues)).await);
    let is_empty = queues.borrow().names.is_empty();
    if !is_empty && now_ms < queues.borrow().busy_until_ms {
        return Ok(progress);
    }
    // A delivery runs outside the sweep, which learns of its failure only because its queue records are still there.
    let last_delivery = async {
        if !is_empty && queues.borrow_mut().begin_delivery(now_ms) {
            return Err(SweepError::Other(
                "a transaction with other groups has not ended".to_owned(),
            ));
        }
        Ok(())
    };
    let has_failed = bucket
        .tx
        .sweep_item(&Bytes::from_static(b"delivery"), last_delivery)
        .await
        .is_err();
    if is_empty {
        return Ok(progress);
    }
    let next = queues.borrow_mut().next_names();
    let mut handled = Handled::default();
    for name in next {
        let suspects_damage = queues.borrow_mut().failed.remove(&name) || has_failed;
        let handling = handled.handle(bucket, &name, suspects_damage);
        if bucket.tx.sweep_item(&name, handling).await.is_err() {
            queues.borrow_mut().failed.insert(name);
        }
        if handled.bytes >= SLICE_BYTES {
            break;
        }
    }
    let apart = handled.apart;
    bucket.tx.set_behind(queues.borrow().names.len() > QUEUED_MAX);
    if apart.is_empty() {
        queues.borrow_mut().busy_until_ms = 0;
    }
    // Entries that a repair has queued go in a delivery of their own. Their items lie in other groups, where damage
    // can't be seen from here, and must not hold up the entries of this group's writes.
    let (own, foreign) = (apart.into_iter()).partition(|queued| Slot::of(&queued.name) == Slot::of(&queued.item));
    for delivery in [own, foreign].into_iter().filter(|all: &Vec<_>| !all.is_empty()) {
        submit(Delivery(delivery));
    }
    Ok(progress)
}

/// Reads a page of the schemas, or of a queue that earlier leaders or a restore have left.
async fn search(bucket: &Bucket, queues: &RefCell<Queues>) -> SweepResult {
    if queues.borrow().knows_indexes {
        if queues.borrow().names.len() > QUEUED_MAX {
            return Ok(SweepProgress::Done);
        }
        let (index, from) = match queues.borrow().unsearched.first_key_value() {
            Some((index, from)) => (*index, from.clone()),
            None => return Ok(SweepProgress::Done),
        };
        let start = names::bounds(&names::space(index, BACKFILL_QUEUE)).start.max(from);
        let page = page(
            bucket,
            start,
            end_of(&names::space(index, WRITE_QUEUE)),
            PAGE_RECORDS_MAX,
        )
        .await;
        let queues = &mut *queues.borrow_mut();
        match page.next {
            Some(from) => queues.unsearched.insert(index, from),
            None => queues.unsearched.remove(&index),
        };
        page.records.iter().for_each(|(name, _)| queues.record(name, true));
    } else {
        let Bounds { start, end } = names::bounds(&names::space(names::SYSTEM, names::SCHEMAS));
        let start = start.max(queues.borrow().schemas_from.clone());
        let page = page(bucket, start, end, 100).await;
        (page.records.iter()).for_each(|(name, record)| on_schema(bucket, name, record));
        let queues = &mut *queues.borrow_mut();
        queues.knows_indexes = page.next.is_none();
        queues.schemas_from = page.next.unwrap_or_default();
    }
    let queues = queues.borrow();
    Ok(SweepProgress::more_if(
        !queues.knows_indexes || !queues.unsearched.is_empty(),
    ))
}
