//! Checker of the DynamoDB stream of a table in a split bucket. It reads a child shard only once its parent has ended,
//! as a careful client does. Every record must continue the last one of its item, and together they must give the
//! table.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::checkers::Violation;
use crate::consistent::run::ConsistentRun;
use crate::consistent::split_tables::requests::key_of;
use crate::consistent::split_tables::{Items, SplitTableClients};

impl ConsistentRun<SplitTableClients> {
    pub(super) fn check_stream(&mut self, host: usize, arn: &Value, items: &Items) -> Result<(), Violation> {
        let described = self.ask(host, "DescribeStream", json!({"StreamArn": arn}))?;
        let shards = described["StreamDescription"]["Shards"]
            .as_array()
            .expect("it has shards");
        let mut replayed = Items::new();
        let mut ended = BTreeSet::new();
        let mut numbers = BTreeMap::new();
        for shard in shards {
            if shard["ParentShardId"]
                .as_str()
                .is_some_and(|parent| !ended.contains(parent))
            {
                return Violation::new("stream", format!("the parent of {shard} has not ended"));
            }
            let start = json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"});
            let mut iterator = self.ask(host, "GetShardIterator", start)?["ShardIterator"].take();
            let is_closed = shard["SequenceNumberRange"].get("EndingSequenceNumber").is_some();
            while !iterator.is_null() {
                let mut page = self.ask(host, "GetRecords", json!({"ShardIterator": iterator, "Limit": 40}))?;
                // An iterator expires if the clocks of two nodes are far apart.
                if !page["Records"].is_array() {
                    return Violation::new("rest", format!("GetRecords gets {page}"));
                }
                let is_at_end = page["NextShardIterator"].as_str().map(position) == iterator.as_str().map(position);
                iterator = page["NextShardIterator"].take();
                for change in page["Records"]
                    .as_array()
                    .expect("a page")
                    .iter()
                    .map(|it| &it["dynamodb"])
                {
                    let key = key_of(&change["Keys"]);
                    let number = change["SequenceNumber"].to_string();
                    let is_later = numbers.insert(key, number.clone()).is_none_or(|last| last < number);
                    if replayed.remove(&key).as_ref() != change.get("OldImage") || !is_later {
                        return Violation::new("stream", format!("{change} does not follow its item's last record"));
                    }
                    replayed.extend(change.get("NewImage").map(|item| (key, item.clone())));
                }
                if is_at_end && is_closed {
                    return Violation::new("stream", format!("{shard} is closed, and does not end"));
                } else if is_at_end {
                    break;
                }
            }
            if iterator.is_null() {
                ended.extend(shard["ShardId"].as_str());
            }
        }
        if replayed != *items {
            return Violation::new("stream", format!("it gives {replayed:?} for {items:?}"));
        }
        Ok(())
    }
}

/// An iterator without the time at which it was issued.
fn position(iterator: &str) -> &str {
    iterator.rsplit_once('|').expect("it has parts").0
}
