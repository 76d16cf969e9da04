//! Redis clients that wait for other clients: blocking commands and subscriptions, across shards and nodes.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::harness::{Cluster, Node, Reply, Resp, Settings, eventually};

fn await_info(node: &Node, line: &str) {
    eventually(
        line,
        Duration::from_secs(20),
        || matches!(node.resp().call("INFO"), Reply::Bulk(info) if String::from_utf8_lossy(&info).contains(line)),
    );
}

fn blocked(node: &Node, commands: &str) -> Resp {
    let mut client = node.database(1);
    client.send_raw(format!("{commands}\r\n").as_bytes()).expect("sent");
    await_info(node, "blocked_clients:1");
    client
}

fn words(line: &str) -> Reply {
    Reply::Array(line.split(' ').map(Reply::bulk).collect())
}

/// Each of them lost the element whose pop was being committed.
fn stop_under_busy_workers(node: &mut Node, producer: &mut Resp) {
    const ELEMENTS: i64 = 5_000;
    producer.call(&format!("RPUSH busy{}", " x".repeat(ELEMENTS as usize)));
    let work = |mut worker: Resp| {
        let popped = std::iter::from_fn(move || worker.try_call(&[b"BRPOP", b"busy", b"0"]).ok());
        std::thread::spawn(|| popped.inspect(|reply| assert_eq!(*reply, words("busy x"))).count() as i64)
    };
    let workers = [(); 8].map(|()| work(node.database(1)));
    eventually("work has begun", Duration::from_secs(20), || {
        producer.call("LLEN busy") != Reply::Integer(ELEMENTS)
    });
    node.stop();
    let popped: i64 = workers.map(|worker| worker.join().expect("only elements")).iter().sum();
    assert_eq!(producer.call("LLEN busy"), Reply::Integer(ELEMENTS - popped));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn waiting_clients_are_served_from_any_node_and_those_that_left_take_nothing() {
    let mut cluster = Cluster::of_three();
    let mut producer = cluster[2].database(1);
    assert_eq!(producer.call("LLEN jobs"), Reply::Integer(0));
    for node in [&cluster[0], &cluster[1]] {
        // Behind a PUBLISH that waits for its turn, the node reads no more.
        for (commands, unread) in [("BLPOP jobs 0", ""), ("BLPOP jobs 0\r\nPUBLISH c m", "PING\r\n")] {
            blocked(node, commands).send_raw(unread.as_bytes()).expect("sent");
            await_info(node, "blocked_clients:0");
        }
        let mut worker = blocked(node, "BLPOP jobs 0");
        assert_eq!(producer.call("RPUSH jobs a"), Reply::Integer(1));
        assert_eq!(worker.reply().expect("a reply"), words("jobs a"));
    }

    let mut listeners = [0, 1, 2, 2].map(|node| cluster[node].resp());
    for listener in &mut listeners {
        listener.call("SUBSCRIBE news");
    }
    for (node, commands, text) in [
        (0, "PUBLISH news one", "one"),
        (2, "PUBLISH news two", "two"),
        (1, "MULTI;INCR n;PUBLISH news three;EXEC", "three"),
    ] {
        let mut speaker = cluster[node].database(1);
        commands.split(';').for_each(|command| drop(speaker.call(command)));
        for listener in &mut listeners {
            assert_eq!(
                listener.reply().expect("a message"),
                words(&format!("message news {text}"))
            );
        }
    }

    let mut worker = blocked(&cluster[1], "BLPOP jobs 0");
    stop_under_busy_workers(&mut cluster[1], &mut producer);
    assert!(cluster[1].log().contains("stopped cleanly"));
    assert!(worker.reply().is_err(), "the connection ends without a reply");
}

/// Redis and memcached keep a quiet connection for ever, and clients count on it.
#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn by_default_a_quiet_client_has_no_timeout_and_is_probed_by_keepalive() {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        tables: "[memcached]\nbucket = \"strong\"",
        ..Settings::default()
    });
    let node = &cluster[0];
    assert_eq!(
        node.resp().call("CONFIG GET timeout tcp-keepalive").text(),
        "tcp-keepalive 60 timeout 0"
    );
    for address in [node.resp_address(), node.memcached_address()] {
        let client = TcpStream::connect(address).expect("connected");
        let ports =
            [client.peer_addr(), client.local_addr()].map(|end| format!(":{:04X}", end.expect("an address").port()));
        eventually(
            "the node's socket has a keepalive timer",
            Duration::from_secs(20),
            || {
                let sockets = std::fs::read_to_string("/proc/net/tcp").expect("the system's sockets");
                sockets.lines().any(|line| {
                    matches!(Vec::from_iter(line.split_whitespace())[..], [_, local, remote, _, _, timer, ..]
                    if local.ends_with(&ports[0]) && remote.ends_with(&ports[1]) && timer.starts_with("02:"))
                })
            },
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn waiting_is_not_idling_but_a_subscriber_must_read() {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        tables: "[limits]\nidle_seconds_max = 1",
        ..Settings::default()
    });
    let node = &cluster[0];
    assert_eq!(node.resp().call("CONFIG GET timeout").text(), "timeout 1");
    let mut listener = node.resp();
    listener.call("SUBSCRIBE news");
    let mut worker = blocked(node, "BLPOP jobs 0");
    assert!(node.resp().reply().is_err(), "an idle client that came later is closed");
    let mut producer = node.database(1);
    assert_eq!(producer.call("RPUSH jobs a"), Reply::Integer(1));
    assert_eq!(worker.reply().expect("a reply"), words("jobs a"));

    let message = vec![b'x'; 1 << 20];
    let mut publish = || producer.try_call(&[b"PUBLISH", b"news", &message]).expect("a reply");
    assert_eq!(publish(), Reply::Integer(1));
    assert!((0..100).any(|_| publish() == Reply::Integer(0)));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_client_that_has_sent_all_gets_its_replies_and_costly_messages_come_in_order() {
    let cluster = Cluster::of_one();
    let mut listener = cluster[0].resp();
    let pattern = "*".repeat(1_000);
    let channel = "c".repeat(1_000);
    listener.call(&format!("PSUBSCRIBE {pattern}"));
    // Two of these are a turn's work.
    let messages = [0, 1, 2, 3, 4]
        .map(|number| format!("PUBLISH {channel} {number}\r\n"))
        .concat();
    let mut stream = TcpStream::connect(cluster[0].resp_address()).expect("connected");
    write!(stream, "SELECT 1\r\nMULTI\r\n{messages}EXEC\r\nINCRBY n 7\r\n").expect("sent");
    stream.shutdown(Shutdown::Write).expect("half closed");
    let mut replies = String::new();
    stream.read_to_string(&mut replies).expect("read");
    assert!(replies.ends_with(":7\r\n"), "{replies}");
    for number in 0..5 {
        assert_eq!(
            listener.reply().expect("a message"),
            words(&format!("pmessage {pattern} {channel} {number}"))
        );
    }
}

/// A script's messages were slow to match. A subscriber of another channel waited eleven seconds behind them.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn messages_that_have_waited_for_too_much_matching_reach_channels_without_it() {
    const COUNT: usize = 15_000;
    let cluster = Cluster::of_one();
    let mut of_patterns = cluster[0].resp();
    let mut of_channel = cluster[0].resp();
    let slow = "a".repeat(900);
    for pattern in [format!("*{slow}b*"), format!("*{slow}c*"), "a*".to_owned()] {
        of_patterns.call(&format!("PSUBSCRIBE {pattern}"));
    }
    of_channel.call("SUBSCRIBE news");
    let script =
        format!("for i = 1, {COUNT} do redis.call('publish', ARGV[1], '') end redis.call('publish', 'news', 'hi')");
    let published = cluster[0]
        .database(1)
        .try_call(&[b"EVAL", script.as_bytes(), b"0", &[b'a'; 1_024]]);
    assert_eq!(published.expect("a reply"), Reply::Nil);
    assert_eq!(of_channel.reply().expect("a message"), words("message news hi"));
    // The subscriber of the patterns has missed the rest, and learns that.
    let matched = std::iter::from_fn(|| of_patterns.reply().ok()).count();
    assert!(matched < COUNT / 10, "{matched}");
    eventually("it is closed", Duration::from_secs(20), || {
        cluster[0].resp().call("PUBSUB NUMPAT") == Reply::Integer(0)
    });
}

/// A node with 100 subscribers of `c`. After one long message each is closed in its turn, because it would hold too
/// much.
fn with_deaf_subscribers() -> (Cluster, [Resp; 100]) {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        tables: "[limits]\nin_flight_bytes_max = \"16MiB\"",
        ..Settings::default()
    });
    let patterns: String = (0..30).map(|stars| format!(" c{}", "*".repeat(stars))).collect();
    let deaf = [(); 100].map(|()| {
        let mut listener = cluster[0].resp();
        listener.call("SUBSCRIBE c");
        listener.call(&format!("PSUBSCRIBE{patterns}"));
        listener
    });
    (cluster, deaf)
}

fn subscribers_left(client: &mut Resp) -> i64 {
    let Reply::Array(answer) = client.call("PUBSUB NUMSUB c") else {
        panic!("no array")
    };
    let Reply::Integer(left) = answer[1] else {
        panic!("{answer:?}")
    };
    left
}

/// One message woke all its subscribers, and each copied and wrote mebibytes before any other client was heard.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn other_clients_are_answered_between_the_subscribers_of_a_long_message() {
    let (cluster, _deaf) = with_deaf_subscribers();
    let mut publisher = cluster[0].resp();
    let mut other = cluster[0].resp();
    let publish = format!(
        "*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$1000000\r\n{}\r\n",
        "x".repeat(1_000_000)
    );
    publisher.send_raw(publish.as_bytes()).expect("sent");
    let mut seen = BTreeSet::new();
    while !seen.contains(&0) {
        seen.insert(subscribers_left(&mut other));
    }
    assert!(seen.len() > 8, "{seen:?}");
}

/// Messages of scripts and other nodes came as fast as they could, while subscribers that read well waited for their
/// turn. These fell behind and were closed.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn messages_of_scripts_wait_for_the_subscribers_of_a_long_message_before_them() {
    let (cluster, _deaf) = with_deaf_subscribers();
    let mut late = cluster[0].database(1);
    let mut other = cluster[0].database(1);
    let script = "redis.call('publish', 'c', string.rep('x', 1000000)) redis.call('publish', 'late', 'first')";
    // The PUBLISH holds back the SUBSCRIBE until the script has run.
    let commands = format!("EVAL \"{script}\" 0\r\nPUBLISH none m\r\nSUBSCRIBE late\r\n");
    late.send_raw(commands.as_bytes()).expect("sent");
    assert_eq!([(); 3].map(|()| late.reply().expect("a reply"))[0], Reply::Nil);
    other.call("EVAL redis.call('publish','late','second') 0");
    assert_eq!(late.reply().expect("a message"), words("message late first"));
    assert!(subscribers_left(&mut other) < 50);
}

/// Each of them took a whole turn for every message, and did nothing in it.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn subscribers_that_do_not_read_hold_up_no_other() {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        // Each of them is charged all messages, and none is to be closed for that.
        tables: "[limits]\nin_flight_bytes_max = \"512MiB\"",
        ..Settings::default()
    });
    let mut deaf = [(); 20].map(|()| cluster[0].resp());
    for listener in &mut deaf {
        listener.call("SUBSCRIBE c");
    }
    let mut publisher = cluster[0].resp();
    for _ in 0..10 {
        let published = publisher.try_call(&[b"PUBLISH", b"c", &vec![b'x'; 1_000_000]]);
        assert_eq!(published.expect("a reply"), Reply::Integer(20));
    }
    // Beside these patterns, each PUBLISH is a turn's work. So messages count the turns between the replies to a
    // subscriber.
    let mut costly = cluster[0].resp();
    costly.call(&format!("PSUBSCRIBE *{:01000} *{:01000}", 0, 1));
    let mut prompt = TcpStream::connect(cluster[0].resp_address()).expect("connected");
    let lines = BufReader::new(prompt.try_clone().expect("cloned")).lines();
    let mut lines = lines.map(|line| line.expect("a line"));
    write!(prompt, "HELLO 3\r\nSUBSCRIBE c\r\n").expect("sent");
    lines.find(|line| line == "c");
    let ticks = "PUBLISH c tick\r\n".repeat(3_000);
    publisher.send_raw(ticks.as_bytes()).expect("sent");
    lines.find(|line| line == "tick");
    let commands = "PUBLISH none m\r\n".repeat(11);
    prompt.write_all(commands.as_bytes()).expect("sent");
    let mut ticks_to_reply = || {
        let before = lines.by_ref().take_while(|line| line != ":0");
        before.filter(|line| line == "tick").count()
    };
    let waits = [(); 11].map(|()| ticks_to_reply());
    assert!(waits[1..].iter().sum::<usize>() < 50, "{waits:?}");
}

/// A worker waited in the old bucket until its timeout, and what was pipelined behind it then ran there.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn blocked_commands_and_watches_follow_their_database_to_another_bucket() {
    let cluster = Cluster::of(1, "shards = 2");
    let node = &cluster[0];
    cluster.make_bucket("split", r#"{"mode":"consistent","groups":2}"#);
    cluster.make_bucket("loose", r#"{"mode":"available","conflict":"lww"}"#);
    let set_database = |bucket: &str| {
        let body = format!(r#"{{"1": "{bucket}"}}"#);
        node.ask("POST", "/v1/cluster/databases", &[], body.as_bytes())
            .expect(204);
    };
    let mut producer = node.database(1);
    let mut watcher = node.database(1);
    for (bucket, wait, push, expected) in [
        ("split", "BLMOVE a done LEFT RIGHT 0", "RPUSH a job", "job"),
        ("strong", "BLPOP b c d e 0", "RPUSH c job", "c job"),
        ("split", "BZPOPMIN z 0", "ZADD z 1 job", "z job 1"),
        ("strong", "XREAD BLOCK 0 STREAMS s $", "XADD s 1-1 f v", "s 1-1 f v"),
    ] {
        producer.insist(&[b"DBSIZE"]);
        assert_eq!(watcher.call("WATCH k"), Reply::ok());
        let mut worker = blocked(node, &format!("{wait}\r\nSET behind {bucket}"));
        set_database(bucket);
        producer.call(push);
        assert_eq!(worker.reply().expect("an element").text(), expected);
        assert_eq!(worker.reply().expect("a reply"), Reply::ok());
        assert_eq!(producer.call("GETDEL behind").text(), bucket);
        let replies = ["WATCH other", "MULTI", "SET k v", "EXEC"].map(|command| watcher.call(command).text());
        assert_eq!(replies, ["OK", "OK", "QUEUED", "nil"]);
    }
    let mut worker = blocked(node, "BLPOP empty 0");
    set_database("loose");
    let refusal = worker.reply().expect("a refusal").text();
    assert!(refusal.starts_with("WRONGMODE 'blpop'"), "{refusal}");
}
