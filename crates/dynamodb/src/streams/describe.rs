//! ListStreams and DescribeStream.

use serde::{Deserialize, Serialize};
use torc_txn::Walk;
use torc_txn::names::end_of;

use crate::caller::{Access, Caller, Need, TableNames};
use crate::error::Result;
use crate::job::{Mode, Task};
use crate::json::Json;
use crate::names;
use crate::operations::Compiled;
use crate::pool::Pool;
use crate::reply::Reply;
use crate::streams::{Request, Stream, StreamId, sequence_number};
use crate::tables::{date, key_schema};

const PAGE_STREAMS_MAX: u8 = 100;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ListStreams {
    visible: Option<Vec<TableNames>>,
    table: Option<String>,
    after: Option<StreamId>,
    limit: u8,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DescribeStream {
    stream: StreamId,
    after_shard: String,
    /// It asks for a shard's children, and there are none.
    has_filter: bool,
}

pub(super) fn list(request: &Json<'_>, caller: &Caller<'_>) -> Result<Compiled> {
    let list = ListStreams {
        visible: caller.visible.map(Vec::from),
        table: request.text("TableName").map(String::from),
        after: request.text("ExclusiveStartStreamArn").map(StreamId::of).transpose()?,
        limit: (request.integer("Limit")).map_or(PAGE_STREAMS_MAX, |limit| limit.min(PAGE_STREAMS_MAX.into()) as u8),
    };
    Request::List(list).compiled()
}

pub(super) fn compile(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let describe = DescribeStream {
        stream: StreamId::of(request.text("StreamArn").unwrap_or_default())?,
        after_shard: request.text("ExclusiveStartShardId").unwrap_or_default().into(),
        has_filter: request.has("ShardFilter"),
    };
    Request::Describe(describe).compiled()
}

impl Task for ListStreams {
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let (mut start, mut end) = names::bounds(&names::space(names::POOL, names::STREAMS));
        if let Some(table) = self.table.clone() {
            let label = String::new();
            start = StreamId { table, label }.name();
            end = end_of(&start);
        }
        let start = (self.after.as_ref()).map_or(start.clone(), |after| start.max(names::after(&after.name())));
        let (mut walk, mut streams) = (Walk::new(start, end, PAGE_STREAMS_MAX.into()), Vec::<Stream>::new());
        let mut last = None;
        while let Some((_, record)) = walk.next(&pool.tx).await {
            let Some((stream, _)) = Stream::if_kept(pool, &record).await? else {
                continue;
            };
            if !TableNames::are_covering(self.visible.as_deref(), &stream.id.table) {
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

impl Task for DescribeStream {
    fn needs(&self) -> Vec<Need> {
        self.stream.need(Access::Describe)
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let (stream, floor) = Stream::find(pool, &self.stream).await?;
        let first = floor + 1;
        let range = Reply::new()
            .with("StartingSequenceNumber", sequence_number(first))
            .with_some(
                "EndingSequenceNumber",
                stream.ended.map(|last| sequence_number(last.max(first))),
            );
        let shard = (Reply::new().with("ShardId", stream.shard_id())).with("SequenceNumberRange", range);
        let is_listed = self.after_shard < stream.shard_id() && !self.has_filter;
        let description = named(&stream)
            .with("StreamStatus", stream.ended.map_or("ENABLED", |_| "DISABLED"))
            .with("StreamViewType", stream.view.name())
            .with("CreationRequestDateTime", date(stream.created_ms))
            .with("KeySchema", key_schema(&stream.keys))
            .with("Shards", Vec::from_iter(is_listed.then_some(shard)));
        Ok(Reply::new().with("StreamDescription", description))
    }
}
