//! A split bucket with a size.

use super::*;

const BYTES_MAX: u64 = 200_000;

/// The fourth number of `TORC.KEYSPACE`, if all groups have told theirs.
fn size_bytes(redis: &mut Resp) -> Option<u64> {
    redis.call("TORC.KEYSPACE").text().split(' ').nth(3)?.parse().ok()
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_cache_keeps_to_its_size_while_its_groups_split_and_when_the_size_is_lowered() {
    let cluster = start(1, 2, "");
    run(
        &cluster,
        &format!("bucket set strong --bytes-max {BYTES_MAX} --eviction allkeys-lru"),
    );
    let mut redis = cluster[0].database(1);
    let value = [b'x'; 1_000];
    let mut fill = |numbers: std::ops::Range<u32>| {
        for number in numbers {
            let [one, other] = ["one", "other"].map(|prefix| format!("{prefix}{number}"));
            redis.insist(&[b"MSET", one.as_bytes(), &value, other.as_bytes(), &value]);
        }
    };
    fill(0..150);
    run(&cluster, "bucket set strong --groups 4");
    fill(150..300);
    cluster.await_groups(|count| count == 4);
    fill(300..330);
    eventually("it is nearly full", SOON, || {
        size_bytes(&mut redis).is_some_and(|bytes| (BYTES_MAX * 9 / 10..=BYTES_MAX).contains(&bytes))
    });
    assert!(cluster[0].get("/metrics").metric("torc_evicted_keys_total") > 400.0);

    run(&cluster, &format!("bucket set strong --bytes-max {}", BYTES_MAX / 4));
    eventually("it shrinks without a write", SOON, || {
        size_bytes(&mut redis).is_some_and(|bytes| (BYTES_MAX / 5..=BYTES_MAX / 4).contains(&bytes))
    });
}
