//! Headers, paths, bodies of all shapes, and web pages.

use std::io::Write;

use serde_json::json;

use super::{call, connect, increment, of_item, send, small, target, verdict, with_orders};
use crate::harness::{Answer, Cluster};

const REQUEST_BYTES_MAX: usize = 16 << 20;

fn packed(body: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(body).expect("in memory");
    encoder.finish().expect("in memory")
}

/// A ListTables of this length.
fn padded(bytes: usize) -> Vec<u8> {
    [b"{", &*vec![b' '; bytes - 2], b"}"].concat()
}

#[test]
fn every_answer_has_its_type_an_id_of_its_own_and_its_checksum() {
    let cluster = with_orders(1, "");
    let node = &cluster[0];
    let ask = |method, path| connect(node).send(method, path, &[], b"").expect("an answer");
    assert_eq!(ask("GET", "/").text(), "healthy: test");
    let answers = [
        send(node, "ListTables", &[("accept-encoding", "gzip")], b"{}").expect(200),
        call(node, "GetItem", &json!({})).expect(400),
        call(node, "Nonsense", &json!({})).expect(400),
        ask("GET", "/").expect(200),
        ask("POST", "/v1/status").expect(404),
        ask("PUT", "/").expect(404),
    ];
    assert_eq!(answers[0].json()["TableNames"], json!(["Orders"]));
    assert_eq!(verdict(&answers[2]), "400 UnknownOperationException");
    let mut ids = std::collections::BTreeSet::new();
    for answer in &answers {
        let mut crc = flate2::Crc::new();
        crc.update(&answer.body);
        assert_eq!(answer.header("x-amz-crc32"), Some(&*crc.sum().to_string()));
        assert_eq!(answer.header("content-type"), Some("application/x-amz-json-1.0"));
        assert!(ids.insert(answer.header("x-amzn-requestid").expect("an id")));
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn malformed_and_deep_requests_are_refused_and_the_connection_goes_on() {
    let cluster = with_orders(1, "");
    let mut http = connect(&cluster[0]);
    let target = target("PutItem");
    let mut put = |body: &[u8]| {
        let answer = http.send("POST", "/", &[("x-amz-target", &target)], body);
        verdict(&answer.expect("an answer"))
    };
    for body in [&b"{"[..], b"\xff\xfe", b"{\"TableName\":7}", &[b'['; 1 << 20]] {
        assert_eq!(put(body), "400 SerializationException");
    }
    let nested = |levels: usize| {
        let value = format!(r#"{}{{"N":"1"}}{}"#, r#"{"L":["#.repeat(levels), "]}".repeat(levels));
        format!(r#"{{"TableName":"Orders","Item":{{"id":{{"S":"a"}},"v":{value}}}}}"#)
    };
    assert_eq!(put(nested(40).as_bytes()), "400 ValidationException");
    assert!(put(nested(200_000).as_bytes()).starts_with("400 "));
    assert_eq!(put(nested(30).as_bytes()), "200");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_request_has_sixteen_mebibytes_whether_it_is_whole_chunked_or_packed() {
    let cluster = Cluster::start(&crate::harness::Settings {
        top: "partitions = 16\nmemory_max = \"512MiB\"",
        ..small(1, "")
    });
    let node = &cluster[0];
    let chunked = |body: &[u8]| -> Answer {
        let mut http = connect(node);
        let target = target("ListTables");
        let head = format!("POST / HTTP/1.1\r\nhost: test\r\ntransfer-encoding: chunked\r\nx-amz-target: {target}\r\n");
        let mut bytes = format!("{head}\r\n").into_bytes();
        for chunk in body.chunks(100_000).chain([&[][..]]) {
            bytes.extend([format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat());
        }
        http.write(&bytes).expect("it reads on");
        http.answer(false).expect("an answer")
    };
    let gzip = |body: &[u8]| send(node, "ListTables", &[("content-encoding", "gzip")], body);
    for (bytes, expected) in [
        (REQUEST_BYTES_MAX, "200"),
        (REQUEST_BYTES_MAX + 1, "413 RequestEntityTooLargeException"),
    ] {
        let body = padded(bytes);
        let answers = [
            send(node, "ListTables", &[], &body),
            chunked(&body),
            gzip(&packed(&body)),
        ];
        assert_eq!(answers.each_ref().map(verdict), [expected; 3]);
    }
    let mut understated = packed(&padded(4 * REQUEST_BYTES_MAX));
    let at = understated.len() - 4;
    understated[at..].copy_from_slice(&100_u32.to_le_bytes());
    assert_eq!(verdict(&gzip(&understated)), "400 SerializationException");
    assert_eq!(verdict(&gzip(b"{}")), "400 SerializationException");
    let other = send(node, "ListTables", &[("content-encoding", "br")], b"{}");
    assert_eq!(verdict(&other), "400 ValidationException");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_exceeds_the_memory_budget_of_clients_is_throttled() {
    let cluster = with_orders(1, "[limits]\nin_flight_bytes_max = \"1MiB\"");
    let node = &cluster[0];
    let long = padded(2 << 20);
    let throttled = "400 ThrottlingException";
    assert_eq!(verdict(&send(node, "ListTables", &[], &long)), throttled);
    let gzip = send(node, "ListTables", &[("content-encoding", "gzip")], &packed(&long));
    assert_eq!(verdict(&gzip), throttled);
    // Each of these characters takes six bytes in a response.
    let item = json!({ "id": { "S": "a" }, "v": { "S": "\u{1}".repeat(100_000) } });
    call(node, "PutItem", &json!({ "TableName": "Orders", "Item": item })).expect(200);
    call(node, "GetItem", &of_item(json!({}))).expect(200);
    call(node, "UpdateItem", &of_item(json!({ "UpdateExpression": "SET w = v" }))).expect(200);
    assert_eq!(verdict(&call(node, "GetItem", &of_item(json!({})))), throttled);
    let mut write = increment();
    write["ReturnValues"] = "ALL_NEW".into();
    assert_eq!(verdict(&call(node, "UpdateItem", &write)), "500 InternalServerError");
}

#[test]
fn a_web_page_is_let_in_only_if_its_origin_is_named() {
    let cluster = with_orders(1, "[dynamodb]\ncors_origins = [\"http://localhost:3000\"]");
    let from = |method, origin| {
        let target = target("ListTables");
        let headers = [
            ("origin", origin),
            ("sec-fetch-site", "cross-site"),
            ("access-control-request-headers", "x-amz-target"),
            ("x-amz-target", &target),
        ];
        connect(&cluster[0])
            .send(method, "/", &headers, b"{}")
            .expect("an answer")
    };
    for method in ["OPTIONS", "POST"] {
        let refused = from(method, "http://localhost:3001").expect(403);
        assert_eq!(refused.header("access-control-allow-origin"), None);
        let served = from(method, "http://localhost:3000").expect(200);
        assert_eq!(
            served.header("access-control-allow-origin"),
            Some("http://localhost:3000")
        );
        let allowed = served.header("access-control-allow-headers");
        assert_eq!(allowed, (method == "OPTIONS").then_some("x-amz-target"));
    }
}
