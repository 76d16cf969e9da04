//! Groups split under load, and transactions outlast nodes.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use torc_core::base::random::Random;

use super::*;
use crate::harness::Ending;

const ACCOUNTS: u64 = 200;

fn accounts(after: &str) -> String {
    (0..ACCOUNTS).map(|number| format!(" a{number}{after}")).collect()
}

fn open_accounts(redis: &mut Resp) {
    let opening = format!("MSET{}", accounts(" 100"));
    redis.insist(&Vec::from_iter(opening.split(' ').map(str::as_bytes)));
}

/// `None` if the node has gone, or the read has failed.
fn total(redis: &mut Resp) -> Option<i64> {
    let line = format!("MGET{}", accounts(""));
    let all = redis
        .try_call(&Vec::from_iter(line.split(' ').map(str::as_bytes)))
        .ok()?;
    all.text().split(' ').map(|balance| balance.parse::<i64>().ok()).sum()
}

/// Moves money until it is told to stop, or its node has gone. Answers the errors.
fn transfer(mut redis: Resp, seed: u64, moved: &AtomicU64, is_over: &AtomicBool) -> Vec<String> {
    let mut random = Random::new(seed);
    let mut errors = Vec::new();
    let script = b"redis.call('decrby', KEYS[1], 7) return redis.call('incrby', KEYS[2], 7)";
    while !is_over.load(Relaxed) {
        let [from, to] = [(); 2].map(|()| format!("a{}", random.below(ACCOUNTS)));
        match redis.try_call(&[b"EVAL", script, b"2", from.as_bytes(), to.as_bytes()]) {
            Ok(Reply::Integer(_)) => drop(moved.fetch_add(1, Relaxed)),
            Ok(other) => errors.push(other.text()),
            Err(_) => break,
        }
    }
    errors
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_bucket_splits_by_its_size_under_load_and_a_scan_outlasts_that() {
    let cluster = start(3, 1, "group_bytes_max = \"1MiB\"");
    let [mut redis, mut scanner] = [0, 1].map(|at| cluster[at].database(1));
    open_accounts(&mut redis);
    let moved = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    let value = "v".repeat(40_000);
    let mut filled = 0;
    let mut fill = |count: usize| {
        for key in filled..filled + count {
            assert_eq!(redis.call(&format!("SET k{key} {value}")), Reply::ok());
        }
        filled += count;
        assert_eq!(total(&mut redis), Some(100 * ACCOUNTS as i64));
    };
    let (errors, keys) = std::thread::scope(|scope| {
        let client = cluster[2].database(1);
        let ending = Ending(&is_over);
        let client = scope.spawn(|| transfer(client, 1, &moved, &is_over));
        let keys = scanned(&mut scanner, || {
            let before = cluster[0].groups().len();
            fill(if before < 4 { 30 * before } else { 0 });
            cluster.await_groups(|count| count > before || count >= 4);
        });
        fill(60);
        cluster.await_groups(|count| count >= 4);
        drop(ending);
        (client.join().expect("it ends"), keys)
    });
    assert!(errors.is_empty() && moved.load(Relaxed) > 0, "{errors:?}");
    assert_eq!(keys.iter().filter(|key| key.starts_with('a')).count() as u64, ACCOUNTS);
    assert_eq!(scanner.call("DBSIZE"), Reply::Integer(ACCOUNTS as i64 + filled as i64));
    assert_eq!(scanned(&mut scanner, || {}).len(), ACCOUNTS as usize + filled);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn no_transfer_is_torn_and_no_lock_stays_when_coordinators_and_leaders_die() {
    let mut cluster = start(3, 4, "");
    open_accounts(&mut cluster[0].database(1));
    for victim in 0..3 {
        let moved = &AtomicU64::new(0);
        let is_over = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            let _ending = Ending(is_over);
            for seed in 0..6 {
                let redis = cluster[if seed < 4 { victim } else { (victim + 1) % 3 }].database(1);
                scope.spawn(move || transfer(redis, seed, moved, is_over));
            }
            eventually("money moves", SOON, || moved.load(Relaxed) > 50);
            cluster[victim].kill();
            let mut reader = cluster[(victim + 2) % 3].database(1);
            let mut sum = None;
            eventually("all accounts can be read", SOON, || {
                sum = total(&mut reader);
                sum.is_some()
            });
            assert_eq!(sum, Some(100 * ACCOUNTS as i64));
        });
        cluster[victim].start();
        cluster.await_ready();
        run(&cluster, "cluster wait --timeout 60");
    }
}

/// Without that node the new group would have two voters, and the loss of either would need a rescue.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_split_waits_for_a_replica_that_is_down() {
    let mut cluster = start(3, 1, "");
    let mut redis = cluster[0].database(1);
    open_accounts(&mut redis);
    cluster.roles("strong");
    cluster[2].kill();
    eventually("the split is ordered", SOON, || {
        torc(&cluster, &["bucket", "set", "strong", "--groups", "2"])
            .status
            .success()
    });
    let waited = torc(&cluster, &["cluster", "wait", "--timeout", "5"]);
    let status = run(&cluster, "cluster status");
    assert!(
        status.contains("a split of these slots waits for n3"),
        "{status}{waited:?}"
    );
    eventually("the old group serves", SOON, || {
        total(&mut redis) == Some(100 * ACCOUNTS as i64)
    });

    cluster[2].start();
    cluster.await_groups(|count| count == 2);
    cluster[1].kill();
    eventually("both groups serve", SOON, || {
        total(&mut redis) == Some(100 * ACCOUNTS as i64)
    });
}

/// A group that has read all its records asks for its split. The ring's epoch is an index in the log of such requests.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn no_group_is_measured_again_and_again_while_splits_wait() {
    let mut cluster = start(3, 8, "group_bytes_max = \"1MiB\"");
    cluster[2].kill();
    let mut redis = cluster[0].database(1);
    for key in 0..200 {
        redis.insist(&[b"SET", format!("k{key}").as_bytes(), &vec![b'v'; 80_000]]);
    }
    eventually("four splits are ordered", SOON, || cluster[0].groups().len() == 12);
    let epoch_after = |line| {
        run(&cluster, line);
        cluster[0].json("/v1/cluster")["ring_epoch"].as_u64().expect("a number")
    };
    let before = epoch_after("bucket create before");
    std::thread::sleep(Duration::from_secs(5));
    let entries = epoch_after("bucket create after") - before;
    assert!(entries < 6, "{entries} entries");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn every_lost_group_is_rescued_and_tokens_rise() {
    let mut cluster = start(3, 4, "");
    let mut redis = cluster[0].database(1);
    open_accounts(&mut redis);
    let token = |redis: &mut Resp| {
        redis
            .call("TORC.REVISION a1")
            .text()
            .parse::<u64>()
            .expect("a revision")
    };
    let before = token(&mut redis);
    eventually("the first node has it all", SOON, || {
        let mut stale = cluster[0].database(1);
        stale.call("READONLY");
        (0..ACCOUNTS).all(|number| stale.call(&format!("GET a{number}")).text() == "100")
    });
    (1..3).for_each(|at| cluster[at].kill());
    eventually("it is rescued", SOON, || {
        torc(&cluster, &["cluster", "rescue", "--yes"]).status.success()
    });
    eventually("it serves", SOON, || total(&mut redis) == Some(100 * ACCOUNTS as i64));
    redis.insist(&[b"SET", b"a1", b"1"]);
    assert!(token(&mut redis) > before + (1 << 40));
}
