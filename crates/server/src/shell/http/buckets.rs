//! `GET /v1/buckets`, and `GET /v1/buckets/ddb.NAME`. Buckets come from the catalog in the cluster's state. DynamoDB's
//! tables are not in it: they all lie in one consistent bucket, the *tables' bucket* (`pool` in the API), which must be
//! asked for them.

use std::rc::Rc;

use serde::Deserialize;
use torc_core::access::{Rights, TABLE_PREFIX};
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_core::model::outcome::Outcome;
use torc_dynamodb::limits::ITEM_BYTES_MAX;
use torc_dynamodb::{Response, TableNames, inventory};
use torc_frontends::dynamodb::{failed, visible};
use torc_frontends::http::api::BucketMode;
use torc_frontends::http::{BucketView, BucketsView, Code, HttpReply, Problem};

use crate::shell::clients::Client;
use crate::shell::http::dynamodb::operations::outcome;
use crate::shell::http::over_budget;
use crate::shell::shards::Shard;

/// How long a listing waits for the tables' bucket. It is short, because operators list buckets when something is down.
const TABLES_WAIT_MS: u32 = 2_000;

/// The JSON with which the tables' bucket lists its tables and indexes.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inventory {
    buckets: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    name: String,
    mode: BucketMode,
    items: Option<u64>,
    bytes: Option<u64>,
}

pub async fn list(shard: &Shard, client: &Rc<Client>, rights: &Rights) -> HttpReply {
    let mut all = BucketsView::of(shard.ring().catalog(), &shard.ring());
    let tables_bucket = all.pool.clone();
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
    let ring = shard.ring();
    // Don't ask the tables' bucket unless it exists: the first request to it would create it.
    let tables_bucket = ring.catalog().iter().find(|bucket| bucket.id == TABLES_BUCKET_ID);
    let tables_bucket = tables_bucket.map(|bucket| BucketView::of(bucket, &ring));
    drop(ring);
    let table = bucket
        .strip_prefix(TABLE_PREFIX)
        .and_then(|name| name.split('/').next());
    let only = [TableNames {
        text: table.unwrap_or_default().to_owned(),
        is_prefix: false,
    }];
    let found = match tables_bucket {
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

/// The visible tables and indexes, each shown with the copies and the storage of the tables' bucket.
async fn tables(
    shard: &Shard,
    client: &Rc<Client>,
    tables_bucket: &BucketView,
    visible: Option<&[TableNames]>,
) -> Result<Vec<BucketView>, String> {
    let response = match outcome(shard, client, &inventory(visible), Some(TABLES_WAIT_MS)).await {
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
    let view = |entry: Entry| BucketView {
        name: entry.name,
        mode: entry.mode,
        items: entry.items,
        bytes: entry.bytes,
        value_bytes_max: ITEM_BYTES_MAX as u32,
        ..tables_bucket.clone()
    };
    Ok(buckets.into_iter().map(view).collect())
}
