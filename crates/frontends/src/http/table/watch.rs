//! The route table's row for watches, which stream the changes of a consistent bucket.

use http::Method;

use crate::http::reply::problem::Code;
use crate::http::request::query::Parameter as P;
use crate::http::table::resources::ok;
use crate::http::table::{Content, Endpoint, Operation, ReplyHeader, RequestHeader, Resource, Tail};

pub(super) const WATCH: Resource = Resource {
    prefix: "/v1/watch/",
    tail: Tail::Bucket,
    operations: &[Operation {
        method: Method::GET,
        endpoint: Endpoint::Watch,
        summary: "The changes of a consistent bucket, each once and in order.",
        parameters: &[P::WatchedKey, P::WatchedPrefix, P::From],
        headers: &[RequestHeader::LastEventId],
        body: Content::Nothing,
        answers: &[ok(
            "The event `start`; then a message for each commit, and `progress` every 5 s; `failure` ends them.",
            &[ReplyHeader::CacheControl],
            Content::Events,
        )],
        errors: &[
            Code::BadRequest,
            Code::NoSuchBucket,
            Code::WrongMode,
            Code::RevisionGone,
            Code::Busy,
            Code::NotEnoughReplicas,
            Code::Unavailable,
            Code::Deadline,
            Code::DiskFull,
        ],
    }],
};
