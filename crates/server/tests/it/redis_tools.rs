//! What libraries and tools ask of Redis beyond data, across the nodes of a cluster.

use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, eventually};

const TIMEOUT: Duration = Duration::from_secs(20);

fn heard(client: &mut Resp) -> String {
    client.reply().expect("a message").text()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_cached_key_is_invalidated_by_a_write_at_any_node_and_by_the_loss_of_the_majority() {
    let mut cluster = Cluster::of_three();
    let mut listener = cluster[0].resp();
    let mut reader = cluster[0].database(1);
    let id = listener.call("CLIENT ID").text();
    listener.call("SUBSCRIBE __redis__:invalidate");
    reader.insist(&[b"DBSIZE"]);
    assert_eq!(reader.call(&format!("CLIENT TRACKING ON REDIRECT {id}")), Reply::ok());
    for at in 1..3 {
        reader.call(&format!("GET k{at}"));
        assert_eq!(
            cluster[at].database(1).call(&format!("MSET other 1 k{at} 1")),
            Reply::ok()
        );
        assert_eq!(heard(&mut listener), format!("message __redis__:invalidate k{at}"));
    }
    assert!(reader.call("INFO clients").text().contains("blocked_clients:0"));
    (1..3).for_each(|at| cluster[at].kill());
    assert!(matches!(listener.reply(), Ok(Reply::Array(words)) if words[2] == Reply::Nil));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn keyspace_notifications_reach_every_node_and_outlast_a_restart() {
    let mut cluster = Cluster::of_three();
    assert!(
        cluster[0]
            .resp()
            .call("CONFIG SET notify-keyspace-events Ex")
            .text()
            .starts_with("WRONGMODE")
    );
    assert_eq!(
        cluster[0].database(1).call("CONFIG SET notify-keyspace-events Ex"),
        Reply::ok()
    );
    cluster.kill_all();
    cluster.start_all();
    cluster.await_ready();
    assert_eq!(
        cluster[2].resp().call("CONFIG GET notify-*").text(),
        "notify-keyspace-events xE"
    );
    let mut listeners = [0, 1, 2].map(|at| cluster[at].resp());
    listeners
        .iter_mut()
        .for_each(|listener| drop(listener.call("SUBSCRIBE __keyevent@5__:expired")));
    cluster[1].database(5).insist(&[b"SET", b"session", b"1", b"PX", b"50"]);
    assert_eq!(
        listeners.each_mut().map(heard),
        ["message __keyevent@5__:expired session"; 3]
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_client_of_any_node_is_unblocked_and_killed() {
    let cluster = Cluster::of_three();
    let mut operator = cluster[0].database(1);
    operator.insist(&[b"DBSIZE"]);
    for at in 0..2 {
        let mut worker = cluster[at].database(1);
        let id = worker.call("CLIENT ID").text();
        eventually("it is listed", TIMEOUT, || {
            !operator.call(&format!("CLIENT LIST ID {id}")).text().is_empty()
        });
        for (how, reply) in [
            ("TIMEOUT", Reply::Nil),
            (
                "ERROR",
                Reply::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK".into()),
            ),
        ] {
            worker.send_raw(b"BLPOP jobs 0\r\n").expect("it is sent");
            eventually("it blocks", TIMEOUT, || {
                cluster[at]
                    .resp()
                    .call("INFO clients")
                    .text()
                    .contains("blocked_clients:1")
            });
            assert_eq!(operator.call(&format!("CLIENT UNBLOCK {id} {how}")), Reply::Integer(1));
            assert_eq!(worker.reply().expect("a reply"), reply);
        }
        assert_eq!(
            operator.call("RPUSH jobs 1"),
            Reply::Integer(1),
            "nobody waits any more"
        );
        assert_eq!(worker.call("RENAME jobs done"), Reply::ok());
        worker.call("SUBSCRIBE news");
        eventually("it is killed", TIMEOUT, || {
            operator.call("CLIENT KILL TYPE pubsub") == Reply::Integer(1)
        });
        assert!(worker.reply().is_err());
        eventually("it is gone", TIMEOUT, || {
            operator.call("CLIENT LIST TYPE pubsub").text().is_empty()
        });
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn keys_move_between_databases_and_servers_and_databases_swap() {
    let cluster = Cluster::of_three();
    let mut client = cluster[0].database(1);
    let other = cluster[1].resp_address().replace(':', " ");
    client.insist(&[b"RPUSH", b"k", b"a", b"b"]);
    for (command, reply) in [
        ("MOVE k 2", "1"),
        ("SWAPDB 2 1", "OK"),
        ("LRANGE k 0 -1", "a b"),
        (&format!("MIGRATE {other} k 3 5000 COPY"), "OK"),
        (
            &format!("MIGRATE {other} k 3 5000"),
            "ERR Target instance replied with error: BUSYKEY Target key name already exists.",
        ),
        (&format!("MIGRATE {other} k 3 5000 REPLACE"), "OK"),
        ("DBSIZE", "0"),
    ] {
        assert_eq!(client.call(command).text(), reply, "{command}");
    }
    assert_eq!(cluster[2].database(3).call("LRANGE k 0 -1").text(), "a b");
    let no_redis = cluster[1].http_address().replace(':', " ");
    assert!(
        cluster[2]
            .database(3)
            .call(&format!("MIGRATE {no_redis} k 0 500"))
            .text()
            .starts_with("IOERR")
    );
    assert_eq!(client.call("SWAPDB 0 3"), Reply::ok());
    assert_eq!(cluster[2].resp().call("LLEN k"), Reply::Integer(2));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_cache_keeps_to_its_size_while_each_node_dies() {
    let mut cluster = Cluster::of_three();
    let cache = br#"{"bytes_max":100000,"eviction":"allkeys-lru"}"#;
    assert_eq!(cluster[0].ask("PUT", "/v1/buckets/redis", &[], cache).status, 400);
    let set = cluster[0].ask("PUT", "/v1/buckets/strong", &[], cache);
    assert_eq!(
        (set.status, &cluster[1].json("/v1/buckets/strong")["eviction"]),
        (200, &"allkeys-lru".into())
    );
    cluster[0].database(1).insist(&[b"DEL", b"none"]);
    for dead in 0..3 {
        // The bucket's group needs its three voters too.
        cluster.roles("strong");
        cluster[dead].kill();
        let mut client = cluster[(dead + 1) % 3].database(1);
        (0..300).for_each(|number| client.insist(&[b"SET", format!("{dead}:{number}").as_bytes(), &[b'v'; 1_000]]));
        let keys: u64 = client.call("DBSIZE").text().parse().expect("a count");
        assert!((90..=100).contains(&keys), "{keys}");
        assert_eq!(client.call(&format!("EXISTS {dead}:299 {dead}:298")), Reply::Integer(2));
        cluster[dead].start();
        cluster[dead].await_ready();
    }
}

/// A node whose clients are served by two threads.
fn one_node() -> Cluster {
    Cluster::of(1, "shards = 3")
}

/// The next line of MONITOR, without its time and its client's address.
fn monitored(monitor: &mut Resp) -> String {
    let line = heard(monitor);
    let (time, rest) = line.split_once(" [").expect("a time");
    assert!(time.parse::<f64>().is_ok_and(|seconds| seconds > 1e9), "{line}");
    let (place, rest) = rest.split_once("127.0.0.1:").expect("an address");
    format!("{place}{}", rest.split_once("] ").expect("words").1)
}

#[test]
fn monitor_shows_each_command_of_every_thread_once_until_reset() {
    let cluster = one_node();
    let mut clients = [0, 1].map(|database| cluster[0].database(database));
    clients[1].insist(&[b"DBSIZE"]);
    let mut monitor = cluster[0].resp();
    assert_eq!(monitor.call("MONITOR"), Reply::ok());
    for (database, client) in clients.iter_mut().enumerate() {
        // PUBLISH waits for the SET before it, and EXEC runs what was queued: neither may be shown twice.
        let lines = ["SET k v", "PUBLISH c m", "MULTI", "GET k", "TIME", "EXEC", "PING"];
        let pipeline = lines.map(|line| format!("{line}\r\n")).concat();
        client.send_raw(pipeline.as_bytes()).expect("sent");
        for line in lines {
            heard(client);
            assert_eq!(
                monitored(&mut monitor),
                format!("{database} \"{}\"", line.replace(' ', "\" \""))
            );
        }
    }
    let [client, _] = &mut clients;
    client.call("TORC.USE strong");
    monitored(&mut monitor);
    client.insist(&[b"ECHO", b"it's \"a\"\r\n\\\x07\xff"]);
    assert_eq!(monitored(&mut monitor), r#"0 strong@"ECHO" "it's \"a\"\r\n\\\a\xff""#);
    client.insist(&[b"SET", b"k", &[b'x'; 1 << 20], b"EX", b"9"]);
    let line = monitored(&mut monitor);
    assert!(line.len() < 65 << 10 && line.ends_with(r#" more bytes)" "... (2 more arguments)""#));
    assert!(
        !client.call("CLIENT LIST").text().contains("flags=P"),
        "a monitor is no subscriber"
    );
    monitored(&mut monitor);

    assert_eq!(monitor.call("RESET").text(), "RESET");
    client.call("GET other");
    assert_eq!(monitor.call("PING").text(), "PONG");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_monitor_that_does_not_read_is_closed_and_holds_up_nobody() {
    let cluster = one_node();
    let mut monitor = cluster[0].resp();
    let mut client = cluster[0].resp();
    assert_eq!(monitor.call("MONITOR"), Reply::ok());
    // As lines, these take twice what a monitor may be behind.
    let key = [0; 16 << 10];
    for _ in 0..1_024 {
        client.try_call(&[b"ECHO", &key]).expect("a reply");
    }
    eventually("the monitor is closed", TIMEOUT, || {
        client.call("CLIENT LIST").text().matches("id=").count() == 1
    });
}

#[test]
fn an_open_node_has_one_user_and_no_modules() {
    let cluster = one_node();
    let mut client = cluster[0].resp();
    assert_eq!(client.call("ACL WHOAMI").text(), "default");
    assert_eq!(client.call("ACL USERS").text(), "default");
    assert_eq!(client.call("ACL LIST").text(), "user default on nopass ~* &* +@all");
    assert!(client.call("ACL SETUSER a on").text().contains("`torc user`"));
    assert_eq!(client.call("MODULE LIST"), Reply::Array(Vec::new()));
    assert!(
        client
            .call("MODULE LOAD x")
            .text()
            .starts_with("ERR MODULE has only LIST")
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_script_sees_its_leader_and_the_subscribers_of_all_nodes_and_stays_in_its_database() {
    let cluster = Cluster::of_three();
    let _listeners = [0, 1, 2].map(|at| {
        let mut listener = cluster[at].resp();
        listener.call("SUBSCRIBE news");
        listener
    });
    let eval = |client: &mut Resp, script: &str| {
        client
            .try_call(&[b"EVAL", script.as_bytes(), b"0"])
            .expect("a reply")
            .text()
    };
    cluster[0].database(1).insist(&[b"SET", b"n", b"0"]);
    let [leader, follower, _] = cluster.roles("strong");
    let mut client = cluster[follower].database(1);
    eventually("all three are counted", TIMEOUT, || {
        eval(&mut client, "return redis.call('PUBSUB', 'NUMSUB', 'news', 'none')") == "news 3 none 0"
    });
    assert_eq!(
        eval(&mut client, "return redis.call('pubsub', 'channels', 'n*')"),
        "news"
    );
    assert_eq!(eval(&mut client, "return #redis.call('pubsub', 'channels', 'x*')"), "0");

    let info = eval(&mut client, "return redis.call('INFO')");
    for line in [
        "redis_version:7.4.0",
        "role:master",
        "maxmemory_policy:noeviction",
        &format!("torc_node:{}", cluster[leader].name),
    ] {
        assert!(info.contains(&format!("\r\n{line}\r\n")), "{line}: {info}");
    }
    assert!(!eval(&mut client, "return redis.call('INFO', 'server')").contains("role:"));
    assert!(eval(&mut client, "return redis.call('INFO', 'keyspace')").contains("call DBSIZE"));
    assert_eq!(eval(&mut client, "return redis.acl_check_cmd('info')"), "1");

    assert_eq!(
        eval(&mut client, "redis.call('SELECT', 1) return redis.call('INCR', 'n')"),
        "1"
    );
    let refused = eval(&mut client, "redis.call('INCR', 'n') redis.call('SELECT', 2)");
    assert!(refused.contains("send SELECT 2 before the script"), "{refused}");
    assert_eq!(client.call("GET n").text(), "1");
    client.call("TORC.USE strong");
    assert!(eval(&mut client, "return redis.call('SELECT', 0)").starts_with("ERR a script can SELECT only"));
}
