//! Advice for a name that no bucket has. The table `Orders` is `ddb.Orders` here, and people mix the two forms up.

use torc_core::access::TABLE_PREFIX;

use super::{Session, buckets, dynamodb};
use crate::failure::Failure;

/// Rewords a `no_such_bucket` failure if the name does exist with, or without, the prefix `ddb.` of DynamoDB tables.
pub(crate) fn explain(failure: Failure, name: Option<&str>, session: &mut Session) -> Failure {
    if failure.error["error"] != "no_such_bucket" {
        return failure;
    }
    let failure = failure.reworded(|why| why.replace("GET /v1/buckets lists", "`torc bucket list` shows"));
    let Some(name) = name else { return failure };
    let mut exists = |name: &str| buckets::read(name, session).is_ok();
    match dynamodb::named_by(name) {
        Some(plain) if exists(plain) && !exists(name) => failure.reworded(|_| {
            format!("there is no table '{plain}', but a bucket of that name; leave out `{TABLE_PREFIX}`")
        }),
        None if exists(&format!("{TABLE_PREFIX}{name}")) => failure.reworded(|_| {
            format!(
                "there is no bucket '{name}', but a DynamoDB table: `torc export`, `import` and `bucket` take it as \
                 {TABLE_PREFIX}{name}, and a client of DynamoDB reads and writes its items"
            )
        }),
        Some(_) | None => failure,
    }
}

/// Fails if this is the name of a table or an index. For commands that would learn it only after much work.
pub(crate) fn refuse_table(name: &str) -> Result<(), Failure> {
    if dynamodb::named_by(name).is_none() {
        return Ok(());
    }
    let why = format!(
        "'{name}' is the name of a DynamoDB table or index, whose items are no keys; name a bucket. `torc import \
         {name} FILE` takes items in DynamoDB's JSON"
    );
    Err(Failure::local("no_such_bucket", why))
}
