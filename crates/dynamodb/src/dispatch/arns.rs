//! Refuses ARNs of other accounts and regions, which would otherwise stand for the local table of the same name.
//!
//! Torc has one account, and all regions see the same tables. So an ARN may have the region of its request, or the one
//! in which its table was created, as the ARNs that Torc gives out do. Only the leader knows the latter.

use crate::protocol::error::{Error, ErrorKind, Result};
use crate::protocol::json::Json;
use crate::protocol::messages::excerpt;
use crate::storage::bucket::Bucket;
use crate::streams::StreamId;
use crate::tables;
use crate::validation::arn::{self, ACCOUNT, Arn};

/// The ARNs in a valid request whose region is not the request's, for [`check_regions`].
///
/// # Errors
/// One of its ARNs has another account.
pub(super) fn of_other_regions(request: &Json<'_>, region: &str) -> Result<Vec<String>> {
    let mut others = Vec::new();
    let mut check = |text: &str| {
        match Arn::parse(text) {
            Some(arn) if arn.account != ACCOUNT => return Err(other_account(text)),
            Some(arn) if arn.region != region => others.push(text.to_owned()),
            Some(_) | None => {}
        }
        Ok(())
    };
    for (name, json) in request.as_object().unwrap_or_default() {
        match (&**name, json) {
            ("TableName" | "TableArn" | "ResourceArn" | "StreamArn", Json::Text(text)) => check(text)?,
            ("BackupArn" | "SourceTableArn", Json::Text(text)) => check(text)?,
            ("ShardIterator", Json::Text(text)) => check(text.split('|').next().unwrap_or_default())?,
            ("RequestItems", Json::Object(tables)) => tables.iter().try_for_each(|(table, _)| check(table))?,
            ("TransactItems", Json::List(items)) => {
                let actions = items.iter().flat_map(|item| item.as_object().unwrap_or_default());
                (actions.filter_map(|(_, action)| action.text("TableName"))).try_for_each(&mut check)?;
            }
            _ => {}
        }
    }
    others.sort();
    others.dedup();
    Ok(others)
}

/// Checks that each ARN has the region in which its table was created.
pub(super) async fn check_regions(bucket: &Bucket, arns: &[String]) -> Result<()> {
    for text in arns {
        let region = match (arn::table_of(text), StreamId::of(text)) {
            (Ok(table), _) => tables::region_of(bucket, table).await?,
            (_, Ok(stream)) => Some(stream.region(bucket).await?),
            _ => None,
        };
        if region.as_deref() != Arn::parse(text).map(|arn| arn.region) {
            return Err(other_region(text));
        }
    }
    Ok(())
}

fn other_account(arn: &str) -> Error {
    let arn = excerpt(arn);
    let text = format!("{arn} is of another account. Torc's is {ACCOUNT}; use the name, or the ARN from DescribeTable");
    Error::new(ErrorKind::AccessDenied, text)
}

fn other_region(arn: &str) -> Error {
    let arn = excerpt(arn);
    Error::validation(format!(
        "Invalid AWS region in '{arn}'. It is neither that of the request, nor that in which such a table was created"
    ))
}
