//! A table whose global index is created, backfilled and dropped again and again while clients write. Before each drop
//! the clients pause, and the index must hold what a filtered scan of the table finds.

use std::collections::BTreeSet;
use std::sync::RwLock;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::requests::with;
use super::sdk::Sdk;
use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::REST_TIME_MAX;

pub const TABLE: &str = "indexed";
const INDEX: &str = "by_g";
/// Enough for a backfill of many steps, and for few items to be written twice between two comparisons.
const ITEMS: u64 = 4_000;
const BATCH_ITEMS: u64 = 25;
/// This many items, the first ones, are never written again. Only the backfill brings them into the index.
const STEADY_ITEMS: u64 = 1_000;

pub struct Indexed {
    /// The steady items that belong in the index.
    steady: BTreeSet<String>,
    /// Writers share this lock, and a comparison holds it exclusively.
    pause: RwLock<()>,
}

impl Indexed {
    pub fn fill(sdk: &mut Sdk) -> anyhow::Result<Self> {
        let items = Vec::from_iter((0..ITEMS).map(|number| item(number, &mut sdk.draw)));
        for batch in items.chunks(BATCH_ITEMS as usize) {
            let puts = Vec::from_iter(batch.iter().map(|item| json!({"PutRequest": {"Item": item}})));
            sdk.ask("BatchWriteItem", &json!({"RequestItems": {TABLE: puts}}))?;
        }
        let steady = items.into_iter().take(STEADY_ITEMS as usize);
        Ok(Self {
            steady: steady.filter(|item| item.get("g").is_some()).map(text_of).collect(),
            pause: RwLock::default(),
        })
    }

    /// An item enters the index, moves in it or leaves it. Fails only if the request is refused for good.
    pub fn write(&self, sdk: &mut Sdk) -> anyhow::Result<()> {
        let Ok(_writing) = self.pause.try_read() else {
            return Ok(());
        };
        let item = item(STEADY_ITEMS + sdk.draw.below(ITEMS - STEADY_ITEMS), &mut sdk.draw);
        let at = json!({"TableName": TABLE, "Key": {"k": item["k"]}});
        let update = json!({"UpdateExpression": "ADD g :v", "ExpressionAttributeValues": {":v": item["v"]}});
        let written = match sdk.draw.below(6) {
            0 => sdk.call("DeleteItem", &at),
            1 => sdk.call("UpdateItem", &with(at, json!({"UpdateExpression": "REMOVE g"}))),
            2 | 3 => sdk.call("UpdateItem", &with(at, update)),
            _ => sdk.call("PutItem", &json!({"TableName": TABLE, "Item": item})),
        };
        let refusal = written.err().filter(|failure| !failure.is_temporary);
        ensure!(refusal.is_none(), "a write to the indexed table: {refusal:?}");
        Ok(())
    }

    /// The life of one index.
    pub fn create_compare_and_drop(&self, sdk: &mut Sdk) -> anyhow::Result<()> {
        let create = json!({"Create": {
            "IndexName": INDEX, "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }});
        let defined = json!({"AttributeDefinitions": [{"AttributeName": "g", "AttributeType": "N"}]});
        change(sdk, &with(update_of(create), defined), None, Some("ACTIVE"))?;
        let in_index = retry_for(REST_TIME_MAX, || scan(sdk, json!({"IndexName": INDEX})))?;
        let lacking = self.steady.difference(&in_index).next();
        ensure!(lacking.is_none(), "the index is active, and lacks {lacking:?}");
        let paused = self.pause.write().expect("no holder panics");
        // A follower may answer for the index, and a write whose outcome was unknown may still arrive.
        retry_for(REST_TIME_MAX, || compare(sdk))?;
        drop(paused);
        let delete = update_of(json!({"Delete": {"IndexName": INDEX}}));
        change(sdk, &delete, Some("ACTIVE"), None)
    }
}

fn item(number: u64, draw: &mut Draw) -> Value {
    let mut item = json!({"k": {"S": number.to_string()}, "v": {"N": draw.below(1_000_000).to_string()}});
    if draw.below(4) > 0 {
        item["g"] = json!({"N": draw.below(50).to_string()});
    }
    item
}

fn text_of(mut item: Value) -> String {
    item.sort_all_objects();
    item.to_string()
}

fn update_of(index: Value) -> Value {
    json!({"TableName": TABLE, "GlobalSecondaryIndexUpdates": [index]})
}

/// Sends the update while the index has the status `from`, until it has `to`.
fn change(sdk: &mut Sdk, update: &Value, from: Option<&str>, to: Option<&str>) -> anyhow::Result<()> {
    retry_for(REST_TIME_MAX, || {
        let table = sdk.ask("DescribeTable", &json!({"TableName": TABLE}))?;
        let status = table["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"].as_str();
        if status == from {
            sdk.ask("UpdateTable", update)?;
        }
        ensure!(status == to, "the index is {status:?}");
        Ok(())
    })
    .with_context(|| format!("the index does not become {to:?}"))
}

fn compare(sdk: &mut Sdk) -> anyhow::Result<()> {
    let filtered = json!({"ConsistentRead": true, "FilterExpression": "attribute_exists(g)"});
    let in_table = scan(sdk, filtered)?;
    let in_index = scan(sdk, json!({"IndexName": INDEX}))?;
    ensure!(!in_table.is_empty(), "the table has lost its items");
    let lacking = in_table.difference(&in_index).next();
    ensure!(lacking.is_none(), "the index lacks {lacking:?}");
    let surplus = in_index.difference(&in_table).next();
    ensure!(surplus.is_none(), "only the index has {surplus:?}");
    Ok(())
}

fn scan(sdk: &mut Sdk, request: Value) -> anyhow::Result<BTreeSet<String>> {
    let mut request = with(request, json!({"TableName": TABLE}));
    let mut items = BTreeSet::new();
    loop {
        let mut page = sdk.ask("Scan", &request)?;
        for item in page["Items"].as_array().context("a page has items")? {
            ensure!(items.insert(text_of(item.clone())), "a scan has {item} twice");
        }
        match page["LastEvaluatedKey"].take() {
            Value::Null => return Ok(items),
            key => request["ExclusiveStartKey"] = key,
        }
    }
}
