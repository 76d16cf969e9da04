//! What subscribers get, and what publishers are told of them.

use std::io::ErrorKind;
use std::time::Duration;

use crate::harness::{Cluster, Node, Reply, Resp, eventually};

fn subscribed(node: &Node, command: &str) -> Resp {
    let mut client = node.resp();
    client.call(command);
    client
}

fn await_count(publisher: &mut Resp, channel: &str, count: i64) {
    eventually("the subscribers are known", Duration::from_secs(20), || {
        publisher.call(&format!("PUBSUB NUMSUB {channel}")).text() == format!("{channel} {count}")
    });
}

/// The subscriber stayed connected, and got the later messages as if there were no gap.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_subscriber_is_closed_for_a_lost_message_but_not_for_a_clean_restart() {
    let mut cluster = Cluster::of_three();
    let mut listener = subscribed(&cluster[2], "SUBSCRIBE news");
    for text in ["before", "after"] {
        cluster[0].stop();
        cluster[0].start();
        cluster[0].await_ready();
        let mut publisher = cluster[0].resp();
        await_count(&mut publisher, "news", 1);
        publisher.call(&format!("PUBLISH news {text}"));
        assert_eq!(
            listener.reply().expect("a message").text(),
            format!("message news {text}")
        );
    }

    let mut publisher = cluster[0].resp();
    cluster[0].faults(r#"{"cut":["n3"]}"#);
    publisher.call("PUBLISH news lost");
    cluster[0].faults("{}");
    await_count(&mut publisher, "news", 1);
    publisher.call("PUBLISH news later");
    let end = listener.reply().expect_err("no message follows the gap");
    assert_ne!(end.kind(), ErrorKind::WouldBlock);
}

/// They answered 0.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn transactions_and_scripts_count_the_subscribers_of_all_nodes() {
    let cluster = Cluster::of_three();
    let commands = [
        "PSUBSCRIBE n*",
        "SSUBSCRIBE news",
        "PSUBSCRIBE other*",
        "SUBSCRIBE news",
    ];
    let _listeners = [0, 1, 2].map(|node| commands.map(|command| subscribed(&cluster[node], command)));
    (0..3).for_each(|node| await_count(&mut cluster[node].resp(), "news", 3));
    let mut client = cluster[1].database(1);
    client.insist(&[b"DBSIZE"]);
    for command in ["MULTI", "PUBLISH news m", "SPUBLISH news m", "PUBLISH quiet m"] {
        client.call(command);
    }
    assert_eq!(client.call("EXEC").text(), "6 3 0");
    let script = "return{redis.call('publish','news','m'),redis.call('spublish','news','m')}";
    assert_eq!(client.call(&format!("EVAL {script} 0")).text(), "6 3");
    let long = client.call(&format!(
        "EVAL return(redis.call('publish','{}','m')) 0",
        "c".repeat(1_025)
    ));
    assert!(long.text().starts_with("TOOLARGE"), "{long:?}");
}

/// The channel was longer than one that a client may name, so the event was dropped.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_event_of_the_longest_key_reaches_patterns() {
    let cluster = Cluster::of_one();
    let mut client = cluster[0].database(1);
    assert_eq!(client.call("CONFIG SET notify-keyspace-events K$"), Reply::ok());
    let mut listener = subscribed(&cluster[0], "PSUBSCRIBE *");
    let long = "k".repeat(2_048);
    for key in [long.as_str(), "short"] {
        client.insist(&[b"SET", key.as_bytes(), b"v"]);
    }
    let heard = listener.reply().expect("an event").text();
    assert!(heard == format!("pmessage * __keyspace@1__:{long} set"), "{heard}");
}
