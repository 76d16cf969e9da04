//! One command removes three fifths of a large sorted set, and the sweep deletes their records.

use anyhow::ensure;

use super::{Bench, Connection, Loaded};
use crate::server::Kind;

/// The members in one ZADD.
const BATCH_MEMBERS: u64 = 1_000;
/// The share of its bytes that the set has once it is swept. Its leaves are then emptier, so it is above two fifths.
const KEPT_BYTES_PERCENT: u64 = 43;

pub(super) fn measure(bench: &Bench) -> anyhow::Result<()> {
    let cluster = Loaded::new(bench, Kind::TorcDevAsRedis)?;
    // Only a bucket with a size counts its bytes.
    cluster.server.order("bucket set redis --bytes-max 1000GiB")?;
    let bytes_of_others = counted_bytes(&cluster)?;

    let members = cluster.generator.keys.next_multiple_of(BATCH_MEMBERS);
    let mut connection = Connection::open(&cluster.server.addresses[0], 0)?;
    for first in (0..members).step_by(BATCH_MEMBERS as usize) {
        let mut words = vec!["ZADD".to_owned(), "done".to_owned()];
        words.extend((first..first + BATCH_MEMBERS).flat_map(|number| [number.to_string(), format!("{number:032}")]));
        connection.ask(&words)?;
    }
    let bytes_of_set = counted_bytes(&cluster)? - bytes_of_others;

    let trimmed = members / 5 * 3;
    cluster.time("trim of a sorted set, its reply", || {
        let removed = connection.ask(&["ZREMRANGEBYSCORE", "done", "-inf", &format!("({trimmed}")])?;
        ensure!(removed == trimmed.to_string(), "it removed {removed} of {trimmed}");
        Ok(trimmed)
    })?;
    let bytes_swept = bytes_of_others + bytes_of_set * KEPT_BYTES_PERCENT / 100;
    cluster.time("trim of a sorted set, its sweep", || {
        let is_swept = |cluster: &Loaded| bytes(cluster).is_some_and(|bytes| bytes <= bytes_swept);
        cluster.until("the trim is swept", is_swept).map(|()| trimmed)
    })
}

fn counted_bytes(cluster: &Loaded) -> anyhow::Result<u64> {
    let mut counted = None;
    cluster.until("the bucket is counted", |cluster| {
        counted = bytes(cluster);
        counted.is_some()
    })?;
    Ok(counted.expect("it was waited for"))
}

fn bytes(cluster: &Loaded) -> Option<u64> {
    let mut connection = Connection::open(&cluster.server.addresses[0], 0).ok()?;
    connection.ask_numbers(&["TORC.KEYSPACE"]).ok()?.get(3).copied()
}
