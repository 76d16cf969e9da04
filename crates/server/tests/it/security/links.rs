//! Links between secured nodes: who gets one, the rotation of the token, and what a removed node is told.

use std::io::{Read, Write};

use bytes::BytesMut;
use serde_json::{Value, json};
use torc_core::base::features;
use torc_core::cluster::Member;
use torc_core::cluster::handshake::{Hello, PROTOCOL, Reply as PeerReply};
use torc_core::model::seal::Seals;
use torc_core::protocol::wire::{Frame, FrameDecoder, encode_hello_frame};

use super::authority::Authority;
use super::{OTHER_TOKEN, WAIT, await_log, small};
use crate::harness::{Cluster, Load, Node, Reply, TOKEN, done, eventually, wire};

fn tokens(node: &Node) -> Value {
    node.json("/v1/security")["tokens"].clone()
}

fn is_linked_to_all(cluster: &Cluster, node: usize) -> bool {
    let others = cluster.nodes.iter().filter(|other| other.is_running());
    others
        .map(|other| cluster[node].get(&format!("/healthz?node={}", other.name)))
        .all(|answer| answer.status == 200)
}

fn give_certificate(node: &Node, trusted: &Authority, issuer: &Authority, name: &str) {
    let issued = issuer.issue(name);
    node.give_file("tls.peer_ca_file", &format!("{}{}", trusted.pem, issuer.pem));
    node.give_file("tls.peer_cert_file", &issued.certificate);
    node.give_file("tls.peer_key_file", &issued.key);
    node.set("tls.peer_name", &format!("{name:?}"));
}

/// Starts one more node, which must stay out. It and the first member must both say why.
fn stays_out(cluster: &mut Cluster, prepare: impl Fn(&Node), its_words: &str, members_words: &str) {
    // A member logs one caller in ten seconds.
    cluster[0].stop();
    cluster[0].start();
    cluster[0].await_ready();
    let caller = cluster.add();
    prepare(caller);
    caller.start();
    await_log(caller, its_words);
    caller.ask_as("", "GET", "/healthz", b"").expect(200);
    caller.stop();
    await_log(&cluster[0], members_words);
    assert_eq!(cluster[0].members("name"), ["n1"]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_with_another_token_or_none_stays_out_and_both_ends_say_why() {
    let mut cluster = Cluster::secured(&small(1));
    let theirs = "comes from another token than this node's";
    let ours = "does not trust this node's token";
    stays_out(&mut cluster, |node| node.give_token(OTHER_TOKEN), theirs, ours);
    // It trusts the member, so it is the member that refuses.
    stays_out(
        &mut cluster,
        |node| node.give_token(&format!("{OTHER_TOKEN}\n{TOKEN}")),
        ours,
        theirs,
    );
    stays_out(
        &mut cluster,
        |_| {},
        "it takes only TLS; give this node",
        "it speaks plain text",
    );
    let lax = |node: &Node| {
        node.give_token(OTHER_TOKEN);
        node.set("allow", "[\"plain_peers\"]");
    };
    stays_out(&mut cluster, lax, theirs, ours);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_secured_node_tells_nothing_to_a_node_that_it_calls_without_trusting_it() {
    let mut cluster = Cluster::start(&small(1));
    stays_out(
        &mut cluster,
        |node| node.give_token(TOKEN),
        "of a node with a `token_file`?",
        "this node has none",
    );
}

#[test]
#[ignore = "needs OpenSSL: cargo xtask ci tests"]
fn a_caller_without_a_certificate_gets_no_reply_and_one_without_tls_nothing_of_the_cluster() {
    let cluster = Cluster::secured(&small(1));
    let hello = Hello {
        cluster: "torc".into(),
        member: Member {
            address: "127.0.0.1:1".into(),
            features: features::ALL,
            ..Member::named("n9")
        },
        version: PROTOCOL,
        seals: Seals::public().fingerprint(),
        is_tls_only: true,
        process: 1,
        standing: None,
        to: None,
    };
    let mut frame = BytesMut::new();
    encode_hello_frame(&hello, &mut frame).expect("short");
    let mut plain = wire::tcp(&cluster[0].peer_address()).expect("it listens");
    let mut answer = Vec::new();
    plain
        .write_all(&frame)
        .and_then(|()| plain.read_to_end(&mut answer))
        .expect("it hangs up");
    let reply = FrameDecoder::new().next_frame(&mut answer[..].into());
    assert!(
        matches!(&reply, Ok(Some(Frame::Reply(reply))) if matches!(**reply, PeerReply::Wait(_))),
        "{reply:?}"
    );

    // This caller verifies nothing, and shows no certificate or one of its own.
    let issued = Authority::new(cluster.dir.path(), "stranger").issue("peer.torc.invalid");
    let own = cluster.dir.path().join("own.pem");
    let input = cluster.dir.path().join("hello");
    std::fs::write(&own, issued.certificate + &issued.key)
        .and(std::fs::write(&input, &frame))
        .expect("written");
    for (shown, alert) in [
        (vec![], "certificate required"),
        (vec!["-cert".into(), own], "unknown ca"),
    ] {
        let mut openssl = std::process::Command::new("openssl");
        openssl.args(["s_client", "-quiet", "-servername", "peer.torc.invalid", "-connect"]);
        openssl
            .arg(cluster[0].peer_address())
            .args(shown)
            .stdin(std::fs::File::open(&input).expect("there"));
        let output = openssl.output().expect("openssl starts");
        assert!(
            output.stdout.is_empty() && String::from_utf8_lossy(&output.stderr).contains(alert),
            "{output:?}"
        );
    }
    assert_eq!(cluster[0].members("name"), ["n1"]);
}

#[test]
#[ignore = "needs OpenSSL: cargo xtask ci tests"]
fn with_an_own_authority_both_ends_need_the_name_and_a_token_counts_beside_it() {
    let mut cluster = Cluster::configure(&small(1));
    let [own, foreign] = ["own", "foreign"].map(|name| Authority::new(cluster.dir.path(), name));
    give_certificate(&cluster[0], &own, &own, "peers.test");
    cluster.start_all();
    cluster.create_root();
    let named = |node: &Node| give_certificate(node, &own, &own, "web.test");
    stays_out(
        &mut cluster,
        named,
        "this `tls.peer_name`?",
        "'web.test', which is not this node's `tls.peer_name`",
    );
    let signed = |node: &Node| give_certificate(node, &own, &foreign, "peers.test");
    stays_out(
        &mut cluster,
        signed,
        "is not signed by its `tls.peer_ca_file`",
        "not signed by this node's",
    );

    // It asks for the right name, and shows a certificate that the authority has signed for another.
    let issued = own.issue("web.test");
    let shown = cluster.dir.path().join("web.pem");
    std::fs::write(&shown, issued.certificate + &issued.key).expect("written");
    let mut openssl = std::process::Command::new("openssl");
    openssl.args([
        "s_client",
        "-quiet",
        "-servername",
        "peers.test",
        "-connect",
        &cluster[0].peer_address(),
        "-cert",
    ]);
    let output = openssl
        .arg(shown)
        .stdin(std::process::Stdio::null())
        .output()
        .expect("openssl starts");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("bad certificate"),
        "{output:?}"
    );

    let both = cluster.add();
    give_certificate(both, &own, &own, "peers.test");
    both.give_token(TOKEN);
    both.start();
    both.await_ready();
    assert_eq!(cluster[0].members("name"), ["n1", "n4"]);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_token_is_rotated_under_load_and_the_old_one_then_makes_no_link() {
    let mut cluster = Cluster::secured(&small(3));
    let old = tokens(&cluster[0])[0].clone();
    let load = Load::start("default", [&cluster[0], &cluster[1]]);
    let round = |lines: String, count: usize, is_old_first: bool| {
        cluster.nodes.iter().for_each(|node| node.give_token(&lines));
        eventually("all have read their files", WAIT, || {
            let is_read =
                |found: Value| found.as_array().map(Vec::len) == Some(count) && (found[0] == old) == is_old_first;
            cluster.nodes.iter().map(tokens).all(is_read)
        });
        load.await_writes(200);
    };
    round(format!("{TOKEN}\n{OTHER_TOKEN}\n"), 2, true);
    assert!(!cluster[0].log().contains("a link is made anew"));
    round(format!("{OTHER_TOKEN}\n{TOKEN}\n"), 2, false);
    round(format!("{OTHER_TOKEN}\n"), 1, false);
    load.finish().check(&cluster[2], "r=all");
    assert!(
        cluster
            .nodes
            .iter()
            .any(|node| node.log().contains("this node has a new certificate"))
    );
    eventually("all are linked", WAIT, || {
        (0..3).all(|node| is_linked_to_all(&cluster, node))
    });

    // Deleting a token closes the links that rest on it. A file that is broken changes nothing.
    cluster[0].give_token(TOKEN);
    cluster[1].give_token("not a token");
    await_log(&cluster[0], "no longer trusted");
    await_log(&cluster[1], "what it held before stays in force");
    await_log(&cluster[1], "line 1 is no token");
    eventually("n1 is cut off", WAIT, || {
        cluster[1].get("/healthz?node=n1").status == 503
    });
    assert_eq!(cluster[1].get("/metrics").metric("torc_security_files_broken"), 1.0);
    cluster[1]
        .ask("PUT", "/v1/kv/default/k?strict=true", &[], b"v")
        .expect(204);
    cluster[0].stop();
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_removed_node_is_told_so_and_gets_none_of_the_later_secrets() {
    let mut cluster = Cluster::secured(&small(4));
    cluster[3].kill();
    let mut remove = std::process::Command::new(crate::harness::TORC);
    remove.arg(format!("--addr=unix:{}", cluster[0].admin_socket().display()));
    done(
        &remove
            .args(["cluster", "remove", "n4", "--yes"])
            .output()
            .expect("torc starts"),
    );
    cluster.create_user("made-afterwards", &[]);
    cluster[3].start();
    assert!(!cluster[3].await_end().success());
    assert!(
        cluster[3].log().contains("was removed from cluster"),
        "{}",
        cluster[3].log()
    );
    let mut grep = std::process::Command::new("grep");
    let found = grep
        .args(["-rlD", "skip", "made-afterwards"])
        .args([&cluster[0].dir, &cluster[3].dir])
        .output();
    let found = String::from_utf8_lossy(&found.expect("grep starts").stdout).into_owned();
    assert!(found.contains("/n1/") && !found.contains("/n4/"), "{found}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn clients_authenticate_without_a_majority_and_two_wiped_nodes_of_three_return() {
    let mut cluster = Cluster::secured(&small(3));
    let key = cluster.create_user("shop", &["write:default", "write:redis"]);
    let ca = cluster.ca();
    let context = cluster[1]
        .ask("PUT", "/v1/kv/default/k?w=all", &[], b"v")
        .expect(204)
        .context()
        .to_owned();
    cluster.kill_all();
    cluster[0].start();
    eventually("n1 serves alone", WAIT, || {
        wire::tls(&cluster[0].resp_address(), &ca).is_ok()
    });
    assert_eq!(
        cluster[0].tls_resp_as(&ca, &key).call("PING"),
        Reply::Simple("PONG".into())
    );
    cluster[0]
        .ask_as(&key, "GET", "/v1/kv/default/k?r=one", b"")
        .expect(200);
    cluster[0]
        .at_socket("POST", "/v1/users", &json!({ "name": "late" }))
        .expect(503);
    for node in [1, 2] {
        std::fs::remove_dir_all(&cluster[node].dir).expect("wiped");
        cluster[node].start();
    }
    cluster.await_ready();
    for node in [1, 2] {
        assert_eq!(cluster[node].tls_resp_as(&ca, &key).call("SET a b"), Reply::ok());
        assert_eq!(
            cluster[node]
                .ask_as(&key, "GET", "/v1/kv/default/k", b"")
                .expect(200)
                .text(),
            "v"
        );
    }
    // The secret that the founder has drawn came with the snapshot.
    cluster[2]
        .ask("PUT", "/v1/kv/default/k", &[("torc-context", &context)], b"w")
        .expect(204);
    assert!(!cluster[2].log().contains("`secret` is not set"));
}
