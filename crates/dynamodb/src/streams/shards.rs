//! Shards. A shard is what one group appends to a stream between two splits, so it follows from the pool's splits
//! alone. A split closes the parent's shard, and begins one in each half.

use std::collections::BTreeMap;

use torc_txn::groups::Fork;
use torc_txn::slots::SLOTS;

use crate::mutants::{Mutant, active};
use crate::streams::Stream;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shard {
    /// Its records have higher revisions.
    pub start: u64,
    /// The first slot of its group.
    pub first: u16,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Lineage {
    pub parent: Option<Shard>,
    /// The split that has closed it.
    pub end: Option<Fork>,
}

impl Shard {
    /// Children come after their parents.
    pub(super) fn id(self, stream: &Stream) -> String {
        let number = stream.created_ms.saturating_add(self.start - stream.topic);
        format!(
            "shardId-{number:020}-{:08x}",
            stream.topic as u32 ^ u32::from(self.first)
        )
    }

    /// The inverse. The stream may have no such shard.
    pub(super) fn of(id: &str, stream: &Stream) -> Option<Self> {
        let (number, mixed) = id.strip_prefix("shardId-")?.split_once('-')?;
        let start = number
            .parse::<u64>()
            .ok()?
            .checked_sub(stream.created_ms)?
            .checked_add(stream.topic)?;
        let first = u16::try_from(u32::from_str_radix(mixed, 16).ok()? ^ stream.topic as u32).ok()?;
        Some(Self { start, first }).filter(|shard| first < SLOTS && shard.id(stream) == id)
    }

    /// A revision, and six digits that tell groups apart.
    pub(super) fn sequence_number(self, revision: u64) -> String {
        format!("{revision:020}{:06}", self.first)
    }
}

/// The shards of the groups whose splits these are.
pub(super) fn all(stream: &Stream, mut forks: Vec<Fork>) -> BTreeMap<Shard, Lineage> {
    forks.retain(|fork| stream.ended.is_none_or(|ended| fork.revision <= ended));
    forks.sort_by_key(|fork| (fork.revision, fork.child));
    forks.dedup();
    let shard_at = |first, revision: u64| Shard {
        start: revision.max(stream.topic),
        first,
    };
    let mut all = BTreeMap::from([(shard_at(0, 0), Lineage::default())]);
    let mut open = BTreeMap::from([(0, shard_at(0, 0))]);
    for fork in forks {
        let is_later = fork.revision > stream.topic;
        let parent = open.get(&fork.parent).copied().filter(|_| is_later);
        let goes_on = !is_later || active(Mutant::ShardStaysOpen);
        if let Some(lineage) = parent.and_then(|parent| all.get_mut(&parent)).filter(|_| !goes_on) {
            lineage.end = Some(fork);
        }
        for first in [fork.child].into_iter().chain((!goes_on).then_some(fork.parent)) {
            open.insert(first, shard_at(first, fork.revision));
            all.insert(shard_at(first, fork.revision), Lineage { parent, end: None });
        }
    }
    all
}
