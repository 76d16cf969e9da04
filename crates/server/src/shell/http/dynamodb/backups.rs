//! What the DynamoDB port does about backups: it passes requests about them to the node's thread, and lets the
//! operations on a table know of the backup or restore that is working on it.

use http::{Method, StatusCode};
use torc_backup::table_backups::{being_copied, being_restored};
use torc_core::access::Rights;
use torc_core::cluster::Cluster;
use torc_dynamodb::{BackupCall, Call, Error, ErrorKind, Response};
use torc_frontends::dynamodb::error_name;
use torc_frontends::http::{BackupRequest, NodeRequest};

use crate::shell::shards::Shard;

pub(super) async fn ask(shard: &Shard, call: Box<BackupCall>, rights: &Rights) -> Response {
    let request = NodeRequest::Backup(Box::new(BackupRequest::OfTables(call)));
    // Boxed, or every DynamoDB request would carry this large future.
    let reply = Box::pin(shard.document(request, &Method::POST, rights)).await;
    // Only the channel to a node that has stopped answers so, and not in DynamoDB's form.
    if reply.status == StatusCode::SERVICE_UNAVAILABLE {
        return Error::new(ErrorKind::InternalServerError, "The node is stopping").into();
    }
    Response {
        status: reply.status.as_u16(),
        body: reply.body.into(),
    }
}

/// Refuses to take the name of a table that is being restored, and to delete one that its backup has yet to copy.
pub(super) fn refusal(cluster: &Cluster, operation: &str, call: &Call) -> Option<Response> {
    let (table, doing) = match operation {
        "CreateTable" => (being_restored(cluster)?, "restored"),
        "DeleteTable" => (being_copied(cluster)?, "backed up"),
        _ => return None,
    };
    (table.name() == call.needs.first()?.table).then(|| in_use(table.name(), doing))
}

/// The response in place of "not found" for a table that is being restored. `cluster` must be older than the response,
/// or a restore that has ended meanwhile would be missed.
pub(super) fn while_restored(cluster: &Cluster, operation: &str, call: &Call, response: &Response) -> Option<Response> {
    let is_of_table = matches!(operation, "DescribeTable" | "UpdateTable" | "DeleteTable");
    if !is_of_table || error_name(response) != Some("ResourceNotFoundException") {
        return None;
    }
    let table = being_restored(cluster).filter(|table| call.needs.iter().any(|need| need.table == table.name()))?;
    Some(match operation {
        "DescribeTable" => Ok(table.being_restored()).into(),
        _ => in_use(table.name(), "restored"),
    })
}

fn in_use(table: &str, doing: &str) -> Response {
    let text = format!("Attempt to change a resource which is still in use: Table is being {doing}: {table}");
    Error::new(ErrorKind::ResourceInUse, text).into()
}
