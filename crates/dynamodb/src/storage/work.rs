//! Counts the work of a job (one request, as the leader runs it), in estimated nanoseconds. The count decides when the
//! job yields to the node's other work, when a page or a batch ends, and when a request is refused because it would
//! hold up all tables for too long. The estimates depend on the data alone, so all leaders decide alike.

use crate::limits::JOB_WORK_MAX;
use crate::protocol::error::Result;
use crate::protocol::job_errors::too_much_work;
use crate::storage::bucket::Bucket;
use crate::storage::schema::Table;
use crate::value::{Item, StoredItem, item_weight};

/// The cost of building and dropping one value. Each of its bytes costs one more nanosecond.
const BUILT_VALUE_NS: usize = 128;
/// The cost of passing over one byte of an encoded item without building values. A single byte may be a whole value.
pub(crate) const PASSED_BYTE_NS: usize = 4;
/// The cost of finding a name or comparing a value, apart from its bytes.
pub(crate) const VISIT_NS: usize = 16;

impl Bucket {
    /// Adds `ns` of estimated CPU time to the job's work, and yields if the job has worked long since its last pause.
    pub(crate) async fn spend(&self, ns: usize) {
        let before = self.work();
        self.spent_ns.set(self.spent_ns.get() + ns);
        self.tx.work(self.work() - before).await;
    }

    /// The job's work so far, in microseconds.
    pub(crate) fn work(&self) -> usize {
        self.spent_ns.get() / 1_000
    }

    pub(crate) fn check_work(&self) -> Result<()> {
        if self.work() > JOB_WORK_MAX {
            return Err(too_much_work());
        }
        Ok(())
    }

    pub(crate) async fn decode(&self, stored: &StoredItem) -> Result<Item> {
        let item = stored.decode()?;
        self.spend(item_weight(&item, BUILT_VALUE_NS)).await;
        Ok(item)
    }

    /// Decodes only the attributes that are keys of the table or of an index.
    pub(crate) async fn decode_keys(&self, table: &Table, stored: &StoredItem) -> Result<Item> {
        let item = if table.indexes.is_empty() {
            stored.decode_only(|name| table.keys.has(name))?
        } else {
            let names = Vec::from_iter(table.key_attributes().map(|key| key.name.as_str()));
            stored.decode_only(|name| names.contains(&name))?
        };
        let passing_ns = stored.0.len() * (PASSED_BYTE_NS + table.key_attributes().count() / 8);
        self.spend(passing_ns + item_weight(&item, BUILT_VALUE_NS)).await;
        Ok(item)
    }

    /// True if decoding and encoding the item would change nothing. It then counts the work of both, so that a
    /// request is refused for its work alike by a leader that does them.
    pub(crate) async fn is_canonical(&self, stored: &StoredItem) -> bool {
        let Some(weight) = stored.weight_if_canonical(BUILT_VALUE_NS) else {
            return false;
        };
        // Two steps, since the job may pause after each.
        self.spend(weight).await;
        self.spend(weight).await;
        true
    }

    /// Encodes an item that the job has built, and counts the work of building it too.
    pub(crate) async fn encode(&self, item: &Item) -> StoredItem {
        self.spend(item_weight(item, BUILT_VALUE_NS)).await;
        StoredItem::new(item)
    }
}
