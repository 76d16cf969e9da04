//! The requests that simulated clients send to DynamoDB tables in a bucket with several Raft groups. The main table has
//! the key `p`, and at times a global index on `g` and `p`. Another table is only created, filled and dropped.

use serde_json::{Value, json};
use torc_dynamodb::{Attempt, Caller, Operation, RequestPlan, Response};
use torc_txn::{Job, Replies};

use crate::rng::Rng;
use crate::world::clock::EPOCH_MS;

pub(super) const TABLE: &str = "main";
pub(super) const INDEX: &str = "index";
const OTHER: &str = "other";
/// The first key of the steady items, which never change and whose `g` is 0. Items with lower keys are appended to.
pub(super) const STEADY_FROM: u64 = 100;
/// Items from this key on have expired when they are written.
pub(super) const EXPIRED_FROM: u64 = 1_000;

#[derive(Clone, Debug)]
pub(super) enum Request {
    /// Appends the request's number to the list `log` of these items, and sets `g` or removes it.
    Append(Vec<u64>, Option<u64>),
    /// Puts items from this key on.
    Fill(u64),
    /// Reads the index entries of the steady items.
    Query,
    Create,
    /// Turns on the table's TTL.
    Expire,
    AddIndex,
    DropIndex,
    CreateOther,
    FillOther,
    DropOther,
}

/// How many items one `Request::Fill` puts.
pub(super) const FILLED: u64 = 12;

fn number(number: u64) -> Value {
    json!({"N": number.to_string()})
}

pub(super) fn number_in(value: &Value) -> u64 {
    value["N"]
        .as_str()
        .and_then(|text| text.parse().ok())
        .expect("it is a number")
}

pub(super) fn key_of(item: &Value) -> u64 {
    number_in(&item["p"])
}

fn keys(names: &[&str]) -> (Value, Value) {
    let schema =
        (names.iter().zip(["HASH", "RANGE"])).map(|(name, kind)| json!({"AttributeName": name, "KeyType": kind}));
    let definitions = names
        .iter()
        .map(|name| json!({"AttributeName": name, "AttributeType": "N"}));
    (schema.collect(), definitions.collect())
}

fn index() -> Value {
    json!({"IndexName": INDEX, "KeySchema": keys(&["g", "p"]).0, "Projection": {"ProjectionType": "ALL"}})
}

fn fill(table: &str, first: u64) -> Value {
    let item = |key| match key {
        EXPIRED_FROM.. => json!({"p": number(key), "g": number(key), "until": number(EPOCH_MS / 1_000 - 86_400)}),
        _ => json!({"p": number(key), "g": number(0)}),
    };
    let puts = (first..first + FILLED).map(|key| json!({"PutRequest": {"Item": item(key)}}));
    json!({"RequestItems": {table: Vec::from_iter(puts)}})
}

impl Request {
    pub(super) fn draw(items: u64, rng: &mut Rng) -> Self {
        match rng.below(100) {
            0..45 => {
                let mut keys = Vec::from_iter((0..rng.pick(&[1, 1, 2, 3])).map(|_| rng.below(items)));
                keys.sort_unstable();
                keys.dedup();
                Self::Append(keys, rng.percent(85).then(|| rng.between(1, 6)))
            }
            45..52 => Self::Fill(STEADY_FROM + FILLED * rng.below(4)),
            52..58 => Self::Fill(EXPIRED_FROM + rng.below(30)),
            58..84 => Self::Query,
            84..90 => Self::AddIndex,
            90..92 => Self::DropIndex,
            _ => [Self::Expire, Self::CreateOther, Self::FillOther, Self::DropOther][rng.index(4)].clone(),
        }
    }

    /// The operation and the body of the request with this number.
    pub(super) fn json(&self, own: u64) -> (&'static str, Value) {
        let (schema, definitions) = keys(&["p"]);
        let mut table = json!({"BillingMode": "PAY_PER_REQUEST", "KeySchema": schema});
        match self {
            Self::Append(keys, g) => {
                let mut values = json!({":none": {"L": []}, ":own": {"L": [number(own)]}});
                g.iter().for_each(|g| values[":g"] = number(*g));
                let of_g = if g.is_some() { ", g = :g" } else { " REMOVE g" };
                let update = |key: &u64| {
                    json!({
                        "TableName": TABLE,
                        "Key": {"p": number(*key)},
                        "UpdateExpression": format!("SET #log = list_append(if_not_exists(#log, :none), :own){of_g}"),
                        "ExpressionAttributeNames": {"#log": "log"},
                        "ExpressionAttributeValues": values,
                    })
                };
                let actions = Vec::from_iter(keys.iter().map(|key| json!({"Update": update(key)})));
                match &keys[..] {
                    [key] => ("UpdateItem", update(key)),
                    _ => ("TransactWriteItems", json!({"TransactItems": actions})),
                }
            }
            Self::Fill(first) => ("BatchWriteItem", fill(TABLE, *first)),
            Self::FillOther => ("BatchWriteItem", fill(OTHER, EXPIRED_FROM + own % 30)),
            Self::Query => {
                let mut query = json!({"TableName": TABLE, "IndexName": INDEX, "KeyConditionExpression": "g = :g"});
                query["ExpressionAttributeValues"] = json!({":g": number(0)});
                ("Query", query)
            }
            Self::Create => {
                table["TableName"] = TABLE.into();
                table["AttributeDefinitions"] = definitions;
                table["StreamSpecification"] = json!({"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"});
                ("CreateTable", table)
            }
            Self::CreateOther => {
                table["TableName"] = OTHER.into();
                table["AttributeDefinitions"] = keys(&["g", "p"]).1;
                table["GlobalSecondaryIndexes"] = json!([index()]);
                ("CreateTable", table)
            }
            Self::Expire => {
                let ttl = json!({"Enabled": true, "AttributeName": "until"});
                (
                    "UpdateTimeToLive",
                    json!({"TableName": TABLE, "TimeToLiveSpecification": ttl}),
                )
            }
            Self::AddIndex => {
                let mut update = json!({"TableName": TABLE, "GlobalSecondaryIndexUpdates": [{"Create": index()}]});
                update["AttributeDefinitions"] = keys(&["g", "p"]).1;
                ("UpdateTable", update)
            }
            Self::DropIndex => {
                let updates = json!([{"Delete": {"IndexName": INDEX}}]);
                (
                    "UpdateTable",
                    json!({"TableName": TABLE, "GlobalSecondaryIndexUpdates": updates}),
                )
            }
            Self::DropOther => ("DeleteTable", json!({"TableName": OTHER})),
        }
    }
}

/// Turns an operation into a job for the bucket, as the server's DynamoDB port does. `attempt` has the numbers of the
/// request and of the attempt.
pub(super) fn job_of(operation: &str, body: &Value, attempt: Option<(usize, u32)>) -> Job {
    let text = body.to_string();
    let caller = Caller {
        access_key: "simulator",
        region: "us-east-1",
        attempt: attempt.map(|(id, it)| Attempt::new("simulator", &id.to_be_bytes(), operation, text.as_bytes(), it)),
        ..Caller::default()
    };
    let is_of_stream = ["DescribeStream", "GetShardIterator", "GetRecords"].contains(&operation);
    let target = format!(
        "DynamoDB{}_20120810.{operation}",
        if is_of_stream { "Streams" } else { "" }
    );
    match Operation::of_target(&target).and_then(|it| it.plan(text.as_bytes(), &caller)) {
        Ok(RequestPlan::Call(call)) => call.job,
        other => panic!("{operation} {text} is planned as {other:?}"),
    }
}

/// The body of a response; `None` for a server error, after which an SDK would try again.
pub(super) fn answer_in(replies: &Replies) -> Option<Value> {
    let response = Some(Response::of(replies)).filter(|response| response.status < 500)?;
    Some(serde_json::from_slice(&response.body).expect("it is JSON"))
}
