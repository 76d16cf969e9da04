//! GetShardIterator and GetRecords.

use serde::{Deserialize, Serialize};
use torc_txn::feed::{Position, Record, Topic};
use torc_txn::groups::AccessPlan;
use torc_txn::slots::SLOTS;

use crate::command::{Command, Mode};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::streams::iterator::{ShardIterator, VALID_MS};
use crate::streams::shards::{self, Shard};
use crate::streams::stream::{KeptStream, Stream, StreamId};
use crate::streams::{messages, record};

const RECORDS_MAX: u32 = 1_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GetShardIterator {
    stream: StreamId,
    shard: String,
    start: Start,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Start {
    Oldest,
    Latest,
    /// As `AfterInGroup`, for any group. It is no longer sent, but variants are encoded by position.
    After(u64),
    /// At the first record that was written in this millisecond or later.
    Since {
        wall_ms: u64,
    },
    /// After a revision of the group with this first slot. Each group counts its own revisions.
    AfterInGroup {
        revision: u64,
        first: u16,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GetRecords {
    iterator: ShardIterator,
    limit: u32,
}

pub(super) fn iterator(request: &Json<'_>) -> Result<GetShardIterator> {
    // Some clients keep a sequence number as an integer, and so drop its leading zeros.
    let revision_and_group = |text: &str| {
        let number = text.parse::<u128>().ok()?;
        let revision = u64::try_from(number / 1_000_000).ok()?;
        let first = u16::try_from(number % 1_000_000).ok()?;
        (revision > 1 && first < SLOTS).then_some((revision, first))
    };
    let kind = request.text("ShardIteratorType").unwrap_or_default();
    for (member, is_needed) in [
        ("SequenceNumber", kind.ends_with("_SEQUENCE_NUMBER")),
        ("Timestamp", kind == "AT_TIMESTAMP"),
    ] {
        if request.has(member) != is_needed {
            return Err(messages::member_and_type(kind, member, !is_needed));
        }
    }
    let start = match (kind, request.time_ms("Timestamp")) {
        (_, Some(wall_ms)) => Start::Since { wall_ms },
        ("AT_SEQUENCE_NUMBER" | "AFTER_SEQUENCE_NUMBER", _) => {
            let number = request.text("SequenceNumber").and_then(revision_and_group);
            let (revision, first) = number.ok_or_else(messages::bad_sequence_number)?;
            let revision = revision - u64::from(kind == "AT_SEQUENCE_NUMBER");
            Start::AfterInGroup { revision, first }
        }
        ("LATEST", _) => Start::Latest,
        _ => Start::Oldest,
    };
    let stream = StreamId::of(request.text("StreamArn").unwrap_or_default())?;
    let shard = request.text("ShardId").unwrap_or_default().into();
    Ok(GetShardIterator { stream, shard, start })
}

pub(super) fn records(request: &Json<'_>) -> Result<GetRecords> {
    let iterator = ShardIterator::of(request.text("ShardIterator").unwrap_or_default())?;
    let limit = request.integer("Limit").map_or(RECORDS_MAX, |limit| limit as u32);
    Ok(GetRecords { iterator, limit })
}

/// A shard with the range of revisions (positions in the change feed) that its Raft group still has.
struct OpenedShard {
    stream: Stream,
    shard: Shard,
    /// The shard's records up to this revision have been trimmed.
    floor: u64,
    /// The shard's last revision, if a split has closed it.
    end: Option<u64>,
    /// The revision up to which the stream's topic in the change feed is trimmed. The group's earlier and later shards
    /// share that topic.
    topic_floor: u64,
}

impl OpenedShard {
    /// Finds a shard. If `after` is given, it fails unless the shard still has all records after that revision.
    async fn find(bucket: &Bucket, id: &StreamId, shard_id: &str, after: Option<u64>) -> Result<Self> {
        let KeptStream {
            stream,
            floor: topic_floor,
        } = Stream::find(bucket, id).await?;
        let first = Shard::first_of(shard_id, &stream).ok_or_else(messages::no_shard)?;
        let mut of_group = shards::all(&stream, bucket.tx.forks(Some(first)).await?).into_iter();
        let found = of_group.find(|(shard, _)| shard.first == first && shard.id(&stream) == shard_id);
        let (shard, lineage) = found.ok_or_else(messages::no_shard)?;
        let end = lineage.end.map(|fork| fork.revision);
        let last = end.unwrap_or(bucket.tx.last_revision());
        let floor = topic_floor.max(shard.start).min(last);
        match after {
            Some(after) if after < shard.start || after > last => Err(messages::bad_sequence_number()),
            Some(after) if after < floor => Err(messages::trimmed()),
            _ => Ok(Self {
                stream,
                shard,
                floor,
                end,
                topic_floor,
            }),
        }
    }

    /// The revision after which the shard has nothing yet.
    fn last(&self, bucket: &Bucket) -> u64 {
        self.end.unwrap_or(bucket.tx.last_revision())
    }

    /// The revision of the shard's last record that was written before this time; `None` if no such record is left. It
    /// bisects the revisions, and so reads at most 64 records.
    async fn last_before(&self, bucket: &Bucket, wall_ms: u64) -> Result<Option<u64>> {
        // Records up to `low` are older than the time, and those above `high` are not.
        let mut low = self.floor;
        let mut high = self.last(bucket);
        while low < high {
            let middle = low.midpoint(high);
            match self.first_after(bucket, middle).await? {
                Some(record) if record.position.revision <= high && record.wall_ms < wall_ms => {
                    low = record.position.revision;
                }
                _ => high = middle,
            }
        }
        Ok((low > self.floor).then_some(low))
    }

    /// The first record above this revision in the group's part of the topic, which may belong to a later shard.
    async fn first_after(&self, bucket: &Bucket, revision: u64) -> Result<Option<Record>> {
        let mut from = Position::after(revision);
        loop {
            let mut page = bucket.tx.records(Topic(self.stream.topic), from, 1).await?;
            if page.is_last || !page.records.is_empty() {
                return Ok(page.records.pop());
            }
            from = page.next;
        }
    }

    /// Refuses to read from `TRIM_HORIZON` if records were dropped early, since such a reader relies on getting all of
    /// the last 24 hours. It is refused only for as long as an iterator lasts, since libraries answer this error by
    /// beginning at the oldest record again.
    async fn check_trim_horizon(&self, bucket: &Bucket) -> Result<()> {
        let topic = Topic(self.stream.topic);
        if self.floor > self.shard.start && bucket.tx.has_dropped_records(topic, self.topic_floor, VALID_MS).await? {
            return Err(messages::dropped(&self.shard.sequence_number(self.floor)));
        }
        Ok(())
    }
}

async fn plan_shard(bucket: &Bucket, id: &StreamId, shard_id: &str, plan: &mut AccessPlan) -> Option<()> {
    let stream = serde_json::from_slice(&bucket.tx.get(&id.name()).await?).ok()?;
    plan.touch(Shard::first_of(shard_id, &stream)?);
    Some(())
}

impl Command for GetShardIterator {
    fn needs(&self) -> Vec<Need> {
        self.stream.need(Access::Read)
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        plan_shard(bucket, &self.stream, &self.shard, plan).await
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let after = match self.start {
            Start::After(revision) | Start::AfterInGroup { revision, .. } => Some(revision),
            Start::Oldest | Start::Latest | Start::Since { .. } => None,
        };
        let open = OpenedShard::find(bucket, &self.stream, &self.shard, after).await?;
        let now_ms = bucket.tx.context().wall_ms;
        let after = match self.start {
            Start::AfterInGroup { first, .. } if first != open.shard.first => {
                return Err(messages::bad_sequence_number());
            }
            Start::Oldest | Start::After(_) | Start::AfterInGroup { .. } => after,
            Start::Latest => Some(open.last(bucket)),
            Start::Since { wall_ms } if wall_ms > now_ms => return Err(messages::future_timestamp(wall_ms - now_ms)),
            Start::Since { wall_ms } => open.last_before(bucket, wall_ms).await?,
        };
        let iterator = ShardIterator::text(&open.stream, open.shard, after.unwrap_or(0), now_ms);
        Ok(Reply::new().with("ShardIterator", iterator))
    }
}

impl Command for GetRecords {
    fn needs(&self) -> Vec<Need> {
        self.iterator.stream.need(Access::Read)
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        plan_shard(bucket, &self.iterator.stream, &self.iterator.shard, plan).await
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let iterator = &self.iterator;
        let now_ms = bucket.tx.context().wall_ms;
        iterator.check_age(now_ms)?;
        let after = Some(iterator.after).filter(|after| *after > 0);
        let open = OpenedShard::find(bucket, &iterator.stream, &iterator.shard, after).await?;
        if after.is_none() {
            open.check_trim_horizon(bucket).await?;
        }
        let OpenedShard {
            stream,
            shard,
            floor,
            end,
            ..
        } = open;
        let from = Position::after(after.unwrap_or(floor));
        let page = bucket.tx.records(Topic(stream.topic), from, self.limit).await?;
        let own = (page.records.iter()).take_while(|record| end.is_none_or(|end| record.position.revision <= end));
        let records = own.map(|record| record::describe(record, &stream, shard));
        let records: Vec<Reply> = records.collect::<Option<_>>().ok_or_else(damaged)?;
        // Each record has a revision of its own, so the iterator needs to hold only the last revision that was read.
        let after = page.next.revision - u64::from(page.next.part == 0);
        let is_closed = end.is_some_and(|end| after >= end) || (page.is_last && stream.ended.is_some());
        let next = (!is_closed).then(|| ShardIterator::text(&stream, shard, after, now_ms));
        Ok((Reply::new().with("Records", records)).with_some("NextShardIterator", next))
    }
}
