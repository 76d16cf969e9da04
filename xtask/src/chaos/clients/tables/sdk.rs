//! A client of DynamoDB's protocol that retries as the AWS SDKs do, each time at any node. It also drops some answers
//! that did come, so that retries of applied writes are frequent.

use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::Value;
use torc_testkit::client::Client;

use crate::base::draw::Draw;
use crate::chaos::nodes::cluster::Cluster;

const ATTEMPTS: u32 = 3;
const ANSWERS_DROPPED_ONE_IN: u64 = 8;

pub struct Sdk<'a> {
    cluster: &'a Cluster,
    client: Client,
    pub draw: Draw,
    /// Where the last attempt went.
    pub node: &'a str,
}

/// Why a request did not succeed.
#[derive(Debug)]
pub struct Failure {
    /// The error's type, or what happened to the connection.
    pub kind: String,
    /// Some attempt may have been applied, or may yet be.
    pub is_unknown: bool,
    /// The cluster was unable to answer.
    pub is_temporary: bool,
    pub body: Value,
}

impl<'a> Sdk<'a> {
    pub fn new(cluster: &'a Cluster, draw: Draw) -> Self {
        Self {
            cluster,
            client: Client::new(),
            draw,
            node: "",
        }
    }

    pub fn call(&mut self, operation: &str, request: &Value) -> Result<Value, Failure> {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let id = format!("{:032x}", CALLS.fetch_add(1, Ordering::Relaxed));
        let mut attempt = 1;
        let mut may_be_applied = false;
        loop {
            let answer = self.attempt(operation, request, &id, attempt);
            let is_last = attempt == ATTEMPTS;
            match answer {
                Ok(_) if !is_last && self.draw.below(ANSWERS_DROPPED_ONE_IN) == 0 => may_be_applied = true,
                Ok(answer) => return Ok(answer),
                Err(failure) if failure.is_temporary && !is_last => may_be_applied |= failure.is_unknown,
                Err(mut failure) => {
                    // A false condition speaks for all attempts: no earlier one was applied, or may yet be.
                    failure.is_unknown |= may_be_applied && failure.is_temporary;
                    return Err(failure);
                }
            }
            attempt += 1;
        }
    }

    /// Sends a request that is safe to repeat. Any failure is an error, whether or not its outcome is known.
    pub fn ask(&mut self, operation: &str, request: &Value) -> anyhow::Result<Value> {
        (self.call(operation, request)).map_err(|failure| anyhow::anyhow!("{operation}: {failure:?}"))
    }

    fn attempt(&mut self, operation: &str, request: &Value, id: &str, attempt: u32) -> Result<Value, Failure> {
        let node = self.draw.one_of(&self.cluster.members());
        self.node = &node.name;
        let count = format!("attempt={attempt}; max={ATTEMPTS}");
        let headers = [("amz-sdk-invocation-id", id), ("amz-sdk-request", &count)];
        let answer = (self.client)
            .try_dynamodb(&node.dynamodb_address(), operation, &headers, request)
            .map_err(|kind| Failure {
                is_unknown: kind != "connection: connection refused",
                is_temporary: true,
                kind,
                body: Value::Null,
            })?;
        let body = answer.json_or_null();
        if answer.status == 200 {
            return Ok(body);
        }
        let kind = body["__type"].as_str().and_then(|kind| kind.rsplit('#').next());
        let kind = kind.map_or_else(|| format!("status {}", answer.status), str::to_owned);
        Err(Failure {
            is_unknown: answer.status == 500,
            is_temporary: answer.status >= 500 || kind == "ThrottlingException",
            kind,
            body,
        })
    }
}
