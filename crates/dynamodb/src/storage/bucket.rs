//! How a job (one request, as the leader runs it) accesses the bucket that holds all DynamoDB tables, and the schemas
//! in it. Schemas are records like any other, so a change of one is ordered with the writes to its table.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::Tx;

use crate::limits::TABLE_NAME_BYTES_MAX;
use crate::protocol::error::Result;
use crate::protocol::job_errors as messages;
use crate::storage::names::{self, TableNumber};
use crate::storage::schema::Table;
use crate::value::{Item, Value};

/// The capacity of the cache of schemas. It exceeds the number of tables that can exist at once.
const DECODED_MAX: usize = 16_384;

/// Caches decoded schemas with the records that they came from. Each use compares the record, so no stale schema is
/// ever used.
#[derive(Default)]
struct Decoded(RefCell<BTreeMap<String, (Bytes, Rc<Table>)>>);

/// The consistent bucket that holds all tables, as one job sees it.
pub(crate) struct Bucket {
    pub tx: Rc<Tx>,
    /// The job's estimated work so far, which [`Self::spend`] counts.
    pub spent_ns: Cell<usize>,
    /// The schema that was used last. Most jobs use one table several times.
    last: RefCell<Option<Rc<Table>>>,
}

impl Bucket {
    pub(crate) fn new(tx: Rc<Tx>) -> Self {
        let (spent_ns, last) = Default::default();
        Self { tx, spent_ns, last }
    }

    /// The schema of a table. If there is none, the error has the text that operations on items use.
    pub(crate) async fn table(&self, name: &str) -> Result<Rc<Table>> {
        self.find(name).await?.ok_or_else(messages::no_table)
    }

    pub(crate) async fn find(&self, name: &str) -> Result<Option<Rc<Table>>> {
        if let Some(table) = self.last.borrow().clone().filter(|table| table.name == name) {
            return Ok(Some(table));
        }
        let is_name = name.len() <= TABLE_NAME_BYTES_MAX;
        let record = if is_name {
            self.tx.get(&names::schema(name)).await
        } else {
            None
        };
        let table = record.map(|record| self.decode_schema(name, &record)).transpose()?;
        self.last.replace(table.clone());
        Ok(table)
    }

    pub(crate) fn decode_schema(&self, name: &str, record: &Bytes) -> Result<Rc<Table>> {
        let memo = self.tx.memo::<Decoded>();
        let mut decoded = memo.0.borrow_mut();
        if let Some((_, table)) = decoded.get(name).filter(|known| known.0 == record) {
            return Ok(table.clone());
        }
        let table: Rc<Table> = Rc::new(serde_json::from_slice(record).map_err(|_| messages::damaged())?);
        if decoded.len() >= DECODED_MAX {
            decoded.clear();
        }
        // The record is copied, because it may be a slice that would keep a long Raft log entry in memory.
        decoded.insert(name.into(), (Bytes::copy_from_slice(record), table.clone()));
        Ok(table)
    }

    pub(crate) fn put_schema(&self, table: &Table) {
        self.last.take();
        let record = serde_json::to_vec(table).expect("it has no maps");
        self.tx.put(names::schema(&table.name), record.into());
    }

    pub(crate) fn delete_schema(&self, name: &str) {
        self.last.take();
        self.tx.delete(names::schema(name));
    }

    /// Frees the number of a table or a global index for reuse. All its records must have been deleted.
    pub(crate) fn free_number(&self, number: TableNumber) {
        self.tx.delete(names::owner(number));
    }

    /// Counts a use of an item's partition key towards the list of the busiest keys.
    pub(crate) fn sample_key(&self, table: &Table, item: &Item) {
        self.sample_partition(table, table.keys.partition.iter().filter_map(|key| item.get(&key.name)));
    }

    /// The sampled key is the table's name, and each value after a slash.
    pub(crate) fn sample_partition<'a>(&self, table: &Table, values: impl Iterator<Item = &'a Value>) {
        if !self.tx.is_sampled() {
            return;
        }
        let values = Vec::from_iter(values);
        let hash = names::Hash::of(table.salt, values.iter().copied());
        self.tx.sample_slot(hash.hash_prefix().slot().0);
        let mut key = table.name.clone().into_bytes();
        for value in values {
            key.push(b'/');
            match value {
                Value::S(text) => key.extend_from_slice(text.as_bytes()),
                Value::N(number) => key.extend_from_slice(number.to_string().as_bytes()),
                Value::B(bytes) => key.extend_from_slice(bytes),
                _ => {}
            }
        }
        self.tx.sample_key(&key);
    }

    /// Fails if the disk is nearly full. Operations that add data call this first.
    pub(crate) fn check_space(&self) -> Result<()> {
        if self.tx.context().is_full {
            Err(messages::disk_full())
        } else {
            Ok(())
        }
    }
}
