//! A bucket without settings grows with its data and its load, unless that would hurt its clients.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use serde_json::{Value, json};
use torc_frontends::findings::table;

use super::*;
use crate::dynamodb::new_table;
use crate::harness::{Ending, Http, Node, shares_of_writes, torc_with};
use crate::health::come;

const SMALL_GROUPS: &str = "partitions = 64\ngroup_bytes_max = \"1MiB\"";

fn value(number: u64) -> String {
    format!("{number:01000}")
}

/// The bytes of a bucket's groups at each node that votes in one.
fn bytes_by_node(cluster: &Cluster, bucket: &str) -> Vec<u64> {
    let running = cluster.nodes.iter().filter(|node| node.is_running());
    let groups = Vec::from_iter(running.flat_map(|node| {
        let status = node.json("/v1/status");
        let all = status["groups"].as_array().cloned().unwrap_or_default();
        all.into_iter()
            .filter(|group| group["bucket"] == bucket && group["bytes"].is_u64())
    }));
    let held_by = |node: &Node| {
        let is_voter = |group: &&Value| {
            group["voters"]
                .as_array()
                .is_some_and(|all| all.contains(&node.name.as_str().into()))
        };
        groups
            .iter()
            .filter(is_voter)
            .filter_map(|group| group["bytes"].as_u64())
            .sum()
    };
    cluster.nodes.iter().map(held_by).collect()
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn database_0_grows_from_one_node_to_six_and_shrinks_to_three() {
    const KEYS: u64 = 10_000;
    let mut cluster = Cluster::with_default_databases(&Settings {
        nodes: 1,
        top: SMALL_GROUPS,
        ..Settings::default()
    });
    let increments = &AtomicU64::new(0);
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _ending = Ending(is_over);
        for client in 0..4 {
            let mut redis = cluster[0].resp();
            scope.spawn(move || {
                for number in (client..).step_by(4).take_while(|_| !is_over.load(Relaxed)) {
                    let key = number % KEYS;
                    assert_eq!(redis.call(&format!("SET user:{key} {}", value(key))), Reply::ok());
                    let reply = redis.call(&format!("INCR counter:{}", number % 50));
                    assert!(matches!(reply, Reply::Integer(_)), "{reply:?}");
                    increments.fetch_add(1, Relaxed);
                    std::thread::sleep(Duration::from_millis(if number < KEYS { 0 } else { 10 }));
                }
            });
        }
        eventually("the keys are written", 2 * SOON, || {
            increments.load(Relaxed) > KEYS + 200
        });
        assert_eq!(cluster[0].json("/v1/buckets/redis")["split"], false);
        (0..5).for_each(|_| cluster.add().start());
        cluster.await_ready();
        eventually("no node has more than 1.5 times its share", 3 * SOON, || {
            let bytes = bytes_by_node(&cluster, "redis");
            let all: u64 = bytes.iter().sum();
            all >= 3 * 1_000 * KEYS && bytes.iter().all(|bytes| 4 * bytes <= all)
        });
        run(&cluster, "cluster wait --timeout 120");
        done(&torc_with(
            &cluster,
            0,
            &["cluster", "leave", "n2", "n4", "n6", "--yes"],
            b"",
        ));
        run(&cluster, "cluster wait --timeout 120");
    });
    let mut redis = cluster[2].resp();
    let count = |number| {
        redis
            .call(&format!("GET counter:{number}"))
            .text()
            .parse::<u64>()
            .expect("a count")
    };
    assert_eq!((0..50).map(count).sum::<u64>(), increments.load(Relaxed));
    assert!((0..KEYS).all(|key| redis.call(&format!("GET user:{key}")).text() == value(key)));
}

fn outgrow(redis: &mut Resp) {
    (0..16).for_each(|key| redis.insist(&[b"SET", format!("key{key}").as_bytes(), &vec![b'v'; 80_000]]));
}

fn leader(cluster: &Cluster) -> &Node {
    let name = cluster[0].groups()[0]["leader"].take();
    cluster
        .nodes
        .iter()
        .find(|node| name == node.name.as_str())
        .expect("it has a leader")
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_bucket_with_fencing_tokens_splits_only_on_request() {
    let cluster = Cluster::of(4, SMALL_GROUPS);
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"TORC.LOCK", b"lock", b"1000", b"me"]);
    outgrow(&mut redis);
    let seen = come(leader(&cluster), &[&table::SPLIT_DECLINED]);
    assert!(
        seen.cause(0)
            .contains("does not split unasked: it has given out fencing tokens"),
        "{}",
        seen.cause(0)
    );
    run(&cluster, "bucket set strong --groups never");
    seen.go(leader(&cluster));
    assert_eq!(cluster[0].json("/v1/buckets/strong")["groups"], 0);
    run(&cluster, "bucket set strong --groups auto");
    cluster.await_groups(|count| count > 1);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_queue_without_a_tag_does_not_split_and_one_with_a_tag_does() {
    let cluster = Cluster::of(4, SMALL_GROUPS);
    let mut redis = cluster[0].database(1);
    let script = b"local id = redis.call('incr', KEYS[1]) return redis.call('hset', ARGV[1] .. id, 'state', 'waiting')";
    let mut add_jobs = |prefix: &str, count| {
        let ids = format!("{prefix}id");
        (0..count).for_each(|_| redis.insist(&[b"EVAL", script, b"1", ids.as_bytes(), prefix.as_bytes()]));
    };
    add_jobs("bull:mail:", 2_000);
    outgrow(&mut cluster[0].database(1));
    let node = leader(&cluster);
    let seen = come(node, &[&table::SPLIT_DECLINED]);
    assert!(
        seen.cause(0).contains("% of its work is in scripts"),
        "{}",
        seen.cause(0)
    );
    eventually("it splits", 3 * SOON, || {
        add_jobs("bull:{mail}:", 1_000);
        cluster[0].groups().len() > 1
    });
    seen.go(node);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_bucket_of_the_previous_release_says_that_it_cannot_split() {
    let cluster = Cluster::of(4, &format!("{SMALL_GROUPS}\nupgrade_hold = true"));
    run(&cluster, "cluster upgrade finalize --yes");
    outgrow(&mut cluster[0].database(1));
    let node = leader(&cluster);
    let seen = come(node, &[&table::BUCKET_CANNOT_SPLIT]);
    assert!(seen.cause(0).starts_with("bucket 'strong' has "), "{}", seen.cause(0));
    let refused = torc(&cluster, &["bucket", "set", "strong", "--groups", "2"]);
    assert!(err(&refused).contains("torc bucket convert"), "{refused:?}");
    cluster[0].database(1).insist(&[b"FLUSHDB"]);
    seen.go(node);
}

/// Keeps the leader of a bucket busy with `work`, until a second node leads a group of it. Then each of the two must
/// get about half of the commands that `write` sends.
fn spread_by_load<C: Send>(
    cluster: &Cluster,
    bucket: &str,
    connect: impl Fn(&Node) -> C,
    work: impl Fn(&mut C, u64) + Sync,
    write: impl Fn(&mut C, u64),
) {
    let groups = || cluster[0].groups_of(bucket);
    let first = groups()[0]["leader"].take();
    let leader = cluster.nodes.iter().find(|node| first == node.name.as_str());
    let leader = leader.expect("it has a leader");
    let is_over = &AtomicBool::new(false);
    let work = &work;
    std::thread::scope(|scope| {
        let _ending = Ending(is_over);
        for first in 0..4 {
            let mut client = connect(leader);
            let numbers = (first..).step_by(4).take_while(|_| !is_over.load(Relaxed));
            scope.spawn(move || numbers.for_each(|number| work(&mut client, number)));
        }
        eventually("two nodes lead", 3 * SOON, || {
            let groups = groups();
            let leaders = Vec::from_iter(groups.iter().filter_map(|group| group["leader"].as_str()));
            matches!(leaders[..], [one, other] if one != other) && groups.iter().all(|it| it["state"] == "serving")
        });
    });
    let mut client = connect(leader);
    let nodes = Vec::from_iter(cluster.nodes.iter().map(Node::http));
    let mut shares = shares_of_writes(nodes, bucket, |number| write(&mut client, number));
    shares.sort_unstable();
    assert!(matches!(shares[..], [0, 35..=50, _]), "{shares:?} %");
}

#[test]
#[ignore = "computes for over a minute: cargo xtask ci large-commands"]
fn a_busy_leader_hands_half_of_its_commands_to_another_node() {
    let cluster = Cluster::of(3, "partitions = 32");
    let script = b"for _ = 1, 20000 do end return redis.call('exists', KEYS[1])";
    cluster[0].database(1).insist(&[b"SET", b"a", b"1"]);
    spread_by_load(
        &cluster,
        "strong",
        |node| node.database(1),
        |redis, number| redis.insist(&[b"EVAL", script, b"1", format!("key{number}").as_bytes()]),
        |redis, number| redis.insist(&[b"INCR", format!("key{number}").as_bytes()]),
    );
}

#[test]
#[ignore = "computes for over a minute: cargo xtask ci large-commands"]
fn a_busy_table_hands_half_of_its_requests_to_another_node() {
    const CUSTOMERS: u64 = 200;
    let cluster = Cluster::of(3, "partitions = 32");
    let ask = |http: &mut Http, operation: &str, request: Value| {
        let answer = http.send(
            "POST",
            &format!("/v1/dynamodb/{operation}"),
            &[],
            request.to_string().as_bytes(),
        );
        answer.expect("an answer").expect(200).json()
    };
    let item = |customer: u64, order: u64| {
        let id = (customer % CUSTOMERS).to_string();
        json!({ "id": { "S": id }, "n": { "N": order.to_string() } })
    };
    let mut table = new_table("Orders");
    for (list, entry) in [
        (
            "AttributeDefinitions",
            json!({ "AttributeName": "n", "AttributeType": "N" }),
        ),
        ("KeySchema", json!({ "AttributeName": "n", "KeyType": "RANGE" })),
    ] {
        table[list].as_array_mut().expect("a list").push(entry);
    }
    let mut http = cluster[0].http();
    ask(&mut http, "CreateTable", table);
    for batch in 0..4 * CUSTOMERS {
        let orders = (0..25).map(|order| json!({ "PutRequest": { "Item": item(batch, 25 * batch + order) } }));
        ask(
            &mut http,
            "BatchWriteItem",
            json!({ "RequestItems": { "Orders": Vec::from_iter(orders) } }),
        );
    }
    let count_orders = |http: &mut Http, customer| {
        let query = json!({
            "TableName": "Orders",
            "KeyConditionExpression": "id = :id",
            "ExpressionAttributeValues": { ":id": item(customer, 0)["id"] },
            "Select": "COUNT",
            "ConsistentRead": true,
        });
        assert_eq!(ask(http, "Query", query)["Count"], 100);
    };
    spread_by_load(&cluster, "ddb.", Node::http, count_orders, |http, number| {
        ask(
            http,
            "PutItem",
            json!({ "TableName": "Orders", "Item": item(number, number) }),
        );
    });
}
