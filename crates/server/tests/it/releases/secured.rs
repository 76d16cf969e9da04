//! A secured cluster that release 0.3.0 has stopped. Nothing in it expires: its nodes issue their certificates as they
//! start, and the test's TLS client reads no dates from a CA.

use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use serde_json::Value;

use super::fixtures::{BASE_PORT, claim_ports, unpacked};
use super::read;
use crate::harness::{Node, Reply, done};

/// What its clients have kept, and what it answered.
#[derive(Deserialize)]
struct Expected {
    root: String,
    /// The user `shop` has this key, and had the next one.
    shop: String,
    revoked: String,
    of_dropped_user: String,
    /// These two are of a key that signs.
    access_key_id: String,
    signing: String,
    /// Of `default/answer`, sealed with the secret that the cluster drew.
    context: String,
    users: Value,
    security: Value,
}

fn start(dir: &Path, number: u16) -> Node {
    let mut node = Node::new(&format!("n{number}"), BASE_PORT + 10 * number, dir);
    let name = &node.name;
    let data = &node.dir;
    let port = node.base_port;
    let token = dir.join("token");
    let settings = format!(
        "name = {name:?}\ndir = {data:?}\nbase_port = {port}\ntoken_file = {token:?}\n\
         partitions = 16\nmemory_max = \"96MiB\"\ndynamodb.enabled = true\n"
    );
    std::fs::write(&node.config, settings).expect("a configuration file");
    node.start();
    node
}

/// The answer to a signed request about the item 17.
fn signed(node: &Node, id: &str, key: &str, operation: &str) -> String {
    let mut curl = Command::new("curl");
    curl.args([
        "--silent",
        "--noproxy",
        "*",
        "--aws-sigv4",
        "aws:amz:us-east-1:dynamodb",
    ])
    .args(["--user", &format!("{id}:{key}")])
    .args(["--header", "content-type: application/x-amz-json-1.0"])
    .args(["--header", &format!("x-amz-target: DynamoDB_20120810.{operation}")])
    .args(["--data", r#"{"TableName":"Orders","Key":{"id":{"S":"17"}}}"#])
    .arg(format!("http://{}/", node.dynamodb_address()));
    done(&curl.output().expect("curl is installed"))
}

fn check_keys_and_grants(node: &Node, expected: &Expected) {
    let users = node.ask_as(&expected.root, "GET", "/v1/users", b"").expect(200).json();
    assert_eq!(users["users"], expected.users);
    for (key, method, bucket, status) in [
        (&*expected.shop, "GET", "default", 200),
        (&expected.shop, "PUT", "default", 403),
        (&expected.shop, "PUT", "strong", 204),
        // That grant was revoked.
        (&expected.shop, "GET", "redis", 403),
        (&expected.revoked, "GET", "default", 401),
        (&expected.of_dropped_user, "GET", "default", 401),
        ("", "GET", "default", 401),
    ] {
        let body: &[u8] = if method == "PUT" { b"42" } else { b"" };
        let answer = node.ask_as(key, method, &format!("/v1/kv/{bucket}/answer"), body);
        assert_eq!(answer.status, status, "{method} {bucket}: {}", answer.text());
    }
    let signed = |key: &str, operation| signed(node, &expected.access_key_id, key, operation);
    assert_eq!(signed(&expected.signing, "GetItem"), r#"{"Item":{"id":{"S":"17"}}}"#);
    assert!(signed(&expected.signing, "DeleteItem").contains("AccessDenied"));
    assert!(signed(&expected.shop, "GetItem").contains("InvalidSignature"));
}

#[test]
#[ignore = "needs curl: cargo xtask ci tests"]
fn the_keys_grants_token_and_ca_of_a_secured_cluster_hold() {
    let _ports = claim_ports();
    let dir = unpacked("0.3.0", "secured");
    let expected: Expected = serde_json::from_str(&read(&dir.path().join("expected.json"))).expect("keys");
    let ca = read(&dir.path().join("ca.pem"));
    let mut nodes = [1, 2, 3].map(|number| start(dir.path(), number));
    nodes.iter_mut().for_each(Node::await_ready);
    for node in &nodes {
        check_keys_and_grants(node, &expected);
        let mut redis = node.tls_resp_as(&ca, &expected.shop);
        assert_eq!(redis.call("PUBLISH shop.news 1"), Reply::Integer(0));
        assert!(redis.call("PUBLISH other 1").text().starts_with("NOPERM"));
        assert_eq!(node.at_socket("GET", "/v1/tls/ca", &Value::Null).text(), ca);
        let security = node.ask_as(&expected.root, "GET", "/v1/security", b"").json();
        assert_eq!(security["tokens"], expected.security["tokens"]);
    }
    nodes[0].key = Some(expected.root);
    let context = [("torc-context", &*expected.context)];
    nodes[0]
        .ask("PUT", "/v1/kv/default/answer?w=all", &context, b"43")
        .expect(204);
    assert_eq!(nodes[0].get("/v1/kv/default/answer").expect(200).text(), "43");
}
