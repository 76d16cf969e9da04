//! SigV4 at a secured node: whose signatures pass, and what a request may cost before its signature is verified.

use serde_json::{Value, json};

use super::signer::{Signer, exchange};
use super::{WAIT, call, connect, create_orders, increment, new_table, of_item, send, small, verdict};
use crate::harness::{Cluster, Node, done, eventually};

const INVALID: &str = "400 InvalidSignatureException";
const UNKNOWN: &str = "400 UnrecognizedClientException";

fn secured(tables: &str) -> (Cluster, Signer) {
    let cluster = Cluster::secured(&small(1, tables));
    create_orders(&cluster[0]);
    let shop = Signer::of_user(&cluster, "shop", &["admin:ddb.*"]);
    (cluster, shop)
}

fn list(signer: &Signer, node: &Node) -> String {
    verdict(&signer.call(node, "ListTables", &json!({})))
}

fn revoke(node: &Node, shop: &Signer) {
    let path = format!("/v1/users/shop/keys/{}", shop.id);
    node.at_socket("DELETE", &path, &Value::Null).expect(200);
}

#[test]
fn only_a_current_signature_of_the_whole_request_passes() {
    let (mut cluster, shop) = secured("");
    cluster[0].kill();
    cluster.start_all();
    let node = &cluster[0];
    for (minutes_ahead, expected) in [(0, "200"), (-14, "200"), (14, "200"), (-16, INVALID), (16, INVALID)] {
        let signer = Signer {
            minutes_ahead,
            ..shop.clone()
        };
        assert_eq!(list(&signer, node), expected, "{minutes_ahead}");
    }
    assert_eq!(list(&Signer::new(&shop.id, "another secret"), node), INVALID);
    assert_eq!(list(&Signer::new("AKIDEXAMPLE", &shop.secret), node), UNKNOWN);
    let root = node.json("/v1/users")["users"][0].take();
    let root_key = node.key.as_deref().expect("a key");
    let without_sigv4 = Signer::new(root["keys"][0]["id"].as_str().expect("an id"), root_key);
    assert_eq!(list(&without_sigv4, node), UNKNOWN);

    let body = of_item(json!({})).to_string();
    let request = shop.head("GetItem", body.as_bytes()) + &body;
    exchange(node, &request).expect(200);
    // Some clients, such as aiodynamo, sign the host without its port.
    let with_port = request.replace("host:test", "host:test:7004");
    exchange(node, &with_port).expect(200);
    for (from, to) in [("GetItem", "DeleteItem"), ("host:test", "host:other")] {
        assert_eq!(verdict(&exchange(node, &with_port.replace(from, to))), INVALID);
    }
    for (from, to) in [
        ("GetItem", "DeleteItem"),
        (r#""a""#, r#""b""#),
        ("host:test", "host:other"),
    ] {
        let answer = exchange(node, &request.replace(from, to));
        assert_eq!(
            (&*verdict(&answer), answer.header("connection")),
            (INVALID, Some("close"))
        );
    }
    let missing = "400 MissingAuthenticationTokenException";
    assert_eq!(verdict(&call(node, "ListTables", &json!({}))), missing);
    let bearer = send(
        node,
        "ListTables",
        &[("authorization", &format!("Bearer {root_key}"))],
        b"{}",
    );
    assert_eq!(verdict(&bearer), missing);
    let preflight = connect(node).send("OPTIONS", "/", &[("origin", "https://shop.example")], b"");
    let preflight = preflight.expect("an answer").expect(200);
    assert_eq!(
        preflight.header("access-control-allow-origin"),
        Some("https://shop.example")
    );
}

#[test]
fn a_key_that_is_revoked_while_a_body_arrives_changes_nothing() {
    let (cluster, shop) = secured("");
    let node = &cluster[0];
    let body = increment().to_string();
    let mut http = connect(node);
    let head = shop.head("UpdateItem", body.as_bytes());
    let head = head.replace("content-length", "expect: 100-continue\r\ncontent-length");
    http.write(head.as_bytes()).expect("it reads");
    http.answer(true).expect("the key has passed").expect(100);
    revoke(node, &shop);
    http.write(body.as_bytes()).expect("it reads");
    assert_eq!(verdict(&http.answer(false).expect("an answer")), UNKNOWN);
    let found = node.ask(
        "POST",
        "/v1/dynamodb/GetItem",
        &[],
        of_item(json!({})).to_string().as_bytes(),
    );
    assert_eq!(found.json(), json!({}));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn unverified_bodies_share_a_quarter_of_the_budget_and_their_senders_have_ten_seconds() {
    let (cluster, shop) = secured("[limits]\nin_flight_bytes_max = \"4MiB\"");
    let node = &cluster[0];
    let long = json!({ "Ignored": "x".repeat(800_000) });
    let mut user = connect(node);
    let mut ask = || {
        let request = shop.head("ListTables", b"{}") + "{}";
        user.write(request.as_bytes()).expect("it reads");
        user.answer(false).expect("an answer").expect(200);
    };
    ask();
    shop.call(node, "ListTables", &long).expect(200);
    let mut slow = connect(node);
    let body = long.to_string();
    let unfinished = Signer::new(&shop.id, "wrong").head("ListTables", body.as_bytes()) + &body[..700_000];
    slow.write(unfinished.as_bytes()).expect("it reads");
    eventually("the node holds it", WAIT, || {
        node.get("/metrics").metric("torc_request_bytes_in_flight") >= 680_000.0
    });
    assert_eq!(
        verdict(&shop.call(node, "ListTables", &long)),
        "400 ThrottlingException"
    );
    node.ask("PUT", "/v1/kv/default/k", &[], body.as_bytes()).expect(204);
    assert!(slow.answer(false).is_err(), "a stranger is cut off without an answer");
    shop.call(node, "ListTables", &long).expect(200);
    ask();
}

#[test]
fn a_password_signs_as_default_and_with_anonymous_made_up_keys_count_as_none() {
    let (mut cluster, shop) = secured("");
    let password = "correct horse battery";
    let made_up = Signer::new("dummy", "dummy");
    cluster[0].stop();
    cluster[0].give_file("password_file", &format!("an older password\n{password}\n"));
    cluster[0].set("allow", r#"["anonymous"]"#);
    cluster.start_all();
    assert!(std::net::TcpStream::connect(cluster[0].dynamodb_address()).is_err());
    cluster[0].stop();
    cluster[0].set("dynamodb.enabled", "true");
    cluster.start_all();
    let node = &cluster[0];
    assert_eq!(list(&Signer::new("default", password), node), "200");
    assert_eq!(list(&Signer::new("default", "wrong"), node), INVALID);
    assert_eq!(list(&made_up, node), "200");
    revoke(node, &shop);
    assert_eq!(list(&shop, node), UNKNOWN);
}

#[test]
fn the_audit_log_has_changes_of_tables_and_refusals_and_nothing_shows_a_secret() {
    let (cluster, shop) = secured("");
    let node = &cluster[0];
    let torc = |words: &[&str]| {
        let mut command = std::process::Command::new(crate::harness::TORC);
        command.args(["--addr", &format!("unix:{}", node.admin_socket().display())]);
        done(&command.args(words).output().expect("torc starts"))
    };
    let added: Value = serde_json::from_str(&torc(&["--json", "user", "key", "add", "root", "--sigv4"])).expect("JSON");
    let [id, secret] = ["access_key_id", "key"].map(|field| added[field].as_str().expect("a text"));
    let root = Signer::new(id, secret);
    root.call(node, "CreateTable", &new_table("Carts")).expect(200);
    let swapped = Signer::new(&shop.secret, &shop.id).call(node, "DeleteTable", &json!({}));
    let nobody = Signer::of_user(&cluster, "nobody", &[]);
    nobody.call(node, "UpdateItem", &increment()).expect(400);
    for words in [
        ["dynamodb:CreateTable ddb.Carts", id],
        ["dynamodb:DeleteTable", "refused (wrong_key)"],
        ["dynamodb:UpdateItem ddb.Orders", "refused (forbidden)"],
    ] {
        eventually("the line is logged", WAIT, || {
            (node.log().lines()).any(|line| words.iter().all(|word| line.contains(word)))
        });
    }
    let listed = torc(&["user", "list"]);
    assert!(listed.contains(&format!("{id} (sigv4)")), "{listed}");
    let [users, metrics] = ["/v1/users", "/metrics"].map(|path| node.get(path).text());
    for shown in [node.log(), listed, users, metrics, swapped.text()] {
        assert!(!shown.contains(secret) && !shown.contains(&shop.secret), "{shown}");
    }
}
