//! DynamoDB Streams. A stream is a topic of the bucket's change feed, to which each write of an item appends a record.
//! Each Raft group of the bucket has its own shard of a stream.

mod describe;
mod iterator;
mod lifecycle;
mod messages;
mod read;
mod record;
mod shards;
mod stream;

pub(crate) use lifecycle::{disable, enable};
pub(crate) use record::{Cause, append};
pub(crate) use stream::StreamId;

use crate::command::{Compile, commands};

pub(crate) const OPERATIONS: &[(&str, Compile<Request>)] = &[
    ("ListStreams", |json, caller| {
        describe::list(json, caller).map(Request::List)
    }),
    ("DescribeStream", |json, _| {
        describe::compile(json).map(Request::Describe)
    }),
    ("GetShardIterator", |json, _| {
        read::iterator(json).map(Request::Iterator)
    }),
    ("GetRecords", |json, _| read::records(json).map(Request::Records)),
];

commands! {
    Request {
        List(describe::ListStreams),
        Describe(describe::DescribeStream),
        Iterator(read::GetShardIterator),
        Records(read::GetRecords),
    }
}

impl Request {
    /// The API's name of the operation.
    pub(crate) fn operation(&self) -> &'static str {
        match self {
            Self::List(_) => "ListStreams",
            Self::Describe(_) => "DescribeStream",
            Self::Iterator(_) => "GetShardIterator",
            Self::Records(_) => "GetRecords",
        }
    }
}
