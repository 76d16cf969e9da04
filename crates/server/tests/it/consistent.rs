//! Consistent buckets on real processes: what was acknowledged stays, whatever happens to the nodes.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Cluster, Node, Reply, done, err, eventually, torc_with};

const SOON: Duration = Duration::from_secs(40);
const COUNTER: &str = "/v1/kv/strong/counter";

fn start(nodes: u16) -> Cluster {
    Cluster::of(nodes, "partitions = 16")
}

#[track_caller]
fn run(cluster: &Cluster, at: usize, line: &str) -> String {
    done(&torc_with(cluster, at, &Vec::from_iter(line.split(' ')), b""))
        .trim()
        .to_owned()
}

#[track_caller]
fn refused(cluster: &Cluster, at: usize, line: &str, words: &str) {
    let output = torc_with(cluster, at, &Vec::from_iter(line.split(' ')), b"");
    assert!(
        output.status.code() == Some(1) && err(&output).contains(words),
        "{line}: {output:?}"
    );
}

fn group(node: &Node) -> Value {
    node.json("/v1/status")["groups"][0].take()
}

/// Counts at one node while something happens. No step may fail, get lost, or be done twice.
fn count_during(cluster: &mut Cluster, at: usize, count: &mut i64, fault: impl FnOnce(&mut Cluster) + Send) {
    let mut client = cluster[at].resp_in("strong");
    let mut step = || {
        *count += 1;
        assert_eq!(client.call("INCR counter"), Reply::Integer(*count));
    };
    step();
    std::thread::scope(|scope| {
        let fault = scope.spawn(|| fault(cluster));
        while !fault.is_finished() {
            step();
            std::thread::sleep(Duration::from_millis(10));
        }
    });
    step();
}

fn wipe(node: &mut Node) {
    node.kill();
    std::fs::remove_dir_all(&node.dir).expect("its directory");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_counter_and_a_lock_outlive_cuts_crashes_and_lost_disks() {
    let mut cluster = start(3);
    let mut count = 0;
    let token = run(&cluster, 0, "lock acquire job --ttl 600");

    let [leader, second, third] = cluster.roles("strong");
    count_during(&mut cluster, second, &mut count, |cluster| cluster[leader].kill());
    assert_eq!(group(&cluster[second])["missing"], json!([cluster[leader].name]));
    assert!(run(&cluster, second, "cluster status").contains("Bucket strong is degraded"));
    for bucket in ["default", "redis"] {
        run(&cluster, second, &format!("bucket drop {bucket} --yes"));
    }
    refused(
        &cluster,
        second,
        &format!("cluster may-stop {}", cluster[third].name),
        "'strong'",
    );
    cluster[leader].start();
    cluster.await_ready();

    // A leader that is cut off neither writes nor reads, while the others go on.
    let [leader, second, third] = cluster.roles("strong");
    cluster[leader].faults(&json!({ "cut": [cluster[second].name, cluster[third].name] }).to_string());
    let hasty = format!("{COUNTER}?timeout_ms=200");
    assert_eq!(
        cluster[leader].ask("PUT", &hasty, &[], b"-1").expect(504).json()["outcome"],
        "unknown"
    );
    cluster[leader].get(&hasty).expect(503);
    cluster[second].get(&format!("{COUNTER}?timeout_ms=30000")).expect(200);
    count_during(&mut cluster, second, &mut count, |cluster| cluster[leader].faults("{}"));

    cluster.kill_all();
    cluster.start_all();

    // In the end no disk of the beginning is left.
    for at in cluster.roles("strong") {
        count_during(&mut cluster, (at + 1) % 3, &mut count, |cluster| {
            wipe(&mut cluster[at]);
            cluster[at].start();
            cluster.await_ready();
            cluster.roles("strong");
        });
    }
    refused(&cluster, 1, "lock acquire job", "lock_held");
    run(&cluster, 1, &format!("lock renew job {token}"));
    run(&cluster, 2, &format!("lock release job {token}"));
    refused(&cluster, 0, &format!("lock renew job {token}"), "does not hold");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_group_moves_with_the_ring_and_is_rescued_when_its_majority_is_lost() {
    let mut cluster = start(3);
    let mut count = 0;
    let token = |cluster: &Cluster| {
        run(cluster, 3, "lock acquire job --owner me --wait 30")
            .parse::<u64>()
            .expect("a token")
    };
    count_during(&mut cluster, 0, &mut count, |cluster| {
        cluster.add().start();
        cluster.await_ready();
    });
    let name = group(&cluster[0])["leader"].take();
    let leaver = (0..3).find(|&at| name == cluster[at].name).unwrap_or(0);
    count_during(&mut cluster, 3, &mut count, |cluster| {
        run(cluster, 3, &format!("cluster leave {} --yes", cluster[leaver].name));
        run(cluster, 3, "cluster wait --timeout 40");
    });
    let mut replicas = cluster[3].json("/v1/ring?bucket=strong&key=k")["homes"].take();
    let mut voters = group(&cluster[3])["voters"].take();
    for names in [&mut replicas, &mut voters] {
        names.as_array_mut().expect("names").sort_by_key(Value::to_string);
    }
    assert!(voters == replicas && voters[2] == "n4", "{voters} {replicas}");
    refused(&cluster, 3, "cluster rescue --yes", "has a leader");

    let before = token(&cluster);
    eventually("all have the last write", SOON, || {
        (0..3)
            .filter(|&at| at != leaver)
            .all(|at| group(&cluster[at])["copy"]["last"] == group(&cluster[3])["copy"]["last"])
    });
    (0..3).for_each(|at| cluster[at].kill());
    eventually("the bucket has no leader", SOON, || {
        group(&cluster[3])["leader"].is_null()
    });
    let lone = cluster[3].ask("PUT", COUNTER, &[], b"-1").expect(503);
    assert_eq!(lone.json()["outcome"], "not_applied");
    let told = run(&cluster, 3, "cluster rescue --yes");
    assert!(
        told.contains("the copy of n4") && told.contains("writes may be missing"),
        "{told}"
    );
    assert!(
        token(&cluster) > before + (1 << 40),
        "above all that the lost nodes can have given"
    );
    assert_eq!(cluster[3].get(COUNTER).text(), count.to_string());
}

/// All nodes answered, so the cluster group seemed able to decide. The rescue left it out, and failed.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn one_rescue_is_enough_when_two_of_three_nodes_are_back_with_empty_disks() {
    let mut cluster = start(3);
    cluster[2].ask("PUT", COUNTER, &[], b"7").expect(204);
    cluster.roles("strong");
    (0..2).for_each(|at| cluster[at].kill());
    for at in 0..2 {
        std::fs::remove_dir_all(&cluster[at].dir).expect("a directory of this test");
        cluster[at].start();
    }
    eventually("all answer, and nobody leads", SOON, || {
        let seen = cluster[2].json("/v1/cluster");
        seen["leader"].is_null() && seen["groups"][0]["leader"].is_null() && seen["groups"][0]["missing"] == json!([])
    });
    assert!(run(&cluster, 2, "cluster rescue --yes").contains("the copy of n3"));
    eventually("the bucket serves", SOON, || cluster[2].get(COUNTER).text() == "7");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_command_line_writes_under_conditions_and_backs_up_every_type() {
    let cluster = start(1);
    let torc = |line: &str| run(&cluster, 0, line);
    let written: Value = serde_json::from_str(&torc("put strong k one --if-absent --json")).expect("JSON");
    refused(&cluster, 0, "put strong k two --if-absent", "precondition_failed");
    torc(&format!(
        "put strong k two --content-type text/x;name=é --ttl 600 --if-match {}",
        written["revision"]
    ));
    refused(
        &cluster,
        0,
        &format!("delete strong k --if-match {}", written["revision"]),
        "precondition_failed",
    );
    torc("put strong other v");
    torc("delete strong other");
    assert_eq!([torc("list strong"), torc("get strong k")], ["k", "two"]);
    assert!(torc("bucket show strong").contains("serving: n1 leads"));
    assert_eq!(cluster[0].get("/metrics").metric("torc_raft_leaders"), 1.0);

    let mut old = cluster[0].resp_in("strong");
    let long = ["a", "b", "c"].map(|letter| letter.repeat(600_000)).join(" ");
    for line in [
        "HSET h f v",
        "SADD s m",
        "ZADD z 1.5 m",
        "XADD x 1-1 f v",
        "SET  empty",
        &format!("RPUSH l {long}"),
    ] {
        assert!(!matches!(old.call(line), Reply::Error(_)), "{line:.20}");
    }
    for name in ["f", "ff"] {
        let text = format!("#!lua name={name}\nredis.register_function('{name}', function() return 7 end)");
        assert_eq!(
            old.try_call(&[b"FUNCTION", b"LOAD", text.as_bytes()]).ok(),
            Some(Reply::bulk(name))
        );
    }
    torc("bucket create copy --mode consistent");
    let dir = cluster.dir.path().join("backup").display().to_string();
    done(&torc_with(&cluster, 0, &["export", "--all", &dir], b""));
    for _ in 0..2 {
        done(&torc_with(
            &cluster,
            0,
            &["import", "copy", &format!("{dir}/strong.jsonl")],
            b"",
        ));
    }
    torc("cluster set-database 0 copy");
    let mut new = cluster[0].resp();
    for line in [
        "DBSIZE",
        "FCALL f 0",
        "FCALL ff 0",
        "GET k",
        "GET ",
        "HGETALL h",
        "SMEMBERS s",
        "ZSCORE z m",
        "XRANGE x - +",
        "LRANGE l 0 -1",
    ] {
        assert!(old.call(line) == new.call(line), "{line}");
    }
    assert!(matches!(new.call("TTL k"), Reply::Integer(500..=600)));
    assert_eq!(
        cluster[0].get("/v1/kv/copy/k").header("content-type"),
        Some("text/x;name=é")
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_follower_answers_stale_reads_by_itself_while_its_records_are_recent() {
    let mut cluster = start(3);
    run(&cluster, 0, "put strong counter 7");
    let [leader, follower, other] = cluster.roles("strong");
    let stale = format!("{COUNTER}?stale");
    let answered = |cluster: &Cluster| cluster[follower].get("/metrics").metric("torc_stale_reads_total");
    let mut client = cluster[follower].resp_in("strong");
    assert_eq!(client.call("GET counter"), Reply::bulk("7"));
    assert_eq!(answered(&cluster), 0.0, "nobody has asked for a stale read");

    assert_eq!(client.call("READONLY"), Reply::ok());
    // On a busy machine the follower may lag, and leave a read to the leader.
    eventually("the follower answers all four itself", SOON, || {
        let before = answered(&cluster);
        let list = cluster[follower].get("/v1/keys/strong?stale=true").expect(200).text();
        let got = torc_with(&cluster, follower, &["get", "strong", "counter", "--stale"], b"");
        let shown = [client.call("GET counter").text(), cluster[follower].get(&stale).text()];
        list.contains("counter")
            && got.stdout.starts_with(b"7")
            && shown == ["7", "7"]
            && answered(&cluster) == before + 4.0
    });
    cluster[follower].get(&format!("{stale}&strict=true")).expect(400);

    cluster[leader].kill();
    cluster[other].kill();
    eventually("its records are too old", SOON, || {
        cluster[follower].get(&format!("{stale}&timeout_ms=200")).status == 503
    });
}
