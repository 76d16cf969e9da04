//! The memcached port: when it is open, and its users.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use serde_json::json;

use crate::harness::{Cluster, Node, Reply, Settings, eventually};

/// All that the node answers before it closes the connection.
pub fn talk(node: &Node, commands: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(node.memcached_address())?;
    let mut answers = String::new();
    stream.write_all(commands.replace('|', "\r\n").as_bytes())?;
    stream.shutdown(Shutdown::Write)?;
    stream.read_to_string(&mut answers)?;
    Ok(answers.replace("\r\n", "|"))
}

/// A request of the binary protocol, whose opaque value is its opcode.
fn request(opcode: u8, extras: &[u8], key: &str, value: &str) -> Vec<u8> {
    let body = [extras, key.as_bytes(), value.as_bytes()].concat();
    let mut header = [0; 24];
    header[0] = 0x80;
    header[1] = opcode;
    header[15] = opcode;
    header[3] = key.len() as u8;
    header[4] = extras.len() as u8;
    header[11] = body.len() as u8;
    [&header[..], &body].concat()
}

/// Sends binary requests and hangs up. Returns each response's status and body, without the extras.
fn talk_binary(node: &Node, requests: &[Vec<u8>]) -> Vec<(u8, String)> {
    let mut stream = TcpStream::connect(node.memcached_address()).expect("the node takes clients");
    stream.write_all(&requests.concat()).expect("sent");
    stream.shutdown(Shutdown::Write).expect("hung up");
    let mut header = [0; 24];
    let mut responses = Vec::new();
    while stream.read_exact(&mut header).is_ok() {
        assert_eq!((header[0], header[1]), (0x81, header[15]), "{}", header.escape_ascii());
        let mut body = vec![0; u16::from_be_bytes([header[10], header[11]]).into()];
        stream.read_exact(&mut body).expect("a body");
        responses.push((
            header[7],
            String::from_utf8_lossy(&body[header[4].into()..]).into_owned(),
        ));
    }
    responses
}

#[test]
fn a_binary_client_over_the_connection_limit_gets_a_binary_refusal() {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        tables: "[memcached]\nbucket = \"strong\"\n[limits]\nconnections_max = 4",
        ..Settings::default()
    });
    // The connection that asked whether the node is ready may still count.
    let mut held = Vec::new();
    eventually("four clients are served", Duration::from_secs(10), || {
        let mut client = TcpStream::connect(cluster[0].memcached_address()).expect("the node takes clients");
        let mut answer = [0; 4];
        let asked = client
            .write_all(b"mn\r\n")
            .and_then(|()| client.read_exact(&mut answer));
        held.extend((asked.is_ok() && answer == *b"MN\r\n").then_some(client));
        held.len() == 4
    });
    // A client that is slow to send its request gets text.
    eventually("the refusal is binary", Duration::from_secs(10), || {
        let mut client = TcpStream::connect(cluster[0].memcached_address()).expect("the node takes clients");
        let mut answer = Vec::new();
        let asked = client
            .write_all(&request(0x0b, b"", "", ""))
            .and_then(|()| client.read_to_end(&mut answer));
        asked.is_ok()
            && answer.starts_with(&[0x81, 0x0b, 0, 0, 0, 0, 0, 0x85])
            && answer.ends_with(b"Too many open connections")
    });
    let told = talk(&cluster[0], "").expect("an answer");
    assert_eq!(told, "ERROR Too many open connections|");
}

/// The `set` that shows a key was taken for an ordinary one, and stored the key where every client could read it.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_text_client_authenticates_although_anonymous_clients_are_allowed() {
    let mut cluster = Cluster::secured(&Settings {
        nodes: 1,
        tables: "[memcached]\nbucket = \"strong\"",
        ..Settings::default()
    });
    let key = cluster.create_user("ann", &["read:strong"]);
    let password = "an old password!";
    let bob = json!({ "name": "bob", "grants": ["read:strong"], "key": password });
    cluster[0].at_socket("POST", "/v1/users", &bob).expect(201);
    cluster[0].stop();
    cluster[0].set("allow", "[\"anonymous\"]");
    cluster[0].start();
    cluster[0].await_ready();
    let said = |commands: &str| talk(&cluster[0], commands).expect("an answer");
    let digest = format!("set sum 0 0 68|sha {}|", "0".repeat(64));
    eventually("items are stored", Duration::from_secs(20), || {
        said(&format!("set k 0 0 3|a b|{digest}")) == "STORED|STORED|"
    });
    let showing = |value: &str| said(&format!("set auth 0 0 {}|{value}|get auth|delete k|", value.len()));
    for value in [format!("ann {key}"), format!("bob {password}")] {
        let answers = showing(&value);
        assert!(answers.starts_with("STORED|END|CLIENT_ERROR NOPERM "), "{answers}");
    }
    assert_eq!(
        showing("bob a-mistyped-pasword"),
        "CLIENT_ERROR authentication failure|"
    );
    let many_typos = "0123456789x".repeat(4);
    for wrong in [password, &"0".repeat(64), &key[..16], &format!("'{key}'"), &many_typos] {
        assert_eq!(showing(&format!("ann {wrong}")), "CLIENT_ERROR authentication failure|");
    }
    for value in [format!("svc:ann {key}"), format!("ann {key}\n"), format!("ann  {key} ")] {
        assert_eq!(showing(&value), "CLIENT_ERROR authentication failure|");
    }
    let wrapped = format!("ann {}\n{}", &key[..40], &key[40..]);
    for value in [
        format!("ann:{key}"),
        format!("ann {key} x"),
        format!("ann {key}\0"),
        wrapped,
    ] {
        assert_eq!(showing(&value), "CLIENT_ERROR authentication failure|");
    }
    assert!(showing(&key).starts_with("STORED|END|CLIENT_ERROR NOPERM "));
    assert_eq!(said("get auth|"), "END|");
    // Text that is nobody's key is an item, and its client keeps the rights of anonymous ones.
    assert_eq!(
        showing("bob is on holiday now"),
        "STORED|VALUE auth 0 21|bob is on holiday now|END|DELETED|"
    );
    // A digest looks like a key, but no user has that name.
    assert_eq!(said(&digest), "STORED|");
    assert_eq!(said("set k 0 0 25|default configuration_one|"), "STORED|");

    // Release 0.3.0 stored these values, and none can be a mistyped key of a user who has only keys that Torc made.
    let signer = json!({ "name": "cy", "grants": ["read:strong"], "key": "c".repeat(64), "sigv4": true });
    cluster[0].at_socket("POST", "/v1/users", &signer).expect(201);
    let time = "2027-01-02T10:00:00Z";
    for word in [
        time,
        "550e8400-e29b-41d4-a716-446655440000",
        "0123456789abcdex",
        &many_typos[1..],
    ] {
        for value in [format!("ann {word}"), format!("cy {word}")] {
            let stored = format!("STORED|VALUE auth 0 {}|{value}|END|", value.len());
            assert!(showing(&value).starts_with(&stored), "{value}");
        }
    }
    let second = json!({ "key": "a-password-of-her-own" });
    cluster[0].at_socket("POST", "/v1/users/ann/keys", &second).expect(201);
    assert_eq!(showing(&format!("ann {time}")), "CLIENT_ERROR authentication failure|");
}

/// A node that allows anonymous clients, and the key of its user `ann`.
fn with_anonymous_clients() -> (Cluster, String) {
    let mut cluster = Cluster::secured(&Settings {
        nodes: 1,
        tables: "[memcached]\nbucket = \"strong\"",
        ..Settings::default()
    });
    let key = cluster.create_user("ann", &["read:strong"]);
    cluster[0].stop();
    cluster[0].set("allow", "[\"anonymous\"]");
    cluster[0].start();
    cluster[0].await_ready();
    eventually("items are stored", Duration::from_secs(20), || {
        first_set(&cluster[0], "v") == "STORED|"
    });
    (cluster, key)
}

fn first_set(node: &Node, value: &str) -> String {
    talk(node, &format!("set k 0 0 {}|{value}|", value.len())).expect("an answer")
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_key_with_a_typo_is_no_item_but_a_digest_in_its_place_is() {
    let (cluster, _) = with_anonymous_clients();
    let key = "0123456789abcdef".repeat(4);
    cluster[0]
        .at_socket("POST", "/v1/users/ann/keys", &json!({ "key": key }))
        .expect(201);
    let mut typos = vec![
        key.to_uppercase(),
        format!("10{}", &key[2..]),
        format!("{}fe", &key[..62]),
    ];
    for at in [0, 30, 63] {
        typos.extend(["", "7", "x", " "].map(|typed| format!("{}{typed}{}", &key[..at], &key[at + 1..])));
        typos.push(format!("{}7{}", &key[..at], &key[at..]));
    }
    let longest = format!("{}::::::::KEY", "n".repeat(64));
    let answer = |form: &str, key: &str| first_set(&cluster[0], &form.replace("KEY", key));
    let failure = "CLIENT_ERROR authentication failure|";
    for form in ["KEY", "'KEY'", "ann:KEY", "annKEY", "no-such-user KEY"] {
        for typo in &typos {
            assert_eq!(answer(form, typo), failure, "{form}: {typo}");
        }
        assert_eq!(answer(form, &"5e".repeat(32)), "STORED|", "{form}");
    }
    for form in [&longest, "ann KEY # production", "ann:KEY # production"] {
        assert_eq!(answer(form, &key), failure, "{form}");
    }
    assert_eq!(answer("ann KEY", &"0123 4567 89ab cdef ".repeat(4)), failure);
    for document in [&format!("n{longest}"), "n:::::::::KEY", r#"{"password":"KEY"}"#] {
        assert_eq!(answer(document, &key), "STORED|", "{document}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_first_set_counts_as_one_wrong_key_at_most() {
    let (cluster, key) = with_anonymous_clients();
    let digest = "5e".repeat(32);
    let wrong_keys = || {
        cluster[0]
            .get("/metrics")
            .metric(r#"torc_access_refusals_total{reason="wrong_key"}"#) as u64
    };
    for (value, count) in [
        (format!("ann '{digest}'"), 1),
        (format!("ann {digest} x"), 1),
        (format!("ann:{digest}"), 1),
        (format!("ann:{}", &key[1..]), 1),
        (format!("ann {key}"), 0),
        ("ann is here".into(), 0),
    ] {
        let before = wrong_keys();
        first_set(&cluster[0], &value);
        assert_eq!(wrong_keys() - before, count, "{value}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_port_opens_by_a_setting_and_serves_users_by_their_grants() {
    let mut cluster = Cluster::secured(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    assert!(talk(&cluster[0], "version|").is_err());
    cluster[0].stop();
    cluster[0].set("memcached.bucket", "\"strong\"");
    cluster[0].start();
    cluster[0].await_ready();
    let [writer, reader] = [("writer", "write:strong"), ("reader", "read:strong")].map(|(name, grant)| {
        let key = cluster.create_user(name, &[grant]);
        (
            format!("set auth 0 0 {}|{name} {key}|", name.len() + 1 + key.len()),
            key,
        )
    });
    let said = |commands: &str| talk(&cluster[0], commands).expect("an answer");
    eventually("it is stored", Duration::from_secs(20), || {
        said(&format!("{}set k 7 0 1|v|", writer.0)) == "STORED|STORED|"
    });
    assert!(said("get k|").starts_with("CLIENT_ERROR unauthenticated"));
    assert_eq!(
        said("set auth 0 0 8|writer x|get k|"),
        "CLIENT_ERROR authentication failure|"
    );
    let answers = said(&format!("{}get k|flush_all|stats|", reader.0));
    assert!(
        answers.starts_with("STORED|VALUE k 7 1|v|END|CLIENT_ERROR NOPERM ")
            && answers.ends_with("STAT curr_items 1|END|"),
        "{answers}"
    );
    let plain = |user: &str, key: &str| request(0x21, b"", "PLAIN", &format!("\0{user}\0{key}"));
    let get = request(0x00, b"", "k", "");
    let set = request(0x01, &[0; 8], "a key", "w");
    let statuses = |requests: &[Vec<u8>]| Vec::from_iter(talk_binary(&cluster[0], requests).iter().map(|it| it.0));
    assert_eq!(
        statuses(&[get.clone(), plain("writer", &reader.1), get.clone()]),
        [0x20, 0x20]
    );
    assert_eq!(
        statuses(&[plain("reader", &reader.1), get.clone(), set.clone()]),
        [0, 0, 0x20]
    );
    assert_eq!(
        talk_binary(
            &cluster[0],
            &[plain("writer", &writer.1), set, get, request(0x0c, b"", "a key", "")]
        ),
        ["Authenticated", "", "v", "a keyw"].map(|body| (0, body.to_owned()))
    );
    assert!(!cluster[0].log().contains(&reader.1));
    let mut redis = cluster[0].resp_as(&reader.1);
    assert_eq!(
        [redis.call("SELECT 1"), redis.call("GET k")],
        [Reply::ok(), Reply::bulk("v")]
    );
}
