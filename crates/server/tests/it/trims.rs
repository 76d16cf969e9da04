//! Large trims, whose records the sweep deletes after the reply.

use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, done, eventually, torc};

const WAIT: Duration = Duration::from_secs(60);
const ELEMENTS: u64 = 10_000;
const KEPT: u64 = 1_000;

/// Lengthens a list, a sorted set and a stream to `ARGV[1]` elements. It may run twice.
const FILL: &[u8] = b"for at = redis.call('LLEN', 'list') + 1, tonumber(ARGV[1]) do \
    redis.call('RPUSH', 'list', at) redis.call('ZADD', 'set', at, at) redis.call('XADD', 'stream', at, 'f', at) end";

/// The size of the bucket's keys, once they are counted.
fn bytes(redis: &mut Resp) -> Option<u64> {
    let Reply::Array(counts) = redis.call("TORC.KEYSPACE") else {
        return None;
    };
    counts.get(3)?.text().parse().ok()
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn trims_of_a_list_a_sorted_set_and_a_stream_outlast_their_leader_and_free_their_space() {
    let mut cluster = Cluster::with_quick_syncs();
    // Only a bucket with a size counts its bytes.
    done(&torc(&cluster, &["bucket", "set", "strong", "--bytes-max", "1GiB"]));
    let mut redis = cluster[0].database(1);
    for length in (0..=ELEMENTS).step_by(250) {
        redis.insist(&[b"EVAL", FILL, b"0", length.to_string().as_bytes()]);
    }
    eventually("the bucket is counted", WAIT, || bytes(&mut redis).is_some());
    let before = bytes(&mut redis).expect("it stays counted");

    let [leader, other, _] = cluster.roles("strong");
    let mut redis = cluster[other].database(1);
    let trimmed = ELEMENTS - KEPT;
    assert_eq!(redis.call(&format!("LTRIM list {trimmed} -1")), Reply::ok());
    for line in [
        format!("ZREMRANGEBYSCORE set -inf {trimmed}"),
        format!("XTRIM stream MAXLEN {KEPT}"),
    ] {
        assert_eq!(redis.call(&line).text(), trimmed.to_string());
    }
    cluster[leader].kill();

    let is_swept = |bytes| bytes < 2 * before * KEPT / ELEMENTS;
    eventually("the trims are swept", WAIT, || bytes(&mut redis).is_some_and(is_swept));
    let kept = |text: fn(u64) -> String| Vec::from_iter((trimmed + 1..=ELEMENTS).map(text)).join(" ");
    assert_eq!(redis.call("LRANGE list 0 -1").text(), kept(|at| at.to_string()));
    assert_eq!(redis.call("ZRANGE set 0 -1").text(), kept(|at| at.to_string()));
    assert_eq!(
        redis.call("XRANGE stream - +").text(),
        kept(|at| format!("{at}-0 f {at}"))
    );
    assert_eq!(redis.call(&format!("ZSCORE set {trimmed}")), Reply::Nil);
}
