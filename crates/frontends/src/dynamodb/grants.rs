//! Access control for DynamoDB's tables. A user's *grants*, such as `write:carts`, name buckets, so the table `Orders`
//! is checked as if it were the bucket `ddb.Orders`.

use torc_core::access::{self, Denied, Permit, Rights, TABLE_PREFIX, allows};
use torc_dynamodb::{Access, Error, ErrorKind, Need, TableNames};

#[must_use]
pub fn bucket_of(table: &str) -> String {
    [TABLE_PREFIX, table].concat()
}

/// Checks a request's grants before any table is looked up, so a forbidden table answers the same whether it exists or
/// not.
///
/// # Errors
/// The first grant that is missing. A request that names no table still needs an authenticated client.
pub fn permit(rights: &Rights, needs: &[Need]) -> Result<Permit, Denied> {
    let of_key = allows(rights, access::Need::Key)?;
    needs.iter().try_fold(of_key, |_, need| {
        let bucket = bucket_of(&need.table);
        let need = match need.access {
            Access::Describe if allows(rights, access::Need::Monitor).is_ok() => access::Need::Monitor,
            Access::Describe | Access::Read => access::Need::Read(&bucket),
            Access::Write => access::Need::Write(&bucket),
            Access::Manage => access::Need::Manage(&bucket),
        };
        allows(rights, need)
    })
}

/// The tables that listings show; `None` for all.
#[must_use]
pub fn visible(rights: &Rights) -> Option<Vec<TableNames>> {
    let names = |(text, is_prefix): (&str, bool)| TableNames {
        text: text.to_owned(),
        is_prefix,
    };
    Some(rights.visible_tables()?.into_iter().map(names).collect())
}

#[must_use]
pub fn forbidden(user: &str, operation: &str, denied: &Denied) -> Error {
    let text = format!("User: {user} is not authorized to perform: dynamodb:{operation} because {denied}");
    Error::new(ErrorKind::AccessDenied, text)
}

/// A request as the audit log names it.
#[must_use]
pub fn action(operation: &str, needs: &[Need]) -> String {
    let mut buckets = Vec::from_iter(needs.iter().map(|need| bucket_of(&need.table)));
    buckets.sort_unstable();
    buckets.dedup();
    format!("dynamodb:{operation} {}", buckets.join(" ")).trim_end().into()
}
