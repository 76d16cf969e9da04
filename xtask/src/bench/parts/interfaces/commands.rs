//! Shapes of the commands that move data. Each has a bucket of its own, which has the name of the call's key.

use super::http;
use super::shape::Work::{Visits, Writes};
use super::shape::{Call, Request, Shape};

/// Makes and fills the bucket, and exports it.
fn fill(mode: &str, call: &mut Call) -> Vec<Request> {
    let bucket = call.key.clone();
    let set_up = [format!("bucket create {bucket} {mode}"), "cluster wait".into()].map(Request::Command);
    let writes = http::fill(&bucket, call);
    set_up.into_iter().chain(writes).chain([export(call)]).collect()
}

fn consistent(call: &mut Call) -> Vec<Request> {
    fill("--mode consistent", call)
}

fn available(call: &mut Call) -> Vec<Request> {
    fill("--conflict lww", call)
}

fn export(call: &mut Call) -> Request {
    Request::Command(format!("export {0} -o {0}-{1}.jsonl", call.key, call.turn))
}

fn import(call: &mut Call) -> Request {
    Request::Command(format!("import {0} {0}-0.jsonl", call.key))
}

pub const SHAPES: &[Shape] = &[
    Shape::new("export, consistent", (Visits, 2_000), consistent, export).with_connections(1),
    Shape::new("export, available", (Visits, 2_000), available, export).with_connections(1),
    Shape::new("repeated import, consistent", (Writes, 2_000), consistent, import).with_connections(1),
    Shape::new("repeated import, available", (Writes, 2_000), available, import).with_connections(1),
];
