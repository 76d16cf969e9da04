//! Tests of importing many records with one request.

use http::Method;
use serde_json::{Value, json};
use torc_core::model::command::Command;

use crate::http::route::Route;
use crate::http::tests::server::{Server, error, json};

/// The items of a bucket of five keys, as another node exports them.
fn exported(bucket: &str) -> Value {
    let mut source = Server::new();
    for number in 0..5 {
        source.put(
            &format!("/v1/kv/{bucket}/k%00{number}"),
            format!("v{number}").as_bytes(),
        );
    }
    json(&source.get(&format!("/v1/records/{bucket}")))["items"].take()
}

fn body(items: &Value) -> Vec<u8> {
    json!({ "items": items }).to_string().into_bytes()
}

#[test]
fn a_page_of_an_export_is_imported_with_one_request() {
    for (bucket, skipped_again) in [("default", 0), ("redis", 0), ("strong", 5)] {
        let mut server = Server::new();
        let items = exported(bucket);
        for (items, skipped) in [(&json!([]), 0), (&items, 0), (&items, skipped_again)] {
            let reply = server.ask("POST", &format!("/v1/records/{bucket}"), &[], &body(items));
            assert_eq!(json(&reply), json!({ "skipped": skipped, "failed": [] }), "{bucket}");
        }
        for number in 0..5 {
            let found = server.get(&format!("/v1/kv/{bucket}/k%00{number}"));
            assert_eq!(found.body, format!("v{number}"), "{bucket}");
        }
    }
}

#[test]
fn a_consistent_bucket_names_the_records_that_failed_and_takes_the_others() {
    let mut server = Server::new();
    let mut items = exported("strong");
    items[3]["record"] = "AAAA".into();
    let reply = server.ask("POST", "/v1/records/strong", &[], &body(&items));
    assert_eq!(json(&reply), json!({ "skipped": 0, "failed": [3] }));
    let kept = json(&server.get("/v1/keys/strong"));
    assert_eq!(kept["items"].as_array().map(Vec::len), Some(4));
}

#[test]
fn a_malformed_item_refuses_the_whole_import() {
    let mut server = Server::new();
    for (field, text) in [
        ("record", "AAAA"),
        ("record", "!"),
        ("key", "%"),
        ("key", ""),
        ("sort", "%g"),
    ] {
        let mut items = exported("default");
        items[4][field] = text.into();
        let reply = server.ask("POST", "/v1/records/default", &[], &body(&items));
        assert_eq!(error(&reply), (400, "bad_request".into()), "{field}: {text}");
    }
    let too_many = Value::from(vec![exported("default")[0].take(); 1_001]);
    let reply = server.ask("POST", "/v1/records/default", &[], &body(&too_many));
    assert_eq!(error(&reply).0, 400);
    assert_eq!(json(&server.get("/v1/keys/default"))["items"], json!([]));
}

#[test]
fn imports_of_many_records_and_batches_of_the_lowest_urgency_are_bulk_requests() {
    let server = Server::new();
    let is_bulk = |method: Method, target: &str, headers: &[(&str, &str)], body: &'static str| {
        let Route::Command(planned) = server.route(&method, target, headers, body.as_bytes()) else {
            panic!("{target} is no command")
        };
        let first = match &planned.command {
            Command::Batch(batch) => &batch.commands[0],
            other => other,
        };
        first.options().is_some_and(|options| options.is_bulk)
    };
    for bucket in ["redis", "strong"] {
        let records = format!("/v1/records/{bucket}");
        assert!(!is_bulk(Method::GET, &records, &[], ""));
        assert!(is_bulk(Method::POST, &records, &[], r#"{"items":[]}"#));
    }
    let batch = r#"{"operations":[{"op":"get","bucket":"redis","key":"k"}]}"#;
    for (priority, expected) in [("u=7", true), ("i, u=7", true), ("u=1, i", false), ("u=77", false)] {
        assert_eq!(
            is_bulk(Method::POST, "/v1/batch", &[("priority", priority)], batch),
            expected
        );
    }
    assert!(!is_bulk(Method::POST, "/v1/batch", &[], batch));
}
