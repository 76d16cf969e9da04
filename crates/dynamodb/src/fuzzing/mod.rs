//! What the targets in `fuzz/` do with their bytes. The crate's tests run the same on seeded bytes.
//!
//! Random bytes are rarely a request, so each target also reads its bytes as edits to a valid sample. A panic is a
//! finding: besides the code's own, the checks here panic.

mod edits;
mod samples;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde_json::{Value, json};
use torc_txn::{Ending, Job, Languages, Replies};

use crate::dispatch::language::DynamoDb;
use crate::dispatch::memory::InMemory;
use crate::dispatch::operations::{Operation, RequestPlan};
use crate::dispatch::response::Response;
use crate::fuzzing::edits::Dice;
use crate::fuzzing::samples::{CALLER, SAMPLES, Sample};
use crate::value::{StoredItem, write_item};

/// The steps after which a job is aborted. This stands in for the leader's limit on a job's time.
const STEPS_MAX: usize = 2_000;

/// Sends a few edited requests in a row. Returns how many succeeded, as the other targets do.
pub fn request(data: &[u8]) -> usize {
    let mut dice = Dice(data);
    let mut bucket = samples::bucket();
    let operation = &dice.pick(&SAMPLES.requests).operation;
    let mut served = send(&mut bucket, operation, dice.0);
    for _ in 0..3 {
        let Sample { operation, body } = dice.pick(&SAMPLES.requests);
        let mut body = body.clone();
        for _ in 0..=dice.below(2) {
            edits::json(&mut body, &mut dice);
        }
        served += send(&mut bucket, operation, body.to_string().as_bytes());
    }
    check_tables(&mut bucket, true);
    served
}

/// Fuzzes the text of an expression of any kind.
pub fn expression(data: &[u8]) -> usize {
    text(data, "Expression")
}

/// Fuzzes the text of a PartiQL statement.
pub fn statement(data: &[u8]) -> usize {
    text(data, "Statement")
}

/// Fuzzes a text member whose name has this ending.
fn text(data: &[u8], ending: &str) -> usize {
    let mut dice = Dice(data);
    let mut bucket = samples::bucket();
    let all: Vec<_> = SAMPLES
        .texts
        .iter()
        .filter(|(_, pointer)| pointer.ends_with(ending))
        .collect();
    let (index, pointer) = dice.pick(&all);
    let Sample { operation, body } = &SAMPLES.requests[*index];
    let old = body
        .pointer(pointer)
        .and_then(Value::as_str)
        .expect("the sample has it");
    let mut served = 0;
    for text in [
        String::from_utf8_lossy(dice.0).into(),
        edits::text(old, &mut dice),
        edits::text(old, &mut dice),
    ] {
        let mut body = body.clone();
        *body.pointer_mut(pointer).expect("the sample has it") = text.into();
        samples::drop_unused_placeholders(&mut body);
        served += send(&mut bucket, operation, body.to_string().as_bytes());
    }
    check_tables(&mut bucket, true);
    served
}

/// Runs edited jobs, as a faulty peer might send them.
pub fn job(data: &[u8]) -> usize {
    let mut dice = Dice(data);
    let mut bucket = samples::bucket();
    let mut served = run(&mut bucket, data.to_vec());
    for _ in 0..4 {
        let sample = dice.pick(&SAMPLES.jobs).1.as_bytes();
        served += run(&mut bucket, edits::bytes(sample, &mut dice));
    }
    check_tables(&mut bucket, false);
    served
}

/// Decodes the bytes as a stored item and as a reply, and then runs sample jobs on a bucket with a damaged record.
pub fn record(data: &[u8]) -> usize {
    let mut dice = Dice(data);
    let mut bucket = samples::bucket();
    let names: Vec<_> = bucket.0.records.keys().cloned().collect();
    let name = dice.pick(&names);
    let damaged = Bytes::from(edits::bytes(&bucket.0.records[name], &mut dice));
    for bytes in [Bytes::copy_from_slice(data), damaged.clone()] {
        Response::of(&Replies(bytes.clone()));
        let stored = StoredItem(bytes);
        let mut json = Vec::new();
        let is_written = write_item(&stored, &mut json).is_some();
        assert!(
            !is_written || serde_json::from_slice::<Value>(&json).is_ok(),
            "an item is written as JSON"
        );
        let is_canonical = stored.decode().is_ok_and(|item| StoredItem::new(&item) == stored);
        assert_eq!(stored.weight_if_canonical(0).is_some(), is_canonical);
        if let Ok(item) = stored.decode() {
            assert!(is_written, "what decodes can be written");
            assert_eq!(StoredItem::new(&item).decode(), Ok(item));
        }
    }
    bucket.0.records.insert(name.clone(), damaged);
    let served = (0..3)
        .map(|_| run(&mut bucket, dice.pick(&SAMPLES.jobs).1.as_bytes().to_vec()))
        .sum();
    check_tables(&mut bucket, false);
    served
}

/// Sends a request and checks its response. Returns 1 if the request succeeds.
fn send(bucket: &mut InMemory, operation: &str, body: &[u8]) -> usize {
    let before = samples::records(bucket);
    let response = samples::send(bucket, operation, body);
    let request = String::from_utf8_lossy(body);
    let text = String::from_utf8_lossy(&response.body);
    assert!(matches!(response.status, 200 | 400), "{operation} {request}: {text}");
    assert!(
        text.is_empty() || serde_json::from_str::<Value>(&text).is_ok(),
        "{operation} {request}: {text}"
    );
    assert!(
        response.status == 200 || samples::records(bucket) == before,
        "{operation} {request} fails, and writes: {text}"
    );
    (response.status == 200).into()
}

/// Runs a job and checks that a read writes nothing. Returns 1 if the job succeeds.
fn run(bucket: &mut InMemory, bytes: Vec<u8>) -> usize {
    let languages = Languages::default().with(DynamoDb);
    let Some(job) = Job::from_bytes(bytes.into()).and_then(|job| languages.check(job)) else {
        return 0;
    };
    bucket.0.abort_after = Some(STEPS_MAX);
    let done = bucket.0.call(&job);
    assert!(job.may_write() || done.writes.is_empty(), "a read writes: {job:?}");
    matches!(done.ending, Ending::Answered(replies) if Response::of(&replies).status == 200).into()
}

/// Sweeps, and reads all tables. They must be readable if only clients have changed them.
fn check_tables(bucket: &mut InMemory, is_valid: bool) {
    bucket.0.pass(3_600_000);
    let is_swept = (0..100).any(|_| bucket.0.sweep_once().ending != (Ending::Swept { is_more: true }));
    assert!(is_swept, "the sweep ends");
    let listed = samples::send(bucket, "ListTables", b"{}");
    let listed: Value = serde_json::from_slice(&listed.body).unwrap_or_default();
    for table in listed["TableNames"].as_array().into_iter().flatten() {
        for operation in ["DescribeTable", "Scan"] {
            let response = samples::send(bucket, operation, json!({"TableName": table}).to_string().as_bytes());
            let text = String::from_utf8_lossy(&response.body);
            assert!(response.status == 200 || !is_valid, "{operation} of {table}: {text}");
        }
    }
}

/// The job that a sample compiles to.
fn job_of(sample: &Sample) -> Option<Job> {
    let operation = Operation::of_target(&samples::target(&sample.operation)).ok()?;
    match operation.plan(sample.body.to_string().as_bytes(), &CALLER).ok()? {
        RequestPlan::Call(call) => Some(call.job),
        RequestPlan::Answer(_) | RequestPlan::Backups(_) => None,
    }
}
