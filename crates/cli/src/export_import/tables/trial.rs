//! Tries a schema and items on an empty table in memory, so that an import knows what a node would refuse before it
//! writes anything. No item stays.

use serde_json::{Map, Value, json};
use torc_dynamodb::{Caller, InMemory};

use super::schema::{LOCAL_INDEXES, Schema};
use crate::session::dynamodb::{exception, message};

const TABLE: &str = "trial";
/// After items of so many bytes the table is made anew, since its stream keeps what was put and deleted.
const TRIED_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fit {
    Whole,
    /// The item does not fit the key of a global index, which leaves it out. It may be older than the index.
    TableOnly,
}

pub(crate) struct Trial<'a> {
    tables: InMemory,
    schema: &'a Schema,
    has_local_indexes: bool,
    tried_bytes: usize,
}

impl<'a> Trial<'a> {
    /// # Errors
    /// Why there can be no such table.
    pub(crate) fn new(schema: &'a Schema) -> Result<Self, String> {
        let mut trial = Self {
            tables: InMemory::default(),
            schema,
            has_local_indexes: !schema.indexes(LOCAL_INDEXES).is_empty(),
            tried_bytes: 0,
        };
        trial.request("CreateTable", &schema.creation(TABLE).to_string())?;
        Ok(trial)
    }

    /// # Errors
    /// Why the table can't have this item.
    pub(crate) fn put(&mut self, item: &str) -> Result<Fit, String> {
        if self.tried_bytes > TRIED_BYTES_MAX {
            *self = Self::new(self.schema)?;
        }
        self.tried_bytes += item.len();
        match self.put_as(item, false) {
            Ok(()) => Ok(Fit::Whole),
            Err(_) => self.put_as(item, true).map(|()| Fit::TableOnly),
        }
    }

    /// Tries one item. With `is_restored` it need not fit the keys of global indexes.
    fn put_as(&mut self, item: &str, is_restored: bool) -> Result<(), String> {
        let members = format!(r#""TableName":"{TABLE}","torc:restore":{is_restored},"Item":{item}"#);
        if !self.has_local_indexes {
            // A condition that is always false avoids the write. Everything but the size of local indexes' entries is
            // validated before the condition.
            return self.request(
                "PutItem",
                &format!(r#"{{{members},"ConditionExpression":"attribute_exists(a)"}}"#),
            );
        }
        self.request("PutItem", &format!("{{{members}}}"))?;
        let mut key = serde_json::from_str::<Map<_, _>>(item).unwrap_or_default();
        let keys = self.schema.keys();
        key.retain(|name, _| keys.iter().any(|key| key.0 == name));
        self.request("DeleteItem", &json!({ "TableName": TABLE, "Key": key }).to_string())
    }

    fn request(&mut self, operation: &str, body: &str) -> Result<(), String> {
        let target = format!("DynamoDB_20120810.{operation}");
        let response = self.tables.request(&target, body.as_bytes(), &Caller::default());
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        if response.status == 200 || exception(&answer) == "ConditionalCheckFailedException" {
            return Ok(());
        }
        Err(message(&answer))
    }
}
