//! Shards. A shard is what one Raft group appends to a stream between two splits (`Fork`s) of that group, so the shards
//! follow from the bucket's splits alone. A split closes the parent's shard, and begins one in each half.

use std::collections::BTreeMap;

use torc_txn::groups::Fork;
use torc_txn::slots::SLOTS;

use crate::mutants::{Mutant, active};
use crate::streams::stream::Stream;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shard {
    /// The revision after which the shard's records begin.
    pub start: u64,
    /// The first of the slots (ranges of key hashes) that the shard's group owns, which identifies the group.
    pub first: u16,
    /// When the split that began the shard was made, if that split [is dated](Fork::is_dated), which means that shard
    /// ids include its time. The splits that release 0.3.0 has stored are undated.
    began_ms: Option<u64>,
}

/// The shard that a shard continues, and how the shard ended. An open shard has no `end`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Lineage {
    pub parent: Option<Shard>,
    /// The split that has closed the shard.
    pub end: Option<Fork>,
}

impl Shard {
    /// The shard's id. Readers take the number in it for the millisecond at which the shard began: Flink skips to the
    /// end of a shard that began before Flink was started.
    ///
    /// ```text
    /// shardId-NUMBER-SUFFIX      suffix = topic ^ (is dated: 1 bit | end of `start`: 17 bits | `first`: 14 bits)
    /// ```
    ///
    /// The bits of `start` tell a group's shards apart, whatever the clocks do.
    pub(super) fn id(self, stream: &Stream) -> String {
        let dated = (self.began_ms).map_or(0, |_| 1 << 31 | (self.start as u32) << SLOTS.ilog2());
        let suffix = stream.topic as u32 ^ (dated | u32::from(self.first));
        format!("shardId-{:020}-{suffix:08x}", self.number(stream))
    }

    /// The number in the shard's id. A shard that is not dated keeps the number that release 0.3.0 gave it, or its
    /// readers would take it for a new shard.
    fn number(self, stream: &Stream) -> u64 {
        match self.began_ms {
            Some(began_ms) => began_ms.max(stream.created_ms.saturating_add(1)),
            None => stream.created_ms.saturating_add(self.start - stream.topic),
        }
    }

    /// The first slot of the group that has the shard of this id, if there is such a shard.
    pub(super) fn first_of(id: &str, stream: &Stream) -> Option<u16> {
        let (_, suffix) = id.strip_prefix("shardId-")?.split_once('-')?;
        Some((u32::from_str_radix(suffix, 16).ok()? ^ stream.topic as u32) as u16 % SLOTS)
    }

    /// A record's sequence number: its revision, and six digits that tell groups apart.
    pub(super) fn sequence_number(self, revision: u64) -> String {
        format!("{revision:020}{:06}", self.first)
    }
}

/// The stream's shards in the groups that took part in these splits.
pub(super) fn all(stream: &Stream, mut forks: Vec<Fork>) -> BTreeMap<Shard, Lineage> {
    forks.retain(|fork| stream.ended.is_none_or(|ended| fork.revision <= ended));
    forks.sort_by_key(|fork| (fork.revision, fork.child));
    forks.dedup();
    let oldest = Shard {
        start: stream.topic,
        first: 0,
        began_ms: None,
    };
    let mut all = BTreeMap::from([(oldest, Lineage::default())]);
    let mut open = BTreeMap::from([(0, oldest)]);
    for fork in forks {
        let is_later = fork.revision > stream.topic;
        let parent = if is_later {
            open.get(&fork.parent).copied()
        } else {
            None
        };
        let goes_on = !is_later || active(Mutant::ShardStaysOpen);
        if let Some(lineage) = parent.and_then(|parent| all.get_mut(&parent))
            && !goes_on
        {
            lineage.end = Some(fork);
        }
        for first in [fork.child].into_iter().chain((!goes_on).then_some(fork.parent)) {
            let shard = Shard {
                start: fork.revision.max(stream.topic),
                first,
                began_ms: (is_later && fork.is_dated).then_some(fork.wall_ms),
            };
            open.insert(first, shard);
            all.insert(shard, Lineage { parent, end: None });
        }
    }
    all
}

/// The shards that DescribeStream lists after the id `after`. They are in the order of their ids, except that dated
/// ones come last, and children after their parents. Ids alone would not ensure that: a clock may be behind, and an
/// undated shard's number may lie far in the future.
pub(super) fn listed(stream: &Stream, forks: Vec<Fork>, after: &str) -> Vec<(Shard, Lineage)> {
    let mut all = Vec::from_iter(all(stream, forks));
    let mut ranks = BTreeMap::new();
    for (shard, lineage) in &all {
        let own = (shard.began_ms.is_some(), shard.number(stream));
        let inherited = lineage.parent.and_then(|parent| ranks.get(&parent));
        let least = inherited.map_or(own, |&(is_dated, number): &(bool, u64)| {
            (is_dated, number.saturating_add(1))
        });
        ranks.insert(*shard, own.max(least));
    }
    all.sort_by_cached_key(|(shard, _)| (ranks[shard], shard.id(stream)));
    match all.iter().position(|(shard, _)| shard.id(stream) == after) {
        Some(at) => drop(all.drain(..=at)),
        None => all.retain(|(shard, _)| shard.id(stream).as_str() > after),
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream() -> Stream {
        let keys = serde_json::json!({ "partition": [], "sort": [] });
        let id = serde_json::json!({ "table": "t", "label": "l" });
        let stream = serde_json::json!({
            "id": id, "region": "r", "keys": keys, "view": "KeysOnly", "topic": 16, "created_ms": 1_000, "ended": null,
        });
        serde_json::from_value(stream).expect("a stream")
    }

    fn fork(parent: u16, child: u16, revision: u64, wall_ms: u64, is_dated: bool) -> Fork {
        Fork {
            parent,
            child,
            revision,
            wall_ms,
            is_dated,
        }
    }

    /// The ids of the listed shards, without their prefix and leading zeros.
    fn ids(forks: &[Fork], after: &str) -> Vec<String> {
        let stream = stream();
        let shards = listed(&stream, forks.into(), &format!("shardId-{after:0>29}"));
        let short = |(shard, _): &(Shard, Lineage)| {
            let id = shard.id(&stream);
            assert_eq!(Shard::first_of(&id, &stream), Some(shard.first));
            id["shardId-".len()..].trim_start_matches('0').to_owned()
        };
        shards.iter().map(short).collect()
    }

    #[test]
    fn a_dated_split_puts_its_time_into_the_ids_and_older_shards_keep_theirs() {
        let before_stream = fork(0, 0x2000, 5, 700, true);
        let old = fork(0, 0x1000, 20, 5_000, false);
        let new = fork(0x1000, 0x1800, 21, 9_000, true);
        assert_eq!(
            ids(&[before_stream, old, new], ""),
            [
                "1000-00000010",
                "1000-00002010",
                "1004-00000010",
                "1004-00001010",
                "9000-80055010",
                "9000-80055810"
            ]
        );
    }

    #[test]
    fn children_follow_their_parents_on_every_page_whatever_their_numbers() {
        let busy = fork(0, 0x2000, 90_016, 5_000, false);
        let first = fork(0, 0x1000, 90_020, 7_000, true);
        let same_time = fork(0, 0x200, 90_021, 7_000, true);
        let behind = fork(0, 0x100, 90_022, 3, true);
        let forks = [busy, first, same_time, behind];
        let stream = stream();
        let shards = listed(&stream, forks.into(), "");
        for (at, (_, lineage)) in shards.iter().enumerate().skip(1) {
            assert!(
                shards[..at].iter().any(|(earlier, _)| Some(*earlier) == lineage.parent),
                "{shards:?}"
            );
        }
        let all = ids(&forks, "");
        assert_eq!(all.len(), 9);
        for (at, id) in all.iter().enumerate() {
            assert_eq!(ids(&forks, id), all[at + 1..]);
        }
    }
}
