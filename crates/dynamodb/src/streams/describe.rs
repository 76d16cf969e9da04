//! ListStreams and DescribeStream.

use serde::{Deserialize, Serialize};
use torc_txn::Walk;
use torc_txn::names::end_of;

use crate::command::{Command, Mode};
use crate::protocol::caller::{Access, Caller, Need, TableNames};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::{Reply, date};
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds};
use crate::storage::schema::key_schema;
use crate::streams::messages;
use crate::streams::shards::{self, Lineage};
use crate::streams::stream::{KeptStream, Stream, StreamId};

/// The most streams in a page of ListStreams, and the most shards in a page of DescribeStream.
const PAGE_STREAMS_MAX: u8 = 100;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ListStreams {
    /// The tables that the caller may see; `None` for all.
    visible: Option<Vec<TableNames>>,
    table: Option<String>,
    after: Option<StreamId>,
    limit: u8,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DescribeStream {
    stream: StreamId,
    after_shard: String,
    /// The shard whose children `ShardFilter` asks for.
    parent: Option<String>,
    limit: u8,
}

fn limit_of(request: &Json<'_>) -> u8 {
    (request.integer("Limit")).map_or(PAGE_STREAMS_MAX, |limit| limit.min(PAGE_STREAMS_MAX.into()) as u8)
}

pub(super) fn list(request: &Json<'_>, caller: &Caller<'_>) -> Result<ListStreams> {
    let list = ListStreams {
        visible: caller.visible.map(Vec::from),
        table: request.text("TableName").map(String::from),
        after: request.text("ExclusiveStartStreamArn").map(StreamId::of).transpose()?,
        limit: limit_of(request),
    };
    Ok(list)
}

pub(super) fn compile(request: &Json<'_>) -> Result<DescribeStream> {
    let parent = |filter: &Json<'_>| {
        let shard = filter.text("ShardId").ok_or_else(messages::filter_without_shard);
        shard.map(String::from)
    };
    let describe = DescribeStream {
        stream: StreamId::of(request.text("StreamArn").unwrap_or_default())?,
        after_shard: request.text("ExclusiveStartShardId").unwrap_or_default().into(),
        parent: request.get("ShardFilter").map(parent).transpose()?,
        limit: limit_of(request),
    };
    Ok(describe)
}

impl Command for ListStreams {
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let Bounds { mut start, mut end } = names::bounds(&names::space(names::SYSTEM, names::STREAMS));
        if let Some(table) = self.table.clone() {
            let label = String::new();
            start = StreamId { table, label }.name();
            end = end_of(&start);
        }
        let start = (self.after.as_ref()).map_or(start.clone(), |after| start.max(names::after(&after.name())));
        let mut walk = Walk::new(start, end, PAGE_STREAMS_MAX.into());
        let mut streams = Vec::<Stream>::new();
        let mut last = None;
        while let Some((_, record)) = walk.next(&bucket.tx).await {
            let Some(KeptStream { stream, .. }) = Stream::if_kept(bucket, &record).await? else {
                continue;
            };
            if !TableNames::include(self.visible.as_deref(), &stream.id.table) {
                continue;
            } else if streams.len() >= self.limit.into() {
                last = streams.last().map(Stream::arn);
                break;
            }
            streams.push(stream);
        }
        let streams = Vec::from_iter(streams.iter().map(named));
        Ok((Reply::new().with("Streams", streams)).with_some("LastEvaluatedStreamArn", last))
    }
}

fn named(stream: &Stream) -> Reply {
    Reply::new()
        .with("StreamArn", stream.arn())
        .with("StreamLabel", &stream.id.label)
        .with("TableName", &stream.id.table)
}

impl Command for DescribeStream {
    fn needs(&self) -> Vec<Need> {
        self.stream.need(Access::Describe)
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let KeptStream { stream, floor } = Stream::find(bucket, &self.stream).await?;
        let mut shards = Vec::new();
        let mut last = None;
        let mut is_cut = false;
        let forks = bucket.tx.forks(None).await?;
        for (shard, Lineage { parent, end }) in shards::listed(&stream, forks, &self.after_shard) {
            let id = shard.id(&stream);
            let parent = parent.map(|parent| parent.id(&stream));
            let is_old = end.is_some_and(|end| !bucket.tx.may_keep_record_of(end.wall_ms));
            if is_old || (self.parent.is_some() && self.parent != parent) {
                continue;
            } else if shards.len() >= self.limit.into() {
                is_cut = true;
                break;
            }
            // `floor` is the revision up to which the first Raft group has trimmed the stream, so it applies only to
            // that group's open shard.
            let first = shard
                .start
                .max(if shard.first == 0 && end.is_none() { floor } else { 0 })
                + 1;
            let end = end.map(|fork| fork.revision).or(stream.ended);
            let range = Reply::new()
                .with("StartingSequenceNumber", shard.sequence_number(first))
                .with_some(
                    "EndingSequenceNumber",
                    end.map(|end| shard.sequence_number(end.max(first))),
                );
            let shard = (Reply::new().with("ShardId", &id)).with("SequenceNumberRange", range);
            shards.push(shard.with_some("ParentShardId", parent));
            last = Some(id);
        }
        let last = if is_cut { last } else { None };
        let description = named(&stream)
            .with("StreamStatus", stream.ended.map_or("ENABLED", |_| "DISABLED"))
            .with("StreamViewType", stream.view.name())
            .with("CreationRequestDateTime", date(stream.created_ms))
            .with("KeySchema", key_schema(&stream.keys))
            .with("Shards", shards)
            .with_some("LastEvaluatedShardId", last);
        Ok(Reply::new().with("StreamDescription", description))
    }
}
