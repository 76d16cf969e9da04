//! An operator changes the members and buckets of a cluster that serves clients.

use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::harness::{Cluster, Load, Node, Reply, Settings, TORC, done, err, eventually, torc_with};

const SOON: Duration = Duration::from_secs(60);
/// Commands go to the second node: the first one leads the group, and tests take it away.
const ASKED: usize = 1;
const PAUSE: &str = r#"{"paused":true}"#;
const RESUME: &str = r#"{"paused":false}"#;

fn start(nodes: u16) -> Cluster {
    Cluster::of(nodes, "partitions = 16")
}

#[track_caller]
fn run(cluster: &Cluster, line: &str) -> String {
    done(&torc_with(cluster, ASKED, &Vec::from_iter(line.split(' ')), b""))
}

/// The command ends with 1, and says these words.
#[track_caller]
fn refused(cluster: &Cluster, line: &str, words: &str) {
    let output = torc_with(cluster, ASKED, &Vec::from_iter(line.split(' ')), b"");
    assert!(
        output.status.code() == Some(1) && err(&output).contains(words),
        "{output:?}"
    );
}

#[track_caller]
fn wait(cluster: &Cluster) {
    run(cluster, "cluster wait --timeout 90");
}

fn await_status(cluster: &Cluster, words: &str) {
    eventually(words, SOON, || run(cluster, "cluster status").contains(words));
}

fn add(cluster: &mut Cluster) {
    let node = cluster.add();
    node.start();
    node.await_ready();
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn three_nodes_become_six_and_three_again_and_no_client_notices() {
    let mut cluster = start(3);
    let load = Load::start("default", [&cluster[1], &cluster[2]]);
    (0..3).for_each(|_| cluster.add().start());
    cluster.await_ready();
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("holds"), [8; 6]);
    assert!(cluster[5].get("/metrics").metric("torc_copied_bytes_total") > 0.0);
    load.await_writes(50);

    refused(
        &cluster,
        "cluster leave n1 n4 n5 n6 --yes",
        "wants 3 copies (default, redis, strong)",
    );
    refused(&cluster, "cluster leave n1 n4 n5", "--yes");
    let told = done(&torc_with(&cluster, 0, &["cluster", "leave", "n1", "n4", "n5"], b"y\n"));
    assert!(told.contains("24 copies") && told.contains("n1, n4, n5 left"), "{told}");
    for at in [0, 3, 4] {
        assert!(cluster[at].await_end().success());
    }
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("holds"), [16; 3]);
    assert_eq!(cluster[ASKED].members("voter"), [true; 3]);
    load.finish().check(&cluster[5], "strict=true");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn nothing_moves_until_the_expected_nodes_are_there() {
    let mut cluster = start(3);
    run(&cluster, "cluster apply --expect-nodes 5 --yes");
    add(&mut cluster);
    // Without the announcement the cluster waits five seconds at most.
    refused(&cluster, "cluster wait --timeout 7", "nodes to join (1 more)");
    assert_eq!(cluster[ASKED].members("holds"), [16, 16, 16, 0]);
    add(&mut cluster);
    wait(&cluster);
    let holds = cluster[ASKED].members("holds");
    assert!(holds.iter().all(|holds| *holds == 9 || *holds == 10), "{holds:?}");
    assert_eq!(cluster[ASKED].log().matches("a node joins the cluster").count(), 2);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_running_node_is_replaced_by_one_that_has_joined_and_gets_its_capacity() {
    let mut cluster = start(3);
    run(&cluster, "cluster set-capacity n1 3 --yes");
    let load = Load::start("default", [&cluster[1], &cluster[2]]);
    add(&mut cluster);
    run(&cluster, "cluster replace n1 n4 --yes");
    assert!(cluster[0].await_end().success());
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("name"), ["n2", "n3", "n4"]);
    assert_eq!(cluster[ASKED].members("capacity"), [1, 1, 3]);
    load.finish().check(&cluster[3], "strict=true");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn two_nodes_say_that_copies_are_missing_and_refuse_a_quorum_of_three() {
    let cluster = start(2);
    await_status(&cluster, "Bucket default has 2 of 3 copies");
    refused(
        &cluster,
        "bucket create wide --n 3 --w 3",
        "more answers than there are copies",
    );
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn an_abort_undoes_a_leave_and_outlasts_a_restart() {
    let mut cluster = start(4);
    let load = Load::start("default", [&cluster[1], &cluster[2]]);
    let epoch = cluster[ASKED]
        .ask("POST", "/v1/cluster/plan", &[], b"")
        .expect(200)
        .json()["epoch"]
        .clone();
    cluster[0].admin("transfers", PAUSE);
    run(&cluster, "cluster leave n4 --yes --no-wait");
    await_status(&cluster, "n4 leaving: 4 partitions to give");
    await_status(&cluster, "BLOCKED transfers are paused at n1");
    refused(&cluster, "cluster wait --timeout 0", "n1 serving: has 12 of 16");
    refused(&cluster, "cluster wait --timeout 0", "transfers are paused at n1");
    refused(
        &cluster,
        &format!("cluster apply --epoch {epoch} --yes"),
        "ring_changed",
    );
    refused(&cluster, "bucket set default --n 2 --yes", "still moving");

    run(&cluster, "cluster abort --yes");
    cluster[0].admin("transfers", RESUME);
    wait(&cluster);
    let written = load.finish();
    cluster.kill_all();
    cluster.start_all();
    // Once this is decided, there is a new leader with a new planner.
    run(&cluster, "bucket create other");
    wait(&cluster);
    assert_eq!(cluster[ASKED].json("/v1/cluster")["state"], "aborted");
    assert!(run(&cluster, "cluster wait --json").contains(r#""state":"aborted""#));
    assert_eq!(cluster[ASKED].members("holds"), [12, 16, 16, 4]);

    run(&cluster, "cluster apply --yes");
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("holds"), [12; 4]);
    run(&cluster, "cluster set-capacity n4 4 --yes");
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("holds")[3], 16);
    written.check(&cluster[3], "strict=true");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_plan_changes_nothing_and_a_move_tells_its_rate_and_its_end() {
    let cluster = start(4);
    // With an id the next replica takes a write whose first one is starved.
    let id = [("torc-request-id", "fill")];
    // A move's first pages come at once whatever the ceiling, so each partition has many.
    for key in 0..200 {
        cluster[0]
            .ask("PUT", &format!("/v1/kv/default/{key}"), &id, &vec![b'x'; 64_000])
            .expect(204);
    }
    let plan = run(&cluster, "cluster plan --leave n4");
    assert!(plan.contains("12 copies"), "{plan}");
    assert_eq!(cluster[ASKED].json("/v1/cluster")["state"], "settled");
    cluster
        .nodes
        .iter()
        .for_each(|node| node.admin("transfers", r#"{"bytes_per_second":20000}"#));
    run(&cluster, "cluster leave n4 --yes --no-wait");
    await_status(&cluster, "/s, about");
    // It went on to tell of the hours that were left at the last rate.
    cluster.nodes.iter().for_each(|node| node.admin("transfers", PAUSE));
    let told = run(&cluster, "cluster status");
    assert!(told.contains("paused") && !told.contains("/s, about"), "{told}");
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_node_takes_no_new_huge_pages_while_partitions_move() {
    // Smaller nodes never take them.
    let cluster = Cluster::of(4, "partitions = 16\nmemory_max = \"1GiB\"");
    let takes_them = |pid: u32| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
        status.contains("THP_enabled:\t1")
    };
    cluster[0].admin("transfers", PAUSE);
    run(&cluster, "cluster leave n4 --yes --no-wait");
    eventually("they are off", Duration::from_secs(30), || {
        !takes_them(cluster[0].pid())
    });
    cluster[0].admin("transfers", RESUME);
    wait(&cluster);
    eventually("it is as before", Duration::from_secs(30), || {
        takes_them(cluster[0].pid()) == takes_them(std::process::id())
    });
}

/// A script starts a node and waits at it. The command ended at once, because the node did not listen yet.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_wait_gives_its_node_time_to_start() {
    let mut cluster = start(2);
    cluster[ASKED].stop();
    let began = Instant::now();
    refused(&cluster, "cluster wait --timeout 1", "is the node running?");
    assert!(began.elapsed() >= Duration::from_secs(1));
}

/// The wait asked each node whether it was ready. The others heard of that a second later, and `may-stop` goes by what
/// they hear.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_next_node_may_stop_as_soon_as_the_wait_for_a_restart_is_over() {
    let mut cluster = start(3);
    for (at, next) in [(0, "n3"), (2, "n1")] {
        cluster[at].stop();
        cluster[at].start();
        assert!(run(&cluster, "cluster wait --json").contains("\"pending\":0"));
        run(&cluster, &format!("cluster may-stop {next}"));
    }
}

/// It waited for all of its timeout, though nothing could change the answer.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn may_stop_does_not_wait_for_a_bucket_of_two_copies_or_a_node_that_is_down() {
    let mut cluster = start(3);
    run(&cluster, "bucket create pair --n 2");
    wait(&cluster);
    cluster[2].kill();
    let began = Instant::now();
    refused(&cluster, "cluster may-stop n1 --timeout 20", "give it more copies");
    refused(&cluster, "cluster may-stop n3 --timeout 20", "n3 is down");
    assert!(began.elapsed() < Duration::from_secs(20));
}

/// The refusal for a bucket with one copy must not hide what a stop would do to the other buckets.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_lasting_refusal_of_may_stop_names_the_nodes_that_other_quorums_wait_for() {
    let cluster = start(3);
    run(&cluster, "bucket create single --n 1");
    let awaits = |node: usize, names: &[&str]| {
        eventually(&format!("node {node} waits for {names:?}"), SOON, || {
            let answer = cluster[node].get("/v1/cluster/may_stop");
            answer.status == 409 && answer.json()["wait_for"] == serde_json::json!(names)
        });
    };
    awaits(1, &[]);
    cluster[0].faults(r#"{"free_bytes":1000000}"#);
    awaits(1, &["n1"]);
    awaits(0, &[]);
    refused(&cluster, "cluster may-stop n2 --json", r#""wait_for":["n1"]"#);

    // From here on, only the majority of a consistent bucket depends on the full node.
    cluster[0].faults("{}");
    awaits(1, &[]);
    cluster[1].database(1).insist(&[b"SET", b"k", b"v"]);
    for bucket in ["default", "redis"] {
        run(&cluster, &format!("bucket set {bucket} --r 1 --w 1"));
    }
    wait(&cluster);
    cluster[0].faults(r#"{"free_bytes":1000000}"#);
    awaits(1, &["n1"]);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_dead_node_is_replaced_by_an_empty_one() {
    let mut cluster = start(3);
    run(&cluster, "bucket create earlier");
    let earlier = Load::start("earlier", [&cluster[1], &cluster[2]]).finish();
    let load = Load::start("default", [&cluster[1], &cluster[2]]);
    refused(&cluster, "cluster remove n1 --yes", "n1 is running");
    run(&cluster, "cluster may-stop n1 --timeout 30");
    cluster[0].kill();
    add(&mut cluster);
    await_status(
        &cluster,
        "BLOCKED 4 partitions: n1 is to give them, and is away: start n1",
    );
    refused(&cluster, "cluster may-stop n2", "wait for n1");
    let told = run(&cluster, "cluster replace n1 --yes");
    assert!(told.contains("Writes that only n1 held are lost"), "{told}");
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("name"), ["n2", "n3", "n4"]);
    // Two replicas make a quorum. So n4 alone must hold what it has copied, but not each write since.
    load.finish().check(&cluster[3], "strict=true");
    cluster[1].stop();
    cluster[2].stop();
    earlier.check(&cluster[3], "r=1");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn without_a_majority_data_are_served_and_changes_wait_for_a_rescue() {
    let mut cluster = start(3);
    let written = Load::start("default", [&cluster[1], &cluster[2]]).finish();
    written.check(&cluster[ASKED], "r=1&strict=true");
    refused(&cluster, "cluster rescue --yes", "has a leader");
    let create = |cluster: &Cluster| {
        cluster[ASKED]
            .ask("PUT", "/v1/buckets/late", &[], b"")
            .expect(503)
            .json()
    };
    for at in [0, 2] {
        cluster[at].signal(Signal::STOP);
    }
    assert_eq!(
        create(&cluster)["outcome"],
        "unknown",
        "it was proposed before their silence was noticed"
    );
    cluster[0].kill();
    cluster[2].kill();
    await_status(&cluster, "BLOCKED the cluster group has no majority without n1, n3");
    assert_eq!(create(&cluster)["outcome"], "not_applied");
    refused(&cluster, "cluster remove n1 --yes", "no majority without n1, n3");
    written.check(&cluster[ASKED], "r=1");
    run(&cluster, "put default lonely yes --r 1 --w 1");

    cluster[ASKED]
        .ask("POST", "/v1/cluster/rescue", &[], br#"{"remove":["n1"]}"#)
        .expect(409);
    assert!(run(&cluster, "cluster rescue --yes").contains("removes n1, n3 for good"));
    run(&cluster, "bucket create rescued");
    (0..2).for_each(|_| add(&mut cluster));
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("holds"), [16; 3]);
    cluster[ASKED].stop();
    written.check(&cluster[3], "strict=true");
    assert_eq!(cluster[4].get("/v1/kv/default/lonely").text(), "yes");
}

/// All voters answered, so nothing said why no change was ever decided.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_group_whose_voters_have_lost_their_disks_asks_for_a_rescue() {
    let mut cluster = start(3);
    // Every voter has this decision, and so knows who votes.
    run(&cluster, "bucket create before");
    cluster.kill_all();
    for at in [0, 2] {
        std::fs::remove_dir_all(&cluster[at].dir).expect("its directory");
    }
    cluster.start_all();
    await_status(&cluster, "BLOCKED the cluster group finds no leader");
    refused(&cluster, "bucket create after", "torc cluster rescue");
    run(&cluster, "cluster rescue --yes");
    run(&cluster, "bucket create after");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_that_nobody_has_heard_since_a_restart_can_be_removed() {
    let mut cluster = start(4);
    // A node is ready before its disk says that its first rebuild is over. A later write makes that durable.
    for key in 0..20 {
        cluster[0].ask("PUT", &format!("/v1/kv/default/k{key}?w=3"), &[], b"v");
    }
    cluster.kill_all();
    (0..3).for_each(|at| cluster[at].start());
    (0..3).for_each(|at| cluster[at].await_ready());
    run(&cluster, "cluster remove n4 --yes");
    wait(&cluster);
    assert_eq!(cluster[ASKED].members("holds"), [16; 3]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_bucket_is_made_resized_dropped_and_made_again() {
    let cluster = start(4);
    run(&cluster, "bucket create carts --n 1");
    for node in &cluster.nodes {
        node.ask("PUT", &format!("/v1/kv/carts/{}", node.name), &[], b"old")
            .expect(204);
    }
    refused(&cluster, "bucket create carts", "exists already");
    refused(&cluster, "bucket set carts --conflict lww", "'conflict' can't change");
    refused(&cluster, "cluster may-stop n1", "would fail without n1");
    let load = Load::start("carts", [&cluster[0], &cluster[3]]);
    for (change, n) in [("--n 4", 4), ("--placement dc1=2 --yes", 2)] {
        assert!(run(&cluster, &format!("bucket set carts {change}")).contains("Plan at epoch"));
        wait(&cluster);
        assert_eq!(cluster[2].json("/v1/buckets/carts")["n"], n);
        load.await_writes(50);
    }
    load.finish().check(&cluster[2], "strict=true");
    run(&cluster, "bucket set carts --value-bytes-max 2");
    cluster[2].ask("PUT", "/v1/kv/carts/k", &[], b"long").expect(413);

    refused(&cluster, "bucket drop carts", "--yes");
    run(&cluster, "bucket drop carts --yes");
    assert_eq!(cluster[3].get("/v1/kv/carts/n1").json()["error"], "no_such_bucket");
    run(&cluster, "bucket create carts --conflict lww");
    run(&cluster, "put carts new value");
    assert_eq!(run(&cluster, "list carts"), "new\n");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn redis_clients_outlast_a_drop_of_their_bucket() {
    let cluster = start(3);
    let mut before = cluster[0].resp();
    assert_eq!(before.call("SET k old"), Reply::ok());
    run(&cluster, "bucket drop redis --yes");
    let mut between = cluster[0].resp();
    for client in [&mut before, &mut between] {
        assert!(matches!(client.call("GET k"), Reply::Error(_)));
    }
    run(&cluster, "bucket create redis --conflict lww --durability buffered");
    assert_eq!(cluster[2].resp().call("SET k new"), Reply::ok());
    for client in [&mut before, &mut between] {
        assert_eq!(client.call("GET k"), Reply::bulk("new"));
    }
}

/// The node that was asked reached both, so it said `moving` for ever.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_move_says_that_its_target_cannot_reach_its_source() {
    let cluster = start(4);
    cluster[0].admin("transfers", PAUSE);
    run(&cluster, "cluster leave n4 --yes --no-wait");
    cluster[0].faults(r#"{"cut":["n4"]}"#);
    cluster[0].admin("transfers", RESUME);
    await_status(&cluster, "BLOCKED n1 can't reach n4");
    refused(&cluster, "cluster wait --timeout 0", "n1 can't reach n4");
}

/// No node had work that the cut held up. So no line said why the change never ended.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_change_says_that_a_node_cannot_reach_the_leader() {
    let cluster = start(3);
    run(&cluster, "cluster apply --expect-nodes 4 --yes");
    cluster[2].faults(r#"{"cut":["n1"],"one_way":true}"#);
    await_status(&cluster, "BLOCKED n1 can't reach n3");
}

/// It stayed at "2 partitions to clear out", and gave no reason.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_leaver_says_for_whom_it_keeps_records() {
    let mut cluster = start(5);
    cluster[2].kill();
    let mut keys = 0..;
    eventually("n5 keeps many records for n3", SOON, || {
        for key in keys.by_ref().take(50) {
            cluster[4].ask("PUT", &format!("/v1/kv/redis/{key}"), &[], b"v");
        }
        cluster[4].json("/v1/status")["hints"]["pending"].as_u64() > Some(20)
    });
    run(&cluster, "cluster leave n5 --yes --no-wait");
    await_status(&cluster, "records for n3, which is away: start n3");
}

/// The command said that the node had left, and ended with 0. A script would have deleted the only copy next.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_leave_fails_if_its_node_is_removed_before_it_has_handed_over() {
    let mut cluster = start(4);
    (0..3).for_each(|at| cluster[at].admin("transfers", PAUSE));
    let mut leave = std::process::Command::new(TORC);
    leave.args([
        "cluster",
        "leave",
        "n4",
        "--yes",
        "--addr",
        &cluster[ASKED].http_address(),
    ]);
    let leave = leave
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    await_status(&cluster, "n4 leaving");
    cluster[3].kill();
    run(&cluster, "cluster remove n4 --yes");
    (0..3).for_each(|at| cluster[at].admin("transfers", RESUME));
    let told = leave.wait_with_output().expect("it ends");
    assert!(
        told.status.code() == Some(1) && err(&told).contains("n4 was lost"),
        "{told:?}"
    );
}

/// It never gave, could not be removed while it ran, and nothing said how to go on.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_source_whose_store_has_failed_is_to_be_stopped_and_replaced() {
    let cluster = start(4);
    cluster[3].faults(r#"{"fsync":"fail"}"#);
    run(&cluster, "cluster leave n4 --yes --no-wait");
    await_status(&cluster, "stop it, then replace it");
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_data_centre_of_two_is_lost_with_its_disks_and_comes_back_empty() {
    let mut cluster = Cluster::configure(&Settings {
        nodes: 5,
        top: "partitions = 16",
        ..Settings::default()
    });
    for (at, node) in cluster.nodes.iter().enumerate() {
        let dc = if at < 3 { "east" } else { "west" };
        let rest = std::fs::read_to_string(&node.config);
        std::fs::write(&node.config, format!("dc = '{dc}'\n{}", rest.expect("readable"))).expect("writable");
    }
    cluster.start_all();
    cluster.make_bucket("wide", r#"{"n":5,"r":3,"w":3}"#);
    wait(&cluster);
    let load = Load::start("wide", [&cluster[0], &cluster[1]]);
    for node in &mut cluster.nodes[3..] {
        node.kill();
        std::fs::remove_dir_all(&node.dir).expect("its directory");
    }
    load.await_writes(200);
    let written = load.finish();
    cluster.nodes[3..].iter_mut().for_each(Node::start);
    cluster.await_ready();
    wait(&cluster);
    // The data centre that was lost must now answer for everything by itself.
    cluster.nodes[..3].iter_mut().for_each(Node::kill);
    written.check(&cluster[4], "r=local_quorum");
}
