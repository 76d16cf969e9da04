//! Amazon Resource Names. All regions and accounts see the same tables, so only the table name in an ARN matters.

use crate::protocol::error::Result;
use crate::protocol::table_names::is_table_name;
use crate::validation::messages::{self, Rule};

/// The account id in all ARNs that Torc makes.
pub(crate) const ACCOUNT: &str = "000000000000";

pub(crate) fn of_table(region: &str, table: &str) -> String {
    format!("arn:aws:dynamodb:{region}:{ACCOUNT}:table/{table}")
}

/// The name of the table in a `TableName` parameter, which may be an ARN.
pub(crate) fn table_name(text: &str) -> Result<&str> {
    if !text.starts_with("arn:") {
        return Ok(text);
    }
    table_of(text).map_err(|rule| messages::bad_table_name(text, &rule))
}

pub(crate) fn table_of(arn: &str) -> std::result::Result<&str, Rule> {
    match resource(arn).and_then(|resource| resource.split_once('/')) {
        Some(("table", name)) if is_table_name(name) => Ok(name),
        Some(("table", name)) if name.len() < 3 => Err(Rule::ArnNameLength),
        Some(("table", _)) | None => Err(Rule::ArnFormat),
        Some(_) => Err(Rule::ArnOfTable),
    }
}

/// What follows the account in an ARN of DynamoDB's, such as `table/Orders/index/by-date`.
pub(crate) fn resource(arn: &str) -> Option<&str> {
    let mut parts = arn.strip_prefix("arn:")?.splitn(5, ':');
    let partition = parts.next()?;
    let service = parts.next()?;
    if partition.starts_with("aws") && service == "dynamodb" {
        parts.nth(2)
    } else {
        None
    }
}
