//! Requests are counted as their clients saw them end, in every protocol.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use serde_json::json;

use super::{WAIT, small};
use crate::harness::{Cluster, Node, Reply, Settings, command, eventually};

/// How many requests were done, refused, failed and unknown while this ran.
fn counted(node: &Node, requests: impl FnOnce()) -> [u64; 4] {
    let read = || {
        let text = node.get("/metrics").text();
        ["done", "refused", "failed", "unknown"].map(|outcome| {
            let series = text.lines().filter(|line| line.starts_with("torc_requests_total{"));
            let counts = series.filter_map(|line| {
                line.split_once(&format!("outcome=\"{outcome}\"}} "))?
                    .1
                    .parse::<u64>()
                    .ok()
            });
            counts.sum::<u64>()
        })
    };
    let before = read();
    requests();
    let after = read();
    [0, 1, 2, 3].map(|at| after[at] - before[at])
}

fn pipeline(node: &Node, database: u8, lines: &[&str]) -> Vec<Reply> {
    let mut client = node.database(database);
    let commands = lines
        .iter()
        .flat_map(|line| command(&Vec::from_iter(line.split(' ').map(str::as_bytes))));
    client.send_raw(&Vec::from_iter(commands)).expect("sent");
    lines.iter().map(|_| client.reply().expect("a reply")).collect()
}

fn dynamodb(node: &Node, operation: &str, body: &serde_json::Value) -> u16 {
    node.ask(
        "POST",
        &format!("/v1/dynamodb/{operation}"),
        &[],
        body.to_string().as_bytes(),
    )
    .status
}

/// With a full disk, the errors of consistent buckets counted as done: their jobs had run.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn writes_that_a_full_disk_refuses_count_as_failed_in_every_protocol() {
    let cluster = Cluster::start(&Settings {
        tables: "[memcached]\nbucket = \"strong\"",
        ..small(1)
    });
    let node = &cluster[0];
    let table = json!({
        "TableName": "Orders", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
    });
    assert_eq!(dynamodb(node, "CreateTable", &table), 200);
    node.faults(r#"{"free_bytes":1000000}"#);
    eventually("the disk is full", WAIT, || {
        node.database(1).call("SET k v") != Reply::ok()
    });

    for database in [0, 1] {
        let lines = [
            "SET a 1",
            "GET a",
            "HSET h a 1",
            "HSET h b 2",
            "HSET h c 3",
            "MSET a 1 b 2",
            "PING",
            "SET a",
        ];
        assert_eq!(
            counted(node, || drop(pipeline(node, database, &lines))),
            [1, 1, 5, 0],
            "database {database}"
        );
    }
    let transaction = ["MULTI", "SET a 1", "SET b 2", "EXEC"];
    assert_eq!(counted(node, || drop(pipeline(node, 1, &transaction))), [0, 0, 1, 0]);
    let script = ["EVAL return(redis.call('set','a','1')) 0"];
    assert_eq!(counted(node, || drop(pipeline(node, 1, &script))), [0, 0, 1, 0]);

    for bucket in ["default", "strong"] {
        let batch = json!({ "operations": [{ "op": "put", "bucket": bucket, "key": "a", "value": "aGk=" }] });
        let over_http = || {
            node.ask("PUT", &format!("/v1/kv/{bucket}/a"), &[], b"v").expect(507);
            node.ask("POST", "/v1/batch", &[], batch.to_string().as_bytes())
                .expect(200);
            node.get(&format!("/v1/kv/{bucket}/absent")).expect(404);
            node.get(&format!("/v1/kv/{bucket}/a?nonsense=1")).expect(400);
            node.get("/nonsense").expect(404);
        };
        assert_eq!(counted(node, over_http), [1, 1, 2, 0], "{bucket}");
    }

    let of_tables = || {
        let put = |table| {
            dynamodb(
                node,
                "PutItem",
                &json!({ "TableName": table, "Item": { "id": { "S": "1" } } }),
            )
        };
        assert_eq!(
            [put("Orders"), put("Absent"), dynamodb(node, "ListTables", &json!({}))],
            [503, 400, 200]
        );
    };
    assert_eq!(counted(node, of_tables), [1, 1, 1, 0]);

    let of_memcached = || {
        let mut stream = TcpStream::connect(node.memcached_address()).expect("it is served");
        stream.write_all(b"set a 0 0 1\r\nv\r\nget a\r\n").expect("sent");
        let lines = Vec::from_iter(BufReader::new(stream).lines().take(2).map_while(Result::ok));
        assert!(lines[0].starts_with("SERVER_ERROR") && lines[1] == "END", "{lines:?}");
    };
    assert_eq!(counted(node, of_memcached), [1, 0, 1, 0]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_script_that_was_stopped_has_failed_also_among_the_slow_requests() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    let lines = ["SET text a", "INCR text", "MULTI", "INCR text", "INCR number", "EXEC"];
    assert_eq!(counted(node, || drop(pipeline(node, 1, &lines))), [2, 2, 0, 0]);
    let stopped = counted(node, || {
        let reply = node.database(1).try_call(&[b"EVAL", b"while true do end", b"0"]);
        assert!(matches!(reply, Ok(Reply::Error(_))), "{reply:?}");
    });
    // On a busy machine, the client's deadline may pass before the script's.
    assert!(matches!(stopped, [0, 0, 1, 0] | [0, 0, 0, 1]), "{stopped:?}");
    let outcome = node.json("/v1/slow")["requests"][0]["outcome"].take();
    assert!(outcome == "failed" || outcome == "unknown", "{outcome}");
}
