//! A client of a bucket in memory.

use serde_json::Value;
use torc_dynamodb::{Caller, InMemory};

pub const CALLER: Caller<'static> = Caller {
    access_key: "key",
    region: "eu-west-1",
    host: "localhost:7004",
    attempt: None,
    is_lenient: false,
    has_backups: false,
    visible: None,
};

#[derive(Default)]
pub struct Db {
    pub bucket: InMemory,
}

impl Db {
    /// The status and the body; null if that is empty.
    pub fn send(&mut self, operation: &str, request: &Value, caller: &Caller<'_>) -> (u16, Value) {
        let is_of_streams = ["ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"].contains(&operation);
        let target = format!(
            "DynamoDB{}_20120810.{operation}",
            if is_of_streams { "Streams" } else { "" }
        );
        let response = self.bucket.request(&target, request.to_string().as_bytes(), caller);
        let body = (!response.body.is_empty()).then(|| serde_json::from_slice(&response.body).expect("JSON"));
        (response.status, body.unwrap_or_default())
    }

    #[track_caller]
    pub fn ok(&mut self, operation: &str, request: Value) -> Value {
        let (status, body) = self.send(operation, &request, &CALLER);
        assert_eq!(status, 200, "{operation} {request}: {body}");
        body
    }

    /// The error as `Name: message`.
    #[track_caller]
    pub fn error(&mut self, operation: &str, request: Value) -> String {
        let (status, body) = self.send(operation, &request, &CALLER);
        assert_ne!(status, 200, "{operation} {request}: {body}");
        let name = body["__type"]
            .as_str()
            .and_then(|name| name.split_once('#'))
            .expect("a type")
            .1;
        let message = body["message"].as_str().or(body["Message"].as_str());
        format!("{name}: {}", message.unwrap_or_default())
    }
}
