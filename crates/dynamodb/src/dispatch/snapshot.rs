//! Tables in a [snapshot](torc_txn::feed::Snapshot) of the tables' bucket. It has their items, and in place of each
//! schema the table's number, with which the names of its items begin.

use std::ops::Range;

use bytes::Bytes;
use torc_txn::Name;
use torc_txn::feed::{Prefixes, Selection, Write};

use crate::storage::names::{self, Bounds, TableNumber};
use crate::storage::schema::Table;
use crate::value::{StoredItem, write_item};

/// Selects the tables that exist when the snapshot reads the schemas, which sort before all items.
#[derive(Debug)]
pub struct SelectedTables {
    schemas: Vec<Range<Name>>,
}

impl SelectedTables {
    /// Takes the names of tables, each with whether it is a prefix.
    pub fn new<'a>(tables: impl IntoIterator<Item = (&'a str, bool)>) -> Self {
        let bounds = tables.into_iter().map(|(table, is_prefix)| {
            let start = names::schema(table);
            let end = if is_prefix {
                torc_txn::names::end_of(&start)
            } else {
                names::after(&start)
            };
            start..end
        });
        let mut schemas = Vec::from_iter(bounds);
        schemas.sort_by(|a, b| a.start.cmp(&b.start));
        Self { schemas }
    }

    /// The name of the record that has a table's number. There is none if the table was dropped or replaced.
    pub fn number_name(table: &str) -> Name {
        names::schema(table)
    }

    /// The names of a table's items, from the record with its number.
    pub fn items(number: &[u8]) -> Option<Range<Name>> {
        TableNumber::of(number).map(items_of)
    }

    /// An item's record as DynamoDB's JSON; `None` if it is damaged.
    pub fn json_of(item: Bytes) -> Option<Vec<u8>> {
        let mut json = Vec::new();
        write_item(&StoredItem(item), &mut json).map(|()| json)
    }
}

fn items_of(number: TableNumber) -> Range<Name> {
    let Bounds { start, end } = names::bounds(&names::space(number, names::ITEMS));
    start..end
}

impl Selection for SelectedTables {
    fn begin(&self, _: u16) -> Prefixes {
        Prefixes::new()
    }

    fn wanted_after(&self, name: &Name, numbers: &Prefixes) -> Option<Range<Name>> {
        let from = name.first_chunk().map_or(0, |number| u16::from_be_bytes(*number));
        let numbers = numbers
            .range(from..)
            .filter(|number| TableNumber::OF_TABLES.contains(*number));
        let items = numbers.map(|number| items_of(TableNumber(*number)));
        self.schemas
            .iter()
            .cloned()
            .chain(items)
            .find(|range| *name < range.end)
    }

    fn select(&self, (name, record): Write, is_change: bool, numbers: &mut Prefixes) -> Option<Write> {
        if let Some(number) = TableNumber::of(&name) {
            let is_wanted = numbers.contains(&number.0) && name.get(2) == Some(&names::ITEMS);
            return is_wanted.then_some((name, record));
        }
        // A number that has become free may go to a table which the client must not read.
        if let Some(number) = TableNumber::of(names::rest(&name))
            && record.is_none()
            && name == names::owner(number)
        {
            numbers.remove(&number.0);
        }
        self.schemas.iter().find(|range| range.contains(&name))?;
        let table = record.and_then(|record| serde_json::from_slice::<Table>(&record).ok());
        let number = table.map(|table| table.number.0);
        if !is_change {
            numbers.extend(number);
        }
        let number = number.filter(|number| numbers.contains(number));
        Some((name, number.map(|number| Bytes::copy_from_slice(&number.to_be_bytes()))))
    }
}
