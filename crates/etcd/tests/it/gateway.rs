//! The JSON of the gateway, gRPC's frames, and bytes that are neither.

use serde_json::{Value, json};
use torc_etcd::protocol::grpc::Frames;
use torc_etcd::protocol::messages::kv::ResponseHeader;
use torc_etcd::protocol::methods::{JsonTexts, Method};
use torc_etcd::{Code, Error, InMemory, Result};

fn post(bucket: &mut InMemory, path: &str, text: &str) -> Result<Value> {
    let method = Method::of_gateway(path)?;
    let reply = bucket.answer(method, &method.request_of_json(text.as_bytes())?)?;
    method.response_as_json(
        [&reply.header_field(&ResponseHeader::default())[..], &reply.body]
            .concat()
            .into(),
    )
}

#[test]
fn numbers_are_strings_bytes_are_base64_and_defaults_are_left_out() {
    let bucket = &mut InMemory::default();
    let granted = post(bucket, "/v3/lease/grant", r#"{"TTL": 30, "ID": "7"}"#);
    assert_eq!(
        granted,
        Ok(json!({"header": {"revision": "1"}, "ID": "7", "TTL": "30"}))
    );
    let txn = r#"{"compare": [{"key": "aw==", "target": "CREATE", "create_revision": 0}],
        "success": [{"requestPut": {"key": "aw", "value": "_w==", "lease": 7, "unknown": 1}}]}"#;
    assert_eq!(post(bucket, "/v3/kv/txn", txn).unwrap()["succeeded"], true);
    let kv = json!({"key": "aw==", "create_revision": "2", "mod_revision": "2", "version": "1", "value": "/w==",
        "lease": "7"});
    assert_eq!(
        post(bucket, "/v3beta/kv/range", "\u{feff}{\"key\": \"aw==\"}\r\n"),
        Ok(json!({"header": {"revision": "2"}, "kvs": [kv], "count": "1"}))
    );
}

#[test]
fn a_wrong_field_and_a_method_that_is_not_served_are_named() {
    let bucket = &mut InMemory::default();
    let error = post(
        bucket,
        "/v3/kv/txn",
        r#"{"success": [{"request_put": {"key": "a key"}}]}"#,
    )
    .unwrap_err();
    assert_eq!(error.message, "success: request_put: key: expected a string in base64");
    let error = Method::of_grpc("/etcdserverpb.Cluster/MemberAdd").unwrap_err();
    assert!(error.code == Code::Unimplemented && error.message.contains("`torc cluster`"));
}

#[test]
fn requests_are_found_wherever_the_body_is_cut() {
    let mut frames = Frames::default();
    let mut texts = JsonTexts::default();
    let mut messages = Vec::new();
    let mut objects = Vec::new();
    for byte in b"\0\0\0\0\x02ab\0\0\0\0\0" {
        frames.push(&[*byte]);
        messages.extend(frames.pop().unwrap());
    }
    assert_eq!(messages, ["ab", ""]);
    for byte in br#"{"a":{"b":"}\"{"}} {}"# {
        texts.push(&[*byte]);
        objects.extend(texts.pop());
    }
    assert_eq!(objects, [&br#"{"a":{"b":"}\"{"}}"#[..], b" {}"]);
    frames.push(b"\0\x7f\0\0\0");
    assert_eq!(frames.pop(), Err(Error::TOO_LARGE));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn changed_bytes_of_real_requests_break_nothing() {
    let json = br#"{"TTL":3,"ID":7}{"key":"aw==","value":"dg==","lease":7}
        {"create_request":{"key":"aw==","start_revision":1}}
        {"compare":[{"key":"aw==","range_end":"AA=="}],"failure":[{"request_range":{"key":"aw==","limit":9}}]}
        {"revision":2}"#;
    let grpc = b"\0\0\0\0\x06\x0a\x01k\x12\x01v\0\0\0\0\x0a\x12\x08\x12\x06\x0a\x01k\x12\x01v";
    let jobs: [&[u8]; 2] = [
        b"\x01\0\x0a\x06\x0a\x01k\x12\x01\0\x10\x05\x38\x01",
        b"\x02\0\x08\x01\x1a\x01k",
    ];
    for sample in [&json[..], grpc].into_iter().chain(jobs) {
        for (at, byte) in (0..sample.len()).flat_map(|at| [0, 1, b'9', 0x7f, 0xff].map(|byte| (at, byte))) {
            let mut changed = sample.to_vec();
            changed[at] = byte;
            torc_etcd::fuzzing::feed(&changed);
        }
    }
}

#[test]
fn a_whole_number_may_have_a_fraction_or_an_exponent() {
    let bucket = &mut InMemory::default();
    let mut ttl = |number: &str| Ok(post(bucket, "/v3/lease/grant", &format!(r#"{{"TTL": {number}}}"#))?["TTL"].take());
    for whole in ["30.0", "3e1", r#""30.0""#] {
        assert_eq!(ttl(whole), Ok(json!("30")));
    }
    for other in ["30.5", "9007199254740993.0", r#""NaN""#, r#""inf""#] {
        assert_eq!(
            ttl(other).map_err(|error: Error| error.code),
            Err(Code::InvalidArgument)
        );
    }
}
