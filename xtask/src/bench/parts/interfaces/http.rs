//! Shapes of the HTTP API. The bucket `default` has siblings, `redis` lets the last write win, and `strong` is
//! consistent.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::shape::Work::{Get, Put, Reads, Visits, Writes};
use super::shape::{Call, ITEM_BYTES, Request, Shape, nothing};

fn get(target: String) -> Request {
    Request::Http(format!("GET /v1/{target}"), None, String::new())
}

fn get_in(bucket: &str, call: &Call) -> Request {
    get(format!("kv/{bucket}/{}", call.key))
}

fn put_in(bucket: &str, call: &mut Call) -> Request {
    Request::Http(format!("PUT /v1/kv/{bucket}/{}", call.key), None, call.value())
}

/// A put with the version of the last answer in this header.
fn put_after(header: &'static str, bucket: &str, call: &mut Call) -> Request {
    let header = Some((header, call.version.clone()));
    Request::Http(format!("PUT /v1/kv/{bucket}/{}", call.key), header, call.value())
}

fn put_item(target: &str, value: &str) -> Request {
    Request::Http(format!("PUT /v1/kv/{target}"), None, value.to_owned())
}

fn batch(operations: &[Value]) -> Request {
    Request::Http(
        "POST /v1/batch".into(),
        None,
        json!({ "operations": operations }).to_string(),
    )
}

fn gets(bucket: &str, call: &Call) -> Request {
    let get = |key: &String| json!({ "op": "get", "bucket": bucket, "key": key });
    batch(&Vec::from_iter(call.keys().iter().map(get)))
}

fn puts_of(bucket: &str, call: &mut Call) -> Vec<Value> {
    call.items(
        |key, value| json!({ "op": "put", "bucket": bucket, "key": key, "value": BASE64_STANDARD.encode(value) }),
    )
}

/// Writes each of the call's keys.
pub fn fill(bucket: &str, call: &mut Call) -> Vec<Request> {
    puts_of(bucket, call).chunks(500).map(batch).collect()
}

fn sort_keys(call: &mut Call) -> Vec<Request> {
    let key = call.key.clone();
    let mut puts = puts_of("redis", call);
    for put in &mut puts {
        put["sort"] = std::mem::replace(&mut put["key"], json!(key));
    }
    vec![batch(&puts)]
}

fn siblings(call: &mut Call) -> Vec<Request> {
    let target = format!("default/{}", call.key);
    call.items(|_, value| put_item(&target, value))
}

fn watchers(call: &mut Call) -> Vec<Request> {
    let watch = |_| Request::Watch(Box::new(get(format!("watch/strong?key={}", call.key))));
    (0..call.size).map(watch).collect()
}

#[rustfmt::skip]
pub const SHAPES: &[Shape] = &[
    Shape::new("get, consistent", (Get, 500), |call| vec![put_in("strong", call)], |call| get_in("strong", call)),
    Shape::new("put, consistent", (Put, 500), nothing, |call| put_in("strong", call)),
    Shape::new("put with If-Match", (Put, 500), |call| vec![put_in("strong", call)],
        |call| put_after("if-match", "strong", call)),
    Shape::new("get, available", (Get, 500), |call| vec![put_in("redis", call)], |call| get_in("redis", call)),
    Shape::new("put, available", (Put, 500), nothing, |call| put_in("redis", call)),
    Shape::new("get of siblings", (Reads, 2), siblings, |call| get_in("default", call)),
    Shape::new("put with a context", (Put, 500), |call| vec![put_in("default", call)],
        |call| put_after("torc-context", "default", call)),
    Shape::new("list of sort keys", (Reads, 20), sort_keys,
        |call| get(format!("kv/redis?key={}&limit={}", call.key, call.size))),
    Shape::new("batch of gets, consistent", (Reads, 10), |call| fill("strong", call), |call| gets("strong", call)),
    Shape::new("batch of puts, consistent", (Writes, 10), nothing, |call| batch(&puts_of("strong", call))),
    Shape::new("batch of gets, available", (Reads, 10), |call| fill("redis", call), |call| gets("redis", call)),
    Shape::new("batch of puts, available", (Writes, 10), nothing, |call| batch(&puts_of("redis", call))),
    Shape::new("list of keys, consistent", (Visits, 50), |call| fill("strong", call),
        |call| get(format!("keys/strong?limit={}", call.size))),
    Shape::new("list of keys, available", (Visits, 50), |call| fill("redis", call),
        |call| get(format!("keys/redis?limit={}", call.size))),
    Shape::new("put with watchers", (Writes, 2), watchers,
        |call| put_item(&format!("strong/{}", call.key), &call.text(ITEM_BYTES))).with_connections(6),
];
