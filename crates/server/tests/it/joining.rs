//! How nodes get into a cluster, and how they find it again.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::BytesMut;
use rustix::process::Signal;
use torc_core::base::features;
use torc_core::base::id::NodeId;
use torc_core::cluster::handshake::{Hello, PROTOCOL, Reply as PeerReply, Standing};
use torc_core::cluster::{Command, Member, Snapshot};
use torc_core::model::seal::Seals;
use torc_core::protocol::wire::{Frame, FrameDecoder, encode_hello_frame, encode_reply_frame};

use crate::harness::{Cluster, Node, Reply, Settings, done, err, eventually, torc, torc_with};

const WAIT: Duration = Duration::from_secs(60);
const KEYS: usize = 40;

fn small(nodes: u16) -> Settings<'static> {
    Settings {
        nodes,
        top: "partitions = 8",
        ..Settings::default()
    }
}

fn written(nodes: u16) -> Cluster {
    let cluster = Cluster::start(&small(nodes));
    for at in 0..KEYS {
        cluster[0]
            .ask("PUT", &format!("/v1/kv/default/k{at}?w=all"), &[], b"v")
            .expect(204);
    }
    cluster
}

fn has_all(node: &Node, r: &str) {
    for at in 0..KEYS {
        node.get(&format!("/v1/kv/default/k{at}?r={r}")).expect(200);
    }
}

fn settle(cluster: &Cluster, at: usize) {
    done(&torc_with(cluster, at, &["cluster", "wait", "--timeout", "60"], b""));
}

fn remove(cluster: &Cluster, name: &str) {
    eventually("the node is away and can be removed", WAIT, || {
        let change_request = format!(r#"{{"remove":["{name}"]}}"#);
        cluster[0]
            .ask("POST", "/v1/cluster/changes", &[], change_request.as_bytes())
            .status
            == 200
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn founders_wait_for_one_another_and_say_for_whom() {
    let mut cluster = Cluster::configure(&small(3));
    cluster[0].start();
    cluster[1].start();
    let missing = cluster[2].peer_address();
    eventually("the log names n3's address", WAIT, || {
        cluster[0].log().contains(&missing)
    });
    cluster[0].get("/healthz").expect(200);
    assert!(cluster[0].get("/readyz").expect(503).text().contains(&missing));
    assert!(matches!(cluster[0].resp().call("PING"), Reply::Error(told) if told.starts_with("LOADING")));
    cluster[0].stop();
    cluster[0].start();
    cluster[2].start();
    cluster.await_ready();
    assert!(cluster[0].log().contains("members=3"), "it has founded with all three");
    cluster[0].ask("PUT", "/v1/kv/default/k?w=3", &[], b"v").expect(204);
    eventually("the log says that it is ready", WAIT, || {
        cluster[0].log().contains("the node is ready")
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_lone_founder_is_joined_by_two_and_can_rebuild_from_them_without_join() {
    let mut cluster = written(1);
    cluster.add().start();
    cluster.add().start();
    cluster.await_ready();
    settle(&cluster, 0);
    cluster[0].stop();
    has_all(&cluster[2], "2");
    cluster[0].start_with(&["--join=", "--rebuild=always"]);
    cluster[0].await_ready();
    cluster[0].faults(r#"{"cut":["n2","n3"]}"#);
    has_all(&cluster[0], "1");

    // With an empty directory it founded a second cluster, although its peers kept calling.
    cluster[0].stop();
    std::fs::remove_dir_all(&cluster[0].dir).expect("its directory");
    cluster[0].start_with(&["--join="]);
    cluster[0].await_ready();
    has_all(&cluster[0], "3");
}

/// It stayed a cluster of its own without a word, and took writes that the others never saw.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_has_founded_alone_says_that_its_join_has_no_effect() {
    let mut cluster = Cluster::configure(&small(2));
    let own = cluster[0].peer_address();
    let other = cluster[1].peer_address();
    // What the log, the status and the check say of `join`.
    let mut told_with = |join: &str| {
        let join = format!("--join={join}");
        let node = &mut cluster[0];
        let logged = node.log().len();
        node.start_with(&[&join]);
        node.await_ready();
        let status = node.json("/v1/status")["warnings"].to_string();
        node.stop();
        let log = node.log().split_off(logged);
        let config = node.config.display().to_string();
        let check = torc(&cluster, &["serve", "--check", "--config", &config, &join]);
        done(&check);
        [log, status, err(&check)]
    };
    for alone in [String::new(), own.replace("127.0.0.1", "localhost")] {
        for told in told_with(&alone) {
            assert!(!told.contains("`join`"), "{told}");
        }
    }
    for told in told_with(&other) {
        assert!(told.contains(&other) && told.contains("empty its directory"), "{told}");
    }
    // The others have the same list, and will come to this node.
    for told in told_with(&format!("{own},{other}")) {
        assert!(told.contains("yet to join") && !told.contains("empty"), "{told}");
    }
    cluster.start_all();
    let warnings = cluster[0].json("/v1/status")["warnings"].to_string();
    assert!(!warnings.contains("`join`"), "{warnings}");
}

/// It went on serving next to the cluster that it was meant for, and granted that one's locks a second time.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_sole_member_does_not_serve_once_its_join_has_answered_for_another_cluster_and_keeps_its_data() {
    let mut cluster = Cluster::configure(&small(2));
    let [lone, other] = &mut cluster.nodes[..] else {
        panic!("two nodes")
    };
    let address = other.peer_address();
    let join = format!("--join={address}");
    let serves = |node: &mut Node, flag: &str| {
        node.start_with(&[flag]);
        node.await_ready();
    };
    let ends = |node: &mut Node| {
        assert_eq!(node.await_end().code(), Some(1));
        let words = node.last_words();
        assert!(words.contains(&address) && words.contains("without `join`"), "{words}");
    };
    let refuses_to_start = |node: &mut Node| {
        let logged = node.log().len();
        node.start_with(&[&join]);
        ends(node);
        assert!(!node.log()[logged..].contains("the node serves"));
    };
    serves(lone, "--join=");
    lone.ask("PUT", "/v1/kv/strong/k", &[], b"v").expect(204);
    lone.stop();
    // The address is silent at first, and then answers.
    serves(lone, &join);
    serves(other, "--join=");
    ends(lone);
    other.stop();
    refuses_to_start(lone);

    serves(lone, "--join=");
    assert_eq!(lone.get("/v1/kv/strong/k").expect(200).text(), "v");
    lone.stop();
    serves(other, "--join=");
    refuses_to_start(lone);

    // The other node was the mistake. Emptied, it joins this one.
    other.stop();
    std::fs::remove_dir_all(&other.dir).expect("its directory");
    other.start_with(&[&format!("--join={}", lone.peer_address())]);
    eventually("it waits for a cluster", WAIT, || {
        other.log().contains("has no cluster yet")
    });
    serves(lone, &join);
    other.await_ready();
    assert_eq!(other.get("/v1/kv/strong/k").expect(200).text(), "v");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_wiped_first_node_founds_no_second_cluster() {
    let mut cluster = written(3);
    cluster.stop_all();
    std::fs::remove_dir_all(&cluster[0].dir).expect("its directory");
    cluster[0].start();
    eventually("it waits", WAIT, || cluster[0].log().contains("no cluster yet"));
    cluster[1].start();
    cluster[2].start();
    cluster.await_ready();
    has_all(&cluster[0], "3");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_does_not_fit_is_told_why_and_is_no_member() {
    let mut cluster = Cluster::start(&small(1));
    let node = cluster.add();
    let valid = std::fs::read_to_string(&node.config).expect("its configuration");
    for (text, words) in [
        (format!("cluster = \"other\"\n{valid}"), "the cluster is called 'torc'"),
        (
            format!("secret = \"a long and secret text\"\n{valid}"),
            "the same `secret`",
        ),
        (valid.replace("\"n2\"", "\"n1\""), "the name 'n1' is taken"),
    ] {
        std::fs::write(&node.config, text).expect("a configuration");
        node.start();
        assert_eq!(node.await_end().code(), Some(1));
        assert!(node.log().contains(words), "{words}");
    }
    assert_eq!(cluster[0].members("name"), ["n1"]);
    // The directory is as good as a new one, under any name.
    std::fs::write(&cluster[1].config, valid).expect("a configuration");
    cluster[1].start();
    cluster.await_ready();
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_at_another_address_is_found_there() {
    let mut cluster = written(3);
    cluster[1].stop();
    cluster[1].base_port += 50;
    let port = cluster[1].base_port;
    cluster[1].start_with(&["--join=", "--base-port", &port.to_string(), "--advertise", "localhost"]);
    cluster[1].await_ready();
    for node in &cluster.nodes {
        eventually("the ring has its address", WAIT, || {
            node.members("base_port")[1] == port
        });
        assert_eq!(node.members("host")[1], "localhost");
        has_all(node, "3");
    }
}

/// A node was moved, and its old machine started again. The two took the links from one another many times a second.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_second_process_of_a_member_is_kept_out_while_the_first_is_connected() {
    let mut cluster = written(3);
    cluster[0].stop();
    let mut twin = Node::new("twin", cluster[0].base_port + 50, cluster.dir.path());
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .args([&cluster[0].dir, &twin.dir])
        .status();
    assert!(copied.is_ok_and(|status| status.success()));
    std::fs::copy(&cluster[0].config, &twin.config).expect("a file of this test");
    cluster[0].start();
    cluster.await_ready();
    let port = twin.base_port.to_string();
    let dir = twin.dir.display().to_string();
    let links_ended = || cluster[0].log().matches("the connection to a peer ended").count();
    let before = links_ended();
    twin.start_with(&["--base-port", &port, "--dir", &dir]);
    eventually("it is told why", Duration::from_secs(20), || {
        twin.log().contains("another process is connected as 'n1'")
    });
    assert!(twin.get("/readyz").text().contains("another process"));
    assert_eq!(links_ended(), before);
    has_all(&cluster[1], "3");
}

/// Only the node that was called looked at the version. So the first node of an upgrade linked to any older one.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_does_not_believe_the_reply_of_a_release_that_is_too_old() {
    let mut cluster = Cluster::configure(&small(2));
    let listener = std::net::TcpListener::bind(cluster[0].peer_address()).expect("a port of this test");
    let old = Hello {
        cluster: "torc".into(),
        member: Member::named("n1"),
        version: 1,
        seals: Seals::public().fingerprint(),
        is_tls_only: false,
        process: 1,
        standing: None,
        to: None,
    };
    let mut frame = BytesMut::new();
    encode_reply_frame(&PeerReply::NoCluster(old, None), &mut frame).expect("short");
    cluster[1].start();
    eventually("it is told why", Duration::from_secs(20), || {
        let (mut called, _) = listener.accept().expect("the node calls");
        called.write_all(&frame).expect("it is short");
        called.read_to_end(&mut Vec::new()).expect("the node hangs up");
        cluster[1].log().contains("too old to serve beside this one")
    });
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_removed_node_that_returns_is_told_why_and_can_join_as_a_new_member() {
    let mut cluster = written(4);
    let id = cluster[0].members("id")[3].clone();
    cluster[3].kill();
    remove(&cluster, "n4");
    for starts in 1..=2 {
        cluster[3].start();
        assert_eq!(cluster[3].await_end().code(), Some(1));
        assert_eq!(cluster[3].log().matches("was removed from cluster").count(), starts);
    }
    assert_eq!(
        cluster[3].log().matches("the node serves").count(),
        2,
        "the last start knew it at once"
    );
    settle(&cluster, 0);
    cluster[3].start_with(&["--rebuild=always"]);
    cluster[3].await_ready();
    assert_ne!(cluster[3].members("id")[3], id);
    has_all(&cluster[3], "2");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_is_removed_while_it_is_cut_off_ends_once_it_hears_the_others() {
    let mut cluster = Cluster::start(&small(4));
    cluster[3].faults(r#"{"cut":["n1","n2","n3"]}"#);
    remove(&cluster, "n4");
    cluster[3].faults("{}");
    assert_eq!(cluster[3].await_end().code(), Some(1));
    assert!(cluster[3].log().contains("was removed from cluster"));
}

/// The others dropped their links to it while it still took requests: those failed, or were left in doubt.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_leaves_answers_every_request_that_it_takes_and_ends_with_0() {
    let mut cluster = Cluster::start(&small(4));
    let clients: Vec<_> = (0..4)
        .map(|client| {
            let mut resp = cluster[3].resp();
            std::thread::spawn(move || {
                let replies = std::iter::from_fn(|| resp.try_call(&[b"SET", &[client], b"v"]).ok());
                replies
                    .filter(|reply| *reply != Reply::ok())
                    .take(3)
                    .collect::<Vec<_>>()
            })
        })
        .collect();
    done(&torc(&cluster, &["cluster", "leave", "n4", "--yes"]));
    assert_eq!(cluster[3].await_end().code(), Some(0));
    for client in clients {
        assert_eq!(client.join().expect("no panic"), []);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_leaver_whose_removal_is_not_decided_takes_clients_again() {
    let mut cluster = Cluster::start(&small(4));
    done(&torc(&cluster, &["cluster", "leave", "n4", "--yes", "--no-wait"]));
    let address = cluster[3].resp_address();
    let is_open = || TcpStream::connect(&address).is_ok();
    eventually("n4 closes its ports", WAIT, || !is_open());
    cluster.nodes[..3].iter_mut().for_each(Node::kill);
    eventually("n4 opens them again", WAIT, is_open);
    assert_eq!(cluster[3].resp().call("SELECT 0"), Reply::ok());
    cluster[3].get("/v1/status").expect(200);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_knows_no_present_member_catches_up() {
    let mut cluster = Cluster::start(&small(2));
    // Then two nodes are enough, and n1 may leave.
    for bucket in ["default", "redis", "strong"] {
        cluster[0]
            .ask("DELETE", &format!("/v1/buckets/{bucket}"), &[], b"")
            .expect(204);
    }
    cluster.make_bucket("pairs", r#"{"n":2}"#);
    cluster[0].ask("PUT", "/v1/kv/pairs/k?w=2", &[], b"v").expect(204);
    cluster[1].stop();
    cluster.add().start();
    cluster[2].await_ready();
    eventually("n3 votes", WAIT, || cluster[0].members("voter")[2] == true);
    done(&torc(&cluster, &["cluster", "leave", "n1", "--yes", "--no-wait"]));
    assert!(cluster[0].await_end().success());
    cluster[1].start();
    cluster[1].await_ready();
    assert_eq!(cluster[1].members("name"), ["n2", "n3"]);
    cluster[1].get("/v1/kv/pairs/k?r=2").expect(200);
}

/// Sends a frame to a node's peer port, and gives the frame that comes back.
fn say(node: &Node, frame: &[u8]) -> Option<Frame> {
    let mut stream = TcpStream::connect(node.peer_address()).expect("the node takes peers");
    stream.write_all(frame).expect("it is short");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).expect("the node hangs up");
    FrameDecoder::new()
        .next_frame(&mut answer[..].into())
        .expect("a sound frame")
}

/// 64 sockets that said nothing took all places for callers. Members and joining nodes were closed unheard.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn sockets_that_say_nothing_keep_no_caller_out() {
    let mut cluster = Cluster::configure(&small(2));
    let hello = Hello {
        cluster: "another".into(),
        member: Member::named("n9"),
        version: PROTOCOL,
        seals: Seals::public().fingerprint(),
        is_tls_only: false,
        process: 1,
        standing: None,
        to: None,
    };
    let mut frame = BytesMut::new();
    encode_hello_frame(&hello, &mut frame).expect("short");
    let crowd = |address: &str| Vec::from_iter((0..150).map(|_| TcpStream::connect(address).expect("it listens")));
    let is_heard = |node: &Node| {
        // All of them wait to be accepted at once, and the caller is in their midst.
        node.signal(Signal::STOP);
        let _before = crowd(&node.peer_address());
        let mut caller = TcpStream::connect(node.peer_address()).expect("it listens");
        caller.write_all(&frame).expect("it is short");
        let _after = crowd(&node.peer_address());
        node.signal(Signal::CONT);
        matches!(caller.read(&mut [0]), Ok(1))
    };
    cluster[0].start();
    eventually("n1 listens", WAIT, || cluster[0].log().contains("no cluster yet"));
    assert!(is_heard(&cluster[0]), "by a node without a cluster");
    let _clients = crowd(&cluster[0].http_address());
    cluster[0].get("/healthz").expect(200);
    cluster[1].start();
    cluster.await_ready();
    assert!(is_heard(&cluster[0]), "by a member");
}

/// This caller knows more than an outsider would: the cluster has no secret, so it can get a true snapshot to forge.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_caller_cannot_end_a_node_by_saying_that_it_was_removed() {
    let mut cluster = Cluster::start(&small(2));
    cluster[1].stop();
    let member = |name, port| Member {
        address: format!("127.0.0.1:{port}").into(),
        features: features::ALL,
        ..Member::named(name)
    };
    let greet = |hello: &Hello| {
        let mut frame = BytesMut::new();
        encode_hello_frame(hello, &mut frame).expect("short");
        say(&cluster[0], &frame)
    };
    let mut hello = Hello {
        cluster: "torc".into(),
        member: member("n2", cluster[1].base_port),
        version: PROTOCOL,
        seals: Seals::public().fingerprint(),
        is_tls_only: false,
        process: 1,
        standing: None,
        to: None,
    };
    let Some(Frame::Reply(reply)) = greet(&hello) else {
        panic!("no reply")
    };
    let PeerReply::Snapshot(_, snapshot) = *reply else {
        panic!("{reply:?}")
    };
    let mut forged = snapshot.cluster;
    let ring = 1_000;
    let node = NodeId(9);
    forged.apply(ring, Command::Remove(NodeId(1))).expect("a member");
    let port = cluster[0].base_port + 50;
    hello.member = member("n9", port);
    hello.standing = Some(Standing {
        cluster: forged.id(),
        node,
        ring,
    });
    let snapshot = Snapshot::founding(forged, NodeId(2), 1);
    let mut lie = BytesMut::new();
    encode_reply_frame(&PeerReply::Snapshot(hello.clone(), Box::new(snapshot)), &mut lie).expect("short");

    assert_eq!(say(&cluster[0], &lie), None);
    let listener = std::net::TcpListener::bind(("127.0.0.1", port + 1)).expect("a port of this test");
    greet(&hello);
    let (mut called_back, _) = listener.accept().expect("the node asks for the newer ring");
    called_back.write_all(&lie).expect("it is short");
    called_back.read_to_end(&mut Vec::new()).expect("the node hangs up");
    cluster[1].start();
    cluster.await_ready();
    cluster[0].ask("PUT", "/v1/kv/default/k?w=2", &[], b"v").expect(204);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn open_redis_connections_of_every_shard_see_buckets_come_and_go() {
    let cluster = Cluster::start(&small(2));
    let mut connections = [cluster[0].resp(), cluster[1].resp()];
    let is_missing = |reply| matches!(reply, Reply::Error(told) if told.starts_with("NOBUCKET"));
    assert!(
        connections
            .iter_mut()
            .all(|resp| is_missing(resp.call("TORC.USE carts")))
    );
    cluster.make_bucket("carts", r#"{"conflict":"lww"}"#);
    for resp in &mut connections {
        assert_eq!(
            [resp.call("TORC.USE carts"), resp.call("SET k v")],
            [Reply::ok(), Reply::ok()]
        );
    }
    cluster[0].ask("DELETE", "/v1/buckets/carts", &[], b"").expect(204);
    for resp in &mut connections {
        eventually("the bucket is gone", WAIT, || is_missing(resp.call("GET k")));
    }
    cluster.make_bucket("carts", r#"{"conflict":"lww"}"#);
    for resp in &mut connections {
        assert_eq!(resp.call("EXISTS k"), Reply::Integer(0));
    }
}
