//! Shapes of DynamoDB's API. A connection has one partition key of a table.

use serde_json::{Value, json};

use super::shape::Work::{Get, Put, Reads, Visits, Writes};
use super::shape::{Call, Request, Shape, nothing};

const PLAIN: &str = "plain";
/// It has a global index, a local one and a stream.
const INDEXED: &str = "indexed";

fn ask(operation: &'static str, request: Value) -> Request {
    Request::DynamoDb(operation, request.to_string())
}

/// The requests that create the tables.
pub fn tables() -> [Request; 2] {
    let part = |name, kind| json!({ "AttributeName": name, "KeyType": kind });
    let key = |hash, range| json!([part(hash, "HASH"), part(range, "RANGE")]);
    let index = |name, key| json!([{ "IndexName": name, "KeySchema": key, "Projection": { "ProjectionType": "ALL" } }]);
    let table = |name, attributes: &[&str]| {
        let defined = (attributes.iter()).map(|name| json!({ "AttributeName": name, "AttributeType": "S" }));
        json!({
            "TableName": name,
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": key("pk", "sk"),
            "AttributeDefinitions": Vec::from_iter(defined),
        })
    };
    let mut indexed = table(INDEXED, &["pk", "sk", "owner", "rank"]);
    indexed["GlobalSecondaryIndexes"] = index("by-owner", key("owner", "rank"));
    indexed["LocalSecondaryIndexes"] = index("by-rank", key("pk", "rank"));
    indexed["StreamSpecification"] = json!({ "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" });
    [table(PLAIN, &["pk", "sk"]), indexed].map(|table| ask("CreateTable", table))
}

fn key(partition: &str, sort: &str) -> Value {
    json!({ "pk": { "S": partition }, "sk": { "S": sort } })
}

fn item(partition: &str, sort: &str, text: &str) -> Value {
    let mut item = key(partition, sort);
    item["owner"] = json!({ "S": partition });
    item["rank"] = json!({ "S": text[..8] });
    item["n"] = json!({ "N": "0" });
    item["text"] = json!({ "S": text });
    item
}

fn put_in(table: &str, item: &Value) -> Request {
    ask("PutItem", json!({ "TableName": table, "Item": item }))
}

fn put(table: &str, call: &mut Call) -> Request {
    let text = call.value();
    put_in(table, &item(&call.key, "one", &text))
}

/// Puts an item with as many attributes as the size.
fn put_wide(call: &mut Call) -> Request {
    let mut item = key(&call.key, "one");
    for (name, value) in call.items(|name, text| (name.to_owned(), json!({ "S": text }))) {
        item[name] = value;
    }
    put_in(PLAIN, &item)
}

fn get(call: &mut Call) -> Request {
    let request = json!({ "TableName": PLAIN, "Key": key(&call.key, "one"), "ConsistentRead": true });
    ask("GetItem", request)
}

fn update(call: &mut Call) -> Request {
    let request = json!({
        "TableName": PLAIN,
        "Key": key(&call.key, "one"),
        "UpdateExpression": "SET #text = :text ADD n :one",
        "ConditionExpression": "n < :turn",
        "ExpressionAttributeNames": { "#text": "text" },
        "ExpressionAttributeValues":
            { ":text": { "S": call.value() }, ":one": { "N": "1" }, ":turn": { "N": call.turn.to_string() } },
    });
    ask("UpdateItem", request)
}

fn items(call: &mut Call) -> Vec<Value> {
    let partition = call.key.clone();
    call.items(|sort, text| item(&partition, sort, text))
}

fn keys(call: &Call) -> Vec<Value> {
    call.keys().iter().map(|sort| key(&call.key, sort)).collect()
}

fn batch_write(table: &str, items: &[Value]) -> Request {
    let puts = Vec::from_iter(items.iter().map(|item| json!({ "PutRequest": { "Item": item } })));
    ask("BatchWriteItem", json!({ "RequestItems": { table: puts } }))
}

fn fill(table: &str, call: &mut Call) -> Vec<Request> {
    items(call).chunks(25).map(|items| batch_write(table, items)).collect()
}

fn batch_get(call: &mut Call) -> Request {
    let keys = json!({ "Keys": keys(call), "ConsistentRead": true });
    ask("BatchGetItem", json!({ "RequestItems": { PLAIN: keys } }))
}

fn transact_get(call: &mut Call) -> Request {
    let gets = (keys(call).into_iter()).map(|key| json!({ "Get": { "TableName": PLAIN, "Key": key } }));
    ask("TransactGetItems", json!({ "TransactItems": Vec::from_iter(gets) }))
}

fn transact_write(call: &mut Call) -> Request {
    let puts = (items(call).into_iter()).map(|item| json!({ "Put": { "TableName": PLAIN, "Item": item } }));
    ask("TransactWriteItems", json!({ "TransactItems": Vec::from_iter(puts) }))
}

/// A query of the connection's key in this attribute, with further members.
fn query(attribute: &str, call: &Call, mut request: Value) -> Request {
    request["KeyConditionExpression"] = "#key = :key".into();
    request["ExpressionAttributeNames"]["#key"] = attribute.into();
    request["ExpressionAttributeValues"][":key"] = json!({ "S": call.key });
    ask("Query", request)
}

fn filtered_query(call: &mut Call) -> Request {
    let request = json!({
        "TableName": PLAIN,
        "FilterExpression": "begins_with(#rank, :digit)",
        "ProjectionExpression": "sk, n",
        "ExpressionAttributeNames": { "#rank": "rank" },
        "ExpressionAttributeValues": { ":digit": { "S": "7" } },
    });
    query("pk", call, request)
}

fn select(call: &mut Call) -> Request {
    let statement = format!("SELECT * FROM {PLAIN} WHERE pk = ?");
    ask(
        "ExecuteStatement",
        json!({ "Statement": statement, "Parameters": [{ "S": call.key }] }),
    )
}

#[rustfmt::skip]
pub const SHAPES: &[Shape] = &[
    Shape::new("GetItem", (Get, 500), |call| vec![put(PLAIN, call)], get),
    Shape::new("PutItem", (Put, 500), nothing, |call| put(PLAIN, call)),
    Shape::new("GetItem of many attributes", (Reads, 8), |call| vec![put_wide(call)], get),
    Shape::new("PutItem of many attributes", (Writes, 8), nothing, put_wide),
    Shape::new("PutItem with two indexes and a stream", (Put, 500), nothing, |call| put(INDEXED, call)),
    Shape::new("UpdateItem with a condition", (Put, 500), |call| vec![put(PLAIN, call)], update),
    Shape::new("Query", (Reads, 20), |call| fill(PLAIN, call),
        |call| query("pk", call, json!({ "TableName": PLAIN, "ConsistentRead": true }))),
    Shape::new("Query with a filter", (Visits, 50), |call| fill(PLAIN, call), filtered_query),
    Shape::new("Query of a global index", (Reads, 20), |call| fill(INDEXED, call),
        |call| query("owner", call, json!({ "TableName": INDEXED, "IndexName": "by-owner" }))),
    Shape::new("SELECT of PartiQL", (Reads, 20), |call| fill(PLAIN, call), select),
    Shape::new("Scan", (Reads, 50), |call| fill(PLAIN, call),
        |call| ask("Scan", json!({ "TableName": PLAIN, "Limit": call.size }))),
    Shape::new("BatchGetItem", (Reads, 10), |call| fill(PLAIN, call), batch_get),
    Shape::new("BatchWriteItem", (Writes, 2), nothing, |call| batch_write(PLAIN, &items(call))),
    Shape::new("TransactGetItems", (Reads, 5), |call| fill(PLAIN, call), transact_get),
    Shape::new("TransactWriteItems", (Writes, 5), nothing, transact_write),
];
