//! Turns a table of a backup into the new table that a restore by DynamoDB's API asks for, while its records are
//! loaded.

use std::mem::discriminant;

use bytes::Bytes;

use crate::storage::names::{self, TableNumber};
use crate::storage::schema::{Index, Scope, Table};
use crate::tables::saved::SavedTable;

pub struct Conversion {
    /// The new schema, still with the numbers of the backup.
    schema: Table,
    /// The record of the new settings.
    settings: Bytes,
    /// The prefixes of the names of the entries whose indexes are left out.
    left_out: Vec<Vec<u8>>,
}

impl Conversion {
    /// `saved` is the record of the table's schema at the restored moment. A global index that the table lacked then is
    /// backfilled. `None` if the table had other keys or lacked a local index, and so was another table of that name.
    pub fn new(saved: &[u8], wanted: &SavedTable) -> Option<Self> {
        let saved: Table = serde_json::from_slice(saved).ok()?;
        let numbers = TableNumber::OF_TABLES.rev().map(TableNumber);
        let mut unused = numbers.filter(|number| !saved.uses(*number));
        let mut indexes = Vec::new();
        for index in &wanted.schema.indexes {
            let is_same = |old: &&Index| {
                let is_of_same_kind = discriminant(&old.scope) == discriminant(&index.scope);
                is_of_same_kind && old.keys == index.keys && old.projected == index.projected
            };
            indexes.push(match (saved.index(&index.name).filter(is_same), index.scope) {
                (Some(old), _) => old.clone(),
                (None, Scope::Local(_)) => return None,
                (None, Scope::Global(_)) => Index {
                    scope: Scope::Global(unused.next()?),
                    is_backfilling: true,
                    ..index.clone()
                },
            });
        }
        let prefix = |index: &Index| match index.scope {
            Scope::Local(position) => names::space(saved.number, position).to_vec(),
            Scope::Global(number) => number.0.to_be_bytes().to_vec(),
        };
        let left_out = saved.indexes.iter().filter(|index| !indexes.contains(index));
        let left_out = left_out.map(prefix).collect();
        let schema = Table {
            number: saved.number,
            first_number: saved.first_number,
            salt: saved.salt,
            indexes,
            ..wanted.schema.clone()
        };
        let settings = serde_json::to_vec(&wanted.settings).ok()?.into();
        (schema.keys == saved.keys).then_some(Self {
            schema,
            settings,
            left_out,
        })
    }

    /// The record of the schema to stage.
    pub fn schema(&self) -> Vec<u8> {
        serde_json::to_vec(&self.schema).expect("it has no maps")
    }

    /// False for the records of the indexes that are left out.
    pub fn keeps(&self, name: &[u8]) -> bool {
        !self.left_out.iter().any(|prefix| name.starts_with(prefix))
    }

    /// What to load in place of a record.
    pub fn convert(&self, name: &[u8], record: Bytes) -> Bytes {
        let is_of_settings = name.starts_with(&names::space(self.schema.number, names::SETTINGS));
        if is_of_settings { self.settings.clone() } else { record }
    }
}
