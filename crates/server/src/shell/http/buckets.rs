//! `GET /v1/buckets`, and `GET /v1/buckets/ddb.NAME`. Buckets come from the catalog in the cluster's state. DynamoDB's
//! tables are not in it: they all lie in one consistent bucket, the *tables' bucket* (`pool` in the API), which must be
//! asked for them.

use std::rc::Rc;
use std::sync::Arc;

use torc_core::access::{Rights, TABLE_PREFIX};
use torc_core::model::bucket::{Bucket, TABLES_BUCKET_ID};
use torc_dynamodb::{TableNames, inventory};
use torc_frontends::dynamodb::visible;
use torc_frontends::http::{BucketView, BucketsView, Code, HttpReply, Problem};

use crate::shell::clients::Client;
use crate::shell::http::dynamodb::operations::outcome;
use crate::shell::http::over_budget;
use crate::shell::measures::tables::{Entry, entries_in};
use crate::shell::shards::Shard;

/// How long a listing waits for the tables' bucket. It is short, because operators list buckets when something is down.
const TABLES_WAIT_MS: u32 = 2_000;

pub async fn list(shard: &Shard, client: &Rc<Client>, rights: &Rights) -> HttpReply {
    let mut all = BucketsView::of(shard.ring().catalog(), &shard.ring());
    let tables_bucket = tables_bucket(shard);
    let visible = visible(rights);
    all.buckets.retain(|bucket| rights.may_see(&bucket.name));
    all.pool.take_if(|bucket| !rights.may_see(&bucket.name));
    if let Some(tables_bucket) = tables_bucket
        && visible.as_ref().is_none_or(|names| !names.is_empty())
    {
        match tables(shard, client, &tables_bucket, visible.as_deref()).await {
            Ok(tables) => all.tables = Some(tables),
            Err(why) => all.tables_error = Some(why),
        }
    }
    let reply = HttpReply::document(&all);
    if all.tables.is_none() || reply.body.len() <= client.may_hold() {
        return reply;
    }
    shard.shared.clients.memory_budget.refuse();
    over_budget(false)
}

/// Describes a table or a global index. The route has checked that the caller may see it.
pub async fn show_table(shard: &Shard, client: &Rc<Client>, bucket: &str) -> HttpReply {
    let table = bucket
        .strip_prefix(TABLE_PREFIX)
        .and_then(|name| name.split('/').next());
    let only = [TableNames {
        text: table.unwrap_or_default().to_owned(),
        is_prefix: false,
    }];
    let found = match tables_bucket(shard) {
        Some(tables_bucket) => tables(shard, client, &tables_bucket, Some(&only)).await,
        None => Ok(Vec::new()),
    };
    match found.map(|all| all.into_iter().find(|view| view.name == bucket)) {
        Ok(Some(view)) => HttpReply::document(&view),
        Ok(None) => {
            let text = format!("no table or index is named '{bucket:.520}'; GET /v1/buckets lists those there are");
            Problem::new(Code::NoSuchBucket, text).reply()
        }
        Err(why) => Problem::new(Code::Unavailable, why).reply(),
    }
}

/// The tables' bucket, if it exists. Otherwise it must not be asked: the first request to it would create it.
fn tables_bucket(shard: &Shard) -> Option<Arc<Bucket>> {
    shard
        .ring()
        .catalog()
        .iter()
        .find(|bucket| bucket.id == TABLES_BUCKET_ID)
        .cloned()
}

/// The visible tables and indexes.
async fn tables(
    shard: &Shard,
    client: &Rc<Client>,
    tables_bucket: &Bucket,
    visible: Option<&[TableNames]>,
) -> Result<Vec<BucketView>, String> {
    let entries = entries_in(outcome(shard, client, &inventory(visible), Some(TABLES_WAIT_MS)).await)?;
    let ring = shard.ring();
    let view = |entry: Entry| BucketView {
        items: entry.items,
        bytes: entry.bytes,
        ..BucketView::of_table(entry.name, entry.mode, tables_bucket, &ring)
    };
    Ok(entries.into_iter().map(view).collect())
}
