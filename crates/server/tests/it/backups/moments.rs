//! Consistent buckets and tables come back as of one moment.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use torc_core::base::time::Wall;
use torc_frontends::http::rfc3339;

use super::*;

const ACCOUNTS: u64 = 3_000;

/// A moment between what was written and what will be.
pub fn moment() -> String {
    std::thread::sleep(Duration::from_millis(20));
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a clock");
    std::thread::sleep(Duration::from_millis(20));
    rfc3339(Wall(now.as_millis() as u64))
}

fn balances(node: &Node, bucket: &str) -> Vec<i64> {
    let mut redis = node.resp();
    redis.call(&format!("TORC.USE {bucket}"));
    let all = redis.call(&format!(
        "MGET{}",
        String::from_iter((0..ACCOUNTS).map(|number| format!(" a{number}")))
    ));
    all.text()
        .split(' ')
        .map(|balance| balance.parse().expect("a balance"))
        .collect()
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn money_moves_during_backups_and_the_restored_sum_holds() {
    let target = Target::new();
    let cluster = target.cluster(3, "");
    fill(&cluster[0], 0..3_000, 0);
    move_money_and_restore(&cluster);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn so_it_does_while_the_bucket_is_split() {
    let target = Target::new();
    let cluster = target.cluster(3, "");
    cluster.split_strong(2);
    let mut redis = cluster[0].database(1);
    for line in [
        "SET flushed 1",
        "FLUSHDB",
        "SET lease 1 EX 9000",
        "SCRIPT LOAD return(1)",
    ] {
        redis.call(line);
    }
    run(&cluster, "bucket set strong --groups 4");
    move_money_and_restore(&cluster);
    redis.call("TORC.USE bank2");
    assert_eq!(redis.call("DBSIZE"), Reply::Integer(ACCOUNTS as i64 + 1));
    assert!((8_000..=9_000).contains(&redis.call("TTL lease").text().parse().expect("seconds")));
    assert_eq!(run(&cluster, "bucket show bank2")["groups"], 4);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_split_bucket_is_restored_while_a_node_is_down() {
    let target = Target::new();
    let mut cluster = target.cluster(3, "");
    cluster.split_strong(2);
    cluster[0].database(1).insist(&[b"MSET", b"a", b"1", b"b", b"2"]);
    run(&cluster, "backup now");
    cluster[2].kill();
    run(&cluster, "restore latest --bucket strong --as copy --yes");
    let mut redis = cluster[0].database(1);
    redis.call("TORC.USE copy");
    assert_eq!(redis.call("EXISTS a b"), Reply::Integer(2));
}

/// Restores two backups, and a moment between them.
fn move_money_and_restore(cluster: &Cluster) {
    let mut redis = cluster[1].database(1);
    let opened = redis.call(&format!(
        "MSET{}",
        String::from_iter((0..ACCOUNTS).map(|number| format!(" a{number} 100")))
    ));
    assert_eq!(opened, Reply::ok());
    let is_over = AtomicBool::new(false);
    let (ids, between) = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut random = torc_core::base::random::Random::new(1);
            while !is_over.load(Ordering::Relaxed) {
                let [from, to] = [(); 2].map(|()| random.next_u64() % ACCOUNTS);
                for line in [
                    "MULTI",
                    &format!("DECRBY a{from} 7"),
                    &format!("INCRBY a{to} 7"),
                    "EXEC",
                ] {
                    redis.call(line);
                }
            }
        });
        let made =
            ["backup now --rate 1MiB", "backup now"].map(|line| (torc(cluster, &format!("--json {line}")), moment()));
        is_over.store(true, Ordering::Relaxed);
        (
            made.each_ref()
                .map(|(output, _)| id_of(&serde_json::from_str(&done(output)).expect("JSON"))),
            made[0].1.clone(),
        )
    });
    let mut states = Vec::new();
    for (at, what) in [&ids[0], &format!("latest --until {between}"), &ids[1]]
        .into_iter()
        .enumerate()
    {
        run(cluster, &format!("restore {what} --bucket strong --as bank{at} --yes"));
        states.push(balances(&cluster[2], &format!("bank{at}")));
        assert_eq!(states[at].iter().sum::<i64>(), 100 * ACCOUNTS as i64, "{what}");
    }
    assert!(
        states[0].iter().any(|balance| *balance != 100) && states[0] != states[2],
        "money has moved"
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_flush_and_a_deleted_table_are_undone_with_until() {
    undo_with_until(|_| {});
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn so_they_are_in_split_buckets() {
    undo_with_until(|cluster| {
        cluster.split_strong(4);
        run(cluster, "bucket set ddb. --groups 4");
        run(cluster, "cluster wait --timeout 60");
    });
}

fn undo_with_until(prepare: impl FnOnce(&Cluster)) {
    let target = Target::new();
    let cluster = target.cluster(3, "");
    prepare(&cluster);
    let node = &cluster[1];
    let mut redis = cluster[0].database(1);
    fill(node, 0..500, 0);
    create_orders(node);
    put_order(node, "a");
    let too_early = moment();
    back_up(&cluster);
    redis.call("HSET later f 1");
    put_order(node, "b");
    let before = exported(&cluster, "strong");
    let until = moment();
    assert_eq!(redis.call("FLUSHDB"), Reply::ok());
    dynamodb(node, "DeleteTable", &json!({ "TableName": "Orders" }));
    redis.call("SET after 1");

    // First from the feed that the cluster has, then from that in a later backup.
    run(
        &cluster,
        &format!("restore latest --bucket strong --as then --until {until} --yes"),
    );
    assert_same(&exported(&cluster, "then"), &before);
    run(
        &cluster,
        &format!("restore latest --bucket ddb.Orders --as ddb.Then --until {until} --yes"),
    );
    eventually("the index has both", SOON, || orders(node, "Then") == ["a", "b"]);
    back_up(&cluster);
    let revision = node.json("/v1/keys/strong")["revision"].take();
    run(
        &cluster,
        &format!("restore latest --bucket strong --replace --until {until} --yes"),
    );
    assert_same(&exported(&cluster, "strong"), &before);
    assert_eq!(
        redis.call("HGET later f").text(),
        "1",
        "a client that was connected goes on"
    );
    node.get(&format!("/v1/watch/strong?from={}", revision.as_str().expect("text")))
        .expect(410);
    run(
        &cluster,
        &format!("restore latest --bucket ddb.Orders --until {until} --yes"),
    );
    put_order(node, "c");
    eventually("the index has all", SOON, || orders(node, "Orders") == ["a", "b", "c"]);

    let plan = json!({ "backup": "latest", "bucket": "ddb.Then", "replace": true });
    let plan = node.ask("POST", "/v1/restore/plan", &[], plan.to_string().as_bytes());
    assert_ne!(plan.expect(200).json()["bytes"], 0);
    let protection = json!({ "TableName": "Then", "DeletionProtectionEnabled": true });
    dynamodb(node, "UpdateTable", &protection);
    for (flags, cause) in [
        (
            format!("--bucket then --as other --until {too_early}"),
            "no backup is that old",
        ),
        (
            format!("--bucket redis --as other --until {until}"),
            "has no change feed",
        ),
        (
            "--bucket strong --as other --until 2999-01-01T00:00:00Z".into(),
            "in the future",
        ),
        ("--bucket strong --as other --until 10:30".into(), "with Z or an offset"),
        ("--bucket ddb.Then".into(), "Table already exists: Then"),
        ("--all --replace".into(), "table 'Then' has deletion protection"),
        ("--bucket none".into(), "lacks 'none'"),
        ("--bucket strong --as Other".into(), "a-z"),
        (
            "--bucket strong --as other --placement mars=2".into(),
            "can't be created",
        ),
    ] {
        assert_has(&refused(&cluster, &format!("restore latest {flags} --yes")), cause);
    }
}

/// The name of an entry derives from its item's, and a restore gives items other names.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_index_of_a_restored_table_follows_its_older_items() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    let node = &cluster[0];
    create_orders(node);
    ["a", "b", "c"].into_iter().for_each(|id| put_order(node, id));
    for (from, to, id, left) in [("Orders", "Once", "a", &["b", "c"][..]), ("Once", "Twice", "b", &["c"])] {
        back_up(&cluster);
        run(
            &cluster,
            &format!("restore latest --bucket ddb.{from} --as ddb.{to} --yes"),
        );
        dynamodb(
            node,
            "DeleteItem",
            &json!({ "TableName": to, "Key": { "id": { "S": id } } }),
        );
        assert_eq!(orders(node, to), left);
    }
}

/// Such a transaction once took no revision unless a stream did, and lay at the mark before it.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_later_backup_has_the_transactions_of_a_split_tables_bucket() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    let node = &cluster[0];
    run(&cluster, "bucket set ddb. --groups 4");
    run(&cluster, "cluster wait --timeout 60");
    create_orders(node);
    let stream = json!({ "TableName": "Orders", "StreamSpecification": { "StreamEnabled": false } });
    dynamodb(node, "UpdateTable", &stream);
    back_up(&cluster);
    let ids = Vec::from_iter((10..35).map(|id| id.to_string()));
    let put = |id: &String| json!({ "PutRequest": { "Item": { "id": { "S": id }, "shop": { "S": id } } } });
    let batch = json!({ "RequestItems": { "Orders": Vec::from_iter(ids.iter().map(put)) } });
    dynamodb(node, "BatchWriteItem", &batch);
    let id = back_up(&cluster);

    let new = target.cluster(1, "");
    run(&new, &format!("restore {id} --bucket ddb. --yes"));
    eventually("a whole pool has them all", SOON, || orders(&new[0], "Orders") == ids);
    let table = dynamodb(&new[0], "DescribeTable", &json!({ "TableName": "Orders" }))["Table"].take();
    assert_eq!(
        [&table["ItemCount"], &table["GlobalSecondaryIndexes"][0]["ItemCount"]],
        [25, 25]
    );
}
