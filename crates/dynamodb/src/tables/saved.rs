//! What a backup's manifest says of each table, so that DescribeBackup reads no data. These types are stored as JSON.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::storage::counts::{Count, Counts};
use crate::storage::names::{self, Slot, TableNumber};
use crate::storage::schema::Table;
use crate::tables::settings::Settings;

/// A table without its items: as a backup has it, as it is now, or as a restore is to create it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedTable {
    pub(super) schema: Table,
    pub(super) settings: Settings,
    pub(super) count: Count,
}

/// The schemas, settings and counts among the records of a bucket of tables. They are kept by their record names, so
/// that an incremental backup can apply later writes to them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SavedTables {
    schemas: BTreeMap<String, Table>,
    /// The settings by the table's number.
    settings: BTreeMap<u16, Settings>,
    /// The counts by the table's number and the slot of their record.
    counts: BTreeMap<u16, BTreeMap<u16, Count>>,
}

impl SavedTable {
    pub(super) fn new(schema: Table, settings: Settings, counts: &Counts) -> Self {
        Self {
            schema,
            settings: settings.without_attachments(),
            count: counts.0.get(&None).copied().unwrap_or_default(),
        }
    }

    /// Reads the body of the response to [`Self::job`]; `None` if there is no such table.
    pub fn of_body(body: &[u8]) -> Option<Self> {
        serde_json::from_slice::<BTreeMap<String, Self>>(body)
            .ok()?
            .remove("Table")
    }

    pub fn name(&self) -> &str {
        &self.schema.name
    }

    /// The `TableId`, which tells the table from earlier and later ones of its name.
    pub fn id(&self) -> &str {
        &self.settings.id
    }

    pub fn created_ms(&self) -> u64 {
        self.settings.created_ms
    }
}

impl SavedTables {
    /// Applies a write; `record` is `None` for a deletion. A record that does not decode counts as deleted.
    pub fn on_write(&mut self, name: &[u8], record: Option<&[u8]>) {
        if let Some(table) = name.strip_prefix(&names::schema("")[..]) {
            let schema = record.and_then(|record| serde_json::from_slice(record).ok());
            return set(&mut self.schemas, String::from_utf8_lossy(table).into(), schema);
        }
        let Some(number) = TableNumber::of(name) else { return };
        match name.get(2) {
            Some(&names::SETTINGS) => {
                let settings = record.and_then(|record| serde_json::from_slice(record).ok());
                set(
                    &mut self.settings,
                    number.0,
                    settings.map(Settings::without_attachments),
                );
            }
            Some(&names::COUNTS) => {
                let count = record.and_then(|record| Counts::decode(record)?.0.remove(&None));
                let mut slots = self.counts.remove(&number.0).unwrap_or_default();
                set(&mut slots, Slot::of(name).0, count);
                set(&mut self.counts, number.0, Some(slots).filter(|it| !it.is_empty()));
            }
            _ => {}
        }
    }

    pub fn table(&self, name: &str) -> Option<SavedTable> {
        let schema = self.schemas.get(name)?;
        let settings = self.settings.get(&schema.number.0)?;
        let mut sum = Counts::default();
        for count in self.counts.get(&schema.number.0).into_iter().flat_map(BTreeMap::values) {
            sum.add(Counts([(None, *count)].into()));
        }
        Some(SavedTable::new(schema.clone(), settings.clone(), &sum.at_least_zero()))
    }
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
