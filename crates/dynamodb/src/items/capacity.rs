//! Consumed capacity, by AWS's formula. Torc limits nothing by it, but programs measure and pace themselves with it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::schema::{Index, Scope};

pub(crate) const READ_UNIT_BYTES: usize = 4 << 10;
const WRITE_UNIT_BYTES: usize = 1 << 10;

/// The parameter `ReturnConsumedCapacity`: in how much detail the reply reports capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReturnCapacity {
    None,
    Total,
    Indexes,
}

impl ReturnCapacity {
    pub(crate) fn of(request: &Json<'_>) -> Self {
        match request.text("ReturnConsumedCapacity") {
            Some("TOTAL") => Self::Total,
            Some("INDEXES") => Self::Indexes,
            _ => Self::None,
        }
    }
}

/// What a transaction uses capacity for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CapacityUse {
    Read,
    Write,
}

pub(crate) fn read_units(bytes: usize, is_consistent: bool) -> f64 {
    bytes.div_ceil(READ_UNIT_BYTES).max(1) as f64 * if is_consistent { 1.0 } else { 0.5 }
}

pub(crate) fn write_units(bytes: usize) -> f64 {
    bytes.div_ceil(WRITE_UNIT_BYTES).max(1) as f64
}

/// The capacity units that a request has consumed on one table and its indexes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumedCapacity {
    table: f64,
    local: BTreeMap<String, f64>,
    global: BTreeMap<String, f64>,
}

impl ConsumedCapacity {
    pub(crate) fn add(&mut self, index: Option<&Index>, units: f64) {
        *match index.map(|index| (index.scope, index.name.clone())) {
            None => &mut self.table,
            Some((Scope::Local(_), name)) => self.local.entry(name).or_default(),
            Some((Scope::Global(_), name)) => self.global.entry(name).or_default(),
        } += units;
    }

    pub(crate) fn total(&self) -> f64 {
        self.table + self.local.values().chain(self.global.values()).sum::<f64>()
    }

    /// The value of `ConsumedCapacity`, if it was asked for.
    pub(crate) fn reply(&self, table: &str, detail: ReturnCapacity) -> Option<Reply> {
        self.reply_as(table, detail, None)
    }

    /// Like [`Self::reply`], but also for a transaction. That costs twice the table's units, but not twice those of
    /// indexes, and also reports them as read or write units.
    pub(crate) fn reply_as(
        &self,
        table: &str,
        detail: ReturnCapacity,
        transaction: Option<CapacityUse>,
    ) -> Option<Reply> {
        let units = |units: f64| match (Reply::new().with("CapacityUnits", units), transaction) {
            (reply, None) => reply,
            (reply, Some(CapacityUse::Read)) => reply.with("ReadCapacityUnits", units),
            (reply, Some(CapacityUse::Write)) => reply.with("WriteCapacityUnits", units),
        };
        let each = |indexes: &BTreeMap<String, f64>| {
            let add = |all: Reply, (name, own): (&String, &f64)| all.with(name, units(*own));
            (!indexes.is_empty()).then(|| indexes.iter().fold(Reply::new(), add))
        };
        let surcharge = transaction.map_or(0.0, |_| self.table);
        let total = || units(self.total() + surcharge).with("TableName", table);
        match detail {
            ReturnCapacity::None => None,
            ReturnCapacity::Total => Some(total()),
            ReturnCapacity::Indexes => Some(
                (total().with("Table", units(self.table + surcharge)))
                    .with_some("LocalSecondaryIndexes", each(&self.local))
                    .with_some("GlobalSecondaryIndexes", each(&self.global)),
            ),
        }
    }
}
