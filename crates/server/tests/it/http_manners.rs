//! What HTTP's specifications, browsers, caches and form-encoding clients expect of a node.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::harness::Cluster;

fn one_node(top: &str) -> Cluster {
    Cluster::of(1, top)
}

/// Sends this, shuts the sending side as `nc` does, and reads to the end.
fn say_last(address: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the node takes clients");
    stream
        .set_read_timeout(Some(Duration::from_secs(30)))
        .expect("a timeout");
    stream.write_all(request.as_bytes()).expect("it is taken");
    stream.shutdown(Shutdown::Write).expect("it is open");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an end");
    answer
}

/// A stored page dropped a bucket when somebody opened it.
#[test]
fn a_stored_value_never_runs_as_a_page_of_the_node() {
    let cluster = one_node("");
    for bucket in ["default", "redis", "strong"] {
        for kind in ["text/html", "image/svg+xml", "unknown/unknown"] {
            let target = format!("/v1/kv/{bucket}/{kind}");
            let page = b"<script>1</script>";
            cluster[0]
                .ask("PUT", &target, &[("content-type", kind)], page)
                .expect(204);
            let answer = cluster[0].get(&target).expect(200);
            assert_eq!(
                (answer.header("content-type"), &answer.body[..]),
                (Some(kind), &page[..])
            );
            let policy = answer.header("content-security-policy").unwrap_or_default();
            assert!(policy.starts_with("sandbox;"), "{target}: {policy}");
            assert_eq!(answer.header("x-content-type-options"), Some("nosniff"), "{target}");
        }
    }
}

#[test]
fn caches_are_told_that_a_value_has_two_forms_and_that_siblings_do_not_last() {
    let cluster = one_node("");
    let node = &cluster[0];
    for target in ["/v1/kv/default/k", "/v1/kv/strong/k"] {
        node.ask("PUT", target, &[], b"v").expect(204);
        for accept in ["*/*", "application/json"] {
            let answer = node.ask("GET", target, &[("accept", accept)], b"").expect(200);
            assert_eq!(answer.header("vary"), Some("Accept"), "{target}");
        }
    }
    let unchanged = node.ask("GET", "/v1/kv/strong/k", &[("if-none-match", "*")], b"");
    assert_eq!(unchanged.expect(304).header("vary"), Some("Accept"));
    node.ask("PUT", "/v1/kv/default/k", &[], b"w").expect(204);
    let siblings = node.get("/v1/kv/default/k").expect(300);
    assert_eq!(siblings.header("cache-control"), Some("no-cache"));
}

/// A PUT with Content-Range replaced the whole value.
#[test]
fn a_body_that_is_not_the_whole_value_is_refused() {
    let cluster = one_node("");
    for target in ["/v1/kv/redis/k", "/v1/kv/strong/k"] {
        cluster[0].ask("PUT", target, &[], b"0123456789").expect(204);
        let part = cluster[0].ask("PUT", target, &[("content-range", "bytes 5-9/10")], b"56789");
        assert!(part.expect(400).text().contains("Content-Range"));
        let coded = format!("PUT {target} HTTP/1.1\r\ntransfer-encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n");
        let answer = say_last(&cluster[0].http_address(), &coded);
        assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
        assert_eq!(cluster[0].get(target).text(), "0123456789");
    }
}

#[test]
fn a_client_that_has_shut_its_sending_side_gets_all_its_answers() {
    let cluster = one_node("");
    let put = "PUT /v1/kv/default/k HTTP/1.1\r\ncontent-length: 1\r\n\r\nx";
    let answers = say_last(&cluster[0].http_address(), &put.repeat(2));
    assert_eq!(answers.matches("HTTP/1.1 204 ").count(), 2, "{answers}");
    let answers = say_last(&cluster[0].resp_address(), "SET k v\r\nSELECT 1\r\nINCR n\r\n");
    assert_eq!(answers, "+OK\r\n+OK\r\n:1\r\n");
}

#[test]
fn a_raw_plus_in_a_query_stays_a_plus_and_the_answer_names_the_escape_of_a_space() {
    let cluster = one_node("");
    let node = &cluster[0];
    let json = [("content-type", "application/json")];
    let put = node.ask("PUT", "/v1/kv/default/k?sort=a+b", &json, br#"{"a":1}"#);
    assert!(
        put.expect(204)
            .header("torc-warning")
            .is_some_and(|text| text.contains("%20"))
    );
    let value = node.get("/v1/kv/default/k?sort=a+b");
    assert!(value.header("torc-warning").is_some());
    assert_eq!(value.text(), r#"{"a":1}"#, "a value is never touched");
    assert_eq!(
        node.get("/v1/kv/default/k?sort=a%2Bb")
            .expect(200)
            .header("torc-warning"),
        None
    );
    for target in [
        "/v1/kv/default?key=Ada+Lovelace",
        "/v1/kv/default?key=k&prefix=c+d",
        "/v1/kv/default/k?sort=c+d",
        "/v1/inspect/default/k?sort=c+d",
        "/v1/ring?bucket=default&key=c+d",
    ] {
        let document = node.get(target).json();
        assert!(
            document["warning"].as_str().is_some_and(|text| text.contains("%20")),
            "{target}"
        );
    }
}

#[test]
fn a_gzipped_body_is_unpacked_within_its_limit_and_other_codings_are_refused() {
    let cluster = one_node("");
    let node = &cluster[0];
    let packed = |body: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(body).expect("in memory");
        encoder.finish().expect("in memory")
    };
    let send =
        |method, target: &str, coding, body: &[u8]| node.ask(method, target, &[("content-encoding", coding)], body);
    for bucket in ["default", "strong"] {
        let target = &format!("/v1/kv/{bucket}/k");
        send("PUT", target, "gzip", &packed(b"tea")).expect(204);
        send("PUT", target, "gzip", b"coffee").expect(400);
        send("PUT", target, "br", b"coffee").expect(400);
        send("PUT", target, "gzip, gzip", &packed(&packed(b"coffee"))).expect(400);
        send("PUT", target, "gzip", &packed(&vec![0; (1 << 20) + 1])).expect(413);
        assert_eq!(send("GET", target, "gzip", b"").expect(200).text(), "tea");
    }
    let commands = packed(br#"{"commands":[["GET","k"]]}"#);
    assert_eq!(
        send("POST", "/v1/redis/strong", "gzip", &commands).json()["replies"][0],
        "tea"
    );
    send("POST", "/v1/dynamodb/ListTables", "gzip", &packed(b"{}")).expect(200);
}

#[test]
fn json_may_begin_with_a_byte_order_mark_and_utf_16_is_named() {
    let cluster = one_node("");
    for (method, target, text, status) in [
        (
            "POST",
            "/v1/batch",
            r#"{"operations":[{"op":"get","bucket":"default","key":"k"}]}"#,
            200,
        ),
        ("PUT", "/v1/buckets/marked", r#"{"conflict":"lww"}"#, 201),
        ("POST", "/v1/admin/scrub", r#"{"paused":false}"#, 200),
    ] {
        let marked = format!("\u{feff}{text}\r\n");
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let refused = cluster[0].ask(method, target, &[], &wide).expect(400).text();
        assert!(refused.contains("UTF-16"), "{refused}");
        cluster[0].ask(method, target, &[], marked.as_bytes()).expect(status);
    }
}

#[test]
fn a_proxy_on_the_same_machine_may_pass_on_the_names_in_http_hosts() {
    let cluster = one_node(r#"http_hosts = ["kv.example"]"#);
    let ask = |host: &str| {
        let request = format!("GET /v1/buckets HTTP/1.1\r\nhost: {host}\r\n\r\n");
        say_last(&cluster[0].http_address(), &request)
    };
    for host in ["kv.example", "KV.example:8443", "localhost"] {
        assert!(ask(host).starts_with("HTTP/1.1 200 "), "{host}");
    }
    let refused = ask("other.example");
    assert!(
        refused.starts_with("HTTP/1.1 403 ") && refused.contains("http_hosts"),
        "{refused}"
    );
}
