//! The jobs of an etcd bucket, and their replies. Requests and responses travel as the protobuf that clients send and
//! get. The replies of writes are stored, so that a job that is sent again runs once.
//!
//! ```text
//! job:    | kind u8 | the first key, after its length | the request |
//! reply:  | 0 | revision, in LEB128 | the response, without its header |
//!         | gRPC's status code u8 | the error's text |
//! ```

use bytes::Bytes;
use prost::Message;
use torc_txn::codec::{Reader, put_bytes, put_number};
use torc_txn::{Job, JobWriter, LanguageId, Replies};

use crate::limits::KEY_BYTES_MAX;
use crate::protocol::error::{Code, Error, Result};
use crate::protocol::messages::kv::{HeaderResponse, KeyValue, RangeRequest, ResponseHeader};
use crate::protocol::messages::load::LoadRequest;
use crate::protocol::messages::watch::Event;
use crate::protocol::methods::Method;

pub(crate) const LANGUAGE: LanguageId = LanguageId(2);

/// What a job does. The discriminants are sent between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Summary = 0,
    Scan = 1,
    Events = 2,
    Put = 3,
    DeleteRange = 4,
    Txn = 5,
    Compact = 6,
    LeaseGrant = 7,
    LeaseRevoke = 8,
    LeaseKeepAlive = 9,
    LeaseTimeToLive = 10,
    LeaseLeases = 11,
    Load = 12,
    Delete = 13,
    Dump = 14,
}

/// Whether a job may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
}

impl Kind {
    const ALL: [Self; 15] = [
        Self::Summary,
        Self::Scan,
        Self::Events,
        Self::Put,
        Self::DeleteRange,
        Self::Txn,
        Self::Compact,
        Self::LeaseGrant,
        Self::LeaseRevoke,
        Self::LeaseKeepAlive,
        Self::LeaseTimeToLive,
        Self::LeaseLeases,
        Self::Load,
        Self::Delete,
        Self::Dump,
    ];

    /// A job of this kind. The leader prefetches the record of `first_key`, unless that is empty.
    pub(crate) fn job(self, access: Access, first_key: &[u8], request: &[u8]) -> Job {
        let mut writer = JobWriter::new(LANGUAGE);
        if access == Access::Write {
            writer.set_may_write();
        }
        writer.out().push(self as u8);
        put_bytes(writer.out(), &first_key[..first_key.len().min(KEY_BYTES_MAX)]);
        writer.out().extend_from_slice(request);
        // A quota must not end leases, nor stop the reader that all watches share.
        let is_exempt = matches!(
            self,
            Self::Summary | Self::Events | Self::LeaseKeepAlive | Self::Load | Self::Dump
        );
        declared(writer.finish()).counting((!is_exempt).into())
    }
}

/// The job, with its first key declared.
pub(crate) fn declared(job: Job) -> Job {
    job.declaring(|job| {
        let mut body = job.body();
        body.byte()?;
        body.slice().filter(|key| !key.is_empty())
    })
}

/// What a job does, in the words of etcd's methods, for logs.
pub fn name_of(job: &Job) -> Option<&'static str> {
    let method = match parts_of(job)?.0 {
        Kind::Summary => Method::Status,
        Kind::Scan => Method::Range,
        Kind::Events => Method::Watch,
        Kind::Put => Method::Put,
        Kind::Dump => Method::Snapshot,
        Kind::DeleteRange | Kind::Delete => Method::DeleteRange,
        Kind::Txn => Method::Txn,
        Kind::Compact => Method::Compact,
        Kind::LeaseGrant => Method::LeaseGrant,
        Kind::LeaseRevoke => Method::LeaseRevoke,
        Kind::LeaseKeepAlive => Method::LeaseKeepAlive,
        Kind::LeaseTimeToLive => Method::LeaseTimeToLive,
        Kind::LeaseLeases => Method::LeaseLeases,
        Kind::Load => return Some("Load"),
    };
    Some(method.name())
}

/// The kind and the request of a job.
pub(crate) fn parts_of(job: &Job) -> Option<(Kind, Bytes)> {
    let mut body = job.body();
    let kind = *Kind::ALL.get(usize::from(body.byte()?))?;
    body.slice()?;
    Some((kind, body.rest()))
}

/// A request that has succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The bucket's revision after the request.
    pub revision: i64,
    /// The response, without its header.
    pub body: Bytes,
}

impl Reply {
    pub fn new(revision: i64, response: &impl Message) -> Self {
        let body = response.encode_to_vec().into();
        Self { revision, body }
    }

    pub fn of(replies: &Replies) -> Result<Self> {
        let mut reader = Reader::new(&replies.0);
        match reader.byte() {
            Some(0) if let Some(revision) = reader.counter() => Ok(Self {
                revision: revision as i64,
                body: reader.rest(),
            }),
            Some(number) if let Some(code) = Code::of(number) => {
                Err(Error::new(code, String::from_utf8_lossy(reader.left()).into_owned()))
            }
            _ => Err(unreadable()),
        }
    }

    pub fn decode<T: Message + Default>(&self) -> Result<T> {
        T::decode(self.body.clone()).map_err(|_| unreadable())
    }

    /// The bytes that precede `body` in the response: the header, with the ids of `sender`.
    pub fn header_field(&self, sender: &ResponseHeader) -> Vec<u8> {
        let header = Some(ResponseHeader {
            revision: self.revision,
            ..sender.clone()
        });
        HeaderResponse { header }.encode_to_vec()
    }
}

fn unreadable() -> Error {
    Error::new(Code::Internal, "the leader's reply can't be read")
}

pub(crate) fn put_success(out: &mut Vec<u8>, revision: i64, response: &impl Message) {
    out.push(0);
    put_number(out, revision as u64);
    response.encode(out).expect("a vector grows");
}

pub(crate) fn put_failure(out: &mut Vec<u8>, error: &Error) {
    out.push(error.code as u8);
    out.extend_from_slice(error.message.as_bytes());
}

/// The counters of a bucket.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Summary {
    #[prost(int64, tag = 1)]
    pub revision: i64,
    /// The revision up to which the history is compacted.
    #[prost(int64, tag = 2)]
    pub floor: i64,
    /// The bytes of the keys and values, with their history.
    #[prost(uint64, tag = 3)]
    pub bytes: u64,
}

impl Summary {
    pub fn job() -> Job {
        Kind::Summary.job(Access::Read, &[], &[])
    }

    /// Like [`Self::job`], but also answered during a load.
    pub fn job_during_load() -> Job {
        Kind::Summary.job(Access::Read, &[], &[1])
    }
}

/// A job that does nothing, and fails with [`Error::DELETING`] while a large range is being deleted.
pub fn deletion_probe() -> Job {
    Kind::Txn.job(Access::Read, &[], &[])
}

/// What is left of a range. A job reads a bounded part, and replies with the scan for the next.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Scan {
    /// Its `key` is the first that is left, and from the second job on its `revision` is set.
    #[prost(message, required, tag = 1)]
    pub request: RangeRequest,
    /// How many more keys the response needs. Further keys are only counted.
    #[prost(uint64, tag = 2)]
    pub wanted: u64,
    /// How many keys the earlier jobs have passed.
    #[prost(uint64, tag = 3)]
    pub counted: u64,
    /// The count of the whole range, if the leader has remembered it from an earlier page; 0 if none is wanted.
    #[prost(uint64, optional, tag = 4)]
    pub total: Option<u64>,
    /// Once no key is wanted: where the client's next page would begin, and how many keys lie before that.
    #[prost(bytes = "bytes", tag = 5)]
    pub next_page: Bytes,
    #[prost(uint64, tag = 6)]
    pub counted_before_next_page: u64,
    #[prost(bool, tag = 7)]
    pub is_continued: bool,
    /// The keys are only measured.
    #[prost(bool, tag = 8)]
    pub is_measuring: bool,
}

/// The reply to a [`Scan`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Scanned {
    #[prost(message, repeated, tag = 1)]
    pub kvs: Vec<KeyValue>,
    #[prost(message, optional, tag = 2)]
    pub rest: Option<Scan>,
    /// The count of the whole range, once there is no rest.
    #[prost(uint64, tag = 3)]
    pub count: u64,
    /// What the measured keys take in a response.
    #[prost(uint64, optional, tag = 4)]
    pub measured_bytes: Option<u64>,
}

/// Begins a deletion that may take several jobs, or takes its next step.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DeleteStep {
    #[prost(bytes = "bytes", tag = 1)]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = 2)]
    pub range_end: Bytes,
    /// The revision of the deletion that has begun; else 0.
    #[prost(int64, tag = 3)]
    pub revision: i64,
    #[prost(uint32, tag = 4)]
    pub keys_max: u32,
}

/// The reply to a [`DeleteStep`].
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Deleted {
    #[prost(int64, tag = 1)]
    pub revision: i64,
    #[prost(int64, tag = 2)]
    pub keys: i64,
    #[prost(bool, tag = 3)]
    pub is_whole: bool,
}

/// Where the next part of a dump begins. The default is its beginning.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DumpCursor {
    #[prost(int64, tag = 1)]
    pub revision: i64,
    #[prost(bytes = "bytes", tag = 2)]
    pub key: Bytes,
    /// It is set after the last key.
    #[prost(int64, optional, tag = 3)]
    pub lease: Option<i64>,
}

/// The reply to a [`DumpCursor`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Dumped {
    #[prost(message, required, tag = 1)]
    pub part: LoadRequest,
    #[prost(message, required, tag = 2)]
    pub next: DumpCursor,
}

/// Asks for the events from a position on. The job waits if there are none yet.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct EventsRequest {
    #[prost(int64, tag = 1)]
    pub revision: i64,
    #[prost(uint32, tag = 2)]
    pub index: u32,
    #[prost(bytes = "bytes", tag = 3)]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = 4)]
    pub range_end: Bytes,
    #[prost(bool, tag = 5)]
    pub prev_kv: bool,
}

/// The reply to an [`EventsRequest`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct EventsPage {
    #[prost(message, repeated, tag = 1)]
    pub events: Vec<Event>,
    /// The position of the next page. An index above 0 means that this page ends within a revision.
    #[prost(int64, tag = 2)]
    pub next_revision: i64,
    #[prost(uint32, tag = 3)]
    pub next_index: u32,
    /// The floor, if compaction has removed the wanted events; else 0.
    #[prost(int64, tag = 4)]
    pub compact_revision: i64,
}
