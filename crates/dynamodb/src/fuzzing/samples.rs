//! A bucket with tables and items, and valid requests of every operation to it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;
use torc_txn::{Job, Name};

use crate::dispatch::memory::InMemory;
use crate::dispatch::response::Response;
use crate::protocol::caller::Caller;

pub(super) const CALLER: Caller<'static> = Caller {
    access_key: "key",
    region: "eu-west-1",
    host: "localhost",
    attempt: None,
    is_lenient: true,
    has_backups: false,
    visible: None,
};

/// The prefix of the records in which the database stores its answers to recent calls.
const ANSWERS: &[u8] = b"\0\0A";

#[derive(Deserialize)]
pub(super) struct Sample {
    pub operation: String,
    pub body: Value,
}

pub(super) struct Samples {
    /// Requests of which each succeeds on the initial bucket.
    pub requests: Vec<Sample>,
    /// The jobs that the requests compile to, each with the index of its request.
    pub jobs: Vec<(usize, Job)>,
    /// Every string in any request, as the request's index and a JSON pointer.
    pub texts: Vec<(usize, String)>,
    /// Every value in any request, with the last step of its JSON pointer.
    pub parts: Vec<(String, Value)>,
    records: BTreeMap<Name, Bytes>,
}

pub(super) static SAMPLES: LazyLock<Samples> = LazyLock::new(|| {
    let read = |text| serde_json::from_str::<Vec<Sample>>(text).expect("the samples are JSON");
    let mut bucket = InMemory::default();
    for Sample { operation, body } in read(include_str!("setup.json")) {
        let response = send(&mut bucket, &operation, body.to_string().as_bytes());
        assert_eq!(
            response.status,
            200,
            "{operation}: {}",
            String::from_utf8_lossy(&response.body)
        );
        bucket.0.sweep();
    }
    let requests = read(include_str!("requests.json"));
    let mut jobs = Vec::new();
    let mut texts = Vec::new();
    let mut parts = Vec::new();
    for (index, sample) in requests.iter().enumerate() {
        jobs.extend(super::job_of(sample).map(|job| (index, job)));
        for pointer in pointers(&sample.body) {
            let part = sample.body.pointer(&pointer).expect("it was found there");
            parts.push((last_step(&pointer).to_owned(), part.clone()));
            texts.extend(part.is_string().then_some((index, pointer)));
        }
    }
    Samples {
        requests,
        jobs,
        texts,
        parts,
        records: (bucket.0.records.into_iter())
            .filter(|(name, _)| !name.starts_with(ANSWERS))
            .collect(),
    }
});

pub(super) fn bucket() -> InMemory {
    let mut bucket = InMemory::default();
    bucket.0.records = SAMPLES.records.clone();
    bucket
}

/// The bucket's records without the database's own, such as its answers to recent calls.
pub(super) fn records(bucket: &InMemory) -> BTreeMap<Name, Bytes> {
    let mut records = bucket.0.records.clone();
    records.split_off(&[0, 1][..])
}

pub(super) fn target(operation: &str) -> String {
    format!("DynamoDB_20120810.{operation}")
}

pub(super) fn send(bucket: &mut InMemory, operation: &str, body: &[u8]) -> Response {
    bucket.request(&target(operation), body, &CALLER)
}

/// JSON pointers to the value itself, and to everything in it.
pub(super) fn pointers(json: &Value) -> Vec<String> {
    let children: Vec<(String, &Value)> = match json {
        Value::Object(members) => (members.iter())
            .map(|(name, json)| (name.replace('~', "~0").replace('/', "~1"), json))
            .collect(),
        Value::Array(elements) => (0..).map(|index: usize| index.to_string()).zip(elements).collect(),
        _ => Vec::new(),
    };
    let mut all = vec![String::new()];
    for (step, child) in children {
        all.extend(pointers(child).iter().map(|rest| format!("/{step}{rest}")));
    }
    all
}

pub(super) fn last_step(pointer: &str) -> &str {
    pointer.rsplit('/').next().unwrap_or_default()
}

/// Removes unused placeholders, for which most edited expressions would otherwise fail.
pub(super) fn drop_unused_placeholders(json: &mut Value) {
    let Value::Object(members) = json else {
        return json
            .as_array_mut()
            .into_iter()
            .flatten()
            .for_each(drop_unused_placeholders);
    };
    let texts: String = members.values().filter_map(Value::as_str).collect();
    members.retain(|name, json| match json {
        Value::Object(placeholders) if name.starts_with("ExpressionAttribute") => {
            placeholders.retain(|placeholder, _| texts.contains(placeholder));
            !placeholders.is_empty()
        }
        _ => true,
    });
    members.values_mut().for_each(drop_unused_placeholders);
}
