//! Amazon Resource Names: their parts, and the tables that they name.

use crate::protocol::error::Result;
use crate::protocol::table_names::is_table_name;
use crate::validation::messages::{self, Rule};

/// The account id in all ARNs that Torc makes.
pub(crate) const ACCOUNT: &str = "000000000000";

/// An ARN of DynamoDB's.
pub(crate) struct Arn<'a> {
    pub region: &'a str,
    pub account: &'a str,
    /// Such as `table/Orders/index/by-date`.
    pub resource: &'a str,
}

impl<'a> Arn<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.strip_prefix("arn:")?.splitn(5, ':');
        parts.next().filter(|partition| partition.starts_with("aws"))?;
        parts.next().filter(|service| *service == "dynamodb")?;
        Some(Self {
            region: parts.next()?,
            account: parts.next()?,
            resource: parts.next()?,
        })
    }
}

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

/// See [`Arn::resource`].
pub(crate) fn resource(arn: &str) -> Option<&str> {
    Arn::parse(arn).map(|arn| arn.resource)
}
