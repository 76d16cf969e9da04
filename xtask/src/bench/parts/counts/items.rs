//! The DynamoDB requests of the cases `getitem` and `putitem`, with the headers that an SDK sends.

use std::time::SystemTime;

use serde_json::{Value, json};
use torc_testkit::client::DYNAMODB_HEADERS;

pub const TABLE: &str = "small";
/// The items of the table, before `--scale`. Each has a partition of its own.
pub const COUNT: u64 = 1_000;

/// A series of requests. Each has its own invocation id, or Torc would take a write for the retry of an earlier one.
pub struct Series {
    /// Begins each invocation id, and sets this series apart from others.
    nanoseconds: u32,
    /// The requests so far. Their number ends each invocation id.
    requests: u64,
}

impl Series {
    pub fn new() -> Self {
        Self {
            nanoseconds: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos(),
            requests: 0,
        }
    }

    /// A consistent read of the item with this number.
    pub fn get_item(&mut self, number: u64) -> String {
        let request = json!({"TableName": TABLE, "Key": key(number), "ConsistentRead": true});
        self.request("GetItem", &request)
    }

    pub fn put_item(&mut self, number: u64, text: &str) -> String {
        let mut item = key(number);
        item["n"] = json!({"N": "0"});
        item["text"] = json!({"S": text});
        self.request("PutItem", &json!({"TableName": TABLE, "Item": item}))
    }

    fn request(&mut self, operation: &str, request: &Value) -> String {
        self.requests += 1;
        let invocation_id = format!("{:08x}-0000-4000-8000-{:012}", self.nanoseconds, self.requests);
        let user_agent = ["as/long as/an SDK's"; 9].join(" ");
        let body = request.to_string();
        let mut text = String::from("POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept-Encoding: identity\r\n");
        for (name, value) in DYNAMODB_HEADERS {
            text += &format!("{name}: {value}\r\n");
        }
        text += &format!(
            "X-Amz-Target: DynamoDB_20120810.{operation}\r\nUser-Agent: {user_agent}\r\n\
             amz-sdk-invocation-id: {invocation_id}\r\namz-sdk-request: attempt=1\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        text
    }
}

/// The request of `CreateTable`.
pub fn table() -> Value {
    json!({
        "TableName": TABLE,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [
            {"AttributeName": "pk", "AttributeType": "S"},
            {"AttributeName": "sk", "AttributeType": "N"},
        ],
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
    })
}

fn key(number: u64) -> Value {
    json!({"pk": {"S": format!("{number:012}")}, "sk": {"N": "0"}})
}

#[cfg(test)]
mod tests {
    use super::Series;

    #[test]
    fn each_request_has_its_key_and_another_invocation_id() {
        let mut series = Series::new();
        let first = series.get_item(42);
        assert!(first.contains(r#""pk":{"S":"000000000042"}"#), "{first}");
        assert_ne!(series.get_item(42), first);
    }
}
