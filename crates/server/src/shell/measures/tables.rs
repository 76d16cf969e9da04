//! The list of DynamoDB's tables and indexes with their sizes, as the tables' bucket answers it.

use serde::Deserialize;
use torc_core::model::outcome::Outcome;
use torc_dynamodb::Response;
use torc_frontends::dynamodb::failed;
use torc_frontends::http::api::BucketMode;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inventory {
    buckets: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Entry {
    /// Such as `ddb.Orders` or `ddb.Orders/by-date`.
    pub name: String,
    pub mode: BucketMode,
    pub items: Option<u64>,
    pub bytes: Option<u64>,
}

/// Reads the outcome of [`torc_dynamodb::inventory`].
///
/// # Errors
/// Why the tables are not listed.
pub fn entries_in(outcome: torc_dynamodb::Result<Outcome>) -> Result<Vec<Entry>, String> {
    let response = match outcome {
        Ok(Outcome::Replies(replies, _)) => Response::of(&replies),
        Ok(Outcome::Failed(failure)) => failed(&failure, false).into(),
        Ok(_) => unreachable!("a call ends with replies or a failure"),
        Err(error) => error.into(),
    };
    let Ok(Inventory { buckets }) = serde_json::from_slice(&response.body) else {
        let error: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let why = error["message"].as_str().unwrap_or_default();
        return Err(format!("DynamoDB's tables can't be listed. {why}"));
    };
    Ok(buckets)
}
