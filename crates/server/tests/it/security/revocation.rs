//! What a revoked key or grant does to connections that are open.

use std::io::{Read, Write};

use serde_json::{Value, json};

use super::{WAIT, small};
use crate::harness::{Cluster, Node, Reply, Resp, TOKEN, eventually, wire};

/// Reads until the node hangs up, and gives how many replies came.
fn replies_until_closed(client: &mut Resp) -> usize {
    let mut count = 0;
    loop {
        match client.reply() {
            Ok(_) => count += 1,
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("it is still open"),
            Err(_) => return count,
        }
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_revoked_key_ends_a_wait_a_subscription_and_a_pipeline_at_every_node() {
    let cluster = Cluster::secured(&small(3));
    let ca = cluster.ca();
    let key = cluster.create_user("shop", &["write:*", "channels:*"]);
    let added = cluster[0]
        .at_socket("POST", "/v1/users/shop/keys", &Value::Null)
        .expect(201)
        .json();
    let mut spared = cluster[1].resp_as(added["key"].as_str().expect("a key"));
    let mut waiting = Vec::new();
    for node in &cluster.nodes {
        let [mut blocked, mut subscriber] = [(); 2].map(|()| node.tls_resp_as(&ca, &key));
        assert_eq!(blocked.call("SELECT 1"), Reply::ok());
        blocked.send_raw(b"BLPOP jobs 0\r\nSET behind 1\r\n").expect("sent");
        assert_eq!(subscriber.call("SUBSCRIBE news").text(), "subscribe news 1");
        eventually("it blocks", WAIT, || {
            node.resp().call("INFO clients").text().contains("blocked_clients:1")
        });
        waiting.extend([blocked, subscriber]);
    }
    std::thread::scope(|scope| {
        for node in &cluster.nodes {
            let mut client = node.resp_as(&key);
            scope.spawn(move || {
                let began = std::time::Instant::now();
                while client.send_raw(&b"SET k v\r\n".repeat(100)).is_ok() && (0..100).all(|_| client.reply().is_ok()) {
                    assert!(began.elapsed() < WAIT, "the pipeline goes on");
                }
            });
        }
        let id = added["user"]["keys"][0]["id"].as_str().expect("an id");
        let revoked = cluster[2].at_socket("DELETE", &format!("/v1/users/shop/keys/{id}"), &Value::Null);
        assert_eq!(revoked.expect(200).json()["unaware"], json!([]));
    });
    assert!(waiting.iter_mut().all(|client| replies_until_closed(client) == 0));
    for node in &cluster.nodes {
        node.ask_as(&key, "GET", "/v1/buckets", b"").expect(401);
        assert!(
            node.unauthenticated()
                .call(&format!("AUTH {key}"))
                .text()
                .starts_with("WRONGPASS")
        );
    }
    assert_eq!(
        (spared.call("SELECT 1"), spared.call("EXISTS behind")),
        (Reply::ok(), Reply::Integer(0))
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_connection_gains_a_grant_and_ends_with_one_and_a_node_that_is_cut_off_is_named_and_learns_later() {
    let cluster = Cluster::secured(&small(3));
    let key = cluster.create_user("shop", &["read:redis"]);
    let change = |body: Value| {
        cluster[0]
            .at_socket("POST", "/v1/users/shop/grants", &body)
            .expect(200)
            .json()
    };
    let [mut near, mut far] = [1, 2].map(|node| cluster[node].resp_as(&key));
    assert!(near.call("SET k v").text().starts_with("NOPERM"));
    change(json!({ "add": ["write:redis"] }));
    assert_eq!(near.call("SET k v"), Reply::ok());
    cluster[2].faults(r#"{"cut":["n1","n2"]}"#);
    assert_eq!(change(json!({ "remove": ["write:redis"] }))["unaware"], json!(["n3"]));
    assert_eq!(replies_until_closed(&mut near), 0);
    assert_eq!(far.call("PING").text(), "PONG");
    cluster[2].faults("{}");
    assert_eq!(replies_until_closed(&mut far), 0);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_password_file_is_read_again_and_a_password_that_is_gone_ends_its_connections() {
    let old = "the first long password";
    let new = "the second long password";
    let mut cluster = Cluster::configure(&small(1));
    cluster[0].give_token(TOKEN);
    cluster[0].give_file("password_file", old);
    cluster.start_all();
    let node = &cluster[0];
    let mut client = node.resp_as(old);
    assert_eq!(client.call("SET k v"), Reply::ok());
    node.ask_as(old, "GET", "/v1/users", b"").expect(403);
    node.at_socket("POST", "/v1/users", &json!({ "name": "ana", "key": old }))
        .expect(409);
    node.give_file("password_file", new);
    assert_eq!(replies_until_closed(&mut client), 0);
    assert_eq!(node.resp_as(new).call("GET k"), Reply::bulk("v"));
}

/// The node took an empty file for a broken one, and went on accepting the password.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_emptied_password_file_revokes_its_password_and_the_node_stays_secured_across_a_restart() {
    let password = "the only long password";
    let mut cluster = Cluster::configure(&small(1));
    let node = &mut cluster[0];
    node.set("join", "");
    node.give_file("password_file", password);
    node.start();
    node.await_ready();
    assert_eq!(node.resp_as(password).call("SET k v"), Reply::ok());
    node.give_file("password_file", "# revoked\n");
    let is_refused = |node: &Node| node.ask_as(password, "GET", "/v1/buckets", b"").status == 401;
    eventually("the password is revoked", WAIT, || is_refused(node));
    assert!(node.unauthenticated().call("GET k").text().starts_with("NOAUTH"));
    node.stop();
    node.start();
    node.await_ready();
    assert!(is_refused(node));
    assert!(node.unauthenticated().call("GET k").text().starts_with("NOAUTH"));
}

/// Otherwise an administrator whose key is about to be revoked could keep a request for a new one in reserve.
#[test]
fn a_request_whose_body_ends_after_the_revocation_is_refused() {
    let cluster = Cluster::secured(&small(1));
    let node = &cluster[0];
    let key = cluster.create_user("ana", &["admin"]);
    cluster.create_user("bo", &["admin"]);
    let mut late = wire::tcp(&node.http_address()).expect("it listens");
    let headers = format!("authorization: Bearer {key}\r\ntransfer-encoding: chunked\r\nexpect: 100-continue");
    write!(
        late,
        "POST /v1/users/bo/keys HTTP/1.1\r\nconnection: close\r\n{headers}\r\n\r\n"
    )
    .expect("sent");
    let mut goes_on = [0; 25];
    late.read_exact(&mut goes_on).expect("an answer");
    assert_eq!(&goes_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    node.at_socket("DELETE", "/v1/users/ana", &Value::Null).expect(200);
    let mut answer = String::new();
    late.write_all(b"0\r\n\r\n")
        .and_then(|()| late.read_to_string(&mut answer))
        .expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 401"), "{answer}");
}
