//! Redis commands at the HTTP port, and their names among the slow requests.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::{Gateway, WAIT, small};
use crate::harness::{Cluster, Http, Node, Reply, Settings, eventually};

fn body(commands: &Value) -> Vec<u8> {
    json!({ "commands": commands }).to_string().into()
}

fn run(node: &Node, bucket: &str, commands: &Value) -> Value {
    let answer = node.ask("POST", &format!("/v1/redis/{bucket}"), &[], &body(commands));
    answer.expect(200).json()["replies"].take()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_kind_of_reply_comes_in_order_and_bytes_and_long_integers_stay_exact() {
    for top in ["partitions = 16\nshards = 1", "partitions = 16\nshards = 2"] {
        let cluster = Cluster::start(&Settings { top, ..small(1) });
        let node = &cluster[0];
        let bytes = json!({ "base64": "/wAN" });
        let ok = json!({ "status": "OK" });
        for bucket in ["strong", "redis"] {
            let commands = json!([
                ["SET", bytes, bytes],
                ["HSET", "h", "é", -7],
                ["MGET", bytes, "none"],
                ["HGETALL", "h"]
            ]);
            assert_eq!(run(node, bucket, &commands), json!([ok, 1, [bytes, null], ["é", "-7"]]));
            assert_eq!(node.get(&format!("/v1/kv/{bucket}/%FF%00%0D")).body, b"\xff\0\r");
            let many = Value::from_iter((0..1_000).map(|at| json!(["SET", format!("k{at}"), at])));
            assert_eq!(run(node, bucket, &many), json!(vec![&ok; 1_000]));
            assert_eq!(run(node, bucket, &json!([["DBSIZE"]])), json!([1_002]));
        }
        let commands = json!([["MULTI"], ["INCRBY", "n", i64::MAX], ["LPOP", "h"], ["EXEC"]]);
        let replies = run(node, "strong", &commands);
        assert_eq!(replies[3][0], json!({ "integer": i64::MAX.to_string() }));
        assert!(replies[3][1]["error"].to_string().contains("WRONGTYPE"), "{replies}");
        let commands = json!([["SETBIT", "bits", 23, 0], ["GET", "bits"], ["ECHO", "a\tb\r\n"]]);
        let replies = run(node, "strong", &commands);
        assert_eq!(replies, json!([0, { "base64": "AAAA" }, "a\tb\r\n"]));
        let large = "v".repeat(1 << 20);
        let replies = run(
            node,
            "strong",
            &json!([["SET", "large", large], ["GET", "large"], ["GET", "large"]]),
        );
        assert!(replies == json!([ok, large, large]));
        let too_much = body(&json!(vec![["GET", "large"]; 20]));
        let refusal = node.ask("POST", "/v1/redis/strong", &[], &too_much).expect(413).json();
        assert_eq!(refusal["error"], "result_too_large");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_request_that_could_wait_leave_its_bucket_or_come_from_another_site_runs_nothing() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    let set = json!(["SET", "k", "v"]);
    for (second, why) in [
        (json!(["blpop", "list", 0]), "may block"),
        (json!(["XREAD", "BLOCK", 0, "STREAMS", "s", "$"]), "may block"),
        (json!(["Subscribe", "news"]), "listens"),
        (json!(["MONITOR"]), "listens"),
        (json!(["SELECT", 0]), "chooses a bucket"),
        (json!(["HELLO", 3]), "its connection"),
        (json!(["CLIENT", "REPLY", "OFF"]), "its connection"),
        (json!(["MULTI"]), "needs its EXEC"),
        (json!([]), "1 to 1000 words"),
        (json!(vec!["DEL"; 1_001]), "1 to 1000 words"),
        (json!(["GET", 1.5]), "a string, an integer"),
        (json!(["GET", { "base64": "!" }]), "the body is not"),
    ] {
        let answer = node.ask("POST", "/v1/redis/strong", &[], &body(&json!([set, second])));
        let text = answer.expect(400).text();
        assert!(text.contains(why), "{second}: {text}");
    }
    let only_set = body(&json!([set]));
    let foreign = [("sec-fetch-site", "cross-site")];
    node.ask("POST", "/v1/redis/strong", &foreign, &only_set).expect(403);
    node.ask("POST", "/v1/redis/nope", &[], &only_set).expect(404);
    for database in [0, 1] {
        assert_eq!(node.database(database).call("EXISTS k"), Reply::Integer(0));
    }
    assert_eq!(
        run(node, "strong", &json!([["XREAD", "STREAMS", "s", 0]])),
        json!([null])
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn commands_have_their_users_grants_are_audited_and_pass_a_gateway() {
    let cluster = Cluster::secured(&small(1));
    let node = &cluster[0];
    let reader = cluster.create_user("reader", &["read:strong"]);
    run(node, "strong", &json!([["SET", "k", "v"]]));
    let script = "return redis.call('DEL', 'k')";
    let commands = json!([
        ["GET", "k"],
        ["DEL", "k"],
        ["EVAL", script, 0],
        ["COPY", "k", "k", "DB", 0]
    ]);
    let answer = node.ask_as(&reader, "POST", "/v1/redis/strong", &body(&commands));
    let replies = answer.expect(200).json()["replies"].take();
    assert_eq!(replies[0], "v");
    for at in 1..4 {
        assert!(replies[at]["error"].to_string().contains("NOPERM"), "{replies}");
    }
    (node.ask_as(&reader, "POST", "/v1/redis/redis", &body(&commands))).expect(403);

    let gateway = Gateway::of_user(&cluster, &cluster.create_user("writer", &["write:strong"]));
    let http = Http::connect(gateway.url.address()).expect("it listens");
    let commands = body(&json!([["GET", "k"], ["FLUSHDB"]]));
    let answer = (http.with(Some(gateway.url.key().into()))).send("POST", "/v1/redis/strong", &[], &commands);
    assert_eq!(
        answer.expect("an answer").json(),
        json!({ "replies": ["v", { "status": "OK" }] })
    );
    for words in [["reader", "del"], ["writer", "flushdb strong"]] {
        eventually("the audit log has it", WAIT, || {
            (node.log().lines()).any(|line| words.iter().all(|word| line.contains(word)))
        });
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_request_begins_no_further_command_once_its_key_is_revoked() {
    let cluster = Cluster::secured(&small(1));
    let node = &cluster[0];
    let key = cluster.create_user("leaver", &["admin"]);
    run(node, "strong", &json!([["SET", "k", "v"]]));
    // MIGRATE holds the request up until this server hangs up.
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = server.local_addr().expect("its address").port();
    let commands = body(&json!([["MIGRATE", "127.0.0.1", port, "k", 0, 20_000], ["DEL", "k"]]));
    let address = node.http_address();
    let shown = Some(key.clone());
    let request = std::thread::spawn(move || {
        let http = Http::connect(&address).expect("it listens");
        http.with(shown).send("POST", "/v1/redis/strong", &[], &commands)
    });
    let migration = server.accept().expect("MIGRATE connects");
    node.at_socket("DELETE", "/v1/users/leaver", &Value::Null).expect(200);
    eventually("the key is refused", WAIT, || {
        node.ask_as(&key, "GET", "/v1/buckets", b"").status == 401
    });
    drop(migration);
    let answer = request.join().expect("no panic").expect("an answer");
    assert_eq!(answer.expect(503).json()["outcome"], "unknown");
    assert_eq!(run(node, "strong", &json!([["GET", "k"]])), json!(["v"]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_slow_request_names_its_commands_and_none_of_their_values() {
    let cluster = Cluster::start(&Settings {
        top: "partitions = 16\nslow_ms = 5",
        ..small(1)
    });
    let node = &cluster[0];
    node.faults(r#"{"fsync":"slow","fsync_ms":10}"#);
    let newest = || node.json("/v1/slow")["requests"][0].take();
    node.database(1).call("HSET user password sesame");
    let slow = newest();
    assert_eq!(
        json!([slow["operation"], slow["command"], slow["key"]]),
        json!(["call", "hset", "user"])
    );
    let transaction = json!([
        ["MULTI"],
        ["INCR", "a"],
        ["INCR", "b"],
        ["SET", "c", "sesame"],
        ["EXEC"]
    ]);
    run(node, "strong", &transaction);
    assert_eq!(newest()["command"], "incr set");
    let table = r#"{"TableName":"Orders","BillingMode":"PAY_PER_REQUEST",
        "KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],
        "AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}"#;
    let item = r#"{"TableName":"Orders","Item":{"id":{"S":"1"},"password":{"S":"sesame"}}}"#;
    for (operation, body) in [("CreateTable", table), ("PutItem", item)] {
        (node.ask("POST", &format!("/v1/dynamodb/{operation}"), &[], body.as_bytes())).expect(200);
    }
    assert_eq!(newest()["command"], "PutItem");
    assert!(!node.get("/v1/slow").text().contains("sesame") && !node.log().contains("sesame"));
}
