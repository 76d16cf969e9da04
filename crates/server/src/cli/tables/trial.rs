//! Tries a schema and items on empty tables in memory, so that an import knows what a node would refuse before it
//! writes anything. No item is stored.

use serde_json::Value;
use torc_dynamodb::{Caller, InMemory};

use super::schema::Schema;
use super::{exception, message};

const WITH_INDEXES: &str = "indexed";
const WITHOUT_INDEXES: &str = "plain";

/// Why an item can't be put.
pub enum Misfit {
    Table(String),
    /// A table can have such an item, if the item is older than the index.
    GlobalIndex(String),
}

pub struct Trial {
    tables: InMemory,
}

impl Trial {
    /// # Errors
    /// Why there can be no such table.
    pub fn new(schema: &Schema) -> Result<Self, String> {
        let tables = InMemory::default();
        let mut trial = Self { tables };
        for (name, has_indexes) in [(WITH_INDEXES, true), (WITHOUT_INDEXES, false)] {
            trial.request("CreateTable", &schema.creation(name, has_indexes).to_string())?;
        }
        Ok(trial)
    }

    pub fn put(&mut self, item: &str) -> Result<(), Misfit> {
        let mut put = |table: &str| {
            // The condition is false, and is the last thing that is checked.
            let request =
                format!(r#"{{"TableName":"{table}","ConditionExpression":"attribute_exists(a)","Item":{item}}}"#);
            self.request("PutItem", &request)
        };
        let Err(why) = put(WITH_INDEXES) else { return Ok(()) };
        put(WITHOUT_INDEXES).map_err(Misfit::Table)?;
        Err(Misfit::GlobalIndex(why))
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
