//! GetShardIterator and GetRecords.

use serde::{Deserialize, Serialize};
use torc_txn::feed::{Position, Topic};

use crate::caller::{Access, Caller, Need};
use crate::error::Result;
use crate::job::{Mode, Task};
use crate::json::Json;
use crate::messages::jobs::damaged;
use crate::messages::streams as messages;
use crate::operations::Compiled;
use crate::pool::Pool;
use crate::reply::Reply;
use crate::streams::iterator::ShardIterator;
use crate::streams::{Request, Stream, StreamId, record};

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
    After(u64),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GetRecords {
    iterator: ShardIterator,
    limit: u32,
}

pub(super) fn iterator(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    // Some clients keep a sequence number as a number, and so lose its first zeros.
    let revision = |text: &str| {
        let number = text.parse::<u128>().ok().filter(|number| number % 1_000_000 == 0)?;
        u64::try_from(number / 1_000_000).ok().filter(|revision| *revision > 1)
    };
    let number = request.text("SequenceNumber");
    let number = number.map(|text| revision(text).ok_or_else(messages::bad_sequence_number));
    let start = match (request.text("ShardIteratorType").unwrap_or_default(), number) {
        ("TRIM_HORIZON", None) => Start::Oldest,
        ("LATEST", None) => Start::Latest,
        ("AT_SEQUENCE_NUMBER", Some(revision)) => Start::After(revision? - 1),
        ("AFTER_SEQUENCE_NUMBER", Some(revision)) => Start::After(revision?),
        (kind, number) => return Err(messages::number_and_type(kind, number.is_some())),
    };
    let stream = StreamId::of(request.text("StreamArn").unwrap_or_default())?;
    let shard = request.text("ShardId").unwrap_or_default().into();
    Request::Iterator(GetShardIterator { stream, shard, start }).compiled()
}

pub(super) fn records(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let iterator = ShardIterator::of(request.text("ShardIterator").unwrap_or_default())?;
    let limit = request.integer("Limit").map_or(RECORDS_MAX, |limit| limit as u32);
    Request::Records(GetRecords { iterator, limit }).compiled()
}

/// The stream and its floor, if it has this shard and all records after this revision.
async fn shard_from(pool: &Pool, id: &StreamId, shard: &str, after: Option<u64>) -> Result<(Stream, u64)> {
    let (stream, floor) = Stream::find(pool, id).await?;
    match after {
        _ if shard != stream.shard_id() => Err(messages::no_shard(shard)),
        Some(after) if after < stream.topic || after > pool.tx.last_revision() => Err(messages::bad_sequence_number()),
        Some(after) if after < floor => Err(messages::trimmed()),
        _ => Ok((stream, floor)),
    }
}

impl Task for GetShardIterator {
    fn needs(&self) -> Vec<Need> {
        self.stream.need(Access::Read)
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let after = match self.start {
            Start::Oldest => None,
            Start::Latest => Some(pool.tx.last_revision()),
            Start::After(revision) => Some(revision),
        };
        let (stream, _) = shard_from(pool, &self.stream, &self.shard, after).await?;
        let iterator = ShardIterator::text(&stream, after.unwrap_or(0), pool.tx.moment().wall_ms);
        Ok(Reply::new().with("ShardIterator", iterator))
    }
}

impl Task for GetRecords {
    fn needs(&self) -> Vec<Need> {
        self.iterator.stream.need(Access::Read)
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let (iterator, now_ms) = (&self.iterator, pool.tx.moment().wall_ms);
        iterator.check_age(now_ms)?;
        let after = Some(iterator.after).filter(|after| *after > 0);
        let (stream, floor) = shard_from(pool, &iterator.stream, &iterator.shard, after).await?;
        let from = Position::after(after.unwrap_or(floor));
        let page = pool.tx.records(Topic(stream.topic), from, self.limit).await?;
        let records = page.records.iter().map(|record| record::describe(record, &stream));
        let records: Vec<Reply> = records.collect::<Option<_>>().ok_or_else(damaged)?;
        // Each record has a revision of its own.
        let after = page.next.revision - u64::from(page.next.part == 0);
        let next = (!page.is_last || stream.ended.is_none()).then(|| ShardIterator::text(&stream, after, now_ms));
        Ok((Reply::new().with("Records", records)).with_some("NextShardIterator", next))
    }
}
