//! `torc bucket convert`, on three nodes.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::Duration;

use torc_frontends::findings::table;
use torc_txn::follow::{Call, Found, Step, Switch};

use crate::harness::{Cluster, Ending, Reply, Resp, err, eventually, run, torc};
use crate::health::come;

const WAIT: Duration = Duration::from_secs(60);

#[track_caller]
fn number(redis: &mut Resp, line: &str) -> i64 {
    match redis.call(line) {
        Reply::Integer(number) => number,
        other => panic!("{line}: {other:?}"),
    }
}

fn scan_hash(redis: &mut Resp, cursor: &str) -> (String, BTreeSet<String>) {
    match redis.call(&format!("HSCAN hash {cursor} COUNT 300 NOVALUES")) {
        Reply::Array(ref page) if let Reply::Array(fields) = &page[1] => {
            (page[0].text(), fields.iter().map(Reply::text).collect())
        }
        other => panic!("{other:?}"),
    }
}

fn await_more(counter: &AtomicI64) {
    let goal = counter.load(Relaxed) + 20;
    eventually("the clients work", WAIT, || counter.load(Relaxed) >= goal);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci optimised-tests"]
fn a_whole_bucket_is_converted_under_counters_locks_and_blocked_workers() {
    let cluster = Cluster::of(3, "partitions = 8\nupgrade_hold = true");
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"SET", b"first", b"1"]);
    for number in 0..300 {
        redis.call(&format!("HSET hash{} field{number} {number:0100}", number % 2));
    }
    redis.call("HEXPIRE hash0 900 FIELDS 1 field0");
    let sha = redis.call("SCRIPT LOAD return(7)").text();
    assert!(err(&torc(&cluster, &["bucket", "convert", "strong", "--yes"])).contains("upgrade finalize"));
    run(&cluster, "cluster upgrade finalize --yes");
    let mut watching = cluster[1].resp_in("strong");
    watching.call("WATCH absent");

    let is_over = &AtomicBool::new(false);
    let [counted, pushed] = &[0, 0].map(AtomicI64::new);
    let going = || (1..).take_while(|_: &i64| !is_over.load(Relaxed));
    let mut popped = std::thread::scope(|scope| {
        let ending = Ending(is_over);
        let mut workers = Vec::new();
        for node in &cluster.nodes {
            let [mut counter, mut locker, mut worker] = [(); 3].map(|()| node.database(1));
            scope.spawn(move || {
                for _ in going() {
                    number(&mut counter, "INCR count");
                    counted.fetch_add(1, Relaxed);
                }
            });
            scope.spawn(move || {
                going().fold(0, |last, _| {
                    let token = number(&mut locker, &format!("TORC.LOCK {} 60000 me", node.name));
                    assert!(token > last, "{token} follows {last}");
                    assert_eq!(number(&mut locker, &format!("TORC.UNLOCK {} {token}", node.name)), 1);
                    token
                })
            });
            workers.push(scope.spawn(move || {
                let next = || match worker.call("BLPOP queue 0") {
                    Reply::Array(popped) => popped[1].text().parse::<i64>().ok(),
                    other => panic!("{other:?}"),
                };
                Vec::from_iter(std::iter::from_fn(next))
            }));
        }
        let mut producer = cluster[2].database(1);
        scope.spawn(move || {
            for job in going() {
                number(&mut producer, &format!("RPUSH queue {job}"));
                pushed.store(job, Relaxed);
            }
            producer.call("RPUSH queue end end end");
        });
        await_more(counted);
        assert!(run(&cluster, "bucket convert strong --yes").contains("'strong' takes writes"));
        await_more(counted);
        await_more(pushed);
        drop(ending);
        Vec::from_iter(
            workers
                .into_iter()
                .flat_map(|worker| worker.join().expect("it has worked")),
        )
    });
    popped.sort_unstable();
    assert_eq!(popped, Vec::from_iter(1..=pushed.load(Relaxed)));
    assert_eq!(redis.call("GET count").text(), counted.load(Relaxed).to_string());
    ["MULTI", "SET absent 1"]
        .into_iter()
        .for_each(|line| drop(watching.call(line)));
    assert_eq!(watching.call("EXEC"), Reply::Nil);

    assert!(run(&cluster, "export strong.retired").contains("hash1"));
    run(&cluster, "bucket drop strong.retired --yes");
    run(&cluster, "bucket set strong --groups 3");
    cluster.await_groups(|count| count == 3);
    assert_eq!(
        [0, 1].map(|hash| number(&mut redis, &format!("HLEN hash{hash}"))),
        [150, 150]
    );
    let Reply::Array(ttls) = redis.call("HTTL hash0 FIELDS 1 field0") else {
        panic!("HTTL has failed");
    };
    assert!(matches!(ttls[..], [Reply::Integer(600..=900)]), "{ttls:?}");
    assert_eq!(number(&mut redis, &format!("EVALSHA {sha} 0")), 7);
    assert!(run(&cluster, "bucket convert strong").contains("nothing to convert"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci optimised-tests"]
fn an_available_database_becomes_consistent_while_it_is_read() {
    let mut cluster = Cluster::of(3, "partitions = 8");
    cluster.make_bucket("counts", r#"{"conflict":"merge","ttl":5000}"#);
    let mut redis = cluster[0].database(0);
    let refusal = redis.call("INCR count");
    assert!(
        format!("{refusal:?}").contains("torc bucket convert redis --mode consistent"),
        "{refusal:?}"
    );
    for (bucket, why) in [("redis", "--mode consistent"), ("default", "siblings")] {
        assert!(err(&torc(&cluster, &["bucket", "convert", bucket])).contains(why));
    }
    cluster.make_bucket("empty", r#"{"conflict":"lww"}"#);
    run(&cluster, "bucket set empty --read-only yes");
    assert!(err(&torc(&cluster, &["bucket", "convert", "empty", "--abort"])).contains("stays read-only"));
    run(&cluster, "bucket convert empty --mode consistent --yes");
    redis.call("SET brief x EX 900");
    let fields = Vec::from_iter((0..600).map(|number| format!("field{number} 1")));
    redis.call(&format!("HSET hash {}", fields.join(" ")));
    let (mut cursor, mut scanned) = scan_hash(&mut redis, "0");
    for node in &cluster.nodes {
        node.resp_in("counts").call("INCRBY visits 5");
    }

    cluster[2].kill();
    let refused = torc(
        &cluster,
        &["bucket", "convert", "redis", "--mode", "consistent", "--yes"],
    );
    assert!(err(&refused).contains("n3 does not answer"), "{refused:?}");
    cluster[1].ask("PUT", "/v1/kv/redis/late?w=1", &[], b"y").expect(204);
    cluster[2].start();
    cluster[2].await_ready();

    let is_over = &AtomicBool::new(false);
    let reads = &AtomicI64::new(0);
    std::thread::scope(|scope| {
        let _ending = Ending(is_over);
        let mut reader = cluster[1].database(0);
        scope.spawn(move || {
            while !is_over.load(Relaxed) {
                assert_eq!(reader.call("GET brief"), Reply::bulk("x"));
                reads.fetch_add(1, Relaxed);
            }
        });
        for bucket in ["redis", "counts"] {
            run(&cluster, &format!("bucket convert {bucket} --mode consistent --yes"));
        }
        await_more(reads);
    });
    assert_eq!(number(&mut redis, "INCR count"), 1);
    assert_eq!(redis.call("GET late"), Reply::bulk("y"));
    while cursor != "0" {
        let (next, fields) = scan_hash(&mut redis, &cursor);
        cursor = next;
        scanned.extend(fields);
    }
    assert_eq!(scanned.len(), 600);
    assert_eq!(number(&mut redis, "TTL hash"), -1);
    assert!((600..=900).contains(&number(&mut redis, "TTL brief")));
    assert_eq!(number(&mut cluster[0].resp_in("counts"), "INCR visits"), 16);
    assert_eq!(cluster[0].json("/v1/buckets/counts")["ttl"], 5_000);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci optimised-tests"]
fn a_conversion_that_has_broken_off_is_a_finding_until_it_is_aborted() {
    let cluster = Cluster::of_one();
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"SET", b"count", b"1"]);
    let take = |step: Step| cluster[0].ask("POST", "/v1/follow/strong", &[], &step.encode()).body;
    let found = Found::decode(&take(Step::Find)).expect("it is answered");
    let retire = Call::Retire(Switch {
        id: 1,
        epoch: 0,
        converted_into: Some(99),
    });
    take(Step::Call {
        cluster: found.cluster,
        bucket: found.named.expect("it exists"),
        job: retire.job().as_bytes().to_vec().into(),
    });
    let seen = come(&cluster[0], &[&table::SWITCH_UNFINISHED]);
    run(&cluster, "bucket convert strong --abort");
    assert_eq!(number(&mut redis, "INCR count"), 2);
    seen.go(&cluster[0]);
}
